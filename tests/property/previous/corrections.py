"""The explained differences from the previous scheduler. Any other is a fault."""

from __future__ import annotations

import re
from collections.abc import Callable
from copy import deepcopy
from functools import cached_property, partial
from itertools import product
from typing import NamedTuple
from unittest.mock import patch

from lxml import etree
from msgspec.structs import replace

from quorate.core.scheduler import policy, schedule, state
from quorate.core.scheduler.cluster import Role
from quorate.core.scheduler.order import collectives, fencing, in_flight, migrations, probe_waits
from quorate.core.scheduler.order.phases import work_of
from quorate.core.scheduler.output.scores import list_score_lines
from quorate.core.scheduler.placement import base, choice, promotion
from quorate.core.scheduler.revisions import retries
from quorate.core.scheduler.steps import routes
from quorate.core.scheduler.steps.terms import confirmation_task
from tests.campaigns.plan_checker import Violation, check_plan, parse_graph
from tests.machines.previous_scheduler import plan_with_previous
from tests.property.drawn.plans import PacemakerCrashError, run_pacemaker, without_live_marks
from tests.property.drawn.restatements import stop_above_cloned_groups
from tests.property.previous import node_corrections
from tests.property.previous.facts import Fact, find_changes, list_facts


class Comparison:
    """The plans of both schedulers for one input. The other judges are asked only when needed."""

    def __init__(self, cib: etree._Element, now: int) -> None:
        self.cib, self.now = cib, now
        self.result = schedule(cib, now)
        score_lines = list_score_lines(self.result.cluster, self.result.placement)
        self.facts = list_facts(self.result.graph, (line.text for line in score_lines))
        self.previous_graph, previous_scores = plan_with_previous(etree.tostring(cib), now)
        self.previous_facts = list_facts(self.previous_graph, previous_scores)
        self.changes = find_changes(self.previous_facts, self.facts)

    @cached_property
    def violations(self) -> set[Violation]:
        return set(check_plan(self.cib, self.now, self.result.graph).violations)

    @cached_property
    def previous_violations(self) -> set[Violation]:
        return set(check_plan(self.cib, self.now, self.previous_graph).violations)


class Correction(NamedTuple):
    name: str
    reason: str
    explain: Callable[[Comparison], set[Fact]]  # It returns the changes that the correction accounts for.


def _explain_by_checker(comparison: Comparison) -> set[Fact]:
    return comparison.changes if comparison.violations < comparison.previous_violations else set()


def _find_confirmed_changes(comparison: Comparison) -> set[Fact]:
    """Return the changes in which Pacemaker 3 sides with the present plan."""
    cib = without_live_marks(comparison.cib)
    cib.set("validate-with", "none")  # The corpus has older syntax than Pacemaker 3.0.0, and newer names of options.
    for option in cib.iterfind("configuration/crm_config/*/nvpair[@name]"):
        option.set("name", re.sub("^fencing-", "stonith-", option.get("name")))
    try:
        graph, scores = run_pacemaker(etree.tostring(cib), comparison.now)
    except PacemakerCrashError:
        return set()
    theirs = list_facts(parse_graph(graph), scores.splitlines())
    actions = {fact.subject for fact in theirs if fact.kind == "action"}

    def is_answered(fact: Fact) -> bool:
        if fact.kind == "order":
            return {fact.subject, fact.detail} <= actions
        return fact.subject in actions and fact.detail[0] != "." if fact.kind == "parameter" else fact.kind != "option"

    return set(filter(is_answered, comparison.changes)) - (theirs ^ comparison.facts)


def _explain_by_pacemaker(comparison: Comparison) -> set[Fact]:
    """A change must also occur without the live marks. Otherwise the loss of a deliberate difference would pass."""
    unmarked = Comparison(without_live_marks(comparison.cib), comparison.now)
    # Without the marks, a live cluster's containers restart. A new stop then shows as the loss of the start after it.
    final_stops = {
        Fact("action", re.sub("^start:(.+)_start_0@", r"stop:\1_stop_0@", fact.subject))
        for fact in unmarked.changes - unmarked.facts
        if fact.kind == "action" and fact.subject.startswith("start:")
    }
    return _find_confirmed_changes(comparison) & (unmarked.changes | (final_stops & unmarked.facts & comparison.facts))


def _find_stuck_actions(facts: set[Fact]) -> set[str]:
    """Return the actions in or behind a cycle."""
    waits = [fact for fact in facts if fact.kind == "order"]
    entangled = {fact.subject for fact in waits if fact.subject == fact.detail}
    return {fact.subject for fact in waits if fact.detail in entangled}


