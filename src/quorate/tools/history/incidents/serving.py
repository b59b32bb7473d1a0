"""Tracks where services run, fact by fact, and finds the interruptions in which no instance of a service ran.

The exact time of a failure is unknown unless the kernel or systemd reported it, because monitors run only at intervals.
An interruption therefore has two start times: when the service was last known to work, and when it was first known not
to.

A node that goes silent counts as serving nothing, since the other nodes cannot know better. If it returns without
having rebooted, its services are assumed to have kept running.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from .entries import RUNS, RUNS_NOT, RUNS_PROMOTED, Configured, EntryKind, Fact, Placement, plain

Service = tuple[str, bool]
"""A primitive, and whether its promoted role is meant."""


class Interruption(msgspec.Struct, frozen=True, kw_only=True):
    """A period in which no instance of `resource` ran, or no promoted instance if `is_promoted`."""

    resource: str
    is_promoted: bool = False
    since: int  # When it was last known to work.
    noticed: int  # When it was first known to be down.
    until: int | None = None  # None if it is still down.
    node: str = ""  # Where it runs afterwards; "" if it was no longer meant to run.


class Stay(msgspec.Struct, eq=False):
    """A period in which an instance ran on a node."""

    resource: str
    node: str
    is_promoted: bool
    since: int | None  # None if it already ran before the first fact.
    until: int | None = None  # None if it still runs.


class Gap(msgspec.Struct, eq=False):
    """A mutable holder of an interruption, which later facts update."""

    told: Interruption  # the interruption as it is known so far
    ended_by: str = ""  # the key of the action that stopped the last instance
    is_void: bool = False  # it turned out that there was no interruption

    @property
    def is_open(self) -> bool:
        return self.told.until is None and not self.is_void

    def put(self, **values: int | str) -> None:
        self.told = msgspec.structs.replace(self.told, **values)


def interruptions(facts: Iterable[Fact]) -> list[Interruption]:
    """Return all interruptions that the facts show, in time order."""
    serving = Serving()
    gaps = [gap for fact in facts for gap in serving.heard(fact)]
    return in_order(gap.told for gap in gaps if not gap.is_void)


def stays(facts: Iterable[Fact]) -> list[Stay]:
    """Return the periods in which each instance ran on each node."""
    serving = Serving()
    for fact in facts:
        serving.heard(fact)
    return serving.stays


def in_order(found: Iterable[Interruption]) -> list[Interruption]:
    """Return the interruptions sorted by start time.

    For a resource that was promoted, keep only the periods without a promoted instance. They include the periods
    without any instance.
    """
    known = list(found)
    promoted = {each.resource for each in known if each.is_promoted}
    told = [each for each in known if each.is_promoted or each.resource not in promoted]
    return sorted(told, key=lambda each: (each.since, each.resource))


class Serving:
    """Tracks where services run and when they are interrupted. Pass the facts to `apply_fact` in time order."""

    def __init__(self) -> None:
        self._configured: Configured | None = None
        self._runs: dict[Service, dict[Placement, int]] = {}  # the start time of each running instance
        self._gaps: dict[Service, Gap] = {}  # the open gaps
        self._last: dict[Service, int] = {}  # when a stopped instance was last known to work
        self._silent: dict[str, list[tuple[Service, Placement, int]]] = {}  # what ran on lost nodes
        self._migrates: dict[str, int] = {}  # when each migrating resource left its source node
        self._opened: list[Gap] = []
        self.stays: list[Stay] = []
        self._open: dict[tuple[Service, Placement], Stay] = {}

    def is_wanted(self, resource: str) -> bool:
        return self._configured is None or plain(resource) in self._configured.wanted

    def is_ignored(self, fact: Fact) -> bool:
        """Return whether the configuration says to ignore this failure."""
        return self._configured is not None and (plain(fact.resource), fact.operation) in self._configured.ignored

    def others(self, fact: Fact) -> tuple[str, ...]:
        """Return the other nodes that run a resource which was found on `fact.node` and may run only once."""
        name = plain(fact.resource)
        if self._configured is None or name not in self._configured.lonely or fact.resource in self._migrates:
            return ()
        return tuple(sorted({place.node for place in self._runs.get((name, False), ()) if place.node != fact.node}))

    def heard(self, fact: Fact) -> list[Gap]:
        """Update the state with a fact, and return the gaps that it opens."""
        self._opened = []
        match fact.kind:
            case EntryKind.CONFIGURED if fact.configured is not None:
                self._configure(fact.configured, fact.at)
            case EntryKind.LOST if not fact.is_alive:
                self._silent[fact.node] = self._on(fact.node)
                silent_at = fact.well_at or fact.at
                self._leave(self._silent[fact.node], silent_at, silent_at)
            case EntryKind.FENCED | EntryKind.CONFIRMED:
                self._leave(self._on(fact.node), fact.at, fact.at)
                self._silent.pop(fact.node, None)
            case EntryKind.BACK:
                self._back(fact)
            case EntryKind.SEEN if not fact.is_device:
                self._seen(fact)
            case EntryKind.BEGUN | EntryKind.DONE | EntryKind.FAILED if not fact.is_device:
                self._acted(fact)
            case _:
                pass
        return self._opened

    def _configure(self, configured: Configured, at: int) -> None:
        self._configured = configured
        for service, gap in list(self._gaps.items()):
            if service[0] not in configured.wanted:
                gap.put(until=at)
                del self._gaps[service]
        if configured.runs is not None:
            self._runs = {}
            for place in configured.runs:
                for service in _services(place.resource, is_promoted=place.is_promoted):
                    self._runs.setdefault(service, {})[_plain(place)] = at
                    self._stays(service, _plain(place), None)

    def _back(self, fact: Fact) -> None:
        """Handle a node that rejoined, with or without a reboot."""
        silent = self._silent.pop(fact.node, [])
        if fact.is_booted:
            self._leave(self._on(fact.node), fact.well_at, fact.at)
            return
        for service, place, since in silent:
            gap = self._gaps.pop(service, None)
            if gap is not None:
                gap.is_void = True
            self._runs.setdefault(service, {})[place] = since

    def _on(self, node: str) -> list[tuple[Service, Placement, int]]:
        return [
            (service, place, since)
            for service, places in self._runs.items()
            for place, since in places.items()
            if place.node == node
        ]

    def _leave(self, ended: Iterable[tuple[Service, Placement, int]], last: int, noticed: int) -> None:
        for service, place, _ in ended:
            self._ends(service, place, last, noticed)

    def _seen(self, fact: Fact) -> None:
        services = _services(fact.resource, is_promoted=fact.rc == RUNS_PROMOTED)
        place = Placement(fact.resource, fact.node)
        if fact.rc == RUNS_NOT:
            self._gone(fact, last=0)
        elif fact.rc in (RUNS, RUNS_PROMOTED):
            for service in services:
                self._serves(service, place, fact.at)

    def _acted(self, fact: Fact) -> None:
        place, name = Placement(fact.resource, fact.node), plain(fact.resource)
        match fact.kind, fact.operation:
            case EntryKind.BEGUN, "stop":
                self._gone(fact, last=fact.at)
            case EntryKind.BEGUN, "demote":
                self._ends((name, True), place, fact.at, fact.at, fact.key)
            case ((EntryKind.DONE | EntryKind.FAILED), ("stop" | "demote")):
                for service in _services(fact.resource, is_promoted=True):
                    self._correct(service, fact)
            case EntryKind.DONE, "start":
                self._serves((name, False), place, fact.at)
            case EntryKind.DONE, "promote":
                self._serves((name, True), place, fact.at)
            case EntryKind.DONE, "migrate_to":
                self._migrates[fact.resource] = fact.at
            case EntryKind.DONE, "migrate_from":
                self._serves((name, False), place, fact.at)
                self._arrived(fact)
            case EntryKind.FAILED, "migrate_from":
                self._arrived(fact)
            case EntryKind.FAILED, "start" if not self._runs.get((name, False)):
                self._opens((name, False), fact.at - fact.took, fact.at)
            case EntryKind.FAILED, "monitor" if fact.interval and not self.is_ignored(fact):
                # RC_RUNNING means that it should have been promoted. Another instance may have served after this one's
                # event.
                for service in ((name, True),) if fact.rc == RUNS else _services(name, is_promoted=True):
                    noticed = min(fact.at, max(fact.failed_at, self._last.get(service, 0)))
                    self._ends(service, place, fact.well_at, noticed, fact.key)
            case _:
                return

    def _arrived(self, fact: Fact) -> None:
        """Handle the end of a live migration. The resource counts as having left its source node when it was sent from
        there.
        """
        left = self._migrates.pop(fact.resource, fact.at)
        for place in [place for place in self._runs.get((plain(fact.resource), False), ()) if place.node != fact.node]:
            self._ends((plain(fact.resource), False), place, left, fact.at)

    def _gone(self, fact: Fact, last: int) -> None:
        for service in _services(fact.resource, is_promoted=True):
            self._ends(service, Placement(fact.resource, fact.node), last, fact.at, fact.key)

    def _serves(self, service: Service, place: Placement, at: int) -> None:
        if place not in self._runs.setdefault(service, {}):
            self._runs[service][place] = at
            self._stays(service, place, at)
        gap = self._gaps.pop(service, None)
        if gap is not None:
            gap.put(until=at, node=place.node)

    def _stays(self, service: Service, place: Placement, since: int | None) -> None:
        stay = self._open[service, place] = Stay(service[0], place.node, service[1], since)
        self.stays.append(stay)

    def _ends(self, service: Service, place: Placement, last: int, noticed: int, key: str = "") -> None:
        """Record that a service stopped on a node. `last_ok_at` is when it was last known to work."""
        places = self._runs.get(service, {})
        if place not in places:
            return
        began = places.pop(place)
        if (stay := self._open.pop((service, place), None)) is not None:
            stay.until = noticed
        self._last[service] = max(self._last.get(service, last), last, began)
        if not places:
            self._opens(service, min(self._last[service], noticed), noticed, key)

    def _opens(self, service: Service, since: int, noticed: int, key: str = "") -> None:
        if service not in self._gaps and self.is_wanted(service[0]):
            told = Interruption(resource=service[0], is_promoted=service[1], since=since, noticed=noticed)
            self._gaps[service] = gap = Gap(told, key)
            self._opened.append(gap)

    def _correct(self, service: Service, fact: Fact) -> None:
        """Move the start of a gap to when its action really began, because the action may have been queued first."""
        gap = self._gaps.get(service)
        if gap is not None and fact.key and gap.ended_by == fact.key:
            began = max(gap.told.since, fact.at - fact.took)
            gap.put(since=began, noticed=max(gap.told.noticed, began))


def _services(resource: str, *, is_promoted: bool) -> tuple[Service, ...]:
    name = plain(resource)
    return ((name, False), (name, True)) if is_promoted else ((name, False),)


def _plain(place: Placement) -> Placement:
    return Placement(place.resource, place.node)
