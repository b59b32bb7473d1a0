"""Pure functions that evaluate the records of a lab (a test cluster): how long the external HTTP client got no answer,
and whether two nodes ever held one IP address.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientRequest:
    """One HTTP request of the external client. Times are in nanoseconds of CLOCK_BOOTTIME."""

    started_at: int
    ended_at: int
    answer: str | None  # The response body, or None if the request failed.
    failure: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outage:
    """The gap between two consecutive successful requests."""

    last_good: ClientRequest
    first_good: ClientRequest

    @property
    def duration_ns(self) -> int:
        return self.first_good.ended_at - self.last_good.ended_at


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class AddressHolding:
    """A period in which a node held an IP address, from the first to the last instant at which it may have held it."""

    begin: int
    end: int | None  # None if the node still holds it.
    node: str


def parse_requests(text: str) -> list[ClientRequest]:
    requests = []
    for line in text.splitlines():
        times, _, rest = line.partition("|")
        parts = times.split()
        if len(parts) != 3:
            continue  # The line that is still being written.
        is_successful = parts[2] == "ok"
        requests.append(
            ClientRequest(
                started_at=int(parts[0]),
                ended_at=int(parts[1]),
                answer=rest if is_successful else None,
                failure="" if is_successful else rest,
            )
        )
    return sorted(requests, key=lambda request: request.ended_at)


def longest_outage(requests: Sequence[ClientRequest], since: int, until: int | None = None) -> Outage | None:
    """Return the longest gap between two consecutive successful requests, among the gaps that end after `since`.

    Return None if there is no such gap, because no request succeeded before it or none after.
    """
    successful_requests = [request for request in requests if request.answer is not None]
    longest: Outage | None = None
    for before, after in zip(successful_requests, successful_requests[1:], strict=False):
        if after.ended_at < since or (until is not None and before.ended_at > until):
            continue
        outage = Outage(last_good=before, first_good=after)
        if longest is None or outage.duration_ns > longest.duration_ns:
            longest = outage
    return longest


def holding_periods(node: str, observations: str, address: str, power_offs: Iterable[int]) -> list[AddressHolding]:
    """Return the periods in which `node` held `address`.

    `observations` is the log of the node's observer (`observer.py`), with lines `TIME EVENT ADDRESS`. The events `up`
    and `seen` begin a period; `down`, `gone` and `boot` end it. A confirmed power-off, at one of the times in
    `power_offs`, ends a period that no event has ended.
    """
    # (time, whether the address is held from then on)
    transitions: list[tuple[int, bool]] = [(at, False) for at in power_offs]
    for line in observations.splitlines():
        parts = line.split()
        if len(parts) != 3:
            continue
        time, event, subject = parts
        if event == "boot":
            transitions.append((int(time), False))
        elif subject == address and event in ("up", "seen", "down", "gone"):
            transitions.append((int(time), event in ("up", "seen")))
    periods: list[AddressHolding] = []
    begin: int | None = None
    for at, is_held in sorted(transitions):
        if is_held and begin is None:
            begin = at
        elif not is_held and begin is not None:
            periods.append(AddressHolding(begin=begin, end=at, node=node))
            begin = None
    if begin is not None:
        periods.append(AddressHolding(begin=begin, end=None, node=node))
    return periods


def overlapping_periods(
    holdings_by_node: Mapping[str, Sequence[AddressHolding]],
) -> list[tuple[AddressHolding, AddressHolding]]:
    """Return the pairs of periods of different nodes that overlap."""
    sorted_holdings = sorted(holding for periods in holdings_by_node.values() for holding in periods)
    pairs = []
    for number, first in enumerate(sorted_holdings):
        for second in sorted_holdings[number + 1 :]:
            if first.end is not None and second.begin >= first.end:
                break
            if first.node != second.node:
                pairs.append((first, second))
    return pairs
