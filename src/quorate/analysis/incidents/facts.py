"""Extracts the facts about incidents from one node's recording, for `quorate explain`.

A `Fact` is one relevant event, such as a lost node or a fencing. The recording is a log of all inputs of the node's
manager. It is split into segment files, and each starts with a checkpoint of the manager's state.

The facts come from two kinds of input. The *engine*, which has the role of Corosync, reports link states and
memberships (*views*). It also delivers the entries of the cluster's replicated log. Every member receives all entries,
so the recording of any one member covers all nodes.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Iterator

import msgspec
from msgspec.structs import replace

from quorate.analysis.replay.sources import RecordingSegment, timed_events
from quorate.core import events as ev
from quorate.core.arbitration.own_carrier import OwnCarrier
from quorate.core.incidents.entries import STATE_CHANGING_OPERATIONS as STATE_CHANGING_OPERATIONS
from quorate.core.incidents.entries import facts_of_entry, summarize_configuration
from quorate.core.incidents.losses import LossReader
from quorate.core.manager import Manager
from quorate.core.messaging.forwarding import CAUSE_NOT_NEEDED
from quorate.core.recording import moments
from quorate.core.recording.reading import CheckpointError
from quorate.core.recording.restoring import restore_manager
from quorate.core.replication.outbox import MessageCodec
from quorate.core.replication.refuted import STILL_RUNNING_REASON, is_refutable
from quorate.core.replication.state import ReplicatedState
from quorate.core.replication.stored import apply_stored_change
from quorate.core.scheduler import unpack
from quorate.model import entries
from quorate.model.cib import Cib, CibError, CibVersion
from quorate.model.cib.document import parse_fragment
from quorate.model.cib.off_hours import CLOCK_SKEW_S, OffHours
from quorate.model.cib.private import get_any_attribute
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.incidents import Fact as Fact
from quorate.model.incidents import FactKind as FactKind
from quorate.model.incidents import primitive_name
from quorate.model.incidents.incident_reasons import ABSENT_AT_START_REASON
from quorate.model.state import link_faults

STATE_BYTES_MAX = 64 * 1024 * 1024  # a recording may come from an untrusted source


class FactReader:
    """Extracts the facts about incidents from the segments of one node's recording, in order."""

    def __init__(self) -> None:
        self._node_names: dict[int, str] = {}
        self._members: tuple[int, ...] = ()  # the ids of the nodes whose manager is in the current view
        self._watched: set[int] = set()  # the members whose boot id is known, and that have been in each view since
        self._nodes_shutting_down: set[str] = set()
        self._boot_ids: dict[str, str] = {}  # boot ids by node name
        self._rejoined_at: dict[str, int] = {}  # nodes that have rejoined the view, and when
        self._lost_at: dict[str, int] = {}
        self._losses = LossReader()
        self._carrier = OwnCarrier()
        self._local_node = ""
        self._last_event_at = 0
        self._is_first_view = False  # The manager has started, and has had no view yet.
        self._cib: Cib | None = None
        self._zone = UTC
        self._rules_read_at: int | None = None  # the second at which date rules were last evaluated, if there are any
        self._envelopes = MessageCodec()  # unpacks the log entries from the messages that the engine delivers
        # (node, boot id) that a device has confirmed as fenced -> the id of the fencing
        self._confirmed_fencings: dict[tuple[str, str], str] = {}
        # the ids of fencings whose target came back without a reboot; only used with `in`, so the order does not matter
        self._refuted_fencings: set[str] = set()
        self.starts_healthy = True  # everything that should run was running at the start of the first segment

    def read_all(self, segments: Iterable[RecordingSegment]) -> list[Fact]:
        """Return the facts of all segments, corrected in hindsight.

        If a fence device confirmed a fencing although the node kept running, the fact of that fencing gets the reason
        `STILL_RUNNING_REASON`.
        """
        facts = [fact for segment in segments for fact in self.read_segment(segment)]
        return [
            replace(fact, reason_text=STILL_RUNNING_REASON)
            if fact.kind is FactKind.FENCED and fact.key in self._refuted_fencings
            else fact
            for fact in facts
        ]

    def read_segment(self, segment: RecordingSegment) -> Iterator[Fact]:
        self._local_node = self._losses.local_node = segment.header.node
        try:
            manager = restore_manager(segment.header.checkpoint)
        # the checkpoint is from another release; the node names are then learned from the nodes' `Hello` messages
        except CheckpointError:
            manager = None
        if manager is not None:
            yield from self._on_checkpoint(manager, segment.header.wall_ns)
        for at, recorded_input in timed_events(segment):
            needs_zone = self._rules_read_at is not None and recorded_input.kind == moments.recorded_kind(ev.WallClock)
            if needs_zone or recorded_input.kind in (
                moments.recorded_kind(ev.FromEngine),
                moments.recorded_kind(ev.ManagerStarted),
                moments.recorded_kind(ev.NicsChanged),
                moments.recorded_kind(ev.ClientCarrierChanged),
            ):
                try:
                    event = moments.unpack_event(recorded_input)
                except moments.RecordedEventError:
                    return
                if isinstance(event, ev.FromEngine):
                    yield from self._on_engine_event(at, recorded_input.at, event.event)
                elif isinstance(event, ev.NicsChanged | ev.ClientCarrierChanged):
                    self._carrier.on_nics_changed(event)
                elif isinstance(event, ev.WallClock):
                    self._zone = event.zone
                elif isinstance(event, ev.ManagerStarted):
                    self._zone = event.zone
                    yield from self._on_manager_started(at, event.boot_id)
            # `_last_event_at` marks the start of the gap in the recording if the node reboots. A wall-clock event only
            # dates the next event, which may be the first one after the reboot, so it is skipped.
            if recorded_input.kind != moments.recorded_kind(ev.WallClock):
                self._last_event_at = at

    def _on_checkpoint(self, manager: Manager, at: int) -> Iterator[Fact]:
        self._node_names |= {node_id: name for name, node_id, _ in manager.configuration.nodes}
        self._losses.token_ns = manager.configuration.token_ms * MILLISECOND
        self._carrier, view = manager.fencer.carrier, manager.situation.view
        self._members = view.members if view is not None else self._members
        self._watched = set(self._members) if manager.situation.synced else self._watched
        if manager.replication is not None:
            self._boot_ids |= {name: record.boot_id for name, record in manager.state.nodes.items() if record.boot_id}
            for name in manager.state.nodes:
                self._losses.mtu_history.on_attribute(
                    name, get_any_attribute(manager.state.cib, name, link_faults.ATTRIBUTE)
                )
            yield self._configuration_fact(manager.state.cib, at, with_placements=self._cib is None)

    def _configuration_fact(self, cib: Cib, at: int, *, with_placements: bool) -> Fact:
        now = LocalTime(at // SECOND + CLOCK_SKEW_S, self._zone)
        configuration = summarize_configuration(unpack(cib.root, now), with_placements=with_placements)
        off_hours = OffHours(cib, now)
        self._rules_read_at = at // SECOND if off_hours.has_rules else None
        configuration = replace(
            configuration,
            enabled_primitives=frozenset(
                name for name in configuration.enabled_primitives if not off_hours.keeps_off(name)
            ),
            promotable=frozenset(name for name in configuration.promotable if not off_hours.keeps_off(name, True)),
        )
        if self._cib is None and configuration.placements is not None:
            self.starts_healthy = self.starts_healthy and configuration.enabled_primitives <= {
                primitive_name(placement.resource) for placement in configuration.placements
            }
        self._cib = cib
        return Fact(at=at, kind=FactKind.CONFIGURATION, configuration=configuration)

    def _on_manager_started(self, at: int, boot_id: str) -> Iterator[Fact]:
        """Handle a start of this node's manager. After a reboot, nothing is known about what happened in between."""
        self._is_first_view = True
        self._watched.clear()
        self._losses.replaced_after.clear()
        previous_boot = self._boot_ids.get(self._local_node)
        if previous_boot is not None and previous_boot != boot_id:
            self._cib = None
            self._members = ()
            if self._local_node not in self._nodes_shutting_down:
                other_nodes = ", ".join(name for name in sorted(self._node_names.values()) if name != self._local_node)
                yield Fact(
                    at=at,
                    kind=FactKind.RECORDING_GAP,
                    node=self._local_node,
                    duration_ns=at - self._last_event_at,
                    actor=other_nodes,
                    last_healthy_at=self._last_event_at,
                )
        self._nodes_shutting_down.discard(self._local_node)
        self._boot_ids[self._local_node] = boot_id

    def _node_name(self, node_id: int) -> str:
        return self._node_names.get(node_id, f"node {node_id}")

    def _on_engine_event(self, at: int, now: int, event: group.EngineEvent) -> Iterator[Fact]:
        match event:
            case group.LinkChanged(up=False) if event.cause != CAUSE_NOT_NEEDED:
                self._losses.on_link_changed(at, event)
                yield Fact(
                    at=at,
                    kind=FactKind.LINK_SILENT,
                    node=self._node_name(event.peer),
                    reason_text=f"{event.link}: {event.cause}",
                )
            case group.Diagnosis() if event.peer is not None:
                self._losses.mtu_history.on_diagnosis(at, event, self._node_name(event.peer))
            case group.Diagnosis(code="paused"):
                self._losses.on_paused(now, event)
            case group.ViewChanged():
                yield from self._on_view_changed(at, now, event)
            case group.MessageDelivered():
                message = self._envelopes.receive(event, event.view).message
                if message is not None:
                    yield from self._on_message(at, now, message)
            case _:
                return

    def _on_view_changed(self, at: int, now: int, event: group.ViewChanged) -> Iterator[Fact]:
        view = event.view
        side = self._losses.describe_side(view, self._node_name, self._carrier, now)
        for node_id in self._members:
            name = self._node_name(node_id)
            if node_id not in view.members and name not in self._nodes_shutting_down:
                self._lost_at[name] = at
                loss = self._losses.describe_loss(event, node_id, self._node_name, at, now, side)
                if self._is_first_view and not loss.is_alive:
                    loss = replace(loss, last_healthy_at=0, reason_text=ABSENT_AT_START_REASON)
                yield replace(loss, boot_id=self._boot_ids.get(name, ""))
        for node_id in view.members:
            if self._members and node_id not in self._members:
                self._nodes_shutting_down.discard(self._node_name(node_id))
                self._rejoined_at[self._node_name(node_id)] = at
        self._members, self._is_first_view = view.members, False
        self._watched.intersection_update(view.members)

    def _on_message(self, at: int, now: int, message: entries.Message) -> Iterator[Fact]:
        if isinstance(message, entries.Hello):
            yield from self._on_hello(at, now, message)
        elif isinstance(message, entries.Snapshot):
            if self._cib is None:
                yield from self._on_snapshot(at, message)
        else:
            if isinstance(message, entries.AttributeUpdate) and message.name == link_faults.ATTRIBUTE:
                self._losses.mtu_history.on_attribute(message.node, message.value)
            is_stale = self._rules_read_at not in (None, at // SECOND)
            if is_stale and self._cib is not None and isinstance(message, entries.ActionRequest | entries.ActionResult):
                yield self._configuration_fact(self._cib, at, with_placements=False)
            if isinstance(message, entries.ShutdownAsked):
                self._nodes_shutting_down.add(message.node)
            if (
                isinstance(message, entries.FenceResult)
                and message.confirmed
                and not message.is_obsolete  # a result is void if a newer boot id of the target arrived first
                and message.action != "on"
            ):
                if self._cib is None or is_refutable(self._cib, message.device):
                    self._confirmed_fencings[message.target, message.boot_id] = message.id
            if isinstance(message, entries.Change) and not message.changes_only_status:
                yield from self._on_change(at, message)
            yield from facts_of_entry(at, message, {str(node_id): name for node_id, name in self._node_names.items()})

    def _on_hello(self, at: int, now: int, message: entries.Hello) -> Iterator[Fact]:
        """Handle the message with which a node's manager introduces itself.

        A node gets a new boot id when it reboots. So if the message has a boot id that a device confirmed as fenced,
        the node never went down.
        """
        self._node_names[message.node_id] = message.node
        previous_boot = self._boot_ids.get(message.node)
        self._boot_ids[message.node] = message.boot_id
        if (fencing_id := self._confirmed_fencings.pop((message.node, message.boot_id), None)) is not None:
            self._refuted_fencings.add(fencing_id)
        is_unmissed = message.node_id in self._watched or message.node in self._losses.replaced_after
        if is_unmissed and previous_boot and previous_boot != message.boot_id:
            is_fenced = (message.node, previous_boot) in self._confirmed_fencings
            if message.node not in self._nodes_shutting_down and not is_fenced:
                yield self._losses.describe_unseen_loss(message.node, previous_boot, at, now)
            self._nodes_shutting_down.discard(message.node)
            self._rejoined_at[message.node] = at
        self._watched.add(message.node_id)
        self._losses.replaced_after.pop(message.node, None)
        if self._rejoined_at.pop(message.node, None) is not None:
            lost_at = self._lost_at.pop(message.node, 0)
            yield Fact(
                at=at,
                kind=FactKind.NODE_REJOINED,
                node=message.node,
                has_rebooted=previous_boot not in (None, message.boot_id),
                last_healthy_at=lost_at,
            )

    def _on_snapshot(self, at: int, message: entries.Snapshot) -> Iterator[Fact]:
        """Yield the configuration and the running resources at the time when this node joins."""
        try:
            data = zlib.decompressobj().decompress(message.state, STATE_BYTES_MAX)
            state = ReplicatedState.decode(data, message.position)
        except (zlib.error, msgspec.MsgspecError, CibError, ValueError):
            return
        yield self._configuration_fact(state.cib, at, with_placements=True)

    def _on_change(self, at: int, message: entries.Change) -> Iterator[Fact]:
        """Apply a change to the CIB, and yield the new configuration as a fact.

        The caller then yields a second fact, about the change itself. The new configuration comes first so that a stop
        that the change requests does not count as an outage.
        """
        if self._cib is None:
            return
        if message.kind == "patch" and (source := _source_version(message.xml)) is not None:
            self._cib.version = source  # status updates also raise the version, and they are not applied here
        if not apply_stored_change(self._cib, message):  # it returns the error, if any
            yield self._configuration_fact(self._cib, at, with_placements=False)


def fencing_duration_ns(request: Fact, result: Fact) -> int:
    """Return how long a fence device took, without the fencing delay.

    A confirmed fencing has no reported time if the node was off already. Its delay was then skipped.
    """
    elapsed_ns = result.at - request.at
    if result.kind is FactKind.FENCED:
        return result.duration_ns or elapsed_ns
    return elapsed_ns - request.fencing_delay_ns if elapsed_ns > request.fencing_delay_ns else elapsed_ns


def _source_version(patch: bytes | None) -> CibVersion | None:
    """Return the CIB version that a patch set applies to, or None."""
    try:
        source = parse_fragment(patch or b"").find("version/source")
        return (
            None
            if source is None
            else CibVersion(*(int(source.get(part, "0")) for part in ("admin_epoch", "epoch", "num_updates")))
        )
    except (CibError, ValueError):
        return None
