"""A user who may not open a node's sockets is told so, and not that the node is stopped."""

from __future__ import annotations

import errno
import socket
from pathlib import Path

import pytest

from quorate.cli.main import quorate
from tests import build
from tests.runner import RUNNER


@pytest.mark.parametrize(
    "line",
    [
        "key status",
        "arbiters",
        "alert hello",
        "takeover now n2",
        "reload",
        "join 127.0.0.1 --start",
        "init --cluster c --node n1=127.0.0.1 --node n2=127.0.0.2 --this n1 --run-dir {run_dir} --start --force",
    ],
)
def test_the_exit_code_says_that_permission_is_missing(
    line: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = tmp_path / "quorate.toml"
    config.write_text(build.settings_toml(f'state_dir = "{tmp_path}"\nrun_dir = "{tmp_path}"\n'))
    read_text = Path.read_text

    def refuse(*_: object) -> str:
        raise PermissionError(errno.EACCES, "Permission denied")

    monkeypatch.setattr(socket.socket, "connect", refuse)
    monkeypatch.setattr(
        Path, "read_text", lambda path, **options: refuse() if path.suffix == ".lock" else read_text(path, **options)
    )
    result = RUNNER.invoke(
        quorate, [*line.format(run_dir=tmp_path).split(), "--config", str(config)], standalone_mode=False
    )
    assert result.return_value == 4 and "root" in result.stderr, result
