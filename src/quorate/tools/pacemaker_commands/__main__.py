"""Runs one Pacemaker-compatible command entirely in this process: `python -m quorate.tools.pacemaker_commands NAME
ARGS...`.

This is used for an offline CIB, or if there is no tool server (the resident process that normally runs the commands).
"""

from __future__ import annotations

import gc
import os
import signal
import sys
from contextlib import AbstractContextManager, nullcontext

from quorate.model.text.escaping import set_output_encoding

from ..command_line.slow_commands import activity_of_call
from ..invocation import invocation_from_process
from . import execute

TERMINATION_SIGNALS = (signal.SIGTERM, signal.SIGHUP)
# Allocations between two garbage collections. With the default, the collector scans the modules again and again while
# they load.
_COLLECTION_THRESHOLD = 100_000


def main() -> int:
    if len(sys.argv) < 2:
        print("usage: python -Pm quorate.tools.pacemaker_commands COMMAND [ARGUMENT...]", file=sys.stderr)
        return 64
    gc.set_threshold(_COLLECTION_THRESHOLD)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.umask(os.umask(0o077) | 0o022)  # only the owner may write to the files that are created
    for number in TERMINATION_SIGNALS:
        if signal.getsignal(number) is signal.SIG_DFL:  # keep ignoring SIGHUP under nohup
            signal.signal(number, _on_termination_signal)
    set_output_encoding(sys.stdout, sys.stderr)
    try:
        with _progress_line(sys.argv[1], sys.argv[2:]):
            code = execute(invocation_from_process(sys.argv[1], sys.argv[2:]))
        sys.stdout.flush()
    except KeyboardInterrupt:
        return 130
    except SystemExit as exit_request:
        return int(exit_request.code or 0)
    return code


def _progress_line(name: str, args: list[str]) -> AbstractContextManager[None]:
    if (activity := activity_of_call(name, args)) is None:
        return nullcontext()
    from ..command_line.progress import show_progress  # imported late, because quick commands do not need it

    return show_progress(activity)


def _on_termination_signal(number: int, _frame: object) -> None:
    """Exit by raising SystemExit, so that the command can undo the temporary changes it has made in the cluster."""
    for signum in TERMINATION_SIGNALS:
        signal.signal(signum, signal.SIG_IGN)
    raise SystemExit(128 + number)


if __name__ == "__main__":
    code = main()
    sys.stderr.flush()
    os._exit(code)
