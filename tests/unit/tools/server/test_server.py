"""Tests of a call's round trip between the thin client and the tool server."""

from __future__ import annotations

import contextlib
import os
import select
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.base import pidfds
from quorate.model.messages import protocol
from quorate.tools import pacemaker_commands
from quorate.tools import server as module
from quorate.tools.invocation import AGENT_COMMANDS, COMPAT_COMMANDS, Invocation
from quorate.tools.server import CALLS_MAX, CallerDisconnected, ClientCall, ToolServer, parse_call
from quorate.tools.server.workers import WorkerPool
from tests import REPO_ROOT
from tests.waiting import PATIENCE_SECONDS

from ..fake_manager import FakeManager

CLIENT = REPO_ROOT / "scripts" / "quorate-command"


@pytest.fixture(params=["perl", "python"], autouse=True)
def client(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """Select the Perl or the Python implementation of the thin client."""
    if request.param == "python":
        monkeypatch.setenv("QUORATE_PLAIN", "1")
    elif not os.access("/usr/bin/perl", os.X_OK):
        pytest.skip("Perl is not installed")
    return str(request.param)


def echo(call: Invocation) -> int:
    if "--all" in call.args:
        call.print(repr((call.name, call.args, sorted(call.environ.items()), call.cwd, call.out_is_tty)))
        return 0
    call.print(" ".join([call.name, *call.args]))
    call.print_error(call.cwd)
    if "--bug" in call.args:
        raise KeyError("a password")
    if "-p" in call.args:
        call.out.write(call.read_input().decode())
    if "--big" in call.args:
        for number in range(20_000):
            call.print(f"line {number}")
    return 7


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ToolServer]:
    instance = ToolServer(str(tmp_path), echo, lambda call: "--local" in call.args, is_allowed=lambda uid: True)
    instance.listen()
    thread = threading.Thread(target=instance.serve, daemon=True)
    thread.start()
    yield instance
    instance.close()
    thread.join(PATIENCE_SECONDS)


def run(
    server: ToolServer, *args: str, stdin: bytes = b"", name: str = "crm_node"
) -> subprocess.CompletedProcess[bytes]:
    link = Path(server.directory) / name
    if not link.exists():
        link.symlink_to(CLIENT)
    environ = {**os.environ, "QUORATE_RUN": server.directory}
    environ.pop("CIB_file", None)
    return subprocess.run(
        [str(link), *args],
        input=stdin,
        capture_output=True,
        env=environ,
        check=False,
        cwd=server.directory,
        timeout=PATIENCE_SECONDS,
    )


def test_the_server_gets_a_cib_that_an_agent_pipes_to_crm_mon(server: ToolServer) -> None:
    link = Path(server.directory) / "crm_mon"
    link.symlink_to(CLIENT)
    result = subprocess.run(
        ["bash", "-c", 'for option in -p --all; do CIB_file=<(echo "<cib/>") "$0" $option; done', link],
        capture_output=True,
        env={**os.environ, "QUORATE_RUN": server.directory},
        check=True,
        timeout=PATIENCE_SECONDS,
    )
    assert result.stdout.startswith(b"crm_mon -p\n<cib/>\n") and b"('CIB_file', '-')" in result.stdout


def test_calls_that_wait_for_a_piped_cib_leave_room_for_its_writer(server: ToolServer) -> None:
    body, replies = b"\0".join([b"2", b"crm_mon", b"-p", b"1", b"CIB_file=-", b"/", b"000"]), set()
    with contextlib.ExitStack() as stack:
        for _ in range(CALLS_MAX):
            caller = stack.enter_context(socket.socket(socket.AF_UNIX))
            caller.connect(server.path)
            caller.sendall(b"C" + len(body).to_bytes(4, "big") + body)
            replies.add(caller.recv(1))
        assert replies == {b"1", b"X"}
        assert run(server, "-Q", name="cibadmin").returncode == 7


def test_arguments_directory_output_and_code_pass_through(server: ToolServer) -> None:
    result = run(server, "-n", "a b", "ü")
    assert result.stdout.decode() == "crm_node -n a b ü\n"
    assert result.stderr.decode().strip() == os.path.realpath(server.directory)
    assert result.returncode == 7


