"""The keeper: runs one action of a resource agent that may bring a service to life, and tells which processes it leaves.

`python -IBS keeper_program.py GROUP RECORD AGENT ACTION`. It enters the service's control group (GROUP; "" where there is none). All whose
parents end while the agent runs become its children (`man 2 PR_SET_CHILD_SUBREAPER`): when the agent has ended, these are the service.
Some agents start theirs with `su`, which puts it into a login session. systemd ends sessions at a shutdown before the cluster can stop
anything, so what is in a session is brought into the service's group.

It ends as the agent did. RECORD then says what is left, or why the agent could not be executed. Killed with its process group, it leaves
no record, and what the agent had started lives on in the group.

It runs apart from the rest of the program, so it uses the standard library alone.
"""

from __future__ import annotations

import ctypes
import errno
import json
import os
import signal
import sys
from collections.abc import Iterator

PR_SET_DUMPABLE, PR_SET_CHILD_SUBREAPER = 4, 36
SESSION = ".scope"
PROCESSES_MAX = 2000  # of a service, that are looked at
ROUNDS_MAX = 10  # of looking for those that were forked while the others were brought home
IGNORED_BY_PYTHON = (signal.SIGPIPE, signal.SIGXFSZ)


def enter(group: str) -> bool:
    """Whether this process is in the group. An agent runs outside as well as inside."""
    try:
        with open(f"{group}/cgroup.procs", "w") as file:
            file.write("0")
    except OSError:
        return False
    return True


def begin(command: list[str]) -> int:
    """The agent, as the manager itself would start it. Raises OSError."""
    try:
        return os.posix_spawn(command[0], command, os.environ, setsigdef=IGNORED_BY_PYTHON)
    except OSError as error:
        if error.errno != errno.ENOEXEC:
            raise
    return os.posix_spawn("/bin/sh", ["/bin/sh", *command], os.environ, setsigdef=IGNORED_BY_PYTHON)  # a script without "#!"


def wait(agent: int) -> int:
    """Wait for the agent, and return its exit code, or minus the signal. Others that end meanwhile are reaped: a zombie would look alive to
    who asks for its number."""
    code = None
    while True:
        try:
            pid, status = os.waitpid(-1, 0 if code is None else os.WNOHANG)
        except ChildProcessError:
            return code or 0
        if pid == 0:
            return code or 0
        if pid == agent:
            code = os.waitstatus_to_exitcode(status)


def children(pid: int) -> list[int]:
    found: list[int] = []
    try:
        for thread in os.listdir(f"/proc/{pid}/task"):
            with open(f"/proc/{pid}/task/{thread}/children") as file:
                found += map(int, file.read().split())
    except OSError:
        pass  # it has ended, or this kernel does not tell: then the manager looks into the group
    return found


def descendants(first: list[int]) -> Iterator[int]:
    waiting, seen = list(first), 0
    while waiting and seen < PROCESSES_MAX:
        yield (pid := waiting.pop())
        seen += 1
        waiting += children(pid)


def is_in_session(pid: int) -> bool:
    """Whether a process is in the session of a login. What is in another unit of systemd has its own manager, and stays there."""
    try:
        with open(f"/proc/{pid}/cgroup") as file:
            path = next((line.strip()[3:] for line in file if line.startswith("0::")), "")
    except OSError:
        return False
    unit = path.rpartition("/")[2]
    return unit.startswith("session-") and unit.endswith(SESSION)


def bring_home(first: list[int], group: str) -> None:
    for _ in range(ROUNDS_MAX):
        away = [pid for pid in descendants(first) if is_in_session(pid)]
        for pid in away:
            try:
                with open(f"{group}/cgroup.procs", "w") as file:
                    file.write(str(pid))
            except OSError:
                pass  # it has ended
        if not away:
            return


def told(pid: int) -> list[object]:
    """What is reported of a process: its number, when it began (clock ticks after boot), and its program; nothing of one that has ended."""
    try:
        with open(f"/proc/{pid}/stat", "rb") as file:
            fields = file.read().rpartition(b")")[2].split()
        return [pid, int(fields[19]), os.readlink(f"/proc/{pid}/exe".encode()).decode(errors="backslashreplace")]
    except OSError:
        return []


def record(path: str, text: dict[str, object]) -> None:
    """Write the keeper's record, whole or not at all: the manager may look at any time."""
    directory, name = os.path.split(path)
    beside = f"{directory}/.new-{name}"  # as `atomic_file` calls what is not finished
    try:
        with open(os.open(beside, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600), "w") as file:
            json.dump(text, file)
        os.replace(beside, path)
    except OSError:  # the manager then looks into the group; a message here would pass for the agent's
        try:
            os.unlink(beside)
        except OSError:
            pass


def end_as(code: int) -> None:
    """End this process as the agent has ended: with its code, or by its signal, but without another core file."""
    if code >= 0:
        os._exit(code)
    ctypes.CDLL(None).prctl(PR_SET_DUMPABLE, 0, 0, 0, 0)
    if -code not in (signal.SIGKILL, signal.SIGSTOP):
        signal.signal(-code, signal.SIG_DFL)
    os.kill(os.getpid(), -code)


def main() -> None:
    group, place, *command = sys.argv[1:]
    is_inside = bool(group) and enter(group)
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    try:
        agent = begin(command)
    except OSError as error:
        record(place, {"error": error.errno})
        sys.exit(1)
    code = wait(agent)
    first = children(os.getpid())
    if is_inside:
        bring_home(first, group)
    record(place, {"first": [each for pid in first if (each := told(pid))]})
    end_as(code)


if __name__ == "__main__":
    main()
