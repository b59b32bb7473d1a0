"""Predicates that recognize the single steps and orderings in which quorate deviates from Pacemaker on purpose."""

from __future__ import annotations

from lxml import etree

from quorate.campaigns.plan_checker import Dependency, Role, read_configuration
from quorate.campaigns.plan_checker.configuration import reachable_ids
from quorate.core.scheduler.working_set import Resource
from tests.property.drawn.plans import ABSENT, Case, Deviation, Plan, Step

_NOTIFIED_TASKS = {"running": "start", "stopped": "stop", "promoted": "promote", "demoted": "demote"}


def _list_instances(case: Case, step: Step) -> list[Resource]:
    return [rsc for rsc in case.ws.all_resources if step.resource in (rsc.id, rsc.id.partition(":")[0])]


def _find_top(case: Case, step: Step) -> Resource | None:
    return next((rsc.top_with_bundle for rsc in _list_instances(case, step)), None)


def _list_records(case: Case, step: Step, condition: str) -> list[etree._Element]:
    return case.ws.cib.xpath(f"status/*[@uname='{step.node}']//lrm_resource[@id='{step.resource}']/*[{condition}]")


def _is_pending(case: Case, step: Step) -> bool:
    return bool(_list_records(case, step, f"@op-status='-1' and @operation='{step.task}'"))


def _list_subjects(case: Case, plan: Plan, step: Step) -> list[Step]:
    """Return the steps of a plan that a notification is about. Any other step is its own subject."""
    if step.task != "notify":
        return [step]
    word, top = step.detail.split()[1], _find_top(case, step)
    return [other for other in plan if other.task == _NOTIFIED_TASKS.get(word, word) and _find_top(case, other) is top]


def _list_needs(case: Case, resource: str) -> list[Dependency]:
    return read_configuration(case.ws.cib, case.ws.now).needs[resource]


def _list_providers(case: Case, resources: list[str]) -> list[str]:
    """Return the resources, and all that mandatory orders put beneath them."""
    return reachable_ids(
        resources, lambda name: [first for need in _list_needs(case, name) for first in need.providers]
    )


def _has_steps(plan: Plan, resource: str, node: str, *tasks: str) -> bool:
    return all(Step(resource, task, node) in plan for task in tasks)


def _is_provider_restarted(case: Case, step: Step) -> bool:
    """Return whether something restarts that the step's resource needs. Of a clone, only the local instance counts,
    unless the dependent is a clone that is not interleaved.
    """
    resources = read_configuration(case.ws.cib, case.ws.now).resources
    for need in _list_needs(case, step.resource):
        tasks = ("demote", "promote") if need.provider_role is Role.PROMOTED else ("stop", "start")
        for provider in need.providers:
            is_local = need.is_local or resources[provider].clone and not resources[step.resource].clone
            nodes = [step.node] if is_local else case.ws.node_by_name
            if any(_has_steps(case.ours, provider, node, *tasks) for node in nodes):
                return True
    return False


def is_restart_of_dependent(case: Case, deviation: Deviation) -> bool:
    return deviation.kind == "extra" and any(
        _has_steps(case.ours, step.resource, step.node, "stop", "start")
        and not _has_steps(case.theirs, step.resource, step.node, "stop")
        and _is_provider_restarted(case, step)
        for step in _list_subjects(case, case.ours, deviation.step)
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


def is_beneath_blocked(case: Case, deviation: Deviation) -> bool:
    """Accept the lack of a stop beneath a resource whose own stop has failed, and of what would follow it."""
    providers = _list_providers(case, [rsc.history_id for rsc in case.ws.all_resources if rsc.blocked and rsc.failed])
    if deviation.kind != "missing":
        return False
    steps = (*_list_subjects(case, case.theirs, deviation.step), *case.theirs[deviation.step])
    return any(step.task == "stop" and step.resource in providers and step not in case.ours for step in steps)


def is_rest_of_migration(case: Case, deviation: Deviation) -> bool:
    step = deviation.step
    migration = case.ws.begun_migrations.get(step.resource)
    steps = [(task, node.name) for task, node in migration.remaining_steps] if migration else []
    return deviation.kind == "extra" and (step.task, step.node) in steps


def is_in_flight(case: Case, deviation: Deviation) -> bool:
    step = deviation.step
    pending = [_is_pending(case, subject) for subject in _list_subjects(case, case.ours, step)]
    if deviation.kind == "missing":
        return step.detail.startswith("pre ") and bool(pending) and all(pending)
    return any(pending) and not step.detail.startswith("pre ")


def is_held_promotion(case: Case, deviation: Deviation) -> bool:
    """Accept the lack of a promotion while a node joins, of its announcement, and of what Pacemaker orders after it."""
    if deviation.kind != "missing" or not any(node.pending for node in case.ws.nodes):
        return False
    steps = (*_list_subjects(case, case.theirs, deviation.step), *case.theirs[deviation.step])
    return any(step.task == "promote" and step not in case.ours for step in steps)


def is_restart_before_fencing(case: Case, deviation: Deviation) -> bool:
    step, first = deviation.step, deviation.first
    if first is None or first.task != "stonith" or step.task not in ("start", "promote"):
        return False
    nodes = {node.name for rsc in _list_instances(case, step) for node in rsc.running_on}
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


def is_behind_impossible_stop(case: Case, deviation: Deviation) -> bool:
    """Accept a step that Pacemaker plans too, but never begins, because a node cannot be fenced or a stop is blocked."""
    ws = case.ws
    cannot_fence = not ws.has_quorum and any(node.unclean for node in ws.nodes)
    return deviation.first == ABSENT and (cannot_fence or any(rsc.blocked for rsc in ws.all_resources))


def is_empty_notification(case: Case, deviation: Deviation) -> bool:
    """Accept the lack of a notification about no action. A fencing implies stops, which are no steps."""
    step = deviation.step
    if (deviation.kind, step.task) != ("missing", "notify") or any(other.task == "stonith" for other in case.ours):
        return False
    return not _list_subjects(case, case.ours, step) and not _list_subjects(case, case.theirs, step)
