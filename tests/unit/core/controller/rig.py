"""A rig for one node's controller and fencer, with its own replicated state and a log that commits immediately.

Submitted entries are applied with the real `apply_entry` and reported to both state machines as applied and committed,
in order. All other effects are collected in `effects`. While `hold` is set, entries stay in transit until `deliver` or
`lose` is called.
"""

from __future__ import annotations

import itertools
from collections import deque
from collections.abc import Iterable

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.controller import Controller
from quorate.core.fencing.machine import Fencer
from quorate.core.parts import ClusterEventContext
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.replication.apply import ApplyContext, apply_entry, write_node_state
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.engine.group import View
from quorate.model.graph import Action, ActionKind, Graph, Synapse
from quorate.model.ids import SECOND, ViewId
from tests import build
from tests.rig import Rig, all_of

RIGHTS = ev.PartitionRights(
    may_keep_services=True, may_fence=True, may_write=True, may_take_over=True, quorate=True, policy="stop"
)
WALL = 1_700_000_000


def cib_with(
    options: dict[str, str] | None = None, resources: str = "", topology: str = "", constraints: str = ""
) -> Cib:
    """Build a CIB for the rig's three nodes. `topology` holds the fencing levels."""
    levels = f"<fencing-topology>{topology}</fencing-topology>" if topology else ""
    return build.cib(resources, constraints, options=options or {}, nodes=3, sections=levels)


def agent_metadata(
    actions: str = "on off reboot list status monitor metadata", parameters: str = "port", on: str = ""
) -> bytes:
    listed = "".join(f'<action name="{name}" {on if name == "on" else ""}/>' for name in actions.split())
    named = "".join(f'<parameter name="{name}"/>' for name in parameters.split())
    return (
        f'<?xml version="1.0"?><resource-agent name="fence_sim"><parameters>{named}</parameters>'
        f"<actions>{listed}</actions></resource-agent>"
    ).encode()


