"""Answers "will my failover work?" for each service (docs/decisions/0991).

`takeovers` says what the cluster would do, and `verdict_gaps` which findings bear on that. A service is ready only if
both agree and nothing that it needs was left unchecked.
"""

from __future__ import annotations

import enum
import functools
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

import msgspec

from quorate.core.lost_nodes.forecast import StepKind
from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster import Node, OnFail, Requires, Resource, ResourceVariant, Role
from quorate.core.scheduler.cluster.queries import is_ordered, operation_settings
from quorate.diagnosis.prediction import leader_keys, resources_following
from quorate.model.agents.kinds import holds_data
from quorate.model.cib.off_hours import OffHours
from quorate.model.fencing.agents import can_stop_node
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.state.failover_verdict import FailoverAnswer

from .cluster_states import is_service, primitives_of
from .dependencies import prerequisite_finder
from .drills import OVERLAP_PROBLEM_CODES, READINESS_CODES, list_failing_starts, readiness_finding
from .facts import DoctorFacts, SplitBrainProtection, split_brain_protection
from .findings import CONFIGURATION_LOCATION, Finding, Severity
from .primitives import top_level_id_of
from .resource_state import enabled_members, is_disabled, is_off_by_date, is_unique_clone
from .takeovers import NodeLoss, Obstacle, Takeover
from .verdict_gaps import Effect, Gap, GapFinder

UNCHECKED_CODE = "not-checked"  # The code of a gap that is no finding, but something that the doctor could not check.
_NO_WAIT_CODE = "starts-before-fencing"
_IGNORED_STOP_CODE = "failed-stop-ignored"
_DIFFERENCE_CODES = (*READINESS_CODES, "files-differ", "files-missing")
_FUTURE_PROBLEM_CODES = ("drill.certificate-ends",)  # They do not affect a failover now.


class Overlap(enum.Enum):
    """Whether a service could run twice."""

    POSSIBLE = "possible"
    UNKNOWN = "unknown"
    HARMLESS = "harmless"  # It could, and the operator has declared that harmless.
    PREVENTED = "prevented"
    INTENDED = "intended"  # It is an anonymous clone, which is meant to run on several nodes.


class ServiceVerdict(msgspec.Struct, frozen=True, kw_only=True):
    """The answer for one top-level resource."""

    service: str
    answer: FailoverAnswer
    overlap: Overlap
    takeover: Takeover | None = None  # The worst loss of one of its nodes. None if it does not run, or that is unknown.
    gaps: tuple[Gap, ...] = ()
    is_compared: bool = False  # The nodes were compared completely for it, and have no difference.

    @property
    def is_at_risk(self) -> bool:
        """Whether the answer is unknown because of something that was found on the nodes, not for lack of a check."""
        codes = {gap.finding.code for gap in self.gaps if gap.effect is Effect.DOUBT}
        return self.answer is FailoverAnswer.UNKNOWN and not codes.isdisjoint(_DIFFERENCE_CODES)

    @property
    def outage_ms(self) -> int | None:
        return None if self.takeover is None or self.answer is FailoverAnswer.NOT_READY else self.takeover.outage_ms


class FailoverVerdict(msgspec.Struct, frozen=True, kw_only=True):
    """The answers for all services that should run, the worst first."""

    services: tuple[ServiceVerdict, ...] = ()
    is_unprotected: bool = False  # The cluster has several nodes, and nothing that stops one of them after a split.
    coverage: Sentence | None = None  # What was compared. None if the nodes were not.


NO_VERDICT = FailoverVerdict()


def judge_failover(
    facts: DoctorFacts, findings: Sequence[Finding], accepted_findings: Sequence[Finding], uninspected: Sequence[str]
) -> FailoverVerdict:
    """Return the verdict. `uninspected` is what the doctor could not look at."""
    if facts.cib is not None:
        facts = msgspec.structs.replace(facts, cib=facts.cib.at(facts.now))
    protection = split_brain_protection(facts)
    is_unprotected = facts.is_cib_readable and len(facts.settings.nodes) > 1 and not _is_protected(facts, protection)
    if facts.cib is None:
        return FailoverVerdict(is_unprotected=is_unprotected)
    judge = _Judge(facts, GapFinder(facts, protection, findings, accepted_findings), uninspected)
    resources = unpack(facts.cib.root, facts.now).resources
    verdicts = (judge.judge(rsc) for rsc in resources if is_service(rsc) and not rsc.removed and judge.should_run(rsc))
    return FailoverVerdict(
        services=tuple(
            sorted(verdicts, key=lambda verdict: (verdict.answer.rank, verdict.overlap is not Overlap.POSSIBLE))
        ),
        is_unprotected=is_unprotected,
        coverage=facts.comparison.coverage,
    )


