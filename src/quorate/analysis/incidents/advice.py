"""The lines `Now:` and `Next:` of the report on an incident.

The record says what happened. Why a service is still down, and what is left to do, depends on the present state.
The commands are those of the health summary (`diagnosis/doctor/advice.py`). This module adds where to look.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.core.scheduler import Cluster, schedule, unpack
from quorate.core.scheduler.cluster import Resource, Role
from quorate.core.scheduler.conditions import format_retry
from quorate.core.scheduler.outcome import primitives
from quorate.diagnosis.doctor import HealthStatement, summarize_health
from quorate.diagnosis.doctor.advice import (
    advise_device_repair,
    advise_longer_timeout,
    advise_unblocking,
    format_cleanup,
)
from quorate.diagnosis.doctor.findings import AdviceKind
from quorate.model.cib import Cib
from quorate.model.cib.failure_digests import without_failure_digests
from quorate.model.cib.health import list_unhealthy
from quorate.model.ids import MILLISECOND
from quorate.model.incident_text.losses import advise_inquiry
from quorate.model.incident_text.steps import pending_actions
from quorate.model.incident_text.summary import format_duration, format_names, leading_change, root_fact
from quorate.model.incidents import Fact, FactKind, Incident, IncidentCause, primitive_name
from quorate.model.incidents.incident_reasons import list_started_resources
from quorate.model.messages.protocol import StatusReply, WaitReason
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words, message_or_fallback, problem_and_remedy
from quorate.tools.explain import causes
from quorate.tools.explain.text import format_cause

_WRONG_MACHINE_STEP = (
    "a node was lost while it fenced another, so the device may control the wrong machine: compare the addresses and "
    "plugs of the fence devices"
)
_UNDO_STEP = "if the change was a mistake, undo it (`quorate history` shows it)"
# What to fix, by the code of a fact that the node has observed.
_FIXES = {
    "failures.full": "free some space in {point}",
    "failures.no-inodes": "delete some files in {point}",
    "failures.read-only": "find out why {point} is read-only",
    "failures.file-system-failed": "check the disk and the file system of {point}",
    "failures.port-in-use": "free port {port}, which {name} uses,",
    "failures.out-of-memory": "check the memory and its limits",
}
# The points about settings that can keep a service down without any incident.
_FORGOTTEN_SETTING_CODES = ("stopped-all", "unwatched", "unmanaged", "in-part", "none-wanted")
# `_format_repair` gives this advice, with the nodes and logs that the incident knows.
_REPAIR_KINDS = (AdviceKind.CLEAN_UP, AdviceKind.REPAIR_STANDBY, AdviceKind.RAISE_AND_RETRY)


def format_advice(incident: Incident, status: StatusReply, now_ns: int, local_time: int) -> Iterator[str]:
    """Yield the two lines. `status` includes the CIB, and `local_time` is the time in seconds for its rules."""
    cib = without_failure_digests(Cib.parse(status.cib or b""))
    if cib.root.find("status/node_state") is None:  # ACLs hide it, so every service would appear stopped.
        return
    wait = _relevant_wait(incident, status)
    if wait is not None:
        problem, remedy = problem_and_remedy(message_or_fallback(wait.localized_text, wait.text))
        if status.dead_ports and not remedy:
            remedy = say("losses.step-ports", node=status.node, ports=status.dead_ports)
        state, step = in_words(problem), in_words(remedy) or "`quorate doctor` says what the cluster needs"
        step = ". ".join([step, *_format_timeouts(incident, cib)])
    else:
        state, step = _advise(incident, status, cib, now_ns, local_time)
    if any(
        isinstance(fact.reason, Sentence) and fact.reason.code == "reasons.executor-gone" for fact in incident.facts
    ):
        step = f"{_WRONG_MACHINE_STEP}. Then: {step}"
    yield f"Now: {state}"
    yield f"Next: {step}"


def _relevant_wait(incident: Incident, status: StatusReply) -> WaitReason | None:
    """Return what the cluster waits for, if that holds up the recovery from this incident."""
    nodes = {fact.node for fact in incident.facts}
    for wait in status.wait_reasons:
        node = wait.localized_text.fields.get("node") if wait.localized_text is not None else None
        is_holding = wait.blocks_all_starts or wait.code == "fencing" or (node in nodes and wait.code != "slowed-down")
        if wait.code == "scheduler" or (incident.is_ongoing and is_holding):
            return wait
    return None


def _advise(incident: Incident, status: StatusReply, cib: Cib, now_ns: int, local_time: int) -> tuple[str, str]:
    """Return the state and the next step if the cluster waits for nothing."""
    all_points = summarize_health(cib, local_time, status)
    points = [
        point
        for point in all_points
        if any(map(incident.involves_resource, point.services))
        or (point.code in _FORGOTTEN_SETTING_CODES and not (incident.is_ongoing and point.services))
    ]
    for point in points:
        if point.is_crash_loop:
            return in_words(point.cause), ". ".join(_format_steps(points, with_repairs=True))
    is_recovering = incident.open_interruptions or incident.unfenced_nodes or incident.has_work_in_flight
    if incident.is_ongoing and (is_recovering or incident.failed_devices):
        state, step = _advise_open(incident, status, cib, points, now_ns, local_time)
        return state, ". ".join([step, *_format_timeouts(incident, cib)])
    cluster = unpack(cib.root, local_time)
    steps = _format_steps([point for point in points if point.code in _FORGOTTEN_SETTING_CODES])
    follow_up = _format_follow_up(incident, cluster, status)
    steps.append(f"Also {follow_up}" if steps and follow_up else follow_up)
    steps += _format_timeouts(incident, cib)
    steps += _format_steps([point for point in points if point.code not in _FORGOTTEN_SETTING_CODES])
    return _format_locations(incident, cluster), ". ".join(filter(None, steps)) or "nothing"


def _advise_open(
    incident: Incident, status: StatusReply, cib: Cib, points: Sequence[HealthStatement], now_ns: int, local_time: int
) -> tuple[str, str]:
    """Return why an incident is not over, and what to do."""
    plan = schedule(cib.root, local_time)
    cluster = plan.cluster
    down_names = {outage.resource for outage in incident.open_interruptions}
    failures = _uncleaned_failures(incident, cluster)
    failures = [fact for fact in failures if primitive_name(fact.resource) in down_names] or failures
    repair = _format_repair(incident, failures, cluster)
    steps = _format_steps(points, with_repairs=not repair)
    patience = repair or "wait, and watch `crm status`"
    if fence_targets := [fence.target for fence in status.fences if fence.state == "pending" and fence.action != "on"]:
        return f"{format_names(fence_targets)} must be fenced first, which is in progress", patience
    online_nodes = {node.name for node in cluster.nodes if node.online}
    actions = [action for action in pending_actions(incident.facts) if action.node in online_nodes]
    if actions and incident.has_work_in_flight:
        action = actions[-1]
        for name, message in status.slow_actions if action.node == status.node else ():
            if name == action.resource:  # This node also knows what the agent waits for.
                return in_words(message), patience
        age = format_duration(max(0, now_ns - action.at))
        return f"the {action.operation} of {action.resource} on {action.node} has been running for {age}", patience
    for service in list_unhealthy(cib, sorted(online_nodes)):
        if service.resource in down_names and service.mark.is_unanswered:
            return in_words(
                service.message
            ), "see the service's own log, and check what it depends on, such as a database"
    failed_names = {primitive_name(fact.resource) for fact in failures}
    names = down_names or failed_names
    parts = [part for rsc in cluster.resources for part in primitives(rsc) if primitive_name(part.id) in names]
    for part in sorted(parts, key=lambda part: primitive_name(part.id) not in failed_names):
        name, placement = primitive_name(part.id), causes.explain_placement(plan, part)
        if part.blocked and any(failure.task == "stop" for failure in part.failures):
            return f"{name} is blocked, because it could not be stopped and may still run", in_words(
                advise_unblocking(name).message
            )
        blockers = placement.blocked if part.blocked or not part.managed else []
        obstacles = blockers or placement.not_running or placement.not_promoted
        if not obstacles:
            continue
        cause = (causes.main_cause(placement) if obstacles is placement.not_running else None) or obstacles[0]
        if cause.kind in ("failed", "failure") and repair:
            return (
                f"{name} stays down: its failures keep it off every available node until they are cleaned up or expire",
                ". ".join([repair, *steps]),
            )
        step = ". ".join(steps) or f"`quorate explain {name}` lists what would let it run"
        if root_fact(incident).kind is FactKind.COMMAND and not steps:
            step = f"{_UNDO_STEP}. {step}"
        return f"{name} stays down: {format_cause(cause)}", f"{repair}. {step}" if repair else step
    if incident.unfenced_nodes:
        return (
            f"the cluster does not know yet whether {format_names(incident.unfenced_nodes)} still runs services",
            "run `quorate doctor`",
        )
    if plan.graph.synapses:
        return "the cluster has not finished the recovery yet", patience
    return "the cluster plans no further action, for a reason that is not known", repair or "run `quorate doctor`"


def _format_steps(points: Sequence[HealthStatement], *, with_repairs: bool = False) -> list[str]:
    """Return the health summary's advice. Unless it is about an outage, it follows the statement that it answers."""
    steps: dict[tuple[str, ...], str] = {}
    for point in points:
        if point.advice is not None and (with_repairs or point.advice.kind not in _REPAIR_KINDS):
            subject = "" if point.is_service_down else f"{in_words(point.message)}. "
            steps.setdefault(point.advice.commands, subject + in_words(point.advice.message))
        elif point.is_unfit_node:
            reason = in_words(point.reason)
            steps[(reason,)] = f"{in_words(point.next_step)}: {reason}"
    return list(steps.values())


