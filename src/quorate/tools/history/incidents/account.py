"""Groups facts into incidents, and finds the first cause of each, its service interruptions, and whether it is over.

`quorate explain --incident`, the console and `quorate what-if` all show this result. It depends only on the facts (see
`entries`), not on their source.

An incident is something that went wrong or that moved a resource. It begins with a first cause. It is over when
everything that should run does run, no lost node still needs fencing, and no action is in flight. Until then, every
fact about the same service or node belongs to it, however long that takes. Anything else that happens after a quiet
period has its own cause.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterable, Sequence

import msgspec

from quorate.model.cib.failures import is_asked
from quorate.model.ids import SECOND

from ...monitor.words import RC_TEXT
from .entries import RUNS, RUNS_NOT, RUNS_PROMOTED, EntryKind, Fact, is_order, plain
from .serving import Gap, Interruption, Serving, in_order

SAME_NS = 3 * SECOND  # changes this close together count as one command
TROUBLES = frozenset(
    {EntryKind.FAILED, EntryKind.LOST, EntryKind.FENCING, EntryKind.LAPSED, EntryKind.TWICE, EntryKind.UNRECORDED}
)
SETTLED = frozenset(
    {EntryKind.FENCED, EntryKind.CONFIRMED, EntryKind.LAPSED, EntryKind.BACK}
)  # the facts that resolve the loss of a node
_OF_A_LOSS = frozenset({EntryKind.LOST, EntryKind.LAPSED, EntryKind.FENCING})
_LEAVES = frozenset({"stop", "demote", "migrate_to"})


class IncidentCause(enum.Enum):
    """The kinds of first cause of an incident."""

    SERVICE = "service-failed"  # a service failed by itself, and its monitor noticed
    TWICE = "found-twice"  # a service that may run only once was found on several nodes
    NODE = "node-lost"
    ORDER = "ordered"  # a user's request or a command
    RETURN = "node-back"
    ATTRIBUTE = "attribute"  # a node attribute changed, regardless of who set it
    FENCING = "fenced"  # the reason is in the fencing request
    ACTION = "action-failed"
    UNRECORDED = "unrecorded"  # the reporting node has a gap in its record
    UNKNOWN = "unknown"  # the cause left no trace, as with a date-based rule


def _comes_by_itself(fact: Fact) -> bool:
    """Return whether a node went silent, or a recurring monitor found that its service had stopped."""
    return (
        fact.kind is EntryKind.UNHEARD
        or (fact.kind is EntryKind.LOST and not fact.is_alive)
        or (fact.kind is EntryKind.FAILED and bool(fact.interval))
    )


def _is_wish(fact: Fact) -> bool:
    """Return whether a fact is a trigger: something that makes a healthy cluster act."""
    return fact.kind in (EntryKind.BACK, EntryKind.LEAVES, EntryKind.COMMAND, EntryKind.ATTRIBUTE, EntryKind.UNHEARD)


def _first_cause(facts: Sequence[Fact]) -> tuple[int, IncidentCause]:
    """Return the index of the fact that is the first cause, and the kind of cause.

    A spontaneous event, such as a service failure or a lost node, is a cause itself. Any other failure or move is
    attributed to the last trigger before it: a user's request, else a node that rejoined, else an attribute change.
    """
    place = next((at for at, fact in enumerate(facts) if is_trouble(fact) or _leaves(fact)), 0)
    first = facts[place]
    if first.kind in _OF_A_LOSS and (noticed := _noticed(facts[: place + 1], first.node)) is not None:
        return noticed, IncidentCause.NODE
    if (cause := _by_itself(first)) is not None:
        return place, cause
    for is_cause, cause in _WISHES:
        if wishes := [at for at in range(place) if is_cause(facts[at])]:
            while len(wishes) > 1 and _is_same(facts[wishes[-2]], facts[wishes[-1]]):
                wishes.pop()
            return wishes[-1], cause
    return (
        place,
        IncidentCause.ACTION
        if first.kind is EntryKind.FAILED
        else IncidentCause.FENCING
        if first.kind is EntryKind.FENCING
        else IncidentCause.UNKNOWN,
    )


_WISHES = (
    (is_order, IncidentCause.ORDER),
    (lambda fact: fact.kind is EntryKind.BACK, IncidentCause.RETURN),
    (lambda fact: fact.kind is EntryKind.ATTRIBUTE, IncidentCause.ATTRIBUTE),
)


def is_trouble(fact: Fact) -> bool:
    """Return whether a fact is a problem. A node whose daemons restart at once, as with `quorate reload`, is not one."""
    return fact.kind in TROUBLES and not (fact.kind is EntryKind.LOST and fact.is_alive)


def _noticed(facts: Sequence[Fact], node: str) -> int | None:
    """Return the index of the fact with which the loss of `node` began, or None if it was not lost."""
    of_node = [
        at for at, fact in enumerate(facts) if fact.node == node and fact.kind in (EntryKind.LOST, EntryKind.UNHEARD)
    ]
    return of_node[0] if any(facts[at].kind is EntryKind.LOST for at in of_node) else None


def _by_itself(fact: Fact) -> IncidentCause | None:
    """Return the kind of cause that a fact is in itself, or None if it must follow from something else."""
    match fact.kind:
        case EntryKind.LOST | EntryKind.LAPSED:
            return IncidentCause.NODE
        case EntryKind.TWICE:
            return IncidentCause.TWICE
        case EntryKind.UNRECORDED:
            return IncidentCause.UNRECORDED
        case EntryKind.FAILED if fact.interval or fact.operation == "monitor":
            return IncidentCause.SERVICE
        case EntryKind.FENCING if is_asked(fact.reason):
            return IncidentCause.ORDER
        case _:
            return None


def _leaves(fact: Fact) -> bool:
    return fact.kind is EntryKind.BEGUN and fact.operation in _LEAVES and not fact.is_device


def _is_same(one: Fact, other: Fact) -> bool:
    return (
        one.kind is other.kind
        and (one.by, one.why, one.node) == (other.by, other.why, other.node)
        and other.at - one.at < SAME_NS
    )


QUIET_NS = 15 * SECOND  # after this long without activity, the next fact has its own cause
LONGEST_NS = 600 * SECOND  # how long an action counts as in flight; its result may have been lost
_ORIGINS = frozenset(
    {
        EntryKind.LOST,
        EntryKind.TWICE,
        EntryKind.UNRECORDED,
        EntryKind.COMMAND,
        EntryKind.LEAVES,
        EntryKind.BACK,
        EntryKind.ATTRIBUTE,
        EntryKind.UNHEARD,
    }
)
_QUIET = frozenset(
    {EntryKind.ATTRIBUTE, EntryKind.CONFIGURED, EntryKind.SEEN, EntryKind.UNHEARD}
)  # these do not count as activity, because they can occur at any time
_COMES = frozenset({"start", "promote", "migrate_from"})
_SILENCE = frozenset({EntryKind.LOST, EntryKind.UNRECORDED})  # these began some time before they were reported
_FENCING = "fencing"


class Incident(msgspec.Struct, frozen=True, kw_only=True):
    """Something that went wrong or moved a resource, from its first cause to the recovery."""

    cause: IncidentCause
    facts: tuple[Fact, ...]  # In time order, beginning with the first cause.
    # When it was noticed, when the kernel or systemd reported that a service exited, or when a lost node was last
    # heard.
    begins: int
    ends: int | None  # None while it is not over; `down`, `owed` and `works` then say why.
    interruptions: tuple[Interruption, ...] = ()
    owed: tuple[str, ...] = ()  # Lost nodes that still need fencing.
    works: bool = False  # An action or a fencing is in flight.
    is_cut: bool = False  # The reporting node went down before the incident was over.

    @property
    def goes_on(self) -> bool:
        return self.ends is None and not self.is_cut

    @property
    def first(self) -> Fact:
        """Return the fact that shows the cause."""
        return next((fact for fact in self.facts if fact.kind is not EntryKind.UNHEARD), self.facts[0])

    @property
    def timeline(self) -> list[Fact]:
        """Return the facts, with the events that started the failures inserted among them."""
        timeline = list(self.facts)
        for onset in (fact.onset for fact in self.facts if fact.onset is not None):
            is_later = (fact.at > onset.at or fact.onset is onset for fact in timeline)
            timeline.insert(list(is_later).index(True), onset)
        return timeline

    @property
    def last_at(self) -> int:
        return max(self.ends or 0, self.facts[-1].at)

    @property
    def down(self) -> tuple[Interruption, ...]:
        """Return the interruptions that have not ended."""
        return tuple(each for each in self.interruptions if each.until is None)

    def concerns(self, resource: str) -> bool:
        return any(resource in (fact.resource, plain(fact.resource)) for fact in self.facts) or any(
            resource == each.resource for each in self.interruptions
        )


def incidents(facts: Iterable[Fact]) -> list[Incident]:
    """Group facts into incidents, and return these in the order in which they begin."""
    teller = _Teller()
    for fact in facts:
        teller.hear(fact)
    return sorted(teller.all(), key=lambda one: one.begins)


def chosen(found: Sequence[Incident], at: int | None) -> Incident | None:
    """Return the incident that is nearest to the time `at`. Without a time, return the last ongoing one, else the last
    one.
    """
    if not found:
        return None
    if at is None:
        return next((one for one in reversed(found) if one.goes_on), found[-1])
    return min(
        found,
        key=lambda one: 0 if one.begins <= at <= one.last_at else min(abs(one.begins - at), abs(one.last_at - at)),
    )


class _Story:
    """An incident that is still collecting facts."""

    def __init__(self) -> None:
        self.facts: list[Fact] = []
        self.gaps: list[Gap] = []
        self.news_at = 0
        # start times of actions and fencings, by (resource, node, operation)
        self.works: dict[tuple[str, str, str], int] = {}
        self.lost: set[str] = set()  # lost nodes that are not yet known to be stopped
        self.off: set[str] = set()  # nodes known to be stopped, whose silence is therefore no new loss
        self.broken: set[str] = set()  # fence devices that have failed

    def add(self, fact: Fact, gaps: Sequence[Gap]) -> None:
        self.facts.append(fact)
        self.gaps += gaps
        if fact.kind not in _QUIET:
            self.news_at = fact.at
        match fact.kind:
            case EntryKind.BEGUN:
                self.works[plain(fact.resource), fact.node, fact.operation] = fact.at
            case EntryKind.DONE | EntryKind.FAILED:
                self.works.pop((plain(fact.resource), fact.node, fact.operation), None)
            case EntryKind.FENCING:
                self.works["", fact.node, _FENCING] = fact.at
            case EntryKind.NOT_FENCED:
                self.works.pop(("", fact.node, _FENCING), None)
            case EntryKind.LOST if fact.node not in self.off:
                self.lost.add(fact.node)
            case _ if fact.kind in SETTLED and not (fact.kind is EntryKind.LAPSED and fact.is_alive):
                self.lost.discard(fact.node)
                (self.off.discard if fact.kind is EntryKind.BACK else self.off.add)(fact.node)
        is_gone = fact.kind is EntryKind.LOST and not fact.is_alive
        # no result will come from that node
        if is_gone or fact.kind in (EntryKind.FENCED, EntryKind.CONFIRMED):
            self.works = {
                key: at for key, at in self.works.items() if key[1] != fact.node or (is_gone and key[2] == _FENCING)
            }
        if fact.is_device and fact.kind is EntryKind.FAILED:
            self.broken.add(fact.resource)
        elif fact.is_device and fact.kind is EntryKind.DONE:
            self.broken.discard(fact.resource)

    def is_at_work(self, now: int) -> bool:
        return any(now - at < LONGEST_NS for at in self.works.values())

    def is_over(self, now: int) -> bool:
        return not (self.lost or self.broken or self.is_at_work(now) or any(gap.is_open for gap in self.gaps))

    def is_fresh(self, now: int) -> bool:
        return bool(self.facts) and now - (self.news_at or self.facts[-1].at) <= QUIET_NS

    def is_about(self, fact: Fact) -> bool:
        """Return whether a fact concerns a resource or node that keeps this incident open."""
        name = plain(fact.resource)
        if name:
            is_open = name in self.broken or any(gap.is_open and gap.told.resource == name for gap in self.gaps)
            return is_open or any(name == key[0] for key in self.works)
        return bool(fact.node) and (
            fact.node in self.lost or any(fact.node == key[1] for key in self.works if key[2] == _FENCING)
        )

    def is_settled(self, now: int) -> bool:
        """Return whether a requested change has been completed and nothing went wrong."""
        return self.is_over(now) and not self.is_wish and not any(map(is_trouble, self.facts))

    @property
    def is_wish(self) -> bool:
        """Return whether it holds only triggers, so that nothing has resulted from them yet."""
        return all(_is_wish(fact) for fact in self.facts)


class _Teller:
    """Takes facts in time order and sorts them into incidents."""

    def __init__(self) -> None:
        self._serving = Serving()
        self._stories: list[_Story] = []
        self._told: list[Incident] = []
        self._now = 0

    def hear(self, fact: Fact) -> None:
        self._now = max(self._now, fact.at)
        if fact.kind is EntryKind.UNRECORDED:
            self._finish(lambda story: True, is_cut=True)
            self._serving = Serving()
        else:
            self._finish(lambda story: story.is_over(fact.at) and not story.is_fresh(fact.at))
        if fact.kind is EntryKind.SEEN and fact.rc in (RUNS, RUNS_PROMOTED) and (others := self._serving.others(fact)):
            nodes = tuple(sorted((*others, fact.node)))
            fact = msgspec.structs.replace(fact, kind=EntryKind.TWICE, why=_both(nodes), nodes=nodes)
        gaps = self._serving.heard(fact)
        if fact.kind is EntryKind.SEEN and gaps:  # it stopped while no monitor was watching
            fact = msgspec.structs.replace(fact, kind=EntryKind.FAILED, why=RC_TEXT[RUNS_NOT])
        if fact.kind not in (EntryKind.CONFIGURED, EntryKind.SEEN):
            self._home(fact).add(fact, gaps)

    def all(self) -> list[Incident]:
        self._finish(lambda story: True)
        return self._told

    def _home(self, fact: Fact) -> _Story:
        """Return the draft that a fact belongs to: the one about its service or node, else a recent one, else a new
        one.
        """
        related = next((story for story in reversed(self._stories) if story.is_about(fact)), None)
        fresh = next((story for story in reversed(self._stories) if story.is_fresh(fact.at)), None)
        if related is not None:
            if fresh is not None and fresh is not related and fresh.is_wish and not _is_wish(fact):
                related.facts += fresh.facts  # these triggers were a reaction to that incident
                self._stories.remove(fresh)
            return related
        if fresh is not None and _comes_by_itself(fact) and fresh.is_settled(fact.at):
            fresh = None  # that was a requested change, and it is complete
        elif fresh is None and not _is_origin(fact):
            fresh = next((story for story in reversed(self._stories) if story.is_at_work(fact.at)), None)
        if fresh is None:
            fresh = _Story()
            self._stories.append(fresh)
        return fresh

    def _finish(self, is_due: Callable[[_Story], bool], *, is_cut: bool = False) -> None:
        for story in [story for story in self._stories if is_due(story)]:
            self._stories.remove(story)
            if (incident := _told(story, self._now)) is not None:
                is_cut_off = is_cut and incident.ends is None
                self._told.append(msgspec.structs.replace(incident, is_cut=True) if is_cut_off else incident)


def _both(nodes: Sequence[str]) -> str:
    *first, last = nodes
    return f"{', '.join(first)} and {last}"


def _is_origin(fact: Fact) -> bool:
    """Return whether a fact originates outside the cluster's own actions."""
    return fact.kind in _ORIGINS or (fact.kind is EntryKind.FAILED and bool(fact.interval))


