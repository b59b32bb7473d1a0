"""Made-up causes of slowness, with real processes: the sentence that the node makes of each."""

from __future__ import annotations

import contextlib
import fcntl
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
from quorate.model.agents.waits import WaitSample
from quorate.model.words import in_words
from tests.waiting import until

from .slow_surroundings import below, disk, does, frozen, group, network, operation, run, server, silent_file_system

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root: only it may look at the processes of others")
PYTHON = sys.executable


_looking: list[subprocess.Popen[bytes]] = []


@pytest.fixture(autouse=True)
def nobody_looks_on() -> Iterator[None]:
    """What hangs with its operation ends with it."""
    yield
    while _looking:
        _looking.pop().wait()


def look_at(pid: int, service: tuple[int, ...] = ()) -> WaitSample:
    """It may hang afterwards, where a file system does."""
    program = subprocess.Popen(sampler_argv(SampleTarget(pid, service_pids=service), 1.0), stdout=subprocess.PIPE)
    assert program.stdout is not None
    with program.stdout:
        found = decode_sample(program.stdout.readline())
    program.kill()
    _looking.append(program)
    assert found is not None
    return found


def says(pid: int, code: str, *words: str, service: tuple[int, ...] = ()) -> str:
    """The sentence. `code`: of what is at the end."""
    look = look_at(pid, service)
    found = diagnose_wait(look)
    assert found is not None, look
    text = in_words(found.said)
    assert found.code == code, (text, look)
    assert [word for word in words if word not in text] == [], text
    return text


def test_an_agent_that_sleeps() -> None:
    with operation("sleep 60") as process:
        until(lambda: does(process.pid, "sleep"))
        says(process.pid, "sleeps", "sleep (PID", "60s")


def test_an_agent_that_tries_again_and_again() -> None:
    with operation("while ! test -e /nonexistent; do sleep 0.3; done") as process:
        until(lambda: does(process.pid, "sleep"))
        says(process.pid, "repeats", "0.3s")


def test_a_lock_whose_first_holder_has_ended(tmp_path: Path) -> None:
    """`/proc/locks` names the process that has ended."""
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


def test_a_lock_of_fcntl(tmp_path: Path) -> None:
    with open(tmp_path / "lock", "w") as file:
        fcntl.lockf(file, fcntl.LOCK_EX)
        program = f"import fcntl; fcntl.lockf(open('{tmp_path}/lock', 'w'), fcntl.LOCK_EX)"
        with operation(f'{PYTHON} -IS -c "{program}"') as process:
            until(lambda: "fcntl_setlk" in _stacks(process.pid))
            says(process.pid, "lock", str(tmp_path / "lock"), f"PID {os.getpid()}")


def _stacks(pid: int) -> str:
    text = ""
    for each in below(pid):
        with contextlib.suppress(OSError):
            text += Path(f"/proc/{each}/stack").read_text()
    return text


def test_a_pipe_in_the_file_system_that_nobody_writes(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "fifo")
    with operation(f"cat {tmp_path}/fifo") as process:
        until(lambda: does(process.pid, "cat"))
        says(process.pid, "fifo", str(tmp_path / "fifo"))


def test_a_server_of_this_machine_that_is_silent() -> None:
    with server(answers=False) as port, operation(f"curl -s http://127.0.0.1:{port}/ | grep x") as process:
        until(lambda: "sys_poll" in _stacks(process.pid))  # before that, it loads its libraries
        says(process.pid, "no-answer", "curl (PID", f"PID {os.getpid()}")


