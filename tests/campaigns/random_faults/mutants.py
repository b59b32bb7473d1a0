"""Mutants (deliberate bugs) of the cluster core. The simulator must catch each one, or its passing runs prove nothing.

A mutant patches functions of the core for the duration of a run, so the core needs no hooks for it. Its name is its
function name with hyphens, and its decorator describes the bug and says which runs expose it. For example,
`always-quorate` gives every partition quorum, and is exposed by partitions of three or five nodes.

A node's manager is its main daemon, and its engine is its membership layer. A *view* is an agreed membership, and its
*epoch* is its number.

The core keeps the CIB in a replicated log. When a view begins, each member describes its state in a *hello* message,
and all adopt the state of one member, the *source*. A *lineage* is like a Raft term: when partitions merge, the log
with the higher lineage wins.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

import msgspec
from msgspec.structs import replace

from quorate.core import events as ev
from quorate.core.quorum import conditions
from quorate.core.quorum import rights as quorum
from quorate.core.quorum.conditions import Presence
from quorate.core.replication import apply as apply_module
from quorate.core.replication import establish as establish_module
from quorate.core.replication import establish as plan_module
from quorate.core.replication import machine as log
from quorate.core.replication import view_change
from quorate.core.replication.disk_writes import DiskWrites
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.engine import group


class Mutant(msgspec.Struct, frozen=True, kw_only=True):
    """A deliberate bug, with hints on the runs that expose it quickly. Without hints, any run may expose it."""

    description: str
    make_patches: Callable[[], list[Any]]
    cluster_sizes: tuple[int, ...] = ()
    fault_kinds: tuple[str, ...] = ()
    recipes: tuple[str, ...] = ()  # split-brain defences to use in turn; empty: none of them
    needs_self_fencing: bool = False  # it is searched for in the runs of `--self-fencing`
    needs_calm: bool = False  # it shows only after a long wait, so each of its faults happens just once


MUTANTS: dict[str, Mutant] = {}


def mutant(
    description: str,
    sizes: tuple[int, ...] = (),
    kinds: str = "",
    recipes: str = "",
    *,
    needs_self_fencing: bool = False,
    needs_calm: bool = False,
) -> Callable[[Callable[[], list[Any]]], Callable[[], list[Any]]]:
    """Return a decorator that registers a mutant. `kinds` and `recipes` are separated by spaces."""

    def register(make_patches: Callable[[], list[Any]]) -> Callable[[], list[Any]]:
        MUTANTS[make_patches.__name__.replace("_", "-")] = Mutant(
            description=description,
            make_patches=make_patches,
            cluster_sizes=sizes or ((2,) if recipes and not needs_self_fencing else ()),
            fault_kinds=tuple(kinds.split()),
            recipes=tuple(recipes.split()),
            needs_self_fencing=needs_self_fencing,
            needs_calm=needs_calm,
        )
        return make_patches

    return register


@contextlib.contextmanager
def mutant_applied(name: str) -> Iterator[None]:
    """Apply the patches of the named mutant for the duration of a `with` block."""
    with contextlib.ExitStack() as stack:
        for patch in MUTANTS[name].make_patches():
            stack.enter_context(patch)
        yield


@mutant("a lost node counts as safely down: its services start elsewhere before it is fenced", kinds="partition")
def lost_is_settled() -> list[Any]:
    node_states = dict(apply_module._NODE_STATES)
    node_states[Presence.LOST] = (False, "offline", "down", "down")
    return [
        mock.patch.object(apply_module, "_NODE_STATES", node_states),
        mock.patch.object(quorum, "blocks_failover", lambda presence: False),
        mock.patch.dict(conditions._EVIDENCE_BY_PRESENCE, {Presence.LOST: conditions.StopEvidence.POWERED_OFF}),
    ]


@mutant("a fencing that failed counts as done", kinds="partition device-trouble")
def failed_fencing_counts() -> list[Any]:
    original = apply_module._apply_fence_result

    def apply_fence_result(state: Any, entry: entries.FenceResult, rules: Any) -> Any:
        return original(state, replace(entry, confirmed=not entry.is_obsolete), rules)

    return [mock.patch.object(apply_module, "_apply_fence_result", apply_fence_result)]


@mutant("a fencing request counts as done when it is made", kinds="partition device-trouble")
def requested_is_fenced() -> list[Any]:
    original = apply_module._apply_fence_request

    def apply_fence_request(state: Any, entry: entries.FenceRequest) -> Any:
        outcome = original(state, entry)
        if not outcome.is_void and entry.action != "on":
            apply_module.mark_stopped(state, entry.target, Presence.DOWN)
        return outcome

    return [mock.patch.object(apply_module, "_apply_fence_request", apply_fence_request)]


@mutant("a fence device that falsely reported a node as off is trusted again", kinds="partition device-lies")
def liar_trusted() -> list[Any]:
    from quorate.core.fencing import job_runner, requester

    return [
        mock.patch.object(module, "distrusted_devices_for", lambda state, target: {})
        for module in (job_runner, requester)
    ]


@mutant("two nodes fence each other at once: there is no fencing delay", sizes=(2,), kinds="partition")
def no_head_start() -> list[Any]:
    from quorate.core.fencing import race

    return [mock.patch.object(race, "race_partitions", lambda *facts: None)]


@mutant("what runs on a node that has left the cluster is forgotten, and started elsewhere", kinds="upgrade")
def holding_forgotten() -> list[Any]:
    return [mock.patch.object(apply_module, "possibly_active_resources", lambda cib, node: ())]


@mutant("quorum off by one: half of the votes less one is enough", sizes=(3, 5), kinds="partition")
def quorum_off_by_one() -> list[Any]:
    return [mock.patch.object(quorum.Electorate, "majority", property(lambda self: self.expected_votes // 2))]


@mutant("every partition is quorate", sizes=(3, 5), kinds="partition")
def always_quorate() -> list[Any]:
    return [mock.patch.object(quorum, "check_quorum", lambda electorate, known: (True, ""))]


@mutant(
    "two nodes: a lone node that boots does not wait for its peer",
    sizes=(2,),
    kinds="cold-start-parted",
    needs_calm=True,
)
def no_wait_for_all() -> list[Any]:
    original = quorum.check_quorum

    def is_quorate(electorate: Any, facts: Any) -> Any:
        return original(electorate, msgspec.structs.replace(facts, has_seen_all_nodes=True))

    return [mock.patch.object(quorum, "check_quorum", is_quorate)]


@mutant("acknowledged before it is on the disk (persist after send)", kinds="upheaval")
def persist_after_send() -> list[Any]:
    return [mock.patch.object(DiskWrites, "durable_index", lambda self, index: index)]


@mutant("committed when delivered, without acknowledgements", kinds="partition")
def commit_without_acks() -> list[Any]:
    return [mock.patch.object(log.ReplicationMachine, "_may_commit", lambda self, slot: True)]


@mutant("one acknowledgement commits", kinds="partition")
def one_ack_commits() -> list[Any]:
    def may_commit(self: Any, slot: Any) -> bool:
        return bool(self._commits.acknowledged_by(slot, self._synced))

    return [mock.patch.object(log.ReplicationMachine, "_may_commit", may_commit)]


@mutant("epochs always increase by one, and the highest promised epoch wins a merge", kinds="partition")
def promise_is_lineage() -> list[Any]:
    def rank(hello: entries.Hello) -> tuple[Any, ...]:
        return (hello.promised, hello.cib_version, hello.synced, -hello.node_id)

    return [mock.patch.object(plan_module, "MAJORITY_STEP", 1), mock.patch.object(plan_module, "source_rank", rank)]


@mutant("the configuration of the lowest node wins a merge", kinds="partition")
def lowest_node_wins() -> list[Any]:
    return [mock.patch.object(plan_module, "source_rank", lambda hello: (-hello.node_id,))]


@mutant("a rebooted node's old history is believed", kinds="power-cut blackout")
def history_believed() -> list[Any]:
    return [mock.patch.object(status, "erase_node_history_and_attributes", lambda cib, name: False)]


@mutant("each node applies a fail count by itself, and nodes with odd ids skip it", kinds="standby")
def replicas_diverge() -> list[Any]:
    original = log.ReplicationMachine._apply

    def apply(self: Any, sender: int, entry: Any, *, is_own: bool) -> None:
        if isinstance(entry, entries.AttributeUpdate | entries.HistoryCleared) and self.identity.node_id % 2:
            entry = entries.RequestOutcomeRecorded(request_id="", rc=0, message="")
        if isinstance(entry, entries.Change) and self.identity.node_id % 2 and self.state.position.index == 2:
            entry = entries.RequestOutcomeRecorded(request_id="", rc=0, message="")
        original(self, sender, entry, is_own=is_own)

    return [mock.patch.object(log.ReplicationMachine, "_apply", apply)]


@mutant("each member considers itself the DC", kinds="standby partition")
def everybody_is_dc() -> list[Any]:
    original = log.ReplicationMachine._maybe_pick_dc

    def maybe_pick_dc(self: Any) -> None:
        original(self)
        if self.dc is not None and self.identity.node in self._synced:
            self.dc = self.identity.node

    return [mock.patch.object(log.ReplicationMachine, "_maybe_pick_dc", maybe_pick_dc)]


@mutant("the log position moves backwards: the lineage is not recorded", kinds="upheaval")
def lineage_forgotten() -> list[Any]:
    def maybe_become_writable(self: Any) -> None:
        if self.view is not None and self._synced:
            self.may_commit_config = True

    return [mock.patch.object(log.ReplicationMachine, "_maybe_become_writable", maybe_become_writable)]


@mutant("an agent action that timed out counts as successful", kinds="agent-trouble standby")
def timeout_is_success() -> list[Any]:
    from quorate.core.executor import Executor

    original = Executor.handle

    def handle(self: Any, event: Any, moment: Any) -> Any:
        if isinstance(event, ev.AgentExited) and event.timed_out:
            event = ev.AgentExited(key=event.key, rc=0, started_at=event.started_at)
        return original(self, event, moment)

    return [mock.patch.object(Executor, "handle", handle)]


@mutant("an action runs when it is delivered, before it is committed", kinds="partition")
def run_when_delivered() -> list[Any]:
    from quorate.core.executor import Executor

    original = Executor.handle

    def handle(self: Any, event: Any, moment: Any) -> Any:
        effects = list(original(self, event, moment))
        if isinstance(event, ev.EntryApplied) and isinstance(
            event.entry, (entries.ActionRequest, entries.ActionCancel)
        ):
            effects += original(
                self, ev.EntryCommitted(entry=event.entry, view_index=event.view_index, is_own=event.is_own), moment
            )
        return effects

    return [mock.patch.object(Executor, "handle", handle)]


@mutant(
    "the fencer does not check its permission again, and a lone node fences the majority",
    sizes=(3, 5),
    kinds="partition",
)
def fence_without_right() -> list[Any]:
    original = quorum.compute_rights

    def rights(electorate: Any, facts: Any) -> ev.PartitionRights:
        granted = original(electorate, facts)
        return msgspec.structs.replace(
            granted, may_fence=facts.synced, may_take_over=facts.synced and granted.may_take_over, quorate=facts.synced
        )

    from quorate.core.manager import situation

    return [mock.patch.object(situation, "compute_rights", rights)]


@mutant(
    "a manager that has disappeared is declared lost at once, without its grace period",
    kinds="kill-manager stop-process",
)
def no_grace() -> list[Any]:
    original = establish_module._mark_absent

    def mark_absent(state: Any, name: str, view: group.View) -> None:
        original(state, name, view)
        record = state.nodes[name]
        if record.presence is Presence.IN_GRACE_PERIOD:
            record.presence = Presence.DOWN
            apply_module.write_node_state(state, name)

    return [mock.patch.object(establish_module, "_mark_absent", mark_absent)]


@mutant(
    "a node is fenced at once when only its engine has exited, although its machine responds",
    sizes=(3,),
    kinds="kill-engine",
)
def engine_not_awaited() -> list[Any]:
    from quorate.core.lost_nodes.engine_restarts import EngineRestarts

    return [mock.patch.object(EngineRestarts, "record_sign", lambda self, node, now: None)]


@mutant("what the members of the former view acknowledged counts in the next one", kinds="upheaval")
def stale_view_accepted() -> list[Any]:
    """Carry the acknowledgements of the old view over into the new one.

    Merely accepting late messages would not cause this bug. A member's old messages arrive before its hello, and
    everything before a hello is ignored. So the mutant keeps the stored acknowledgements instead.
    """
    original = log.ReplicationMachine._abandon_view

    def abandon(self: Any) -> None:
        received, durable = self._commits.received_indexes, self._commits.durable_indexes
        original(self)
        self._commits.received_indexes, self._commits.durable_indexes = received, durable

    return [mock.patch.object(log.ReplicationMachine, "_abandon_view", abandon)]


@mutant("a fencing request stays open whatever its result", kinds="power-cut")
def debt_never_paid() -> list[Any]:
    original = apply_module._apply_fence_result

    def apply_fence_result(state: Any, entry: entries.FenceResult, rules: Any) -> Any:
        outcome = original(state, entry, rules)
        fence = state.fences.get(entry.id)
        if fence is not None:
            fence.result = None
        return outcome

    return [
        mock.patch.object(apply_module, "_apply_fence_result", apply_fence_result),
        mock.patch.object(establish_module, "_void_obsolete_fencings", lambda state, hello, running_keys: None),
    ]


@mutant("a member does not wait for the source's state and goes on with its own", kinds="partition power-cut")
def snapshot_skipped() -> list[Any]:
    original = plan_module.make_plan

    def make_plan(*arguments: Any) -> Any:
        return msgspec.structs.replace(original(*arguments), needs_snapshot=())

    return [mock.patch.object(view_change, "make_plan", make_plan)]


@mutant("a restarted manager leaves the agents of its predecessor running", kinds="restart-in-action")
def orphans_live() -> list[Any]:
    from quorate.simulation.node import SimulatedNode

    return [mock.patch.object(SimulatedNode, "kills_orphans", False)]


@mutant("the journal holds changes that are refused when it is replayed, so the replay stops there", kinds="blackout")
def journal_of_requests() -> list[Any]:
    return [mock.patch.object(entries.Change, "is_replayable", True)]
