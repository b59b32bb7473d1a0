"""Measures the outages of services without asking quorate: from the agents' logs, the kernels' addresses, the power
supply and a database client. All times are seconds of BOOTTIME, which the nodes of a lab share with the host.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

import msgspec

from quorate.lab import Laboratory
from quorate.lab.kernel import boottime_ns
from tests.machines.patroni.commits import Commit, Notes
from tests.machines.patroni.nodes import WRITTEN

PRIMARY = "primary"  # the name under which Patroni's primary counts as a service
COMMIT_PAUSE_MAX_S = 2.0  # a shorter pause between two commits of one primary is no outage
SERVED_LOG = "/var/log/served"  # written by service.sh


class Period(msgspec.Struct, frozen=True, order=True):
    """A time in which a service served on `node`, or did not serve anywhere. `end` is infinite while it lasts."""

    start: float
    end: float
    node: str = ""


def now() -> float:
    return boottime_ns() / 1e9


def logged_periods(node: str, log: str, service: str, power_losses: Sequence[float]) -> list[Period]:
    """Return when a service served on a node, from the log of service.sh and the times at which the node went off."""
    entries = [fields for fields in map(str.split, log.splitlines()) if len(fields) == 3 and fields[1] == service]
    ends = [*power_losses, *(float(at) for at, _, change in entries if change == "down")]
    starts = [float(at) for at, _, change in entries if change == "up"]
    return [Period(start, min((end for end in ends if end >= start), default=math.inf), node) for start in starts]


def commit_periods(commits: Iterable[Commit], until: float) -> list[Period]:
    """Return when a primary accepted commits. A change of the primary always ends a period."""
    periods: list[Period] = []
    last_primary = None
    for commit in sorted(commits):
        at, primary = commit.acknowledged / 1e9, (commit.node, commit.timeline)
        is_continued = primary == last_primary and at - periods[-1].end <= COMMIT_PAUSE_MAX_S
        periods.append(Period(periods.pop().start if is_continued else at, at, commit.node))
        last_primary = primary
    if periods and until - periods[-1].end <= COMMIT_PAUSE_MAX_S:
        periods[-1] = msgspec.structs.replace(periods[-1], end=math.inf)
    return periods


def gaps(periods: Iterable[Period], since: float) -> list[Period]:
    """Return the times after `since` that none of the periods covers."""
    outages, covered_until = [], since
    for period in sorted(periods):
        if period.start > covered_until:
            outages.append(Period(covered_until, period.start))
        covered_until = max(covered_until, period.end)
    return outages if covered_until == math.inf else [*outages, Period(covered_until, math.inf)]


class Observer:
    """Reads when each of `services` served. `addresses` maps those that are virtual IPs to their address."""

    def __init__(self, lab: Laboratory, services: Sequence[str], addresses: Mapping[str, str]) -> None:
        self._lab, self._services, self._addresses = lab, services, addresses
        self._commit_logs = [Notes(self._path(node, WRITTEN), node) for node in lab.plan.nodes]
        self._commits: list[Commit] = []

    def outages(self, since: float) -> dict[str, list[Period]]:
        """Return the outages of the services that were interrupted after `since`."""
        return {name: outages for name in self._services if (outages := gaps(self._periods(name), since))}

    def placement(self) -> dict[str, list[str]]:
        """Return the nodes on which each service serves now."""
        return {
            name: sorted({period.node for period in self._periods(name) if period.end == math.inf})
            for name in self._services
        }

    def _periods(self, service: str) -> list[Period]:
        if service == PRIMARY:
            self._commits += [commit for log in self._commit_logs for commit in log.news()]
            return commit_periods(self._commits, now())
        if service in self._addresses:
            return [
                Period(holding.begin / 1e9, math.inf if holding.end is None else holding.end / 1e9, node)
                for node, holdings in self._lab.address_holdings(self._addresses[service]).items()
                for holding in holdings
            ]
        losses = [event for event in self._lab.events() if event["event"] in ("power", "ended") and not event.get("on")]
        return [
            period
            for node in self._lab.plan.nodes
            for period in logged_periods(
                node,
                self._lab.read(node, SERVED_LOG),
                service,
                [event["t"] / 1e9 for event in losses if event["node"] == node],
            )
        ]

    def _path(self, node: str, path: str) -> Path:
        return Path(self._lab.directory, node, path.removeprefix("/var/"))
