"""The doctor: the health checks of a cluster. It does no I/O; callers gather the facts.

`verdict` summarizes the cluster's current state as a list of points. `examine` runs all rules and reports what the
cluster lacks to be safe. It returns outages first and then the other findings by severity, and sets aside those that
the operator has accepted.

Every finding code is listed in `CODES`. Its explanation is in `quorate.model.words`, and docs/doctor.md is checked
against it.
"""

from __future__ import annotations

import msgspec

from quorate.model.sentences import Sentence, say

from . import bonds, fencing, live, outages, promises, quorum, services, storage, timing
from .bonds import left_behind
from .condition import UNDER_WAY, State, serves, state_of, with_failures
from .departure import cost_of_leaving, objection_to_reload, services_lost_by_rest
from .facts import Card, Facts, MachineFacts, MachineProblem, Peer, Running, stance_of
from .findings import Finding, Point, Rank, Severity, as_line, in_full
from .live import problem_of_room, problem_of_run_directory
from .next_loss import Crowded, crowded, sizes_of
from .seen import NodeState, being_fenced, state_beside, state_of_node
from .services import unwatched
from .standing import verdict

__all__ = [
    "CODES",
    "UNDER_WAY",
    "Card",
    "Crowded",
    "Diagnosis",
    "Facts",
    "Finding",
    "MachineFacts",
    "NodeState",
    "Peer",
    "Point",
    "MachineProblem",
    "Rank",
    "Running",
    "Severity",
    "State",
    "as_line",
    "being_fenced",
    "cost_of_leaving",
    "crowded",
    "examine",
    "in_full",
    "left_behind",
    "meaning",
    "objection_to_reload",
    "problem_of_room",
    "problem_of_run_directory",
    "serves",
    "services_lost_by_rest",
    "sizes_of",
    "state_beside",
    "state_of",
    "state_of_node",
    "unwatched",
    "verdict",
    "with_failures",
]

CODES = (
    *outages.CODES,
    *outages.DRILL_CODES,
    "cannot-run",
    "machine",
    live.DISK_FULL,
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
    *quorum.STORE_CODES,
    "addresses-crossed",
    "shared-path",
    "arbiter-shares-path",
    "arbiter-faulty",
    "arbiter-is-node",
    "grace-short",
    *promises.CODES,
    "lease-long",
    "disk-times",
    "odd-value",
    "no-monitor",
    *timing.CODES,
    "address-twice",
    "needs-dlm",
    *bonds.CODES,
    bonds.DATA_STAYS,
    "lock-guards-nothing",
    "lock-lease-short",
    "move-left",
    "not-interleaved",
    "no-stickiness",
    "waiting",
    "node-absent",
    "last-start",
    live.UNHEALTHY,
    "changes-lost",
    "left-running",
    "path-down",
    "settings-differ",
    "versions-differ",
    "clocks-differ",
    "zones-differ",
    *storage.CODES,
    storage.NFS_CLIENTS,
    "accepted-unknown",
)
OF_THE_LOG = ("wire-", "cause-")  # network problems keep the codes that they have in the log


def meaning(code: str) -> Sentence:
    """Return the localized explanation of a finding code."""
    return say(f"findings.{code}", days=fencing.TEST_DAYS_MAX)


class Diagnosis(msgspec.Struct, frozen=True, kw_only=True):
    """All findings of one examination."""

    findings: tuple[Finding, ...]
    # the findings that the operator has accepted, each with the reason
    accepted: tuple[tuple[Finding, str], ...] = ()

    @property
    def worst(self) -> Severity | None:
        return max((finding.severity for finding in self.findings), default=None)


def examine(facts: Facts) -> Diagnosis:
    """Run all rules, and return their findings: outages first, then by severity."""
    facts = storage.relevant(facts)
    stance, points = stance_of(facts), outages.points(facts)
    found = [
        *live.waiting(facts, points),
        *outages.findings(facts, points),
        *outages.copies(facts, points),
        *live.nodes(facts, points),
        *live.unhealthy_nodes(facts),
        *live.machine(facts, points),
        *fencing.findings(facts, stance),
        *quorum.findings(facts, stance),
        *quorum.shared_paths(facts),
        *quorum.store_findings(facts, stance),
        *timing.findings(facts, stance),
        *services.findings(facts),
        *timing.timeouts(facts),
        *bonds.findings(facts),
        *bonds.data_left_behind(facts),
        *services.placing_findings(facts),
        *outages.drill_findings(facts),
        *storage.findings(facts),
        *storage.nfs_exports(facts),
        *live.findings(facts),
        *live.time_zones(facts),
        *promises.findings(facts, stance),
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
        # The sort is stable, so equal findings keep the order of the rules.
        findings=tuple(sorted(left, key=lambda finding: (not finding.is_down, -finding.severity))),
        accepted=tuple((finding, reasons[finding.code]) for finding in accepted),
    )
