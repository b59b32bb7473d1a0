"""Predicates that recognize the single steps and orderings in which quorate deviates from Pacemaker on purpose."""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler.cluster import QuorumPolicy, Requires, Resource
from quorate.core.scheduler.constraints.inheritance import as_dependent
from quorate.core.scheduler.placement.following import is_pairwise
from tests.campaigns.plan_checker import Dependency, Role, read_configuration
from tests.campaigns.plan_checker.configuration import reachable_ids
from tests.property.drawn.plans import ABSENT, Case, Deviation, Plan, Step, graph_of_pacemaker, plan_with_pacemaker

_NOTIFICATIONS_WHILE_DOWN = ("post stopped", "post stonith", "pre start")
_INSTANCE_NUMBERS = "*/action_set/*[primitive/@id=$resource][@on_node=$node]/attributes/@CRM_meta_clone"
_NOTIFIED_TASKS = {"running": "start", "stopped": "stop", "promoted": "promote", "demoted": "demote"}


def _list_instances(case: Case, step: Step) -> list[Resource]:
    return [rsc for rsc in case.cluster.all_resources if step.resource in (rsc.id, rsc.id.partition(":")[0])]


def _list_hosts(case: Case, step: Step) -> set[str]:
    return {node.name for rsc in _list_instances(case, step) for node in rsc.running_on}


def _find_top(case: Case, step: Step) -> Resource | None:
    return next((rsc.top_with_bundle for rsc in _list_instances(case, step)), None)


def _list_records(case: Case, step: Step, condition: str) -> list[etree._Element]:
    return case.cluster.cib.xpath(f"status/*[@uname='{step.node}']//lrm_resource[@id='{step.resource}']/*[{condition}]")


def _is_pending(case: Case, step: Step) -> bool:
    return bool(_list_records(case, step, f"@op-status='-1' and @operation='{step.task}'"))


def _list_subjects(case: Case, plan: Plan, step: Step) -> list[Step]:
    """Return the steps of a plan that a notification is about. Any other step is its own subject."""
    if step.task != "notify":
        return [step]
    word, top = step.detail.split()[1], _find_top(case, step)
    return [other for other in plan if other.task == _NOTIFIED_TASKS.get(word, word) and _find_top(case, other) is top]


def _list_needs(case: Case, resource: str) -> list[Dependency]:
    return read_configuration(case.cluster.cib, case.cluster.now).needs[resource]


def _list_providers(case: Case, resources: list[str]) -> list[str]:
    """Return the resources, and all that mandatory orders put beneath them."""
    return reachable_ids(
        resources, lambda name: [first for need in _list_needs(case, name) for first in need.providers]
    )


def _has_steps(plan: Plan, resource: str, node: str, *tasks: str) -> bool:
    return all(Step(resource, task, node) in plan for task in tasks)


def _is_restarted(case: Case, stop: Step, task: str) -> bool:
    """Return whether quorate plans the stop or demotion, and `task` after it on that node, even if that is blocked."""
    actions = (action for rsc in _list_instances(case, stop) for action in case.result.plan.steps.of(rsc, task))
    return stop in case.ours and any(action.node and action.node.name == stop.node for action in actions)


def _is_provider_restarted(case: Case, step: Step) -> bool:
    """Return whether something restarts, or is still starting, that the step's resource needs. Of a clone, only the local instance counts,
    unless the dependent is a clone that is not interleaved.
    """
    resources = read_configuration(case.cluster.cib, case.cluster.now).resources
    for need in _list_needs(case, step.resource):
        undoing_task, task = ("demote", "promote") if need.provider_role is Role.PROMOTED else ("stop", "start")
        for provider in need.providers:
            is_local = need.is_local or resources[provider].clone and not resources[step.resource].clone
            nodes = [step.node] if is_local else case.cluster.node_by_name
            if any(_is_restarted(case, Step(provider, undoing_task, node), task) for node in nodes):
                return True
            if any(_is_pending(case, Step(provider, task, node)) for node in nodes):
                return True
    return False


def is_restart_of_dependent(case: Case, deviation: Deviation) -> bool:
    """Accept a further restart above a provider that restarts. An instance gets no notification while it is down."""
    is_missed_notification = deviation.kind == "missing" and deviation.step.detail in _NOTIFICATIONS_WHILE_DOWN
    return (deviation.kind == "extra" or is_missed_notification) and any(
        _has_steps(case.ours, step.resource, step.node, "stop", "start")
        and not _has_steps(case.theirs, step.resource, step.node, "stop")
        and _is_provider_restarted(case, step)
        for step in ([deviation.step] if is_missed_notification else _list_subjects(case, case.ours, deviation.step))
    )


