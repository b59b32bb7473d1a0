"""The findings of `quorate doctor` about the services of a running cluster.

They say what is down, and what the next node failure would take down.

The outage findings are converted from the cluster's health summary (`summarize_health`). A *point* (`HealthStatement`)
is one statement of that summary, such as "web is down". Its code names a message in
`quorate.model.words.english.cluster`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec.structs import replace

from quorate.diagnosis.prediction import leader_keys, resources_following
from quorate.model.cib.copies import multiple_active_findings as copies_of
from quorate.model.sentences import LocalizedText, Sentence, say

from .advice import format_cleanup
from .cluster_states import NO_NODE_REASONS, find_living_nodes, nodes_being_fenced
from .facts import DoctorFacts
from .findings import AdviceKind, Condition, Finding, HealthStatement, NodeConditions, Severity, VerdictRank, on_nodes
from .point_text import UNKNOWN_STATE_CODES, format_point
from .recorded_outages import recorded_outages
from .risk_points import absent_nodes_risking_quorum
from .summary import summarize_health

# Finding codes, by the code of the summary's point. Codes that begin with "next-" say what the next node failure would
# take down. Points that are not listed, such as those about nodes, links or fencing, are covered by other modules.
_FINDING_CODE_BY_POINT: Mapping[str, str] = {
    "down": "service-down",
    "down-part": "service-down",  # a member of a group is down
    "down-lost": "service-down",  # down while a node is lost
    "down-here": "service-down",  # not running in this partition, which has no quorum
    "unpromoted": "service-down",
    "stuck": "service-blocked",  # blocked, so the cluster takes no further action
    "stop-unproven": "service-blocked",  # its agent cannot probe it
    "shutdown-blocked": "shutdown-blocked",
    "found-twice": "service-twice",
    "perhaps-twice": "service-twice",
    "partly": "instance-failed",  # a clone does not run everywhere
    "next-failed": "no-other-node",
    "next-banned": "no-other-node",
    "next-unready": "no-other-node",  # no other instance may be promoted
    "next-unhealthy": "no-other-node",
    "next-apart": "no-other-node",  # every other node runs a service that it must not run with
    "next-configured": "no-other-node",
    "next-resting": "no-other-node",  # the other nodes are in standby or maintenance
    "spare-inactive": "no-other-node",
    "spare-banned": "no-other-node",
    "next-loop": "order-loop",
    "move-loop": "order-loop-at-stop",
    "next-quorum": "quorum-thin",
    "next-crowded": "memory-short",
    "unmanaged": "not-managed",
    "unwatched": "not-managed",  # the cluster is in maintenance mode
    "stopped-all": "not-managed",
    "in-part": "not-managed",  # the operator has stopped a member of a group
    "none-wanted": "not-managed",  # the operator has stopped all services
    "no-ticket": "ticket-elsewhere",
    "failed-before": "failure-left",  # an earlier failure has not been cleaned up
    "at-work": "not-settled",  # services are being started, stopped or probed
    "not-joined": "not-joined",
    "unreachable": "address-unreachable",
    "next-carrier": "address-no-standby",
    "unfit-holder": "address-unfit",
    "unfit-standby": "address-unfit",
    "served-there": "address-awaited",
    "address-conflict": "address-conflict",
    "overlap": "overlap-now",
    "health-failing": "service-down",
    "health-never-passed": "health-unproven",
    "health-unknown": "health-unproven",
    "health-invalid": "health-unproven",
    "health-avoided": "failure-left",
}
_REMEDIES_BY_FINDING: Mapping[str, str] = {  # The message code of the remedy, by finding code.
    "service-down": "doctor.mend-service",
    "service-blocked": "doctor.mend-blocked",
    "shutdown-blocked": "doctor.see-reasons",
    "instance-failed": "doctor.mend-service",
    "order-loop": "verdict.open-loop",
    "order-loop-at-stop": "verdict.open-loop",
    "quorum-thin": "doctor.power-nodes",
    "memory-short": "doctor.make-room",
    "not-managed": "doctor.manage-again",
    "not-joined": "doctor.wait-to-join",
    "ticket-elsewhere": "doctor.see-ticket",
    "failure-left": "doctor.clean-up-later",
    "not-settled": "doctor.look-again",
    "address-awaited": "harmless.restore-heartbeats",
    "health-unproven": "health.correct",
}
# The message code of the remedy, by the point's code. It takes precedence over `_REMEDIES_BY_FINDING`.
_REMEDIES_BY_POINT: Mapping[str, str] = {
    "next-banned": "doctor.take-out",
    "spare-banned": "doctor.take-out",
    "spare-inactive": "doctor.bring-nodes-back",
    "next-unready": "doctor.see-replicas",
    "next-unhealthy": "doctor.see-health",
    "next-apart": "doctor.add-room",
    "next-configured": "doctor.allow-another",
    "next-resting": "doctor.bring-nodes-back",
}
# The findings whose remedy is the next step of their point.
_CODES_WITH_OWN_STEP = (
    "service-twice",
    "address-unreachable",
    "address-no-standby",
    "address-unfit",
    "address-conflict",
    "overlap-now",
)
# The doctor has its own words for this advice, because it lists the commands below the remedy.
_REWORDED_KINDS = (AdviceKind.CLEAN_UP, AdviceKind.RESUME_NODES)
_CLUSTER_WIDE_REASONS = (
    "",
    "cluster.no-quorum",
    "cluster.no-quorum-harmless",
    "cluster.stands-still",
    "cluster.waits-harmless",
)
_INCIDENT_COMMAND = "quorate explain --incident"
CODES = tuple(dict.fromkeys(_FINDING_CODE_BY_POINT.values()))
_SEVERITIES: Mapping[str, Severity] = {"notice": Severity.ADVICE, "warning": Severity.WARNING, "error": Severity.UNSAFE}


def verdict_points(facts: DoctorFacts) -> tuple[HealthStatement, ...]:
    """Return the health summary of a running cluster, or nothing if the cluster is stopped or only planned."""
    if facts.running_cluster is None or facts.cib is None or facts.is_planned:
        return ()
    return summarize_health(facts.cib, facts.now, facts.running_cluster.status)


def outage_findings(
    facts: DoctorFacts, points: Sequence[HealthStatement], waits: Sequence[Finding]
) -> Iterator[Finding]:
    """Yield the findings for the points. The services of a lost node get one only if none of `waits` reports them."""
    is_loss_reported = any(wait.is_down for wait in waits)
    fence_targets = nodes_being_fenced(facts.running_cluster.status) if facts.running_cluster is not None else ()
    for point in points:
        is_unreported = point.code in UNKNOWN_STATE_CODES and not is_loss_reported
        if (code := "service-down" if is_unreported else _FINDING_CODE_BY_POINT.get(point.code)) is not None:
            yield Finding(
                code=code,
                severity=_SEVERITIES[point.level],
                is_down=point.rank is VerdictRank.OUTAGE
                and point.level != "notice"
                and code not in ("not-joined", "health-unproven"),
                is_transient=code in ("not-settled", "overlap-now") or _is_slow_start(point, facts),
                is_intended=code in ("ticket-elsewhere", "address-awaited"),
                problem=format_point(
                    point if _is_step_informational(point) else replace(point, next_step=""), facts.now
                ),
                location=say("doctor.services", names=point.services) if point.services else say("doctor.all-nodes"),
                remedy=say("doctor.after-fencing")
                if _awaits_fencing(point, fence_targets)
                else say("remedies.let-join", nodes=point.message.fields["nodes"])
                if _are_absent_nodes_up(point, facts)
                else say("prediction.keep-leader-rule")
                if _is_pinned_by_leader(point, facts)
                else _remedy(code, point),
                remedy_lines=_commands(point),
                results_from=_possible_causes(point, facts.settings.node),
            )


def _is_slow_start(point: HealthStatement, facts: DoctorFacts) -> bool:
    """Return whether the point's services are down only because their requested start has not ended."""
    if point.code != "down" or point.pending_action is None or facts.running_cluster is None:
        return False
    outages = recorded_outages(facts.running_cluster.status.incidents or (), point.services)
    return all(name in outages and outages[name].incident.is_slow_start for name in point.services)


