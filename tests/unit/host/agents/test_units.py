"""Tests of how the shell and the commands list systemd units, including those that are not services."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.model.agents import programs
from quorate.tools.commands import agents
from quorate.tools.failure import CommandFailed


@pytest.fixture
def system(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    packaged, generated = tmp_path / "lib", tmp_path / "generator"
    for name in ("nginx.service", "fstrim.timer", "getty@.service", "dbus.socket", "sleep.target", "nginx.service.d"):
        (packaged / name).parent.mkdir(exist_ok=True)
        (packaged / name).touch()
    generated.mkdir()
    (generated / r"srv-data\x2d1.mount").touch()  # generated from /etc/fstab
    monkeypatch.setattr(programs, "UNIT_DIRECTORIES", (str(generated), str(packaged), str(tmp_path / "none")))
    monkeypatch.setattr(agents, "SYSTEMD_RUNTIME_DIR", str(tmp_path))


def test_units_are_listed_as_pacemaker_does(system: None) -> None:
    assert agents.list_agents({}, "systemd") == [
        "dbus.socket",
        "fstrim.timer",
        "getty@",
        "nginx",
        r"srv-data\x2d1.mount",
    ]


@pytest.mark.parametrize(
    "kind", ["nginx", "nginx.service", "fstrim.timer", r"srv-data\x2d1.mount", "getty@tty1", "sleep.target"]
)
def test_a_unit_of_any_kind_is_an_agent(system: None, kind: str) -> None:
    assert f'name="{kind}"' in agents.metadata({}, f"systemd:{kind}")


@pytest.mark.parametrize("kind", ["fstrim", "nginx.timer", "../lib/nginx"])
def test_an_unknown_unit_has_no_metadata(system: None, kind: str) -> None:
    with pytest.raises(CommandFailed):
        agents.metadata({}, f"systemd:{kind}")
