"""Says for how long each of the user's services was down. A group or a clone is one service."""

from __future__ import annotations

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.incidents import Fact, FactKind, Incident, Interruption, total_downtime_ns
from quorate.model.incidents.sides import find_lost_side
from quorate.model.sentences import LocalizedText, say

from .losses import describe_blind_side

OUTAGE_TOLERANCE_NS = 200 * MILLISECOND  # Two estimates of an outage that differ by no more than this are shown as one.


class ServiceOutage(msgspec.Struct, frozen=True, kw_only=True):
    """All interruptions of one service in an incident."""

    name: str
    is_promoted: bool
    gaps: tuple[Interruption, ...]
    least_ns: int
    most_ns: int
    count: int  # of the member that was interrupted most often
    loss: Fact | None  # The service ran on this lost node, and may have served on until that was stopped.

    @property
    def is_open(self) -> bool:
        return any(gap.until is None for gap in self.gaps)

    @property
    def is_exact(self) -> bool:
        return self.most_ns - self.least_ns <= OUTAGE_TOLERANCE_NS * self.count

    @property
    def is_range(self) -> bool:
        """Whether both times are to be told alike. A node that falls silent has stopped serving, as a rule."""
        side = None if self.loss is None else find_lost_side(self.loss)
        has_served_on = side is not None and not (side.is_unplugged or side.paused_ns)
        return not self.is_exact and (self.loss is None or has_served_on)

    @property
    def has_never_stopped(self) -> bool:
        """Whether it only was out of sight, on a node that kept it running and had no known fault towards its clients."""
        if self.loss is None or not self.is_range or self.least_ns:
            return False
        return all(gap.node == self.loss.node for gap in self.gaps)


def known_until(incident: Incident, now: int | None) -> int:
    """Return the time up to which the open interruptions are known to have lasted."""
    return now if now is not None and incident.is_ongoing else incident.last_activity_at


def list_service_outages(incident: Incident, now: int | None) -> list[ServiceOutage]:
    """Return the interrupted services: first those that are still down, and then the longest outages."""
    outages = []
    for (name, is_promoted), gaps in incident.interruptions_by_service.items():
        least_ns, most_ns = total_downtime_ns(gaps, known_until(incident, now))
        members = {gap.resource for gap in gaps}
        outages.append(
            ServiceOutage(
                name=name,
                is_promoted=is_promoted,
                gaps=tuple(gaps),
                least_ns=least_ns,
                most_ns=most_ns,
                count=max(sum(gap.count for gap in gaps if gap.resource == member) for member in members),
                loss=_find_loss(incident, gaps),
            )
        )
    return sorted(outages, key=lambda outage: (not outage.is_open, -outage.most_ns))


def describe_uncertainty(incident: Incident, outages: list[ServiceOutage]) -> LocalizedText:
    """Say what a lost contact leaves open about the downtime, or return ""."""
    unstopped = [outage for outage in outages if outage.has_never_stopped]
    if unstopped and (loss := unstopped[0].loss) is not None:
        names, seconds = tuple(outage.name for outage in unstopped), f"{unstopped[0].most_ns / SECOND:.1f}"
        return say("losses.never-stopped", names=names, node=loss.node, seconds=seconds)
    for outage in outages:
        if outage.loss is not None and outage.is_range and not outage.is_open:
            return say("losses.served-on", node=outage.loss.node)
        if outage.loss is not None and not (outage.is_exact or outage.is_open):
            least_ns = min(other.least_ns for other in outages if other.loss is not None)
            return say("losses.counted-from-silence", node=outage.loss.node, seconds=f"{least_ns / SECOND:.1f}")
    return describe_blind_side(incident)


def _find_loss(incident: Incident, gaps: list[Interruption]) -> Fact | None:
    began_at = min(gap.since for gap in gaps)
    is_uncertain = any(gap.uncertain_ns for gap in gaps if gap.since == began_at)
    losses = (fact for fact in incident.facts if fact.kind is FactKind.NODE_LOST and fact.last_healthy_at == began_at)
    return next((loss for loss in losses if not loss.has_rebooted), None) if is_uncertain else None
