"""What a manager knows from before: the configuration on its disk, and the facts that an earlier manager of the same boot kept."""

from __future__ import annotations

from collections.abc import Collection, Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import Output
from quorate.core.executor import Executor
from quorate.core.fencing.watchdog_fencing import HadQuorum, SelfFence
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.core.quorum.agreement import Counts
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.replication.apply import write_node_state
from quorate.core.replication.state import ReplicatedState
from quorate.core.replication.stored import replayed
from quorate.model import entries
from quorate.model.cib import CibError
from quorate.model.cib.handovers import active_on, is_replaced, last_call
from quorate.model.ids import MILLISECOND
from quorate.model.messages.protocol import Loss

from .arbitration_inputs import ArbitrationInputs
from .cluster import InvariantError, KnownCluster, Outputs
from .effective_token import EffectiveToken
from .losses import Losses

FACTS_TIMER = "node-facts"
FACTS_DELAY_NS = 100 * MILLISECOND  # what begins and ends within this is written once


class _Absent(msgspec.Struct, frozen=True, array_like=True):
    """A node that was lost, or settled since. `lost_at`: BOOTTIME ns; None once nothing is owed for it. `unmoved`: it was lost in
    maintenance mode."""

    presence: Presence
    boot_id: str
    losses: int
    word: str
    lost_at: int | None
    unmoved: bool


class _Facts(msgspec.Struct, frozen=True, kw_only=True):
    """What a manager that is killed and started again within one boot must know."""

    boot_id: str
    seen_all: bool
    absent: dict[str, _Absent]
    ring: tuple[int, int]  # of the view in which the losses were counted
    quorate: bool
    last_dc: str | None = None
    activities: tuple[entries.ActionRequest, ...] = ()  # what this node may be running
    keepless_since: int | None = None  # BOOTTIME ns since when it has not had the right to keep it
    quorum: HadQuorum = HadQuorum()
    counts: Counts = ()
    is_outcast: bool = False
    token_ms: int = 0  # the longest that counted
    losses: tuple[Loss, ...] = ()
    changing: tuple[tuple[str, int], ...] = ()  # nodes that get another engine, and until when they may be away (BOOTTIME ns)


def restore(state: ReplicatedState, stored: ev.StoredState, out: Outputs) -> None:
    """The configuration from the disk; the position is that of what is really here: a lineage is claimed only with all of it."""
    if stored.report:
        out.report("error", "stored-state", text=stored.report)
    if stored.cib is None:
        state.position = stored.position
        return
    position = stored.position if not stored.journal else stored.base
    try:
        found = replayed(stored.cib, stored.journal)
    except CibError as error:
        raise InvariantError(f"the stored configuration does not parse: {error}") from error
    if found.problem:
        out.report("error", "journal-record", text=found.problem)
    else:
        position = max(position, stored.position)
    for name in ("have-quorum", "dc-uuid"):
        if name in found.cib.root.attrib:
            del found.cib.root.attrib[name]
    state.cib, state.lineages = found.cib, found.lineages
    state.position = max(position, found.reached or position)


