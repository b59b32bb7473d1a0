"""Runs the programs that a check needs, such as a service's configuration test in `quorate drill --check`. All checks
must use `run` for this; tests/unit/base/checks/test_check_programs.py enforces that.

Nobody may gain privileges by modifying such a program. So root executes nothing that another user can write, and a
service's user executes nothing that a third user can write. There is no shell, and time and output are bounded.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import pwd
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterable, Mapping, Sequence

import msgspec

from quorate import _build
from quorate.base.checks.trusted_paths import foreign_writer, with_interpreter
from quorate.base.kernel import decode_name
from quorate.model import python
from quorate.model.encoding.untrusted import decode_json
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

from . import sandbox_init

TIMEOUT_SECONDS = 20.0
OUTPUT_BYTES_MAX = 8 * 1024 * 1024
DEFAULT_PATH = "/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/sbin:/usr/local/bin"
_SANDBOX_SETUP_SECONDS = 60  # for a sandbox on a very busy node
_DRAIN_SECONDS = 1  # for the output of a killed program, whose children may hold the pipes open
_REASON_LENGTH_MAX = 300

_killed_children: list[subprocess.Popen[bytes]] = []  # These had not exited when `_execute` returned.
# Each sandbox and its program inherit a shared lock on these files, which thus lasts as long as a process hangs there.
sandbox_lock_files: list[str] = []


class NotChecked(Exception):
    """The program was not run. The caller must report `reason`, because an unknown result must not count as a pass."""

    def __init__(self, reason: Sentence) -> None:
        super().__init__(in_words(reason))
        self.reason = reason


class Sandbox(msgspec.Struct, frozen=True, kw_only=True):
    """The settings of a sandbox: namespaces in which everything that a program writes is discarded (`sandbox_init`)."""

    user: str = ""  # the service's user, or "" for root
    has_own_network: bool = True
    disks: tuple[str, ...] = ()  # mount points of disks that another node has mounted; they are empty here
    directories: tuple[str, ...] = ()  # the directories that the service expects on these disks
    # A sandbox has its own copy of each mount. These stay busy while it exists, so that an unmount cannot succeed, and
    # let another node mount the disk, while the copy is still in use.
    held_mounts: tuple[str, ...] = ()


class ProgramResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a program. In a sandbox, `data` has both output streams."""

    code: int | None  # None if it timed out, -1 if it could not be started
    data: bytes = b""
    errors: str = ""
    created: tuple[str, ...] = ()  # the directories that the program created in its sandbox

    @property
    def out(self) -> str:
        return self.data.decode(errors="replace")


def run(
    argv: Sequence[str],
    *,
    loads: Iterable[str] = (),
    sandbox: Sandbox | None = None,
    environ: Mapping[str, str] | None = None,
    stdin: bytes = b"",
    seconds: float = TIMEOUT_SECONDS,
    bytes_max: int | None = OUTPUT_BYTES_MAX,
    pass_fds: Sequence[int] = (),
) -> ProgramResult:
    """Run a program for a check. Raises `NotChecked`.

    `loads` names the configuration files, libraries and other programs that it may load or execute. A program
    that belongs to a service needs a `sandbox`, where it gets no standard input. Only system queries and quorate's own
    programs run without one.
    """
    variables = dict(environ) if environ is not None else {"PATH": os.environ.get("PATH", DEFAULT_PATH), "LC_ALL": "C"}
    program = argv[0] if "/" in argv[0] else shutil.which(argv[0], path=variables.get("PATH", DEFAULT_PATH))
    if program is None:
        return ProgramResult(code=-1, errors="No such file or directory")
    # The Python interpreter that runs this code is trusted already.
    executables = () if program in (sys.executable, _build.own_interpreter()) else with_interpreter(program)
    require_trusted(program, (*executables, *loads), sandbox.user if sandbox is not None else "")
    if sandbox is None:
        return _execute([program, *argv[1:]], variables, stdin, seconds, bytes_max, pass_fds)
    task = {"argv": [program, *argv[1:]], "environ": variables, "seconds": seconds, **msgspec.structs.asdict(sandbox)}
    namespaces = [
        "--mount",
        "--ipc",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
        *(("--net",) if sandbox.has_own_network else ()),
    ]
    command = ["unshare", *namespaces, "--propagation", "private", "--", *python.script_argv(sandbox_init.__file__)]
    with contextlib.ExitStack() as stack:
        held_descriptors = []
        for mount_point in filter(os.path.isdir, sandbox.held_mounts):
            held_descriptors.append(os.open(mount_point, os.O_PATH))
            stack.callback(os.close, held_descriptors[-1])
        locks = [stack.enter_context(open(path, "rb")).fileno() for path in sandbox_lock_files]
        for lock in locks:
            fcntl.flock(lock, fcntl.LOCK_SH)
        return _parse_sandbox_reply(
            run(
                command,
                stdin=json.dumps({**task, "locks": locks}).encode(),
                seconds=_SANDBOX_SETUP_SECONDS + seconds,
                pass_fds=[*held_descriptors, *locks],
            )
        )


