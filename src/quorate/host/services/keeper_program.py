"""The keeper: a wrapper process that runs one resource agent action, such as a start, and records which processes the
action leaves running. The manager starts it and reads the record.

Its arguments are the variables `ARGUMENT_VARIABLES`, because agents search command lines for the names of their
services. The keeper enters the service's cgroup GROUP ("" if there is none).
Every process that is orphaned while the agent runs becomes the keeper's child
(`man 2 PR_SET_CHILD_SUBREAPER`). When the agent has exited, these children are the service's main processes.

Some agents start their service with `su`, which puts it into a login session. At shutdown, systemd stops sessions
before the cluster can stop anything, so the keeper moves such processes into the service's cgroup.

That move would leave the session empty. An empty session closes, and logind then removes the user's shared memory,
semaphores, /run/user/UID and user manager (logind.conf(5)). To keep the session open, the keeper starts a holder in it.
The holder is this program with `--hold-session`, and sleeps as long as the service runs.

The keeper exits the same way as the agent. The file RECORD then lists the remaining processes, or says why the agent
could not be executed. If the keeper is killed with its process group, it leaves no record, and whatever the agent has
started keeps running in the cgroup.

It runs separately from the rest of quorate, so it uses only the standard library. It avoids `json` and
`signal` in favour of their C modules, because their imports would double its start-up time and add to its memory.
"""

from __future__ import annotations

import errno
import os
import select
import sys
from _json import encode_basestring_ascii

TYPE_CHECKING = False
if TYPE_CHECKING:
    import signal
    from collections.abc import Iterator, Mapping
else:
    import _signal as signal

PR_SET_DUMPABLE, PR_SET_CHILD_SUBREAPER = 4, 36
AGENT_VARIABLE = "QUORATE_KEEPER_AGENT"
ARGUMENT_VARIABLES = ("QUORATE_KEEPER_GROUP", "QUORATE_KEEPER_RECORD", AGENT_VARIABLE, "QUORATE_KEEPER_ACTION")
SESSION_SUFFIX = ".scope"
HOLD_OPTION = "--hold-session"
SESSION_STOP_SIGNALS = (signal.SIGTERM, signal.SIGHUP)  # systemd sends both to a session that it stops
STOPPING_POLL_MS = 200
HOLDER_START_TIMEOUT_MS = 10_000  # far longer than Python needs to start on a busy machine
PROCESSES_MAX = 2000  # processes examined per service
MOVE_ROUNDS_MAX = 10  # rounds of searching for processes that were forked while others were being moved
SHORTAGE_ERRNOS = (errno.EAGAIN, errno.ENOMEM, errno.EMFILE, errno.ENFILE)
RETRY_MS = 100
SIGNALS_IGNORED_BY_PYTHON = (signal.SIGPIPE, signal.SIGXFSZ)


def set_process_option(option: int, value: int) -> None:
    """Call prctl(2), if `ctypes` can be loaded. The manager otherwise finds the service's processes in its cgroup."""
    try:
        import ctypes
    except ImportError:  # An upgrade of Python or of libffi is in progress.
        return
    ctypes.CDLL(None).prctl(option, value, 0, 0, 0)


def spawn_when_possible(command: list[str], environment: Mapping[bytes, bytes]) -> int:
    """Start the agent once the system has a process to spare. The manager enforces the timeout. Raises OSError."""
    while True:
        try:
            return spawn_agent(command, environment)
        except OSError as error:
            if error.errno not in SHORTAGE_ERRNOS:
                raise
        select.poll().poll(RETRY_MS)


def spawn_agent(command: list[str], environment: Mapping[bytes, bytes]) -> int:
    """Start the agent as the manager itself would, and return its PID. Raises OSError."""
    try:
        return os.posix_spawn(command[0], command, environment, setsigdef=SIGNALS_IGNORED_BY_PYTHON)
    except OSError as error:
        if error.errno != errno.ENOEXEC:
            raise
    return os.posix_spawn(
        "/bin/sh", ["/bin/sh", *command], environment, setsigdef=SIGNALS_IGNORED_BY_PYTHON
    )  # a script without "#!"


def wait_for_agent(agent_pid: int) -> int:
    """Wait for the agent, and return its exit code, or the negated signal number.

    Other children that exit meanwhile are reaped, because a zombie looks alive to anything that checks its PID.
    """
    exit_code = None
    while True:
        try:
            pid, status = os.waitpid(-1, 0 if exit_code is None else os.WNOHANG)
        except ChildProcessError:
            return exit_code or 0
        if pid == 0:
            return exit_code or 0
        if pid == agent_pid:
            exit_code = os.waitstatus_to_exitcode(status)


def children(pid: int) -> list[int]:
    pids: list[int] = []
    try:
        for thread in os.listdir(f"/proc/{pid}/task"):
            with open(f"/proc/{pid}/task/{thread}/children", errors="replace") as file:
                pids += map(int, file.read().split())
    except OSError:
        pass  # the process has exited, or this kernel lacks the file; the manager then reads the cgroup
    return pids


