"""Make real processes slow in many ways, and check how the node explains each cause."""

from __future__ import annotations

import contextlib
import fcntl
import itertools
import os
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.core.slowness import diagnose_wait
from quorate.host.agents.sampling import SampleTarget, decode_sample, sampler_argv
from quorate.host.services.processes import read_process
from quorate.host.slowness import sampler, tasks
from quorate.model.agents.waits import WaitSample
from quorate.model.words import in_words
from tests.waiting import make_punctual, until

from .slow_surroundings import below, disk, does, frozen, group, network, operation, run, server, silent_file_system

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root: only it may look at the processes of others")
PYTHON = sys.executable


_looking: list[subprocess.Popen[bytes]] = []


@pytest.fixture(autouse=True)
def nobody_looks_on() -> Iterator[None]:
    """After each test, reap the samplers. One that hangs with its operation exits when that does."""
    yield
    while _looking:
        _looking.pop().wait()


def look_at(pid: int, service: tuple[int, ...] = ()) -> WaitSample:
    """Sample the process once. The sampler is reaped later, because it may hang on a hung file system."""
    program = subprocess.Popen(sampler_argv(SampleTarget(pid, service_pids=service), 1.0), stdout=subprocess.PIPE)
    make_punctual(program.pid)  # Its searches have time limits.
    assert program.stdout is not None
    with program.stdout:
        sample = decode_sample(program.stdout.readline())
    program.kill()
    _looking.append(program)
    assert sample is not None
    return sample


def says(pid: int, code: str, *words: str, service: tuple[int, ...] = ()) -> str:
    """Assert that the diagnosis has the root cause `code` and contains `words`, and return its text."""
    sample = look_at(pid, service)
    diagnosis = diagnose_wait(sample)
    assert diagnosis is not None, sample
    text = in_words(diagnosis.localized_message)
    assert diagnosis.code == code, (text, sample)
    assert [word for word in words if word not in text] == [], text
    return text


def test_an_agent_that_sleeps() -> None:
    with operation("sleep 60") as process:
        until(lambda: does(process.pid, "sleep"))
        says(process.pid, "sleeps", "sleep (PID", "60s")


def test_an_agent_that_retries_in_a_loop() -> None:
    with operation("while ! test -e /nonexistent; do sleep 0.3; done") as process:
        until(lambda: does(process.pid, "sleep"))
        says(process.pid, "repeats", "0.3s")


def test_a_lock_whose_first_holder_has_exited(tmp_path: Path) -> None:
    """`/proc/locks` still names the process that has exited."""
    lock = tmp_path / "lock"
    with (
        operation(f"exec 9>{lock}; flock 9; sleep 61 & disown; exec 9>&-; sleep 0.1") as holder,
        contextlib.ExitStack() as later,
    ):
        until(lambda: holder.poll() is not None)
        later.callback(subprocess.run, ["true"], check=False)
        process = later.enter_context(operation(f"exec 9>{lock}; flock 9"))
        until(lambda: does(process.pid, "flock"))
        says(process.pid, "lock", str(lock), "sleep (PID")


def test_an_fcntl_lock(tmp_path: Path) -> None:
    with open(tmp_path / "lock", "w") as file:
        fcntl.lockf(file, fcntl.LOCK_EX)
        program = f"import fcntl; fcntl.lockf(open('{tmp_path}/lock', 'w'), fcntl.LOCK_EX)"
        with operation(f'{PYTHON} -IS -c "{program}"') as process:
            until(lambda: "fcntl_setlk" in _stacks(process.pid))
            says(process.pid, "lock", str(tmp_path / "lock"), f"PID {os.getpid()}")


def _stacks(pid: int) -> str:
    text = ""
    for process_id in below(pid):
        with contextlib.suppress(OSError):
            text += Path(f"/proc/{process_id}/stack").read_text()
    return text


def _pause(pid: int) -> None:
    os.kill(pid, signal.SIGSTOP)
    until(lambda: "\nState:\tT" in Path(f"/proc/{pid}/status").read_text())


def test_a_fifo_without_a_writer(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "fifo")
    with operation(f"cat {tmp_path}/fifo") as process:
        until(lambda: does(process.pid, "cat"))
        says(process.pid, "fifo", str(tmp_path / "fifo"))


def test_a_silent_local_server() -> None:
    with server(answers=False) as port, operation(f"curl -s http://127.0.0.1:{port}/ | grep x") as process:
        until(lambda: "sys_poll" in _stacks(process.pid))  # until then, curl is loading its libraries
        says(process.pid, "no-answer", "curl (PID", f"PID {os.getpid()}")


