"""Tests for a client that waits until the cluster is idle, on the DC or on any other node."""

from __future__ import annotations

from typing import Any

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager.departure import REJOIN_TIMER
from quorate.core.quorum.conditions import Presence
from quorate.model.engine import group
from quorate.model.graph import Graph
from quorate.model.ids import SECOND
from quorate.model.messages import protocol

from .fates_helpers import Several

WAIT = protocol.WaitIdle(serial=5, timeout_ms=60_000)


class Cluster(Several):
    """A cluster whose schedulers answer only on `schedule`, and always with an empty graph."""

    def schedule(self) -> None:
        for name in self.managers:
            for effect in self.effects[name]:  # including runs that a late answer causes
                if isinstance(effect, fx.RunScheduler):
                    self.give(name, ev.SchedulerFinished(key=effect.key, graph=Graph(synapses=())))
        self.acknowledge()

    def acknowledge(self) -> None:
        """Let all members acknowledge what they have received, which makes the log stable. The second round covers what
        the first one starts.
        """
        for _ in range(2):
            for name in self.managers:
                self.give(name, ev.TimerFired(name="replication-ack"))
            self.run()

    def wait(self, name: str) -> None:
        self.answers[name] = []
        self.give(name, ev.Asked(client=1, uid=0, user="root", request=WAIT))
        self.acknowledge()

    def told(self, name: str) -> list[Any]:
        return [answer.rc for answer in self.answers[name]]


def test_the_wait_ends_on_every_node_once_the_dc_has_nothing_left_to_do():
    nodes = Cluster(3)
    nodes.views((1, 2, 3))
    for name in ("n1", "n2", "n3"):
        nodes.wait(name)
    assert [nodes.told(name) for name in nodes.managers] == [[], [], []], "the scheduler has not answered yet"
    nodes.schedule()
    assert [nodes.told(name) for name in nodes.managers] == [[0], [0], [0]]
    nodes.wait("n3")
    assert nodes.told("n3") == [0]


def test_a_wait_outlives_the_dc():
    """n1 was asked through the log and is gone, so the wait is passed to the next DC."""
    nodes = Cluster(3)
    nodes.views((1, 2, 3))
    nodes.wait("n3")
    nodes.views((1,), (2, 3))
    assert nodes.told("n3") == []
    nodes.views((1, 2, 3))
    assert nodes.managers["n3"].situation.dc == "n2"
    nodes.schedule()
    assert nodes.told("n3") == [0]


def test_a_wait_that_times_out_ends_with_a_message():
    nodes = Cluster(3)
    nodes.views((1, 2, 3))
    nodes.wait("n2")
    nodes.now += 61 * SECOND
    nodes.give("n2", ev.TimerFired(name="request-deadline"))
    assert nodes.told("n2") == [124]
    nodes.schedule()
    assert nodes.told("n2") == [124], "and only once"


def test_a_node_that_has_left_is_not_relied_on_to_self_fence_when_it_starts_again():
    """The last node to leave had lost its quorum by then. The others are off too, and nobody relies on it to
    self-fence.
    """
    nodes = Cluster(3, watchdog_ms=15_000)
    nodes.views((1, 2, 3))
    nodes.schedule()
    nodes.views((1,), (2,), (3,))
    assert nodes.managers["n1"].feeder_link.had_quorum
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    nodes.give("n1", ev.FromEngine(event=group.EngineDied(cause="stopped")))
    nodes.give("n1", ev.StopRequested())
    nodes.give("n1", ev.TimerFired(name=REJOIN_TIMER))
    facts = [effect.data for effect in nodes.effects["n1"] if isinstance(effect, fx.SaveRestartFacts)][-1]
    assert any(isinstance(effect, fx.StopNode) and effect.mode == "left" for effect in nodes.effects["n1"])
    nodes.boot("n1", "b-n1", incarnation=8, facts=facts)
    assert not nodes.managers["n1"].feeder_link.had_quorum


def test_a_restarted_manager_shows_the_scheduler_which_nodes_had_left():
    """Without a `node_state`, the node would count as never seen and be fenced while somebody works on it."""
    nodes = Cluster(2, two_node=True)
    nodes.views((1, 2))
    nodes.managers["n1"].state.record("n2").leaving = True
    nodes.views((1,))
    assert nodes.managers["n1"].state.presence("n2") is Presence.LEFT
    facts = [effect.data for effect in nodes.effects["n1"] if isinstance(effect, fx.SaveRestartFacts)][-1]
    nodes.boot("n1", "b-n1", incarnation=8, facts=facts)
    (known,) = nodes.managers["n1"].state.cib.root.xpath("status/node_state[@uname='n2']")
    assert known.get("id") == "2" and known.get("join") == "down"
