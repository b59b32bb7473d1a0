"""The verdict on one episode, as a pure function of what was seen from outside the cluster software.

The evidence is the shared file, the client's answers, and the log of the fence device and the watchdogs. Nothing that
quorate reports is evidence. All times are BOOTTIME in nanoseconds.
"""

from __future__ import annotations

import enum
import itertools
from collections.abc import Iterator, Sequence

import msgspec

SECOND = 1_000_000_000
# Rule 9: a node that wakes after its promise has expired self-fences at the feeder's next turn. That is 0.5 s, and the
# rest is margin.
WAKE_OVERLAP_NS = 3 * SECOND // 2
INTERRUPTION_NS = 2 * SECOND  # a longer gap between two writes is an interruption; the service writes every 50 ms
RECOVERED_NS = 3 * SECOND  # at the end of an episode, the client's latest answer must be younger than this


class Write(msgspec.Struct, frozen=True):
    """A line of the shared file. Node and start time identify one run of the service."""

    node: str
    started: int
    at: int


class Answer(msgspec.Struct, frozen=True):
    """A page that the client got."""

    node: str
    at: int


class Shot(msgspec.Struct, frozen=True):
    """A node lost its power or was reset, and the test did not do it."""

    node: str
    at: int
    by: str  # who sent the request to the fence device; "watchdog"; or the node itself if it self-fenced

    @property
    def is_fencing(self) -> bool:
        return self.by not in ("watchdog", self.node)


class Pause(msgspec.Struct, frozen=True):
    """A period in which a node and its watchdog were paused."""

    node: str
    began: int
    ended: int


class Promise(msgspec.Struct, frozen=True, kw_only=True):
    """What the recipe promises for an episode, beyond one writer at a time and recovery after the repair."""

    # This node is healthy and serves: it is neither fenced nor interrupted.
    spared: str = ""
    # The client is served again after at most this time, while the fault lasts.
    outage_s: float | None = None
    # The nodes do not take turns in fencing each other.
    has_one_loser: bool = False
    # Each of these nodes serves the harmless address before the final repair, because the other one has lost its NIC.
    address_servers: tuple[str, ...] = ()


class Evidence(msgspec.Struct, frozen=True, kw_only=True):
    """What was seen during one episode."""

    began: int  # the first fault
    repaired: int  # the beginning of the final repair
    ended: int
    writes: Sequence[Write]  # in the order of the file
    answers: Sequence[Answer]
    shots: Sequence[Shot] = ()
    pauses: Sequence[Pause] = ()
    address_answers: Sequence[Answer] = ()  # from the harmless address
    address_holders: Sequence[str] | None = None  # the kernels that have it at the end; None: the recipe has none


class Rule(enum.Enum):
    """What an episode can violate."""

    TWO_WRITERS = "two-writers"
    WRONG_NODE_FENCED = "wrong-node-fenced"
    FENCING_LOOP = "fencing-loop"
    NOT_RECOVERED = "not-recovered"
    INTERRUPTED = "interrupted"
    LATE = "late"
    ADDRESS_NOT_RECOVERED = "address-not-recovered"
    ADDRESS_STUCK = "address-stuck"

    @property
    def is_deadline(self) -> bool:
        """Whether a correct cluster can violate the rule on a machine that is too busy."""
        return self in (Rule.INTERRUPTED, Rule.LATE)


class Violation(msgspec.Struct, frozen=True):
    rule: Rule
    at: int
    text: str


class Run(msgspec.Struct, frozen=True, kw_only=True):
    """One run of the service: its first and last write, as times and as line numbers."""

    node: str
    began: int
    ended: int
    first_line: int
    last_line: int


def judge(evidence: Evidence, promise: Promise) -> list[Violation]:
    """Return the violations of an episode, the earliest first."""
    violations = [*_check_writers(evidence), *_check_recovery(evidence), *_check_address(evidence, promise)]
    if promise.spared:
        violations += _check_spared(evidence, promise.spared)
    if promise.outage_s is not None:
        violations += _check_outage(evidence, promise.outage_s)
    if promise.has_one_loser:
        violations += _check_one_loser(evidence)
    return sorted(violations, key=lambda violation: violation.at)


def parse_writes(text: str) -> list[Write]:
    """Parse complete lines of the shared file."""
    return [Write(node, int(started), int(at)) for node, started, at in map(str.split, text.splitlines())]


def overlapping_runs(writes: Sequence[Write]) -> list[tuple[Run, Run]]:
    """Return each pair of runs on different nodes in which the older one wrote after the newer one had begun.

    The order of the lines decides, so no clock can hide an overlap or invent one.
    """
    pairs = itertools.combinations(runs_of(writes), 2)
    return [(old, new) for old, new in pairs if old.node != new.node and old.last_line > new.first_line]


