"""The feeder: the process that feeds the watchdog, and that makes this node self-fence when it is cut off.

As with SBD, the other nodes may start a lost node's services after a wait, without a fence device. That is safe only if
the lost node has stopped them by then, even if its other processes hang. The feeder ensures this by no longer feeding
the watchdog, or by resetting the node itself if there is no watchdog.

The node *promises* to have its services off within `off_ms` after a majority last confirmed its membership. Each such
confirmation is a *renewal*. The feeder reads the renewals from shared memory. It also reads the *terms* (`FeederTerms`)
there, in which the manager says which promise to keep and whether services are running. `PromiseEnforcer` decides from
both whether to feed.

The feeder also stops feeding if a *disk process*, which writes this node's heartbeat to a quorum disk, is unhealthy.
Several disks count by majority. The feeder has real-time priority and never accesses a disk itself.

The watchdog is armed once the manager has published terms and enough disk processes have written their timestamps,
because a node that cannot even start runs no services. Only a clean shutdown (SIGTERM from the supervisor, its parent
process) disarms it. If the feeder is killed, the watchdog stays armed and resets the node. At a reload, the next feeder
takes over the armed watchdog (`device.take_over_watchdog`).

If the feeder has stopped feeding because of a disk and the watchdog does not reset the node, the feeder does. A pause
alone is no reason for a reset, as long as the promise has not expired.
"""

from __future__ import annotations

import functools
import os
import signal
import sys
from pathlib import Path

import msgspec

from quorate.core.arbitration import disk_majority, disk_timing
from quorate.core.promises.feeding import URGENT_CHECK_INTERVAL_NS, FeederAction, PromiseEnforcer
from quorate.host import clock, places
from quorate.host.disk.service import DiskList, stamp_of
from quorate.host.log import Log
from quorate.host.process import realtime
from quorate.host.process.spare import START_SIGNAL, WAIT
from quorate.host.self_fencing import call_with_short_wait, self_fence
from quorate.host.shared_memory.shared_record import RecordReader, RecordWriter
from quorate.host.shared_memory.stamp import StampReader, StampWriter, watchdog_stamp_of
from quorate.host.state.kept_settings import node_settings
from quorate.model import settings
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.return_codes import EXIT_CONFIGURATION
from quorate.model.self_fencing.promises import FeederState, FeederTerms, Renewals
from quorate.model.words import LANGUAGES, table

from .arming import ManagedWatchdog
from .device import HANDOVER_SIGNAL, ORPHANED_SIGNAL, Watchdog, take_over_watchdog

# Stale timestamps are not logged for this long, because the machine may just have resumed from a pause.
_RESUME_GRACE_NS = SECOND
_SELF_FENCE_WAIT_NS = SECOND  # A self-fence command may take a moment to reset the node.
_INHERITED_TERMS_MAX_AGE_NS = 30 * SECOND  # A new feeder keeps its predecessor's terms if they are this recent.
_PRIORITY = realtime.PRIORITY + 1


class WatchedProcess(msgspec.Struct):
    """A process whose liveness timestamp the feeder watches."""

    name: str
    liveness: StampReader
    max_age_ns: int  # The process counts as hung if its timestamp is older than this.
    updated_at: int = 0
    is_starting: bool = False  # It was added to a running node, and has not created its timestamp file yet.
    spare_disks: int = 0  # How many processes may be silent if this one is among them.

    def is_alive(self, now: int) -> bool:
        """Return whether the timestamp is fresh. A process that has never written one is not alive.

        The exception is one that is still starting. It creates the file before it opens its disk, so until then no node
        can rely on a poison pill for it.
        """
        entry = self.liveness.read_all()
        if entry is not None:
            self.updated_at, self.spare_disks, self.is_starting = entry[1], entry[2], False
        return self.is_starting or (bool(self.updated_at) and now - self.updated_at <= self.max_age_ns)