class _Judge:
    """Judges the services of one cluster. It predicts the loss of each node only once."""

    def __init__(self, facts: DoctorFacts, finder: GapFinder, uninspected: Sequence[str]) -> None:
        assert facts.cib is not None and facts.live_state is not None
        self._facts, self._finder, self._uninspected = facts, finder, uninspected
        self._cib, self._prerequisites_of = facts.cib, prerequisite_finder(facts.cib)
        failing_starts = frozenset(list_failing_starts(facts.readiness_problems))
        state = msgspec.structs.replace(facts.live_state, failing_starts=failing_starts)
        self._loss_of: Callable[[str], NodeLoss] = functools.cache(lambda node: NodeLoss(facts, state, node))
        self._off_hours = OffHours(facts.cib, facts.now)
        self._store_users = resources_following(facts.cib, leader_keys(state))

    def should_run(self, rsc: Resource) -> bool:
        """Return false for a service that is meant to be off: by its role, a date rule, or a ticket."""
        if any(part.running_on for part in primitives_of(rsc)):
            return True
        is_off = is_off_by_date(rsc, self._off_hours) or self._finder.lacks_ticket(rsc.id)
        return not is_off and any(not is_disabled(part) for part in _enabled_parts(rsc))

    def judge(self, rsc: Resource) -> ServiceVerdict:
        facts, parts = self._facts, list(primitives_of(rsc))
        own_ids = {name for part in parts for name in _ids_of(part)}
        prerequisites = self._prerequisites_of(parts[0].id.partition(":")[0])
        guests = _guests_of(rsc)
        prerequisites = prerequisites.union(*(self._prerequisites_of(guest.id.partition(":")[0]) for guest in guests))
        needed_ids = own_ids | prerequisites | {top_level_id_of(self._cib, name) for name in prerequisites}
        if rsc.kind is ResourceVariant.GROUP:
            needed_ids -= {part.id for part in parts} - {part.id for part in enabled_members(rsc)}
        takeover, gaps = None, list(self._unchecked_gaps())
        if facts.present_status is not None:
            waits_for_proof = any(
                part.requires >= Requires.FENCING or not (part.skips_fencing or facts.options.stonith_enabled)
                for part in parts
            )
            takeovers: list[Takeover | None] = [
                self._loss_of(node).takeover_of(
                    [rsc, *(guest.top for guest in guests)], needed_ids, waits_for_proof=waits_for_proof
                )
                for node in _serving_nodes(parts)
            ]
            cases = [(case, list(self._gaps_of(rsc.id, needed_ids, case))) for case in takeovers or [None]]
            takeover, found_gaps = min(cases, key=_rank_case)
            gaps += found_gaps
        is_harmless = all(part.is_harmless for part in parts)
        is_intended = _runs_several_copies(rsc)
        # Several copies of what holds data are safe only while the cluster coordinates them.
        if not is_harmless and (not is_intended or any(holds_data(part.agent_type or "") for part in parts)):
            gaps += self._overlap_gaps(rsc, own_ids)
        return ServiceVerdict(
            service=rsc.id,
            answer=_answer_of(gaps),
            overlap=Overlap.HARMLESS if is_harmless else self._overlap_of(rsc, takeover, gaps),
            takeover=takeover,
            gaps=_arrange_gaps(gaps),
            is_compared=self._is_compared(own_ids),
        )

    def _gaps_of(self, service: str, needed_ids: Collection[str], takeover: Takeover | None) -> Iterator[Gap]:
        gaps = list(
            self._finder.find_gaps(needed_ids, takeover, uses_store=not self._store_users.isdisjoint(needed_ids))
        )
        if takeover is not None:
            gaps += self._readiness_gaps(needed_ids, takeover)
            gaps += self._uncompared_gaps(needed_ids, takeover)
            if not takeover.is_settled:
                gaps.append(_own_gap(Effect.DOUBT, say("verdict.unsettled"), "quorate prove"))
        yield from gaps
        if (takeover is None or takeover.obstacle) and all(gap.effect is not Effect.BLOCKS for gap in gaps):
            yield _unexplained_gap(service, takeover)

    def _overlap_gaps(self, rsc: Resource, own_ids: Collection[str]) -> list[Gap]:
        gaps = list(self._finder.find_overlaps(own_ids))
        if not gaps and self._facts.options.stonith_enabled and not _runs_several_copies(rsc):
            if (part := _find_unfenced_start(rsc)) is not None:
                problem = say("verdict.no-wait", name=part.id.partition(":")[0])
                gaps.append(
                    _own_gap(Effect.TWICE, problem, "crm configure edit", code=_NO_WAIT_CODE, remedy="verdict.wait")
                )
        if not _runs_several_copies(rsc):
            gaps += _ignored_stop_gaps(rsc)
        return gaps

    def _readiness_gaps(self, needed_ids: Collection[str], takeover: Takeover) -> Iterator[Gap]:
        """Yield the differences of the nodes on which the cluster would try to start the service."""
        nodes = {*takeover.target_nodes, *(node for _, node in takeover.failed_starts)}
        accepted_codes = self._facts.settings.accepted_findings
        for problem in self._facts.readiness_problems:
            names = tuple(name for name in problem.services if name.partition(":")[0] in needed_ids)
            is_relevant = problem.localized_message.code not in (*OVERLAP_PROBLEM_CODES, *_FUTURE_PROBLEM_CODES)
            if problem.node not in nodes or not names or not is_relevant:
                continue
            finding = readiness_finding(msgspec.structs.replace(problem, services=names))
            if problem.severity == "error" and takeover.obstacle is Obstacle.FAILED_START:
                yield Gap(Effect.BLOCKS, finding)
            elif problem.severity == "error" or (takeover.obstacle is None and finding.code not in accepted_codes):
                yield Gap(Effect.DOUBT, finding)

    def _uncompared_gaps(self, needed_ids: Collection[str], takeover: Takeover) -> Iterator[Gap]:
        comparison = self._facts.comparison
        if missing_nodes := tuple(node for node in takeover.target_nodes if node not in comparison.nodes):
            code = "verdict.not-compared-why" if comparison.obstacle else "verdict.not-compared"
            yield _own_gap(
                Effect.DOUBT, say(code, nodes=missing_nodes, why=comparison.obstacle), "quorate drill --check"
            )
        for skipped in comparison.skipped_checks if takeover.target_nodes else ():
            is_needed = any(name.partition(":")[0] in needed_ids for name in skipped.services)
            if is_needed and skipped.node in (takeover.lost_node, *takeover.target_nodes):
                yield _own_gap(Effect.DOUBT, say("verdict.unchecked-part", what=skipped.text), "quorate drill --check")

    def _unchecked_gaps(self) -> Iterator[Gap]:
        if self._facts.present_status is None:
            yield _own_gap(Effect.DOUBT, say("verdict.no-cluster"), "quorate doctor", remedy="verdict.ask-later")
        elif self._uninspected:
            yield _own_gap(Effect.DOUBT, say("verdict.unchecked-part", what=self._uninspected[0]), "quorate doctor")

    def _overlap_of(self, rsc: Resource, takeover: Takeover | None, gaps: Sequence[Gap]) -> Overlap:
        is_presumed_off = takeover is not None and takeover.last_step is StepKind.ASSUMPTION
        has_overlap_gap = any(gap.effect is Effect.TWICE for gap in gaps)
        if _runs_several_copies(rsc) and not (is_presumed_off and has_overlap_gap):
            return Overlap.INTENDED
        if is_presumed_off or has_overlap_gap:
            return Overlap.POSSIBLE
        facts = self._facts
        is_complete = facts.present_status is not None and not facts.unasked_nodes and not self._uninspected
        return Overlap.PREVENTED if is_complete else Overlap.UNKNOWN

    def _is_compared(self, own_ids: Collection[str]) -> bool:
        facts = self._facts
        names = [name for problem in facts.readiness_problems for name in problem.services]
        names += [name for skipped in facts.comparison.skipped_checks for name in skipped.services]
        is_complete = facts.running_cluster is not None and {*facts.running_cluster.peers} < {*facts.comparison.nodes}
        return is_complete and not any(name.partition(":")[0] in own_ids for name in names)


