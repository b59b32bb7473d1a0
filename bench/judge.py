"""The judge of the differential test. It compares how a service ended with events and with polling only, and does no I/O."""

from __future__ import annotations

import enum
import re
from collections.abc import Mapping

import msgspec

# Whoever starts a second instance by hand does not tell the cluster. It has this long to find and report the instance.
REPORT_WITHIN_S = 10.0
# The warnings at the top of `quorate status` which say that a service runs, or may run, on another node too.
_TWICE = re.compile(r"must run only once|also runs? on|left processes running")


class Harm(enum.Enum):
    TWICE = "on two nodes"
    DOWN = "not served"
    FENCED = "node fenced"
    BLOCKED = "blocked"
    DOUBLED = "twice on one node"
    MISREPORTED = "status is wrong"
    UNSETTLED = "not settled"
    BANNED = "banned"
    FAILED_OVER = "on the wrong node"


# A failover, and the ban that causes it, are better than these.
GRAVE = frozenset({Harm.TWICE, Harm.DOWN, Harm.FENCED, Harm.BLOCKED})
MILD = frozenset({Harm.BANNED, Harm.FAILED_OVER})


class EndState(msgspec.Struct, frozen=True, kw_only=True):
    """What became of one service in one cluster."""

    # The node on which it should be.
    home: str
    # Seen from outside: how many instances each node has, and the nodes on which it answers.
    instances: Mapping[str, int]
    serving: frozenset[str]
    # The nodes that are off or have booted again.
    fenced: frozenset[str] = frozenset()
    # From the cluster's status: where it is active, and where its failures keep it from running.
    active: frozenset[str]
    banned: frozenset[str] = frozenset()
    is_blocked: bool = False
    is_settled: bool = True
    # The longest time for which it ran on two nodes while the status did not say so, and whether that is so at the end.
    unreported_s: float = 0.0
    ends_unreported: bool = False
    # The cluster had counted a failure before the next regular monitor was due.
    has_failed_early: bool = False

    @property
    def harms(self) -> frozenset[Harm]:
        running = {node for node, count in self.instances.items() if count} | self.serving
        conditions = {
            Harm.TWICE: len(running) > 1,
            Harm.DOWN: not self.serving,
            Harm.FENCED: bool(self.fenced),
            Harm.BLOCKED: self.is_blocked,
            Harm.DOUBLED: any(count > 1 for count in self.instances.values()),
            Harm.MISREPORTED: len(running) < 2 and self.active != self.serving,
            Harm.UNSETTLED: not self.is_settled,
            Harm.BANNED: bool(self.banned),
            Harm.FAILED_OVER: bool(self.serving) and self.home not in self.serving,
        }
        return frozenset(harm for harm, holds in conditions.items() if holds)


class NotTried(msgspec.Struct, frozen=True):
    """The cluster did not come up, or the disturbance did not happen as planned."""

    reason: str


Outcome = EndState | NotTried


def violations(events: Outcome, polling: Outcome, *, is_harmless: bool, is_fatal: bool = False) -> list[str]:
    """Return why a case fails, or nothing if it passes.

    `is_harmless` says that the service was healthy at each regular monitor. If polling is harmed even so, the
    comparison would prove nothing: the cluster may have ignored `monitor-on-event=false`, or have failed because of its
    own full disk in both arms. `is_fatal` says that the service crashed for good. If events do not find that sooner
    than polling, both arms are the same.
    """
    reasons = []
    for arm, outcome in (("events", events), ("polling", polling)):
        if isinstance(outcome, NotTried):
            reasons.append(f"not tried with {arm}: {outcome.reason}")
        elif outcome.ends_unreported or outcome.unreported_s > REPORT_WITHIN_S:
            reasons.append(f"on two nodes unreported with {arm}")
    if isinstance(events, EndState) and isinstance(polling, EndState):
        worse = events.harms - polling.harms
        if len(events.banned) > len(polling.banned):
            worse |= {Harm.BANNED}
        if polling.harms & GRAVE:
            worse -= MILD
        if worse:
            reasons.append(f"worse with events: {_format_harms(worse)}")
        if not polling.is_settled:
            reasons.append("not tried with polling: it reached no end state")
        elif is_harmless and polling.harms:
            reasons.append("polling was harmed, with nothing to notice")
        if is_fatal and (polling.has_failed_early or not events.has_failed_early):
            reasons.append("events made no difference")
    return reasons


def format_outcome(outcome: Outcome) -> str:
    if isinstance(outcome, NotTried):
        return "not tried"
    overlap = f" (on two nodes unreported for {outcome.unreported_s:.1f} s)" if outcome.unreported_s else ""
    return (_format_harms(outcome.harms) or "unharmed") + overlap


def _format_harms(harms: frozenset[Harm]) -> str:
    return ", ".join(harm.value for harm in Harm if harm in harms)


def reports_twice(status: str, service: str) -> bool:
    """Return whether the output of `quorate status` warns of a second instance of the service. A warning about a failure is not enough."""
    warnings = (line for line in status.splitlines() if line.startswith("!! "))
    return any(_TWICE.search(line) and service in re.findall(r"[\w-]+", line) for line in warnings)


class Overlap:
    """Measures, from samples, for how long one service runs on two nodes while the status does not say so."""

    def __init__(self) -> None:
        self.longest_s = 0.0
        self._since: float | None = None

    @property
    def is_open(self) -> bool:
        return self._since is not None

    def add_sample(self, now: float, *, is_unreported: bool) -> None:
        if not is_unreported:
            self._since = None
            return
        self._since = now if self._since is None else self._since
        self.longest_s = max(self.longest_s, now - self._since)