class ControllerRig(Rig):
    """The controller and the fencer of one of the nodes n1, n2 and n3."""

    def __init__(self, cib: Cib | None = None, node: str = "n1", grace_ms: int = 10_000) -> None:
        super().__init__(100 * SECOND)
        self.node = node
        self.state = ReplicatedState(cib=cib if cib is not None else cib_with())
        for number in (1, 2, 3):
            record = self.state.record(f"n{number}")
            record.id = number
        self.fencer = Fencer(node)
        self.controller = Controller(node, grace_ms=grace_ms, fencer=self.fencer)
        self.logged: list[entries.Entry] = []
        self.transit: deque[entries.Entry] = deque()
        self.hold = False
        self.metadata: bytes | None = agent_metadata()  # the agents' metadata; None means no reply
        self.rights = RIGHTS
        self.dc: str | None = node
        self.exclusive = True  # no other partition has the right to fence
        self.synced = True
        self._view = 0
        self._index = 0
        self.trace: list[object] = []  # effects and entries, in the order they were emitted
        self._queue: deque[ev.Event | ev.InternalEvent] = deque()
        stored = ev.StoredState(promised_epoch=0, position=entries.Position(0, 0), cib=None)
        self.give(ev.ManagerStarted(boot_id="boot-1", incarnation=7, stored=stored, wall_time=WALL))

    @property
    def moment(self) -> ClusterEventContext:
        return ClusterEventContext(self.now, WALL, self.state, "n{}".format)

    def handle(self, event: ev.RoutedEvent) -> list[fx.Effect]:
        return [*self.fencer.handle(event, self.moment), *self.controller.handle(event, self.moment)]

    def give(self, event: ev.Event | ev.InternalEvent) -> list[fx.Effect]:
        """Process an event and everything that it triggers inside the node. Return the effects for the driver."""
        start = len(self.effects)
        self._queue.append(event)
        while self._queue:
            super().give(self._queue.popleft())
            if not self.hold:
                self._deliver()
        return self.effects[start:]

    def take(self, effects: Iterable[fx.Effect]) -> list[fx.Effect]:
        """Send submitted entries to the log, and record only the other effects."""
        effects = list(effects)
        entries_logged = [effect.entry for effect in all_of(effects, fx.SubmitEntry)]
        self.trace += [effect.entry if isinstance(effect, fx.SubmitEntry) else effect for effect in effects]
        self.logged += entries_logged
        self.transit += entries_logged
        return super().take(effect for effect in effects if not isinstance(effect, fx.SubmitEntry))

    def carry_out(self, effect: fx.Effect) -> None:
        if isinstance(effect, fx.LoadMetadata) and self.metadata is not None:
            self._queue.append(ev.MetadataLoaded(agent=effect.agent, xml=self.metadata))

    def carry(self, effects: list[fx.Effect]) -> None:
        """Process the effects of a direct method call, such as `request_fencing`."""
        self.take(effects)
        if not self.hold:
            self.deliver()

    def _deliver(self) -> None:
        while self.transit:
            entry = self.transit.popleft()
            self._queue.extend(self._apply(entry, mine=True))

    def _apply(self, entry: entries.Entry, mine: bool) -> list[ev.InternalEvent]:
        self._index += 1
        outcome = apply_entry(self.state, entry, ApplyContext(feature_set="3.16.1", can_commit_configuration=True))
        if outcome.is_void:
            return [ev.EntryLost(entry=entry, cause=outcome.message)] if mine else []
        return [
            ev.EntryApplied(
                entry=entry,
                view_index=self._index,
                is_own=mine,
                rc=outcome.rc,
                message=outcome.message,
                changed=outcome.has_changed_state,
            ),
            ev.EntryCommitted(entry=entry, view_index=self._index, is_own=mine),
        ]

    def deliver(self) -> list[fx.Effect]:
        """Apply and commit the entries that are in transit."""
        start = len(self.effects)
        held, self.hold = self.hold, False
        waiting, self.transit = list(self.transit), deque()
        for entry in waiting:
            for event in self._apply(entry, mine=True):
                self.give(event)
        self.hold = held
        return self.effects[start:]

    def lose(self, cause: str = "view changed") -> list[fx.Effect]:
        waiting, self.transit = list(self.transit), deque()
        return [effect for entry in waiting for effect in self.give(ev.EntryLost(entry=entry, cause=cause))]

    def foreign(self, entry: entries.Entry) -> list[fx.Effect]:
        """Apply and commit an entry that another node submitted."""
        return [effect for event in self._apply(entry, mine=False) for effect in self.give(event)]

    def presence(self, **presences: str) -> None:
        """Set the presence of nodes, for example n1="online"."""
        for name, presence in presences.items():
            record = self.state.record(name)
            record.presence = Presence(presence)
            if presence != "unseen" and not record.boot_id:
                record.boot_id = f"boot-{name}"
                record.incarnation = record.id
            write_node_state(self.state, name)

    def situation(self, **changes: object) -> list[fx.Effect]:
        """Send the `ClusterSituation` that follows from the nodes' presences, with `changes` applied."""
        self._view += 1
        present = self.state.presences
        view = View(id=ViewId(self._view, 1), nodes=(), members=(), transitional=())
        facts = ev.ClusterSituation(
            view=view,
            synced=self.synced,
            node=self.node,
            dc=self.dc if self.synced else None,
            online=tuple(name for name, p in present.items() if p is Presence.ONLINE),
            nodes_in_grace_period=tuple(name for name, p in present.items() if p is Presence.IN_GRACE_PERIOD),
            absent=tuple(name for name, p in present.items() if not is_present(p)),
            rights=self.rights,
            boot_ids=tuple(self.state.boot_ids.items()),
            incarnation=7,
            has_exclusive_fencing=self.exclusive,
        )
        return self.give(msgspec.structs.replace(facts, **changes))  # type: ignore[arg-type]

    def all_online(self) -> list[fx.Effect]:
        self.presence(n1="online", n2="online", n3="online")
        return self.situation()

    def runs(self) -> list[int]:
        """Return the keys of the scheduler runs that were requested."""
        return [effect.key for effect in self.all_of(fx.RunScheduler)]

    def requests(self) -> list[entries.ActionRequest]:
        return [entry for entry in self.logged if isinstance(entry, entries.ActionRequest)]

    def agents(self) -> list[fx.RunFenceAgent]:
        return self.all_of(fx.RunFenceAgent)

    def schedule(self, *synapses: Synapse, **options: object) -> list[fx.Effect]:
        """Finish the latest scheduler run with a graph of these synapses."""
        graph = Graph(synapses=synapses, **options)  # type: ignore[arg-type]
        return self.give(ev.SchedulerFinished(key=self.runs()[-1], graph=graph))

    def result(self, key: str, rc: int = 0, status: int = 0) -> list[fx.Effect]:
        """Commit the executor's result for the request with this key."""
        request = next(request for request in self.requests() if request.key == key)
        return self.foreign(result_of(request, rc, status))

    def again(self, action: Action) -> Action:
        """Mark an action as the continuation of an operation in flight, as the scheduler does."""
        same = (action.node, action.resource, action.operation)
        key = next(
            key for key, one in self.state.pending_actions.items() if (one.node, one.resource, one.operation) == same
        )
        return msgspec.structs.replace(action, in_flight_key=key)

    def agent_exits(self, rc: int = 0, **facts: object) -> list[fx.Effect]:
        """Report that the most recent fence agent has exited."""
        return self.give(ev.AgentExited(key=self.agents()[-1].key, rc=rc, **facts))  # type: ignore[arg-type]


