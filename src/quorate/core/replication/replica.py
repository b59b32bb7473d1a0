"""A replica in its view: what it holds, who else does, and what it says.

Decided here: whether the view may change the configuration, and who is DC; when this node must leave and begin anew.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Mapping

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import Output
from quorate.core.quorum.agreement import Counts, differing, electorate_in
from quorate.core.quorum.conditions import writes_no_more
from quorate.core.quorum.rights import Electorate
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.entries import Hello, Message, Position, Synced
from quorate.model.settings.agreed import Agreed, agreed_in

from .commits import Acknowledgements, Commits
from .establish import SyncPlan, pick_dc
from .outbox import Outbox
from .saving import Saving
from .state import ReplicatedState


class Phase(enum.Enum):
    NO_VIEW = "no-view"
    HELLO = "hello"
    STATE = "state"
    SAVING = "saving"
    SYNCED = "synced"


class Identity(msgspec.Struct, frozen=True, kw_only=True):
    """Who this replica is. `nodes`: name and id of every configured node, in the order of the configuration."""

    node: str
    node_id: int
    boot_id: str
    incarnation: int
    feature_set: str
    settings_digest: str
    nodes: tuple[tuple[str, int], ...]


class Replica:
    """What both jobs of a replica need: to begin a view (`machine`), and to apply and commit its entries (`entry_log`)."""

    last_dc: str | None = None

    def __init__(
        self,
        identity: Identity,
        electorate: Electorate,
        state: ReplicatedState,
        promised: int,
        running: Callable[[], tuple[str, ...]],
    ) -> None:
        self.identity = identity
        self._electorate = electorate
        self.state = state
        self._running = running
        self.agrees = False  # on settings: a release that cannot does not say so in its hello
        self.proposal: Callable[[], Agreed | None] = lambda: (
            None
        )  # what this node's file says of them, if it is something else
        self.file: Agreed | None = None  # of this node, as it was at the start
        self.counts: Counts = ()  # by the files, of everybody met since the cluster software was started
        self.strangers: dict[str, Hello] = {}  # members of this view whose state is another cluster's
        self.outdated: dict[str, Hello] = {}  # members of this view whose release is too old for the configuration
        self.is_outcast = False  # this node was one of them since its cluster software was started
        self.serves: Callable[[], bool] = lambda: True
        self.active: Callable[[], tuple[str, ...]] = lambda: ()  # resources that may run on this node
        self.promises = b""  # this node's table of self-fencing promises, for its hello
        self.may_be_overtaken = False  # these two as in its hello
        self.continuity_ms = 0
        self._agreed: Agreed | None = None
        self.phase = Phase.NO_VIEW
        self.view: group.View | None = None
        self.epoch = 0
        self.lineage_reached = False
        self._lineage_due = False  # reached by the few who are left: it begins with their first change
        self.seen_all = False  # this node, since its cluster software was started
        self.view_seen_all = False  # some member of this view
        self.dc: str | None = None
        self.has_state = False  # synced at least once in this incarnation
        self._hellos: dict[str, Hello] = {}
        self._without: frozenset[int] = frozenset()
        self._plan: SyncPlan | None = None
        self._synced: dict[str, Hello] = {}
        self._buffer: list[tuple[int, entries.Entry | Synced]] = []  # while the snapshot is awaited
        self._commits = Commits()
        self._sync_key: int | None = None  # of the write that makes the view's starting state durable
        self._now = 0
        self._heard_at = 0  # ns of the last thing that any member said
        self._acks = Acknowledgements()
        self._check: tuple[int, str] = (0, "")
        self._out: list[Output] = []  # the parts that follow have it too, and keep the order
        self._outbox = Outbox(self._out)
        self._saving = Saving(state, promised, self._out)
        self._settings_at = 0  # where the last change of the cluster's settings stands in this view; 0: before it
        self.changes = 0  # grows whenever members, presences, the phase or the DC may have changed

    @property
    def electorate(self) -> Electorate:
        """Who votes, by the configuration that this node has applied."""
        return electorate_in(self.state.cib, self._electorate)

    @property
    def is_synced(self) -> bool:
        return self.phase is Phase.SYNCED

    @property
    def synced_names(self) -> tuple[str, ...]:
        return tuple(sorted(self._synced))

    @property
    def hellos(self) -> Mapping[str, Hello]:
        return self._hellos

    def older_than(self, rules: int) -> tuple[str, ...]:
        """Members whose release does not know these rules of the log."""
        return tuple(name for name, hello in sorted(self._hellos.items()) if hello.rules < rules)

    @property
    def writable(self) -> bool:
        """The epoch is lineage: configuration entries can be committed."""
        return self.is_synced and self.lineage_reached

    @property
    def plan(self) -> SyncPlan | None:
        """How this view came to its starting state, once this node has that state."""
        return self._plan if self.phase in (Phase.SAVING, Phase.SYNCED) else None

    @property
    def is_lineage_due(self) -> bool:
        """Whether this view has no majority of the nodes, and its next change would open a lineage."""
        return self._lineage_due

    @property
    def durable_lineage(self) -> int:
        """The lineage of this node's configuration if the disk certainly has it, else 0."""
        return 0 if self._saving.disk.is_busy else self.state.position.lineage

    @property
    def promised(self) -> int:
        """The newest epoch that this node has taken part in."""
        return self._saving.promised

    @property
    def index(self) -> int:
        return self._commits.index

    @property
    def committed(self) -> int:
        return self._commits.committed

    def all_have(self, index: int) -> bool:
        """Whether every synced member has said that it received that entry of this view."""
        return self._commits.all_have(self._synced, index)

    def is_everywhere(self, index: int) -> bool:
        """Every synced member has applied the entry of this number."""
        return self.is_synced and self.all_have(index)

    def is_committed(self, request: str) -> bool:
        """Nothing that was applied for this request in this view waits for commitment."""
        return self.is_synced and not self._commits.awaits(request)

    @property
    def configuration_stands(self) -> bool:
        """Whether every change of the configuration that this node has applied is committed."""
        return self.writable and not self._commits.awaits_configuration

    @property
    def settings_stand(self) -> bool:
        """The cluster's settings, as this node has applied them, cannot be undone any more."""
        return self.writable and self.committed >= self._settings_at

    @property
    def settings_everywhere(self) -> bool:
        """Every member has applied them."""
        members = len(self.view.members) - len(self._without) if self.view is not None else 0
        return self.settings_stand and len(self._synced) == members and self.is_everywhere(self._settings_at)

    @property
    def differing(self) -> Counts:
        """Who counts by which file, if nothing was agreed and they differ in it."""
        if self._plan is None or agreed_in(self.state.cib) is not None:
            return ()
        return differing(self.counts, self._hellos, self.state.presences)

    def is_stable(self) -> bool:
        """Nothing of this view waits for commitment."""
        return self.is_synced and self.committed == self.index and not self._outbox.waiting

    def _maybe_lineage(self) -> None:
        """May this view change the configuration? A majority's epoch becomes the lineage at once: it overlaps with every
        other majority. That of the few who are left (the absent are settled) begins with their first change: the absent
        may come back without them, as a majority that changes the configuration, and to have been there alone must not
        outrank that. What was never committed and is served now counts as a change; what was forced stays a fork, and is
        named as one, until the lineage begins."""
        if self.lineage_reached or self.view is None or self._plan is None:
            return
        is_majority = self.electorate.has_majority(tuple(self._synced))
        members = len(self.view.members) - len(self._without)
        if is_majority or (len(self._synced) == members and self._all_absent_settled()):
            self.lineage_reached = True
            if is_majority or self._hellos[self._plan.source].dirty:
                self._begin_lineage(index=0)
            else:
                self._lineage_due = True

    def _begin_lineage(self, *, index: int) -> None:
        self._lineage_due = False
        self._saving.dirty = False
        self.state.forked = ""
        self.state.position = Position(self.epoch, index)
        if index == 0:  # otherwise the record of the change says it
            self._saving.lineage_begins(self.epoch, self._now)

    def _all_absent_settled(self) -> bool:
        """A node in its grace is up: its disk counts when its manager is back, its absence when it is fenced."""
        return all(name in self._synced or writes_no_more(self.state.presence(name)) for name in self.electorate.names)

    def _maybe_dc(self) -> None:
        if self.dc is not None or self.view is None or self._plan is None:
            return
        everyone = len(self._synced) == len(self.view.members) - len(self._without)
        previous = self._plan.previous_dc
        if everyone or (
            self.electorate.has_majority(tuple(self._synced)) and (previous is None or previous in self._synced)
        ):
            self.dc = pick_dc(self._synced, previous)

    def _abandon_view(self) -> None:
        """What was not committed in the old view is void; the entries' submitters derive them anew."""
        self.changes += 1
        if self._commits.awaits_configuration:
            self._saving.dirty = True
        lost = self._outbox.abandon()
        if self.dc is not None:
            self.last_dc = self.dc
        self.dc = None
        self.lineage_reached = self._lineage_due = False
        self._hellos = {}
        self.strangers = {}
        self.outdated = {}
        self._without = frozenset()
        self._plan = None
        self._synced = {}
        self._buffer = []
        self._commits = Commits()
        self._saving.disk.leave_view()
        self._sync_key = None
        self._acks = Acknowledgements()
        self._check = (0, "")
        self._settings_at = 0
        for entry in lost:
            self._out.append(ev.EntryLost(entry=entry, cause="view changed"))

    def _leave(self, cause: str) -> None:
        """Leave the group and join it again: a full synchronisation follows."""
        self._abandon_view()
        self.view = None
        self.phase = Phase.NO_VIEW
        self._out.append(fx.Report(severity="error", code="resynchronise", fields={"cause": cause}))
        self._out.append(fx.ToEngine(request=group.Leave()))
        self._out.append(fx.ToEngine(request=group.Join(incarnation=self.identity.incarnation)))

    def _send(self, message: Message) -> None:
        assert self.view is not None
        self._outbox.send(self.view.id, message)

    def _send_waiting(self) -> None:
        if self.is_synced and self.view is not None:
            self._outbox.send_waiting(self.view.id, self._now)
