"""The facts of a recording, as its node has heard them: from the log's entries, and from the views and links that its engine told of.

Every member hears all entries of the log, so the recording of any node that was there tells of all of them.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Iterator

import msgspec
from msgspec.structs import replace

from quorate.analysis.incidents.link_faults import MtuHistory
from quorate.analysis.replay.sources import Film, moments_of
from quorate.core import events as ev
from quorate.core.manager import Manager
from quorate.core.recording import moments
from quorate.core.recording.reading import CheckpointError
from quorate.core.recording.restoring import restore
from quorate.core.replication.outbox import Envelopes
from quorate.core.replication.refuted import RAN_ON, ends_at_once
from quorate.core.replication.state import ReplicatedState
from quorate.core.replication.stored import carry_out
from quorate.core.scheduler import unpack
from quorate.model import entries
from quorate.model.cib import Cib, CibError, CibVersion
from quorate.model.cib.document import parse_fragment
from quorate.model.cib.private import known_attribute
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.state import link_faults
from quorate.tools.history.incidents.entries import CHANGES as CHANGES
from quorate.tools.history.incidents.entries import EntryKind as EntryKind
from quorate.tools.history.incidents.entries import Fact as Fact
from quorate.tools.history.incidents.entries import configured, facts_of, plain

STATE_BYTES_MAX = 64 * 1024 * 1024  # a recording may come from a stranger
SOON_NS = 5 * SECOND  # a link that falls silent so shortly before its node is lost says when


class FactReader:
    """Reads the facts of incidents from the recordings of one node, in their order."""

    def __init__(self) -> None:
        self._names: dict[int, str] = {}
        self._members: tuple[int, ...] = ()
        self._leaving: set[str] = set()
        self._boots: dict[str, str] = {}  # of the nodes, by their names
        self._returned: dict[str, int] = {}  # nodes that are back, and since when they had been lost
        self._lost_at: dict[str, int] = {}
        self._silent: dict[
            int, tuple[int, bool]
        ] = {}  # when a peer was not heard any more, and whether its machine had answered
        self._token_ns = 0
        self._own = ""
        self._heard_at = 0
        self._cib: Cib | None = None
        self._courier = Envelopes()
        self._mtu = MtuHistory()
        self._fenced: dict[tuple[str, str], str] = {}  # boots that a device has declared to be over -> the fencing
        self._refuted: set[str] = set()  # those fencings whose node came back from the same boot; membership only
        self.begins_whole = True  # what was to run ran when the first file begins

    def of_all(self, films: Iterable[Film]) -> list[Fact]:
        """The facts of all files, with what is known in the end: a fencing after which the node ran on has the reason `RAN_ON`."""
        found = [fact for film in films for fact in self.facts(film)]
        return [
            replace(fact, why=RAN_ON) if fact.kind is EntryKind.FENCED and fact.key in self._refuted else fact
            for fact in found
        ]

    def facts(self, film: Film) -> Iterator[Fact]:
        self._own = film.opening.node
        try:
            manager = restore(film.opening.checkpoint)
        except CheckpointError:  # of another release; the nodes say who they are when they meet
            manager = None
        if manager is not None:
            yield from self._begin(manager, film.opening.wall_ns)
        for at, moment in moments_of(film):
            if moment.kind in (moments.kind_of(ev.FromEngine), moments.kind_of(ev.Started)):
                try:
                    event = moments.event_of(moment)
                except moments.MomentError:
                    return
                if isinstance(event, ev.FromEngine):
                    yield from self._heard(at, event.event)
                elif isinstance(event, ev.Started):
                    yield from self._started(at, event.boot_id)
            if moment.kind != moments.kind_of(
                ev.WallClock
            ):  # it belongs to the next event, which may be the start after a boot
                self._heard_at = at

    def _begin(self, manager: Manager, at: int) -> Iterator[Fact]:
        self._names |= {number: name for name, number, _ in manager.configuration.nodes}
        self._token_ns = manager.configuration.token_ms * MILLISECOND
        view = manager.situation.view
        self._members = view.members if view is not None else self._members
        if manager.replication is not None:
            self._boots |= {name: record.boot_id for name, record in manager.state.nodes.items() if record.boot_id}
            for name in manager.state.nodes:
                self._mtu.on_attribute(name, known_attribute(manager.state.cib, name, link_faults.ATTRIBUTE))
            yield self._configured(manager.state.cib, at, with_places=self._cib is None)

    def _configured(self, cib: Cib, at: int, *, with_places: bool) -> Fact:
        known = configured(unpack(cib.root, at // SECOND), with_places=with_places)
        if self._cib is None and known.runs is not None:
            self.begins_whole = self.begins_whole and known.wanted <= {plain(place.resource) for place in known.runs}
        self._cib = cib
        return Fact(at=at, kind=EntryKind.CONFIGURED, configured=known)

    def _started(self, at: int, boot_id: str) -> Iterator[Fact]:
        """The manager of this node. After a boot nothing is known of what was before."""
        known = self._boots.get(self._own)
        if known is not None and known != boot_id:
            self._cib = None
            self._members = ()
            if self._own not in self._leaving:
                others = ", ".join(name for name in sorted(self._names.values()) if name != self._own)
                yield Fact(
                    at=at,
                    kind=EntryKind.UNRECORDED,
                    node=self._own,
                    took=at - self._heard_at,
                    by=others,
                    well_at=self._heard_at,
                )
        self._leaving.discard(self._own)
        self._boots[self._own] = boot_id

    def _name(self, number: int) -> str:
        return self._names.get(number, f"node {number}")

    def _heard(self, at: int, event: group.EngineEvent) -> Iterator[Fact]:
        match event:
            case group.LinkChanged(up=False):
                self._silent[event.peer] = at, event.cause in group.ENGINE_ENDED
                yield Fact(
                    at=at, kind=EntryKind.UNHEARD, node=self._name(event.peer), why=f"{event.link}: {event.cause}"
                )
            case group.Diagnosis() if event.peer is not None:
                self._mtu.on_diagnosis(at, event, self._name(event.peer))
            case group.ViewChanged():
                yield from self._view(at, event.view)
            case group.Delivered():
                message = self._courier.receive(event, event.view).message
                if message is not None:
                    yield from self._delivered(at, message)
            case _:
                return

    def _view(self, at: int, view: group.View) -> Iterator[Fact]:
        for number in self._members:
            name = self._name(number)
            if number not in view.members and name not in self._leaving:
                silent_at, has_ended = self._silent.get(number, (0, False))
                is_recent = at - silent_at < SOON_NS
                is_alive = number in view.nodes or (is_recent and has_ended)
                well_at = at if is_alive else (silent_at if is_recent else at) - self._token_ns
                self._lost_at[name] = at
                paths = self._mtu.on_node_lost(at, name, self._own)
                yield Fact(at=at, kind=EntryKind.LOST, node=name, well_at=well_at, is_alive=is_alive, why=paths)
        for number in view.members:
            if self._members and number not in self._members:
                self._leaving.discard(self._name(number))
                self._returned[self._name(number)] = at
        self._members = view.members

    def _delivered(self, at: int, message: entries.Message) -> Iterator[Fact]:
        if isinstance(message, entries.Hello):
            yield from self._hello(at, message)
        elif isinstance(message, entries.Snapshot):
            if self._cib is None:
                yield from self._snapshot(at, message)
        else:
            if isinstance(message, entries.AttributeUpdate) and message.name == link_faults.ATTRIBUTE:
                self._mtu.on_attribute(message.node, message.value)
            if isinstance(message, entries.ShutdownAsked):
                self._leaving.add(message.node)
            if (
                isinstance(message, entries.FenceResult)
                and message.confirmed
                and not message.void
                and message.action != "on"
            ):
                if self._cib is None or ends_at_once(self._cib, message.device):
                    self._fenced[message.target, message.boot_id] = message.id
            if isinstance(message, entries.Change) and not message.is_of_status:
                yield from self._changed(at, message)
            yield from facts_of(at, message, {str(number): name for number, name in self._names.items()})

    def _hello(self, at: int, message: entries.Hello) -> Iterator[Fact]:
        self._names[message.node_id] = message.node
        known = self._boots.get(message.node)
        self._boots[message.node] = message.boot_id
        if (fencing := self._fenced.pop((message.node, message.boot_id), None)) is not None:
            self._refuted.add(fencing)
        if self._returned.pop(message.node, None) is not None:
            lost_at = self._lost_at.pop(message.node, 0)
            yield Fact(
                at=at,
                kind=EntryKind.BACK,
                node=message.node,
                is_booted=known not in (None, message.boot_id),
                well_at=lost_at,
            )

    def _snapshot(self, at: int, message: entries.Snapshot) -> Iterator[Fact]:
        """What runs when this node joins."""
        try:
            data = zlib.decompressobj().decompress(message.state, STATE_BYTES_MAX)
            state = ReplicatedState.decode(data, message.position)
        except (zlib.error, msgspec.MsgspecError, CibError, ValueError):
            return
        yield self._configured(state.cib, at, with_places=True)

    def _changed(self, at: int, message: entries.Change) -> Iterator[Fact]:
        """Apply a change to the CIB, and give the new configuration as a fact. This comes before the change itself is told, so that a stop
        that it asks for interrupts nothing that is to run."""
        if self._cib is None:
            return
        if message.kind == "patch" and (source := _source(message.xml)) is not None:
            self._cib.version = source  # the status, which is not followed here, has its part in the version
        if not carry_out(self._cib, message):
            yield self._configured(self._cib, at, with_places=False)


def _source(patch: bytes | None) -> CibVersion | None:
    """The version of the CIB for which a patch set is made."""
    try:
        source = parse_fragment(patch or b"").find("version/source")
        return (
            None
            if source is None
            else CibVersion(*(int(source.get(part, "0")) for part in ("admin_epoch", "epoch", "num_updates")))
        )
    except (CibError, ValueError):
        return None
