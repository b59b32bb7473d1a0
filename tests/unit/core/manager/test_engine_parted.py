"""Tests for two nodes that lose each other just as they agree on another engine, with no way to fence."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.manager.signs_of_life import SIGNS_OF_LIFE_ATTRIBUTE, SignOfLife, encode_signs
from quorate.core.quorum.conditions import Presence
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from tests.simulation.virtual_time import advance_until

from .engine_search_helpers import Life


class Parted(Life):
    """A cluster that splits while only one node has agreed on the new engine. Once the network is healed, each node
    reports that the other one answers.
    """

    def part(self, after_ms: int | None = None) -> None:
        self.fence_device.fail_probability = 1.0
        self.send_settings_request("n1", msgspec.structs.replace(self.present_of("n1"), engine="corosync"))
        if after_ms is not None:
            self.world.run_until(self.world.now + after_ms * MILLISECOND)
        while after_ms is None and len(self.having()) != 1:
            self.world.step()
        self.network.partition([1], [2])
        self.on_network_changed()

    def having(self) -> list[str]:
        return [name for name in self.nodes if self.present_of(name).engine == "corosync"]

    def heal(self) -> None:
        self.network.heal()
        self.on_network_changed()
        self._look()

    def _look(self) -> None:
        for name, other in (("n1", "n2"), ("n2", "n1")):
            manager = self.nodes[name].manager
            here = manager is not None and other in manager.situation.online
            serial, request = self.new_request("signs")
            value = None if here else encode_signs([SignOfLife(kind="answers", node=other, link="net0")])
            update = protocol.AttributeSet(
                serial=serial, request=request, name=SIGNS_OF_LIFE_ATTRIBUTE, value=value, private=True
            )
            self.ask(name, update, lambda answer: None)
        self.world.after(2 * SECOND, self._look)


@pytest.mark.parametrize("stonith", ["true", "false"])
@pytest.mark.parametrize("parted_s", [5, 100])
def test_the_nodes_find_each_other_when_the_network_is_healed(stonith: str, parted_s: int) -> None:
    life = Parted("n1", "n2")
    advance_until(life, lambda: life.set_option("n1", "stonith-enabled", stonith))
    advance_until(life, life.is_calm)
    life.part()
    life.world.run_until(life.world.now + parted_s * SECOND)
    boots = {name: node.machine.boot_count for name, node in life.nodes.items()}
    life.heal()
    advance_until(life, lambda: life.is_calm() and len(set(life.engines.values())) == 1, 90)
    assert boots == {name: node.machine.boot_count for name, node in life.nodes.items()}


def running_services(life: Life) -> set[tuple[str, str]]:
    return {(name, service) for name, node in life.nodes.items() for service in node.machine.services}


@pytest.mark.parametrize("cut_after_ms", [500, 1_600, None], ids=["announced", "switching", "agreeing"])
def test_a_node_that_goes_missing_is_lost_and_nothing_starts_until_it_is_fenced(cut_after_ms: int | None) -> None:
    life = Parted("n1", "n2")
    before = running_services(life)
    assert before
    life.part(cut_after_ms)
    for _ in range(90):
        life.world.run_until(life.world.now + SECOND)
        assert running_services(life) == before
    for name, other in (("n1", "n2"), ("n2", "n1")):
        manager = life.nodes[name].manager
        assert manager is not None and manager.state.presence(other) is Presence.LOST
        assert not manager.situation.rights.may_take_over


def test_a_node_that_is_off_is_not_searched_for() -> None:
    """Each search leaves the node without a group for a moment."""
    life = Parted("n1", "n2")
    life.part()
    (serving,) = life.having()
    other = next(name for name in life.nodes if name != serving)
    life.nodes[other].power_off()
    life.world.run_until(life.world.now + 60 * SECOND)
    assert not [line for line in life.world.trace if f" {serving} " in line and "engine-sought" in line]
