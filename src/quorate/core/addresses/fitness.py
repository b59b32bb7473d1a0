"""Judges how fit this node is to serve one address, from the carrier of its NIC and the results of its checks.

The verdict is an `AddressTrouble`. The judge moves nothing: the scheduler compares the verdicts of all nodes.

Source: docs/decisions/0981-one-judge-of-fitness.md.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from quorate.core import effects as fx
from quorate.model.addresses.reports import AddressTrouble, FailedCheck
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings.options import TOKEN_MS_VIRTUAL_IP
from quorate.model.settings.token_beyond_pace import pace_ms

from .interface import ClusterNodes, ConfiguredAddress, Observation

SETTLING_NS = 5 * SECOND
FLAP_COUNT = 3  # A cable that is pulled and plugged in again often loses the carrier twice.
STEADY_NS = 30 * SECOND  # The losses are forgotten when the carrier has lasted this long.
FLAP_DELAY_NS = SECOND // 2  # If a switch has dropped all ports, the other nodes report their own loss in this time.


class FitnessJudge:
    """The verdict on this node for one address. Only a harmless one gets more than "the carrier is lost"."""

    def __init__(self) -> None:
        self._now = self._dropped_at = 0
        self._had_carrier: bool | None = None
        self._loss_count = 0
        # Each of these times is None if its state has neither begun nor is coming.
        self._lost_at: int | None = None
        self._flapping_at: int | None = None
        self._steady_at: int | None = None
        self._settled_at: int | None = None
        self._is_ranked = self._has_fault = self._is_settling = self._awaits_fencing = False
        self._old_moves: tuple[str, ...] = ()
        self._failed_checks: tuple[FailedCheck, ...] = ()

    @property
    def is_carrier_lost(self) -> bool:
        return self._has_passed(self._lost_at)

    @property
    def is_flapping(self) -> bool:
        return self._is_ranked and self._has_passed(self._flapping_at)

    @property
    def deadline(self) -> int | None:
        times = (self._lost_at, self._flapping_at, self._steady_at, self._settled_at)
        return min((at for at in times if at is not None and at > self._now), default=None)

    def update(
        self, address: ConfiguredAddress, nodes: ClusterNodes, seen: Observation, now: int, *, is_cut_off: bool = False
    ) -> list[fx.Report]:
        """Take in the present state, and return the log entries about what has changed."""
        was_flapping, old_checks = self.is_flapping, self._failed_checks
        self._now, self._failed_checks = now, address.failed_checks
        self._is_ranked = address.is_harmless and not address.is_stock and len(nodes.ids) > 1
        self._awaits_fencing = bool(nodes.unproven) and not address.may_start_late
        # The import has put the time of keepalived's election into the `rise` of each weighted check.
        is_failing = any(check.is_fatal or not address.is_imported for check in address.failed_checks)
        had_fault, self._has_fault = self._has_fault, is_failing or is_cut_off or not seen.has_carrier
        is_new_fault = self._had_carrier is None or (self._has_fault and not had_fault)
        self._old_moves = tuple(move for move in address.moves if is_new_fault or move in self._old_moves)
        self._follow_carrier(seen.has_carrier, _patience_ms(address, nodes, seen) * MILLISECOND)
        if self._has_fault or self.is_flapping:
            self._settled_at = None
        elif self._settled_at is None and nodes.own_name in nodes.online:
            self._settled_at = now + (nodes.token_ms * MILLISECOND if address.is_imported else SETTLING_NS)
        fields = {"resource": address.resource, "ip": address.parameters.ip, "node": nodes.own_name}
        return list(self._report_changes(was_flapping, old_checks, fields))

    def settle(self) -> None:
        """End the wait, because the cluster has started the address here."""
        self._settled_at = self._now

    def verdict(self, trouble: AddressTrouble, *, is_settled: bool) -> AddressTrouble | None:
        """Return what the probes have found, completed by what ranks this node. Return None if it is entirely fit."""
        is_settled |= trouble.cannot_serve or self._has_passed(self._settled_at)
        # A change aborts the transition. A database that is being restarted would then stay down until the fencing.
        if not self._awaits_fencing:
            self._is_settling = self._is_ranked and not is_settled
        trouble = replace(trouble, failed_checks=self._failed_checks, is_flapping=self.is_flapping)
        if (self._is_settling or self.is_flapping) and not trouble.cannot_serve:
            return replace(trouble, is_settling=self._is_settling, old_moves=self._old_moves)
        return trouble if trouble.cannot_serve or trouble.is_degraded else None

    def _has_passed(self, at: int | None) -> bool:
        return at is not None and self._now >= at

    def _follow_carrier(self, has_carrier: bool, patience_ns: int) -> None:
        if self._has_passed(self._steady_at):
            self._loss_count, self._flapping_at, self._steady_at = 0, None, None
        if not has_carrier and self._lost_at is None:
            self._dropped_at, self._lost_at, self._steady_at = self._now, self._now + patience_ns, None
            self._loss_count += bool(self._had_carrier)
        elif has_carrier and self._lost_at is not None:
            self._lost_at, self._steady_at = None, self._now + STEADY_NS
            if self._loss_count >= FLAP_COUNT and self._flapping_at is None:
                self._flapping_at = self._now + FLAP_DELAY_NS
        elif self._lost_at is not None and not self.is_carrier_lost:  # A switch drops its ports one after the other.
            self._lost_at = max(self._lost_at, self._dropped_at + patience_ns)
        self._had_carrier = has_carrier

    def _report_changes(
        self, was_flapping: bool, old_checks: tuple[FailedCheck, ...], fields: dict[str, str]
    ) -> Iterator[fx.Report]:
        if self.is_flapping and not was_flapping:
            yield fx.Report(severity="warning", code="address-flapping", fields=fields)
        for check in self._failed_checks:
            if check not in old_checks:
                details = {"check": check.name, "result": check.result}
                yield fx.Report(severity="warning", code="address-check-failed", fields=fields | details)
        if (was_flapping or old_checks) and not (self.is_flapping or self._failed_checks):
            yield fx.Report(severity="notice", code="address-recovered", fields=fields)


def _patience_ms(address: ConfiguredAddress, nodes: ClusterNodes, seen: Observation) -> int:
    """Return how long the carrier may be missing before it counts as lost."""
    may_move_data = address.is_stock or not address.is_harmless
    is_unheard = seen.are_links_down and len(nodes.online) > 1  # The cluster could only act when the loss is over.
    if may_move_data or is_unheard:
        return nodes.token_ms
    return pace_ms(nodes.token_ms) if address.is_imported else min(nodes.token_ms, TOKEN_MS_VIRTUAL_IP)
