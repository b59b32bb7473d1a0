"""The supervisor: the parent process that starts, monitors and restarts the cluster processes of one node.

The main children are the *engine* (membership and messaging, like Corosync) and the *manager* (the main cluster
process, like Pacemaker's daemons). The engine, the quorum disk processes and the watchdog feeder are separate programs,
so that they stay small, and start first. The supervisor then imports the shared modules, and forks the manager, the
scheduler and helpers such as the "courier", which serves requests from other nodes. The forks start in milliseconds and
share memory pages.

A child that exits is restarted, at once the first time and then with growing delays. A manager whose liveness timestamp
is too old is killed and restarted. Services keep running in the meantime, and the new manager adopts them. A key-value
store that hangs is restarted too (`HangWatch`).

When the cluster agrees on new settings, the engine and the manager are notified and keep running. Other processes that
depend on the settings (such as the courier) are restarted, and every program reads the new
settings at its next start. When the node switches to another engine, the new one is started once the old one has exited
(`engine_switch`); the manager keeps running.

On a reload, the supervisor execs the installed version in the same process (`ReloadCoordinator`). The children keep
running and are replaced one at a time.

If the supervisor is killed, the node carries on, and the next supervisor adopts its processes (`adoption`). The
watchdog feeder keeps the node's promise to self-fence meanwhile.

SIGTERM is a clean shutdown: the manager moves all services off the node, and then the engine announces that it is
leaving. A second SIGTERM leaves the services running, and a third kills the processes. In those two cases an armed
watchdog stays armed and resets the node.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import socket
import sys
import time
import traceback
from collections.abc import Callable, Collection

from quorate._version import FULL_VERSION
from quorate.base.process_stat import read_stat
from quorate.base.shortages import (
    is_shortage,
)
from quorate.host import clock, places
from quorate.host.event_loop.disk_threads import finish_writes, resume_writes
from quorate.host.log import STANDARD_ERROR, Log
from quorate.host.process import memory, realtime
from quorate.host.process.spare import START_SIGNAL, WAIT
from quorate.host.process.stop_signals import STOP_SIGNALS, StopSignals, forward_to_manager
from quorate.host.shared_memory.shared_record import RecordReader
from quorate.host.shared_memory.stamp import StampReader, read_stamp_once
from quorate.host.state import last_exit
from quorate.host.watchdog.device import ORPHANED_SIGNAL
from quorate.host.watchdog.disk_list import DiskListWriter
from quorate.model import settings
from quorate.model.entries import StopSignal
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.self_fencing.promises import FeederState
from quorate.model.store.hangs import WATCHED_CHILDREN, HangWatch

from . import engine_switch, preloading
from .adoption import Adoption, find_survivors
from .children import UNPRIVILEGED_LOGS, ChildProcess, restarts_on_settings_change, send_signal
from .handover import BLOCKED_SIGNALS
from .listeners import Listeners
from .notify import Notifier
from .run_lock import AlreadyRunningError, lock_run_dir
from .succession import PAUSE_NS, ReloadCoordinator

EXIT_LEFT_CLUSTER = 0
EXIT_SERVICES_NOT_STOPPED = 3  # A manager's exit code: it has left the cluster, but services may still be running.
EXIT_INTERNAL = 70
EXIT_SHORTAGE = 71  # A child's exit code: it found no thread, descriptor or memory to start with.
EXIT_NODE_MUST_GO_DOWN = 75
EXIT_CONFIGURATION = 78

_EXIT_REASONS = {EXIT_INTERNAL: "the manager failed repeatedly", EXIT_NODE_MUST_GO_DOWN: "the node had to go down"}
# The delays before successive restarts of a child.
_RESTART_DELAYS_NS = tuple(ms * MILLISECOND for ms in (0, 100, 250, 500, 1000, 2000, 5000))
_STABLE_RUN_TIME_NS = 30 * SECOND  # The restart delay is reset for a child that has run this long.
_CHECK_INTERVAL_NS = 500 * MILLISECOND
_MANAGER_START_TIMEOUT_NS = 30 * SECOND  # The time limit for a manager that has not written a liveness timestamp yet.
_OOM_SCORE = -900  # For the processes that have a deadline, so that the OOM killer picks others first.
_CHILDREN_WITH_DEADLINES = ("corosync", "engine", "manager", "store", "watchdog", "disk-")
# The node is fenced or reset if one of these is absent for long. So after a restart, they even load in real time.
_REALTIME_CHILDREN = ("engine", "watchdog", "disk-")
_ORPHAN_LOCK_WAIT_NS = 100 * MILLISECOND  # Commands take the lock for a moment, to see whether it is free.
_FORK_RETRY_NS = 250 * MILLISECOND
_SHUTDOWN_POLL_NS = 20 * MILLISECOND
_SHUTDOWN_WAIT_NS = 2 * SECOND  # The time that the engine gets to announce that it is leaving.
_SPARE_ENGINE = "spare engine"  # The key in `_children` of the next engine, while it waits on standby.
# The time that an engine gets to announce that it is leaving when another engine replaces it.
_ENGINE_EXIT_TIMEOUT_NS = 800 * MILLISECOND
_FORKS_THAT_OPEN_THE_LOG = ("scheduler", "courier", "store")
# These reopen the log on SIGHUP.
_CHILDREN_THAT_OPEN_THE_LOG = ("engine", "manager", "watchdog", *_FORKS_THAT_OPEN_THE_LOG)
# The supervisor exits if the manager fails more often than this within `_MANAGER_FAILURE_WINDOW_NS`, unless no other
# node is there to take over.
_MANAGER_FAILURES_MAX = 5
_MANAGER_FAILURE_WINDOW_NS = 60 * SECOND


class Supervisor:
    """Starts the processes of a node, and restarts them when they exit.

    * `poll_children` is called periodically. It returns the new list of children when the settings have changed,
      otherwise None.
    * `engine_switcher` says when this node must switch to another engine.
    * `heartbeat_addresses` returns the heartbeat addresses and ports of the current engine.
    * `lock_fd` holds the lock on the run directory.
    """

    def __init__(
        self,
        node_settings: settings.Settings,
        log: Log,
        children: list[ChildProcess],
        shared_modules: tuple[str, ...],
        poll_children: Callable[[], list[ChildProcess] | None] = lambda: None,
        engine_switcher: engine_switch.EngineSwitch | None = None,
        notifier: Notifier | None = None,
        reload_coordinator: ReloadCoordinator | None = None,
        listeners: Listeners | None = None,
        heartbeat_addresses: Callable[[], Collection[tuple[str, int]]] = tuple,
        lock_fd: int | None = None,
    ) -> None:
        self._lock_fd = lock_fd
        self._paths = places.places(node_settings)
        self._adoption = Adoption(self._paths.run)
        self._initial_engine = node_settings.engine
        self._member_count = 0  # The size of the last view that a manager has published.
        self._killed_manager_pid = 0  # A manager that waits for a disk may take long to die.
        self._unstarted_names: set[str] = set()  # The children whose failed fork has been logged.
        self._notifier = notifier or Notifier(None)
        self._reload_coordinator = reload_coordinator
        self._heartbeat_addresses = heartbeat_addresses
        self._listeners = listeners or Listeners(places.places(node_settings).run, log)
        self._engine_switcher = engine_switcher
        # Set during a switch: the old engine must exit before the new one starts.
        self._engine_exit_deadline: int | None = None
        self._poll_children = poll_children
        self._log = log
        self._shared_modules = shared_modules
        self._run_dir = places.places(node_settings).run
        # Reads the manager's liveness timestamp.
        self._liveness = StampReader(places.places(node_settings).liveness_file)
        self._manager_stall_ns = node_settings.manager_stall_ms * MILLISECOND
        self._hang_watches = {name: HangWatch(self._manager_stall_ns, _is_starved) for name in WATCHED_CHILDREN}
        # When the supervisor itself last resumed from a stall, such as a paused virtual machine. The manager was
        # probably stalled too, so its liveness is measured only from this time on.
        self._awake_since = clock.now()
        self._checked_at = clock.now()
        self._pending_signals: list[int] = []
        self._stop_signals = StopSignals()
        self._last_stop_signal: StopSignal | None = None
        self._stop_signal_count = 0
        self._exit_code: int | None = None  # The supervisor's exit code, once it has decided to exit.
        self._are_services_stopped = False  # According to the manager's last exit code.
        # No earlier manager can have left services that the watchdog guards, so a configuration error may disarm it.
        self._is_first_start = False
        self._wakeup_reader, self._wakeup_writer = socket.socketpair()
        self._children = {child.name: child for child in children}
        # The list is kept without a watchdog too, because a feeder that starts later may find one in quorate.toml.
        self._disk_list = DiskListWriter(places.places(node_settings), self._children)

    def run(self) -> int:
        """Supervise until the node has left the cluster or cannot continue. Return the exit code."""
        self._install_signal_handlers()
        realtime.set_oom_score(_OOM_SCORE)
        self._log.write("notice", "started", {"process": "The node", "version": FULL_VERSION})
        # After a reload, the previous supervisor's children are already running.
        if self._reload_coordinator is not None:
            self._reload_coordinator.take_over(
                self._children, self._start_child, self._liveness, self._paths.manager_socket
            )
        self._adopt_survivors()
        self._is_first_start = not any(child.pid for child in self._children.values()) and not self._has_open_promise()
        program_names = [child.name for child in self._children.values() if isinstance(child.program, list)]
        early_children = [
            self._children[name]
            for name in dict.fromkeys(("corosync", "engine", *program_names))
            if name in self._children
        ]
        # This comes first: an engine that saw a reservation being made would take it for another program.
        self._listeners.reserve_heartbeat_ports(self._heartbeat_addresses())
        for child in early_children:
            if not child.pid:
                self._start_child(child)
        memory.set_mmap_threshold()
        preloading.preload_modules(self._shared_modules)
        for child in self._children.values():
            if child not in early_children and not child.pid:
                self._start_child(child)
        realtime.lock_shared_memory()  # If that is refused, the manager logs it.
        while self._exit_code is None:
            self._run_once()
        self._notifier.report_stopping(
            "Exiting" if self._exit_code == EXIT_LEFT_CLUSTER else f"Exiting with code {self._exit_code}: see the log"
        )
        self._stop_children()
        self._record_exit(self._exit_code)
        return self._exit_code

    def _adopt_survivors(self) -> None:
        """Adopt the processes of a supervisor that was killed. After a reload, only resume watching the adopted ones."""
        is_reload = any(child.pid for child in self._children.values())
        if not is_reload and (survivors := find_survivors(self._run_dir)) is not None:
            self._adoption.adopt(survivors, self._children, self._initial_engine)
            names = ", ".join(entry.child.name for entry in survivors.processes if entry.process.is_alive())
            self._log.write("warning", "processes-adopted", {"names": names})
        self._adoption.watch(self._children.values())

    def _has_open_promise(self) -> bool:
        """Return whether a feeder has enforced a promise since the boot, and the node has not stopped cleanly since."""
        state = RecordReader(self._paths.feeder_state_file, FeederState).read()
        return state is not None and state.checked_at > 0

    def _list_children(self) -> bool:
        switch = self._engine_switcher
        engine = self._initial_engine if switch is None else "" if switch.next_engine else switch.engine
        return self._adoption.list_children(self._children.values(), engine, is_stopping=self._stop_signal_count > 0)

    def _record_exit(self, code: int) -> None:
        """Record the reason for the exit, for `quorate doctor`. A child that could not start has recorded its own."""
        if code == EXIT_LEFT_CLUSTER:
            last_exit.clear_reason(self._run_dir)
        elif code in _EXIT_REASONS or not last_exit.is_recorded(self._run_dir):
            last_exit.record_reason(
                self._run_dir, f"{_EXIT_REASONS.get(code, 'a process could not start')} (exit code {code})"
            )

    def _run_once(self) -> None:
        descriptors = [self._wakeup_reader.fileno(), self._stop_signals.fileno(), *self._adoption.descriptors]
        select.select(descriptors, [], [], self._select_timeout_s())
        try:
            self._wakeup_reader.recv(4096)
        except BlockingIOError:
            pass  # The timeout expired.
        now = clock.now()
        if now - self._checked_at > PAUSE_NS:
            self._awake_since = now
            if self._engine_exit_deadline is not None:
                self._engine_exit_deadline = now + _ENGINE_EXIT_TIMEOUT_NS
        self._reap_children(now)  # This comes first, because the PID of an adopted process is free once it has exited.
        while self._pending_signals:
            self._on_signal(self._pending_signals.pop(0))
        for stop_signal in self._stop_signals.read():
            self._on_stop_signal(stop_signal)
        for child in self._children.values():
            if child.restart_at is not None and now >= child.restart_at:
                self._start_child(child)
        is_replacing_engine = self._reload_coordinator is not None and self._reload_coordinator.is_replacing_engine
        if (
            self._reload_coordinator is not None
            and self._exit_code is None
            and (not self._stop_signal_count or self._reload_coordinator.is_between_engines)
        ):
            self._reload_coordinator.advance(
                now, self._reload_blocker(), lambda: {*self._pending_signals} <= {signal.SIGCHLD}
            )
        if (
            self._engine_switcher is not None
            and self._exit_code is None
            and not is_replacing_engine
            and (not self._stop_signal_count or self._engine_exit_deadline is not None)
        ):
            self._change_engine(self._engine_switcher, now)
        if now - self._checked_at >= _CHECK_INTERVAL_NS:
            self._checked_at = now
            self._check_manager_liveness(now)
            self._kill_hung_children(now)
            self._check_sockets()
            if (
                (children := self._poll_children()) is not None
                and self._exit_code is None
                and not self._stop_signal_count
            ):
                self._update_children(children)
            resume_writes()
        self._list_children()

    def _select_timeout_s(self) -> float:
        now = clock.now()
        deadlines = [child.restart_at for child in self._children.values() if child.restart_at is not None]
        if self._engine_switcher is not None and (poll_at := self._engine_switcher.next_poll_at(now)) is not None:
            deadlines.append(poll_at)
        if self._reload_coordinator is not None and (poll_at := self._reload_coordinator.next_poll_at(now)) is not None:
            deadlines.append(poll_at)
        return max(0, min([self._checked_at + _CHECK_INTERVAL_NS, *deadlines]) - now) / SECOND

    def _install_signal_handlers(self) -> None:
        for wakeup_socket in (self._wakeup_reader, self._wakeup_writer):
            wakeup_socket.setblocking(False)
        signal.set_wakeup_fd(self._wakeup_writer.fileno(), warn_on_full_buffer=False)
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD):
            signal.signal(number, lambda received, _: self._pending_signals.append(received))
        # Stop signals are blocked and read from `_stop_signals`, which also reports their sender. The handler above
        # catches only those that arrive before this line.
        signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
        # Signals that arrived during a handover from the previous supervisor are delivered now.
        signal.pthread_sigmask(signal.SIG_UNBLOCK, BLOCKED_SIGNALS - STOP_SIGNALS)

    def _reload_blocker(self) -> str:
        """Return why this supervisor cannot hand over to the next one now, or "" if it can."""
        if self._stop_signal_count:
            return "this node is leaving the cluster"
        if self._engine_exit_deadline is not None or (
            self._engine_switcher is not None and self._engine_switcher.next_engine
        ):
            return "the engine is being changed; try again when that has finished"
        if not self._children["manager"].pid:
            return "the manager has exited and is being restarted; try again in a moment, and see the log"
        return ""

    def _on_signal(self, number: int) -> None:
        if number == signal.SIGHUP:
            self._log.reopen(self._pass_log_on)
            for child in self._children.values():
                if (
                    child.name in _CHILDREN_THAT_OPEN_THE_LOG or child.name.startswith("disk-")
                ) and not child.standby_for:
                    send_signal(child.pid, signal.SIGHUP)
        elif number in STOP_SIGNALS:
            self._on_stop_signal(StopSignal(name=signal.Signals(number).name))

    def _pass_log_on(self) -> None:
        for name, relay in UNPRIVILEGED_LOGS.items():
            if name in self._children:
                relay.send_descriptor(self._log)

    def _on_stop_signal(self, stop_signal: StopSignal) -> None:
        self._stop_signal_count += 1
        self._last_stop_signal = stop_signal
        manager = self._children["manager"]
        if self._stop_signal_count < 3 and manager.pid:
            forward_to_manager(stop_signal, manager.pid)
        elif self._stop_signal_count == 1 and manager.restart_at is not None:
            # No manager is running: start the next one now, so that it moves the services away.
            manager.restart_at = clock.now()
        elif self._exit_code is None:
            self._exit_code = EXIT_LEFT_CLUSTER
        self._log.write("notice", "stopping", {"process": "The node", "cause": stop_signal.format()})
        self._notifier.report_stopping("Leaving the cluster: services are moving to other nodes")

    def _reap_children(self, now: int) -> None:
        for pid, code in self._adoption.reap():
            child = next((child for child in self._children.values() if child.pid == pid), None)
            if child is not None:
                child.pid = 0
                self._on_child_exited(child, code, now)
                if child.name in ("engine", "manager"):
                    self._is_first_start = False

    def _on_child_exited(self, child: ChildProcess, code: int | None, now: int) -> None:
        child.exit_code = code
        if child.is_final:  # It is not to be restarted.
            return
        if child.is_restart_requested:
            child.is_restart_requested, child.restart_at = False, now
            return
        if child.name == "manager" and self._exit_with_manager(code):
            return
        if child.name == "manager" and self._engine_switcher is not None:
            self._engine_switcher.on_manager_exited(now)
        is_first_start = self._is_first_start and now - child.started_at < _STABLE_RUN_TIME_NS
        if child.name == "engine" and code == EXIT_CONFIGURATION and is_first_start:
            self._exit_code = EXIT_CONFIGURATION  # The engine has logged the reason.
            return
        if now - child.started_at > _STABLE_RUN_TIME_NS:
            child.failure_count = 0
        delay_ns = _RESTART_DELAYS_NS[min(child.failure_count, len(_RESTART_DELAYS_NS) - 1)]
        child.failure_count += 1
        if code != EXIT_SHORTAGE:
            child.failure_times = [at for at in child.failure_times if now - at < _MANAGER_FAILURE_WINDOW_NS] + [now]
        child.restart_at = now + delay_ns
        self._log.write(
            "error",
            "child-ended",
            {"child": f"The {child.name}", "how": _format_exit(code), "delay_ms": str(delay_ns // MILLISECOND)},
        )
        if child.name == "engine" and isinstance(child.program, list) and "--tolerant" not in child.program:
            # The restarted engine keeps running even if none of its links can be opened.
            child.program.append("--tolerant")
        if child.name == "manager":
            if "scheduler" in self._children:  # It may still be working for the manager that has exited.
                send_signal(self._children["scheduler"].pid, signal.SIGKILL)
            self._read_liveness()
            if len(child.failure_times) > _MANAGER_FAILURES_MAX and self._member_count != 1:
                self._log.write("critical", "manager-fails", {"times": str(len(child.failure_times))})
                self._exit_code = EXIT_INTERNAL

    def _exit_with_manager(self, code: int | None) -> bool:
        """Set the supervisor's exit code if the manager's exit code means that the node stops. Return whether the
        supervisor exits.
        """
        self._are_services_stopped = code == EXIT_LEFT_CLUSTER
        if code in (EXIT_LEFT_CLUSTER, EXIT_SERVICES_NOT_STOPPED) or self._stop_signal_count > 1:
            self._exit_code = EXIT_LEFT_CLUSTER
        elif code == EXIT_NODE_MUST_GO_DOWN:
            self._exit_code = EXIT_NODE_MUST_GO_DOWN
        elif code == EXIT_CONFIGURATION and self._is_first_start:
            self._exit_code = EXIT_CONFIGURATION
        return self._exit_code is not None

    def _read_liveness(self) -> tuple[int, int, int] | None:
        """Return the manager's PID, its liveness timestamp, and its view as one bit per node."""
        record = self._liveness.read_all()
        if record is not None and record[2] and record[1] >= self._children["manager"].started_at:
            self._member_count = record[2].bit_count()
        return record

    def _check_manager_liveness(self, now: int) -> None:
        """Kill the manager if its liveness timestamp is too old, and report its membership to systemd."""
        manager = self._children["manager"]
        if not manager.pid:
            if not self._stop_signal_count:
                self._notifier.report_waiting("Restarting the manager; services keep running")
            return
        record = self._read_liveness()
        if record is not None and record[0] == manager.pid:
            if not self._stop_signal_count:
                self._notifier.report_members(record[2])
            age_ns = now - max(record[1], self._awake_since)
            limit_ns = self._manager_stall_ns
        else:
            age_ns, limit_ns = (
                now - max(manager.started_at, self._awake_since),
                max(_MANAGER_START_TIMEOUT_NS, self._manager_stall_ns),
            )
        if age_ns > limit_ns and manager.pid != self._killed_manager_pid:
            self._killed_manager_pid = manager.pid
            self._log.write("critical", "manager-killed", {"age_ms": str(age_ns // MILLISECOND)})
            send_signal(manager.pid, signal.SIGKILL)

    def _kill_hung_children(self, now: int) -> None:
        for name, watch in self._hang_watches.items():
            if (child := self._children.get(name)) is None or not child.pid:
                continue
            if age_ns := watch.hang_ns(
                child.pid, read_stamp_once(self._paths.child_stamp(name)), now, self._awake_since
            ):
                self._log.write("error", "child-killed", {"child": f"The {name}", "age_ms": str(age_ns // MILLISECOND)})
                child.is_restart_requested = True  # A growing delay would soon outlast the patience of its clients.
                send_signal(child.pid, signal.SIGKILL)

    def _check_sockets(self) -> None:
        """Bind the missing ports. A child whose port was in use by another program is restarted once the port is free."""
        self._listeners.reserve_heartbeat_ports(self._heartbeat_addresses())
        if self._reload_coordinator is not None and self._reload_coordinator.is_replacing:
            return  # The children are being replaced anyway.
        for child in self._children.values():
            if child.pid and not child.is_restart_requested and self._listeners.bind_missing(child.listen_addresses):
                child.is_restart_requested = True
                send_signal(child.pid, signal.SIGTERM)

    def _update_children(self, children: list[ChildProcess]) -> None:
        """Start, restart or stop children so that they match the list for new settings."""
        new_children = {child.name: child for child in children}
        self._disk_list.publish(new_children)
        for name, child in list(self._children.items()):
            is_same = name in new_children and child.settings_snapshot == new_children[name].settings_snapshot
            if name in new_children:
                is_renamed = child.node_name != new_children[name].node_name
                child.program, child.node_name, child.settings_snapshot = (
                    new_children[name].program,
                    new_children[name].node_name,
                    new_children[name].settings_snapshot,
                )
                child.modules, child.listen_addresses = new_children[name].modules, new_children[name].listen_addresses
                # The next manager joins under the new name and adopts the services.
                if is_renamed and child.pid:
                    child.is_restart_requested = True
                    send_signal(child.pid, signal.SIGKILL)
            elif restarts_on_settings_change(name):
                del self._children[name]
            if restarts_on_settings_change(name) and child.pid and not is_same:
                child.is_restart_requested = True
                send_signal(child.pid, signal.SIGTERM)
        for name in new_children.keys() - self._children.keys():
            # The watchdog feeder is started when the first arbiter (external tie-breaker) is added. It keeps running
            # when the last arbiter is removed.
            if restarts_on_settings_change(name) or name == "watchdog":
                self._children[name] = new_children[name]
                self._start_child(new_children[name])
        self._listeners.close_all_except({name for child in self._children.values() for name in child.listen_addresses})

    def _change_engine(self, switch: engine_switch.EngineSwitch, now: int) -> None:
        engines = [self._children[name] for name in ("engine", "corosync") if name in self._children]
        if self._engine_exit_deadline is None:
            is_due = switch.is_due(now)
            self._keep_spare_engine(switch)
            if not is_due:
                return
            self._engine_exit_deadline = now + _ENGINE_EXIT_TIMEOUT_NS
            for child in engines:
                child.is_final, child.restart_at = True, None
                send_signal(child.pid, signal.SIGTERM)
        if any(child.pid for child in engines):  # The old and the new engine use the same ports.
            if now > self._engine_exit_deadline:
                for child in engines:
                    send_signal(child.pid, signal.SIGKILL)
            return
        self._engine_exit_deadline = None
        self._listeners.reserve_heartbeat_ports(self._heartbeat_addresses())
        for child in engines:
            del self._children[child.name]
        spare = self._children.pop(_SPARE_ENGINE, None)
        for name, program in switch.switch_to_requested_engine():
            if name == "engine" and spare is not None and spare.pid and spare.standby_for == switch.engine:
                child, spare = spare, None
                child.program, child.is_final, child.standby_for = [*program, "--tolerant"], False, ""
                child.started_at = now
                self._children[name] = child
                send_signal(child.pid, START_SIGNAL)
            else:
                child = self._children[name] = ChildProcess(
                    name, [*program, "--tolerant"] if name == "engine" else program
                )
                self._start_child(child)
        if spare is not None:
            send_signal(spare.pid, signal.SIGKILL)

    def _keep_spare_engine(self, switch: engine_switch.EngineSwitch) -> None:
        """Keep the next engine loaded on standby, so that the switch does not have to wait for it to load."""
        spare = self._children.get(_SPARE_ENGINE)
        if spare is not None and spare.standby_for != switch.next_engine:
            send_signal(spare.pid, signal.SIGKILL)
            del self._children[_SPARE_ENGINE]
            spare = None
        if spare is None and switch.next_engine:
            # With `WAIT`, the engine loads but opens nothing until it gets `START_SIGNAL`.
            program = [*switch.standby_program(), "--tolerant", WAIT]
            spare = self._children[_SPARE_ENGINE] = ChildProcess(
                "engine", program, is_final=True, standby_for=switch.next_engine
            )
            self._start_child(spare)

    def _start_child(self, child: ChildProcess) -> None:
        """Start a child. If the system refuses that, try again shortly."""
        is_urgent = child.restart_at is not None and child.name.startswith(_REALTIME_CHILDREN)
        child.restart_at = None
        child.started_at = clock.now()
        try:
            self._fork_child(child, is_urgent=is_urgent)
        except OSError as error:
            if not is_shortage(error):
                raise
            child.restart_at = clock.now() + _FORK_RETRY_NS
            if child.name not in self._unstarted_names:
                self._unstarted_names.add(child.name)
                self._log.write("error", "child-postponed", {"child": child.name, "error": str(error.strerror)})
            return
        self._unstarted_names.discard(child.name)
        if child.name == "manager" and self._last_stop_signal is not None:
            forward_to_manager(self._last_stop_signal, child.pid)

    def _fork_child(self, child: ChildProcess, *, is_urgent: bool) -> None:
        sys.stdout.flush()
        sys.stderr.flush()
        if child.name in UNPRIVILEGED_LOGS:
            UNPRIVILEGED_LOGS[child.name].create_socket_pair()
        preloading.preload_for_one_fork(child.modules)
        self._listeners.bind_missing(child.listen_addresses)
        parent = os.getpid()
        parent_end, child_end = socket.socketpair()
        with parent_end, child_end:
            child.pid = os.fork()
            if not child.pid:
                parent_end.close()
                if is_urgent:
                    realtime.set_realtime_priority(realtime.LOADING_PRIORITY)  # The program reports a refusal later.
                self._run_child(child, parent, child_end)
            if self._list_children() and child.name not in UNPRIVILEGED_LOGS:
                with contextlib.suppress(OSError):  # The child then dies with this process.
                    parent_end.send(b"!")

    def _run_child(self, child: ChildProcess, parent: int, permission: socket.socket) -> None:
        """Run the child's program in the forked process. Never returns.

        A byte arrives on `permission` if the child may outlive the supervisor.
        """
        code = EXIT_INTERNAL
        try:
            signal.set_wakeup_fd(-1)
            for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD):
                signal.signal(number, signal.SIG_DFL)
            if child.name in _FORKS_THAT_OPEN_THE_LOG:
                signal.signal(signal.SIGHUP, signal.SIG_IGN)  # Until it has opened the log.
            if child.standby_for:
                signal.pthread_sigmask(signal.SIG_BLOCK, {START_SIGNAL})
            if child.name != "manager":
                signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)
            self._wakeup_reader.close()
            self._wakeup_writer.close()
            self._stop_signals.close()
            self._adoption.close()
            if self._lock_fd is not None:
                os.close(self._lock_fd)
            self._listeners.close_unused_in_fork(child.listen_addresses)
            # Each child opens the log itself, and closes it when the file is rotated.
            self._log.set_descriptor(STANDARD_ERROR)
            if not child.name.startswith(_CHILDREN_WITH_DEADLINES):
                realtime.set_oom_score(0)
            with permission:
                if not permission.recv(1):  # The parent-death signal is preserved across exec.
                    realtime.end_with_parent(parent, ORPHANED_SIGNAL if child.name == "watchdog" else signal.SIGKILL)
            if isinstance(child.program, list):
                os.execv(child.program[0], child.program)
            name = {"manager": "quorated"}.get(child.name, f"quorate-{child.name}")
            realtime.name_process(name, *sys.argv[1:])
            # `keep_small` starts a thread that releases free memory. Some children call it later themselves: the tool
            # server and the scheduler fork again, and the unprivileged children must first be confined.
            if child.name not in ("tools", "scheduler", *UNPRIVILEGED_LOGS):
                memory.keep_small()
            code = (
                child.program(self._listeners.sockets_for(child.listen_addresses))
                if child.listen_addresses
                else child.program()
            )
            if child.name == "manager" and os.getppid() != parent:
                self._finish_orphaned_manager(code)
        # The child must exit here in every case, and never return into the supervisor's code.
        except BaseException as error:
            if is_shortage(error):
                code = EXIT_SHORTAGE
            else:
                traceback.print_exc()
        finally:
            finish_writes()
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(code)

    def _finish_orphaned_manager(self, code: int) -> None:
        """Pass the exit code on to the next supervisor. This runs in a manager that has outlived its own.

        If there is no supervisor and the node must stop, stop the other processes in its place.
        """
        self._adoption.leave_exit_code(code)
        if not self._exit_with_manager(code):
            return
        try:
            lock_run_dir(self._paths, _ORPHAN_LOCK_WAIT_NS)
        except AlreadyRunningError:
            return
        survivors = find_survivors(self._run_dir)
        self._children = {
            str(entry.child.pid): ChildProcess(entry.child.name, entry.child.program, pid=entry.child.pid)
            for entry in (survivors.processes if survivors is not None else ())
            if entry.child.pid != os.getpid() and entry.process.is_alive()
        }
        self._adoption.watch(self._children.values())
        self._stop_children()

    def _stop_children(self) -> None:
        """Stop all children.

        If the node has left cleanly, the engine announces that. The watchdog is then disarmed only if nothing runs here
        any more, because the other nodes rely on it.

        In any other case the engine is killed without notice, as on a failed node, and an armed watchdog resets the
        node. The exception is a node that could not start: its watchdog is disarmed.
        """
        graceful_children = [
            child for child in self._children.values() if child.name in ("corosync", "engine", "watchdog")
        ]
        for child in self._children.values():
            is_graceful = child in graceful_children and self._exit_code == EXIT_LEFT_CLUSTER
            if child.name == "watchdog":
                is_graceful = is_graceful and self._are_services_stopped or self._exit_code == EXIT_CONFIGURATION
            if child.name == "watchdog" and not is_graceful:
                # This tells the feeder that its supervisor is gone while services may still be running.
                send_signal(child.pid, ORPHANED_SIGNAL)
                child.pid = 0
            send_signal(child.pid, signal.SIGTERM if is_graceful else signal.SIGKILL)
        for _ in range(_SHUTDOWN_WAIT_NS // _SHUTDOWN_POLL_NS):  # A pause of the machine uses up only one round.
            exited_pids = {pid for pid, _ in self._adoption.reap()}
            for child in self._children.values():
                if child.pid in exited_pids:
                    child.pid = 0
            if not any(child.pid for child in self._children.values()):
                break
            time.sleep(_SHUTDOWN_POLL_NS / SECOND)
        for child in graceful_children:
            send_signal(child.pid, signal.SIGKILL)
        self._adoption.remove_list()


def _is_starved(pid: int) -> bool:
    """Return whether a process is runnable, or waits for a disk."""
    stat = read_stat(pid)
    return stat is not None and stat.state in ("R", "D")


def _format_exit(code: int | None) -> str:
    if code is None:
        return "exit code unknown"
    if code == EXIT_SHORTAGE:
        return "no process, file descriptor or memory was free"
    return f"exit code {code}" if code >= 0 else f"signal {signal.Signals(-code).name}"
