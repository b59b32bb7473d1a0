"""The lines `Now:` and `Next:` of the report on an incident.

The record says what happened. Why a service is still down, and what is left to do, depends on the present state.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.core.scheduler import WorkingSet, schedule, unpack
from quorate.core.scheduler.conditions import format_retry
from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.working_set import Role
from quorate.diagnosis.doctor import summarize_health
from quorate.model.cib import Cib
from quorate.model.incidents import Fact, FactKind, Incident, IncidentCause, primitive_name
from quorate.model.incidents.incident_reasons import list_started_resources
from quorate.model.messages.protocol import StatusReply, WaitReason
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words, message_or_fallback, problem_and_remedy
from quorate.tools.explain import causes
from quorate.tools.explain.steps import pending_actions
from quorate.tools.explain.text import format_cause

from .summary import format_duration, format_names, independent_failures, leading_change, root_fact

_WRONG_MACHINE_STEP = (
    "a node was lost while it fenced another, so the device may control the wrong machine: compare the addresses and "
    "plugs of the fence devices"
)
_UNDO_STEP = "if the change was a mistake, undo it (`quorate history` shows it)"


def format_advice(incident: Incident, status: StatusReply, now_ns: int, local_time: int) -> Iterator[str]:
    """Yield the two lines. `status` includes the CIB, and `local_time` is the time in seconds for its rules."""
    cib = Cib.parse(status.cib or b"")
    if cib.root.find("status/node_state") is None:  # ACLs hide it, so every service would appear stopped.
        return
    wait = _relevant_wait(incident, status)
    if wait is not None:
        problem, remedy = problem_and_remedy(message_or_fallback(wait.localized_text, wait.text))
        state, step = in_words(problem), in_words(remedy) or "`quorate doctor` says what the cluster needs"
    elif incident.is_ongoing:
        state, step = _advise_open(incident, status, cib, now_ns, local_time)
    else:
        ws = unpack(cib.root, local_time)
        state, step = _format_locations(incident, ws), _format_follow_up(incident, ws)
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


def _advise_open(incident: Incident, status: StatusReply, cib: Cib, now_ns: int, local_time: int) -> tuple[str, str]:
    """Return why an incident is not over, and what to do."""
    plan = schedule(cib.root, local_time, record_causes=True)
    ws = plan.working_set
    assert ws is not None
    down_names = {outage.resource for outage in incident.open_interruptions}
    failures = _uncleaned_failures(incident, ws)
    failures = [fact for fact in failures if primitive_name(fact.resource) in down_names] or failures
    repair = _format_repair(incident, failures, ws)
    patience = repair or "wait, and watch `crm status`"
    if fence_targets := [fence.target for fence in status.fences if fence.state == "pending" and fence.action != "on"]:
        return f"{format_names(fence_targets)} must be fenced first, which is in progress", patience
    online_nodes = {node.name for node in ws.nodes if node.online}
    actions = [action for action in pending_actions(incident.facts) if action.node in online_nodes]
    if actions and incident.has_work_in_flight:
        action = actions[-1]
        for name, message in status.slow_actions if action.node == status.node else ():
            if name == action.resource:  # This node also knows what the agent waits for.
                return in_words(message), patience
        age = format_duration(max(0, now_ns - action.at))
        return f"the {action.operation} of {action.resource} on {action.node} has been running for {age}", patience
    failed_names = {primitive_name(fact.resource) for fact in failures}
    names = down_names or failed_names
    parts = [part for rsc in ws.resources for part in primitives(rsc) if primitive_name(part.id) in names]
    for part in sorted(parts, key=lambda part: primitive_name(part.id) not in failed_names):
        name, placement = primitive_name(part.id), causes.explain_placement(plan, part)
        if part.blocked and any(failure.task == "stop" for failure in part.failures):
            return f"{name} is blocked, because it could not be stopped and may still run", in_words(
                say("cluster.end-it", name=name)
            )
        blockers = placement.blocked if part.blocked or not part.managed else []
        obstacles = blockers or placement.not_running or placement.not_promoted
        if not obstacles:
            continue
        cause = (causes.main_cause(placement) if obstacles is placement.not_running else None) or obstacles[0]
        if cause.kind in ("failed", "failure") and repair:
            return (
                f"{name} stays down: its failures keep it off every available node until they are cleaned up or expire",
                repair,
            )
        step = _format_undo(cib, local_time, status) or f"`quorate explain {name}` lists what would let it run"
        if root_fact(incident).kind is FactKind.COMMAND:
            step = f"{_UNDO_STEP}. {step}"
        return f"{name} stays down: {format_cause(cause)}", f"{repair}. {step}" if repair else step
    if incident.unfenced_nodes:
        return (
            f"the cluster does not know yet whether {format_names(incident.unfenced_nodes)} still runs services",
            "run `quorate doctor`",
        )
    return "the cluster has not finished the recovery yet", patience


def _format_undo(cib: Cib, local_time: int, status: StatusReply) -> str:
    """Return the status summary's advice on undoing a setting that keeps services down, such as standby, or ""."""
    for point in summarize_health(cib, local_time, status):
        if point.has_condition and point.level == "error":
            return f"{in_words(point.next_step)} `{point.command_line}`"
    return ""


