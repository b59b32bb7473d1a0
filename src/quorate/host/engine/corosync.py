"""The engine process on top of Corosync. The engine gives the manager views (membership lists) and ordered messages.
This module connects the state machine `CorosyncGroup` (`core/corosync`) to the library handles, the timers and the
manager's socket.

The manager uses the same socket and the same messages as with quorate's built-in alternative to Corosync. This process
always reads what Corosync has queued for it, because Corosync's memory use would otherwise grow without bound. Messages
that the manager has not read yet are buffered here. If that buffer overflows, the manager is disconnected.

Corosync itself is a separate program (see `corosync_process`). While it is not running, this process waits for it. When
it dies, the manager is notified at once that it has no engine, and all handles are recreated.

The manager passes new cluster settings to the engine with `ReconfigureRequest`. Each version of the settings has a
number, its `epoch`.
"""

from __future__ import annotations

import contextlib
import select
import socket
import sys
import threading

import msgspec

from quorate.base import frames, locations
from quorate.core.corosync import interface
from quorate.core.corosync.machine import CorosyncGroup
from quorate.core.groups.machine import GroupLayer
from quorate.host import clock, places
from quorate.host.event_loop.timers import Timers
from quorate.host.log import Log
from quorate.host.shared_memory.stamp import StampReader
from quorate.model import settings
from quorate.model.engine import control as engine_control
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.model.sentences import LocalizedText, say
from quorate.model.settings import corosync as corosync_conf
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.words import LANGUAGES, table

from . import corosync_process
from . import process as engine_process
from .adapters.corosync import (
    EXIST,
    TRY_AGAIN,
    CorosyncError,
    CorosyncNotInstalled,
    GroupHandle,
    MapHandle,
    QuorumHandle,
    load_library,
)
from .adapters.corosync_links import LinkMonitor
from .local_socket import LocalSocket, open_socket
from .process import report_start_failure, run_until_stopped

GROUP_PREFIX = "quorate/"

_CANCEL_WAIT_KEY = "quorum.cancel_wait_for_all"  # see cmap_keys(7)
_DISPATCH_MAX = 256
_RETRY_NS = 50 * MILLISECOND
_LINK_POLL_NS = SECOND
_EVENT_ROUNDS_MAX = 10_000  # limit on multicasts per loop iteration
_UNSAFE_RECHECK_NS = SECOND  # time until a Corosync with unsafe settings is checked again
_ABSENT_PEER_WARNING_NS = 30 * SECOND  # after this time, a node that has not joined is logged once
_COROSYNC_MISSING_ERROR_NS = 15 * SECOND  # after this time, an unresponsive Corosync is logged
# a small stack for the thread that reconfigures Corosync, because all memory of this process is locked
RECONFIGURATION_STACK_BYTES = 256 * 1024
# The manager logs the reports with these codes itself. While it is connected, they are logged here at debug level.
_LOGGED_BY_MANAGER = frozenset({"view", "paused"})


