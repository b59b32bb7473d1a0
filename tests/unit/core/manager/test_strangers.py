"""Tests that a node whose state belongs to another cluster with the same name and key takes no part, and says so."""

from __future__ import annotations

import msgspec

from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say
from tests.simulation.virtual_time import advance_until

from .settings_helpers import Life


def warnings(life: Life, name: str) -> tuple[Sentence, ...]:
    answers: list[protocol.Answer] = []
    life.ask(name, protocol.StatusQuery(serial=life.new_request("status")[0], cib=False), answers.append)
    advance_until(life, lambda: bool(answers))
    assert isinstance(answers[0], protocol.StatusReply)
    return answers[0].banner_messages


def made_foreign(life: Life, name: str) -> None:
    """Give the node a disk from another cluster that was set up alongside this one."""
    disk = life.nodes[name].machine.disk
    assert disk.cib is not None and disk.settings is not None
    own, other = disk.settings.cluster_id.encode(), b"f" * 32
    disk.cib = disk.cib.replace(own, other)
    disk.journal = [(position, record.replace(own, other)) for position, record in disk.journal]
    disk.settings = msgspec.structs.replace(disk.settings, cluster_id=other.decode())


def test_a_foreign_node_gets_nothing_and_is_not_fenced() -> None:
    life = Life("n1", "n2", "n3")
    life.nodes["n3"].ask_to_stop()
    advance_until(life, lambda: life.nodes["n3"].has_departed)
    made_foreign(life, "n3")
    owner = life.owners("vip")
    life.nodes["n3"].start_software()
    life.world.run_until(life.world.now + 90 * SECOND)
    assert life.owners("vip") == owner
    assert life.nodes["n3"].machine.is_on
    agreed = life.agreed_settings("n3")
    assert agreed is not None and agreed.cluster_id == "f" * 32
    for name in ("n1", "n3"):
        assert say("manager.stranger", node="n3") in warnings(life, name)
    manager = life.nodes["n1"].manager
    assert manager is not None and manager.situation.online == ("n1", "n2") and manager.situation.rights.may_take_over
    life.network.partition([1, 2], [3])
    life.on_network_changed()
    life.world.run_until(life.world.now + 60 * SECOND)
    assert life.owners("vip") == owner
    life.network.heal()
    life.on_network_changed()
    life.restart("n3")  # and its state is moved away
    assert life.nodes["n3"].machine.is_on


def test_when_two_running_clusters_meet_one_stops_and_nobody_is_fenced() -> None:
    life = Life("n1", "n2")
    life.nodes["n2"].ask_to_stop()
    advance_until(life, lambda: life.nodes["n2"].has_departed)
    made_foreign(life, "n2")
    life.observers.clear()  # there will be two owners, because n1 is wrongly confirmed off
    life.network.partition([1], [2])
    life.on_network_changed()
    life.nodes["n2"].start_software()
    life.world.run_until(life.world.now + 20 * SECOND)
    confirmed = protocol.ConfirmFencingRequest(serial=life.new_request("confirm")[0], request="confirm-n1", target="n1")
    life.ask("n2", confirmed, lambda _: None)
    advance_until(life, lambda: len(life.owners("vip")) == 2)
    life.network.heal()
    life.on_network_changed()
    advance_until(life, lambda: len(life.owners("vip")) == 1)
    life.world.run_until(life.world.now + 60 * SECOND)
    (owner,) = life.owners("vip")
    manager = life.nodes[owner].manager
    assert manager is not None and manager.situation.rights.may_take_over
    assert all(node.machine.is_on and node.machine.boot_count == 1 for node in life.nodes.values())