def is_promotion_after_restart(case: Case, deviation: Deviation) -> bool:
    return deviation.kind == "extra" and any(
        step.task in ("promote", "monitor")
        and _has_steps(case.theirs, step.resource, step.node, "demote")
        and _has_steps(case.ours, step.resource, step.node, "demote", "stop", "start", "promote")
        for step in _list_subjects(case, case.ours, deviation.step)
    )


def is_migration_deadlock(case: Case, deviation: Deviation) -> bool:
    return deviation.step == deviation.first and any(
        step.task.startswith("migrate_") and step in earlier_steps for step, earlier_steps in case.theirs.items()
    )


def is_fencing_deadlock(case: Case, deviation: Deviation) -> bool:
    """Accept that a step can begin, if Pacemaker's cycle holds up the stop of a fenced guest node's container."""
    fenced = [fencing.node for fencing in case.result.plan.taken(None, "stonith")]
    containers = {node.remote_resource.container.id for node in fenced if node.is_guest}
    return deviation.step == deviation.first and any(
        step.task == "stop" and step.resource in containers and step in earlier_steps
        for step, earlier_steps in case.theirs.items()
    )


def is_beneath_blocked(case: Case, deviation: Deviation) -> bool:
    """Accept the lack of a stop beneath a resource whose own stop has failed, and of what prepares or follows it."""
    is_notified_instead = deviation.kind == "extra" and deviation.step.detail in _NOTIFICATIONS_WHILE_DOWN
    if deviation.kind != "missing" and not is_notified_instead:
        return False
    blocked = [rsc for rsc in case.cluster.all_resources if rsc.blocked and rsc.failed]
    providers = _list_providers(case, [rsc.history_id for rsc in blocked])
    nodes = {node.name for rsc in blocked for node in rsc.running_on}
    omitted = case.theirs.keys() - case.ours.keys()
    withheld = {step for step in omitted if step.task == "stop" and step.resource in providers and step.node in nodes}
    withheld |= {first for step in withheld for first in case.theirs[step] & omitted}
    held = {step.resource for step in withheld}
    withheld |= {step for step in omitted if step.task == "stop" and held & set(_list_providers(case, [step.resource]))}
    if is_notified_instead:
        return deviation.step._replace(task="stop", detail="") in withheld
    steps = (deviation.step, *_list_subjects(case, case.theirs, deviation.step))
    return any(step in withheld or withheld & case.theirs[step] for step in steps)


def is_start_on_kept_provider(case: Case, deviation: Deviation) -> bool:
    """Accept a start above a provider that runs on only because a blocked resource on that node needs it."""
    step = deviation.step
    start = Step(step.resource, "start", step.node)
    if deviation.kind != "extra" or step.task not in ("start", "monitor") or start not in case.ours:
        return False
    providers = _list_providers(case, [step.resource])
    kept = (case.cluster.resource_by_id[name] for name in case.result.restrictions.kept)
    return any(rsc.history_id in providers and node.name == step.node for rsc in kept for node in rsc.running_on)


def is_start_in_freed_room(case: Case, deviation: Deviation) -> bool:
    """Accept a start in the room that Pacemaker gives to a guest which quorate starts on a kept provider instead."""
    step = deviation.step
    if deviation.kind != "extra" or step.task not in ("start", "monitor"):
        return False
    guests = [rsc.id for rsc in case.cluster.resources if rsc.utilization]
    return step.resource in guests and any(
        other._replace(node=step.node) in case.theirs and is_start_on_kept_provider(case, Deviation("extra", other))
        for other in case.ours
        if other.task == "start" and other.resource in guests and other.node != step.node
    )


def is_rest_of_migration(case: Case, deviation: Deviation) -> bool:
    step = deviation.step
    migration = case.cluster.begun_migrations.get(step.resource)
    steps = [(task, node.name) for task, node in migration.remaining_steps] if migration else []
    return deviation.kind == "extra" and (step.task, step.node) in steps


def is_in_flight(case: Case, deviation: Deviation) -> bool:
    """Accept an action in flight and its post-notification, and the lack of its pre-notification. An instance that is
    still starting is not notified of what precedes the starts.
    """
    step = deviation.step
    pending = [_is_pending(case, subject) for subject in _list_subjects(case, case.ours, step)]
    if deviation.kind != "missing":
        return any(pending) and not step.detail.startswith("pre ")
    if step.task in ("start", "monitor") and not case.cluster.has_quorum:  # The start ends, although no plan adopts it.
        return _is_pending(case, step._replace(task="start"))
    if step.task == "probe":  # Nothing runs yet in a container that is still starting.
        connection = case.cluster.node_by_name[step.node].remote_resource
        container = connection and connection.container
        return bool(container) and any(
            _is_pending(case, Step(container.id, "start", node.name)) for node in case.cluster.nodes
        )
    if step.task == "notify" and _is_pending(case, step._replace(task="start")):
        return step.detail not in ("post running", "pre promote", "post promoted")
    return step.detail.startswith("pre ") and bool(pending) and all(pending)


