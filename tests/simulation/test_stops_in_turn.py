"""The holder of a grant releases it when it stops, even if another member has just stopped."""

from unittest import mock

from quorate.core.arbitration import machine
from quorate.model.ids import SECOND
from tests.campaigns.crossed import protections
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


def test_the_stopped_nodes_are_not_fenced(monkeypatch):
    monkeypatch.setitem(protections.ALL_VOTERS, "four-lock", protections.Voters(4, "lock", holds_grant=True))
    # The nodes leave one by one only if none waits for an absent node, as under a DC with 0.4.0.
    monkeypatch.setattr("quorate.core.controller.leaving_votes._needs_absent_votes", lambda *_: False)

    def scenario():
        cluster = form_cluster("primitive", "device", "four-lock")
        cluster.wait(5 * SECOND)
        (holder,) = cluster.owners("one")
        for name in (max(cluster.nodes.keys() - {holder}), holder):
            cluster.nodes[name].ask_to_stop()
            cluster.wait(SECOND)
        cluster.wait(15 * SECOND)
        assert cluster.owners("one")

    mutant = mock.patch.object(machine, "_nodes_without_old_grants", lambda facts: {*facts.members, *facts.joining})
    assert_catches(mutant, scenario, "needless-reset")