def _is_protected(facts: DoctorFacts, protection: SplitBrainProtection) -> bool:
    """Return whether anything would stop some node after a split."""
    cib, nodes = facts.cib, facts.settings.nodes
    has_device = cib is not None and any(can_stop_node(protection.devices, cib, node.name) for node in nodes)
    return protection.has_promises or (
        protection.is_fencing_enabled and bool(has_device or protection.watchdog_wait_ms)
    )


def _enabled_parts(rsc: Resource) -> list[Resource]:
    """Return the primitives of a resource, without the members of a group that are disabled or wait for such a one."""
    return enabled_members(rsc) if rsc.kind is ResourceVariant.GROUP else list(primitives_of(rsc))


def _runs_several_copies(rsc: Resource) -> bool:
    """Return whether a resource has several instances, none of which must be the only one of its kind."""
    if rsc.bundle is not None:
        return (
            len(rsc.bundle.replicas) > 1
            and not rsc.bundle.promoted_max
            and not any(replica.ip for replica in rsc.bundle.replicas)
        )
    return rsc.clone is not None and rsc.clone.clone_max != 1 and not rsc.promotable and not is_unique_clone(rsc)


def _find_unfenced_start(rsc: Resource) -> Resource | None:
    """Return a primitive that is not harmless, and that `requires` lets start before a lost node is fenced."""
    for part in _enabled_parts(rsc):
        if part.requires >= Requires.FENCING and rsc.kind is ResourceVariant.GROUP and is_ordered(rsc):
            return None  # The later members wait for this one.
        if part.requires < Requires.FENCING and not part.is_harmless:
            return part
    return None


