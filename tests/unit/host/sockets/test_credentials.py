"""Group membership is recognised through any of a client's groups, tested with a real process on a real socket."""

from __future__ import annotations

import os
import socket
from pathlib import Path

import pytest

from quorate.host import sockets
from quorate.host.sockets import credentials
from tests.waiting import PATIENCE_SECONDS

PRIMARY, WANTED = 60_001, 60_002


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: the process takes other groups")
@pytest.mark.parametrize("others", [0, 63, 64, 255, 256, 1_023, 3_000])
def test_a_supplementary_group_counts_among_however_many(tmp_path: Path, others: int) -> None:
    os.chmod(tmp_path, 0o755)
    path = tmp_path / "a.sock"
    with sockets.listen(path) as listener:
        listener.settimeout(PATIENCE_SECONDS)
        child = os.fork()
        if child == 0:
            connection = socket.socket(socket.AF_UNIX)
            os.setgroups([*range(70_000, 70_000 + others), WANTED])
            os.setgid(PRIMARY)
            connection.connect(str(path))
            connection.recv(1)
            os._exit(0)
        connection, _ = listener.accept()
        with connection:
            process, _, primary = credentials.peer_of(connection)
            assert (process, primary) == (child, PRIMARY)
            assert credentials.is_in_group(connection, primary, WANTED)
            assert not credentials.is_in_group(connection, primary, WANTED + 1)
        os.waitpid(child, 0)
