"""The next step that `quorate init` and `quorate join` print starts a service, where there is one.

It does not start a foreground process in the user's terminal.
"""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate.cli.init import init
from quorate.tools.installation import layout

UNIT = "quorate.service"
BY_SYSTEMD, BY_HAND = "systemctl enable --now quorate", "quorate run"


@pytest.mark.parametrize(
    ("systemd", "unit", "expected"), [(True, True, BY_SYSTEMD), (True, False, BY_HAND), (False, True, BY_HAND)]
)
def test_init_says_how_the_node_is_started_here(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, systemd: bool, unit: bool, expected: str
) -> None:
    monkeypatch.setattr(layout, "has_systemd", lambda: systemd)
    monkeypatch.setattr(layout, "LOCAL_UNIT_DIR", tmp_path)
    monkeypatch.setattr(layout, "PACKAGE_UNIT_DIRS", ())
    if unit:
        (tmp_path / UNIT).touch()
    nodes = ["--cluster", "web", "--node", "n1=127.0.0.1", "--node", "n2=127.0.0.2", "--this", "n1"]
    files = ["--config", str(tmp_path / "quorate.toml"), "--key-file", str(tmp_path / "authkey")]
    result = CliRunner().invoke(init, [*nodes, *files], standalone_mode=False)
    assert f"\n  3. {expected}  " in result.output
