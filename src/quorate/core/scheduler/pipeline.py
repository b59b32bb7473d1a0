# Derived in part from Pacemaker: lib/pacemaker/pcmk_scheduler.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Runs the scheduler's stages in order, from an unpacked CIB (the working set) to a transition graph.

Start reading at `run_scheduler_stages`. The module also fills `VARIANT_METHODS`, the dispatch table for the resource
variants.
"""

from __future__ import annotations

import msgspec

from quorate.model.graph import Graph

from .actions import in_flight
from .actions.begun_migrations import schedule_remaining_steps
from .actions.collectives import (
    bundle_flags,
    clone_flags,
    create_actions,
    create_bundle_actions,
    create_clone_actions,
    create_group_actions,
    group_flags,
    primitive_flags,
)
from .actions.fencing import schedule_fencing_and_shutdowns
from .actions.healing import mark_healing_actions, narrow_clone_orderings
from .actions.parameter_changes import (
    clear_removed_fail_counts,
    run_deferred_parameter_checks,
    schedule_definition_changes,
)
from .actions.primitive import create_primitive_actions
from .actions.probes import probe_bundle, probe_clone, probe_group, probe_primitive, schedule_probes
from .actions.relations import apply_orderings
from .actions.remote import order_connection_actions
from .actions.surplus import schedule_surplus_stops
from .constraints import loops
from .constraints.colocations import unpack_colocation
from .constraints.defence import mark_refused_resources
from .constraints.locations import apply_node_health, unpack_location, unpack_update_preferences
from .constraints.new_actions import demote_action, new_action, stop_action
from .constraints.orders import unpack_order
from .constraints.structure import (
    add_bundle_constraints,
    add_clone_constraints,
    add_group_constraints,
    add_internal_constraints,
    add_primitive_constraints,
)
from .constraints.tickets import unpack_ticket
from .facts import configuration
from .facts.begun_migrations import count_as_arrived, find_begun_migrations, hold_guests_of_joining_targets
from .facts.fencing import fence_action
from .facts.overlaps import keep_assigned_copies, keep_preferred_copies, resolve_overlaps
from .graph import build_graph
from .placement import utilization
from .placement.addresses import apply_address_troubles
from .placement.assignment import (
    assign_primitive,
    assign_resource,
    colocate_dependent_primitive,
    colocate_with_primitive,
    ignore_colocation,
    sort_nodes,
)
from .placement.collectives import (
    assign_bundle,
    assign_clone,
    assign_group,
    colocate_dependent_group,
    colocate_with_bundle,
    colocate_with_clone,
    colocate_with_group,
)
from .placement.colocations import SELECT_THIS_WITH, add_colocated_scores
from .placement.criteria import (
    apply_exclusive_discovery,
    apply_futile_clone_bans,
    apply_locations,
    apply_migration_thresholds,
    apply_shutdown_locks,
    apply_stickiness,
    ban_remotes_while_frozen,
    fence_for_unseen_resources,
    schedule_clear_fail_count,
)
from .placement.doubts import apply_holds_and_fence
from .working_set import Message, Node, Resource, UtilizationRecord, WorkingSet
from .working_set.actions import order_actions
from .working_set.parts import VARIANT_METHODS, VariantMethods, current_node
from .working_set.reasons import Reason
from .working_set.terms import FIRST_IMPLIES_THEN


class Schedule(msgspec.Struct, kw_only=True):
    """The result of one scheduler run."""

    graph: Graph
    scores: list[str]  # Score lines as crm_simulate prints them, if requested.
    utilization_records: list[UtilizationRecord] = msgspec.field(
        name="rooms", default_factory=list
    )  # Filled only if requested.
    reasons: dict[str, list[Reason]] = msgspec.field(default_factory=dict)  # By resource ID.
    messages: list[Message] = msgspec.field(default_factory=list)
    working_set: WorkingSet | None = None


def run_scheduler_stages(ws: WorkingSet) -> Schedule:
    """Apply the constraints, assign the resources, schedule and order the actions, and build the graph."""
    hold_guests_of_joining_targets(ws)
    ws.begun_migrations = find_begun_migrations(ws)
    if ws.counts_guests_as_arrived:
        count_as_arrived(ws)
    resolve_overlaps(ws)
    _create_early_actions(ws)
    ws.can_create_actions = True
    apply_node_health(ws)
    unpack_constraints(ws)
    keep_preferred_copies(ws)
    apply_node_criteria(ws)
    # A resource is "unseen" on a node if every call of its agent there has failed since boot, so its state is unknown.
    fence_for_unseen_resources(ws)
    # An unseen resource may in fact be running, so do not start a second instance on another node.
    apply_holds_and_fence(ws)
    for rsc in ws.resources:
        add_internal_constraints(ws, rsc)
    apply_address_troubles(ws)
    mark_refused_resources(ws)  # resources that must not start in a cluster without split-brain protection
    schedule_definition_changes(ws)
    assign_resources(ws)
    keep_assigned_copies(ws)
    # Operations of an earlier transition may still be running. They are scheduled again, so that later actions wait for
    # them. `adopt_in_flight` then links them to the new actions, so that they are not executed twice.
    in_flight.revert_in_flight(ws)
    schedule_actions(ws)
    in_flight.stop_on_targets_of_doomed_migrations(ws)
    order_connection_actions(ws)
    schedule_fencing_and_shutdowns(ws)
    if ws.overlaps.harmless_ids:
        narrow_clone_orderings(ws)
        mark_healing_actions(ws)
    apply_orderings(ws)
    schedule_surplus_stops(ws)
    if ws.counts_guests_as_arrived:
        schedule_remaining_steps(ws)
    in_flight.adopt_in_flight(ws)
    graph = in_flight.mark_adopted(ws, build_graph(ws))
    return Schedule(
        graph=graph,
        scores=ws.score_lines or [],
        utilization_records=ws.utilization_records or [],
        reasons={rsc.id: rsc.reasons for rsc in ws.all_resources if rsc.reasons},
        messages=ws.messages,
        working_set=ws,
    )


def _create_early_actions(ws: WorkingSet) -> None:
    """Create the actions that were requested while the status section was unpacked, in the order of the requests."""
    for task, rsc, node, detail in ws.early_actions:
        if task == "fence":
            fence_action(ws, node, None, True, node.fence_reason)
        elif rsc is None:
            continue
        elif task in ("stop", "may_stop"):
            stop_action(ws, rsc, node, task == "may_stop")
        elif task == "demote":
            demote_action(ws, rsc, node, False)
        elif task == "clear_failcount":
            clear_action = schedule_clear_fail_count(ws, rsc, node, detail)
            remote_node = ws.node_by_name.get(rsc.id)
            if ws.fencing_enabled and rsc.remote_reconnect_ms and remote_node is not None:
                order_actions(fence_action(ws, remote_node, None, True, None), clear_action, FIRST_IMPLIES_THEN)
        else:
            new_action(ws, rsc, detail, task, node, True)


def unpack_constraints(ws: WorkingSet) -> None:
    constraints = ws.cib.find("configuration/constraints")
    if constraints is None:
        return
    for element in constraints:
        tag = element.tag
        if tag == "rsc_location":
            unpack_location(ws, element)
        elif tag == "rsc_colocation":
            unpack_colocation(ws, element)
        elif tag == "rsc_order":
            unpack_order(ws, element)
        elif tag == "rsc_ticket":
            unpack_ticket(ws, element)
    unpack_update_preferences(ws)
    loops.warn_about_constraint_loops(ws)
    configuration.warn_about_invalid_values(ws)


def apply_node_criteria(ws: WorkingSet) -> None:
    """Apply everything that scores or bans nodes before resources are assigned."""
    apply_shutdown_locks(ws)
    apply_locations(ws)
    for rsc in ws.resources:
        apply_stickiness(ws, rsc)
    apply_migration_thresholds(ws)
    apply_futile_clone_bans(ws)
    ban_remotes_while_frozen(ws)
    for rsc in ws.resources:
        apply_exclusive_discovery(ws, rsc)


def assign_resources(ws: WorkingSet) -> None:
    """Assign every resource to a node, starting with the remote connections."""
    utilization.init_capacities(ws)
    if ws.placement_strategy != "default":
        _sort_resources(ws)
    if ws.have_remote_nodes:
        for rsc in ws.resources:
            if rsc.is_remote_connection:
                assign_resource(ws, rsc, rsc.partial_migration_target)
    for rsc in ws.resources:
        if not rsc.is_remote_connection:
            assign_resource(ws, rsc)
    utilization.record_capacities(ws, "Remaining")


def _sort_resources(ws: WorkingSet) -> None:
    """Sort the resources for utilization-based placement: by priority, then by score on the current node, then by the
    other scores.
    """
    node_order = sort_nodes(ws, [node.index for node in ws.nodes], None, None)

    def key(rsc: Resource) -> tuple[int, ...]:
        scores = add_colocated_scores(ws, rsc, None, None, None, 1.0, SELECT_THIS_WITH) or rsc.allowed_node_scores
        current_host: Node | None = current_node(rsc)
        if rsc.bundle is not None or rsc.clone is not None:  # The first node counts. A bundle's guests have no score.
            current_host = next((node for node in rsc.running_on if not (rsc.bundle and node.is_guest)), None)
        current_score = scores.get(current_host.index, -1_000_000) if current_host is not None else -1_000_000
        return (-rsc.priority, -current_score, *(-scores.get(index, -1_000_000) for index in node_order))

    ws.resources.sort(key=key)


def schedule_actions(ws: WorkingSet) -> None:
    run_deferred_parameter_checks(ws)
    if ws.enable_startup_probes or "doubted" in ws.stage_cache:
        schedule_probes(ws)
    if ws.stop_removed_resources:
        clear_removed_fail_counts(ws)
    for rsc in ws.resources:
        create_actions(ws, rsc)


# One entry per variant, in the order of `ResourceVariant`. Every stage dispatches on a resource's variant through this
# table. `apply_colocation_as_dependent` applies a colocation in which the resource is the dependent, and
# `apply_colocation_as_primary` one in which it is the primary.

VARIANT_METHODS[:] = [
    VariantMethods(  # primitive
        internal_constraints=add_primitive_constraints,
        assign=assign_primitive,
        apply_colocation_as_dependent=colocate_dependent_primitive,
        apply_colocation_as_primary=colocate_with_primitive,
        create_actions=create_primitive_actions,
        action_flags=primitive_flags,
        probe=probe_primitive,
    ),
    VariantMethods(  # group
        internal_constraints=add_group_constraints,
        assign=assign_group,
        apply_colocation_as_dependent=colocate_dependent_group,
        apply_colocation_as_primary=colocate_with_group,
        create_actions=create_group_actions,
        action_flags=group_flags,
        probe=probe_group,
    ),
    VariantMethods(  # clone
        internal_constraints=add_clone_constraints,
        assign=assign_clone,
        apply_colocation_as_dependent=ignore_colocation,
        apply_colocation_as_primary=colocate_with_clone,
        create_actions=create_clone_actions,
        action_flags=clone_flags,
        probe=probe_clone,
    ),
    VariantMethods(  # bundle
        internal_constraints=add_bundle_constraints,
        assign=assign_bundle,
        apply_colocation_as_dependent=ignore_colocation,
        apply_colocation_as_primary=colocate_with_bundle,
        create_actions=create_bundle_actions,
        action_flags=bundle_flags,
        probe=probe_bundle,
    ),
]