class Feeder:
    """Keeps the node's promise. Call `tick` repeatedly, `tick_delay_ns` apart. `close` disarms the watchdog."""

    def __init__(
        self,
        device: Path | None,
        timeout_ms: int,
        processes: list[WatchedProcess],
        paths: places.Places,
        log: Log,
        now: int,
    ) -> None:
        self._watchdog = ManagedWatchdog(device, timeout_ms, StampWriter(watchdog_stamp_of(paths.run), 0), log)
        self._watched_processes = processes
        self._run_dir = paths.run
        self._disk_list_reader = RecordReader(paths.feeder_disks_file, DiskList) if device else None
        self._log = log
        self._terms_reader = RecordReader(paths.feeder_terms_file, FeederTerms)
        self._renewals_reader = RecordReader(paths.lease_renewals_file, Renewals)
        self._state_reader = RecordReader(paths.feeder_state_file, FeederState)
        self._state_writer = RecordWriter(paths.feeder_state_file)
        self._manager_liveness = StampReader(paths.liveness_file)
        self._started_at = now
        previous_state = self._state_reader.read()
        self._has_terms = (
            previous_state is not None and 0 < previous_state.checked_at > now - _INHERITED_TERMS_MAX_AGE_NS
        )
        self._enforcer = PromiseEnforcer(previous_state if self._has_terms else None)
        self._is_renewal_late = False  # More than half of the promised time has passed without a renewal.
        self._logged_silent_names = ""  # The names of the disk processes that were last logged as silent.
        self._silent_since = 0
        self.is_orphaned = False  # The supervisor has exited, and services may still be running.

    def adopt(self, watchdog: Watchdog, fed_at: int) -> None:
        """Adopt a watchdog that an earlier feeder armed, and last fed at `fed_at`."""
        self._watchdog.adopt(watchdog, fed_at)

    def hand_over(self, run_dir: Path) -> bool:
        """Hand the watchdog to the next feeder. Return True if that succeeded, so that this process has nothing left to
        do.
        """
        return self._watchdog.hand_over(run_dir)

    @property
    def is_armed(self) -> bool:
        return self._watchdog.reset_ms > 0

    def tick_delay_ns(self, now: int) -> int:
        """Return the time until the next tick. It is shorter while the watchdog is not being fed, because little of its
        timeout may be left.
        """
        is_urgent = self._silent_since or not self._has_terms
        return min(
            self._enforcer.time_to_next_check_ns(now),
            URGENT_CHECK_INTERVAL_NS if is_urgent else self._watchdog.feed_every_ns,
        )

    def tick(self, now: int) -> bool:
        """Feed the watchdog if the node may keep running. Return whether the node must self-fence now."""
        if self._silent_since and (missed_ms := self._watchdog.missed_reset_ms(now - self._silent_since)):
            return self._report_self_fence(
                "watchdog-missed", {"device": self._watchdog.name, "timeout_ms": str(missed_ms)}
            )
        enforcer, is_healthy = self._enforcer, self._are_disk_processes_alive(now)
        if (terms := self._current_terms()) is not None:
            self._enforce(terms, is_healthy, now)
        # The verdict says what to do now: feed the watchdog, stop feeding it, or self-fence.
        verdict, age_ms = enforcer.next_action(now), (now - enforcer.renewed_at) // MILLISECOND
        if verdict is FeederAction.SELF_FENCE:
            return self._report_self_fence(
                # "keep-lapsed": the promised time has run out without a renewal.
                "keep-lapsed",
                {"age_ms": str(age_ms), "off_ms": str(enforcer.report.enforced.off_ms)},
            )
        if self.is_orphaned:
            return False
        self._watchdog.tick(now, should_feed=verdict is FeederAction.FEED and is_healthy)
        if terms is not None:
            self._state_writer.write(enforcer.state(now, os.getpid()))
        self._report_lateness(age_ms, now)
        return False

    def is_needed(self, now: int) -> bool:
        """Return whether an orphaned feeder must keep running, because nothing else would keep the promise.

        Exiting is also a way to self-fence, because the armed watchdog then expires. But the kernel feeds it once more
        when the process exits, so the feeder stays if that would make the reset too late.
        """
        state = self._state_reader.read()
        if self._enforcer.deadline is None or (state is not None and state.pid != os.getpid()):
            return False
        return not self.is_armed or self._enforcer.next_action(now) is not FeederAction.FEED

    def close(self) -> None:
        """Disarm the watchdog. This node has left the cluster, so it may keep running, and the terms do not apply to
        the next feeder.
        """
        self._watchdog.disarm()
        self._state_writer.write(self._enforcer.state(0))

    def _current_terms(self) -> FeederTerms | None:
        """Return the terms, unless they are left over from an earlier run of the cluster software."""
        terms = self._terms_reader.read()
        if terms is not None and not self._has_terms:
            liveness = self._manager_liveness.read()
            self._has_terms = (
                liveness is not None and liveness[0] == terms.manager_pid and liveness[1] >= self._started_at
            )
        return terms if self._has_terms else None

    def _enforce(self, terms: FeederTerms, is_healthy: bool, now: int) -> None:
        promise = self._enforcer.choose_promise(terms, self._renewals_reader.read() or Renewals(), now)
        if is_healthy and not self.is_orphaned:
            self._watchdog.arm_for_promise(promise, terms, now)
        # The watchdog has not been tried yet, because arming waits until all disk processes are alive.
        is_pending = not self.is_armed and not self._watchdog.is_unavailable
        self._enforcer.enforce(promise, self._watchdog.reset_ms, self._watchdog.problem, is_pending=is_pending)

    def _follow_disk_list(self) -> None:
        """Watch the disk processes that the supervisor lists now."""
        if self._disk_list_reader is not None and (disk_list := self._disk_list_reader.read()) is not None:
            known_processes = {process.name: process for process in self._watched_processes}
            listed_processes = (_disk_process(self._run_dir, name, is_starting=True) for name in disk_list.arbiters)
            self._watched_processes = [known_processes.get(process.name, process) for process in listed_processes]

    def _are_disk_processes_alive(self, now: int) -> bool:
        self._follow_disk_list()
        silent = {process.name: process.spare_disks for process in self._watched_processes if not process.is_alive(now)}
        silent_names = ", ".join(disk_majority.fatal_disks(silent, len(self._watched_processes)))
        self._silent_since = (self._silent_since or now) if silent_names else 0
        if (
            self.is_armed
            and silent_names != self._logged_silent_names
            and (not silent_names or now - self._silent_since >= _RESUME_GRACE_NS)
        ):
            self._logged_silent_names = silent_names
            if silent_names:
                self._log.write(
                    "critical", "watchdog-starves", {"names": silent_names, "timeout_ms": str(self._watchdog.reset_ms)}
                )
            else:
                self._log.write("notice", "watchdog-fed", {"device": self._watchdog.name})
        return not silent_names

    def _report_lateness(self, age_ms: int, now: int) -> None:
        """Log when half of the promised time has passed without a renewal. Logging may hang on a disk, so the feeder
        does not wait for it.
        """
        deadline = self._enforcer.deadline
        left_ms = 0 if deadline is None else (deadline - now) // MILLISECOND
        was_late, self._is_renewal_late = (
            self._is_renewal_late,
            deadline is not None and 2 * left_ms < self._enforcer.report.enforced.off_ms,
        )
        if self._is_renewal_late and not was_late:
            call_with_short_wait(
                functools.partial(
                    self._log.write, "warning", "renewal-late", {"age_ms": str(age_ms), "left_ms": str(left_ms)}
                )
            )
        elif was_late and not self._is_renewal_late:
            call_with_short_wait(functools.partial(self._log.write, "notice", "renewal-back", {}))

    def _report_self_fence(self, code: str, fields: dict[str, str]) -> bool:
        call_with_short_wait(functools.partial(self._log.write, "critical", code, fields))
        return True