def is_effect_of_stop_in_flight(case: Case, deviation: Deviation) -> bool:
    """Accept what `require_stops_in_flight` cannot express.

    A demoted instance is promoted again, and a stopped one is not notified. For outdated parameters Pacemaker also
    clears the fail count, and does not restart the resource in a frozen partition, or as part of a bundle. The edited
    history has no monitors, so a cancellation is compared with Pacemaker's plan for the original input.
    """
    step = deviation.step
    if deviation.kind == "extra" and any(
        subject.task == "promote" and _is_pending(case, subject._replace(task="demote"))
        for subject in _list_subjects(case, case.ours, step)
    ):
        return True
    if not _is_pending(case, step._replace(task="stop")):
        return False
    if deviation.kind == "missing":
        return step.task == "clear_failcount" or step.detail in _NOTIFICATIONS_WHILE_DOWN
    if (deviation.kind, step.task) == ("extra", "cancel"):
        return step in plan_with_pacemaker(case.cluster.cib)
    is_frozen = not case.cluster.has_quorum and case.cluster.quorum_policy is QuorumPolicy.FREEZE
    is_bundled = any(rsc.is_bundled for rsc in _list_instances(case, step))
    return (is_frozen or is_bundled) and deviation.kind == "extra" and step.task in ("start", "monitor")


def is_stop_of_possible_arrival(case: Case, deviation: Deviation) -> bool:
    """Accept a stop on the target of a migration in flight, after the fencing of its source or without quorum."""
    step = deviation.step
    if not case.cluster.has_quorum:  # The guest then starts nowhere.
        is_arriving = bool(case.cluster.cib.xpath(f"status//lrm_resource[@id='{step.resource}'][@arriving-from]"))
        return is_arriving and deviation.kind == ("extra" if step.task == "stop" else "missing")
    return (deviation.kind, step.task) == ("extra", "stop") and any(
        _list_records(case, step._replace(node=first.node), f"@op-status='-1' and @migrate_target='{step.node}'")
        for first in case.ours[step]
        if first.task == "stonith"
    )


def is_needless_restart(case: Case, deviation: Deviation) -> bool:
    """Accept the lack of a restart above a bundle, or a clone with an unplaced instance, if no provider restarts."""
    causes = {
        rsc.id.partition(":")[0]
        for rsc in case.cluster.all_resources
        if rsc.top_with_bundle.bundle or (rsc.top.clone and case.assigned_node(rsc) is None)
    }
    return deviation.kind == "missing" and any(
        _has_steps(case.theirs, step.resource, step.node, "stop", "start")
        and not _has_steps(case.ours, step.resource, step.node, "stop")
        and not any(rsc.failed for rsc in _list_instances(case, step))
        and causes.intersection(_list_providers(case, [step.resource])) - {step.resource}
        and not _is_provider_restarted(case, step)
        for step in _list_subjects(case, case.theirs, deviation.step)
    )


def is_exchange_of_instances(case: Case, deviation: Deviation) -> bool:
    """Accept that a healthy anonymous instance keeps running, where Pacemaker starts a new one on its node instead."""
    graph = graph_of_pacemaker(case.cluster.cib)
    return deviation.kind == "missing" and any(
        _has_steps(case.theirs, step.resource, step.node, "stop", "start")
        and not any(rsc.failed for rsc in _list_instances(case, step))
        and len(set(graph.xpath(_INSTANCE_NUMBERS, resource=step.resource, node=step.node))) > 1
        for step in _list_subjects(case, case.theirs, deviation.step)
    )


def is_start_beyond_node_limit(case: Case, deviation: Deviation) -> bool:
    """Accept the lack of a start on a node that is full if its blocked instance of the same clone counts."""
    step, top = deviation.step, _find_top(case, deviation.step)
    if deviation.kind != "missing" or top is None or top.clone is None or not top.unique:
        return False
    siblings = [rsc for rsc in top.children if any(node.name == step.node for node in rsc.running_on)]
    is_full = len(siblings) >= top.clone.clone_node_max and any(rsc.blocked for rsc in siblings)
    return is_full and step.task in ("start", "monitor") and step.node not in _list_hosts(case, step)


