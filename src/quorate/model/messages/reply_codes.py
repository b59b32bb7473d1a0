"""The exit codes that replies carry, as plain integers, so that no enum gets into a checkpoint or a trace."""

from __future__ import annotations

from quorate.model.reports import ExitCode

RC_OK = ExitCode.OK.value
RC_ERROR = ExitCode.ERROR.value
RC_PERMISSION = ExitCode.INSUFFICIENT_PRIV.value
RC_BUSY = 11  # This is EAGAIN, for which Pacemaker has no exit code.
RC_USAGE = ExitCode.USAGE.value
RC_DATA = ExitCode.DATAERR.value
RC_UNAVAILABLE = ExitCode.UNAVAILABLE.value
RC_INTERNAL = ExitCode.SOFTWARE.value
RC_IO_ERROR = ExitCode.IOERR.value
RC_CONFIGURATION = ExitCode.CONFIG.value
RC_DISCONNECTED = ExitCode.DISCONNECT.value
RC_NO_SUCH = ExitCode.NOSUCH.value
RC_QUORUM = ExitCode.QUORUM.value
RC_UNSAFE = ExitCode.UNSAFE.value
RC_INDETERMINATE = ExitCode.INDETERMINATE.value
RC_TIMEOUT = ExitCode.TIMEOUT.value
