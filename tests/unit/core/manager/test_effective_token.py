"""Tests for which token timeout a node uses to wait for lost nodes, during and after a change of it."""

from __future__ import annotations

from quorate.model.ids import SECOND
from quorate.model.settings.changes import set_options
from tests.simulation.virtual_time import advance_until

from .settings_helpers import Life


def counted(life: Life, name: str) -> set[int]:
    """Return the token timeouts, in milliseconds, of all parts of a manager that wait for lost nodes."""
    manager = life.nodes[name].manager
    assert manager is not None
    judged = manager.arbitration_inputs.arbitration._arbiter_set.token_ns // 1_000_000
    return {manager.effective_token.token_ms, manager.fencer.token_ms, manager.controller.token_ms, judged}


def test_a_longer_token_counts_at_once_and_a_shorter_one_when_all_have_followed() -> None:
    life = Life("n1", "n2")
    assert life.tell("n1", set_options(life.holds(), {"token_ms": "4000"})).rc == 0
    assert counted(life, "n1") == counted(life, "n2") == {4_000}
    assert life.tell("n1", set_options(life.holds(), {"token_ms": "1000"})).rc == 0
    assert counted(life, "n1") == counted(life, "n2") == {4_000}
    life.world.run_until(life.world.now + 90 * SECOND)
    life.tell("n1"), life.tell("n2")
    assert counted(life, "n1") == counted(life, "n2") == {1_000}


def test_the_longer_token_still_counts_for_a_node_that_is_lost_meanwhile() -> None:
    life = Life("n1", "n2", "n3")
    life.observers.clear()
    life.devices["power"].fail_probability = 1.0
    assert life.tell("n1", set_options(life.holds(), {"token_ms": "4000"})).rc == 0
    assert life.tell("n1", set_options(life.holds(), {"token_ms": "1000"})).rc == 0
    life.nodes["n3"].power_off()
    life.world.run_until(life.world.now + 120 * SECOND)
    life.tell("n1")
    assert counted(life, "n1") == {4_000}


def test_a_starting_node_uses_the_agreed_token_and_not_its_file() -> None:
    life = Life("n1", "n2")
    assert life.tell("n1", set_options(life.holds(), {"token_ms": "4000"})).rc == 0
    life.restart("n2")  # its file is unchanged
    advance_until(life, lambda: life.agreed_settings("n2") is not None)
    assert counted(life, "n2") == {4_000}
