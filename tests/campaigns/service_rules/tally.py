"""The exceptions that apply only at run time, and the counts of what was judged."""

from __future__ import annotations

import enum
from collections import Counter

import msgspec

from tests.campaigns import plan_checker
from tests.campaigns.plan_checker import Rule, Verdict
from tests.campaigns.runner import format_counts


class Exemption(enum.Enum):
    """An exception to a rule. The value is its reason."""

    UNNOTICED_LOSS = "What the instance needs has died, but the cluster did not know that when it made the plan."
    OUT_OF_REACH = "A node that stops its services without a plan cannot wait for a dependent on another node."
    FENCING_DISABLED = "With `stonith-enabled=false`, a dependent on a lost node counts as stopped."
    POSSIBLE_RIVAL = "A probe or a stop has failed on another node, so the resource may be active there too."
    RECORDED_FAILURE = "The service runs, but one of its operations has failed or its result was lost."
    ABANDONED_MIGRATION = (
        "The source has stopped the guest before `migrate_from`, so its state on the target is unknown."
    )
    PROVIDER_ARRIVES = "A service that is ordered after a clone restarts when that clone first starts on its node."
    NOT_INTERLEAVED = "Without `interleave`, a clone depends on every instance of the clone before it."


class Unjudged(enum.Enum):
    """A question that the run-time rules do not answer. The value says why."""

    SCORES = "The instance makes way by scores or capacity, which only the check of its plan weighs."
    LOCAL_STOP = "A node stops its services without a plan. The checkers of quorum and self-fencing judge that."
    SPLIT_BRAIN = "The operator has accepted that partitions act without regard for each other."
    CARRIER = "The instance is a container, or runs on a remote node whose connection or container is replaced."


# None means that the rule holds. A text is a violation, worded to follow the name of the instance.
Finding = str | Exemption | plan_checker.Exemption | Unjudged | plan_checker.Unjudged | None


class Tally(msgspec.Struct):
    """How often each rule, exception and open question came up, by the heading under which it is reported."""

    counts: dict[str, Counter[str]] = {}

    def add_finding(self, rule: Rule, finding: Finding) -> None:
        if isinstance(finding, (Unjudged, plan_checker.Unjudged)):
            self._add("run time, not judged", finding)
            return
        self._add("run time, judged", rule)
        if isinstance(finding, enum.Enum):
            self._add("run time, exceptions", finding)

    def add_verdict(self, subject: str, verdict: Verdict) -> None:
        for heading, counts in (
            ("judged", verdict.judged.items()),
            ("exceptions", verdict.exceptions.items()),
            ("not judged", verdict.unjudged.items()),
        ):
            for key, count in counts:
                self._add(f"{subject}, {heading}", key, count)

    def update(self, other: Tally) -> None:
        for heading, counts in other.counts.items():
            self.counts.setdefault(heading, Counter()).update(counts)

    def format_report(self) -> str:
        return "\n".join(f"{heading}: {format_counts(self.counts[heading])}" for heading in sorted(self.counts))

    def _add(self, heading: str, key: enum.Enum, count: int = 1) -> None:
        self.counts.setdefault(heading, Counter())[key.name.lower().replace("_", "-")] += count
