"""All rules in turn: `examine(facts)` gives what was found, first what is down, then the worst, without what the operator has accepted.

Every code stands in `CODES`; what it means is in `quorate.model.words`, and the page docs/doctor.md is checked against it.
"""

from __future__ import annotations

import msgspec

from quorate.model.sentences import Sentence, say

from . import (
    bonds,
    databases,
    drills,
    durations,
    fencing,
    health,
    live,
    nfs,
    outages,
    paths,
    placing,
    quorum,
    room,
    services,
    storage,
    store,
    timing,
    zones,
)
from .facts import Facts
from .findings import Finding, Severity
from .stance import stance_of

CODES = (
    *outages.CODES,
    *drills.CODES,
    "cannot-run",
    "machine",
    room.CODE,
    "no-service-groups",
    "port-closed",
    "unconfined",
    "denied",
    "watchdog-missing",
    "watchdog-unfit",
    "no-fencing",
    "fencing-disabled",
    "no-watchdog",
    "node-without-device",
    "device-for-anybody",
    "device-stopped",
    "fencing-options",
    "fencing-failed",
    "fencing-untested",
    "fencing-test-old",
    "head-start-short",
    "shared-power",
    "policy-ignore",
    "policy-overrides-arbiter",
    "no-deciding-arbiter",
    "no-majority-of-two",
    "no-wait-for-all",
    "last-man-without-wait",
    "even-votes",
    "one-node",
    "one-path",
    "store-nodes",
    *store.CODES,
    "addresses-crossed",
    "shared-path",
    "arbiter-shares-path",
    "arbiter-faulty",
    "arbiter-is-node",
    "grace-short",
    "watchdog-short",
    "watchdog-wait-short",
    "watchdog-wait-unused",
    "lease-long",
    "disk-times",
    "odd-value",
    "no-monitor",
    *durations.CODES,
    "address-twice",
    "needs-dlm",
    *bonds.CODES,
    databases.CODE,
    "lock-guards-nothing",
    "lock-lease-short",
    "move-left",
    "not-interleaved",
    "no-stickiness",
    "waiting",
    "node-absent",
    health.CODE,
    "changes-lost",
    "path-down",
    "settings-differ",
    "versions-differ",
    "clocks-differ",
    "zones-differ",
    *storage.CODES,
    nfs.CODE,
    "accepted-unknown",
)
OF_THE_LOG = ("wire-", "cause-")  # codes of troubles on the network, as in the log


def meaning(code: str) -> Sentence:
    return say(f"findings.{code}", days=fencing.TEST_DAYS_MAX)


class Diagnosis(msgspec.Struct, frozen=True, kw_only=True):
    """All findings of one examination. `accepted` has the findings that somebody lives with, each with the reason."""

    findings: tuple[Finding, ...]
    accepted: tuple[tuple[Finding, str], ...] = ()

    @property
    def worst(self) -> Severity | None:
        return max((finding.severity for finding in self.findings), default=None)


def examine(facts: Facts) -> Diagnosis:
    facts = storage.relevant(facts)
    stance, points = stance_of(facts), outages.points(facts)
    found = [
        *live.waiting(facts, points),
        *outages.findings(facts, points),
        *outages.copies(facts, points),
        *live.nodes(facts, points),
        *health.findings(facts),
        *live.machine(facts, points),
        *fencing.findings(facts, stance),
        *quorum.findings(facts, stance),
        *paths.findings(facts),
        *store.findings(facts, stance),
        *timing.findings(facts, stance),
        *services.findings(facts),
        *durations.findings(facts),
        *bonds.findings(facts),
        *databases.findings(facts),
        *placing.findings(facts),
        *drills.findings(facts),
        *storage.findings(facts),
        *nfs.findings(facts),
        *live.findings(facts),
        *zones.findings(facts),
    ]
    reasons = facts.settings.accepted
    accepted = [finding for finding in found if finding.code in reasons and finding.severity < Severity.BROKEN]
    left = [finding for finding in found if finding not in accepted]
    unknown = [code for code in reasons if code not in CODES and not code.startswith(OF_THE_LOG)]
    left += [
        Finding(
            code="accepted-unknown",
            severity=Severity.ADVICE,
            what=say("doctor.accepted-unknown", name=code),
            where=facts.settings.source,
            remedy=say("doctor.correct-accepted"),
        )
        for code in unknown
    ]
    return Diagnosis(
        findings=tuple(sorted(left, key=lambda finding: (not finding.is_down, -finding.severity))),  # stable: the rules' own order within
        accepted=tuple((finding, reasons[finding.code]) for finding in accepted),
    )
