"""A remote node has a usable key after a power cut during a rotation."""

from __future__ import annotations

import os
from unittest.mock import Mock

from quorate.host.remote.daemon import RemoteNodeDaemon, load_remote_key
from quorate.model.files.authkey import AuthKey
from quorate.model.files.remote_key import derive_remote_key, render
from tests.power_cuts import assert_durable


def test_a_renewed_key(tmp_path):
    old, new = (derive_remote_key([AuthKey(epoch=epoch, secret=os.urandom(32))], "c", "r1") for epoch in (1, 2))

    def write(root):
        (root / "key").touch(0o600)
        (root / "key").write_text(render(old))
        yield old
        RemoteNodeDaemon._renew_key(Mock(_key_file=root / "key"), render(new))
        yield new

    assert_durable("host/remote/daemon.py", tmp_path, write, lambda root: load_remote_key(root / "key"))
