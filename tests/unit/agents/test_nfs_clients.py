"""Tests of ocf:quorate:NfsClients: how it controls the NFS server, and which clients the next server knows.

The server is faked with files.
"""

from __future__ import annotations

import errno
import os
import select
import shutil
import socket
import sqlite3
import subprocess
import sys
import xml.etree.ElementTree as ElementTree
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from importlib.machinery import SourceFileLoader
from importlib.util import module_from_spec, spec_from_loader
from pathlib import Path
from types import ModuleType

import pytest

from tests import REPO_ROOT
from tests.waiting import PATIENCE_SECONDS

TCP_REPAIR = 19  # a socket in repair mode closes without notifying its peer
AGENT = REPO_ROOT / "agents/resource/quorate/NfsClients"
NAME = rb'Linux NFSv4.2 "desk\1"'


class Server:
    """A fake NFS server.

    `calls` lists the commands that were run, and `background` the work that the agent left for after its exit.
    """

    def __init__(self, root: Path, agent: ModuleType, patch: pytest.MonkeyPatch) -> None:
        self.root, self.agent, self._patch = root, agent, patch
        self.calls, self.files = list[str](), root / "files"
        for directory in (self.files, root / "nfsd/clients"):
            directory.mkdir(parents=True)
        (root / "nfsd/threads").write_text("16\n")
        self.database = sqlite3.connect(root / "main.sqlite")
        with self.database:
            self.database.execute("create table grace (current integer, recovery integer)")
            self.database.execute("insert into grace values (3, 0)")
            self.database.execute('create table "rec-0000000000000003" (id blob primary key, princhash blob)')
        patch.setattr(agent, "SERVER", str(root / "nfsd"))
        patch.setattr(agent, "DATABASE", str(root / "main.sqlite"))
        patch.setattr(agent, "UNIT_DIRECTORY", str(root / "units"))
        patch.setattr(agent, "run", self._run)
        self.background: list[Callable[[], None]] = []
        patch.setattr(agent, "in_background", self.background.append)
        patch.setattr(agent, "TICKLE_SECONDS", 0)
        patch.setattr(os.path, "ismount", lambda path: Path(path).parent == root)

    def _run(self, *argv: str) -> None:
        self.calls.append(" ".join(argv))
        if argv[:2] == ("rpc.nfsd", "0"):
            (self.root / "nfsd/threads").write_text("0\n")
        elif argv[0] in ("unshare", "systemctl"):
            (self.root / "nfsd/threads").write_text(f"{argv[-1] if argv[0] == 'unshare' else 8}\n")

    def client(self, number: int, name: str, device: int) -> None:
        home = self.root / "nfsd/clients" / str(number)
        home.mkdir()
        (home / "info").write_text(f'clientid: 0x1\naddress: "10.0.0.5:700"\nname: "{name}"\nminor version: 2\n')
        place = f"{os.major(device):02x}:{os.minor(device):02x}:13"
        (home / "states").write_text(
            f'- 0x01: {{ type: open, access: rw, deny: --, superblock: "{place}", filename: "a" }}\n'
        )

    def known(self) -> set[bytes]:
        return {bytes(row[0]) for row in self.database.execute('select id from "rec-0000000000000003"')}

    def __call__(self, action: str, **parameters: str) -> int:
        for name, value in ({"directories": str(self.files), "server": "c1-c2"} | parameters).items():
            self._patch.setenv(f"OCF_RESKEY_{name}", value)
        self._patch.setattr(sys, "argv", ["NfsClients", action])
        code: int = self.agent.main()
        return code


@pytest.fixture
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Server]:
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    loader = SourceFileLoader("nfs_clients", str(AGENT))
    spec = spec_from_loader("nfs_clients", loader)
    assert spec is not None
    agent = module_from_spec(spec)
    loader.exec_module(agent)
    monkeypatch.setenv("HA_RSCTMP", str(tmp_path / "run"))
    monkeypatch.setenv("OCF_RESOURCE_INSTANCE", "clients-md11")
    server = Server(tmp_path, agent, monkeypatch)
    yield server
    server.database.close()