def _format_timeouts(incident: Incident, cib: Cib) -> list[str]:
    """Return the advice for the incident's first action that timed out, unless its timeout has been raised since."""
    for fact in incident.facts:
        if fact.kind is FactKind.ACTION_FAILED and fact.is_timed_out and not fact.is_device:
            name, used_ms = primitive_name(fact.resource), fact.duration_ns // MILLISECOND
            advice = advise_longer_timeout(cib, name, fact.operation, used_ms, needs_cleanup=False)
            return [] if advice is None else [in_words(advice.message)]
    return []


def _find_primitives(cluster: Cluster, name: str) -> list[Resource]:
    return [part for rsc in cluster.resources for part in primitives(rsc) if primitive_name(part.id) == name]


def _format_fix(failure: Fact, nodes: Sequence[str], cluster: Cluster, default: str) -> str:
    """Say what to fix after a failed action, and in which log to look."""
    agents = [part.agent or "" for part in _find_primitives(cluster, primitive_name(failure.resource))]
    log = "`journalctl -u quorate` and the service's own log"
    if agents and agents[0].startswith("systemd:"):
        log = f"`journalctl -u {agents[0].removeprefix('systemd:')}`"
    return f"{next(_find_fixes(failure.reason), default)} on {format_names(nodes)} (see {log} there)"