def is_held_promotion(case: Case, deviation: Deviation) -> bool:
    """Accept the lack of a promotion while a node joins, of its announcement, and of what Pacemaker orders after it."""
    if deviation.kind != "missing" or not any(node.pending for node in case.cluster.nodes):
        return False
    steps = (*_list_subjects(case, case.theirs, deviation.step), *case.theirs[deviation.step])
    return any(step.task == "promote" and step not in case.ours for step in steps)


def is_move_during_join(case: Case, deviation: Deviation) -> bool:
    """Accept the start that ends the move of a cloned group while a node joins, if Pacemaker plans only the stop."""
    step = deviation.step
    is_joining = any(node.pending for node in case.cluster.nodes)
    if deviation.kind != "extra" or step.task not in ("start", "monitor") or not is_joining:
        return False
    return any(
        source.name != step.node and _has_steps(case.theirs, step.resource, source.name, "stop")
        for rsc in _list_instances(case, step)
        if rsc.top.clone
        and rsc.parent is not rsc.top
        and case.assigned_node(rsc) is case.cluster.node_by_name[step.node]
        for source in rsc.running_on
    )


def is_restart_before_fencing(case: Case, deviation: Deviation) -> bool:
    step, first = deviation.step, deviation.first
    if first is None or first.task != "stonith" or step.task not in ("start", "promote"):
        return False
    nodes = _list_hosts(case, step)
    return step.node in nodes and first.node not in nodes


def is_device_cleanup(case: Case, deviation: Deviation) -> bool:
    step = deviation.step
    return (deviation.kind, step.task) == ("extra", "clear_failcount") and bool(
        _list_records(case, step, "../@class='stonith' and @operation='start' and @rc-code='1'")
    )


def is_early_connection_probe(case: Case, deviation: Deviation) -> bool:
    step = deviation.step
    is_connection = any(rsc.is_remote_connection for rsc in _list_instances(case, step))
    return deviation.kind != "missing" and step.task == "probe" and is_connection


def is_behind_absent_action(case: Case, deviation: Deviation) -> bool:
    """Accept a step that Pacemaker plans too, but never begins, because its graph lacks one of the inputs."""
    return deviation.first == ABSENT


def is_empty_notification(case: Case, deviation: Deviation) -> bool:
    """Accept the lack of a notification to no instance, or about no action. A fencing implies stops."""
    step = deviation.step
    if (deviation.kind, step.task) != ("missing", "notify"):
        return False
    if step.node not in _list_hosts(case, step) and not _has_steps(case.theirs, step.resource, step.node, "start"):
        return True
    return not _list_subjects(case, case.theirs, step) and not any(other.task == "stonith" for other in case.theirs)


def is_early_notice_of_fencing(case: Case, deviation: Deviation) -> bool:
    """Accept that an instance which has no node, and stops in both plans, gets no notification after a fencing."""
    step = deviation.step
    if (deviation.kind, step.task, step.detail) != ("missing", "notify", "post stonith"):
        return False
    local = [rsc for rsc in _list_instances(case, step) if any(node.name == step.node for node in rsc.running_on)]
    is_stopped = all(_has_steps(plan, step.resource, step.node, "stop") for plan in (case.ours, case.theirs))
    return is_stopped and all(case.assigned_node(rsc) is None for rsc in local)


def is_needless_wait(case: Case, deviation: Deviation) -> bool:
    """Accept that a step does not wait for a start on another node, which only an unplaced instance above it needs.

    The same goes for the notifications about such starts.
    """
    step, first = deviation.step, deviation.first
    if first is not None and first.detail == "post running":
        starts = _list_subjects(case, case.theirs, first)
        return bool(starts) and all(is_needless_wait(case, deviation._replace(first=start)) for start in starts)
    if first is None or first.task != "start" or first.node == step.node:
        return False
    orderings = read_configuration(case.cluster.cib, case.cluster.now).constraints.orderings
    earlier = [name for ordering in orderings if step.resource in ordering.then for name in ordering.first]
    return any(
        need.is_local and first.resource in need.providers and not _has_steps(case.theirs, name, first.node, "start")
        for name in _list_providers(case, [step.resource, *earlier])
        if any(case.assigned_node(rsc) is None for rsc in _list_instances(case, first._replace(resource=name)))
        for need in _list_needs(case, name)
    )