def _uncleaned_failures(incident: Incident, ws: WorkingSet) -> list[Fact]:
    """Return the incident's failed actions whose resources still have a failure on that node."""
    failed = {
        (primitive_name(part.id), failure.node.name)
        for rsc in ws.resources
        for part in primitives(rsc)
        for failure in part.failures
    }
    return [
        fact
        for fact in incident.facts
        if fact.kind is FactKind.ACTION_FAILED and (primitive_name(fact.resource), fact.node) in failed
    ]


def _format_repair(incident: Incident, failures: list[Fact], ws: WorkingSet) -> str:
    """Return how to recover from these failed actions, or "" if there are none."""
    if not failures:
        return ""
    name = primitive_name(failures[-1].resource)
    nodes = list(dict.fromkeys(fact.node for fact in failures if primitive_name(fact.resource) == name))
    fix = f"fix the cause on {format_names(nodes)} (see `journalctl -u quorate` and the service's own log there)"
    if failures[-1].is_device:
        fix = f"check the address and the password of the device (`stonith_admin --query {name}`)"
    change = leading_change(incident)
    if (
        incident.is_ongoing
        and change is not None
        and change.kind is FactKind.COMMAND
        and not list_started_resources(change)
    ):
        fix = f"{_UNDO_STEP}; otherwise {fix}"
    parts = [part for rsc in ws.resources for part in primitives(rsc) if primitive_name(part.id) == name]
    if any(outage.is_promoted and outage.resource == name for outage in incident.interruptions):
        parts = [part for part in parts if part.role is Role.PROMOTED]
    if parts and (retry := format_retry(ws, parts[0], ws.nodes)):
        return f"{fix}; {in_words(retry)}"
    hosts = {node.name for part in parts for node in part.running_on}
    caution = ", which may move it back" if not incident.is_ongoing and hosts and not hosts.issuperset(nodes) else ""
    return f"{fix}, then run `crm resource cleanup {name}`{caution}"


def _format_locations(incident: Incident, ws: WorkingSet) -> str:
    """Say where the incident's services are at present, and which of its nodes are offline."""
    names = {outage.resource for outage in incident.interruptions}
    promoted_names = {outage.resource for outage in incident.interruptions if outage.is_promoted}
    nodes_by_name: dict[str, list[str]] = {}
    for part in (part for rsc in ws.resources for part in primitives(rsc) if primitive_name(part.id) in names):
        name = primitive_name(part.id)
        is_serving = not (part.failed or part.start_pending) and (
            name not in promoted_names or part.role is Role.PROMOTED
        )
        nodes_by_name.setdefault(name, []).extend(
            node.name for node in part.running_on if is_serving and node.online and not node.unclean
        )
    names_by_place: dict[str, list[str]] = {}
    for name, nodes in nodes_by_name.items():
        names_by_place.setdefault(f"running on {format_names(nodes)}" if nodes else "not known to run", []).append(name)
    if offline_nodes := _offline_nodes(incident, ws):
        names_by_place["offline"] = offline_nodes
    clauses = (
        f"{format_names(names)} {'is' if len(names) == 1 else 'are'} {place}" for place, names in names_by_place.items()
    )
    return "; ".join(clauses) or "the cluster has nothing left to do about it"


def _offline_nodes(incident: Incident, ws: WorkingSet) -> list[str]:
    return [
        node.name for node in ws.nodes if not node.online and any(fact.node == node.name for fact in incident.facts)
    ]


def _format_follow_up(incident: Incident, ws: WorkingSet) -> str:
    """Return what is left to do after an incident."""
    cause, steps = root_fact(incident), []
    if cause.kind is FactKind.MULTIPLE_ACTIVE:
        steps.append(f"check the data of {cause.resource}, and make sure that nothing but the cluster starts it")
    elif cause.kind is FactKind.NODE_LOST:
        subject = "why quorate exited" if cause.is_alive else "the power, the network and the kernel log"
        steps.append(f"check {subject} on {cause.node} (after a reboot: `journalctl -b -1 -e`)")
    elif incident.cause is IncidentCause.QUORUM_LOST:
        steps.append("check the network between the nodes (`quorate links`)")
    elif incident.cause is IncidentCause.CLUSTER_RESTARTED:
        steps.append("check the power supply that the nodes share")
    elif cause.kind is FactKind.ATTRIBUTE and not incident.is_harmless:
        steps.append(f"check what the attribute {cause.operation} reports on {cause.node or 'the nodes'}")
    if repair := _format_repair(incident, _uncleaned_failures(incident, ws), ws):
        steps.append(repair)
    elif cause.kind is FactKind.ACTION_FAILED:
        steps.append(f"make sure that the cause is fixed on {cause.node} (see `journalctl -u quorate` there)")
    if any(fact.kind is FactKind.FENCING_FAILED for fact in independent_failures(incident)):
        steps.append("check the fence devices (`quorate doctor`)")
    if offline_nodes := _offline_nodes(incident, ws):
        may_be_cut_off = incident.cause in (IncidentCause.QUORUM_LOST, IncidentCause.FENCING) or any(
            fact.kind is FactKind.NODE_LOST for fact in incident.facts
        )
        condition = "once the network between the nodes is known to work" if may_be_cut_off else "when you are ready"
        steps.append(f"start {format_names(offline_nodes)} again {condition}")
    return "; ".join(steps) or "nothing"