def test_both_clients_send_the_same_call(server: ToolServer, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {
        "OCF_RESKEY_x": "a=b\nc",
        "LC_ALL": "no_SUCH.locale",
        "QUORATE_Q": "'ü\\",
        "TZ": "",
        "PATHS": "/",
    }.items():
        monkeypatch.setenv(name, value)
    outputs = []
    for is_plain in (False, True):
        monkeypatch.setenv("QUORATE_PLAIN", "1") if is_plain else monkeypatch.delenv("QUORATE_PLAIN", raising=False)
        result = run(server, "--all", "", "a\nb", "ü' \\", "-x", "$HOME")
        assert (result.returncode, result.stderr) == (0, b"")
        outputs.append(result.stdout.decode())
    assert (
        outputs[0] == outputs[1] and "no_SUCH" in outputs[0] and "PLAIN" not in outputs[0] and "PATHS" not in outputs[0]
    )


@pytest.mark.parametrize(
    "line", ['run_dir = "{}"', "run_dir='{}'  # here", "\ufeffrun_dir = '{}'\r", 'run_dirs = "/x"\n run_dir="{}"']
)
def test_the_configuration_says_where_the_server_is(
    server: ToolServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, line: str
) -> None:
    file = tmp_path / "quorate.toml"
    file.write_text(f"# a comment\n{line.format(server.directory)}\nnode = 'a'\n", newline="")
    monkeypatch.setenv("QUORATE_CONFIG", str(file))
    link = tmp_path / "crm_mon"
    link.symlink_to(CLIENT)
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    assert (
        subprocess.run([link, "-1"], capture_output=True, check=False, timeout=PATIENCE_SECONDS).stdout
        == b"crm_mon -1\n"
    )


def run_line(server: ToolServer, line: str, **more: str) -> subprocess.CompletedProcess[bytes]:
    """Run a shell line in which `$0` is the client."""
    link = Path(server.directory) / "crm_node"
    link.symlink_to(CLIENT)
    environ = {
        **os.environ,
        "QUORATE_RUN": server.directory,
        "PYTHONPATH": os.pathsep.join(p for p in sys.path if p),
        **more,
    }
    return subprocess.run(
        ["sh", "-c", line, str(link)],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        env=environ,
        check=False,
        cwd=server.directory,
        timeout=PATIENCE_SECONDS,
    )


@pytest.mark.parametrize(
    ("closed", "output"),
    [("<&-", b"crm_node -p\n"), (">&-", b""), ("2>&-", b"crm_node -p\n"), ("<&- >&-", b""), ("<&- >&- 2>&-", b"")],
)
def test_a_closed_stream_is_an_empty_one(server: ToolServer, closed: str, output: bytes) -> None:
    """Otherwise the connection to the server would get the stream's descriptor number."""
    result = run_line(server, f'"$0" -p {closed}')
    assert (result.returncode, result.stdout) == (7, output)


def test_a_full_disk_is_reported(server: ToolServer) -> None:
    result = run_line(server, '"$0" -n >/dev/full')
    assert (result.returncode, result.stderr) == (102, b"crm_node: cannot write the output: No space left on device\n")


def test_input_that_cannot_be_read_to_its_end_is_not_used(server: ToolServer) -> None:
    link = Path(server.directory) / "crm_node"
    link.symlink_to(CLIENT)
    reader, writer = os.pipe()
    os.set_blocking(reader, False)
    os.write(writer, b"half")
    result = subprocess.run(
        [link, "-p"],
        stdin=reader,
        capture_output=True,
        env={**os.environ, "QUORATE_RUN": server.directory},
        check=False,
        timeout=PATIENCE_SECONDS,
    )
    os.close(reader)
    os.close(writer)
    assert (result.returncode, result.stdout) == (102, b"crm_node -p\n")
    assert result.stderr.endswith(b"crm_node: cannot read standard input: Resource temporarily unavailable\n")


def test_a_caller_that_ignores_ctrl_c_is_not_killed_by_it(server: ToolServer) -> None:
    """Background jobs that a script starts with `&` ignore SIGINT."""
    link = Path(server.directory) / "crm_node"
    link.symlink_to(CLIENT)
    with subprocess.Popen(
        ["sh", "-c", 'trap "" INT; exec "$0" -p', link],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env={**os.environ, "QUORATE_RUN": server.directory},
    ) as caller:
        assert caller.stdin is not None and caller.stdout is not None
        assert caller.stdout.readline() == b"crm_node -p\n"
        caller.send_signal(signal.SIGINT)
        assert caller.communicate(b"whole", timeout=PATIENCE_SECONDS)[0] == b"whole"
    assert caller.returncode == 7


@pytest.mark.parametrize("is_served", [True, False])
def test_the_directory_of_the_caller_may_be_gone(server: ToolServer, is_served: bool) -> None:
    line = 'mkdir gone; cd gone; rmdir ../gone; exec "$0" -n'
    if is_served:
        assert run_line(server, line).returncode == 7
    else:
        result = run_line(server, line, QUORATE_RUN="/nonexistent")
        assert (result.returncode, b"Traceback" in result.stderr) == (102, False)


def test_after_an_upgrade_callers_run_the_new_version(
    server: ToolServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The modules that the server would import for a command no longer match those that it has loaded."""
    python = tmp_path / "python"
    python.write_text('#!/bin/sh\necho "new version: $*"\n')
    python.chmod(0o755)
    monkeypatch.setenv("QUORATE_PYTHON", str(python))
    file = tmp_path / "server.py"
    file.touch()
    monkeypatch.setattr(module, "_FINGERPRINT_FILE", str(file))
    monkeypatch.setattr(module, "_LOADED_CODE_FINGERPRINT", module.installed_code_fingerprint())
    assert run(server, "-n").stdout == b"crm_node -n\n"
    (tmp_path / "new").touch()
    (tmp_path / "new").rename(file)
    assert run(server, "-n").stdout == b"new version: -EPm quorate.tools.pacemaker_commands crm_node -n\n"


def test_standard_input_is_fetched_when_wanted(server: ToolServer) -> None:
    result = run(server, "-p", stdin=b"<xml/>" * 50_000)
    assert result.stdout == b"crm_node -p\n" + b"<xml/>" * 50_000


def test_a_call_in_progress_is_answered_before_the_server_exits(tmp_path: Path) -> None:
    """This happens in a reload, which replaces the server process."""
    called, goes_on = threading.Event(), threading.Event()

    def slow(call: Invocation) -> int:
        called.set()
        assert goes_on.wait(PATIENCE_SECONDS)
        return echo(call)

    instance = ToolServer(str(tmp_path), slow, lambda call: False, is_allowed=lambda uid: True)
    instance.listen()
    serving = threading.Thread(target=instance.serve, daemon=True)
    serving.start()
    answers: list[subprocess.CompletedProcess[bytes]] = []
    calling = threading.Thread(target=lambda: answers.append(run(instance, "-l")))
    calling.start()
    assert called.wait(PATIENCE_SECONDS)
    instance.close()
    serving.join(0.2)
    assert serving.is_alive()
    goes_on.set()
    serving.join(PATIENCE_SECONDS)
    calling.join(PATIENCE_SECONDS)
    assert (answers[0].returncode, answers[0].stdout) == (7, b"crm_node -l\n")


def test_long_output_arrives_whole(server: ToolServer) -> None:
    assert len(run(server, "--big").stdout.splitlines()) == 20_001


def test_calls_do_not_mix(server: ToolServer) -> None:
    results: dict[int, bytes] = {}

    def one(number: int) -> None:
        results[number] = run(server, str(number)).stdout

    run(server)  # creates the symlink
    threads = [threading.Thread(target=one, args=(n,)) for n in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert results == {n: f"crm_node {n}\n".encode() for n in range(8)}


def test_garbage_ends_the_connection_and_nothing_else(server: ToolServer) -> None:
    with socket.socket(socket.AF_UNIX) as attacker:
        attacker.connect(server.path)
        attacker.sendall(b"C\xff\xff\xff\xff")
        assert attacker.recv(10) == b""
    assert run(server, "still").returncode == 7


@pytest.mark.parametrize(
    "body", [b"", b"x", b"1\0a", b"0\x000\0/\x00000", b"1\0a\x005\0k=v\0/\x00000", b"-1\x000\0/\x00000"]
)
def test_malformed_calls_are_refused(body: bytes) -> None:
    with pytest.raises(CallerDisconnected):
        parse_call(body)


def test_a_call_is_parsed() -> None:
    call = parse_call(b"\0".join([b"2", b"crm_node", b"-n", b"1", b"LC_ALL=C=x", b"/tmp", b"010"]))
    assert call == ClientCall(
        name="crm_node", args=["-n"], environ={"LC_ALL": "C=x"}, cwd="/tmp", stdin_tty=False, stdout_tty=True
    )


def test_without_a_server_the_whole_program_runs(tmp_path: Path) -> None:
    environ = {**os.environ, "QUORATE_RUN": str(tmp_path), "PYTHONPATH": os.pathsep.join(p for p in sys.path if p)}
    environ.pop("CIB_file", None)
    result = subprocess.run(
        [str(CLIENT.parent / "crm_error"), "-X", "105"],
        capture_output=True,
        env=environ,
        check=False,
        timeout=PATIENCE_SECONDS,
    )
    assert result.stdout == b"No such object\n"
    result = subprocess.run(
        [str(CLIENT.parent / "crm_node"), "-l"], capture_output=True, env=environ, check=False, timeout=PATIENCE_SECONDS
    )
    assert result.returncode == 102


def test_only_trusted_users_are_served(tmp_path: Path) -> None:
    instance = ToolServer(str(tmp_path), echo, lambda call: False, is_allowed=lambda uid: False)
    instance.listen()
    threading.Thread(target=instance.serve, daemon=True).start()
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(instance.path)
        body = b"\0".join([b"1", b"crm_node", b"0", b"/", b"000"])
        client.sendall(b"C" + len(body).to_bytes(4, "big") + body)
        assert client.recv(5) == b"X\0\0\0\0"
    instance.close()


def test_every_command_has_its_link() -> None:
    links = {entry.name for entry in CLIENT.parent.iterdir() if entry.is_symlink() and entry.resolve() == CLIENT}
    assert links == {*COMPAT_COMMANDS, *AGENT_COMMANDS}


@pytest.mark.parametrize(
    ("name", "args", "local"),
    [
        ("crm_mon", ["-1"], False),
        ("crm_mon", [], True),
        ("crm_mon", ["--output-as=xml"], False),
        ("crm_mon", ["-rn1"], False),
        ("crm_mon", ["-1", "-d"], True),
        ("crm_shadow", ["-w"], True),
        ("cibadmin", ["-Q"], False),
        ("crm_mon", ["-s"], False),
        ("crm", [], True),
        ("crm", ["conf"], True),
        ("crm", ["configure", "edit", "vip"], True),
        ("crm", ["res", "status"], False),
        ("crm", ["res", "mov", "web", "n2"], True),
        ("crm", ["configure", "load", "update", "-"], True),
        ("crm", ["configure", "show"], False),
        ("crm_resource", ["-B", "-r", "web"], True),
        ("crm_resource", ["--locate", "-r", "web"], False),
        ("crm_attribute", ["-N", "n1", "--name=standby", "-v", "on"], True),
        ("crm_attribute", ["-N", "n1", "-n", "standby", "-G"], False),
    ],
)
def test_full_screen_commands_run_in_the_caller(name: str, args: list[str], local: bool) -> None:
    assert pacemaker_commands.needs_caller_process(name, args, True) is local


def test_the_real_commands_through_the_server(tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)):
        instance = ToolServer(
            str(tmp_path), pacemaker_commands.execute, lambda call: False, is_allowed=lambda uid: True
        )
        instance.listen()
        threading.Thread(target=instance.serve, daemon=True).start()
        assert run(instance, "-n").stdout == b"node1\n"
        assert run(instance, "-n", "a", "-U", "5", name="attrd_updater").returncode == 0
        assert run(instance, "-n", "a", "-Q", name="attrd_updater").stdout == b'name="a" host="node1" value="5"\n'
        created = run(
            instance,
            "-C",
            "-o",
            "resources",
            "-p",
            name="cibadmin",
            stdin=b'<primitive id="x" class="ocf" provider="pacemaker" type="Dummy"/>',
        )
        assert created.returncode == 0
        again = run(
            instance,
            "-C",
            "-o",
            "resources",
            "-X",
            '<primitive id="x" class="ocf" provider="pacemaker" type="Dummy"/>',
            name="cibadmin",
        )
        assert again.returncode == 108
        assert again.stdout.startswith(b"<failed>")
        instance.close()


def test_words_that_are_not_utf_8(tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)) as manager:
        instance = ToolServer(
            str(tmp_path), pacemaker_commands.execute, lambda call: False, is_allowed=lambda uid: True
        )
        instance.listen()
        threading.Thread(target=instance.serve, daemon=True).start()
        name = os.fsdecode(b"a b\xff.xml")
        (tmp_path / name).write_text('<primitive id="x" class="ocf" provider="pacemaker" type="Dummy"/>')
        created = run(instance, "-C", "-o", "resources", "-x", name, name="cibadmin")
        assert (created.returncode, created.stderr) == (0, b"")
        commands = [request.command for request in manager.asked if isinstance(request, protocol.CibChange)]
        assert commands == ["cibadmin -C -o resources -x 'a b?.xml'"]
        refused = run(instance, "-n", "a", "-U", os.fsdecode(b"\xff"), name="attrd_updater")
        assert (refused.returncode, refused.stderr) == (65, b"attrd_updater: '\\udcff' is not UTF-8 text\n")
        instance.close()


@pytest.mark.skipif(os.geteuid() != 0, reason="being somebody else needs root")
def test_unauthorized_users_cannot_take_connection_slots(server: ToolServer) -> None:
    """Each connection holds one of CALLS_MAX slots until it sends its request.

    Agents would otherwise wait behind unauthorized users.
    """
    for directory in (Path(server.directory), *Path(server.directory).parents):
        if not directory.stat().st_mode & 0o001:
            directory.chmod(directory.stat().st_mode | 0o011)
    program = (
        "import os, socket, sys; os.setgroups([]); os.setgid(65534); os.setuid(65534)\n"
        "try:\n    socket.socket(socket.AF_UNIX).connect(sys.argv[1])\nexcept PermissionError:\n    print('refused')\n"
    )
    done = subprocess.run(
        [sys.executable, "-c", program, server.path], capture_output=True, text=True, timeout=PATIENCE_SECONDS
    )
    assert done.stdout.strip() == "refused", done.stderr
    assert run(server, "-n").returncode == 7


@pytest.fixture
def server_with_aside(tmp_path: Path) -> Iterator[ToolServer]:
    def run_call(call: Invocation) -> int:
        call.print(str(os.getpid()))
        if "--endless" in call.args:
            (tmp_path / "endless").write_text(str(os.getpid()))
            while True:
                signal.pause()
        return 3

    instance = ToolServer(
        str(tmp_path),
        run_call,
        lambda call: False,
        is_allowed=lambda uid: True,
        needs_worker=lambda call: "--long" in call.args,
    )
    instance.use_pool(WorkerPool.start(instance.run_call_in_worker))
    instance.listen()
    thread = threading.Thread(target=instance.serve, daemon=True)
    thread.start()
    yield instance
    instance.close()
    thread.join(PATIENCE_SECONDS)


def test_long_calls_have_processes_of_their_own(server_with_aside: ToolServer) -> None:
    short, first, second = (run(server_with_aside, *words) for words in ((), ("--long",), ("--long",)))
    assert int(short.stdout) == os.getpid()
    assert len({short.stdout, first.stdout, second.stdout}) == 3
    assert (first.returncode, second.returncode) == (3, 3)


def test_a_long_call_ends_with_its_caller(server_with_aside: ToolServer) -> None:
    directory = Path(server_with_aside.directory)
    os.mkfifo(directory / "endless")
    run(server_with_aside)  # creates the symlink
    with subprocess.Popen(
        [str(directory / "crm_node"), "--long", "--endless"],
        env={**os.environ, "QUORATE_RUN": str(directory)},
        stdout=subprocess.DEVNULL,
    ) as caller:
        process = int((directory / "endless").read_text())  # blocks until the process has started
        watch = pidfds.open_process(process)
        caller.kill()
    with select.epoll() as poll:
        poll.register(watch, select.EPOLLIN)
        assert poll.poll(10)
    os.close(watch)


def test_too_long_a_line_for_a_process_of_its_own_is_run_by_the_caller(server_with_aside: ToolServer) -> None:
    result = run(server_with_aside, "--long", "x" * 70_000)
    assert result.returncode != 3
    assert b"crm_node" in result.stderr


def test_a_bug_in_a_command_is_reported_as_one(server: ToolServer) -> None:
    result = run(server, "--bug")
    assert (result.returncode, result.stdout) == (70, b"crm_node --bug\n")
    assert b"crm_node: an internal error (KeyError)" in result.stderr and b"password" not in result.stderr