def _told(story: _Story, now: int) -> Incident | None:
    """Build the incident from a draft. Return None if nothing went wrong and nothing moved."""
    facts = story.facts
    gaps = [gap.told for gap in story.gaps if not gap.is_void]
    if not (any(map(is_trouble, facts)) or _has_moved(facts) or any(gap.until is None for gap in gaps)):
        return None
    place, cause = _first_cause(facts)
    facts = facts[place:]
    begins = min((fact.well_at for fact in facts if fact.kind in _SILENCE and fact.well_at), default=facts[0].at)
    begins = min(begins, facts[0].at, *(fact.onset.at for fact in facts if fact.onset is not None))
    interruptions = tuple(in_order(gap for gap in gaps if gap.noticed >= begins))
    works = story.is_at_work(now)
    is_over = not (works or story.lost or story.broken or any(gap.until is None for gap in interruptions))
    return Incident(
        cause=cause,
        facts=tuple(facts),
        begins=begins,
        ends=_ends(facts, interruptions) if is_over else None,
        interruptions=interruptions,
        owed=tuple(sorted(story.lost)),
        works=works,
    )


def _has_moved(facts: Sequence[Fact]) -> bool:
    done = [fact for fact in facts if fact.kind is EntryKind.DONE]
    left = {(fact.resource, fact.node) for fact in done if fact.operation in ("stop", "migrate_to")}
    came = [(fact.resource, fact.node) for fact in done if fact.operation in _COMES]
    return any(name == resource and at != node for name, at in came for resource, node in left)


def _ends(facts: Sequence[Fact], interruptions: Iterable[Interruption]) -> int:
    """Return the time at which an incident ends, which is that of its last relevant fact or interruption.

    Actions on a node that has rebooted in the meantime do not count.
    """
    ends, booted, off = facts[0].at, set(), set()
    for fact in facts:
        if fact.kind is EntryKind.BACK:
            is_news = fact.node not in off
            off.discard(fact.node)
            if fact.is_booted:
                booted.add(fact.node)
        elif fact.kind in SETTLED:
            is_news = True
            off.add(fact.node)
        elif fact.kind is EntryKind.DONE:
            is_news = not fact.is_device and fact.node not in booted
        else:
            is_news = fact.kind in TROUBLES and not (fact.kind is EntryKind.LOST and fact.node in off)
        ends = fact.at if is_news else ends
    return max([ends, *(each.until for each in interruptions if each.until is not None)])
