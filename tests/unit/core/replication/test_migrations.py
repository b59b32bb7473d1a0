"""Tests for where a live-migrating service is, whatever happens to the two nodes meanwhile, and that the migration
leaves nothing behind.
"""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import ApplyContext, apply_entry, mark_stopped, write_node_state
from quorate.core.replication.state import ReplicatedState
from quorate.core.scheduler import schedule, unpack
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.digests import operation_digest
from quorate.model.cib.holdings import possibly_active_resources, reset_history_for_probing
from quorate.model.cib.migrations import (
    find_split_arrivals,
    probe_after_split,
    probe_split_migrations,
    probe_unrecorded_arrivals,
)
from quorate.model.return_codes import OCF_REFUSED
from tests.entries import make_request

RULES = ApplyContext(feature_set="3.16.1", can_commit_configuration=True)
CIB = b"""<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.9" crm_feature_set="3.16.1"
 have-quorum="1" dc-uuid="1"><configuration><crm_config><cluster_property_set id="o">
 <nvpair id="o-s" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/><node id="3" uname="n3"/></nodes><resources>
<primitive id="vm" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="m">
<nvpair id="m-m" name="allow-migrate" value="true"/><nvpair id="m-s" name="resource-stickiness" value="100"/></meta_attributes></primitive>
</resources><constraints/></configuration><status/></cib>"""
MOVE = {"migrate_source": "n1", "migrate_target": "n2"}


class Cluster:
    """Three nodes, with the guest `vm` running on n1."""

    def __init__(self) -> None:
        self.state = ReplicatedState(cib=Cib.parse(CIB))
        self.calls = 0
        self.move = MOVE
        for number, name in enumerate(("n1", "n2", "n3"), 1):
            record = self.state.record(name)
            record.id, record.presence, record.boot_id = number, Presence.ONLINE, f"boot-{name}"
            write_node_state(self.state, name)
            self.did("monitor", name, rc=7, target=7)
        self.did("start", "n1")

    def asked(self, operation: str, node: str, target: int = 0) -> str:
        self.calls += 1
        key = f"{self.calls}:7:{target}:fa2abf77-44e2-40bb-895d-e60b4c6a7e42"
        request = make_request(
            key=key,
            node=node,
            resource="vm",
            operation=operation,
            target_rc=target,
            meta=self.move if "migrate" in operation else {},
        )
        apply_entry(self.state, request, RULES)
        return key

    def did(self, operation: str, node: str, *, rc: int = 0, target: int = 0) -> None:
        """Request and complete an operation. All clocks show the same second, so timestamps reveal no order."""
        self.ended(self.asked(operation, node, target), operation, node, rc=rc)

    def ended(self, key: str, operation: str, node: str, *, rc: int = 0) -> None:
        ends = self.move if "migrate" in operation else {}
        result = entries.ActionResult(
            key=key,
            node=node,
            executor=node,
            resource="vm",
            agent_class="ocf",
            provider="heartbeat",
            agent="Dummy",
            operation=operation,
            interval_ms=0,
            rc=rc,
            status=0,
            call_id=self.calls,
            reason="",
            started_at=1_000,
            digest=operation_digest({}, interval_ms=0),
            **ends,
        )
        apply_entry(self.state, result, RULES)

    def migrates(self, source: str, target: str) -> None:
        self.move = {"migrate_source": source, "migrate_target": target}
        self.did("migrate_to", source)
        self.did("migrate_from", target)
        self.did("stop", source)

    def tasks(self) -> set[tuple[str, str | None]]:
        graph = schedule(self.state.cib.root, 2_000).graph
        return {(action.operation, action.node) for synapse in graph.synapses for action in synapse.actions}

    def left_over(self) -> set[str]:
        records = self.state.cib.status.iterfind(".//lrm_rsc_op[@migrate_source]")
        return {f"{record.get('operation')} {record.get('on_node')}" for record in records}


@pytest.mark.parametrize("has_ended", [True, False])
def test_who_leaves_before_the_guest_has_arrived_may_have_it(has_ended: bool) -> None:
    cluster = Cluster()
    if has_ended:
        cluster.did("migrate_to", "n1")
    else:
        cluster.asked("migrate_to", "n1")
    assert possibly_active_resources(cluster.state.cib, "n2") == ("vm",)
    mark_stopped(cluster.state, "n2", Presence.LEFT)
    assert cluster.state.presence("n2") is Presence.LEFT_WITH_SERVICES
    mark_stopped(cluster.state, "n1", Presence.DOWN)  # with the only other record
    assert possibly_active_resources(cluster.state.cib, "n2") == ("vm",)
    assert "start" not in {operation for operation, _ in cluster.tasks()}