def descendants(root_pids: list[int]) -> Iterator[int]:
    stack, count = list(root_pids), 0
    while stack and count < PROCESSES_MAX:
        yield (pid := stack.pop())
        count += 1
        stack += children(pid)


def cgroup_of(pid: int | str) -> str:
    """Return the cgroup of a process as the kernel names it, or "" if the process has exited."""
    try:
        with open(f"/proc/{pid}/cgroup", errors="backslashreplace", newline="\n") as file:
            return next((line.strip()[3:] for line in file if line.startswith("0::")), "")
    except OSError:
        return ""


def is_login_session(cgroup: str) -> bool:
    """Return whether a cgroup is a login session. Processes in other systemd units are managed by systemd, and are not
    moved.
    """
    unit = cgroup.rpartition("/")[2]
    return unit.startswith("session-") and unit.endswith(SESSION_SUFFIX)


def move_to_cgroup(pid: int, cgroup: str) -> bool:
    """Move a process into a cgroup, and return whether that worked. PID 0 means this process."""
    try:
        with open(f"{cgroup}/cgroup.procs", "wb") as file:
            file.write(b"%d" % pid)
    except OSError:
        return False
    return True


def move_out_of_sessions(root_pids: list[int], service_cgroup: str) -> None:
    """Move the service's processes from login sessions into `service_cgroup`, the cgroup that this process is in.

    If no holder can be started in a session, its processes are not moved. They may then be stopped too early at
    shutdown, but that does less harm than losing their shared memory.
    """
    own_cgroup = cgroup_of("self")
    has_holder: dict[str, bool] = {}
    for _ in range(MOVE_ROUNDS_MAX):
        sessions = {pid: session for pid in descendants(root_pids) if is_login_session(session := cgroup_of(pid))}
        for session in set(sessions.values()) - has_holder.keys():
            has_holder[session] = start_holder(
                os.path.normpath(os.path.join(service_cgroup, os.path.relpath(session, own_cgroup))), service_cgroup
            )
        movable_pids = [pid for pid, session in sessions.items() if has_holder[session]]
        for pid in movable_pids:
            move_to_cgroup(pid, service_cgroup)
        if not movable_pids:
            return


def start_holder(session_cgroup: str, service_cgroup: str) -> bool:
    """Start a holder in a session, replacing earlier ones for the same user and service. Return whether it runs there."""
    events_file = f"{service_cgroup}/cgroup.events"
    earlier_holders = find_holders(os.path.dirname(session_cgroup), events_file)
    try:
        holder_pid, ready_pipe = spawn_holder(events_file)
    except OSError:
        return False
    poller = select.poll()
    poller.register(ready_pipe, select.POLLIN)
    is_holder_running = move_to_cgroup(holder_pid, session_cgroup) and bool(
        poller.poll(HOLDER_START_TIMEOUT_MS) and os.read(ready_pipe, 1)
    )
    os.close(ready_pipe)
    for pid in earlier_holders if is_holder_running else [holder_pid]:
        try:
            os.kill(pid, signal.SIGKILL)
        except OSError:
            pass  # it has exited
    return is_holder_running


def spawn_holder(events_file: str) -> tuple[int, int]:
    """Start a holder. Return its PID and a pipe to which it writes when it is ready. Raises OSError.

    The holder gets the service's cgroup as an open file instead of an argument, because agents search command lines for
    the names of their services. It gets none of the agent's variables, which may contain passwords.
    """
    command = [*sys.orig_argv, HOLD_OPTION]
    environment = {
        name: value for name, value in os.environ.items() if name == "LD_LIBRARY_PATH"
    }  # some Python builds need it
    ready_pipe, output = os.pipe()
    file_actions = [
        (os.POSIX_SPAWN_OPEN, 0, events_file, os.O_RDONLY, 0),
        (os.POSIX_SPAWN_DUP2, output, 1),
        (os.POSIX_SPAWN_OPEN, 2, os.devnull, os.O_WRONLY, 0),
    ]
    try:
        return os.posix_spawn(
            sys.executable,
            command,
            environment,
            file_actions=file_actions,
            setsigmask=SESSION_STOP_SIGNALS,
        ), ready_pipe
    except OSError:
        os.close(ready_pipe)
        raise
    finally:
        os.close(output)


def find_holders(user_slice: str, events_file: str) -> list[int]:
    """Return the PIDs of a service's holders in the sessions of one user.

    A holder exits only when the service's cgroup is empty. If some process survives every stop, holders would pile up
    unless each start replaced the earlier ones.
    """
    pids: list[int] = []
    try:
        for session in filter(is_login_session, os.listdir(user_slice)):
            with open(f"{user_slice}/{session}/cgroup.procs", errors="replace") as file:
                pids += map(int, file.read().split())
    except OSError:
        pass  # a session has just closed; an extra holder does no harm
    return [pid for pid in pids[:PROCESSES_MAX] if stdin_path(pid) == events_file]


