"""Tests for nodes whose quorate.toml files list different voters before any settings were agreed. Each could find a
majority without the other.
"""

from __future__ import annotations

import msgspec

from quorate.core.manager import Manager
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import Electorate, QuorumFacts, compute_rights
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.settings.agreed import AgreedSettings
from quorate.simulation import idle
from quorate.simulation.world import World
from tests.campaigns.daily.checkers import ExclusiveResourceChecker, FencingChecker
from tests.campaigns.life.cluster import AdministeredCluster, initial_settings
from tests.simulation.virtual_time import advance_until

PAIR, THREE = (AgreedSettings.from_settings(initial_settings(names)) for names in (["n1", "n2"], ["n1", "n2", "n3"]))


class Edited(AdministeredCluster):
    """A cluster in which n1 knows a third node and n2 does not."""

    def __init__(self) -> None:
        super().__init__(World(1), ["n1", "n2"])
        for node in self.nodes.values():
            node.power_off()
        self.edit_settings_file("n1", THREE)
        for node in self.nodes.values():
            node.boot()
        self.fencing_checker = FencingChecker(self)
        self.observers += [ExclusiveResourceChecker(self), self.fencing_checker]

    def pass_time(self, seconds: int) -> None:
        self.world.run_until(self.world.now + seconds * SECOND)

    def manager(self, name: str) -> Manager:
        manager = self.nodes[name].manager
        assert manager is not None
        return manager

    def told(self, name: str) -> str:
        return " ".join(wait.for_client.text for wait in self.manager(name).waiting_for.current_waits(self.world.now))

    def restart(self, name: str) -> None:
        self.nodes[name].ask_to_stop()
        advance_until(self, lambda: self.nodes[name].has_departed)
        self.nodes[name].start_software()


def test_the_nodes_have_no_rights_together_and_report_the_difference() -> None:
    cluster = Edited()
    cluster.pass_time(60)
    for name in ("n1", "n2"):
        rights = cluster.manager(name).situation.rights
        assert (rights.quorate, rights.may_fence, rights.may_write, rights.may_take_over) == (
            False,
            False,
            False,
            False,
        )
        assert cluster.agreed_settings(name) is None
    assert not cluster.owners("vip")
    assert "in the quorate.toml of n2 node n3 is missing" in cluster.told("n1")
    assert "in the quorate.toml of n1 node n3 is added" in cluster.told("n2")


def test_neither_partition_has_rights_when_the_nodes_lose_each_other() -> None:
    cluster = Edited()
    cluster.pass_time(30)
    cluster.add_machine("n3", THREE)
    cluster.pass_time(30)
    cluster.network.partition([1, 3], [2])
    cluster.on_network_changed()
    cluster.pass_time(60)
    assert all(node.machine.is_on for node in cluster.nodes.values())
    assert all(not cluster.manager(name).situation.rights.may_fence for name in ("n1", "n2", "n3"))
    cluster.nodes["n3"].kill_manager()
    cluster.pass_time(30)
    assert not cluster.manager("n3").situation.rights.may_fence
    assert "stonith_admin --confirm n2" in cluster.told("n1")


def test_the_conflict_ends_when_the_file_is_fixed() -> None:
    cluster = Edited()
    cluster.pass_time(30)
    cluster.edit_settings_file("n1", PAIR)
    cluster.restart("n1")
    advance_until(
        cluster,
        lambda: (
            cluster.agreed_settings("n1") is not None and cluster.agreed_settings("n1") == cluster.agreed_settings("n2")
        ),
    )
    advance_until(cluster, lambda: not idle.busy_reason(cluster) and len(cluster.owners("vip")) == 1)


def test_a_stop_command_is_obeyed_although_nobody_can_release_the_node() -> None:
    """`quorate stop` asks the manager, on the node itself or on another."""
    for asked in ("n1", "n2"):
        cluster = Edited()
        cluster.pass_time(30)
        serial, request = cluster.new_request("stop")
        cluster.ask(asked, protocol.ShutdownRequest(serial=serial, request=request, node="n1"), lambda _: None)
        advance_until(cluster, lambda cluster=cluster: cluster.nodes["n1"].has_departed)  # type: ignore[misc]


def test_links_and_times_give_no_right_and_may_differ() -> None:
    cluster = Edited()
    cluster.nodes["n1"].power_off()
    cluster.edit_settings_file("n1", msgspec.structs.replace(PAIR, token_ms=3_000, token_min_ms=250))
    cluster.nodes["n1"].boot()
    advance_until(cluster, lambda: len(cluster.owners("vip")) == 1)


def test_running_services_keep_running() -> None:
    presences = {"n1": Presence.ONLINE, "n2": Presence.ONLINE}
    known = QuorumFacts(
        presences=presences,
        has_seen_all_nodes=True,
        synced=True,
        writable=True,
        policy="stop",
        do_voting_settings_differ=True,
    )
    here = compute_rights(Electorate(votes={"n1": 1, "n2": 1}), known)
    assert (here.may_keep_services, here.is_decision_pending, here.may_fence, here.may_write, here.may_take_over) == (
        True,
        True,
        False,
        False,
        False,
    )


def test_a_node_that_has_never_met_the_others_waits_for_them() -> None:
    """It would have a majority by its own node list, and so would the others by theirs."""
    cluster = Edited()
    cluster.fencing_checker.allow_fencing("n2")  # It is cut off, so startup fencing applies.
    cluster.network.partition([1, 3], [2])
    cluster.on_network_changed()
    cluster.add_machine("n3", THREE)
    cluster.pass_time(90)
    assert cluster.manager("n1").situation.rights.quorate and cluster.owners("db")
    assert not cluster.manager("n2").situation.rights.quorate