def test_the_guest_is_probed_at_its_target_when_its_source_is_off() -> None:
    cluster = Cluster()
    cluster.did("migrate_to", "n1")
    mark_stopped(cluster.state, "n1", Presence.DOWN)
    assert ("monitor", "n2") in cluster.tasks()
    cluster.did("monitor", "n2", target=7)
    assert not {("start", "n2"), ("start", "n3")} & cluster.tasks()


@pytest.mark.parametrize("rc", [0, 1])
def test_a_guest_that_was_there_before_is_on_its_way_there_again(rc: int) -> None:
    """Its earlier arrival does not show that it has been stopped there since. It is now to run on a third node."""
    cluster = Cluster()
    cluster.migrates("n1", "n2")
    cluster.migrates("n2", "n1")
    cluster.move = MOVE
    cluster.did("migrate_to", "n1", rc=rc)
    for node in ("n1", "n2"):
        ban = {"id": f"ban-{node}", "rsc": "vm", "node": node, "score": "-INFINITY"}
        etree.SubElement(cluster.state.cib.root.find("configuration/constraints"), "rsc_location", ban)
    assert {("stop", "n1"), ("stop", "n2"), ("start" if rc else "migrate_from", "n3")} <= cluster.tasks()


def test_a_guest_that_cannot_be_stopped_where_it_went_is_a_reason_to_fence() -> None:
    cluster = Cluster()
    cluster.did("migrate_to", "n1")
    cluster.did("stop", "n2", rc=1)
    assert possibly_active_resources(cluster.state.cib, "n2") == ("vm",)
    assert cluster.state.cib.status.find(".//lrm_rsc_op[@never-begun]") is None


def test_a_probe_of_the_target_during_the_migration_proves_nothing() -> None:
    """The probe has the later call number, and nobody completes the migration because the cluster is in maintenance."""
    cluster = Cluster()
    key = cluster.asked("migrate_to", "n1")
    first_call = cluster.calls
    cluster.did("monitor", "n2", rc=7, target=7)
    cluster.calls, asked = first_call, cluster.calls
    cluster.ended(key, "migrate_to", "n1")
    cluster.calls = asked
    (vm,) = unpack(cluster.state.cib.root, 2_000).all_resources
    assert "n2" in [node.name for node in vm.running_on]


def test_a_probe_that_began_before_the_guest_was_sent_says_nothing_of_its_arrival() -> None:
    """The manager of n2 restarts meanwhile, and its first probe is slow."""
    cluster = Cluster()
    key, probe = cluster.asked("migrate_to", "n1"), cluster.asked("monitor", "n2", 7)
    cluster.ended(key, "migrate_to", "n1")
    cluster.ended(probe, "monitor", "n2", rc=7)
    assert possibly_active_resources(cluster.state.cib, "n2") == ("vm",)
    assert "start" not in {operation for operation, _ in cluster.tasks()} and ("monitor", "n2") in cluster.tasks()
    cluster.did("monitor", "n2", target=7)
    assert cluster.tasks() == {("migrate_from", "n2"), ("stop", "n1")}


def test_a_refused_migration_moves_nothing() -> None:
    cluster = Cluster()
    cluster.did("migrate_to", "n1", rc=OCF_REFUSED)
    assert possibly_active_resources(cluster.state.cib, "n2") == ()


@pytest.mark.parametrize("forgotten", ["manager", "refresh"])
def test_a_guest_that_has_moved_stays_when_its_node_is_asked_anew(forgotten: str) -> None:
    cluster = Cluster()
    for operation, node in (("migrate_to", "n1"), ("migrate_from", "n2"), ("stop", "n1")):
        cluster.did(operation, node)
    assert cluster.left_over() == {"migrate_from n2"}
    if forgotten == "manager":
        reset_history_for_probing(cluster.state.cib, "n2")
    else:
        apply_entry(cluster.state, entries.HistoryCleared(request_id="q", node="n2", resource="vm"), RULES)
    cluster.did("monitor", "n2", target=7)
    assert not {("stop", "n2"), ("start", "n2"), ("migrate_to", "n2")} & cluster.tasks()