def result_of(request: entries.ActionRequest, rc: int = 0, status: int = 0) -> entries.ActionResult:
    return entries.ActionResult(
        key=request.key,
        node=request.node,
        executor=request.executor,
        resource=request.resource,
        agent_class=request.agent_class,
        provider=request.provider,
        agent=request.agent,
        operation=request.operation,
        interval_ms=request.interval_ms,
        rc=rc,
        status=status,
        call_id=1,
        reason="",
        started_at=WALL,
        changed_at=WALL,
    )


def synapse(action: Action, *after: int, priority: int = 0) -> Synapse:
    return Synapse(id=action.id, actions=(action,), inputs=after, priority=priority)


def operation(number: int, what: str, resource: str, node: str, interval_ms: int = 0, **attributes: str) -> Action:
    meta = {"CRM_meta_timeout": "20000", "CRM_meta_on_node": node}
    if interval_ms:
        meta["CRM_meta_interval"] = str(interval_ms)
    return Action(
        id=number,
        kind=ActionKind.RESOURCE,
        operation=what,
        key=f"{resource}_{what}_{interval_ms}",
        node=node,
        resource=resource,
        resource_class="ocf",
        resource_provider="heartbeat",
        resource_type="Dummy",
        attributes=meta | attributes,
    )


def pseudo(number: int, what: str = "all_stopped") -> Action:
    return Action(id=number, kind=ActionKind.PSEUDO, operation=what, key=what)


def event(number: int, what: str, node: str, resource: str | None = None, **attributes: str) -> Action:
    return Action(
        id=number,
        kind=ActionKind.CLUSTER,
        operation=what,
        key=f"{what}-{node}",
        node=node,
        resource=resource,
        attributes=attributes,
    )


def fencing(number: int, node: str, action: str = "reboot", **attributes: str) -> Action:
    return event(number, "stonith", node, CRM_meta_stonith_action=action, **attributes)


def active(cib: object = None) -> ControllerRig:
    """Return a rig whose node is the DC of an idle three-node cluster."""
    rig = ControllerRig(cib)  # type: ignore[arg-type]
    rig.all_online()
    rig.schedule()
    assert rig.controller.is_idle
    return rig


_numbers = itertools.count(1)


def change(section: str = "resources", number: int = 0) -> entries.Change:
    """Build a configuration change. Repeating it with the same `number` changes nothing."""
    number = number or next(_numbers)
    return entries.Change(
        request_id="",
        origin="n2",
        client="cibadmin",
        user="root",
        kind="modify",
        section=section,
        xml=(
            f'<nodes><node id="1" uname="n1" type="member" description="{number}"/></nodes>'
            if section == "nodes"
            else f'<resources><primitive id="made{number}" class="ocf" provider="heartbeat" type="Dummy"/></resources>'
        ).encode(),
        allow_create=True,
    )