def _explain_opened_cycle(comparison: Comparison) -> set[Fact]:
    """Return the lost waits of the actions that a cycle kept from ever running, and that run now."""
    freed = _find_stuck_actions(comparison.previous_facts) - _find_stuck_actions(comparison.facts)
    return {fact for fact in comparison.changes - comparison.facts if fact.kind == "order" and fact.subject in freed}


def _explain_indirect_dependent(comparison: Comparison) -> set[Fact]:
    """Return the further orders that lead only through the stop of a notifying clone of which no instance can stop."""
    plan, graph = comparison.result.plan, comparison.result.graph
    keys = {
        step.key
        for step in plan.inputs
        if step.task == confirmation_task("stop")
        if not any(map(plan.is_taken, work_of(plan.steps, step.resource, "stop")))
    }
    synapses = tuple(synapse for synapse in graph.synapses if synapse.actions[0].key not in keys)
    return {fact for fact in comparison.facts - list_facts(replace(graph, synapses=synapses)) if fact.kind == "order"}


def _explain_by_rule(field: str, comparison: Comparison) -> set[Fact]:
    """Return the changes that vanish without a rule of the policy that the previous scheduler lacked."""
    with patch.object(policy, "QUORATE", replace(policy.QUORATE, **{field: False})):
        return comparison.changes - Comparison(comparison.cib, comparison.now).changes


def _explain_end_in_maintenance(comparison: Comparison) -> set[Fact]:
    with patch.object(state, "leave_guests_in_maintenance"):
        return comparison.changes - Comparison(comparison.cib, comparison.now).changes


def _explain_repeated_promotion(comparison: Comparison) -> set[Fact]:
    """Return the further orders that lead through the promotion of a bundled instance that was promoted before."""
    facts = comparison.facts
    promotions = [
        f"promote:{rsc.history_id}_promote_0@{node.name}"
        for rsc in comparison.result.placement.assignments
        if rsc.is_bundled and rsc.role is Role.PROMOTED
        for node in rsc.running_on
    ]
    return {
        fact
        for fact, promotion in product(comparison.changes & facts, promotions)
        if fact.kind == "order"
        and Fact("order", promotion, fact.detail) in facts
        and (fact.subject == promotion or Fact("order", fact.subject, promotion) in facts)
    }


def _explain_possible_copy(comparison: Comparison) -> set[Fact]:
    """Return the further stops on a node where only a broken migration suggests a copy."""
    cluster, copies = comparison.result.cluster, []
    for rsc in comparison.result.placement.assignments:
        copies += [(rsc, node.name) for node in rsc.running_on if rsc.role is Role.STOPPED]
    for rsc in cluster.all_resources:
        doomed = (op for op in rsc.operations if op.task == "migrate_to" and op.is_pending and op.node.unclean)
        copies += [(rsc, op.xml.get("migrate_target")) for op in doomed]
    stops = {f"stop:{rsc.history_id}_stop_0@{name}" for rsc, name in copies}
    return {fact for fact in comparison.changes & comparison.facts if fact.kind == "action" and fact.subject in stops}


def _explain_unstopped_remote(comparison: Comparison) -> set[Fact]:
    """Return the lost starts and monitors of what is still active on an unclean remote node that nothing fences."""
    cluster = comparison.result.cluster
    prefixes = tuple(
        f"{task}:{rsc.history_id}_{task}_"
        for node in cluster.nodes
        if node.is_remote and node.unclean and not cluster.fencing_enabled
        for rsc, task in product(node.running_resources, ("start", "monitor"))
    )
    lost = comparison.changes - comparison.facts
    return {fact for fact in lost if fact.kind == "action" and fact.subject.startswith(prefixes)}


def _explain_partial_promotion(comparison: Comparison) -> set[Fact]:
    """Return the further waits for a demotion in a cloned group whose last member is not promoted."""
    demotions = {
        f"demote:{rsc.history_id}_demote_0@{node.name}"
        for rsc in comparison.result.placement.assignments
        if rsc.top.promotable and rsc.parent is not rsc.top and rsc.parent.children[-1].role is not Role.PROMOTED
        for node in rsc.running_on
    }
    return {fact for fact in comparison.changes & comparison.facts if fact.kind == "order" and fact.detail in demotions}