@pytest.mark.parametrize("last", ["n1", "n2"])
@pytest.mark.parametrize("arrival", [0, 1, None])
def test_once_it_is_stopped_at_both_ends_nothing_is_left_of_a_migration(last: str, arrival: int | None) -> None:
    cluster = Cluster()
    cluster.did("migrate_to", "n1")
    if arrival is not None:
        cluster.did("migrate_from", "n2", rc=arrival)
    cluster.did("stop", "n2" if last == "n1" else "n1")
    assert cluster.left_over()
    cluster.did("stop", last)
    assert cluster.left_over() == set()
    assert (
        possibly_active_resources(cluster.state.cib, "n1") == possibly_active_resources(cluster.state.cib, "n2") == ()
    )


def test_the_record_of_an_old_failed_migration_does_not_hide_one_that_a_split_has_interrupted() -> None:
    cluster = Cluster()
    cluster.did("migrate_to", "n1", rc=1)
    cluster.did("stop", "n1")
    mark_stopped(cluster.state, "n2", Presence.DOWN)
    cluster.state.record("n2").presence = Presence.ONLINE
    write_node_state(cluster.state, "n2")
    cluster.did("monitor", "n2", rc=7, target=7)
    cluster.did("start", "n2")
    cluster.move = {"migrate_source": "n2", "migrate_target": "n3"}
    cluster.did("migrate_to", "n2")
    cluster.did("stop", "n2")
    assert cluster.left_over() == {"migrate_to n1", "migrate_to n2"}
    # In its own partition, the target has stopped the guest before it arrived.
    other_partition = Cluster()
    other_partition.did("stop", "n3")
    path = "node_state[@uname='n3']"
    cluster.state.cib.status.replace(cluster.state.cib.status.find(path), other_partition.state.cib.status.find(path))
    probe_split_migrations(cluster.state.cib, ("n1", "n2", "n3"), ("n2", "n3"))
    assert ("monitor", "n3") in cluster.tasks()


@pytest.mark.parametrize("rc", [0, 1])
@pytest.mark.parametrize("has_stopped", [True, False])
def test_the_return_of_a_fenced_target_ends_a_migration_if_the_source_has_stopped(has_stopped: bool, rc: int) -> None:
    cluster = Cluster()
    cluster.did("migrate_to", "n1", rc=rc)
    if has_stopped:
        cluster.did("stop", "n1")
    mark_stopped(cluster.state, "n2", Presence.DOWN)
    assert cluster.left_over() == {"migrate_to n1"}
    probe_split_migrations(cluster.state.cib, ("n1", "n2", "n3"), ())
    assert cluster.left_over() == (set() if has_stopped else {"migrate_to n1"})


@pytest.mark.parametrize("returned", ["n1", "n2"])
def test_a_split_migration_is_remembered_whichever_end_provides_the_state(returned: str) -> None:
    partitions = {"n1": Cluster(), "n2": Cluster()}
    partitions["n1"].did("migrate_to", "n1")
    apply_entry(partitions["n1"].state, entries.HistoryCleared(request_id="q", node="n1", resource="vm"), RULES)
    partitions["n1"].did("monitor", "n1", rc=7, target=7)
    partitions["n2"].asked("migrate_to", "n1")
    partitions["n2"].did("stop", "n2")
    own_state = partitions.pop(returned).state.cib.status.find(path := f"node_state[@uname='{returned}']")
    (cluster,) = partitions.values()
    cib = cluster.state.cib
    arrivals = find_split_arrivals(cib, (returned,))
    cib.status.replace(cib.status.find(path), own_state)
    assert ("monitor", "n2") not in cluster.tasks()
    probe_unrecorded_arrivals(cib, arrivals)
    assert ("monitor", "n2") in cluster.tasks()


def test_a_probe_of_the_source_does_not_erase_its_migration_before_the_target_is_probed() -> None:
    cluster = Cluster()
    cluster.did("migrate_to", "n1")
    cluster.did("stop", "n1")
    other_partition = Cluster()
    other_partition.did("stop", "n2")
    status, path = cluster.state.cib.status, "node_state[@uname='n2']"
    status.replace(status.find(path), other_partition.state.cib.status.find(path))
    probe_after_split(cluster.state.cib, ("n1", "n2", "n3"), ("n1",), {("n1", "vm")})
    assert {("monitor", "n1"), ("monitor", "n2")} <= {*cluster.tasks()}