def is_certain_stop(case: Case, deviation: Deviation) -> bool:
    """Accept that a stop for a standby or a lost quorum does not wait for the probe of a provider on another node."""
    step, first = deviation.step, deviation.first
    if first is None or (first.task, step.task) != ("probe", "stop") or first.node == step.node:
        return False
    is_provider = first.resource != step.resource and first.resource in _list_providers(case, [step.resource])
    node = case.cluster.node_by_name[step.node]
    lacks_quorum = not case.cluster.has_quorum and case.cluster.quorum_policy is QuorumPolicy.STOP
    needs_quorum = all(rsc.requires >= Requires.QUORUM for rsc in _list_instances(case, step))
    return is_provider and ((lacks_quorum and needs_quorum) or (node.standby and not node.pending))


def is_stop_without_promotion(case: Case, deviation: Deviation) -> bool:
    """Accept a stop above a promotion that ends, and that no instance takes over."""
    step = deviation.step
    needs = [need for name in _list_providers(case, [step.resource]) for need in _list_needs(case, name)]
    promotables = {name for need in needs if need.provider_role is Role.PROMOTED for name in need.providers}
    role_changes = {other.task for other in case.ours if other.resource in promotables} & {"promote", "demote"}
    is_restarted = any((other.resource, other.task) == (step.resource, "start") for other in case.ours)
    return (deviation.kind, step.task) == ("extra", "stop") and role_changes == {"demote"} and not is_restarted


def is_other_instance_order(case: Case, deviation: Deviation) -> bool:
    """Accept that two instances of an ordered anonymous clone take their turns the other way round."""
    step, first, top = deviation.step, deviation.first, _find_top(case, deviation.step)
    if first is None or top is None or top.clone is None or not top.clone.ordered or top.unique:
        return False
    is_sibling = _find_top(case, first) is top and first.task == step.task and first.node != step.node
    return is_sibling and step in case.ours[first]


def is_collective_on_bundle_node(case: Case, deviation: Deviation) -> bool:
    """Accept other steps for a group or clone that a location rule has put on a bundle's node."""
    top = _find_top(case, deviation.step)
    if top is None or top.bundle is not None or not top.children:
        return False
    return any(node.is_bundle_node for node in case.result.placement.nodes_of(top))


def is_stop_without_provider(case: Case, deviation: Deviation) -> bool:
    """Accept a stop above a provider that Pacemaker too stops on all its nodes, and starts nowhere."""
    step = deviation.step
    started = {other.resource for other in case.theirs if other.task in ("start", "migrate_from")}
    return (deviation.kind, step.task) == ("extra", "stop") and any(
        hosts and all(_has_steps(case.theirs, name, node, "stop") for node in hosts)
        for name in set(_list_providers(case, [step.resource])) - started - {step.resource}
        for hosts in [_list_hosts(case, step._replace(resource=name))]
    )


def is_cancellation_without_quorum(case: Case, deviation: Deviation) -> bool:
    """Accept a cancellation that Pacemaker plans too, and has dropped only for `stop_above_cloned_groups`."""
    is_demoting = not case.cluster.has_quorum and case.cluster.quorum_policy is QuorumPolicy.DEMOTE
    is_cancellation = (deviation.kind, deviation.step.task) == ("extra", "cancel")
    return is_demoting and is_cancellation and deviation.step in plan_with_pacemaker(case.cluster.cib)


def is_in_colocation_cycle(case: Case, deviation: Deviation) -> bool:
    """Accept other steps for a resource that is colocated with itself by way of others."""

    def list_primaries(name: str) -> list[str]:
        colocations = as_dependent(case.result.constraints, case.cluster.resource_by_id[name])
        return [colocation.primary.top_with_bundle.id for colocation in colocations]

    top = _find_top(case, deviation.step)
    return (
        deviation.kind != "unordered"
        and top is not None
        and top.id in reachable_ids(list_primaries(top.id), list_primaries)
    )


def is_skipped_step(case: Case, deviation: Deviation) -> bool:
    """Accept the start that Pacemaker omits before a promotion, and the demotion that it omits before a stop."""
    step = deviation.step
    is_running = step.node in _list_hosts(case, step)
    following_task = {("start", False): "promote", ("demote", True): "stop"}.get((step.task, is_running))
    return deviation.kind == "extra" and Step(step.resource, following_task, step.node) in case.theirs


def is_move_to_next_rival(case: Case, deviation: Deviation) -> bool:
    """Accept that an interleaved instance does not move between two nodes of a collective that it prefers to avoid."""
    return deviation.kind == "missing" and any(
        tie.score < 0
        and is_pairwise(tie)
        and deviation.step.node in (node.name for node in case.result.placement.nodes_of(tie.primary))
        and set(case.result.placement.nodes_of(tie.dependent)) == set(tie.dependent.running_on)
        for rsc in _list_instances(case, deviation.step)
        for tie in as_dependent(case.result.constraints, rsc.top)
    )
