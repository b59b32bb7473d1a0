"""Tests of which engine a node runs: the manager's request, and the rollback if the cluster does not agree on it."""

from pathlib import Path

import pytest

from quorate.host.log import Log
from quorate.host.places import load_settings, make_places, places
from quorate.host.state.wanted_engine import EngineRequest, request_engine
from quorate.supervisor.engine_switch import AGREEMENT_TIMEOUT_NS, EngineSwitch
from tests import build

SETTINGS = """
key_file = "{0}/authkey"
state_dir = "{0}/state"
run_dir = "{0}/run"
"""


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    path = tmp_path / "quorate.toml"
    path.write_text(build.settings_toml(SETTINGS, nodes=1, network="127.0.0").format(tmp_path))
    make_places(places(load_settings(path)))
    return path


def switch_of(config: Path) -> EngineSwitch:
    return EngineSwitch(load_settings(config), config, Log("n1", "supervisor", str(config.parent / "log")))


def test_the_next_engine_is_ready_before_its_time(config: Path) -> None:
    run = places(load_settings(config)).run
    request_engine(run, EngineRequest("corosync", 5))
    switch = switch_of(config)
    assert not switch.is_due(10), "a word of a former run"
    request_engine(run, EngineRequest("corosync", 100))
    assert (switch.is_due(50), switch.next_engine, switch.next_poll_at(50)) == (False, "corosync", 100)
    assert "quorate.host.engine.corosync" in switch.standby_program()
    assert switch.is_due(100)


def test_an_engine_that_nobody_agrees_on_does_not_stay(config: Path) -> None:
    switch = switch_of(config)
    request_engine(places(load_settings(config)).run, EngineRequest("corosync", 100))
    assert switch.is_due(100)
    switch.engine = "corosync"
    assert (switch.is_due(200), switch.next_engine) == (False, "heartbeat")
    assert switch.is_due(200 + AGREEMENT_TIMEOUT_NS)
    switch.switch_to_requested_engine()
    assert (switch.engine, switch.is_due(201 + AGREEMENT_TIMEOUT_NS), switch.next_engine) == ("heartbeat", False, "")


def test_an_engine_stays_as_long_as_the_manager_requests_it(config: Path) -> None:
    switch = switch_of(config)
    run = places(load_settings(config)).run
    request_engine(run, EngineRequest("corosync", 100))
    assert switch.is_due(100)
    switch.engine = "corosync"
    request_engine(run, EngineRequest("corosync", AGREEMENT_TIMEOUT_NS))
    assert not switch.is_due(200 + AGREEMENT_TIMEOUT_NS)
    assert switch.is_due(2 * AGREEMENT_TIMEOUT_NS)


def test_a_pending_switch_is_cancelled_when_its_manager_exits(config: Path) -> None:
    switch = switch_of(config)
    request_engine(places(load_settings(config)).run, EngineRequest("corosync", 100))
    assert not switch.is_due(50)
    switch.on_manager_exited(60)
    assert not switch.is_due(100) and switch.next_engine == ""


def test_an_engine_that_is_agreed_on_stays(config: Path) -> None:
    switch = switch_of(config)
    request_engine(places(load_settings(config)).run, EngineRequest("corosync", 100))
    assert switch.is_due(100)
    switch.engine = "corosync"
    config.write_text('engine = "corosync"\n' + config.read_text())
    assert (switch.is_due(200), switch.next_engine) == (False, "")
    assert not switch.is_due(200 + AGREEMENT_TIMEOUT_NS)