def test_a_server_that_is_stopped(tmp_path: Path) -> None:
    """The diagnosis must follow the connection to the server instead of blaming the client."""
    program = f"import socket; s = socket.socket(1); s.bind('{tmp_path}/s'); s.listen(); c, _ = s.accept(); c.recv(9999); c.recv(9)"
    with operation(f'exec {PYTHON} -IS -c "{program}"') as server_process:
        until(lambda: "accept" in _stacks(server_process.pid))
        with operation(f"curl -s --unix-socket {tmp_path}/s http://x/") as process:
            until(
                lambda: (
                    "unix_stream_recvmsg" in _stacks(server_process.pid)
                    or "unix_stream_read" in _stacks(server_process.pid)
                )
            )
            until(lambda: "sys_poll" in _stacks(process.pid))
            _pause(server_process.pid)
            says(process.pid, "stopped", "curl (PID", f"PID {server_process.pid}", "SIGSTOP")


def test_a_client_that_is_awake_at_the_last_sample_still_waits(monkeypatch, capsys) -> None:
    sample_process, numbers = tasks.sample_process, itertools.count(1)

    def sample_with_wakeup(pid):
        is_awake = pid == process.pid and next(numbers) == sampler.SAMPLE_COUNT
        return tasks.ThreadSample(pid, "R") if is_awake else sample_process(pid)

    with server(answers=False) as port, operation(f"read </dev/tcp/127.0.0.1/{port}") as process:
        until(lambda: "tcp_recvmsg" in _stacks(process.pid))
        monkeypatch.setattr(tasks, "sample_process", sample_with_wakeup)
        monkeypatch.setattr(os, "_exit", sys.exit)
        with pytest.raises(SystemExit):
            sampler.main([str(process.pid), "", "", "200", ""])
    assert diagnose_wait(decode_sample(capsys.readouterr().out.encode())).code == "no-answer"


THREADED_SERVER = """
import ctypes, os, socket, subprocess, sys, threading
listener = socket.socket(socket.AF_UNIX)
listener.bind(sys.argv[1])
listener.listen()
def serve():
    client, _ = listener.accept()
    upstream = socket.create_connection(("127.0.0.1", int(sys.argv[2])))
    open(sys.argv[1] + ".asked", "w").close()
    {worker}
threading.Thread(target=serve).start()
{main}
"""


@pytest.mark.parametrize(
    ("main", "worker"),
    [
        ("ctypes.CDLL(None).sleep(2**31 - 1)", "upstream.recv(1)"),  # as nslcd does
        ("ctypes.CDLL(None).sleep(600)", "threading.Event().wait()"),
        ("subprocess.run(['sleep', '600'])", "upstream.recv(1)"),
    ],
    ids=["sleeps", "sleeps beside a deadlock", "waits for a child"],
)
def test_the_idle_main_thread_of_a_server_is_not_blamed(tmp_path: Path, main: str, worker: str) -> None:
    (tmp_path / "server.py").write_text(THREADED_SERVER.format(main=main, worker=worker))
    with (
        server(answers=False) as port,
        operation(f"exec {PYTHON} -IS {tmp_path}/server.py {tmp_path}/s {port}") as server_process,
    ):
        until(lambda: "nanosleep" in _stacks(server_process.pid))
        with operation(f"curl -s --unix-socket {tmp_path}/s http://x/") as process:
            until(lambda: (tmp_path / "s.asked").exists() and "sys_poll" in _stacks(process.pid))
            assert says(process.pid, "no-answer", "curl (PID").endswith(f"(PID {server_process.pid})")
            _pause(server_process.pid)
            says(process.pid, "stopped", f"PID {server_process.pid}")


def test_a_pipe_from_a_process_that_is_stopped() -> None:
    with operation("sleep 62 | cat") as process:
        until(lambda: does(process.pid, "cat") and does(process.pid, "sleep"))
        writer = next(
            process_id for process_id in below(process.pid) if Path(f"/proc/{process_id}/comm").read_text() == "sleep\n"
        )
        _pause(writer)
        says(process.pid, "stopped", f"sleep (PID {writer})")


def test_a_server_in_the_foreground() -> None:
    """The agent waits for the server to exit."""
    program = "import socket; s = socket.create_server(('127.0.0.1', 0)); s.accept()"
    with operation(f'{PYTHON} -IS -c "{program}"') as process:
        until(lambda: "inet_csk_accept" in _stacks(process.pid))
        says(process.pid, "serves", "PID")