def watched_processes(node_config: settings.Settings, paths: places.Places) -> list[WatchedProcess]:
    """Return the disk processes to watch: one for each quorum disk, and none without a watchdog."""
    disks = [arbiter.name for arbiter in node_config.arbiters if arbiter.kind == "disk" and node_config.watchdog.device]
    return [_disk_process(paths.run, name, is_starting=False) for name in disks]


def _disk_process(run_dir: Path, arbiter: str, *, is_starting: bool) -> WatchedProcess:
    liveness, max_age_ns = StampReader(stamp_of(run_dir, arbiter)), disk_timing.LIVENESS_STALE_MS * MILLISECOND
    return WatchedProcess(f"the disk process of {arbiter}", liveness, max_age_ns, is_starting=is_starting)


def run(node_config: settings.Settings, wait_for_handover: bool = False) -> int:
    """Run the feeder. With `wait_for_handover`, first wait for the running feeder to hand over its watchdog."""
    paths = places.places(node_config)
    log = Log(node_config.node, "watchdog", node_config.log_file)
    received_signals: set[int] = set()
    for number in (signal.SIGTERM, HANDOVER_SIGNAL):
        signal.signal(number, lambda number, _: received_signals.add(number))
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGHUP, lambda *_: log.reopen())
    table(LANGUAGES[0], "watchdog")  # Load the messages now, because no file can be read when a disk hangs.
    for refusal in realtime.become_realtime(_PRIORITY):
        log.write("warning", "realtime-refused", {"what": refusal})
    handover = take_over_watchdog(paths.run) if wait_for_handover else None
    device = Path(node_config.watchdog.device) if node_config.watchdog.device else None
    feeder = Feeder(
        device, node_config.watchdog.timeout_ms, watched_processes(node_config, paths), paths, log, clock.now()
    )
    if handover is not None:
        feeder.adopt(*handover)
    signal.signal(ORPHANED_SIGNAL, lambda number, _: received_signals.add(number))
    # A successor gets one START_SIGNAL. Each later signal of that number is ORPHANED_SIGNAL.
    awaits_start = wait_for_handover
    while signal.SIGTERM not in received_signals or ORPHANED_SIGNAL in received_signals:
        if HANDOVER_SIGNAL in received_signals:
            received_signals.remove(HANDOVER_SIGNAL)
            if feeder.hand_over(paths.run):
                return 0
        feeder.is_orphaned = ORPHANED_SIGNAL in received_signals
        if feeder.tick(clock.now()):
            # Self-fence. This returns only if the node is still up.
            self_fence("reboot", node_config.self_fence_command, log)
            signal.sigtimedwait([], _SELF_FENCE_WAIT_NS / SECOND)
        if feeder.is_orphaned and not feeder.is_needed(clock.now()):
            return 0
        signal.sigtimedwait([], feeder.tick_delay_ns(clock.now()) / SECOND)
        if awaits_start and signal.sigtimedwait({START_SIGNAL}, 0) is not None:
            signal.pthread_sigmask(signal.SIG_UNBLOCK, {ORPHANED_SIGNAL})
            awaits_start = False
    feeder.close()
    return 0


def main(arguments: list[str] | None = None) -> int:
    import argparse  # Imported late: the supervisor loads this module too, and never parses arguments.

    parser = argparse.ArgumentParser(prog="quorate-watchdog", description="The process that feeds a node's watchdog.")
    parser.add_argument("--config", help="quorate.toml of the node")
    parser.add_argument(WAIT, action="store_true", help="take the watchdog over from the process that feeds it")
    options = parser.parse_args(arguments)
    try:
        return run(node_settings(places.config_path(options.config)), options.wait)
    except (places.PlaceError, settings.SettingsError) as error:
        print(error, file=sys.stderr)
        return EXIT_CONFIGURATION


if __name__ == "__main__":
    sys.exit(main())
