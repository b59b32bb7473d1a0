"""The state machine of the two-node store: `handle(event, now) -> effects`. Both nodes run the same machine.

It decides when a change is committed, when this node continues alone, and how the nodes resynchronize. `crew` has the
rule for continuing alone and defines the terms *replica set* (`Crew`), *unbroken*, *source* and *joiner*. A *view* is
one membership of the store's process group. A node *steps aside* when it withdraws from the store, because its disk has
failed or it is leaving, so that the other may continue alone.

* With both nodes in the view, a change is committed when both disks have it. A node that is alone accepts no changes
  until the other is known to be powered off; reads and leases keep working.
* When the nodes reconnect, each sends a hello once its disk writes have completed. The joiner saves the source's state,
  and then both save the two-disk replica set. No change is accepted meanwhile.
* After an exception the machine handles no more events, because it may have applied half an entry. `disabled` replaces
  it.
* Every message carries its view, and messages from another view are ignored.

Invariants: see `simulation/campaigns/store/checks`.
"""

from __future__ import annotations

import enum

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.store import between
from quorate.model.store.backup import values_of
from quorate.model.store.between import PIECE_BYTES, Have, HaveUpTo, ImagePiece, Proposed, StoreHello, Take
from quorate.model.store.entries import (
    LEASES_MAX,
    RULES,
    Crew,
    Image,
    Lease,
    LeasesEnded,
    Transacted,
    UnbrokenMark,
    decode,
    decode_image,
    encode,
)
from quorate.model.store.entries import encode as encode_image

from . import claims, crew
from .clients import OpenChange, StoreClients
from .effects import Changed, Effect, KeepValues, Note, Rejoin, Send, SetMark, StartedAnew
from .events import (
    AcceptLoss,
    Asked,
    Event,
    ManagerKnows,
    MessageHeard,
    NotSaved,
    NotSent,
    Saved,
    StoreLeaves,
    Tick,
    Viewed,
)
from .leases import Leases
from .log import StoreLog

TICK_NS = 250 * MILLISECOND
HANG_NS = 5 * SECOND  # A write that takes longer counts as a disk failure.
# This long after a node has left, the commands that ran under its claims (locks) have been stopped.
LEFT_NS = 15 * SECOND
DRIFT = 1.01  # The factor by which the other node's clock may run faster.


class Mode(enum.Enum):
    WAITS = "waits"  # Alone, but the other node is not known to be off, or this node may not continue.
    GOING = "going"  # Saving the replica set with which it will continue alone.
    ALONE = "alone"  # Serving without the other node.
    MEETING = "meeting"  # Exchanging hellos and state with the other node.
    BOTH = "both"  # Serving, and replicating to both disks.
    CLOSED = "closed"  # The other node is present, but the values may lack acknowledged changes.


