"""A fixture for the tests of the engine process."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.host.engine import heartbeat
from quorate.host.engine.local_socket import open_socket
from quorate.host.log import Log
from quorate.model.files.authkey import SECRET_BYTES, AuthKey
from tests.campaigns.group.cluster import engine_configuration


@pytest.fixture
def process(tmp_path: Path) -> Iterator[heartbeat.EngineProcess]:
    """An engine process without links."""
    engine_process = heartbeat.EngineProcess(
        engine_configuration(1, 3, (), 1000),
        (),
        (AuthKey(epoch=1, secret=os.urandom(SECRET_BYTES)),),
        tmp_path / "authkey",
        1,
        open_socket(tmp_path / "engine.sock"),
        tmp_path / "counter",
        tmp_path / "stamp",
        1000,
        Log("node1", "engine", str(tmp_path / "log")),
    )
    yield engine_process
    engine_process.close()