def test_a_service_that_keeps_the_output_of_its_agent() -> None:
    """`$(...)` returns only when every writer has closed the pipe."""
    program = "import socket; s = socket.create_server(('127.0.0.1', 0)); s.accept()"
    with operation(f'x=$({PYTHON} -IS -c "{program}" 2>&- & sleep 0.1)') as process:
        until(lambda: "pipe_read" in _stacks(process.pid) and not any(map(read_process, below(process.pid)[1:])))
        search = ["pgrep", "-g", str(process.pid), "python"]
        daemon = int(until(lambda: subprocess.run(search, capture_output=True, check=False).stdout))
        until(lambda: "inet_csk_accept" in _stacks(daemon))
        says(process.pid, "output", f"PID {process.pid}", f"PID {daemon}", service=(daemon,))


def test_a_debugger_is_named_as_the_cause() -> None:
    with operation("sleep 64") as process:
        until(lambda: does(process.pid, "sleep"))
        sleeper = below(process.pid)[-1]
        with operation(f"exec gdb -nx -q -p {sleeper} -ex 'shell sleep 60'") as debugger:
            until(lambda: does(sleeper, "sleep", "t"))
            says(process.pid, "traced", f"PID {debugger.pid}")


def test_a_log_socket_that_is_not_read(tmp_path: Path) -> None:
    """This is what happens to `logger` when syslog hangs."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as log:
        log.bind(str(tmp_path / "log"))
        program = f"import socket; s = socket.socket(1, socket.SOCK_DGRAM); s.connect('{tmp_path}/log')\nwhile True: s.send(b'x')"
        with operation(f'{PYTHON} -IS -c "{program}"') as process:
            until(lambda: "unix_wait_for_peer" in _stacks(process.pid) or "unix_dgram_sendmsg" in _stacks(process.pid))
            says(process.pid, "takes-nothing", f"PID {os.getpid()}")


def test_an_agent_that_is_busy() -> None:
    with operation("while :; do :; done") as process:
        diagnosis = diagnose_wait(look_at(process.pid))
        # Depending on how much CPU time the machine can spare.
        assert diagnosis is not None and diagnosis.code in ("busy", "no-processor")


def test_a_cgroup_without_cpu_time() -> None:
    with group("cpu", cpu__cfs_period_us="100000", cpu__cfs_quota_us="2000") as cgroup:
        with operation(f"echo 0 >{cgroup}/cgroup.procs; while :; do :; done") as process:
            until(lambda: str(process.pid) in (cgroup / "cgroup.procs").read_text())
            says(process.pid, "no-processor", "%")


def test_a_cgroup_without_memory() -> None:
    with group("memory", memory__limit_in_bytes="20M", memory__oom_control="1") as cgroup:
        program = "x = bytearray(80_000_000)"
        with operation(f'echo 0 >{cgroup}/cgroup.procs; {PYTHON} -IS -c "{program}"') as process:
            until(lambda: "mem_cgroup_oom_synchronize" in _stacks(process.pid))
            says(process.pid, "no-memory-in-group")


def test_a_frozen_control_group_is_named_as_the_cause() -> None:
    with group("freezer") as cgroup, operation(f"echo 0 >{cgroup}/cgroup.procs; sleep 65") as process:
        until(lambda: does(process.pid, "sleep"))
        (cgroup / "freezer.state").write_text("FROZEN")
        try:
            until(lambda: (cgroup / "freezer.state").read_text() == "FROZEN\n")
            says(process.pid, "frozen", "control group")
        finally:
            (cgroup / "freezer.state").write_text("THAWED")


def test_a_slow_disk_is_named_as_the_cause(tmp_path: Path) -> None:
    with disk(tmp_path / "d") as (device, mount_point), group("blkio") as cgroup:
        number = Path(f"/sys/block/{Path(device).name}/dev").read_text().strip()
        (cgroup / "blkio.throttle.write_bps_device").write_text(f"{number} 100000")
        with operation(
            f"echo 0 >{cgroup}/cgroup.procs; dd if=/dev/zero of={mount_point}/x bs=16k count=200 oflag=direct"
        ) as process:
            until(lambda: does(process.pid, "dd", "D"))
            says(process.pid, "disk", device, f"{mount_point}/x")
            (cgroup / "blkio.throttle.write_bps_device").write_text(f"{number} 0")


def test_a_frozen_file_system(tmp_path: Path) -> None:
    with disk(tmp_path / "d") as (_, mount_point), frozen(mount_point), operation(f"touch {mount_point}/x") as process:
        until(lambda: does(process.pid, "touch", "D"))
        says(process.pid, "file-system-frozen", str(mount_point))


def test_a_disk_that_completes_nothing(tmp_path: Path) -> None:
    """The disk is backed by a file on a frozen file system."""
    with disk(tmp_path / "below", "128M") as (_, lower), disk(lower / "d", "32M") as (device, mount_point):
        with frozen(lower), operation(f"dd if=/dev/zero of={mount_point}/x bs=16k count=9 oflag=direct") as process:
            until(lambda: does(process.pid, "dd", "D"))
            says(process.pid, "disk-silent", device, f"{mount_point}/x")


def test_a_full_disk_is_reported_beside_the_sleep(tmp_path: Path) -> None:
    """Both facts are reported, because it is unknown whether one causes the other."""
    with disk(tmp_path / "d", "16M") as (_, mount_point):
        subprocess.run(["dd", "if=/dev/zero", f"of={mount_point}/x", "bs=64k"], check=False, capture_output=True)
        with operation(f"cd {mount_point}; while ! head -c 1M /dev/zero >y; do sleep 0.2; done") as process:
            until(lambda: does(process.pid, "sleep"))
            says(process.pid, "full", str(mount_point), "0.2s")


def test_a_fuse_file_system_whose_daemon_is_silent(tmp_path: Path) -> None:
    """The path of the system call is a symbolic link on another file system."""
    with silent_file_system(tmp_path / "hung"):
        (tmp_path / "data").symlink_to(tmp_path / "hung")
        with operation(f"cat {tmp_path}/data/x") as process:
            until(lambda: "fuse_" in _stacks(process.pid))
            says(process.pid, "file-system", str(tmp_path / "hung"), "fuse.silent")


@pytest.fixture(scope="module")
def namespace() -> Iterator[str]:
    with network() as name:
        yield name


def test_a_peer_that_does_not_answer(namespace: str) -> None:
    with operation("curl -s http://10.98.0.9/", "ip", "netns", "exec", namespace) as process:
        until(lambda: "sys_poll" in _stacks(process.pid))
        says(process.pid, "no-connection", "10.98.0.9:80")


def test_a_name_server_that_is_silent(namespace: str, tmp_path: Path) -> None:
    (tmp_path / "resolv.conf").write_text("nameserver 10.98.0.9\noptions timeout:30\n")
    (tmp_path / "nsswitch.conf").write_text("hosts: dns\n")
    binds = "; ".join(f"mount --bind {tmp_path}/{name} /etc/{name}" for name in ("resolv.conf", "nsswitch.conf"))
    with operation(
        f"{binds}; getent ahostsv4 db.example.com", "ip", "netns", "exec", namespace, "unshare", "-m"
    ) as process:
        until(lambda: does(process.pid, "getent") and "sys_poll" in _stacks(process.pid))
        says(process.pid, "name-server", "10.98.0.9:53")


def test_a_peer_that_is_cut_off(namespace: str, tmp_path: Path) -> None:
    program = "import socket, time; s = socket.create_server(('10.98.0.2', 5432)); c = s.accept(); time.sleep(99)"
    with operation(f'exec {PYTHON} -IS -c "{program}"', "ip", "netns", "exec", f"{namespace}-far") as peer:
        until(lambda: "inet_csk_accept" in _stacks(peer.pid))
        script = f"exec 5<>/dev/tcp/10.98.0.2/5432; until test -e {tmp_path}/cut; do sleep 0.02; done; echo hello >&5; cat <&5"
        with operation(script, "ip", "netns", "exec", namespace) as process:
            until(lambda: "nanosleep" in _stacks(peer.pid))
            run("ip", "-n", f"{namespace}-far", "link", "set", "far", "down")
            (tmp_path / "cut").touch()
            try:
                until(lambda: does(process.pid, "cat"))
                until(lambda: _repeats(namespace))
                says(process.pid, "not-confirmed", "10.98.0.2:5432")
            finally:
                run("ip", "-n", f"{namespace}-far", "link", "set", "far", "up")


def _repeats(namespace: str) -> bool:
    """Return whether the kernel has retransmitted a TCP segment."""
    lines = run("ip", "netns", "exec", namespace, "cat", "/proc/net/tcp").splitlines()[1:]
    return any(int(line.split()[6], 16) for line in lines)


def test_a_ping_without_an_answer(namespace: str) -> None:
    with operation("ping -n -c 1 -W 600 10.98.0.9", "ip", "netns", "exec", namespace) as process:
        until(lambda: "recvmsg" in _stacks(process.pid))
        says(process.pid, "echo", "ping (PID")


def test_a_server_that_reads_nothing() -> None:
    with server(answers=False) as port, operation(f"cat /dev/zero >/dev/tcp/127.0.0.1/{port}") as process:
        until(lambda: "sk_stream_wait_memory" in _stacks(process.pid))
        says(process.pid, "takes-nothing", "cat (PID", f"PID {os.getpid()}")


def test_a_server_whose_queue_is_full() -> None:
    with (
        socket.create_server(("127.0.0.1", 0), backlog=0) as listening,
        socket.create_connection(listening.getsockname()),
    ):
        port = listening.getsockname()[1]
        with operation(f"exec 5<>/dev/tcp/127.0.0.1/{port}") as process:
            until(lambda: "inet_stream_connect" in _stacks(process.pid))
            says(process.pid, "no-connection", f"127.0.0.1:{port}")


def test_a_prompt_at_a_terminal() -> None:
    """An example is the prompt for a key's passphrase."""
    ours, theirs = os.openpty()
    with open(ours), open(theirs), operation(f"head -1 {os.ttyname(theirs)}") as process:
        until(lambda: "tty_read" in _stacks(process.pid))
        says(process.pid, "input", os.ttyname(theirs))