def test_a_server_that_is_stopped(tmp_path: Path) -> None:
    """The client is not to blame: the sentence goes on to its server."""
    program = f"import socket; s = socket.socket(1); s.bind('{tmp_path}/s'); s.listen(); c, _ = s.accept(); c.recv(9999); c.recv(9)"
    with operation(f'exec {PYTHON} -IS -c "{program}"') as serving:
        until((tmp_path / "s").exists)
        with operation(f"curl -s --unix-socket {tmp_path}/s http://x/") as process:
            until(lambda: "unix_stream_recvmsg" in _stacks(serving.pid) or "unix_stream_read" in _stacks(serving.pid))
            os.kill(serving.pid, signal.SIGSTOP)
            says(process.pid, "stopped", "curl (PID", f"PID {serving.pid}", "SIGSTOP")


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
        operation(f"exec {PYTHON} -IS {tmp_path}/server.py {tmp_path}/s {port}") as serving,
    ):
        until(lambda: "nanosleep" in _stacks(serving.pid))
        with operation(f"curl -s --unix-socket {tmp_path}/s http://x/") as process:
            until(lambda: (tmp_path / "s.asked").exists() and "sys_poll" in _stacks(process.pid))
            assert says(process.pid, "no-answer", "curl (PID").endswith(f"(PID {serving.pid})")
            os.kill(serving.pid, signal.SIGSTOP)
            says(process.pid, "stopped", f"PID {serving.pid}")


def test_a_pipe_from_a_process_that_is_stopped() -> None:
    with operation("sleep 62 | cat") as process:
        until(lambda: does(process.pid, "cat") and does(process.pid, "sleep"))
        writer = next(each for each in below(process.pid) if Path(f"/proc/{each}/comm").read_text() == "sleep\n")
        os.kill(writer, signal.SIGSTOP)
        says(process.pid, "stopped", f"sleep (PID {writer})")


def test_a_server_in_the_foreground() -> None:
    """Its agent waits for its end."""
    program = "import socket; s = socket.create_server(('127.0.0.1', 0)); s.accept()"
    with operation(f'{PYTHON} -IS -c "{program}"') as process:
        until(lambda: "inet_csk_accept" in _stacks(process.pid))
        says(process.pid, "serves", "PID")


def test_a_service_that_keeps_the_output_of_its_agent() -> None:
    """`$(...)` ends when nobody can write any more."""
    program = "import socket; s = socket.create_server(('127.0.0.1', 0)); s.accept()"
    with operation(f'x=$({PYTHON} -IS -c "{program}" 2>&- & sleep 0.1)') as process:
        until(lambda: "pipe_read" in _stacks(process.pid))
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


