"""Where services run, followed from fact to fact, and each time in which no instance of one did: from its last answer to the next one.

Unless the kernel or systemd has reported it, the moment at which a service failed is not known: its monitor answers now and then. So an
interruption has two beginnings, the last answer and the first sign that there is none.

A node that falls silent serves nobody any more, for all that the others can know. If it comes back as it was, its services had run on.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from .entries import RUNS, RUNS_NOT, RUNS_PROMOTED, Configured, EntryKind, Fact, Placement, plain

Service = tuple[str, bool]
"""A primitive, and whether its promoted role is meant."""


class Interruption(msgspec.Struct, frozen=True, kw_only=True):
    """A time in which no instance of `resource` served, or none that was promoted. `since`: its last answer; `noticed`: the first sign that
    it serves no more. `until` None: it does not serve since. `node`: where it runs then; "" when it was not to run any more."""

    resource: str
    is_promoted: bool = False
    since: int
    noticed: int
    until: int | None = None
    node: str = ""


class Stay(msgspec.Struct, eq=False):
    """An instance ran here. `since` None: from before the first fact on; `until` None: it still does."""

    resource: str
    node: str
    is_promoted: bool
    since: int | None
    until: int | None = None


class Gap(msgspec.Struct, eq=False):
    """An interruption as it becomes known. `is_void`: there was none after all."""

    told: Interruption
    ended_by: str = ""  # key of the action that ended the last instance
    is_void: bool = False

    @property
    def is_open(self) -> bool:
        return self.told.until is None and not self.is_void

    def put(self, **values: int | str) -> None:
        self.told = msgspec.structs.replace(self.told, **values)


def interruptions(facts: Iterable[Fact]) -> list[Interruption]:
    """All that the facts tell of, in order."""
    serving = Serving()
    gaps = [gap for fact in facts for gap in serving.heard(fact)]
    return in_order(gap.told for gap in gaps if not gap.is_void)


def stays(facts: Iterable[Fact]) -> list[Stay]:
    """Where which instance ran."""
    serving = Serving()
    for fact in facts:
        serving.heard(fact)
    return serving.stays


def in_order(found: Iterable[Interruption]) -> list[Interruption]:
    """The interruptions in order of their beginnings. Of a database that was promoted only the times without a promoted instance: they hold
    those without any."""
    known = list(found)
    promoted = {each.resource for each in known if each.is_promoted}
    told = [each for each in known if each.is_promoted or each.resource not in promoted]
    return sorted(told, key=lambda each: (each.since, each.resource))


class Serving:
    """Follows where services run, and when they are interrupted. `heard` takes the facts in their order, and returns the gaps that each of
    them opens."""

    def __init__(self) -> None:
        self._configured: Configured | None = None
        self._runs: dict[Service, dict[Placement, int]] = {}  # since when
        self._gaps: dict[Service, Gap] = {}  # that are open
        self._last: dict[Service, int] = {}  # answer, of instances that are no more
        self._silent: dict[str, list[tuple[Service, Placement, int]]] = {}  # what ran on lost nodes
        self._migrates: dict[str, int] = {}  # since when a resource has left its node alive
        self._opened: list[Gap] = []
        self.stays: list[Stay] = []
        self._open: dict[tuple[Service, Placement], Stay] = {}

    def is_wanted(self, resource: str) -> bool:
        return self._configured is None or plain(resource) in self._configured.wanted

    def is_ignored(self, fact: Fact) -> bool:
        """Whether the failure changes nothing, by the configuration."""
        return self._configured is not None and (plain(fact.resource), fact.operation) in self._configured.ignored

    def others(self, fact: Fact) -> tuple[str, ...]:
        """Nodes on which a resource runs that may run once only, and that runs on this node as well."""
        name = plain(fact.resource)
        if self._configured is None or name not in self._configured.lonely or fact.resource in self._migrates:
            return ()
        return tuple(sorted({place.node for place in self._runs.get((name, False), ()) if place.node != fact.node}))

    def heard(self, fact: Fact) -> list[Gap]:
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
        """Note that a node is back, as it was, or started anew."""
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
                # With RUNS it was to be promoted. Another instance may have served after this one's event.
                for service in ((name, True),) if fact.rc == RUNS else _services(name, is_promoted=True):
                    noticed = min(fact.at, max(fact.failed_at, self._last.get(service, 0)))
                    self._ends(service, place, fact.well_at, noticed, fact.key)
            case _:
                return

    def _arrived(self, fact: Fact) -> None:
        """Note that a migrated resource has arrived. It has left the other node when it was sent from there."""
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
        """Note that a service has ended in a place. `last`: its last answer, as far as that is known."""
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
        """Move the beginning of a gap to when its action really began: an action may have waited before it began."""
        gap = self._gaps.get(service)
        if gap is not None and fact.key and gap.ended_by == fact.key:
            began = max(gap.told.since, fact.at - fact.took)
            gap.put(since=began, noticed=max(gap.told.noticed, began))


def _services(resource: str, *, is_promoted: bool) -> tuple[Service, ...]:
    name = plain(resource)
    return ((name, False), (name, True)) if is_promoted else ((name, False),)


def _plain(place: Placement) -> Placement:
    return Placement(place.resource, place.node)