def stdin_path(pid: int | str) -> str:
    try:
        return os.readlink(f"/proc/{pid}/fd/0")
    except OSError:
        return ""


def hold_session() -> None:
    """Run as a holder: stay in a login session until the service's cgroup is empty. Standard input is the cgroup's
    `cgroup.events`.

    Once systemd asks the session to stop, the holder also exits as soon as quorate has exited. At shutdown, systemd
    therefore removes the user's runtime directory and user manager only after the cluster has stopped the service. A
    service that the cluster leaves running does not delay the shutdown.
    """
    os.setsid()  # Not every build of Python can do this in `posix_spawn`.
    os.chdir("/")
    try:
        with open("/proc/self/oom_score_adj", "w") as file:
            # Keep the OOM killer away. It would free almost no memory, and the service would lose its shared memory.
            file.write("-1000")
    except OSError:
        pass  # a container does not allow it
    quorate_cgroup = stdin_path("self").rsplit("/", 3)[0]  # above services/NAME/cgroup.events
    signal_pipe, wakeup_fd = os.pipe2(os.O_NONBLOCK)
    signal.set_wakeup_fd(wakeup_fd)
    for signal_number in SESSION_STOP_SIGNALS:
        signal.signal(signal_number, lambda *_: None)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, SESSION_STOP_SIGNALS)
    poller = select.poll()
    poller.register(0, select.POLLPRI)
    poller.register(signal_pipe, select.POLLIN)
    os.write(1, b"\n")
    is_stopping = False
    try:
        while b"populated 1" in os.pread(0, 4096, 0) and (not is_stopping or has_processes(quorate_cgroup)):
            if signal_pipe in dict(poller.poll(STOPPING_POLL_MS if is_stopping else None)):
                poller.unregister(signal_pipe)
                is_stopping = True
    except OSError as error:
        if error.errno not in (errno.ENODEV, errno.ENOENT):  # the cgroup has been removed
            raise


def has_processes(cgroup: str) -> bool:
    """Return whether a process is in the cgroup itself, as opposed to the cgroups below it. Raises OSError."""
    with open(f"{cgroup}/cgroup.procs", errors="replace") as file:
        return bool(file.read(1))


def describe_process(pid: int) -> str:
    """Return a process's PID, start time (clock ticks since boot) and program as a JSON array, or "" if it has exited."""
    try:
        with open(f"/proc/{pid}/stat", "rb") as file:
            fields = file.read().rpartition(b")")[2].split()
        program = os.readlink(f"/proc/{pid}/exe".encode()).decode(errors="backslashreplace")
    except OSError:
        return ""
    return f"[{pid}, {int(fields[19])}, {encode_basestring_ascii(program)}]"


def write_record(path: str, json_text: str) -> None:
    """Write the keeper's record atomically, because the manager may read it at any time."""
    directory, name = os.path.split(path)
    temporary = f"{directory}/.new-{name}"  # the name that `atomic_file` uses for unfinished files
    try:
        with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600), "wb") as file:
            file.write(json_text.encode())
        os.replace(temporary, path)
    # Without a record, the manager reads the cgroup. Print nothing, because it would look like the agent's output.
    except OSError:
        try:
            os.unlink(temporary)
        except OSError:
            pass


def exit_like_agent(exit_code: int) -> None:
    """Exit as the agent did: with its exit code, or by its signal but without a second core dump."""
    if exit_code >= 0:
        os._exit(exit_code)
    set_process_option(PR_SET_DUMPABLE, 0)
    if -exit_code not in (signal.SIGKILL, signal.SIGSTOP):
        signal.signal(-exit_code, signal.SIG_DFL)
    os.kill(os.getpid(), -exit_code)


def keep(service_cgroup: str, record_path: str, command: list[str]) -> None:
    """Run the agent, write the record, and exit."""
    # The agent also works outside the cgroup.
    is_in_service_cgroup = bool(service_cgroup) and move_to_cgroup(0, service_cgroup)
    set_process_option(PR_SET_CHILD_SUBREAPER, 1)
    try:
        agent_pid = spawn_when_possible(command, os.environb)
    except OSError as error:
        write_record(record_path, f'{{"error": {error.errno}}}')
        sys.exit(1)
    exit_code = wait_for_agent(agent_pid)
    main_pids = children(os.getpid())
    if is_in_service_cgroup:
        move_out_of_sessions(main_pids, service_cgroup)
    main_processes = ", ".join(filter(None, map(describe_process, main_pids)))
    write_record(record_path, f'{{"first": [{main_processes}]}}')
    exit_like_agent(exit_code)


def main() -> None:
    if sys.argv[1:] == [HOLD_OPTION]:
        hold_session()
    else:
        service_cgroup, record_path, *command = [os.environ.pop(name) for name in ARGUMENT_VARIABLES]
        keep(service_cgroup, record_path, command)


if __name__ == "__main__":
    main()
