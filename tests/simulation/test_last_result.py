"""A service counts in the fence race of a pair, even if only the last entry of the log shows it."""

import pytest

from quorate.core.replication.entry_log import EntryLog
from quorate.model.messages import protocol
from quorate.model.store import won
from tests.campaigns.shell import run_crm
from tests.simulation.fence_races import Device, Pair


def split_after_a_start_without_a_monitor(*later_commands):
    pair = Pair({"a": Device("n2", 2), "b": Device("n1", 2)})
    for command in (
        "resource stop web",
        "configure primitive plain ocf:heartbeat:Dummy meta target-role=Stopped",
        "configure location away plain inf: n2",
        "resource start plain",
        *later_commands,
    ):
        run_crm(pair.cluster, "n1", command)
        pair.wait(10)
    assert [name for name, node in pair.cluster.nodes.items() if node.machine.services] == ["n2"]
    pair.split()
    return pair.survivors()


def split_after_a_probe_without_a_monitor():
    return split_after_a_start_without_a_monitor("resource refresh plain n2")


def split_after_an_election_in_the_store():
    pair = Pair({"a": Device("n2", 2), "b": Device("n1", 2)})
    value = won.format_attribute(won.WonKeysReport(won_keys=1))
    request = protocol.AttributeSet(serial=1, request="won", name=won.ATTRIBUTE, value=value, node="n2", private=True)
    pair.cluster.nodes["n2"].ask(1, request)
    pair.wait(10)
    pair.split()
    return pair.survivors()


@pytest.mark.parametrize(
    "schedule",
    [
        split_after_a_start_without_a_monitor,
        split_after_a_probe_without_a_monitor,
        split_after_an_election_in_the_store,
    ],
)
def test_the_active_node_wins_and_the_mutant_fences_it(schedule, monkeypatch):
    assert schedule() == ["n2"]
    monkeypatch.setattr(EntryLog, "_is_receipt_needed", lambda self, entry: False)
    assert schedule() == ["n1"]