def test_the_next_server_knows_who_has_a_file_open(server: Server) -> None:
    """The record is on the exported file system, so it moves with it even if this server dies."""
    assert server("monitor") == 7 and server("start") == 0 and server.known() == set()
    device = server.files.stat().st_dev
    server.client(1, r"Linux NFSv4.2 \x22desk\x5c1\x22", device)
    server.client(2, "of another file system", device + 1)
    assert server("monitor") == 0 and server.known() == set()
    assert server("start") == 0 and server.known() == {NAME}


def test_a_stop_ends_what_keeps_the_file_system_in_use(server: Server) -> None:
    """The server comes back for clients of other sets, with the same number of threads and under the shared name."""
    server("start")
    device = server.files.stat().st_dev
    server.client(1, "desk", device)
    server.client(2, "both", device)
    states = server.root / "nfsd/clients/2/states"
    states.write_text(f'{states.read_text()}- 0x02: {{ type: open, superblock: "08:01:2", filename: "b" }}\n')
    with server.database:
        server.database.executemany('insert into "rec-0000000000000003" (id) values (?)', [(b"desk",), (b"both",)])
    server.calls = []
    assert server("stop") == 0
    assert [call.split()[0] for call in server.calls] == ["rpc.nfsd", "unshare"]
    assert server.calls[-1].endswith("sh c1-c2 16") and (server.root / "nfsd/nfsv4gracetime").read_text() == "90\n"
    assert server.known() == {b"both"}  # the server does not wait for clients that have left
    assert (server.files / ".nfs-clients").read_text() == f"{b'both'.hex()}\n{b'desk'.hex()}\n"
    assert server("monitor") == 7
    server.calls = []
    assert server("stop") == 0 and server.calls == []