def _find_fixes(reason: object) -> Iterator[str]:
    if isinstance(reason, Sentence) and reason.code in _FIXES:
        yield _FIXES[reason.code].format_map(reason.fields)
    elif isinstance(reason, Sentence | tuple | list):
        for part in reason.fields.values() if isinstance(reason, Sentence) else reason:
            yield from _find_fixes(part)


def _uncleaned_failures(incident: Incident, cluster: Cluster) -> list[Fact]:
    """Return the incident's failed actions whose resources still have a failure on that node."""
    failed = {
        (primitive_name(part.id), failure.node.name)
        for rsc in cluster.resources
        for part in primitives(rsc)
        for failure in part.failures
    }
    return [
        fact
        for fact in incident.facts
        if fact.kind is FactKind.ACTION_FAILED and (primitive_name(fact.resource), fact.node) in failed
    ]


def _format_repair(incident: Incident, failures: list[Fact], cluster: Cluster) -> str:
    """Return how to recover from these failed actions, or "" if there are none."""
    if not failures:
        return ""
    name = primitive_name(failures[-1].resource)
    nodes = list(dict.fromkeys(fact.node for fact in failures if primitive_name(fact.resource) == name))
    fix = _format_fix(failures[-1], nodes, cluster, "fix the cause")
    if failures[-1].is_device:
        return in_words(advise_device_repair(name).message)
    change = leading_change(incident)
    if (
        incident.is_ongoing
        and change is not None
        and change.kind is FactKind.COMMAND
        and not list_started_resources(change)
    ):
        fix = f"{_UNDO_STEP}; otherwise {fix}"
    parts = _find_primitives(cluster, name)
    if any(outage.is_promoted and outage.resource == name for outage in incident.interruptions):
        parts = [part for part in parts if part.role is Role.PROMOTED]
    if parts and (retry := format_retry(cluster, parts[0], cluster.nodes)):
        return f"{fix}; {in_words(retry)}"
    hosts = {node.name for part in parts for node in part.running_on}
    caution = ", which may move it back" if not incident.is_ongoing and hosts and not hosts.issuperset(nodes) else ""
    return f"{fix}, then run `{format_cleanup(name)}`{caution}"


