"""A service counts in the fence race of a pair, even if its start is the last entry of the log."""

from quorate.analysis.shell import run_crm
from quorate.core.replication.entry_log import EntryLog
from tests.simulation.fence_races import Device, Pair


def split_after_a_start_without_a_monitor():
    pair = Pair({"a": Device("n2", 2), "b": Device("n1", 2)})
    for command in (
        "resource stop web",
        "configure primitive plain ocf:heartbeat:Dummy meta target-role=Stopped",
        "configure location away plain inf: n2",
        "resource start plain",
    ):
        run_crm(pair.cluster, "n1", command)
        pair.wait(10)
    assert [name for name, node in pair.cluster.nodes.items() if node.machine.services] == ["n2"]
    pair.split()
    return pair.survivors()


def test_the_active_node_wins_and_the_mutant_fences_it(monkeypatch):
    assert split_after_a_start_without_a_monitor() == ["n2"]
    monkeypatch.setattr(EntryLog, "_is_receipt_needed", lambda self, entry: False)
    assert split_after_a_start_without_a_monitor() == ["n1"]