def test_a_full_pipe_to_a_reader_that_sleeps() -> None:
    with operation("yes | sleep 66") as process:
        until(lambda: "pipe_write" in _stacks(process.pid) and does(process.pid, "sleep"))
        says(process.pid, "sleeps", "66s")


def test_a_lock_under_the_timeout_command(tmp_path: Path) -> None:
    with open(tmp_path / "lock", "w") as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        with operation(f"timeout 600 flock {tmp_path}/lock true") as process:
            until(lambda: "flock" in _stacks(process.pid))
            says(process.pid, "lock", str(tmp_path / "lock"), f"PID {os.getpid()}")


def test_an_open_file_description_lock(tmp_path: Path) -> None:
    """`/proc/locks` names no process for such a lock. On a busy machine, sampling may end before it finds the
    holder.
    """
    whole_file = struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0)
    with open(tmp_path / "lock", "w") as file:
        fcntl.fcntl(file, fcntl.F_OFD_SETLK, whole_file)
        program = (
            f"import fcntl; fcntl.fcntl(open('{tmp_path}/lock', 'w'), fcntl.F_OFD_SETLKW, bytes({list(whole_file)}))"
        )
        with operation(f'{PYTHON} -IS -c "{program}"') as process:
            until(lambda: "fcntl_setlk" in _stacks(process.pid))
            diagnosis = diagnose_wait(look_at(process.pid))
            assert diagnosis is not None and f"waited for a lock on {tmp_path}/lock" in in_words(
                diagnosis.localized_message
            )
            assert diagnosis.code == "lock-of-unknown" or f"PID {os.getpid()}" in in_words(diagnosis.localized_message)


def test_a_deadlock_in_a_program_gets_no_diagnosis() -> None:
    with operation(
        f'{PYTHON} -IS -c "import _thread; lock = _thread.allocate_lock(); lock.acquire(); lock.acquire()"'
    ) as process:
        until(lambda: "futex" in _stacks(process.pid))
        assert diagnose_wait(look_at(process.pid)) is None


def test_two_causes_at_once_get_no_diagnosis(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "fifo")
    with operation(f"cat {tmp_path}/fifo & sleep 67 & wait") as process:
        until(lambda: does(process.pid, "cat") and does(process.pid, "sleep"))
        assert diagnose_wait(look_at(process.pid)) is None


def test_a_helper_that_sleeps_is_not_blamed_for_a_deadlock() -> None:
    """The shell waits for both processes, and nothing is known about one of them."""
    program = "import _thread; lock = _thread.allocate_lock(); lock.acquire(); lock.acquire()"
    with operation(f'sleep 68 & {PYTHON} -IS -c "{program}"') as process:
        until(lambda: "futex" in _stacks(process.pid) and does(process.pid, "sleep"))
        assert diagnose_wait(look_at(process.pid)) is None