class CorosyncEngine:
    """One node's engine on Corosync. Each loop iteration waits until the next timer at most, and then does what is due.

    `first_view_number` keeps the view numbers after a restart above those of the previous run.
    """

    def __init__(
        self,
        node_settings: settings.Settings,
        listener: socket.socket,
        manager_liveness: StampReader,
        log: Log,
        first_view_number: int = 0,
    ) -> None:
        for table_name in ("conf", "flaws"):
            table(LANGUAGES[0], table_name)  # load the message tables now: an upgrade may replace the files later
        self._settings = node_settings
        self._log = log
        self._state_machine = CorosyncGroup(NodeId(node_settings.node_id), node_settings.token_ms, first_view_number)
        self._timers = Timers()
        self._events: list[interface.Event] = []
        self._poll = select.epoll()
        # lets local applications use process groups, as with Corosync's CPG
        group_layer = GroupLayer(
            NodeId(node_settings.node_id), {NodeId(node.id): node.name for node in node_settings.nodes}
        )
        stall_ns = node_settings.manager_stall_ms * MILLISECOND
        self._local_socket = LocalSocket(self._poll, listener, manager_liveness, stall_ns, group_layer, self, log)
        self._group: GroupHandle | None = None
        self._group_descriptor = -1
        self._quorum: QuorumHandle | None = None
        self._quorum_descriptor = -1
        self._wants_group = False
        self._link_monitor = LinkMonitor(node_settings)
        # since when each configured peer has been absent from the ring; -1 once that is logged
        self._absent_since: dict[int, int] = {}
        self._signal_socket: socket.socket | None = None
        self._reconfiguration: corosync_process.ReconfigurationThread | None = None
        # settings to apply; while `_reconfiguration` is set, the first is being applied
        self._pending_settings: list[AgreedSettings] = []
        self._reconfiguration_problem = ""
        self._token_ns = node_settings.token_ms * MILLISECOND
        now = clock.now()
        self._iteration_ended_at = now
        self._connect_at = now
        self._join_at = 0
        self._poll_links_at = now
        self._poll_timeout_ns = 0
        self._corosync_missing_since = now
        self._is_corosync_missing_logged = False
        self._is_unsafe_config_logged = False

    def watch_signals(self, wakeup_socket: socket.socket) -> None:
        self._signal_socket = wakeup_socket
        self._poll.register(wakeup_socket.fileno(), select.EPOLLIN)

    def run_once(self) -> None:
        ready_events = self._poll.poll(self._next_timeout())
        now = clock.now()
        self._detect_pause(now - self._iteration_ended_at - self._poll_timeout_ns, now)
        descriptors = [descriptor for descriptor, _ in ready_events]
        if self._quorum is not None and self._quorum_descriptor in descriptors:
            self._dispatch_quorum()
        if self._group is not None and self._group_descriptor in descriptors:
            self._dispatch_group()
        for descriptor in descriptors:
            if self._local_socket.owns_descriptor(descriptor):
                self._local_socket.on_ready(descriptor, now)
            elif self._signal_socket is not None and descriptor == self._signal_socket.fileno():
                frames.read_available(self._signal_socket)
        self._process_events()
        self._run_due_work(clock.now())
        self._local_socket.flush_output(clock.now())
        self._iteration_ended_at = clock.now()
        # a library call may have blocked on a stalled Corosync
        self._detect_pause(self._iteration_ended_at - now, self._iteration_ended_at)

    def close(self) -> None:
        """Leave the group and close everything. The other nodes learn at once that the manager has left."""
        self._close_group(leave=True)
        if self._quorum is not None:
            self._quorum.close()
        self._local_socket.close()
        self._poll.close()

    def _connect(self, now: int) -> None:
        """Try to connect to Corosync's quorum service. This is repeated while Corosync is not running."""
        self._connect_at = now + _RETRY_NS
        quorum = QuorumHandle()
        try:
            quorum.open()
            self._quorum_descriptor = quorum.fileno()
            if not self._has_safe_corosync_settings(now):
                quorum.close()
                return
        except CorosyncError as error:
            quorum.close()
            if not self._is_corosync_missing_logged and now - self._corosync_missing_since > _COROSYNC_MISSING_ERROR_NS:
                self._is_corosync_missing_logged = True
                self._log.write("error", "corosync-missing", {"error": str(error)})
            return
        self._quorum = quorum
        self._poll.register(self._quorum_descriptor, select.EPOLLIN)
        self._is_corosync_missing_logged = False
        self._log.write("notice", "corosync-found", {})
        self._events.append(interface.CorosyncFound())

    def _has_safe_corosync_settings(self, now: int) -> bool:
        """Return whether the running Corosync has safe settings. It may have been started externally, with an earlier
        configuration file.

        Raises CorosyncError.
        """
        cmap = MapHandle()
        try:
            totem_values = {**cmap.read("totem."), **cmap.read("runtime.config.totem.")}
        finally:
            cmap.close()
        faults = corosync_conf.check_running(totem_values, self._settings)
        if not faults:
            self._is_unsafe_config_logged = False
            return True
        self._connect_at = now + _UNSAFE_RECHECK_NS
        if not self._is_unsafe_config_logged:
            self._is_unsafe_config_logged = True
            fields: dict[str, LocalizedText] = {
                "error": say("flaws.together", sentences=tuple(faults)),
                "file": str(locations.corosync_conf_path()),
            }
            self._log.write("critical", "corosync-unsafe", fields)
        return False

    def _on_corosync_error(self, error: CorosyncError) -> None:
        """Close all handles after an error on any of them. They are recreated later."""
        self._close_group(leave=False)
        if self._quorum is not None:
            self._unregister(self._quorum_descriptor)
            self._quorum.close()
            self._quorum = None
        self._link_monitor.close()
        self._corosync_missing_since = clock.now()
        self._connect_at = self._corosync_missing_since + _RETRY_NS
        self._events.append(interface.CorosyncLost(cause=f"Corosync is gone ({error})"))

    def _unregister(self, descriptor: int) -> None:
        try:
            self._poll.unregister(descriptor)
        except OSError:
            pass  # the library has closed it already

    def _join_group(self, now: int) -> None:
        """Join the process group. Each manager session gets a new handle, so that nothing is left from the previous
        one.
        """
        if self._quorum is None or self._group is not None:
            return
        handle = GroupHandle(GROUP_PREFIX + self._settings.cluster)
        try:
            handle.open()
            handle.join()
            self._group_descriptor = handle.fileno()
        except CorosyncError as error:
            handle.close()
            if error.code not in (TRY_AGAIN, EXIST):
                self._on_corosync_error(error)
            self._join_at = now + _RETRY_NS
            return
        self._group = handle
        self._poll.register(self._group_descriptor, select.EPOLLIN)

    def _close_group(self, leave: bool) -> None:
        if self._group is not None:
            self._unregister(self._group_descriptor)
            if leave:
                self._group.leave()
            self._group.close()
            self._group = None

    def _dispatch_quorum(self) -> None:
        assert self._quorum is not None
        try:
            events, _ = self._quorum.dispatch(_DISPATCH_MAX)
        except CorosyncError as error:
            self._on_corosync_error(error)
            return
        self._events += events

    def _dispatch_group(self) -> None:
        assert self._group is not None
        try:
            events, is_drained = self._group.dispatch(_DISPATCH_MAX)
        except CorosyncError as error:
            self._on_corosync_error(error)
            return
        self._events += events
        if is_drained:
            self._events.append(interface.GroupStreamDrained())

    def _multicast(self, data: bytes) -> None:
        if self._group is None:
            return
        try:
            accepted = self._group.multicast(data)
        except CorosyncError as error:
            self._on_corosync_error(error)
            return
        self._events.append(interface.MulticastResult(accepted=accepted))

    def _cancel_wait_for_all(self) -> None:
        """Make votequorum stop waiting for all nodes. After a failure, the manager asks again."""
        try:
            with contextlib.closing(MapHandle()) as cmap:
                cmap.set_flag(_CANCEL_WAIT_KEY)
        except CorosyncError as error:
            self._log.write("error", "corosync-still-waits", {"error": str(error)})

    def _poll_links(self, now: int) -> None:
        """Ask Corosync for the state of the links. This also detects a frozen Corosync, because the call blocks until
        it answers.
        """
        self._poll_links_at = now + min(_LINK_POLL_NS, self._token_ns // 2)
        if self._quorum is None:
            return
        try:
            changes = self._link_monitor.poll()
        except CorosyncError as error:
            if error.code == TRY_AGAIN:
                return
            self._on_corosync_error(error)
            return
        for change in changes:
            self._local_socket.send_to_manager(change, now)
        for fault in self._link_monitor.faults(now):
            self._local_socket.send_to_manager(fault, now)
        self._check_missing_peers(now)

    def _check_missing_peers(self, now: int) -> None:
        """Log peers that have been absent from the ring for a long time.

        Such a peer may have been configured with the wrong engine (`engine = "heartbeat"`). Corosync cannot see that
        engine's packets, so the peer's absence is the only symptom.
        """
        ring_nodes = self._state_machine.ring_nodes
        if ring_nodes is None:
            self._absent_since = {}
            return
        missing_nodes: list[str] = []
        for node in self._settings.nodes:
            if node.id in ring_nodes or node.id == self._settings.node_id:
                self._absent_since.pop(node.id, None)
                continue
            since = self._absent_since.setdefault(node.id, now)
            if since >= 0 and now - since > _ABSENT_PEER_WARNING_NS:
                self._absent_since[node.id] = -1
                missing_nodes.append(node.name)
        if missing_nodes:
            fields = {"nodes": " ".join(missing_nodes), "seconds": str(_ABSENT_PEER_WARNING_NS // SECOND)}
            self._log.write("warning", "peer-missing", fields)

    def _detect_pause(self, gap_ns: int, now: int) -> None:
        """Report a pause if this process has not run for more than half the token timeout."""
        if gap_ns > self._token_ns // 2:
            self._local_socket.on_engine_stalled(now)
            self._events.append(interface.ProcessPaused(gap_ms=gap_ns // MILLISECOND))

    def on_manager_request(self, request: group.EngineRequest) -> None:
        if isinstance(request, group.EngineStatusRequest):
            self._process_events()
            self._local_socket.send_to_manager(self._status(), clock.now())
        elif isinstance(request, group.ReconfigureRequest):
            self._pending_settings.append(request.settings)
        else:
            self._events.append(interface.ManagerRequest(request=request))

    def on_manager_gone(self, cause: str) -> None:
        self._events.append(interface.ManagerGone(cause=cause))

    def on_manager_back(self) -> None:
        self._events.append(interface.ManagerRevived())

    def on_control_request(self, request: engine_control.ControlRequest) -> engine_control.ControlAnswer:
        return engine_control.UnsupportedRequestReply(
            cause="this engine is Corosync, and the key is its own: put the new one on all nodes, then `corosync-cfgtool -R`"
        )

    def _apply_pending_settings(self, now: int) -> None:
        """Apply the pending settings one at a time. A separate thread reconfigures Corosync while this loop continues."""
        if self._reconfiguration is not None and self._reconfiguration.is_alive():
            return
        if self._reconfiguration is not None:
            self._finish_reconfiguration(self._pending_settings.pop(0), self._reconfiguration)
            self._reconfiguration = None
        while self._pending_settings and self._reconfiguration is None:
            cluster_settings = self._pending_settings[0]
            own_name = cluster_settings.name_of(self._settings.node_id)
            if cluster_settings.epoch < self._state_machine.epoch:
                self._send_reconfigured(self._reconfiguration_problem, now)
            elif own_name is None or cluster_settings.cluster != self._settings.cluster:
                self._send_reconfigured(_format_mismatch(cluster_settings, self._settings), now)
            else:
                new_settings = msgspec.structs.replace(cluster_settings.apply_to(self._settings), node=own_name)
                is_running = self._quorum is not None or locations.is_corosync_running()
                self._reconfiguration = corosync_process.ReconfigurationThread(self._settings, new_settings, is_running)
                threading.stack_size(RECONFIGURATION_STACK_BYTES)
                self._reconfiguration.start()
                return
            self._pending_settings.pop(0)

    def _finish_reconfiguration(
        self, cluster_settings: AgreedSettings, reconfiguration: corosync_process.ReconfigurationThread
    ) -> None:
        """Handle a finished reconfiguration. Changes that Corosync refused are tried again with the next settings."""
        self._reconfiguration_problem = reconfiguration.problem
        if reconfiguration.problem:
            self._log.write("error", "corosync-unchanged", {"error": reconfiguration.problem})
        else:
            node_settings = self._settings = reconfiguration.new_settings
            self._token_ns = node_settings.token_ms * MILLISECOND
            self._link_monitor.close()
            self._link_monitor = LinkMonitor(node_settings)
            self._local_socket.update_names({NodeId(node.id): node.name for node in node_settings.nodes})
        self._events.append(interface.ManagerRequest(request=group.ReconfigureRequest(settings=cluster_settings)))

    def _send_reconfigured(self, problem: str, now: int) -> None:
        self._local_socket.send_to_manager(
            group.ReconfigureReply(epoch=self._state_machine.epoch, problem=problem), now
        )

    def _status(self) -> group.EngineStatus:
        try:
            links = self._link_monitor.statuses() if self._quorum is not None else ()
        except CorosyncError:
            links = ()
        counters = {**self._state_machine.counters, "votequorum": int(self._state_machine.is_quorate)}
        return group.EngineStatus(
            engine="corosync",
            node=NodeId(self._settings.node_id),
            token_ms=self._settings.token_ms,
            view=self._state_machine.view,
            links=links,
            counters=counters,
            epoch=self._state_machine.epoch,
        )

    def _next_timeout(self) -> float:
        """Return the seconds until the next piece of work is due, and remember that time for pause detection."""
        now = clock.now()
        deadlines = [self._local_socket.next_deadline_check_at, self._poll_links_at]
        if self._pending_settings:
            deadlines.append(now + _RETRY_NS)
        timer = self._timers.next_at()
        if timer is not None:
            deadlines.append(timer)
        if self._quorum is None:
            deadlines.append(self._connect_at)
        elif self._wants_group and self._group is None:
            deadlines.append(self._join_at)
        self._poll_timeout_ns = max(0, min(deadlines) - now)
        return self._poll_timeout_ns / SECOND

    def _run_due_work(self, now: int) -> None:
        while (name := self._timers.pop_due(now)) is not None:
            self._events.append(interface.TimerFired(name=name))
        if now >= self._local_socket.next_deadline_check_at:
            self._local_socket.check_deadlines(now)
        if self._quorum is None and now >= self._connect_at:
            self._connect(now)
        if self._quorum is not None and self._wants_group and self._group is None and now >= self._join_at:
            self._join_group(now)
        if now >= self._poll_links_at:
            self._poll_links(now)
        if self._pending_settings:
            self._apply_pending_settings(now)
        self._process_events()

    def _process_events(self) -> None:
        """Pass the queued events to the state machine and execute the actions that it returns, until none is left."""
        for _ in range(_EVENT_ROUNDS_MAX):
            if not self._events:
                return
            events, self._events = self._events, []
            for effect in self._state_machine.handle_all(events, clock.now()):
                self._perform(effect)

    def _perform(self, effect: interface.Effect) -> None:
        match effect:
            case interface.ToManager(event=group.ReconfigureReply()):
                self._send_reconfigured(self._reconfiguration_problem, clock.now())
            case interface.ToManager(event=event):
                self._local_socket.dispatch(event, clock.now())
            case interface.SendMulticast(data=data):
                self._multicast(data)
            case interface.CancelWaitForAll():
                self._cancel_wait_for_all()
            case interface.SetTimer(name=name, at=at):
                self._timers.set(name, at)
            case interface.CancelTimer(name=name):
                self._timers.cancel(name)
            case interface.JoinGroup():
                self._wants_group = True
                self._join_group(clock.now())
            case interface.LeaveGroup():
                self._wants_group = False
                # Closing the group may block on Corosync, so first send the manager the results that are queued for it.
                self._local_socket.flush_output(clock.now())
                self._close_group(leave=True)
            case interface.EngineReport(code=code, fields=fields):
                is_logged_by_manager = self._local_socket.has_manager and code in _LOGGED_BY_MANAGER
                self._log.write("debug" if is_logged_by_manager else "notice", code, dict(fields))


def _format_mismatch(cluster_settings: AgreedSettings, current_settings: settings.Settings) -> str:
    """Explain why settings do not apply here: they name another cluster, or do not include this node."""
    if cluster_settings.cluster != current_settings.cluster:
        return (
            f"the cluster is {current_settings.cluster} to this node's engine and {cluster_settings.cluster} in these "
            "settings; a cluster gets another "
            "name only while all its nodes are stopped"
        )
    return f"this node (id {current_settings.node_id}) is not in these settings; it keeps its previous settings"


def run(node_settings: settings.Settings, is_restart: bool) -> int:
    """Run the engine until SIGTERM. Returns the exit code."""
    paths = places.places(node_settings)
    log = Log(node_settings.node, "engine", node_settings.log_file)
    try:
        places.make_places(paths)
        for name in ("libcpg.so.4", "libquorum.so.5", "libcmap.so.4"):
            load_library(name)
    except (places.PlaceError, CorosyncNotInstalled) as error:
        return report_start_failure(error, log, node_settings)
    process = CorosyncEngine(
        node_settings,
        open_socket(paths.engine_socket),
        StampReader(paths.liveness_file),
        log,
        clock.wall() if is_restart else 0,
    )
    run_until_stopped(process, log)
    process.close()
    return 0


def main(arguments: list[str] | None = None) -> int:
    return engine_process.main(run, "this is a restart: number the views above those of the previous run", arguments)


if __name__ == "__main__":
    sys.exit(main())
