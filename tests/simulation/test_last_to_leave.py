"""The last node leaves with a service running that the configuration does not know any more. Only its own disk can tell."""

from __future__ import annotations

from quorate.analysis.shell import crm
from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from quorate.simulation.daily.configuration import Piece, document, primitive
from quorate.simulation.stage import Stage
from quorate.simulation.world import World

from .test_started_anew import SETTINGS


def test_what_was_renamed_while_it_ran_is_found_and_stopped_when_both_nodes_are_back() -> None:
    world = World(1)
    cib = document(["n1", "n2"], [Piece(id="web", xml=primitive("web", "Service"))], {}, 100)
    stage = Stage.of(world, Settings.parse(SETTINGS, "quorate.toml"), cib)

    def passes(seconds: int) -> None:
        world.run_until(world.now + seconds * SECOND)

    for node in stage.nodes.values():
        node.boot()
    passes(20)
    (serving,) = stage.owners("web")
    other = next(name for name in stage.nodes if name != serving)
    for command in (f"node maintenance {serving}", "-F configure rename web shop"):
        assert crm(stage, serving, command)[0] == 0
        passes(10)
    stage.nodes[other].power_off()
    passes(3)  # it is fenced, and boots
    stage.nodes[serving].ask_to_stop()
    passes(3)
    assert stage.nodes[serving].departed and stage.nodes[other].manager is None and stage.owners("web") == [serving]
    passes(20)
    stage.nodes[serving].start_software()
    passes(20)
    assert crm(stage, other, f"node ready {serving}")[0] == 0
    passes(30)
    assert stage.owners("web") == []
    assert len(stage.owners("shop")) == 1