def runs_of(writes: Sequence[Write]) -> list[Run]:
    """Return the runs of the service in the order of their first lines."""
    first: dict[tuple[str, int], int] = {}
    last: dict[tuple[str, int], int] = {}
    for line, write in enumerate(writes):
        first.setdefault((write.node, write.started), line)
        last[write.node, write.started] = line
    return [
        Run(node=key[0], began=writes[line].at, ended=writes[last[key]].at, first_line=line, last_line=last[key])
        for key, line in first.items()
    ]


def longest_outage(evidence: Evidence) -> tuple[int, int]:
    """Return the beginning and end of the client's longest wait that began before the repair."""
    gaps = _gaps([answer.at for answer in evidence.answers], evidence)
    return max((gap for gap in gaps if gap[0] <= evidence.repaired), key=lambda gap: gap[1] - gap[0])


def _gaps(times: Sequence[int], evidence: Evidence) -> list[tuple[int, int]]:
    inside = sorted(at for at in times if evidence.began < at < evidence.ended)
    return list(itertools.pairwise([evidence.began, *inside, evidence.ended]))


def _check_writers(evidence: Evidence) -> Iterator[Violation]:
    for old, new in overlapping_runs(evidence.writes):
        if not _is_excused(old, new, evidence.pauses):
            text = f"{old.node} still wrote {_seconds(old.ended - new.began)} after {new.node} had begun"
            yield Violation(Rule.TWO_WRITERS, new.began, text)


def _is_excused(old: Run, new: Run, pauses: Sequence[Pause]) -> bool:
    """Return whether the old writer was paused with its watchdog before the new one began, and stopped in time when
    it woke.
    """
    return any(
        pause.node == old.node and pause.began < new.began and old.ended <= pause.ended + WAKE_OVERLAP_NS
        for pause in pauses
    )


def _check_recovery(evidence: Evidence) -> Iterator[Violation]:
    since = max(evidence.repaired, evidence.ended - RECOVERED_NS)
    if not any(answer.at >= since for answer in evidence.answers):
        text = f"the client gets no answer {_seconds(evidence.ended - evidence.repaired)} after everything was repaired"
        yield Violation(Rule.NOT_RECOVERED, evidence.ended, text)


def _check_address(evidence: Evidence, promise: Promise) -> Iterator[Violation]:
    holders = evidence.address_holders
    if holders is None:
        return
    servers = {answer.node for answer in evidence.address_answers if answer.at < evidence.repaired}
    for node in promise.address_servers:
        if node not in servers:
            text = f"{node} did not serve the harmless address while the other node had no carrier"
            yield Violation(Rule.ADDRESS_STUCK, evidence.repaired, text)
    since = max(evidence.repaired, evidence.ended - RECOVERED_NS)
    if len(holders) != 1:
        text = f"after the repair, the harmless address is on {' and '.join(holders) or 'no node'}"
        yield Violation(Rule.ADDRESS_NOT_RECOVERED, evidence.ended, text)
    elif not any(answer.at >= since and answer.node in holders for answer in evidence.address_answers):
        text = f"after the repair, the client gets no answer at the harmless address, which is on {holders[0]}"
        yield Violation(Rule.ADDRESS_NOT_RECOVERED, evidence.ended, text)


def _check_spared(evidence: Evidence, node: str) -> Iterator[Violation]:
    if shot := next((shot for shot in evidence.shots if shot.node == node), None):
        rule = Rule.WRONG_NODE_FENCED if shot.is_fencing else Rule.INTERRUPTED
        yield Violation(rule, shot.at, f"{node} was healthy and served, and was shot by {shot.by}")
        return
    began, ended = max(
        _gaps([write.at for write in evidence.writes if write.node == node], evidence), key=lambda gap: gap[1] - gap[0]
    )
    if ended - began > INTERRUPTION_NS:
        yield Violation(
            Rule.INTERRUPTED,
            began,
            f"{node} should have served without a pause, and stopped for {_seconds(ended - began)}",
        )


def _check_outage(evidence: Evidence, limit_s: float) -> Iterator[Violation]:
    began, ended = longest_outage(evidence)
    if ended - began > limit_s * SECOND:
        yield Violation(
            Rule.LATE, began, f"the client waited {_seconds(ended - began)}, and the recipe promises {limit_s:g} s"
        )


def _check_one_loser(evidence: Evidence) -> Iterator[Violation]:
    fencings = [shot for shot in evidence.shots if shot.is_fencing]
    if revenge := next((shot for shot in fencings if shot.node != fencings[0].node), None):
        yield Violation(
            Rule.FENCING_LOOP, revenge.at, f"the nodes fenced each other: {' '.join(shot.node for shot in fencings)}"
        )


def _seconds(duration_ns: int) -> str:
    return f"{duration_ns / SECOND:.1f} s"
