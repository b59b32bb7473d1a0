"""Checks what quorate's tools said against what the harness did and saw. These are pure functions.

All times are BOOTTIME in nanoseconds, except those in an `Incident`, which are seconds since the epoch.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterable, Iterator, Sequence

import msgspec

from quorate.lab.stacks import VIRTUAL_IP
from tests.cluster.third_party import THIRD
from tests.machines.nemesis.judge import SECOND

from .evidence import Evidence, Finding, outages
from .observer import MACHINE
from .outcome import Harm
from .troubles import TROUBLES

TOLERANCE_NS, TOLERANCE_SHARE = SECOND, 0.2
# The client needs these resources. The last is an imported address.
CLIENT_SERVICES = re.compile(f"service|vip|nginx|ip-{VIRTUAL_IP}")
PLANNED_GAP_NS = 32 * SECOND  # The manual calls a planned interruption an outage after 30 whole seconds.
# With these troubles, a service can run well and still not reach the client.
_CLIENT_TROUBLES = ("client-cut", "dead-network", "nic-loss", "isolation n1,n2")
_SERVER_TROUBLES = ("crash", "stopped-service", "broken-service")
Span = tuple[int, int]


class Interruption(msgspec.Struct, frozen=True):
    resource: str
    down_since: float
    up_at: float | None
    downtime_min_s: float
    downtime_max_s: float


class Incident(msgspec.Struct, frozen=True):
    """An element of the output of `quorate explain --incident list --json`."""

    id: str
    started_at: float
    ended_at: float | None
    cause: str
    nodes: tuple[str, ...]
    services: tuple[Interruption, ...]


class Account(msgspec.Struct, frozen=True):
    """The incidents that a member listed at the end of a run."""

    node: str
    members: frozenset[str]
    at: int
    incidents: tuple[Incident, ...]


class HealthReport(msgspec.Struct, frozen=True):
    """The answer of a tool on a node whose status showed the service as down, both before and after it."""

    command: str
    node: str
    span: Span
    is_healthy: bool


class Story(msgspec.Struct, frozen=True, kw_only=True):
    boot_epoch_ns: int  # The wall-clock time at which BOOTTIME was 0.
    accounts: Sequence[Account] = ()
    health_reports: Sequence[HealthReport] = ()

    def to_boottime(self, epoch_s: float) -> int:
        return int(epoch_s * SECOND) - self.boot_epoch_ns


def check_story(story: Story, evidence: Evidence) -> Iterator[Finding]:
    waits = outages(evidence.answer_times, evidence.began, evidence.ended)
    for report in story.health_reports:
        for began, ended in waits:
            is_planned = (
                report.span[0] < evidence.planned_until
                or _is_failback(evidence, (began, ended))
                or _is_cluster_restart(evidence, (began, ended))
            )
            grace = PLANNED_GAP_NS if is_planned else 0
            if report.is_healthy and began + grace <= report.span[0] and report.span[1] <= ended:
                yield Harm.WRONG_STORY, f"`{report.command}` reports health on {report.node}"
    for first, second in find_disagreements(story.accounts):
        yield Harm.WRONG_STORY, f"{first} and {second} list different incidents"
    if story.accounts:
        # A node that is still cut off cannot know that the service has returned elsewhere.
        account = max(story.accounts, key=lambda account: (account.node == evidence.last_server, len(account.members)))
        yield from _check_causes(story, account, evidence)
        for other in story.accounts:
            if other.members == account.members:
                yield from _check_downtimes(story, other, evidence, waits)


def _is_cluster_restart(evidence: Evidence, wait: Span) -> bool:
    """Return whether the client was served until the cluster was stopped, and no other trouble has followed."""
    troubles = [(at, name) for at, text in evidence.steps if at <= wait[1] and (name := text.split()[0]) in TROUBLES]
    return any(at <= wait[0] and name == "cluster-stop" for at, name in troubles[-1:])


def _is_failback(evidence: Evidence, wait: Span) -> bool:
    """Return whether the client waits because the service is moved from a node without any trouble back to n1."""
    calls = [call for call in evidence.agent_calls if wait[0] - TOLERANCE_NS <= call.at <= wait[1]]
    return (
        evidence.has_failback
        and any(call.action == "stop" and call.node not in ("n1", *evidence.troubled_nodes) for call in calls)
        and {call.node for call in calls if call.action == "start"} == {"n1"}
    )


def find_disagreements(accounts: Sequence[Account]) -> list[tuple[str, str]]:
    """Return the pairs of nodes that are in one partition, but list different incidents."""

    def summarize(account: Account) -> Sequence[object]:
        # Each node measures the times itself, so they are compared with the client's instead.
        return sorted(
            (
                incident.id,
                incident.cause,
                incident.ended_at is None,
                {*incident.nodes},
                {s.resource for s in incident.services},
            )
            for incident in account.incidents
        )

    return [
        (first.node, second.node)
        for first, second in itertools.combinations(accounts, 2)
        if first.members == second.members and summarize(first) != summarize(second)
    ]


def _check_causes(story: Story, account: Account, evidence: Evidence) -> Iterator[Finding]:
    """Check that an incident names each node that lost its power, or on which the service was killed."""
    boots = [period for period in evidence.periods if period.subject == MACHINE]
    for period in evidence.periods:
        at = period.last_seen
        has_witness = any(
            boot.node in account.members and boot.first_seen < at and not boot.has_ended for boot in boots
        )
        is_managed = period.node != THIRD and (period.subject == MACHINE or not evidence.is_harmless)
        if period.has_ended and period.is_excused and at >= evidence.began and has_witness and is_managed:
            if not any(
                period.node in incident.nodes
                and (incident.ended_at is None or story.to_boottime(incident.ended_at) > at)
                for incident in account.incidents
            ):
                yield Harm.WRONG_STORY, f"no incident names the end of the {period.subject} on {period.node}"


def _check_downtimes(story: Story, account: Account, evidence: Evidence, waits: Sequence[Span]) -> Iterator[Finding]:
    """Compare the client's waits with the reported range, in each stretch of time in which either has an outage."""
    certain_spans, possible_spans, extents = [], [], []
    for service in (service for incident in account.incidents for service in incident.services):
        if CLIENT_SERVICES.fullmatch(service.resource):
            end = account.at if service.up_at is None else story.to_boottime(service.up_at)
            extents.append((story.to_boottime(service.down_since), end))  # Repeated crashes are reported as a sum.
            certain_spans.append((end - int(service.downtime_min_s * SECOND), end))
            possible_spans.append((end - int(service.downtime_max_s * SECOND), end))
    is_client_troubled = any(text.startswith(_CLIENT_TROUBLES) for _, text in evidence.steps)
    if not evidence.is_server_watched:
        is_client_troubled |= any(text.startswith(_SERVER_TROUBLES) for _, text in evidence.steps)
    for began, ended in _merge([*waits, *possible_spans, *extents]):
        stretch = max(began, evidence.began), min(ended, evidence.ended)
        measured, least, most = (_length_within(spans, stretch) for spans in (waits, certain_spans, possible_spans))
        is_overstated = measured < least - max(TOLERANCE_NS, least * TOLERANCE_SHARE)
        is_understated = measured > most + max(TOLERANCE_NS, most * TOLERANCE_SHARE)
        is_knowable = not is_client_troubled and (most > 0 or _has_anything_ended(evidence, stretch))
        if is_overstated or (is_understated and is_knowable):
            yield (
                Harm.WRONG_DOWNTIME,
                f"the client waited {measured / SECOND:.1f} s, not {least / SECOND:.1f} to {most / SECOND:.1f} s",
            )


def _has_anything_ended(evidence: Evidence, span: Span) -> bool:
    """Return whether a machine, a service or an address went away. A pause that the cluster sits out is no incident."""
    return any(period.has_ended and span[0] - SECOND <= period.last_seen <= span[1] for period in evidence.periods)


def _merge(spans: Iterable[Span]) -> list[Span]:
    merged: list[Span] = []
    for began, ended in sorted(spans):
        if merged and began <= merged[-1][1]:
            merged[-1] = merged[-1][0], max(ended, merged[-1][1])
        else:
            merged.append((began, ended))
    return merged


def _length_within(spans: Iterable[Span], limits: Span) -> int:
    return sum(max(0, min(ended, limits[1]) - max(began, limits[0])) for began, ended in _merge(spans))
