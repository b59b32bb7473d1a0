"""Tests that `core/replication/apply` agrees with the executor on which requests are still in flight."""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.executor import Executor
from quorate.core.parts import EventContext
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import ApplyContext, apply_entry
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib, status
from quorate.model.cib.holdings import possibly_active_resources
from tests.entries import make_request

RULES = ApplyContext(feature_set="3.16.1", can_commit_configuration=True)


class Both:
    """The replicated state and the executor of n1, both fed the same log."""

    def __init__(self) -> None:
        self.state = ReplicatedState(cib=Cib.empty(feature_set="3.16.1", cluster_name="c"))
        self.state.record("n1").presence = Presence.ONLINE
        self.executor = Executor("n1", lambda resource: 20_000)
        self.runs: list[fx.RunAgent] = []
        self.log: list[entries.Entry] = []
        may = ev.PartitionRights(
            may_keep_services=True,
            may_fence=True,
            may_write=True,
            may_take_over=True,
            quorate=True,
            policy="stop",
            denial_reasons=(),
        )
        situation = ev.ClusterSituation(
            view=None,
            synced=True,
            node="n1",
            dc="n1",
            online=("n1",),
            nodes_in_grace_period=(),
            absent=(),
            rights=may,
            boot_ids=(),
            incarnation=1,
        )
        self.executor.handle(situation, EventContext(0))

    def take(self, entry: entries.Entry) -> None:
        apply_entry(self.state, entry, RULES)
        self.carry(self.executor.handle(ev.EntryCommitted(entry=entry, view_index=1, is_own=True), EventContext(0)))

    def exit(self, rc: int = 0) -> None:
        self.carry(self.executor.handle(ev.AgentExited(key=self.runs.pop(0).key, rc=rc, started_at=5), EventContext(0)))

    def carry(self, effects: list[fx.Effect]) -> None:
        self.runs += [effect for effect in effects if isinstance(effect, fx.RunAgent)]
        for effect in effects:
            if isinstance(effect, fx.SubmitEntry):
                self.log.append(effect.entry)
                apply_entry(self.state, effect.entry, RULES)
                self.executor.handle(ev.EntryApplied(entry=effect.entry, view_index=1, is_own=True), EventContext(0))

    @property
    def pending(self) -> list[str]:
        assert sorted(self.state.pending_actions) == list(self.executor.in_flight_transition_keys()), (
            "the replicas and the executor agree"
        )
        return sorted(self.state.pending_actions)


def request(key: str, operation: str, interval_ms: int = 0) -> entries.ActionRequest:
    return make_request(
        key=f"1:{key}:0:u",
        resource="r",
        agent_class="lsb",
        provider=None,
        agent="x",
        operation=operation,
        interval_ms=interval_ms,
    )


def clear(**more: object) -> entries.HistoryCleared:
    return entries.HistoryCleared(request_id="c", node=None, resource="r", **more)  # type: ignore[arg-type]


def test_a_monitor_that_a_stop_ended_before_it_was_heard_of_is_not_waited_for():
    """Otherwise it would be awaited for its timeout plus the cluster delay, and then count as a failure."""
    both = Both()
    both.take(request("1", "monitor", 10_000))
    assert both.pending == ["1:1:0:u"]
    both.take(request("2", "stop"))
    assert both.pending == ["1:2:0:u"]
    both.exit(rc=0)
    both.exit(rc=0)
    assert both.pending == [] and not both.log[0].rc  # type: ignore[union-attr]
    assert [record.get("operation") for record in both.state.cib.status.iter("lrm_rsc_op")] == ["stop"], (
        "nor is it shown as under way"
    )


def test_a_notification_and_a_probe_leave_the_monitor_alone():
    both = Both()
    both.take(request("1", "monitor", 10_000))
    both.take(request("2", "notify"))
    both.take(request("3", "monitor"))
    assert both.pending == ["1:1:0:u", "1:2:0:u", "1:3:0:u"]


def test_a_monitor_that_is_cancelled_or_requested_again_is_not_waited_for():
    both = Both()
    both.take(request("1", "monitor", 10_000))
    both.take(request("2", "monitor", 10_000))
    assert both.pending == ["1:2:0:u"]
    cancel = entries.ActionCancel(
        key="1:3:0:u", node="n1", executor="n1", resource="r", operation="monitor", interval_ms=10_000
    )
    both.take(cancel)
    assert both.pending == []


def test_refresh_forgets_monitors_and_keeps_actions_in_flight():
    both = Both()
    both.take(request("1", "start"))
    both.take(request("2", "monitor", 10_000))
    both.take(clear())
    assert both.pending == ["1:1:0:u"]
    assert status.pending_transition_keys(both.state.cib, "n1") == ("1:1:0:u",), "that a start is under way is known"
    both.exit(rc=0)
    assert both.pending == []
    both.take(clear())
    assert both.state.cib.status.find(".//lrm_rsc_op") is None


def test_cleanup_leaves_monitors_running():
    both = Both()
    both.take(request("1", "monitor", 10_000))
    both.take(clear(failures_only=True))
    assert both.pending == ["1:1:0:u"]


def test_a_failure_reported_with_another_reason_counts_once():
    """An unmanaged resource stays as it is, and its agent may name a process or a time in its reason."""
    both = Both()
    both.take(request("1", "monitor", 10_000))
    both.exit(rc=1)
    failed = both.log[-1]
    assert isinstance(failed, entries.ActionResult)
    for reason in ("no answer after 11 s", "no answer after 21 s"):
        apply_entry(both.state, msgspec.structs.replace(failed, reason=reason), RULES)
    counted = status.get_attribute(both.state.cib, "n1", "fail-count-r#monitor_10000")
    apply_entry(
        both.state, msgspec.structs.replace(failed, changed_at=failed.changed_at + 30), RULES
    )  # it recovered and failed again
    assert (counted, status.get_attribute(both.state.cib, "n1", "fail-count-r#monitor_10000")) == ("1", "2")


def test_a_resource_that_is_deleted_leaves_nothing_but_the_doubt_that_it_runs():
    both = Both()
    both.take(request("1", "start"))
    apply_entry(both.state, clear(failcounts=False), RULES)
    assert both.state.cib.status.find(".//lrm_rsc_op") is None
    assert possibly_active_resources(both.state.cib, "n1") == ("r",)
    both.take(request("2", "stop"))
    both.exit()
    both.exit()
    apply_entry(both.state, clear(failcounts=False), RULES)
    assert both.state.cib.status.find(".//lrm_resource") is None