def test_a_log_that_takes_nothing(tmp_path: Path) -> None:
    """As `logger` when syslog hangs."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as log:
        log.bind(str(tmp_path / "log"))
        program = f"import socket; s = socket.socket(1, socket.SOCK_DGRAM); s.connect('{tmp_path}/log')\nwhile True: s.send(b'x')"
        with operation(f'{PYTHON} -IS -c "{program}"') as process:
            until(lambda: "unix_wait_for_peer" in _stacks(process.pid) or "unix_dgram_sendmsg" in _stacks(process.pid))
            says(process.pid, "takes-nothing", f"PID {os.getpid()}")


def test_an_agent_that_works() -> None:
    with operation("while :; do :; done") as process:
        found = diagnose_wait(look_at(process.pid))
        assert found is not None and found.code in ("busy", "no-processor")  # as the machine has time for it


def test_a_group_without_a_processor() -> None:
    with group("cpu", cpu__cfs_period_us="100000", cpu__cfs_quota_us="2000") as place:
        with operation(f"echo 0 >{place}/cgroup.procs; while :; do :; done") as process:
            until(lambda: str(process.pid) in (place / "cgroup.procs").read_text())
            says(process.pid, "no-processor", "%")


def test_a_group_without_memory() -> None:
    with group("memory", memory__limit_in_bytes="20M", memory__oom_control="1") as place:
        program = "x = bytearray(80_000_000)"
        with operation(f'echo 0 >{place}/cgroup.procs; {PYTHON} -IS -c "{program}"') as process:
            until(lambda: "mem_cgroup_oom_synchronize" in _stacks(process.pid))
            says(process.pid, "no-memory-in-group")


def test_a_frozen_control_group_is_named_as_the_cause() -> None:
    with group("freezer") as place, operation(f"echo 0 >{place}/cgroup.procs; sleep 65") as process:
        until(lambda: does(process.pid, "sleep"))
        (place / "freezer.state").write_text("FROZEN")
        try:
            says(process.pid, "frozen", "control group")
        finally:
            (place / "freezer.state").write_text("THAWED")


def test_a_slow_disk_is_named_as_the_cause(tmp_path: Path) -> None:
    with disk(tmp_path / "d") as (device, point), group("blkio") as place:
        number = Path(f"/sys/block/{Path(device).name}/dev").read_text().strip()
        (place / "blkio.throttle.write_bps_device").write_text(f"{number} 100000")
        with operation(
            f"echo 0 >{place}/cgroup.procs; dd if=/dev/zero of={point}/x bs=16k count=200 oflag=direct"
        ) as process:
            until(lambda: does(process.pid, "dd", "D"))
            says(process.pid, "disk", device, f"{point}/x")
            (place / "blkio.throttle.write_bps_device").write_text(f"{number} 0")


def test_a_frozen_file_system(tmp_path: Path) -> None:
    with disk(tmp_path / "d") as (_, point), frozen(point), operation(f"touch {point}/x") as process:
        until(lambda: does(process.pid, "touch", "D"))
        says(process.pid, "file-system-frozen", str(point))


def test_a_disk_that_completes_nothing(tmp_path: Path) -> None:
    """It lies in a file of another one, on which nobody can write."""
    with disk(tmp_path / "below", "128M") as (_, lower), disk(lower / "d", "32M") as (device, point):
        with frozen(lower), operation(f"dd if=/dev/zero of={point}/x bs=16k count=9 oflag=direct") as process:
            until(lambda: does(process.pid, "dd", "D"))
            says(process.pid, "disk-silent", device, f"{point}/x")


def test_a_full_disk_is_reported_beside_the_sleep(tmp_path: Path) -> None:
    """Two facts: that one is the cause of the other is not known."""
    with disk(tmp_path / "d", "16M") as (_, point):
        subprocess.run(["dd", "if=/dev/zero", f"of={point}/x", "bs=64k"], check=False, capture_output=True)
        with operation(f"cd {point}; while ! head -c 1M /dev/zero >y; do sleep 0.2; done") as process:
            until(lambda: does(process.pid, "sleep"))
            says(process.pid, "full", str(point), "0.2s")


def test_a_file_system_whose_program_is_silent(tmp_path: Path) -> None:
    """Through a link: the path of the system call is on another file system."""
    with silent_file_system(tmp_path / "hung"):
        (tmp_path / "data").symlink_to(tmp_path / "hung")
        with operation(f"cat {tmp_path}/data/x") as process:
            until(lambda: does(process.pid, "cat"))
            says(process.pid, "file-system", str(tmp_path / "hung"), "fuse.silent")


@pytest.fixture(scope="module")
def namespace() -> Iterator[str]:
    with network() as name:
        yield name


def test_a_peer_that_does_not_answer(namespace: str) -> None:
    with operation("curl -s http://10.98.0.9/", "ip", "netns", "exec", namespace) as process:
        until(lambda: does(process.pid, "curl"))
        says(process.pid, "no-connection", "10.98.0.9:80")


def test_a_name_server_that_is_silent(namespace: str, tmp_path: Path) -> None:
    (tmp_path / "resolv.conf").write_text("nameserver 10.98.0.9\noptions timeout:30\n")
    (tmp_path / "nsswitch.conf").write_text("hosts: dns\n")
    binds = "; ".join(f"mount --bind {tmp_path}/{name} /etc/{name}" for name in ("resolv.conf", "nsswitch.conf"))
    with operation(
        f"{binds}; getent ahostsv4 db.example.com", "ip", "netns", "exec", namespace, "unshare", "-m"
    ) as process:
        until(lambda: does(process.pid, "getent"))
        says(process.pid, "name-server", "10.98.0.9:53")


def test_a_peer_that_is_cut_off(namespace: str) -> None:
    program = "import socket, time; s = socket.create_server(('10.98.0.2', 5432)); c = s.accept(); time.sleep(99)"
    with operation(f'exec {PYTHON} -IS -c "{program}"', "ip", "netns", "exec", f"{namespace}-far") as peer:
        until(lambda: "inet_csk_accept" in _stacks(peer.pid))
        script = "exec 5<>/dev/tcp/10.98.0.2/5432; read -t 1 x <&5; echo hello >&5; cat <&5"
        with operation(script, "ip", "netns", "exec", namespace) as process:
            until(lambda: "nanosleep" in _stacks(peer.pid))
            run("ip", "-n", f"{namespace}-far", "link", "set", "far", "down")
            try:
                until(lambda: does(process.pid, "cat"))
                until(lambda: _repeats(namespace))
                says(process.pid, "not-confirmed", "10.98.0.2:5432")
            finally:
                run("ip", "-n", f"{namespace}-far", "link", "set", "far", "up")


def _repeats(namespace: str) -> bool:
    """Whether the kernel has sent something again."""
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


def test_a_question_at_a_terminal() -> None:
    """As for the password of a key."""
    ours, theirs = os.openpty()
    with open(ours), open(theirs), operation(f"head -1 {os.ttyname(theirs)}") as process:
        until(lambda: "tty_read" in _stacks(process.pid))
        says(process.pid, "input", os.ttyname(theirs))


def test_a_full_pipe_to_a_reader_that_sleeps() -> None:
    with operation("yes | sleep 66") as process:
        until(lambda: "pipe_write" in _stacks(process.pid) and does(process.pid, "sleep"))
        says(process.pid, "sleeps", "66s")


def test_a_lock_behind_a_program_that_limits_the_time(tmp_path: Path) -> None:
    with open(tmp_path / "lock", "w") as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        with operation(f"timeout 600 flock {tmp_path}/lock true") as process:
            until(lambda: "flock" in _stacks(process.pid))
            says(process.pid, "lock", str(tmp_path / "lock"), f"PID {os.getpid()}")


def test_a_lock_of_an_open_file(tmp_path: Path) -> None:
    """`/proc/locks` names no process for it. On a busy machine, the look may end before it has found the holder."""
    whole = struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0)
    with open(tmp_path / "lock", "w") as file:
        fcntl.fcntl(file, fcntl.F_OFD_SETLK, whole)
        program = f"import fcntl; fcntl.fcntl(open('{tmp_path}/lock', 'w'), fcntl.F_OFD_SETLKW, bytes({list(whole)}))"
        with operation(f'{PYTHON} -IS -c "{program}"') as process:
            until(lambda: "fcntl_setlk" in _stacks(process.pid))
            found = diagnose_wait(look_at(process.pid))
            assert found is not None and f"waited for a lock on {tmp_path}/lock" in in_words(found.said)
            assert found.code == "lock-of-unknown" or f"PID {os.getpid()}" in in_words(found.said)


def test_a_deadlock_in_a_program_gets_no_sentence() -> None:
    with operation(
        f'{PYTHON} -IS -c "import _thread; lock = _thread.allocate_lock(); lock.acquire(); lock.acquire()"'
    ) as process:
        until(lambda: "futex" in _stacks(process.pid))
        assert diagnose_wait(look_at(process.pid)) is None


def test_two_causes_at_once_get_no_sentence(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "fifo")
    with operation(f"cat {tmp_path}/fifo & sleep 67 & wait") as process:
        until(lambda: does(process.pid, "cat") and does(process.pid, "sleep"))
        assert diagnose_wait(look_at(process.pid)) is None


def test_a_helper_that_sleeps_is_not_blamed_for_a_deadlock() -> None:
    """The shell waits for both, and of one nothing is known."""
    program = "import _thread; lock = _thread.allocate_lock(); lock.acquire(); lock.acquire()"
    with operation(f'sleep 68 & {PYTHON} -IS -c "{program}"') as process:
        until(lambda: "futex" in _stacks(process.pid) and does(process.pid, "sleep"))
        assert diagnose_wait(look_at(process.pid)) is None
