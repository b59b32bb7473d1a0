"""The agent ocf:quorate:NfsClients: what it does to the NFS server, and which clients the next server knows. The server is files here."""

from __future__ import annotations

import errno
import os
import sqlite3
import sys
import xml.etree.ElementTree as ElementTree
from importlib.machinery import SourceFileLoader
from importlib.util import module_from_spec, spec_from_loader
from pathlib import Path
from types import ModuleType

import pytest

AGENT = Path(__file__).parents[3] / "agents/resource/quorate/NfsClients"
NAME = rb'Linux NFSv4.2 "desk\1"'


class Server:
    """`calls`: the commands that were started."""

    def __init__(self, root: Path, agent: ModuleType, patch: pytest.MonkeyPatch) -> None:
        self.root, self.agent, self._patch = root, agent, patch
        self.calls, self.files = list[str](), root / "files"
        for each in (self.files, root / "nfsd/clients"):
            each.mkdir(parents=True)
        (root / "nfsd/threads").write_text("16\n")
        self.database = sqlite3.connect(root / "main.sqlite")
        with self.database:
            self.database.execute("create table grace (current integer, recovery integer)")
            self.database.execute("insert into grace values (3, 0)")
            self.database.execute('create table "rec-0000000000000003" (id blob primary key, princhash blob)')
        patch.setattr(agent, "SERVER", str(root / "nfsd"))
        patch.setattr(agent, "DATABASE", str(root / "main.sqlite"))
        patch.setattr(agent, "run", self._run)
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
        (home / "states").write_text(f'- 0x01: {{ type: open, access: rw, deny: --, superblock: "{place}", filename: "a" }}\n')

    def known(self) -> set[bytes]:
        return {bytes(row[0]) for row in self.database.execute('select id from "rec-0000000000000003"')}

    def __call__(self, action: str, **parameters: str) -> int:
        for name, value in ({"directories": str(self.files), "server": "c1-c2"} | parameters).items():
            self._patch.setenv(f"OCF_RESKEY_{name}", value)
        self._patch.setattr(sys, "argv", ["NfsClients", action])
        code: int = self.agent.main()
        return code


@pytest.fixture
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Server:
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    loader = SourceFileLoader("nfs_clients", str(AGENT))
    spec = spec_from_loader("nfs_clients", loader)
    assert spec is not None
    agent = module_from_spec(spec)
    loader.exec_module(agent)
    monkeypatch.setenv("HA_RSCTMP", str(tmp_path / "run"))
    monkeypatch.setenv("OCF_RESOURCE_INSTANCE", "clients-md11")
    return Server(tmp_path, agent, monkeypatch)


def test_the_next_server_knows_who_has_a_file_open(server: Server) -> None:
    """The file is on the file system, so it goes along, also when this server dies."""
    assert server("monitor") == 7 and server("start") == 0 and server.known() == set()
    device = server.files.stat().st_dev
    server.client(1, r"Linux NFSv4.2 \x22desk\x5c1\x22", device)
    server.client(2, "of another file system", device + 1)
    assert server("monitor") == 0 and server.known() == set()
    assert server("start") == 0 and server.known() == {NAME}


def test_a_stop_ends_what_keeps_the_file_system_in_use(server: Server) -> None:
    """Clients of other sets find the server again, with as many threads and under the common name."""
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
    assert server.known() == {b"both"}  # the server does not wait for those who have left
    assert (server.files / ".nfs-clients").read_text() == f"{b'both'.hex()}\n{b'desk'.hex()}\n"
    assert server("monitor") == 7
    server.calls = []
    assert server("stop") == 0 and server.calls == []


def test_who_has_not_come_yet_is_not_forgotten(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """The address comes last, and this server may fail before."""
    record = server.files / ".nfs-clients"
    record.write_text(f"{b'desk'.hex()}\n")
    assert server("start") == server("monitor") == 0 and record.read_text() == f"{b'desk'.hex()}\n"
    server.client(1, "new", server.files.stat().st_dev)
    assert server("monitor") == 0 and set(record.read_text().split()) == {b"desk".hex(), b"new".hex()}
    later = server.agent.now() + 601
    monkeypatch.setattr(server.agent, "now", lambda: later)
    assert server("monitor") == 0 and record.read_text() == f"{b'new'.hex()}\n"


def test_locks_outlive_the_volume_that_was_named_first(server: Server) -> None:
    """A volume is taken out of the set, and the others go on."""
    other = server.root / "other"
    other.mkdir()
    both = f"{server.files} {other}"
    server("start", directories=both)
    server.client(1, "desk", other.stat().st_dev)
    assert server("stop", directories=both) == 0
    assert server("start", directories=str(other)) == 0 and server.known() == {b"desk"}


@pytest.mark.parametrize("action", ["monitor", "stop"])
def test_a_file_system_that_cannot_be_written_is_no_harm_to_the_others(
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

    def broken(directory: str, text: str) -> None:
        if directory == str(server.files):
            raise OSError(errno.EROFS, os.strerror(errno.EROFS))
        write(directory, text)

    monkeypatch.setattr(server.agent, "write_record", broken)
    assert server(action, directories=both) == 0
    assert (other / ".nfs-clients").read_text() == f"{b'desk'.hex()}\n"
    assert capsys.readouterr().err == f"{server.files}/.nfs-clients: Read-only file system\n"
    assert server.known() == ({b"desk"} if action == "monitor" else set()), "the server does not wait for those who have left"


def test_a_file_system_that_gives_no_answer_is_no_harm_to_the_others(server: Server) -> None:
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
    """Clients can write to the file system."""
    (server.files / ".nfs-clients").write_text("'); drop table grace; --\nzz\n" + b"desk".hex() + "\n")
    assert server("start") == 0 and server.known() == {b"desk"}


def test_what_users_put_in_its_place_is_not_read(server: Server) -> None:
    """Nor written to: they could link it to somebody else's file."""
    record, other = server.files / ".nfs-clients", server.files / "other"
    other.write_text(b"desk".hex())
    for make in (lambda: os.mkfifo(record), lambda: record.symlink_to(other), lambda: record.hardlink_to(other)):
        make()
        assert server("start") == 0 and server.known() == set()
        record.unlink()
    (server.files / ".nfs-clients.new").hardlink_to(other)
    server.client(1, "new", server.files.stat().st_dev)
    assert server("monitor") == 0 and record.read_text() == b"new".hex() + "\n" and other.read_text() == b"desk".hex()


def test_clients_that_cannot_be_recorded_are_no_reason_to_fail(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    (server.files / ".nfs-clients").write_text(b"desk".hex())
    (server.root / "main.sqlite").write_bytes(b"no database" * 100)
    assert server("start") == 0 and "do not get their locks back" in capsys.readouterr().err
    (server.root / "main.sqlite").unlink()
    assert server("start") == 0 and "is nfsdcld running?" in capsys.readouterr().err


@pytest.mark.parametrize(
    "parameters, word",
    [
        ({"directories": ""}, "whole paths"), ({"directories": "srv"}, "whole paths"), ({"server": "a b"}, "a name of"),
        ({"grace": "5"}, "from 30 to"),
    ],
)  # fmt: skip
def test_parameters_that_cannot_be(
    server: Server, parameters: dict[str, str], word: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert server("start", **parameters) == 6 and word in capsys.readouterr().err and server.calls == []


def test_metadata_lists_the_parameters_and_unknown_actions_are_unimplemented(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    assert server("meta-data") == 0
    root = ElementTree.fromstring(capsys.readouterr().out)
    assert {each.get("name") for each in root.iter("parameter")} == {"directories", "server", "grace"}
    assert server("nonsense") == 3
