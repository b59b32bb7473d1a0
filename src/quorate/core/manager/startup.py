"""Puts the stored configuration and the previous manager's facts into a manager that starts.

This belongs to assembling the manager: it writes into the parts before they hear of the start.
"""

from __future__ import annotations

import msgspec

from quorate.core import events as ev
from quorate.core.executor import Executor
from quorate.core.fencing.last_owners import SharedLoadTracker
from quorate.core.replication.apply import write_node_state
from quorate.core.replication.saving import fork_effects
from quorate.core.replication.state import ReplicatedState
from quorate.core.replication.stored import replay_journal
from quorate.core.replication.unsaved import UnsavedState
from quorate.model.cib import CibError
from quorate.model.encoding.untrusted import decode_msgpack

from .arbitration_inputs import ArbitrationInputs
from .cluster import ClusterKnowledge, InvariantError
from .effective_token import EffectiveTokenTimeout
from .feeder_terms import FeederLink
from .losses import NodeLossHistory
from .outputs import OutputCollector
from .own_status import restore_own_status
from .promise_records import PromiseRecords
from .saved_facts import SavedAbsentNode, SavedFacts
from .watchdog_waits import WatchdogWaits


def restore_configuration(state: ReplicatedState, stored: ev.StoredState, outputs: OutputCollector) -> None:
    """Load the stored configuration and its journal into `state`.

    If the journal is damaged, the log position is that of the last record that could be replayed. The node thus never
    claims to have changes that it has lost.
    """
    if stored.damage_report:
        outputs.report("error", "stored-state", text=stored.damage_report)
    if stored.cib is None:
        state.position = stored.position
        return
    position = stored.position if not stored.journal else stored.cib_position
    try:
        replay = replay_journal(stored.cib, stored.journal)
    except CibError as error:
        raise InvariantError(f"the stored configuration does not parse: {error}") from error
    if replay.problem:
        outputs.report("error", "journal-record", text=replay.problem)
    else:
        position = max(position, stored.position)
    for name in ("have-quorum", "dc-uuid"):
        if name in replay.cib.root.attrib:
            del replay.cib.root.attrib[name]
    state.cib, state.lineages = replay.cib, replay.lineages
    state.position = max(position, replay.last_position or position)


def adopt_unsaved_state(
    cluster: ClusterKnowledge, event: ev.ManagerStarted, outputs: OutputCollector
) -> UnsavedState | None:
    """Replace the restored configuration by the one that the previous manager could not store, if there is one."""
    try:
        facts = decode_msgpack(event.facts, SavedFacts)
    except msgspec.MsgspecError:
        return None  # `RestartFacts.load` reports damaged facts.
    if facts.boot_id != event.boot_id or facts.unsaved is None or not facts.unsaved.supersedes(event.stored):
        return None
    disk_state = msgspec.structs.replace(cluster.state, fork_name=event.stored.fork_name)
    restore_configuration(cluster.state, facts.unsaved.state, outputs)
    outputs.emit(*fork_effects(disk_state, cluster.state, dirty=event.stored.is_dirty, source=cluster.node))
    return facts.unsaved


def restore_parts(
    facts: SavedFacts,
    now: int,
    cluster: ClusterKnowledge,
    *,
    executor: Executor,
    arbitration_inputs: ArbitrationInputs,
    losses: NodeLossHistory,
    effective_token: EffectiveTokenTimeout,
    records: PromiseRecords,
    feeder_link: FeederLink,
    watchdog_waits: WatchdogWaits,
    load_tracker: SharedLoadTracker,
) -> None:
    """Give each part what the previous manager knew, such as the state of the absent nodes and what runs here."""
    replica = cluster.log
    replica.has_seen_all_nodes = facts.seen_all
    replica.lineage_ceiling = facts.lineage_ceiling
    replica.unstored_expiries = facts.unstored_expiries
    replica.last_dc = facts.last_dc
    replica.voting_settings_by_node = facts.voting_settings
    replica.is_outcast = facts.is_outcast
    effective_token.restore(facts.token_ms, now)
    for name, absent_node in sorted(facts.absent_nodes.items()):
        _restore_absent(cluster, arbitration_inputs, records, name, absent_node)
    if facts.own_status:
        restore_own_status(cluster.state, cluster.node, facts.boot_id, facts.own_status)
    losses.restore(facts.losses)
    for name, until in facts.engine_change_deadlines:
        arbitration_inputs.engine_restarts.expect_engine_change(name, until)
    arbitration_inputs.rest_of_token.deadlines = dict(facts.awaited_until)
    arbitration_inputs.ring_id = facts.ring
    exclusive_until = facts.exclusive_until if facts.exclusive_until != -1 else now if facts.quorate else None
    arbitration_inputs.arbitration.restore(quorate=facts.quorate, exclusive_until=exclusive_until)
    executor.restore_activating_requests(facts.activities)
    feeder_link.services_found_at, feeder_link.had_quorum = facts.services_found_at, facts.had_quorum
    feeder_link.arriving_services = facts.arriving_services
    records.serving_since_term = facts.serving_since_term
    watchdog_waits.view, watchdog_waits.left_at = facts.view, dict(facts.left_at)
    if facts.race is not None:
        load_tracker.restore(facts.race)


def _restore_absent(
    cluster: ClusterKnowledge,
    arbitration_inputs: ArbitrationInputs,
    records: PromiseRecords,
    name: str,
    absent_node: SavedAbsentNode,
) -> None:
    state = cluster.state
    record = state.record(name)
    record.presence, record.boot_id = absent_node.presence, absent_node.boot_id
    record.loss_count, record.failover_decision = absent_node.loss_count, absent_node.failover_decision
    record.id = dict(cluster.log.identity.nodes).get(name, record.id)
    # Without a `node_state` element, the scheduler would treat the node as never seen and have it fenced.
    write_node_state(state, name)
    if absent_node.lost_at is not None:
        arbitration_inputs.arbitration.delays.lost_at[name, absent_node.boot_id] = absent_node.lost_at
    if absent_node.is_unpromised:
        records.restore_unpromised(name)