def _explain_by_function(module: object, name: str, former_result: object, comparison: Comparison) -> set[Fact]:
    """Return the changes that vanish if a function always gives the answer that the previous scheduler assumed."""
    with patch.object(module, name, return_value=former_result):
        return comparison.changes - Comparison(comparison.cib, comparison.now).changes


def _explain_early_migration(comparison: Comparison) -> set[Fact]:
    """Return the further orders from a migration's wait for its target's unfencing, or for a partly stopped group."""
    facts, plan, waits = comparison.facts, comparison.result.plan, []
    for step in (step for step in plan.inputs if step.task == "migrate_to"):
        target, departure = step.meta["migrate_target"], f"migrate_to:{step.key}@{step.node.name}"
        waits.append((f"stonith:stonith-{target}-on@{target}", departure))
        for end in (first for first in plan.inputs[step] if first.task == "stopped"):
            stops = work_of(plan.steps, end.resource, "stop")
            if any(stop in plan.impossible for stop in stops):
                waits += [(f"stop:{stop.resource.history_id}_stop_0@{stop.node.name}", departure) for stop in stops]

    def leads_to(first: str, then: str) -> bool:
        return first == then or Fact("order", then, first) in facts

    return {
        fact
        for fact, (first, then) in product(comparison.changes & facts, waits)
        if fact.kind == "order" and all(map(leads_to, (fact.detail, first, then), (first, then, fact.subject)))
    }


def _explain_idle_scores(comparison: Comparison) -> set[Fact]:
    """Return the scores of a failed resource on a node that is fenced for it, and new bans from a removed node."""
    cluster = comparison.result.cluster
    subjects = {
        f"{rsc.id} allocation score on {failure.node.name}"
        for rsc in cluster.all_resources
        for failure in rsc.failures
        if failure.node.name in cluster.assumptions.fenced
    }
    bans = {
        Fact("score", f"{rsc.id} allocation score on {node.name}", "-INFINITY")
        for rsc, node in product(cluster.all_resources, cluster.nodes)
        if node.remote_resource is not None and node.remote_resource.removed
    }
    return {fact for fact in comparison.changes if fact.subject in subjects} | (bans & comparison.facts)


def _explain_idle_recheck(comparison: Comparison) -> set[Fact]:
    """Return the change of the recheck time, if the previous one was the timeout of a failure that blocks."""
    timeouts = {
        failure.last_change + rsc.failure_timeout_ms // 1000
        for rsc in comparison.result.cluster.all_resources
        if rsc.failure_timeout_ms and any(op.xml.get("on-fail") == "block" for op in rsc.configured_operations)
        for failure in rsc.failures
        if rsc.blocked and failure.last_change
    }
    is_idle = comparison.previous_graph.recheck_at in timeouts
    return {fact for fact in comparison.changes if fact.subject == "recheck_at" and is_idle}


def _explain_withdrawn_group(comparison: Comparison) -> set[Fact]:
    """Return the promotion scores of groups without a node, if only the node that the line names has changed."""
    placement, explained = comparison.result.placement, set()
    for group in placement.promotion_scores:
        lines = {fact for fact in comparison.changes if fact.subject == f"{group.id} promotion score"}
        if group.children and not placement.nodes_of(group) and len(lines) == 2:
            explained |= lines if len({fact.detail.split()[-1] for fact in lines}) == 1 else set()
    return explained


def _explain_lost_provider(comparison: Comparison) -> set[Fact]:
    """Return the changes that the previous scheduler makes too, if it is told to stop a clone whose primary stops."""
    cib = deepcopy(comparison.cib)
    stop_above_cloned_groups(comparison.result.cluster, cib)
    return comparison.changes - (Comparison(cib, comparison.now).previous_facts ^ comparison.facts)


def _explain_fenced_host(comparison: Comparison) -> set[Fact]:
    """Return the lost waits that led only through the implied fencing of a guest node whose host is fenced."""
    graph, cluster = comparison.previous_graph, comparison.result.cluster
    fencings = {
        action.node: action.id
        for synapse in graph.synapses
        for action in synapse.actions
        if action.operation == "stonith" and action.attributes.get("CRM_meta_stonith_action") != "on"
    }
    host_fencings = {}
    for guest in (node for node in cluster.nodes if node.is_guest and node.name in fencings):
        hosts = guest.remote_resource.container.running_on
        if hosts and all(host.name in fencings for host in hosts):
            host_fencings[fencings[guest.name]] = tuple(fencings[host.name] for host in hosts)
    synapses = tuple(
        replace(synapse, inputs=host_fencings.get(synapse.actions[0].id, synapse.inputs)) for synapse in graph.synapses
    )
    lost = comparison.changes - comparison.facts - list_facts(replace(graph, synapses=synapses))
    return {fact for fact in lost if fact.kind == "order"}