def require_trusted(program: str, paths: Iterable[str], user: str = "") -> None:
    """Raise NotChecked if an untrusted user can modify one of the paths that `program` needs.

    Root and `user`, who will run the program, are trusted. The paths are checked only if this process is root.
    """
    try:
        uid = pwd.getpwnam(user).pw_uid if user else 0
    except (KeyError, ValueError):
        raise NotChecked(say("drill.no-test-user", program=decode_name(program), user=user)) from None
    if os.geteuid() == 0 and (writer_message := foreign_writer(paths, uid)) is not None:
        raise NotChecked(say("drill.not-run", program=decode_name(program), user=user or "root", why=writer_message))


def output(argv: Sequence[str]) -> str:
    """Return the output of a system query, whatever its exit code, or "" if it is not installed. Raises NotChecked."""
    if (result := run(argv)).code is None:  # A part of the output would pass for all of it.
        raise NotChecked(say("readiness.slow-query", program=argv[0], seconds=TIMEOUT_SECONDS))
    return result.out


def list_stuck_pids() -> list[int]:
    """Return the programs that have timed out and outlive SIGKILL, as while a multipath disk queues their I/O."""
    _killed_children[:] = [child for child in _killed_children if child.poll() is None]
    return [child.pid for child in _killed_children]


def _parse_sandbox_reply(result: ProgramResult) -> ProgramResult:
    try:
        reply = decode_json(result.data)
    except ValueError:
        reply = {"refused": result.errors or "it did not end in time"}
    if "refused" in reply:
        # the message says that the sandbox could not be set up
        raise NotChecked(say("drill.no-stage", why=" ".join(reply["refused"].split())[:_REASON_LENGTH_MAX]))
    return ProgramResult(code=reply["code"], data=reply["output"].encode(), created=tuple(reply["created"]))


def _execute(
    argv: list[str],
    environ: Mapping[str, str],
    stdin: bytes,
    seconds: float,
    bytes_max: int | None,
    pass_fds: Sequence[int],
) -> ProgramResult:
    try:
        child = subprocess.Popen(
            argv,
            stdin=subprocess.PIPE if stdin else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=environ,
            start_new_session=True,
            pass_fds=pass_fds,
        )
    except OSError as error:
        return ProgramResult(code=-1, errors=str(error.strerror))
    code: int | None = None
    data = errors = b""
    with contextlib.ExitStack() as stack:
        stack.enter_context(child)  # On exit, this waits for the program without a limit.
        try:
            data, errors = child.communicate(stdin or None, timeout=seconds)
            code = child.returncode
        except KeyboardInterrupt:  # the terminal's signal does not reach the program's own session
            os.killpg(child.pid, signal.SIGKILL)
            raise
        except subprocess.TimeoutExpired:
            os.killpg(child.pid, signal.SIGKILL)
            with contextlib.suppress(subprocess.TimeoutExpired):
                data, errors = child.communicate(timeout=_DRAIN_SECONDS)
            if child.poll() is None:
                stack.pop_all()
                _killed_children.append(child)
                for pipe in filter(None, (child.stdin, child.stdout, child.stderr)):
                    pipe.close()
    return ProgramResult(code=code, data=data[:bytes_max], errors=errors[:OUTPUT_BYTES_MAX].decode(errors="replace"))