def _format_locations(incident: Incident, cluster: Cluster) -> str:
    """Say where the incident's services are at present, and which of its nodes are offline."""
    names = {outage.resource for outage in incident.interruptions}
    names = names or {primitive_name(fact.resource) for fact in incident.facts if fact.kind is FactKind.ACTION_FAILED}
    promoted_names = {outage.resource for outage in incident.interruptions if outage.is_promoted}
    nodes_by_name: dict[str, list[str]] = {}
    for part in (part for rsc in cluster.resources for part in primitives(rsc) if primitive_name(part.id) in names):
        name = primitive_name(part.id)
        is_serving = not (part.failed or part.start_pending or part.maintenance) and (
            name not in promoted_names or part.role is Role.PROMOTED
        )
        nodes_by_name.setdefault(name, []).extend(
            node.name for node in part.running_on if is_serving and node.online and not node.unclean
        )
    names_by_place: dict[str, list[str]] = {}
    for name, nodes in _join_members(nodes_by_name, incident).items():
        names_by_place.setdefault(f"running on {format_names(nodes)}" if nodes else "not known to run", []).append(name)
    if offline_nodes := _offline_nodes(incident, cluster):
        names_by_place["offline"] = offline_nodes
    clauses = (
        f"{format_names(names)} {'is' if len(names) == 1 else 'are'} {place}" for place, names in names_by_place.items()
    )
    return "; ".join(clauses) or "the cluster has nothing left to do about it"


def _join_members(nodes_by_name: dict[str, list[str]], incident: Incident) -> dict[str, list[str]]:
    """Put a service in place of its members, if they are all in the same place."""
    joined = dict(nodes_by_name)
    for (service, _), gaps in incident.interruptions_by_service.items():
        members = {gap.resource for gap in gaps} & joined.keys()
        if len({tuple(joined[member]) for member in members}) == 1:
            joined[service] = [joined.pop(member) for member in members][0]
    return joined


def _offline_nodes(incident: Incident, cluster: Cluster) -> list[str]:
    return [
        node.name
        for node in cluster.nodes
        if not node.online and any(fact.node == node.name for fact in incident.facts)
    ]


def _format_follow_up(incident: Incident, cluster: Cluster, status: StatusReply) -> str:
    """Return what is left to do after an incident, or ""."""
    cause, steps = root_fact(incident), [_format_inquiry(incident)]
    if repair := _format_repair(incident, _uncleaned_failures(incident, cluster), cluster):
        steps.append(repair)
    elif cause.kind is FactKind.ACTION_FAILED:
        steps.append(_format_fix(cause, [cause.node], cluster, "make sure that the cause is fixed"))
    if any(fact.kind is FactKind.FENCING_FAILED for fact in incident.independent_failures):
        steps.append("check the fence devices (`quorate doctor`)")
    offline_nodes = _offline_nodes(incident, cluster)
    for message in status.banner_messages:
        if "sign" in message.fields and (node := str(message.fields.get("node"))) in offline_nodes:
            offline_nodes.remove(node)
            if node == cause.node and _is_broken_path(cause):
                steps[0] = ""  # The banner says what to check, from newer evidence.
            steps.append(in_words(message_or_fallback(message, f"{node} is up: run `quorate doctor` there")))
    if offline_nodes:
        may_be_cut_off = incident.cause is IncidentCause.QUORUM_LOST or any(
            fact.kind is FactKind.NODE_LOST and not fact.is_alive for fact in incident.independent_failures
        )
        condition = "once the network between the nodes is known to work" if may_be_cut_off else "when you are ready"
        steps.append(f"start {format_names(offline_nodes)} again {condition}")
    return "; ".join(filter(None, steps))


def _is_broken_path(cause: Fact) -> bool:
    return cause.kind is FactKind.NODE_LOST and bool(cause.actor) and not cause.is_alive  # `actor` still heard it.


def _format_inquiry(incident: Incident) -> str:
    """Say where to look for a cause that the cluster could not observe, or return ""."""
    cause = root_fact(incident)
    if cause.kind is FactKind.MULTIPLE_ACTIVE:
        return (
            f"check the data of {cause.resource}, and make sure that nothing but the cluster starts it "
            "(`quorate doctor` names units that are enabled at boot)"
        )
    if cause.kind is FactKind.NODE_LOST and cause.is_alive:
        return f"check why quorate exited on {cause.node} (after a reboot: `journalctl -b -1 -e`)"
    if cause.kind is FactKind.NODE_LOST:
        return in_words(advise_inquiry(cause, incident))
    if incident.cause is IncidentCause.QUORUM_LOST:
        return "check the other nodes, and the network between the nodes (`quorate links`)"
    if incident.cause is IncidentCause.CLUSTER_RESTARTED and not cause.reason:
        return "find out why the nodes went down (`journalctl -b -1 -e`; a power failure leaves no entry)"
    if (
        cause.kind is FactKind.ATTRIBUTE
        and not incident.is_harmless
        and incident.cause is not IncidentCause.USER_REQUEST
    ):
        if cause.reason_message:
            return f"find out on {cause.node} what has caused this"
        return f"check what the attribute {cause.operation} reports on {cause.node or 'the nodes'}"
    return ""
