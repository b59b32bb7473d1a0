"""The supervisor starts the console when quorate.toml enables it, even at run time, and leaves the others alone."""

from __future__ import annotations

import os
from pathlib import Path

import msgspec
import pytest

from quorate.host.disk import disks_being_added
from quorate.host.disk.service import arbiter_of
from quorate.host.log import Log
from quorate.host.state.kept_settings import store_agreed_settings
from quorate.model.arbiters import COMING, Arbiter
from quorate.model.settings import Settings
from quorate.model.settings.agreed import AgreedSettings
from quorate.supervisor.children import SettingsWatcher, children_for_settings
from quorate.supervisor.engine_switch import EngineSwitch
from quorate.supervisor.notify import Notifier
from tests import build

TABLE = '[console]\nlisten = "127.0.0.1:7480"\n'


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    path = tmp_path / "quorate.toml"
    path.write_text(build.settings_toml(f'state_dir = "{tmp_path}"\nrun_dir = "{tmp_path}"\n'))
    return path


def test_only_the_console_table_starts_it_and_a_change_applies_at_once(config: Path) -> None:
    text = config.read_text()
    chosen = Settings.parse(text, str(config))
    log = Log("n1", "supervisor", str(config.with_name("log")))
    former = {child.name: child for child in children_for_settings(chosen, config)}
    assert "console" not in former
    renewal = SettingsWatcher(chosen, config, log, EngineSwitch(chosen, config, log), Notifier(None))
    assert renewal() is None

    def rewritten(text: str) -> dict[str, object] | None:
        new = config.with_name("new")
        new.write_text(text)
        os.replace(new, config)
        children = renewal()
        return None if children is None else {child.name: child.settings_snapshot for child in children}

    assert rewritten(text.replace("[[nodes]]", "# a remark\n[[nodes]]", 1)) is None
    held = rewritten(text + TABLE)
    assert held is not None and "console" in held and held["courier"] != former["courier"].settings_snapshot
    assert rewritten(text + TABLE + "wrong = 1\n") is None
    assert "wrong" in config.with_name("log").read_text()
    assert "console" not in (rewritten(text) or {"console": 1})


def test_no_setting_restarts_the_disk_process(tmp_path: Path) -> None:
    disk = '[[arbiters]]\nname = "d"\nkind = "disk"\noptions = { device = "/dev/null" }\n'
    with_it, without = (Settings.parse(build.settings_toml() + disk + table, "f") for table in (TABLE, ""))
    held = [
        {child.name: child.settings_snapshot for child in children_for_settings(chosen, tmp_path)}["disk-d"]
        for chosen in (with_it, msgspec.structs.replace(without, token_ms=9_000))
    ]
    assert held[0] == held[1]


def test_an_incoming_quorum_disk_is_served_until_the_settings_apply(config: Path) -> None:
    chosen = Settings.parse(config.read_text(), str(config))
    log = Log("n1", "supervisor", str(config.with_name("log")))
    renewal = SettingsWatcher(chosen, config, log, EngineSwitch(chosen, config, log), Notifier(None))
    new = Arbiter(name=f"d{COMING}", kind="disk", options={"device": "/dev/null"})
    disks_being_added.note(config.parent, new)
    children = {child.name: child for child in renewal() or ()}
    assert f"disk-{new.name}" in children and renewal() is None
    assert arbiter_of(chosen, new.name) == new
    agreed = msgspec.structs.replace(
        AgreedSettings.from_settings(chosen),
        cluster_id="a",
        epoch=1,
        arbiters=(msgspec.structs.replace(new, name="d"),),
    )
    store_agreed_settings(config.parent, agreed)
    assert [child.name for child in renewal() or () if child.name.startswith("disk-")] == ["disk-d"]
    disks_being_added.note(config.parent, new)  # as by a request that was still pending
    assert [child.name for child in renewal() or () if child.name.startswith("disk-")] == ["disk-d"]