def _ignored_stop_gaps(rsc: Resource) -> Iterator[Gap]:
    """Yield a gap for each primitive that counts as stopped or demoted although that action has failed."""
    for part in _enabled_parts(rsc):
        for action in ("stop", "demote") if rsc.promotable else ("stop",):
            if not part.is_harmless and operation_settings(part, None, action).on_fail is OnFail.IGNORE:
                problem = say("verdict.failure-ignored", name=part.id.partition(":")[0], action=action)
                yield _own_gap(
                    Effect.TWICE, problem, "crm configure edit", code=_IGNORED_STOP_CODE, remedy="verdict.heed-failure"
                )


def _guests_of(rsc: Resource) -> list[Resource]:
    """Return the virtual machines of the guest nodes on which a service runs."""
    connections = (node.remote_resource for part in primitives_of(rsc) for node in part.running_on)
    containers = (connection.container for connection in connections if connection is not None)
    return list(dict.fromkeys(guest for guest in containers if guest is not None and guest.top is not rsc))


def _ids_of(part: Resource) -> Iterator[str]:
    """Yield the IDs by which a finding can name a primitive: its own, and those of what contains it."""
    yield part.id.partition(":")[0]
    if part.parent is not None:
        yield from _ids_of(part.parent)


def _serving_nodes(parts: Sequence[Resource]) -> list[str]:
    """Return the machines whose loss interrupts a service. Those that are lost already are left out."""
    promoted_parts = [part for part in parts if part.role is Role.PROMOTED]
    return sorted(
        {_machine_of(node) for part in promoted_parts or parts for node in part.running_on if not node.unclean}
    )


def _machine_of(node: Node) -> str:
    container = node.remote_resource.container if node.remote_resource is not None else None
    return container.running_on[0].name if container is not None and container.running_on else node.name


def _answer_of(gaps: Iterable[Gap]) -> FailoverAnswer:
    effects = {gap.effect for gap in gaps}
    if Effect.BLOCKS in effects:
        return FailoverAnswer.NOT_READY
    return FailoverAnswer.UNKNOWN if Effect.DOUBT in effects else FailoverAnswer.READY


def _rank_case(case: tuple[Takeover | None, list[Gap]]) -> tuple[int, bool, int]:
    """Return a key by which the worst loss comes first."""
    takeover, gaps = case
    outage_ms = takeover.outage_ms if takeover is not None else None
    return _answer_of(gaps).rank, outage_ms is not None, -(outage_ms or 0)


def _own_gap(
    effect: Effect,
    problem: LocalizedText,
    command: str,
    *,
    code: str = UNCHECKED_CODE,
    remedy: str = "verdict.see-more",
) -> Gap:
    finding = Finding(
        code=code,
        severity=Severity.WARNING,
        problem=problem,
        location=CONFIGURATION_LOCATION,
        remedy=say(remedy),
        remedy_lines=(command,),
    )
    return Gap(effect, finding)


def _unexplained_gap(service: str, takeover: Takeover | None) -> Gap:
    """Return the gap for a service that is down or would stay down, if no finding says why."""
    if takeover is not None and takeover.obstacle in (Obstacle.NO_QUORUM, Obstacle.NO_PROOF):
        node, code = takeover.lost_node, "quorum-thin" if takeover.obstacle is Obstacle.NO_QUORUM else "no-fencing"
        problem = say("verdict.stays-down", node=node, why=say(takeover.obstacle.value, node=node))
        return _own_gap(Effect.BLOCKS, problem, "quorate status", code=code)
    problem = say("verdict.not-running" if takeover is None else "verdict.no-cause", name=service)
    return _own_gap(Effect.BLOCKS, problem, f"quorate explain {service}", code="no-other-node")


def _arrange_gaps(gaps: Iterable[Gap]) -> tuple[Gap, ...]:
    """Return the gaps by their effect, each only once. Lesser ones would distract from what blocks the failover."""
    kept: list[Gap] = []
    for gap in sorted(gaps, key=lambda gap: gap.effect):
        if kept and kept[0].effect is Effect.BLOCKS and gap.effect > Effect.TWICE:
            break
        if all(other.finding.problem != gap.finding.problem for other in kept):
            kept.append(gap)
    return tuple(kept)