def _possible_causes(point: HealthStatement, own_node: str) -> NodeConditions:
    if point.code == "next-quorum":
        return on_nodes(Condition.ABSENT, point.message.fields["nodes"])  # type: ignore[arg-type]  # names
    if point.code == "next-unhealthy":
        return on_nodes(Condition.UNHEALTHY, point.message.fields["others"])  # type: ignore[arg-type]  # names
    has_own_reason = point.advice or point.next_step or _reason_code(point) not in _CLUSTER_WIDE_REASONS
    return on_nodes(Condition.STARTS_NOTHING, [own_node]) if point.is_service_down and not has_own_reason else ()


def multiple_active_findings(facts: DoctorFacts, points: Sequence[HealthStatement]) -> Iterator[Finding]:
    """Yield a finding for each resource that was active on several nodes and no longer is.

    The cluster has resolved that, but no operator has checked the data yet.
    """
    still_duplicated = {point.message.fields["name"] for point in points if point.code == "found-twice"}
    if facts.running_cluster is None or facts.cib is None:
        return
    # the cluster's records of resources that it found active on several nodes
    for duplicate in copies_of(facts.cib.root):
        if (
            duplicate.resource not in still_duplicated and facts.cib.find_id(duplicate.resource) is not None
        ):  # it may have been deleted since
            yield Finding(
                code="service-twice",
                severity=Severity.WARNING,
                problem=say("cluster.was-twice", name=duplicate.resource, nodes=duplicate.nodes),
                location=say("doctor.services", names=(duplicate.resource,)),
                remedy=say("doctor.look-at-data", command=_INCIDENT_COMMAND),
                remedy_lines=(_INCIDENT_COMMAND, format_cleanup(duplicate.resource)),
            )