class RestartFacts(ManagerPart):
    """Keeps the facts that the next manager of this boot needs: `recall` at the start, `keep` when one of them may have changed."""

    EVENTS = (ev.Applied, ev.EntryLost, ev.Handled)
    TIMERS = (FACTS_TIMER,)

    def __init__(
        self, cluster: KnownCluster, out: Outputs, *, executor: Executor, arbitration_inputs: ArbitrationInputs, losses: Losses,
        effective_token: EffectiveToken, self_fence: SelfFence,
    ) -> None:  # fmt: skip
        self._cluster = cluster
        self._out = out
        self._executor = executor
        self._arbitration_inputs = arbitration_inputs
        self._losses = losses
        self._effective_token = effective_token
        self._self_fence = self_fence
        self._kept = b""
        self._is_due = False
        self._activity_seen = 0
        self._has_resumed = False
        self._activities: tuple[entries.ActionRequest, ...] = ()

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        match event:
            case ev.Handled():
                self._note_activities(moment.now)
            case ev.Applied(entry=entries.TakeoverWord()) | ev.EntryLost(entry=entries.TakeoverWord()):
                self.keep()  # no situation changes by a "no"
            case ev.TimerFired():
                self._is_due = False
                self._activities = self._executor.activities()
                self.keep()
        return ()

    def recall(self, event: ev.Started, now: int) -> None:
        """Who is settled, whether all were seen, what runs here."""
        self._kept = event.facts
        if not event.facts:
            return
        try:
            facts = msgspec.msgpack.decode(event.facts, type=_Facts)
        except msgspec.MsgspecError as error:
            self._out.report("warning", "facts-unreadable", text=str(error))
            return
        if facts.boot_id != event.boot_id:
            return
        replica = self._cluster.log
        replica.seen_all = facts.seen_all
        replica.last_dc = facts.last_dc
        replica.counts = facts.counts
        replica.is_outcast = facts.is_outcast
        self._effective_token.recall(facts.token_ms, now)
        for name, absent in sorted(facts.absent.items()):
            self._recall_absent(name, absent)
        self._losses.recall(facts.losses)
        for name, until in facts.changing:
            self._arbitration_inputs.engine_restarts.changes(name, until)
        self._arbitration_inputs.ring = facts.ring
        self._arbitration_inputs.arbitration.noted(quorate=facts.quorate)
        self._executor.recall(facts.activities)
        self._activities = facts.activities
        self._out.pass_on(self._arbitration_inputs.recall(facts.keepless_since, now))
        self._out.pass_on(self._self_fence.recall(facts.quorum, now, self._cluster.options.watchdog_wait_ms))

    def _recall_absent(self, name: str, absent: _Absent) -> None:
        state = self._cluster.state
        record = state.record(name)
        record.presence, record.boot_id = absent.presence, absent.boot_id
        record.losses, record.word = absent.losses, absent.word
        record.id = dict(self._cluster.log.identity.nodes).get(name, record.id)
        write_node_state(state, name)  # without one the scheduler takes it for never seen, and has it fenced
        if absent.lost_at is not None:
            self._arbitration_inputs.arbitration.lost_at[name, absent.boot_id] = absent.lost_at
        if absent.unmoved:
            self._arbitration_inputs.unmoved.add((name, absent.boot_id))

    def resume(self) -> None:
        """Tell the executor what runs on from an earlier manager, when this manager has the cluster's state for the first time."""
        if self._has_resumed:
            return
        self._has_resumed = True
        cib, node = self._cluster.state.cib, self._cluster.node
        self._executor.resume(active_on(cib, node) if is_replaced(cib, node) else {}, last_call(cib))

    # ---- keeping ----------------------------------------------------------------------------------------------------

    def keep(self) -> None:
        """The facts, when they have changed."""
        facts = self._facts(self._self_fence.quorum, self._activities)
        if facts != self._kept:
            self._kept = facts
            self._out.do(fx.SaveFacts(data=facts))

    def of_the_end(self, *, is_expected: bool, spared: Collection[str] | None = None) -> fx.SaveFacts:
        """The cluster software ends, so that it will not hear what becomes of the others: who is off, and who may be serving, it has to
        find out anew when it is started again. `is_expected`: nobody counts on this node's end any more. `spared`: all else will have been
        stopped by then; None: what runs runs on."""
        stays = tuple(each for each in self._executor.activities() if spared is None or each.resource in spared)
        return fx.SaveFacts(data=self._facts(HadQuorum() if is_expected else self._self_fence.quorum, stays, ends=True))

    def _facts(self, quorum: HadQuorum, activities: tuple[entries.ActionRequest, ...], *, ends: bool = False) -> bytes:
        cluster, replica, arbitration_inputs = self._cluster, self._cluster.log, self._arbitration_inputs
        lost_at, unmoved = arbitration_inputs.arbitration.lost_at, arbitration_inputs.unmoved
        absent = {
            name: _Absent(each.presence, each.boot_id, each.losses, each.word, lost_at.get(boot), boot in unmoved)
            for name, each in sorted(cluster.state.nodes.items())
            if not is_present(each.presence) and each.presence is not Presence.UNSEEN
            for boot in [(name, each.boot_id)]
        }
        return msgspec.msgpack.encode(
            _Facts(
                boot_id=cluster.boot_id,
                seen_all=replica.seen_all and not ends,
                absent={} if ends else absent,
                ring=arbitration_inputs.ring,
                quorate=cluster.situation.rights.quorate,
                last_dc=cluster.situation.dc or replica.last_dc,
                activities=activities,
                keepless_since=arbitration_inputs.keepless_since,
                quorum=quorum,
                counts=() if ends else replica.counts,
                is_outcast=replica.is_outcast and not ends,
                token_ms=self._effective_token.token_ms,
                losses=self._losses.known,
                changing=() if ends else arbitration_inputs.engine_restarts.changing(),
            )
        )

    # ---- what runs here ---------------------------------------------------------------------------------------------

    def _note_activities(self, now: int) -> None:
        """A manager that is started again must know what this one was running, should it find no group."""
        if self._is_due or self._executor.activity_changes == self._activity_seen:
            return
        self._activity_seen = self._executor.activity_changes
        if self._executor.activities() == self._activities:
            return
        self._is_due = True
        self._out.do(fx.SetTimer(name=FACTS_TIMER, at=now + FACTS_DELAY_NS))