CORRECTIONS = (
    Correction("checker", "The previous plan breaks a rule that the present one keeps.", _explain_by_checker),
    Correction("pacemaker", "Pacemaker 3 agrees with the present plan on this point.", _explain_by_pacemaker),
    Correction(
        "stray-monitor",
        "A reconnected node gets only the monitors of what runs there.",
        node_corrections.explain_stray_monitor,
    ),
    Correction(
        "lost-connection",
        "No action is sent over a connection that is gone by then.",
        node_corrections.explain_lost_connection,
    ),
    Correction(
        "unmanaged-notification",
        "No action of an unmanaged instance is announced.",
        node_corrections.explain_unmanaged_notification,
    ),
    Correction(
        "named-cancellation",
        "Every cancellation names its monitor and the newest call.",
        node_corrections.explain_named_cancellation,
    ),
    Correction(
        "refreshed-member",
        "A group's stops wait for the probe of any refreshed member on their node.",
        node_corrections.explain_refreshed_member,
    ),
    Correction("locked-copy", "The end of a shutdown lock does not hide a copy.", node_corrections.explain_locked_copy),
    Correction("ended-monitor", "A stop leaves no monitor to cancel.", node_corrections.explain_ended_monitor),
    Correction("begun-stop", "A stop that has begun cannot wait for a fencing.", node_corrections.explain_begun_stop),
    Correction(
        "foreign-replica",
        "The node of another bundle is not announced as available.",
        node_corrections.explain_foreign_replica,
    ),
    Correction(
        "certain-stop", "A stop need not wait for a probe that cannot avert it.", node_corrections.explain_certain_stop
    ),
    Correction("opened-cycle", "Actions no longer wait for one another for ever.", _explain_opened_cycle),
    Correction(
        "indirect-dependent",
        "A notifying clone that cannot stop passes an order of stops on, as any other clone does.",
        _explain_indirect_dependent,
    ),
    Correction(
        "blocked-unfencing",
        "A blocked resource does not keep its node from being unfenced.",
        node_corrections.explain_blocked_unfencing,
    ),
    Correction(
        "idle-capacity",
        "No running service stops to make room for one that cannot start.",
        partial(_explain_by_rule, "idle_capacity"),
    ),
    Correction(
        "crossing-migration",
        "Guests that trade full nodes still wait for the other stops there.",
        partial(_explain_by_rule, "crossing_migration"),
    ),
    Correction(
        "blocked-restart",
        "A restart that cannot begin does not stop what is colocated with the resource.",
        partial(_explain_by_rule, "blocked_restart"),
    ),
    Correction(
        "awaited-collective",
        "An order with a minimum waits until a group or clone has started.",
        partial(_explain_by_rule, "awaited_collective"),
    ),
    Correction(
        "outdated-migration",
        "A wrong clock does not revive a migration that has been given up.",
        partial(_explain_by_rule, "outdated_migration"),
    ),
    Correction(
        "unconfirmed-exit",
        "A lost node is fenced even if it has the attribute `shutdown` or `terminate`.",
        partial(_explain_by_rule, "unconfirmed_exit"),
    ),
    Correction(
        "possible-copy",
        "A guest is stopped where a broken migration may have left it, unless it is to run there.",
        _explain_possible_copy,
    ),
    Correction(
        "unstopped-remote",
        "A service on a disconnected remote node does not start elsewhere without a stop or a fencing.",
        _explain_unstopped_remote,
    ),
    Correction("idle-recheck", "No plan is due at the timeout of a failure that cannot expire.", _explain_idle_recheck),
    Correction("withdrawn-group", "A cloned group that gets no node is shown as inactive.", _explain_withdrawn_group),
    Correction(
        "rebooted-target",
        "Nothing migrates to a guest node that is about to stop.",
        partial(_explain_by_function, migrations, "_is_rebooted", False),
    ),
    Correction(
        "early-migration",
        "A migration waits for its target's unfencing, and for the possible stops of a dependent group.",
        _explain_early_migration,
    ),
    Correction(
        "awaited-dependent",
        "Without quorum, a provider stops even if its dependent is on an absent node.",
        partial(_explain_by_function, routes, "_must_stop_services", False),
    ),
    Correction(
        "paused-monitor",
        "Maintenance cancels a monitor even if the resource's primary does not run.",
        node_corrections.explain_paused_monitor,
    ),
    Correction(
        "self-hosting",
        "A container is not placed on the node inside itself.",
        partial(_explain_by_function, choice, "_is_inside", False),
    ),
    Correction(
        "idle-score",
        "A failed resource is not pinned to a fenced node, and a ban from all nodes covers a removed one.",
        _explain_idle_scores,
    ),
    Correction(
        "frozen-move",
        "A frozen partition stops no service for a start that would be refused.",
        partial(_explain_by_function, base, "_must_stay", False),
    ),
    Correction(
        "refused-switchover",
        "No primary is demoted for a promotion that is refused for lack of protection.",
        partial(_explain_by_function, promotion, "_is_refused", False),
    ),
    Correction(
        "stalled-restart",
        "A restart above a clone waits for the fencing of its lost instance.",
        partial(_explain_by_function, fencing, "_find_stalled", set()),
    ),
    Correction(
        "serial-order",
        "A serialized operation in flight goes first.",
        partial(_explain_by_function, in_flight, "is_in_flight", False),
    ),
    Correction(
        "serial-instance",
        "In an ordered clone, the instance in flight goes first.",
        partial(_explain_by_function, collectives, "is_in_flight", False),
    ),
    Correction(
        "disruptive-retry",
        "A retry takes no service from a working node.",
        partial(_explain_by_function, retries, "_find_interrupted", set()),
    ),
    Correction(
        "unprobed-capacity",
        "Nothing takes the capacity that a refreshed resource may be using.",
        partial(_explain_by_function, probe_waits, "_pair_capacity_users", ()),
    ),
    Correction(
        "blocked-instance",
        "No instance starts beside a blocked one if that would exceed clone-node-max.",
        partial(_explain_by_rule, "blocked_instance"),
    ),
    Correction(
        "scattered-group",
        "The members of a cloned group obey clone-node-max even if they are not colocated.",
        partial(_explain_by_rule, "scattered_group"),
    ),
    Correction(
        "avoided-instances",
        "An instance that avoids a clone or bundle does not move from one of its instances to the next.",
        partial(_explain_by_rule, "avoided_instances"),
    ),
    Correction(
        "required-role",
        "Nothing starts against a mandatory colocation with a role of a bundle.",
        partial(_explain_by_rule, "required_role"),
    ),
    Correction(
        "unmanaged-rival",
        "Nothing enters a node on which an unmanaged part of its rival runs.",
        partial(_explain_by_rule, "unmanaged_rival"),
    ),
    Correction(
        "needless-restart",
        "An anonymous instance is not replaced by a new one on the same node.",
        partial(_explain_by_rule, "needless_restart"),
    ),
    Correction(
        "notifying-bundle",
        "An order waits for a bundle's work even if the bundle itself has notify.",
        partial(_explain_by_rule, "notifying_bundle"),
    ),
    Correction(
        "optional-cycle",
        "An optional order is given up where its wait would never end.",
        partial(_explain_by_rule, "optional_cycle"),
    ),
    Correction(
        "end-in-maintenance",
        "A guest is left alone while it migrates to a node in maintenance.",
        _explain_end_in_maintenance,
    ),
    Correction(
        "fencing-deadlock",
        "No stop waits for a guest node's fencing that waits for this stop.",
        partial(_explain_by_rule, "fencing_deadlock"),
    ),
    Correction(
        "repeated-promotion",
        "A promotion in a bundle waits after a restart as at first. It used to ignore optional and asymmetric orders.",
        _explain_repeated_promotion,
    ),
    Correction(
        "partial-promotion",
        "A clone waits for the demotion of a partly promoted group. It used to promote another instance beside it.",
        _explain_partial_promotion,
    ),
    Correction(
        "lost-provider",
        "Without quorum, a promotable clone stops with the cloned group that it must run with.",
        _explain_lost_provider,
    ),
    Correction(
        "fenced-host",
        "The fencing of its host settles a guest node, so nothing waits for the other replicas of its bundle.",
        _explain_fenced_host,
    ),
)


def explain_changes(comparison: Comparison) -> tuple[list[str], set[Fact]]:
    """Return the names of the corrections that apply, and the changes that none of them explains."""
    names, unexplained = [], set(comparison.changes)
    for correction in CORRECTIONS:
        if unexplained and (explained := correction.explain(comparison) & unexplained):
            names.append(correction.name)
            unexplained -= explained
    return names, unexplained