def _is_step_informational(point: HealthStatement) -> bool:
    """Return whether the point's `next_step` only states a fact, and so belongs in the finding's problem text."""
    return isinstance(point.next_step, Sentence) and point.next_step.code == "cluster.not-tried"


def _heals_by_itself(point: HealthStatement) -> bool:
    return isinstance(point.next_step, Sentence) and point.next_step.code == "healing.fix"


def _awaits_fencing(point: HealthStatement, fence_targets: Collection[str]) -> bool:
    """Return whether the point is about a quorum risk from a node that is being fenced right now."""
    return point.code == "next-quorum" and any(name in fence_targets for name in point.message.fields["nodes"])  # type: ignore[union-attr]  # names


def _are_absent_nodes_up(point: HealthStatement, facts: DoctorFacts) -> bool:
    """Return whether the point is about a quorum risk from nodes that all show a sign of life."""
    if point.code != "next-quorum" or facts.running_cluster is None:
        return False
    status = facts.running_cluster.status
    return find_living_nodes(status).issuperset(absent_nodes_risking_quorum(status))


def _is_pinned_by_leader(point: HealthStatement, facts: DoctorFacts) -> bool:
    """Return whether the point is about a service without another node that has a rule on a leader attribute."""
    state = facts.live_state if point.code == "next-configured" else None
    return state is not None and not resources_following(state.cib, leader_keys(state)).isdisjoint(point.services)


def _remedy(code: str, point: HealthStatement) -> LocalizedText:
    if code in _CODES_WITH_OWN_STEP or point.next_step == say("outage.let-recover"):
        return point.next_step
    if _heals_by_itself(point) or point.code == "stop-unproven":
        return point.next_step
    if code in ("service-down", "instance-failed") and point.advice and point.advice.kind not in _REWORDED_KINDS:
        return point.advice.text
    if code == "shutdown-blocked" and point.advice is not None:
        return point.advice.text
    if point.code == "next-failed":
        return say("doctor.mend-there", command=point.command_line)
    return (
        say(_remedy_code(code, point), nodes=point.message.fields["nodes"])
        if code == "quorum-thin"
        else say(_remedy_code(code, point))
    )


def _remedy_code(code: str, point: HealthStatement) -> str:
    if code != "service-down" or (point.advice is not None and point.advice.kind is AdviceKind.CLEAN_UP):
        return _REMEDIES_BY_POINT.get(point.code) or _REMEDIES_BY_FINDING[code]
    if point.code == "health-failing":
        return "health.see-log"
    if point.code == "down-here":
        return "doctor.starts-with-quorum"
    if _reason_code(point) == "cluster.starts-soon":
        return "doctor.wait-for-start"
    return "doctor.bring-nodes-back" if _reason_code(point) in NO_NODE_REASONS else "doctor.see-reasons"


def _reason_code(point: HealthStatement) -> str:
    """Return the code of a point's reason; with several services, that of the first."""
    reason = point.reason
    # this message wraps the reason of one service among several
    if isinstance(reason, Sentence) and reason.code == "cluster.of-one":
        reason = reason.fields["why"]  # type: ignore[assignment]  # this field is a Sentence
    return reason.code if isinstance(reason, Sentence) else ""


def _commands(point: HealthStatement) -> tuple[str, ...]:
    """Return the commands to show with a finding: the one that explains it, and then those of its advice."""
    if point.code == "perhaps-twice":
        return (format_cleanup(point.services[0]),)
    if point.code == "found-twice":
        # "cluster.ended-twice" means that the cluster itself stops the duplicate instances
        is_resolved = isinstance(point.next_step, Sentence) and point.next_step.code == "cluster.ended-twice"
        return (f"crm resource stop {point.services[0]}",) if is_resolved else point.commands
    if point.advice is not None:
        explain_commands = () if point.has_condition or point.code == "stuck" else point.commands
        return (*explain_commands, *point.advice.commands)
    return point.commands
