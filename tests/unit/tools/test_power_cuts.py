"""The keys and the first CIB that commands write survive a power cut."""

from __future__ import annotations

import os
from contextlib import closing
from types import SimpleNamespace

from quorate.host.keys import load_keys
from quorate.host.manager.storage import StateStorage
from quorate.model.files import authkey
from quorate.tools.backends import offline
from quorate.tools.node.first_cib import write_first_cib
from quorate.tools.node.node_files import write_atomically
from tests.power_cuts import assert_durable, mount, read_file


def test_a_key_in_a_new_directory(tmp_path):
    def write(root):
        yield ()
        for epoch in (1, 2):
            keys = (authkey.AuthKey(epoch=epoch, secret=os.urandom(32)),)
            write_atomically(root / "etc/authkey", authkey.format_key_file(keys), 0o600)
            yield keys

    def read(root):
        return load_keys(root / "etc/authkey") if (root / "etc/authkey").exists() else ()

    assert_durable("tools/node/node_files.py", tmp_path, write, read)


def test_the_first_cib(tmp_path):
    def write(root):
        yield None
        write_first_cib(SimpleNamespace(state_dir=root / "state"), SimpleNamespace(serialize=lambda: b"<cib/>"))
        yield b"<cib/>"

    def read(root):
        with closing(StateStorage(root / "state/cib")) as storage:
            return storage.load().cib

    assert_durable("tools/node/first_cib.py", tmp_path, write, read)


def test_a_cib_file_that_is_written_in_place(tmp_path):
    def write(root):
        (root / "cib.xml").write_text("<cib></cib>")
        yield b"<cib></cib>"
        offline._write_and_sync(str(root / "cib.xml"), "r+b", b"<cib/>")
        yield b"<cib/>"

    assert_durable("tools/backends/offline.py", tmp_path, write, lambda root: read_file(root / "cib.xml"))


def test_a_cib_file_is_overwritten_only_while_its_recovery_copy_is_durable(tmp_path, monkeypatch):
    opener, copies = offline.private_opener, []

    def note_copies(path, flags):
        if path.endswith("cib.xml") and flags & os.O_ACCMODE != os.O_RDONLY:
            copies.append([copy.read_bytes() for copy in disk.copy_flushed().glob("*.tmp")])
        return opener(path, flags)

    monkeypatch.setattr(offline, "private_opener", note_copies)
    with mount(tmp_path) as disk:
        backend = offline.OfflineBackend(SimpleNamespace(environ={}), str(disk.root / "cib.xml"))
        for data in (b"<cib></cib>", b"<cib/>"):
            backend._write(data)
            assert copies.pop() == [data]
            assert {path.name: path.read_bytes() for path in disk.copy_flushed().iterdir()} == {"cib.xml": data}