def test_a_client_that_has_not_reconnected_yet_is_kept(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """The virtual IP starts last, and this server may fail before that."""
    record = server.files / ".nfs-clients"
    record.write_text(f"{b'desk'.hex()}\n")
    assert server("start") == server("monitor") == 0 and record.read_text() == f"{b'desk'.hex()}\n"
    server.client(1, "new", server.files.stat().st_dev)
    assert server("monitor") == 0 and set(record.read_text().split()) == {b"desk".hex(), b"new".hex()}
    later = server.agent.now() + 601
    monkeypatch.setattr(server.agent, "now", lambda: later)
    assert server("monitor") == 0 and record.read_text() == f"{b'new'.hex()}\n"


def test_clients_keep_their_locks_when_two_sets_move_together(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """The stop of the first set restarts the server, which then knows no client of the second."""
    other = server.root / "other"
    other.mkdir()

    def run_other_set(action: str) -> None:
        with monkeypatch.context() as patch:
            patch.setenv("OCF_RESOURCE_INSTANCE", "clients-md21")
            assert server(action, directories=str(other)) == 0

    server("start")
    run_other_set("start")
    next_day = server.agent.now() + 86_400
    monkeypatch.setattr(server.agent, "now", lambda: next_day)
    server.client(1, "desk", server.files.stat().st_dev)
    server("monitor")
    run_other_set("stop")
    shutil.rmtree(server.root / "nfsd/clients/1")
    assert server("stop") == server("start") == 0 and server.known() == {b"desk"}


def test_a_monitor_waits_while_another_set_restarts_the_server(server: Server) -> None:
    server("start")
    with ThreadPoolExecutor() as threads:
        monitors = []

        def begin_monitor() -> None:
            monitors.append(threads.submit(server, "monitor"))
            wait(monitors, timeout=0.2)

        server.agent.restart_server("c1-c2", 90, begin_monitor)
        assert monitors[0].result() == 0


def test_locks_outlive_the_volume_that_was_named_first(server: Server) -> None:
    """One volume is removed from the set while the others keep running."""
    other = server.root / "other"
    other.mkdir()
    both = f"{server.files} {other}"
    server("start", directories=both)
    server.client(1, "desk", other.stat().st_dev)
    assert server("stop", directories=both) == 0
    assert server("start", directories=str(other)) == 0 and server.known() == {b"desk"}


@pytest.mark.parametrize("action", ["monitor", "stop"])
def test_an_unwritable_file_system_does_not_affect_the_others(
    server: Server, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], action: str
) -> None:
    other = server.root / "other"
    other.mkdir()
    both = f"{server.files} {other}"
    server("start", directories=both)
    server.client(1, "desk", server.files.stat().st_dev)
    with server.database:
        server.database.execute('insert into "rec-0000000000000003" (id) values (?)', (b"desk",))
    write = server.agent.write_record

    def broken(path: str, text: str) -> None:
        if Path(path).parent == server.files:
            raise OSError(errno.EROFS, os.strerror(errno.EROFS))
        write(path, text)

    monkeypatch.setattr(server.agent, "write_record", broken)
    assert server(action, directories=both) == 0
    assert (other / ".nfs-clients").read_text() == f"{b'desk'.hex()}\n"
    assert capsys.readouterr().err == f"{server.files}/.nfs-clients: Read-only file system\n"
    assert server.known() == ({b"desk"} if action == "monitor" else set()), (
        "the server does not wait for those who have left"
    )


def test_an_unresponsive_file_system_does_not_affect_the_others(server: Server) -> None:
    server("start")
    server.client(1, "desk", server.files.stat().st_dev)
    assert server("monitor", directories=f"{server.root}/gone {server.files}") == 0
    assert (server.files / ".nfs-clients").read_text() == f"{b'desk'.hex()}\n"


def test_a_server_that_does_not_run_is_started_with_its_helpers(server: Server) -> None:
    (server.root / "nfsd/threads").write_text("0\n")
    assert server("start") == 0 and server.calls[0] == "systemctl start nfs-server"
    (server.root / "nfsd/threads").write_text("0\n")
    assert server("monitor") == 1


def test_a_record_that_was_tampered_with_is_only_text(server: Server) -> None:
    """Clients can write to the file system that holds the record."""
    (server.files / ".nfs-clients").write_text("'); drop table grace; --\nzz\n" + b"desk".hex() + "\n")
    assert server("start") == 0 and server.known() == {b"desk"}


def test_a_fifo_or_link_in_place_of_the_record_is_not_read(server: Server) -> None:
    """It is not written to either, because a user could link it to another user's file."""
    record, other = server.files / ".nfs-clients", server.files / "other"
    other.write_text(b"desk".hex())
    for make in (lambda: os.mkfifo(record), lambda: record.symlink_to(other), lambda: record.hardlink_to(other)):
        make()
        assert server("start") == 0 and server.known() == set()
        record.unlink()
    (server.files / ".nfs-clients.new").hardlink_to(other)
    server.client(1, "new", server.files.stat().st_dev)
    assert server("monitor") == 0 and record.read_text() == b"new".hex() + "\n" and other.read_text() == b"desk".hex()


def test_a_failure_to_record_clients_is_not_fatal(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    (server.files / ".nfs-clients").write_text(b"desk".hex())
    (server.root / "main.sqlite").write_bytes(b"no database" * 100)
    assert server("start") == 0 and "do not get their locks back" in capsys.readouterr().err
    (server.root / "main.sqlite").unlink()
    assert server("start") == 0 and "is nfsdcld running?" in capsys.readouterr().err


@pytest.mark.parametrize(
    "parameters, word",
    [
        ({"directories": ""}, "whole paths"),
        ({"directories": "srv"}, "whole paths"),
        ({"server": "a b"}, "a name of"),
        ({"grace": "5"}, "from 30 to"),
    ],
)
def test_invalid_parameters_are_rejected(
    server: Server, parameters: dict[str, str], word: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert server("start", **parameters) == 6 and word in capsys.readouterr().err and server.calls == []


def test_metadata_lists_the_parameters_and_unknown_actions_are_unimplemented(
    server: Server, capsys: pytest.CaptureFixture[str]
) -> None:
    assert server("meta-data") == 0
    root = ElementTree.fromstring(capsys.readouterr().out)
    assert {parameter.get("name") for parameter in root.iter("parameter")} == {"directories", "server", "grace"}
    assert server("nonsense") == 3


@contextmanager
def connected(server: Server, address: str) -> Iterator[tuple[socket.socket, socket.socket]]:
    """Yield the client's and the server's socket of a new connection."""
    try:
        listening = socket.create_server((address, 0), family=socket.AF_INET6 if ":" in address else socket.AF_INET)
    except OSError as error:
        pytest.skip(f"this machine has no {address}: {error}")
    port = listening.getsockname()[1]
    (server.root / "nfsd/portlist").write_text(f"udp 1\ntcp {port}\n")
    with (
        listening,
        socket.create_connection((address, port), PATIENCE_SECONDS) as client,
        listening.accept()[0] as served,
    ):
        yield client, served


@pytest.mark.parametrize("address", ["127.0.0.2", "::1"])
def test_a_client_of_a_dead_server_is_made_to_reconnect(server: Server, address: str) -> None:
    """Otherwise the client would only notice with its next packet, which it sends with increasing backoff."""
    server("start")
    with connected(server, address) as (client, served):
        assert server("monitor") == 0
        ends = (*client.getpeername()[:2], *client.getsockname()[:2])
        assert (server.files / ".nfs-connections").read_text() == f"{','.join(map(str, ends))}\n"
        try:
            socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP).close()
            served.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
        except PermissionError:
            pytest.skip("only root can send such packets")
        served.close()
        assert select.select([client], [], [], 0)[0] == []
        assert server("start") == 0
        server.background.pop()()
        with pytest.raises(ConnectionResetError):
            client.recv(1)


def test_a_connection_that_works_is_not_harmed(server: Server) -> None:
    """The connection may belong to another set, or to a client that has already reconnected."""
    server("start")
    with connected(server, "127.0.0.2") as (client, served):
        assert server("monitor") == server("start") == 0
        server.background.pop()()
        client.sendall(b"x")
        assert served.recv(1) == b"x"


def test_a_client_that_is_back_replaces_its_old_connection(server: Server) -> None:
    """Otherwise the record would grow with each move.

    Clients that have not reconnected stay, for the next server to tickle.
    """
    record, away = server.files / ".nfs-connections", "127.0.0.2,2049,127.0.0.9,700"
    record.write_text(f"127.0.0.2,2049,127.0.0.1,700\n{away}\n")
    server("start")
    with connected(server, "127.0.0.2") as (client, _):
        assert server("monitor") == 0
        assert set(record.read_text().split()) == {
            away,
            f"127.0.0.2,{client.getpeername()[1]},127.0.0.1,{client.getsockname()[1]}",
        }


def test_clients_are_tickled_once_their_server_address_is_up(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """The address of another set never comes up here, however many clients it has.

    Users can write anything into the record.
    """
    own, others = "10.0.0.12,2049,10.0.0.5,700", [f"10.0.0.11,2049,10.0.0.6,{port}" for port in range(5000)]
    (server.files / ".nfs-connections").write_text("\n".join([own, *others, "host.example,1,host.example,2", "1,2"]))
    checked, tickled = list[str](), list[str]()

    def is_here(address: str) -> bool:
        checked.append(address)
        return checked.count("10.0.0.12") > 20 and address == "10.0.0.12"

    monkeypatch.setattr(server.agent, "is_here", is_here)
    monkeypatch.setattr(server.agent, "tickle", lambda connection: tickled.append(connection) or True)
    monkeypatch.setattr(server.agent, "now", lambda: checked.count("10.0.0.11"))
    assert server("start") == 0
    (waking,) = server.background
    waking()
    assert (
        Counter(checked) == {"10.0.0.12": 20 + server.agent.TICKLES, "10.0.0.11": 90}
        and tickled == [own] * server.agent.TICKLES
    )
    assert server("stop") == 0
    waking()
    assert len(checked) == 110 + server.agent.TICKLES, "a set that has left calls nobody"


def test_an_invalid_connection_entry_is_not_tickled(server: Server) -> None:
    assert not any(map(server.agent.tickle, ("127.0.0.1,99999,127.0.0.1,1", "127.0.0.1,1,::1,1", "abc,1,abc,1")))
    assert server.agent.is_here("127.0.0.1") and not any(map(server.agent.is_here, ("2001:db8::1", "abc", "a:b")))


@pytest.mark.parametrize("record", [".nfs-clients", ".nfs-connections"])
def test_a_binary_record_does_not_fail_the_stop(server: Server, record: str) -> None:
    """A user can give this name to any file owned by root. A failed stop would get both controllers fenced in turn."""
    (server.files / record).write_bytes(b"%PDF-1.7 \xe2\xe3 1,\xd9\xa1,1,1")
    server.client(1, "desk", server.files.stat().st_dev)
    assert server("start") == server("monitor") == server("stop") == 0
    assert (server.files / ".nfs-clients").read_text() == f"{b'desk'.hex()}\n"


def test_obstacles_to_tickling_fail_no_action(
    server: Server, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """On a very busy machine the socket table is read only in part, and forking may fail."""
    (server.root / "nfsd/portlist").write_text("tcp 2049\n")
    (table := server.root / "tcp").write_text(
        "  sl  local_address\n 0: 0100007F:0801 0100007F:02BC 01 0\n 1: 0100007F:0801 010"
    )
    monkeypatch.setattr(server.agent, "SOCKETS", {socket.AF_INET: str(table)})
    assert server("start") == server("monitor") == 0 and (server.files / ".nfs-connections").read_text().endswith(
        ",700\n"
    )

    def refused(work: object) -> None:
        raise OSError(errno.EAGAIN, os.strerror(errno.EAGAIN))

    monkeypatch.setattr(server.agent, "in_background", refused)
    assert server("start") == 0 and "clients find this server later" in capsys.readouterr().err


def test_the_start_does_not_wait_for_tickling(tmp_path: Path) -> None:
    """The reader of the agent's output would otherwise wait until the last writer closes the pipe."""
    os.mkfifo(pipe := tmp_path / "pipe")
    program = "import runpy, sys; runpy.run_path(sys.argv[1])['in_background'](lambda: open(sys.argv[2], 'wb', 0).write(b'woken'))"
    subprocess.run(
        [sys.executable, "-c", program, AGENT, pipe], capture_output=True, check=True, timeout=PATIENCE_SECONDS
    )
    assert pipe.read_text() == "woken"


@pytest.mark.parametrize("name", [".nfs-clients", ".nfs-clients.new"])
def test_a_directory_in_place_of_a_record_is_moved_aside(server: Server, name: str) -> None:
    """Otherwise one user could make all others lose their locks at each move. The directory's contents are kept."""
    (server.files / name).mkdir()
    (server.files / name / "letter").write_text("mine")
    server.client(1, "desk", server.files.stat().st_dev)
    assert server("start") == server("stop") == 0
    assert (server.files / ".nfs-clients").read_text() == f"{b'desk'.hex()}\n"
    assert [file.read_text() for file in server.files.glob(f"{name}.aside-*/letter")] == ["mine"]


def test_a_restart_by_systemd_keeps_the_common_name(server: Server) -> None:
    """Clients reclaim no locks from a server with another name."""
    (server.root / "units").mkdir()
    assert server("start") == 0
    server.calls = []
    assert server("monitor") == server("monitor") == server("monitor", server="other") == 0
    assert server.calls == ["systemctl daemon-reload"]
    (drop_in,) = (server.root / "units/nfs-server.service.d").iterdir()
    assert "hostname c1-c2 && exec rpc.nfsd" in drop_in.read_text()


def test_an_unwritable_unit_directory_fails_no_monitor(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    (server.root / "units").mkdir()
    (server.root / "units/nfs-server.service.d").touch()
    assert server("start") == server("monitor") == 0 and "may lose their locks" in capsys.readouterr().err
