"""Says what each finding of the doctor means for the failover of one service.

A *gap* is a finding that bears on a failover. This module checks nothing itself.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Iterable, Iterator, Mapping

import msgspec

from quorate.core.lost_nodes.forecast import StepKind
from quorate.core.scheduler.outcome import resources_refused_without_protection
from quorate.model.fencing.advice import ways_to_fence

from .facts import DoctorFacts, SplitBrainProtection, node_promises
from .finding_subjects import Scope, scope_of, unreachable_target
from .findings import Finding, Severity
from .takeovers import Obstacle, Takeover


class Effect(enum.IntEnum):
    """What a gap does to a failover. A lower value is listed first."""

    BLOCKS = 1
    TWICE = 2  # The service could run on two nodes.
    DOUBT = 3  # The failover may fail, or it is unknown whether it works.
    CAVEAT = 4  # The failover works, but not after every kind of fault, or at a price.


class Gap(msgspec.Struct, frozen=True):
    """A finding with its effect on one service."""

    effect: Effect
    finding: Finding


def _effects(effect: Effect, codes: str) -> dict[str, Effect]:
    return dict.fromkeys(codes.split(), effect)


# These concern the resources that they name, and the services that depend on those.
_BY_RESOURCE: Mapping[str, Effect] = {
    **_effects(Effect.BLOCKS, "service-down service-blocked address-unreachable data-stays"),
    **_effects(Effect.BLOCKS, "drbd-split-brain mirror-split order-loop"),
    **_effects(Effect.DOUBT, "not-settled starts-before-disk needs-dlm drbd-unknown mirror-unknown memory-short"),
    **_effects(Effect.DOUBT, "storage-nfs-clients storage-no-notify address-conflict address-unfit"),
    **_effects(Effect.DOUBT, "address-of-node import-lost-failover storage-lvm-filter storage-udev-rules"),
    **_effects(Effect.DOUBT, "files-differ files-missing"),
    **_effects(Effect.CAVEAT, "drbd-asynchronous drbd-protocol-unknown drbd-no-fencing storage-not-whole"),
    **_effects(Effect.CAVEAT, "order-loop-at-stop address-stays bound-to-device timeout-short"),
    **_effects(Effect.CAVEAT, "storage-claim-stays storage-hold-long storage-reservations"),
}
# These say that some standby cannot take the resources over. That blocks the failover only if there is no other.
_BY_STANDBY = frozenset("address-no-standby drbd-disconnected drbd-not-in-sync drbd-peer-banned drbd-ban-left".split())
# These concern the node that would take over.
_BY_TARGET = frozenset("cannot-run disk-full node-degraded settings-differ".split())
# These concern a failover for which the other nodes need the vote of an arbiter.
_BY_ARBITER: Mapping[str, Effect] = {
    **_effects(Effect.DOUBT, "arbiter-is-node disk-times dlm-arbiter"),
    **_effects(Effect.CAVEAT, "arbiter-shares-path"),
}
# These concern the services that follow a leader key of the store, such as the address of Patroni's primary.
_BY_STORE = frozenset(("store-nodes", "store-no-power", "store-trouble"))
_DOUBT_IF_UNSAFE = frozenset(("versions-differ", "not-joined", "lease-long"))
# These concern the fence devices of the lost node. If they are unsafe, they block the failover.
_BY_DEVICE: Mapping[str, Effect] = {
    **_effects(Effect.DOUBT, "device-stopped device-doubted fencing-failed fencing-untested failover-lacks"),
    **_effects(Effect.DOUBT, "name-server-on-node fencing-options"),
    **_effects(Effect.CAVEAT, "shared-power head-start-short name-needs-dns fencing-test-old"),
}
# With these, the resources that they name could run twice, or all if they name none.
_TWICE_BY_RESOURCE = frozenset(
    """enabled-at-boot data-without-fencing service-twice address-twice lock-lease-short lock-without-reboot
    lock-guards-nothing storage-no-claim storage-assembled-at-boot dlm-fencing""".split()
)
# With these, a node may count as stopped while it runs.
_TWICE_FOR_ALL = frozenset(
    """fencing-disabled no-watchdog no-deciding-arbiter policy-ignore policy-overrides-arbiter same-machine
    device-for-anybody device-doubted pause-not-covered watchdog-missing""".split()
)
_TWICE_ONLY_IF_UNSAFE = frozenset(("policy-ignore", "lock-lease-short"))
# These say why an obstacle that the prediction has found is there.
_CAUSES: Mapping[Obstacle, Collection[str]] = {
    Obstacle.ALONE: ("node-absent", "one-node"),
    Obstacle.NO_QUORUM: "quorum-thin no-majority-of-two arbiter-faulty node-absent".split(),
    Obstacle.NO_PROOF: """no-fencing fencing-disabled node-without-device watchdog-unarmed watchdog-unfit
        watchdog-wait-unused watchdog-wait-short failover-time-short policy-overrides-arbiter""".split(),
    Obstacle.NO_NODE: "no-other-node not-managed node-absent node-unhealthy one-node store-no-power".split(),
    Obstacle.FAILED_START: (),
}
_CAUSES_OF_OUTAGE = ("waiting", "not-managed", "no-fencing", "address-awaited")
_LOCAL_DATA_CODE = "data-stays"  # It is a guess, because the doctor cannot see every kind of replication.
_NO_TICKET_CODE = "ticket-elsewhere"
CODES = frozenset(
    (*_BY_RESOURCE, *_BY_STANDBY, *_BY_TARGET, *_BY_DEVICE, *_DOUBT_IF_UNSAFE, *_TWICE_BY_RESOURCE, *_TWICE_FOR_ALL)
).union(_BY_ARBITER, _BY_STORE, _CAUSES_OF_OUTAGE, *_CAUSES.values(), [_NO_TICKET_CODE])


class GapFinder:
    """Picks the gaps of a service from the doctor's findings.

    An accepted finding raises no doubt, because the operator has judged it. If it blocks a failover or lets a service
    run twice, it still counts.
    """

    def __init__(
        self,
        facts: DoctorFacts,
        protection: SplitBrainProtection,
        open_findings: Iterable[Finding],
        accepted_findings: Collection[Finding],
    ) -> None:
        self._facts, self._protection, self._accepted_findings = facts, protection, accepted_findings
        self._findings = [(finding, scope_of(finding, facts)) for finding in (*open_findings, *accepted_findings)]
        self._relies_on_watchdogs = protection.has_promises or protection.watchdog_wait_ms > 0
        status = facts.present_status
        self._online_count = sum(node.has_manager for node in status.nodes) if status is not None else 0
        self._refused_ids: frozenset[str] = frozenset()  # They do not fail over for lack of split-brain protection.
        if facts.cib is not None and facts.options.lacks_split_brain_protection:
            self._refused_ids = frozenset(resources_refused_without_protection(facts.cib.root, facts.now))

    def lacks_ticket(self, service: str) -> bool:
        return any(finding.code == _NO_TICKET_CODE and service in scope.ids for finding, scope in self._findings)

    def find_overlaps(self, own_ids: Collection[str]) -> Iterator[Gap]:
        """Yield what could let a service run twice."""
        for finding, scope in self._findings:
            if finding.code in _TWICE_ONLY_IF_UNSAFE and finding.severity < Severity.UNSAFE:
                continue
            if unreachable_target(finding) or (finding.code == "watchdog-missing" and not self._relies_on_watchdogs):
                continue
            is_about_lock = finding.code.startswith("lock-")  # It names the lock, and not what that protects.
            is_concerned = finding.code in _TWICE_BY_RESOURCE and (is_about_lock or scope.concerns(own_ids))
            if is_concerned or finding.code in _TWICE_FOR_ALL:
                yield Gap(Effect.TWICE, finding)

    def find_gaps(self, needed_ids: Collection[str], takeover: Takeover | None, *, uses_store: bool) -> Iterator[Gap]:
        """Yield what bears on one takeover of a service. `takeover` is None if the service runs nowhere."""
        for finding, scope in self._findings:
            effect = self._effect_of(finding, scope, needed_ids, takeover)
            if effect is None and uses_store and finding.code in _BY_STORE:
                effect = Effect.DOUBT
            is_fact = effect is Effect.BLOCKS and finding.code != _LOCAL_DATA_CODE
            if effect is not None and (is_fact or finding not in self._accepted_findings):
                yield Gap(effect, finding)

    def _effect_of(
        self, finding: Finding, scope: Scope, needed_ids: Collection[str], takeover: Takeover | None
    ) -> Effect | None:
        code = finding.code
        if code in _BY_RESOURCE:
            return _BY_RESOURCE[code] if scope.concerns(needed_ids) else None
        if takeover is None:
            return Effect.BLOCKS if code in _CAUSES_OF_OUTAGE and scope.concerns(needed_ids) else None
        if takeover.obstacle is Obstacle.NO_NODE and code == "fencing-disabled":
            return None if self._refused_ids.isdisjoint(needed_ids) else Effect.BLOCKS
        if takeover.obstacle is not None and code in _CAUSES[takeover.obstacle]:
            is_about_services = code in ("no-other-node", "not-managed")
            return Effect.BLOCKS if not is_about_services or scope.concerns(needed_ids) else None
        if takeover.keeps_running:
            return None
        if code in _BY_STANDBY:
            effect = Effect.BLOCKS if self._online_count <= 2 else Effect.DOUBT
            return effect if scope.concerns(needed_ids) else None
        if code in _BY_TARGET:
            nodes = scope.nodes or {self._facts.settings.node}
            return None if nodes.isdisjoint(takeover.target_nodes) else Effect.DOUBT
        if code in _BY_DEVICE:
            return self._effect_on_fencing(finding, scope, takeover)
        if code in _BY_ARBITER:
            return _BY_ARBITER[code] if takeover.needs_arbiter else None
        if code == "arbiter-faulty" and takeover.needs_arbiter:
            is_survivor = (scope.nodes or {self._facts.settings.node}) != {takeover.lost_node}
            return None if not is_survivor else Effect.BLOCKS if self._online_count <= 2 else Effect.DOUBT
        return Effect.DOUBT if code in _DOUBT_IF_UNSAFE and finding.severity >= Severity.UNSAFE else None

    def _effect_on_fencing(self, finding: Finding, scope: Scope, takeover: Takeover) -> Effect | None:
        facts, node = self._facts, takeover.lost_node
        if not takeover.waits_for_proof or takeover.last_step is StepKind.PROMISE or facts.cib is None:
            return None
        ways = ways_to_fence(facts.cib, node, self._protection.devices)
        if not scope.concerns({device.id for way in ways for device in way}):
            return None
        effect, is_certain = _BY_DEVICE[finding.code], finding.severity >= Severity.UNSAFE
        if finding.code in ("failover-lacks", "name-needs-dns", "name-server-on-node"):  # They name the executor.
            if not scope.ids or (scope.nodes or {facts.settings.node}) == {node}:
                return None
            is_certain = finding.code == "failover-lacks" and len(ways) == 1 and self._online_count <= 2
        elif target := unreachable_target(finding):
            if target != node:
                return None
            is_certain = len(ways) == 1 and self._online_count <= 2
        elif scope.nodes and node not in scope.nodes:
            return None
        if any(
            entry.node == node and entry.promise.has_watchdog and entry.failover_ms for entry in node_promises(facts)
        ):
            return Effect.CAVEAT if effect is Effect.DOUBT else None  # The node's promise stands in for the device.
        return Effect.BLOCKS if is_certain else effect