class Store:
    """The state machine of the store on one node.

    - `image` is the state on disk, and `mark` the `UnbrokenMark` in the run directory.
    - `seed` is a random number below 2**40 that differs for each process.
    - `broken` is the code of a `store` message if the files cannot be read. The node still joins the group, so that the
      other node need not wait.
    """

    def __init__(
        self,
        node: str,
        other: str,
        boot: str,
        disk: str,
        image: Image,
        mark: UnbrokenMark | None,
        fresh: int,
        now: int,
        broken: str = "",
    ) -> None:
        self.node, self.other, self.boot, self.disk = node, other, boot, disk
        self.log, self.leases = StoreLog(image), Leases(now)
        self.clients = StoreClients(node, boot, self.log, self.leases, fresh)
        # `reason` explains why nothing can be changed.
        self.mode, self.reason = (Mode.CLOSED if broken else Mode.WAITS), broken
        self.is_aside = broken != ""  # This node has stepped aside, so the other may continue alone.
        self.is_released = False  # The other node has confirmed that it continues without this one.
        self.known = ManagerKnows()
        is_valid = mark is not None and mark.boot == boot and mark.generation == image.crew.generation
        self.is_unbroken = is_valid
        # The other node's boot ID at the last hello.
        self._met = mark.met if mark is not None and is_valid else ""
        self._is_gone = mark is not None and is_valid and mark.is_gone  # It has stepped aside or is off.
        self._is_off = mark is not None and is_valid and mark.is_off
        self._held_for_off = ""  # A boot of the other node that the manager reported as off.
        self._knows_met = False
        self._knows_commits = False  # The commit position is not stored on disk.
        self._fresh = fresh
        self._view: between.View = ()
        self._is_both = False  # The view contains both nodes.
        self._is_fork = False  # Both nodes have continued alone (split brain).
        self._hellos: dict[str, StoreHello] = {}
        self._owes_hello = False
        self._pieces: list[bytes] = []
        self._theirs = 0  # The number of entries on the other node's disk.
        self._number = 0
        self._lost_since: int | None = now
        self._aside_since = 0  # When the other node stepped aside, as a value of `Leases.age`.
        self._left_since = 0  # When it left the cluster, on the same clock.
        self._is_broken_since: int | None = None
        self._disk_why = "disk"
        # Why this node wants to step aside. It can do so only while the other node is present.
        self._leaves = ""
        self._releases: dict[
            tuple[str, str], bytes
        ] = {}  # The values of the claims that the other node's disabled store has released.
        self._has_failed = False
        self._out: list[Effect] = []
        self._follow_leases()

    @property
    def is_open(self) -> bool:
        return self.mode in (Mode.BOTH, Mode.ALONE)

    @property
    def is_both(self) -> bool:
        return self.mode is Mode.BOTH

    @property
    def is_readable(self) -> bool:
        """Whether this node knows the committed values, and its disk has every change that any client has seen."""
        return not self.is_aside and (self.is_open or (self.is_unbroken and self._knows_commits))

    def handle(self, event: Event, now: int) -> list[Effect]:
        if self._has_failed:
            raise RuntimeError("the store's machine is used after an exception")
        self._has_failed = True  # Cleared when this call returns normally.
        self.leases.pass_time(now)
        match event:
            case Viewed():
                self._viewed(event, now)
            case MessageHeard():
                self._heard(event.message, event.is_own, now)
            case NotSent():
                self._out += self.clients.lose(event.number, now)
            case Saved():
                self._saved(event.number, now)
            case NotSaved():
                self._not_saved(event, now)
            case ManagerKnows():
                self._told(event)
            case StoreLeaves():
                self._leaves = "left-store" if event.is_store else "leaving"
                if self._may_step_aside():
                    self._step_aside(self._leaves, now)
            case AcceptLoss():
                self._accept_loss(event, now)
            case Asked():
                self._out += self.clients.ask(event, now, self)
            case Tick():
                self._watch_disk(now)
        self._go_on(now)
        out, self._out, self._has_failed = self._out, [], False
        return out

    @property
    def is_renewable(self) -> bool:
        """Whether this node knows all leases of its current boot."""
        return not self.is_aside and (self.is_open or self.is_unbroken)

    @property
    def closed(self) -> str:
        """The reason why no request can be answered, or "" if requests can be answered now or after a wait."""
        if self.is_aside or self.mode is Mode.CLOSED:
            return self.reason
        if (
            self.is_readable
            or self.mode is Mode.MEETING
            or crew.may_go_on_alone(self.disk, self.log.crew, is_unbroken=self.is_unbroken)
        ):
            return ""
        return "never-met" if not self.log.crew.disks else "may-be-old"

    def _viewed(self, event: Viewed, now: int) -> None:
        self._view, self._hellos, self._pieces, self._releases = event.view, {}, [], {}
        for number in list(self.clients.proposed):
            self._out += self.clients.lose(number, now)
        self.clients.forget_ends()
        self._owes_hello = self._is_both = event.is_both
        if event.is_both:
            self.mode = Mode.MEETING
        elif self.mode not in (Mode.ALONE, Mode.GOING):
            self.mode = Mode.WAITS
        if self.mode is not Mode.ALONE and self._lost_since is None:
            self._lost_since = now

    def _say_hello(self) -> None:
        self._owes_hello = False
        log = self.log
        hello = StoreHello(
            view=self._view,
            node=self.node,
            boot=self.boot,
            disk=self.disk,
            cluster=log.cluster,
            crew=log.crew,
            length=log.length,
            digest=log.digest,
            is_unbroken=self.is_unbroken,
            held_for_off=self._held_for_off,
            is_aside=self.is_aside,
            rules=RULES,
            fresh=self._fresh,
        )
        self._out.append(Send(hello))

    def _meet(self, now: int) -> None:
        """Decide from the two hellos how to resynchronize. Both nodes reach the same conclusion."""
        mine, theirs = self._hellos[self.node], self._hellos[self.other]
        if mine.held_for_off == theirs.boot:
            self.mode = Mode.WAITS  # This node will continue alone.
            self._note("warning", "shunned", node=self.other)
            return
        self._met, self._knows_met, self._is_gone, self._held_for_off = (
            theirs.boot,
            self.known.boot == theirs.boot,
            False,
            "",
        )
        self._is_off = False
        self._told(self.known)  # The report may have arrived after the hello.
        if theirs.is_aside and not mine.is_aside:
            if (
                theirs.crew.disks == (theirs.disk,) and theirs.crew.generation > mine.crew.generation
            ):  # It has continued without this disk.
                self.mode, self.reason = Mode.CLOSED, "may-be-old"
                self._set_unbroken(False)
                return
            self._other_aside(now)
            return
        source = crew.source(mine, theirs)
        joiner = theirs if source is mine else mine
        why = self._objection(mine, theirs, source, joiner)
        if why:
            self.mode, self.reason = Mode.CLOSED, why
            self._set_unbroken(False)
            self._note("error", "closed", cause=why)
            return
        is_same = source.crew.disks and (source.cluster, source.crew, source.length, source.digest) == (
            joiner.cluster,
            joiner.crew,
            joiner.length,
            joiner.digest,
        )
        self._is_fork = mine.crew.disks == (mine.disk,) and theirs.crew.disks == (theirs.disk,)
        if source is mine:
            if not source.crew.disks:  # a new store
                self.log.cluster = self._fresh + 1
                self._out.append(self.log.rewrite(now))
            self._set_unbroken(self.is_unbroken or self.disk in source.crew.disks)
            if not is_same:
                self._send_image()
            return
        self._set_unbroken(crew.stays_unbroken(mine, source))
        if is_same:
            self._joined()

    def _objection(self, mine: StoreHello, theirs: StoreHello, source: StoreHello, joiner: StoreHello) -> str:
        """Return the reason why the two nodes cannot open the store, or "" if they can."""
        if theirs.held_for_off == mine.boot:
            return "held-for-off"
        if mine.is_aside:
            return self.reason or "aside"
        if source.cluster != joiner.cluster and joiner.crew.disks:
            return "other-store"
        if crew.is_whole(source, joiner):
            return ""
        return "missing-disk" if source is mine else "new-disk"

    def _send_image(self) -> None:
        data = encode_image(self.log.image())
        for at in range(0, len(data), PIECE_BYTES):
            self._out.append(
                Send(
                    ImagePiece(view=self._view, data=data[at : at + PIECE_BYTES], is_last=at + PIECE_BYTES >= len(data))
                )
            )

    def _joined(self) -> None:
        """Tell the other node that this one has the source's state on disk."""
        if self.log.crew.disks == self._pair():
            self._set_unbroken(True)
        self._out.append(Send(Have(view=self._view, crew=self.log.crew)))

    def _pair(self) -> tuple[str, ...]:
        return crew.pair(self._hellos[self.node], self._hellos[self.other])

    def _heard(self, message: between.Message, is_own: bool, now: int) -> None:
        if (
            self.is_aside
            and message.view == self._view
            and isinstance(message, Have)
            and self.disk not in message.crew.disks
        ):
            self.is_released = True
        if isinstance(message, between.ReleaseClaim) and message.view == self._view:
            self._on_release(message, now)
        if message.view != self._view or self.mode not in (Mode.MEETING, Mode.BOTH):
            if is_own and isinstance(message, Proposed):
                self._out += self.clients.lose(message.number, now)
            return
        match message:
            case StoreHello():
                self._hellos[message.node] = message
                if len(self._hellos) == 2:
                    self._meet(now)
            case ImagePiece() if not is_own:
                self._pieces.append(message.data)
                if message.is_last:
                    self._join(decode_image(b"".join(self._pieces)), now)
                    self._pieces = []
            case Have() if message.crew.disks == self._pair():
                self._open(now)
            case Have() if not is_own:
                hellos = self._hellos[self.node], self._hellos[self.other]
                self._out.append(self.log.man(crew.both(*hellos, self.log.crew), now))
            case Take() if not is_own:
                self._out.append(self.log.man(message.crew, now))
            case Proposed() if self.mode is Mode.BOTH:
                self._log(self.clients.proposed.pop(message.number, None) if is_own else None, message.entry, now)
            case HaveUpTo() if not is_own:
                self._theirs = message.length
                self._commit(min(self._theirs, self.log.saved))
            case between.Aside() if not is_own:
                self._other_aside(now)
            case _:
                pass

    def _saved(self, number: int, now: int) -> None:
        counted, lineage = self.log.count, self.log.crew
        saving = self.log.done(number)
        if saving is None:
            return
        if self._is_broken_since is not None:
            self._is_broken_since = None
            is_aside = self.is_aside and self.reason == self._disk_why
            if is_aside:
                self.is_aside, self.is_released, self.reason = False, False, ""
            if is_aside or (self.mode is Mode.MEETING and not self._owes_hello):
                self._out.append(Rejoin())  # The writes for this view were lost.
        if saving.image is not None:
            self._adopted(counted, lineage)
        if saving.crew is not None:
            self._manned(saving.crew, has_image=saving.image is not None)
        if self.mode is Mode.ALONE:
            self._commit(self.log.saved)
        elif self.mode is Mode.BOTH:
            self._out.append(Send(HaveUpTo(view=self._view, length=self.log.saved)))
            self._commit(min(self._theirs, self.log.saved))

    def _join(self, image: Image, now: int) -> None:
        """Start adopting the source's state. If that discards local values from which it was not derived, save a copy
        for the operator first.
        """
        own = values_of(self.log.table.rows)
        if own and own != values_of(image.rows) and (self._is_fork or image.accepted != self.log.accepted):
            self._out.append(KeepValues(self.log.image()))
        self._out.append(self.log.join(image, now))

    def _adopted(self, counted: int, lineage: Crew) -> None:
        """Update clients, commit position and leases after the source's state has replaced this node's."""
        self._out += [StartedAnew(), *self.clients.forget_places()]
        if lineage == self.log.crew:  # Whatever was committed here is also committed at the source.
            self._commit(min(counted, self.log.length))
        self._follow_leases()

    def _manned(self, new: Crew, *, has_image: bool) -> None:
        if self.mode is Mode.GOING and new.disks == (self.disk,):
            self.mode = Mode.ALONE
            self._set_unbroken(True)
            self._begin_open()
            self._note("notice", "alone", node=self.other)
            if self._is_both:  # The other node has stepped aside and may be waiting for this message.
                self._out.append(Send(Have(view=self._view, crew=new)))
        elif not has_image and len(new.disks) < 2:
            self._set_unbroken(self.is_unbroken)  # Rewrite the mark with the new generation.
        elif has_image:
            if self.mode is Mode.MEETING and len(self._hellos) == 2:
                self._joined()
        elif len(new.disks) == 2:
            self._set_unbroken(True)
            if self.mode is Mode.MEETING and len(self._hellos) == 2:
                is_source = crew.source(self._hellos[self.node], self._hellos[self.other]).node == self.node
                self._out.append(
                    Send(Take(view=self._view, crew=new) if is_source else Have(view=self._view, crew=new))
                )

    def _not_saved(self, event: NotSaved, now: int) -> None:
        saving = self.log.saves.get(event.number)
        if saving is None:
            return
        self._note("error", "disk-error", cause=event.why)
        if not saving.is_all:
            self._out.append(self.log.rewrite(now))  # A second fsync may succeed although the data was lost.
            return
        self._disk_failed(event.code, now)

    def _watch_disk(self, now: int) -> None:
        """Detect a hung write, retry a failed disk, or compact the journal."""
        since = self.log.waits_since
        if since is not None and now - since >= HANG_NS:
            self._disk_failed("disk-slow", now)
        elif self._is_broken_since is not None and since is None and now - self._is_broken_since >= HANG_NS:
            self._is_broken_since = now
            self._out.append(self.log.rewrite(now))
        elif self.log.is_long and self._is_broken_since is None:
            self._out.append(self.log.rewrite(now))

    def _disk_failed(self, why: str, now: int) -> None:
        """Abandon the writes in flight, and step aside if the other node's disk has everything that this one has."""
        if self.reason == self._disk_why:
            self.reason = why
        self._disk_why = why
        self.log.give_up()
        self._is_broken_since = now
        if self.mode is Mode.GOING:
            self.mode = Mode.WAITS
        if self._may_step_aside():
            self._step_aside(why, now)

    def _told(self, known: ManagerKnows) -> None:
        """Record the manager's report about the other node.

        A boot that is off stays off whatever happens later, so this cannot race with a view change.
        """
        if known.has_left and not self.known.has_left:
            self._left_since = self.leases.age
        self.known = known
        self._knows_met |= known.boot != "" and known.boot == self._met
        is_newer = self._knows_met and known.boot not in ("", self._met)
        if is_newer or (known.is_off and (not self._met or known.boot == self._met)):
            if not is_newer:
                self._held_for_off = known.boot
            if not self._is_off:
                self._is_gone = self._is_off = True
                self._set_unbroken(self.is_unbroken)

    def _other_aside(self, now: int) -> None:
        self._is_gone, self._aside_since = True, self.leases.age
        self.mode, self._lost_since = Mode.WAITS, now
        self._set_unbroken(self.is_unbroken)

    def _on_release(self, message: between.ReleaseClaim, now: int) -> None:
        """Delete a claim for the other node, whose store is disabled. If that is not possible now, the holder will
        retry.
        """
        if (
            self.mode is not Mode.ALONE
            or self._is_broken_since is not None
            or (message.name, message.holder) in self._releases
        ):
            return
        value = self._releases[message.name, message.holder] = claims.value(
            claims.ClaimHolder(self.other, self._met, message.holder)
        )
        row = self.log.table.rows.get(claims.key(message.name))
        if row is not None and row.value == value:
            self.clients.waiting.append(OpenChange(0, Transacted(claims.released(message.name, value)), now))

    def _confirm_releases(self) -> None:
        for (name, holder), value in list(self._releases.items()):
            row = self.log.table.rows.get(claims.key(name))
            if row is None or row.value != value:
                del self._releases[name, holder]
                node = claims.told(name, row, is_mine=False).node
                self._out.append(Send(between.ClaimReleased(view=self._view, name=name, holder=holder, node=node)))

    def _may_step_aside(self) -> bool:
        """Return whether the other node would receive the message, and can have everything that this disk has."""
        return self.mode is Mode.BOTH or (self.mode is Mode.MEETING and self.log.crew.disks != (self.disk,))

    def _step_aside(self, why: str, now: int) -> None:
        """Withdraw from the store. The mark is deleted first, because the other node may continue as soon as it gets
        the message.
        """
        self.mode, self.is_aside, self.reason = Mode.CLOSED, True, why
        self._set_unbroken(False)
        if self._owes_hello:
            self._say_hello()
        self._out.append(Send(between.Aside(view=self._view)))
        self._note("warning", "aside", cause=why)

    def _set_unbroken(self, is_unbroken: bool) -> None:
        self.is_unbroken = is_unbroken and not self.is_aside
        generation = self.log.crew.generation
        mark = UnbrokenMark(
            boot=self.boot, generation=generation, met=self._met, is_gone=self._is_gone, is_off=self._is_off
        )
        self._out.append(SetMark(mark if self.is_unbroken else None))

    def why_no_loss(self) -> str:
        """Return the reason why an operator cannot accept data loss on this node now, or "" if that is possible."""
        if self.is_open:
            return "is-open"
        if self.is_aside:
            return self.reason
        if self.mode in (Mode.MEETING, Mode.GOING):  # A healthy node's values would be discarded.
            return "meeting" if self.mode is Mode.MEETING else "starting"
        # The other node has values and this disk has none.
        if self.mode is Mode.CLOSED and not self.log.crew.disks:
            return self.reason
        return "" if self.known.may_take_over else "no-right" if self.known.is_off else "not-off"

    def _accept_loss(self, event: AcceptLoss, now: int) -> None:
        """Make this disk's values authoritative. The generation jumps to the current time, so that the later of two
        such decisions wins.
        """
        if self.why_no_loss():
            return
        image = self.log.image()
        given_up = Crew(max(image.crew.generation + 1, event.at_ms // 1000), (self.disk,))
        image = msgspec.structs.replace(image, accepted=given_up.generation)
        revision, cluster = max(image.revision, event.at_ms), image.cluster or self._fresh + 1
        self._out.append(
            self.log.join(msgspec.structs.replace(image, crew=given_up, revision=revision, cluster=cluster), now)
        )
        if self.mode is Mode.WAITS:
            self.mode = Mode.GOING
        else:
            self._out.append(Rejoin())  # This node will then be the source.

    def _open(self, now: int) -> None:
        """Open the store on both nodes, which now have the same state and the two-disk replica set on disk."""
        self.mode = Mode.BOTH
        self._theirs = self.log.length
        self._begin_open()

    def _begin_open(self) -> None:
        self.reason, self._lost_since, self._knows_commits = "", None, True
        self._commit(self.log.saved)
        self.clients.unsure.clear()
        self.leases.go_on(self.clients.ending())

    def _log(self, owed: OpenChange | None, entry: bytes, now: int) -> None:
        self._out.append(self.log.append(entry, now))
        if owed is not None:
            self.clients.logged[self.log.length] = owed
        found = decode(entry)
        if isinstance(found, LeasesEnded):
            for number in found.numbers:
                self.leases.is_gone(number)

    def _commit(self, upto: int) -> None:
        while self.log.count < upto:
            entry, done, events = self.log.commit()
            if isinstance(entry, LeasesEnded):
                for number in entry.numbers:
                    self.leases.drop(number)
            if events:
                self._out.append(Changed(tuple(events)))
            self._out += self.clients.committed(self.log.count, done)

    def _follow_leases(self) -> None:
        """Track this boot's leases in a state that was read from disk or received from the other node."""
        for lease in self.log.table.leases.values():
            self._count(lease)
        for entry in self.log.uncommitted():
            if isinstance(entry, Transacted):
                for lease in entry.leases:
                    self._count(lease)
            elif isinstance(entry, LeasesEnded):
                for number in entry.numbers:
                    self.leases.is_gone(number)

    def _count(self, lease: Lease) -> None:
        if (lease.node, lease.boot) == (self.node, self.boot):
            self.leases.add(lease)

    def _go_on(self, now: int) -> None:
        """Do all work that has become possible. This runs after every event."""
        if self._leaves and self.mode is Mode.BOTH:
            self._step_aside(self._leaves, now)
        if self._owes_hello and (self.is_aside or (not self.log.saves and self._is_broken_since is None)):
            self._say_hello()
        if self.mode is Mode.WAITS and self._may_go_on():
            self.mode = Mode.GOING
            self._out.append(self.log.man(crew.alone(self.disk, self.log.crew), now))
        if self.is_open and self._is_broken_since is None:
            self._end_leases(now)
            self._propose(now)
            self._confirm_releases()
        self._out += self.clients.settle(now, self.why_not(), self._lost_since if self.mode is Mode.WAITS else None)

    def _may_go_on(self) -> bool:
        is_entitled = crew.may_go_on_alone(self.disk, self.log.crew, is_unbroken=self.is_unbroken)
        is_disk_ready = self._is_broken_since is None and not self.log.has_crew_under_way
        return self._is_gone and self.known.may_take_over and is_entitled and not self.is_aside and is_disk_ready

    def why_not(self) -> str:
        """Return the reason why nothing can be changed now, or "" if changes are possible."""
        if self._is_broken_since is not None:
            return self._disk_why
        if self.is_open:
            return ""
        return self.closed or ("meeting" if self.mode is Mode.MEETING else "no-right" if self._is_gone else "not-off")

    def _end_leases(self, now: int) -> None:
        due = self.leases.due()[:LEASES_MAX]  # An entry's size is limited, so the rest expire on the next tick.
        for number in due:
            self.leases.ends(number)
        over = [lease.number for lease in self.log.table.leases.values() if self._is_over(lease)]
        if over:
            asked = self.clients.ending()
            over = [number for number in over if number not in asked][:LEASES_MAX]
        if due or over:
            self.clients.waiting.append(OpenChange(0, LeasesEnded((*due, *over)), now))

    def _is_over(self, lease: Lease) -> bool:
        """Return whether a lease of another boot has ended.

        The nodes rely on each other's clock rate only if one has stepped aside and keeps running.
        """
        if lease.node == self.node:
            return lease.boot != self.boot
        if lease.node != self.other or self.mode is not Mode.ALONE:
            return False  # The other node ends the leases of its earlier boots itself.
        if self._is_off or self._met not in ("", lease.boot):
            return True
        # A node whose disk has failed keeps its claims. Its commands stop only when it leaves.
        if not lease.ttl_ms:
            has_left = self.known.has_left and self.known.boot == lease.boot
            return has_left and self.leases.age - max(self._aside_since, self._left_since) > LEFT_NS
        return self.leases.age - self._aside_since > lease.ttl_ms * MILLISECOND * DRIFT

    def _propose(self, now: int) -> None:
        while self.clients.waiting:
            each = self.clients.waiting.popleft()
            if self.mode is Mode.ALONE:
                self._log(each, encode(each.entry), now)
                continue
            self._number += 1
            self.clients.proposed[self._number] = each
            self._out.append(Send(Proposed(view=self._view, number=self._number, entry=encode(each.entry))))

    def _note(self, severity: str, code: str, **fields: str) -> None:
        self._out.append(Note(severity, code, fields))
