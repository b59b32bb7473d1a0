"""The disk process: the process that reads and writes one quorum disk for this node, much as `sbd` does.

A quorum disk is a shared disk that helps to decide which partition may run resources. In the settings it is an arbiter
of kind "disk". A node runs one disk process per quorum disk, and only that process writes the node's slot on it.

The process has four jobs. The state machine `DiskNode` (`core/arbitration/disk`) makes the decisions for all of them.
- It writes the disk heartbeat.
- It answers requests (`Question`) from the manager on a socket.
- It self-fences the node when it finds a poison pill (`Letter`), whatever the manager does.
- While the state machine reports that it is healthy, it updates a liveness timestamp in shared memory. The
  watchdog process reads that timestamp, and with it the number of spare disks (`core/arbitration/disk_majority`).

It is a separate process because a thread that hangs in disk I/O keeps its process alive even after SIGKILL, and the
manager must be able to restart.

Disk I/O runs in a separate thread. The main loop polls that thread, the sockets and the next timer, and passes events
to the state machine. A hung disk therefore does not block the main loop, and does not by itself stop the liveness
updates.

A new disk process waits on a lock until the previous process for the same disk has exited. The lock is named after the
disk's ID, because a settings change may give the same disk another device path or another name.

The process follows a change of the settings without a restart. That would happen on all nodes at once and need their
system disks, with no watchdog fed meanwhile. If the manager asks about a new device while this process still uses the
old one, the answer is SILENT (no decision).

When the key file changes, the keys are reloaded and the disk's header is rewritten with them, so a key rotation needs
no extra step for the disk.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import select
import signal
import socket
import sys
import time
from functools import partial
from pathlib import Path

import msgspec

from quorate.base import frames
from quorate.base.shortages import TryAgain, pause_after_failed_accept, require_descriptors, try_start_thread
from quorate.core.arbitration import disk, disk_format, disk_timing
from quorate.core.arbitration.disk_majority import count_spare_disks, may_feed_without_disks
from quorate.host import clock, keys, places, run_reserve, sockets
from quorate.host.disk.endpoint import FRAME_BYTES_MAX, socket_of
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.host.event_loop.timers import Timers
from quorate.host.log import Log
from quorate.host.process import realtime
from quorate.host.process.spare import WAIT, wait_for_go
from quorate.host.self_fencing import COMMAND_MS, call_with_short_wait, self_fence
from quorate.host.shared_memory.shared_record import RecordReader
from quorate.host.shared_memory.stamp import ARMED, StampReader, StampWriter, watchdog_stamp_of
from quorate.host.sockets.admission import is_allowed
from quorate.host.sockets.half_sent import Deadlines
from quorate.host.state.identity import read_cluster_id
from quorate.host.state.kept_settings import AGREED_SETTINGS_FILE, node_settings, with_agreed_settings
from quorate.model import settings
from quorate.model.access.table import CONNECTIONS, QUORUM_DISK
from quorate.model.arbiters import COMING, Arbiter, ArbiterAnswer, Question, Verdict
from quorate.model.encoding.decoding import decoded
from quorate.model.files import authkey
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.return_codes import EXIT_CONFIGURATION
from quorate.model.self_fencing.promises import FeederState
from quorate.model.words import LANGUAGES, table

from . import disks_being_added
from .access import DiskError, DiskThread, QuorumDisk, open_disk

CLIENTS_MAX = QUORUM_DISK.limits[CONNECTIONS].root
_OPEN_RETRY_NS = SECOND
_LOCK_RETRY_NS = 100 * MILLISECOND
_TICK_INTERVAL_NS = disk_timing.STAMP_MS * MILLISECOND
_QUESTION_DECODER = msgspec.msgpack.Decoder(Question)
_OPEN_JOB, _SELF_FENCE_JOB = -1, -2  # keys of the disk-thread jobs that do not come from the state machine


class DiskList(msgspec.Struct, frozen=True, kw_only=True):
    """The disks whose processes the watchdog feeder watches. The supervisor publishes it."""

    arbiters: tuple[str, ...]


def stamp_of(run_dir: Path, arbiter: str) -> Path:
    """Return the path of the file with the disk process's liveness timestamp."""
    return run_dir / f"disk-{arbiter}.stamp"


def disk_lock_path(run_dir: Path, header: disk_format.Header) -> Path:
    """Return the path of the lock file that this node's writer to the disk holds. It depends on the disk's ID, not on
    its device path.
    """
    return run_dir / f"disk-{header.disk.hex()}.lock"


def disk_keys(path: Path) -> tuple[bytes, ...]:
    """Return the disk's keys, derived from those in the key file, oldest first. Raises AuthKeyError."""
    return tuple(disk_format.derive_key(key.secret) for key in reversed(keys.load_keys(path)))


class DiskService:
    """The process that reads and writes one quorum disk. `run_once` runs one iteration of the loop, and `run` loops
    until `is_stop_requested` is set.
    """

    def __init__(
        self,
        local_settings: settings.Settings,
        paths: places.Places,
        arbiter: Arbiter,
        keys: tuple[bytes, ...],
        log: Log,
        cluster_id: str = "",
    ) -> None:
        self._settings = local_settings
        self._arbiter = arbiter
        self._log = log
        self._device = Path(arbiter.options.get("device", ""))
        self._settings_file = paths.state_dir / AGREED_SETTINGS_FILE
        self._settings_version = (0, 0)
        self._state_dir, self._cluster_id = paths.state_dir, cluster_id
        self._key_file = Path(local_settings.key_file)
        self._keys = keys
        self._keys_mtime_ns = 0
        self._boot_digest = disk_format.boot_digest(clock.boot_id())
        self._run_dir = paths.run
        self._lock_fd = -1  # descriptor of the lock file, once this process may write
        self._thread = DiskThread(f"disk-{arbiter.name}")
        self._disk: QuorumDisk | None = None
        self._machine: disk.DiskNode | None = None
        self._slot = -1
        self._problem = "the disk is not open yet"  # why the disk cannot be used; "" once it is open
        self._next_open_at = 0
        self._is_opening = False
        self._timers = Timers()
        self._manager_liveness = StampReader(paths.liveness_file)
        self._watchdog_liveness = StampReader(watchdog_stamp_of(paths.run))
        self._feeder_state_reader = RecordReader(paths.feeder_state_file, FeederState)
        self._disk_list_reader = RecordReader(paths.feeder_disks_file, DiskList)
        # What an earlier process of this boot has stated in the slot holds until this one can write there.
        previous_stamp = StampReader(stamp_of(paths.run, arbiter.name)).read_all()
        self._spare_disks = self._count_spare_disks() if previous_stamp is None else previous_stamp[2]
        self._healthy_at = 0
        self._liveness_writer = StampWriter(stamp_of(paths.run, arbiter.name), 0)
        self._liveness_writer.write_timestamp(self._healthy_at, self._spare_disks)
        self._next_tick_at = 0
        self._listener = sockets.listen(socket_of(paths.run, arbiter.name), backlog=CLIENTS_MAX)
        self._clients: dict[int, tuple[socket.socket, frames.FrameReader]] = {}
        self._deadlines = Deadlines()
        # request number -> descriptor of the connection that waits for the answer
        self._descriptor_by_request: dict[int, int] = {}
        self._last_question_number = 0
        self._poll = select.poll()
        for file in (self._thread.readable, self._listener):
            self._poll.register(file, select.POLLIN)
        self.is_stop_requested = False

    def run(self) -> None:
        while not self.is_stop_requested:
            self.run_once()

    def close(self) -> None:
        for connection, _ in self._clients.values():
            connection.close()
        self._listener.close()
        self._thread.close()
        if self._lock_fd >= 0:
            os.close(self._lock_fd)

    @property
    def machine(self) -> disk.DiskNode | None:
        return self._machine

    def run_once(self) -> None:
        """Run one iteration of the main loop."""
        now = clock.now()
        self._open_disk_if_due(now)
        opens_at = None if self._disk is not None or self._is_opening else self._next_open_at
        deadline = min(
            due_at for due_at in (self._timers.next_at(), self._next_tick_at, opens_at) if due_at is not None
        )
        ready_descriptors = {
            descriptor for descriptor, _ in self._poll.poll(max(0, -((now - deadline) // MILLISECOND)))
        }
        for key, outcome in self._thread.outcomes():
            self._on_job_done(key, outcome)
        if self._listener.fileno() in ready_descriptors:
            self._accept()
        for descriptor in sorted(ready_descriptors & self._clients.keys()):
            if descriptor in self._clients:  # otherwise a reply in this same iteration found it disconnected
                self._receive(descriptor)
        now = clock.now()
        while (name := self._timers.pop_due(now)) is not None:
            self._dispatch(disk.TimerFired(name=name))
        if now >= self._next_tick_at:
            self._follow_settings()
            self._learn_cluster_id()
            self._tick(now)

    def _open_disk_if_due(self, now: int) -> None:
        if self._disk is not None or self._is_opening or now < self._next_open_at:
            return
        self._is_opening = True
        self._thread.put(_OPEN_JOB, partial(open_disk, self._device, self._settings.cluster, self._keys))

    def _acquire_lock(self, header: disk_format.Header) -> bool:
        """Try to become this node's only writer to the disk. Return False if the previous process still holds the lock."""
        path = disk_lock_path(self._run_dir, header)
        # if the run directory is full, `create_using_reserve` frees reserved space and tries again
        lock = run_reserve.create_using_reserve(
            path, lambda: os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        )
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(lock)
            self._problem = f"{self._device}: the process that used it before has not exited yet"
            return False
        self._lock_fd = lock
        return True

    def _on_opened(self, outcome: object) -> None:
        self._is_opening = False
        self._next_open_at = clock.now() + _OPEN_RETRY_NS
        if isinstance(outcome, QuorumDisk):
            slot = outcome.header.slot_of(self._settings.node_id)
            if slot is not None and self._acquire_lock(outcome.header):
                self._start_machine(outcome, slot)
                return
            outcome.file.close()
            if slot is not None:
                self._next_open_at = clock.now() + _LOCK_RETRY_NS
                return
            outcome = DiskError(
                f"{self._device}: has no slot for {self._settings.node} (id {self._settings.node_id}); give it one with "
                "`quorate disk init --add`"
            )
        error = str(outcome)
        if error != self._problem:
            self._problem = error
            self._log.write("error", "disk-fails", {"arbiter": self._arbiter.name, "error": error})

    def _start_machine(self, quorum_disk: QuorumDisk, slot: int) -> None:
        self._disk, self._slot, self._problem = quorum_disk, slot, ""
        self._machine = disk.DiskNode(self._make_setup(quorum_disk))
        self._tick(clock.now())
        self._dispatch(disk.DiskOpened())

    def _make_setup(self, quorum_disk: QuorumDisk) -> disk.Setup:
        name_of, timing = self._settings.name_of, disk_timing.times_of(self._settings, self._arbiter)
        return disk.Setup(
            arbiter=self._arbiter.name,
            header=quorum_disk.header,
            slot=self._slot,
            boot=self._boot_digest,
            names=tuple((name_of(node) or f"node {node}") if node else "" for node in quorum_disk.header.nodes),
            interval_ms=timing.interval_ms,
            # leave time for the answer to reach the manager
            timeout_ms=max(50, timing.timeout_ms * 9 // 10),
            # after a successful check for a poison pill, the node counts as healthy for this long
            watch_ms=timing.watch_ms,
            drift_ppm=timing.drift_ppm,
            watchdog_ms=timing.watchdog_ms,
            # the longest time from a poison pill until this node is off
            death_ms=disk_timing.death_ms(timing),
            # the time allowed for the self-fence command
            end_ms=COMMAND_MS if self._settings.self_fence_command else 0,
            spare_disks=self._spare_disks,
            cluster=disk_format.cluster_id_digest(self._cluster_id),
        )

    def _on_job_done(self, key: int, outcome: object) -> None:
        if key == _OPEN_JOB:
            self._on_opened(outcome)
            return
        if key == _SELF_FENCE_JOB:
            self._dispatch(disk.SelfFenceFailed())
            return
        error = ""
        slots: tuple[disk_format.Record | disk_format.Fault, ...] = ()
        poison_pill: disk_format.Letter | disk_format.Fault | None = None
        if isinstance(outcome, OSError):
            error = f"{self._device}: {outcome.strerror}"
        elif isinstance(outcome, Exception):
            error = str(outcome)
        elif isinstance(outcome, tuple):
            slots, poison_pill = outcome
        self._dispatch(disk.DiskDone(key=key, error=error, slots=slots, letter=poison_pill))

    def _dispatch(self, event: disk.Event) -> None:
        """Pass an event to the state machine, and execute the actions (effects) that it returns."""
        if self._machine is None:
            return
        effects = self._machine.handle(event, clock.now())
        if self._machine.spare_disks != self._spare_disks:
            self._spare_disks = self._machine.spare_disks
            self._liveness_writer.write_timestamp(self._healthy_at, self._spare_disks)
        for effect in effects:
            self._perform(effect, follows_read=isinstance(event, disk.DiskDone) and bool(event.slots))

    def _perform(self, effect: disk.Effect, *, follows_read: bool) -> None:
        quorum_disk, slot = self._disk, self._slot
        assert quorum_disk is not None
        match effect:
            case disk.Write():
                write = partial(quorum_disk.write_record, slot, effect.copy, effect.record, follows_read=follows_read)
                self._thread.put(effect.key, write)
            case disk.ReadSlots():
                self._thread.put(effect.key, lambda: quorum_disk.read_all(slot))
            case disk.Alarm():
                self._timers.set(effect.name, effect.at)
            case disk.DiskReply():
                self._reply(effect.client, effect.answer)
            case disk.LogMessage():
                self._log.write(effect.severity, effect.code, effect.fields)
            case disk.SelfFence():
                self._self_fence(effect)

    def _self_fence(self, effect: disk.SelfFence) -> None:
        """Self-fence this node from a separate thread.

        The self-fence command may be slow. The disk heartbeat must continue meanwhile, so that the other nodes see that
        this node is still up.
        """
        # wait only briefly for the log write, because the log's disk may hang
        call_with_short_wait(
            lambda: self._log.write("critical", "self-fencing", {"how": effect.how, "cause": effect.cause})
        )

        def fence() -> None:
            self_fence(effect.how, self._settings.self_fence_command, self._log)
            time.sleep(COMMAND_MS / 1000)  # a fence device may need a moment after it has accepted the command
            self._thread.put(_SELF_FENCE_JOB, lambda: None)

        if try_start_thread("end", fence) is None:
            self_fence(effect.how, (), self._log)  # The command would need a process, and would stop the heartbeat.
            self._thread.put(_SELF_FENCE_JOB, lambda: None)

    def _tick(self, now: int) -> None:
        """Do the periodic work: drop stalled clients, reload the keys, read the manager's status, and update the
        liveness timestamp if healthy.
        """
        self._next_tick_at = now + _TICK_INTERVAL_NS
        for descriptor in self._deadlines.expired_connections(now):
            self._disconnect(descriptor)
        self._reload_keys()
        status = self._manager_status(now)
        if self._machine is None:
            is_healthy = status.is_majority(now)
        else:
            self._dispatch(status)
            is_healthy = self._machine.is_healthy(now)
        if is_healthy:
            self._healthy_at = now
            self._liveness_writer.write_timestamp(now, self._spare_disks)

    def _count_spare_disks(self) -> int:
        disk_list = self._disk_list_reader.read()
        return 0 if disk_list is None else count_spare_disks(len(disk_list.arbiters))

    def _manager_status(self, now: int) -> disk.ManagerStatus:
        """Read from shared memory which nodes the manager sees as members, and whether the watchdog is armed."""
        manager_state = self._manager_liveness.read_all()
        if manager_state is None:
            return disk.ManagerStatus(spare_disks=self._count_spare_disks())
        _, updated_at, member_bitmap = manager_state
        member_ids = [node.id for index, node in enumerate(self._settings.nodes) if member_bitmap >> index & 1]
        slots = [] if self._disk is None else [self._disk.header.slot_of(node_id) for node_id in member_ids]
        watchdog = self._watchdog_liveness.read_all()
        # The feeder does not watch the process of a disk that is being added, so silence on it proves nothing.
        is_armed = watchdog is not None and watchdog[2] == ARMED and not self._arbiter.name.endswith(COMING)
        feeder_state = self._feeder_state_reader.read()
        return disk.ManagerStatus(
            # the current members, one bit per slot
            view_bitmap=sum(1 << slot for slot in slots if slot is not None),
            majority=may_feed_without_disks(self._settings, member_ids),
            at=updated_at,
            armed=is_armed,
            reset_ms=0 if feeder_state is None else feeder_state.report.reset_ms,
            wall_ms=clock.wall() * 1000,
            spare_disks=self._count_spare_disks(),
        )

    def _follow_settings(self) -> None:
        """Apply newly agreed settings. If they lack this disk, the supervisor is about to stop this process."""
        if self._machine is not None and self._machine.has_pill:
            return
        try:
            version = read_in_thread(places.file_version, self._settings_file)
            if version == self._settings_version:
                return
            require_descriptors(1)
            self._settings = read_in_thread(self._read_settings, version=version)
        except (TryAgain, places.PlaceError):
            return  # The next tick tries again, and the supervisor reports a lasting error.
        self._settings_version = version
        disks = {arbiter.name: arbiter for arbiter in self._settings.arbiters if arbiter.kind == "disk"}
        self._arbiter = disks.get(self._arbiter.name, self._arbiter)
        if (device := Path(self._arbiter.option("device"))) != self._device:
            self._change_device(device)
        elif self._machine is not None and self._disk is not None:
            self._machine.reconfigure(self._make_setup(self._disk))

    def _learn_cluster_id(self) -> None:
        """Adopt the cluster's ID as soon as this node has joined."""
        if self._cluster_id:
            return
        with contextlib.suppress(TryAgain, OSError):  # The next tick tries again.
            self._cluster_id = read_in_thread(read_cluster_id, self._state_dir)
        if self._cluster_id and self._machine is not None and self._disk is not None:
            self._machine.reconfigure(self._make_setup(self._disk))

    def _read_settings(self) -> settings.Settings:
        return with_agreed_settings(self._settings)

    def _change_device(self, device: Path) -> None:
        """Go on with a new thread, because the old device may hang. Its lock is released after its last write."""
        if self._disk is not None:
            self._thread.put(_OPEN_JOB, partial(_close_disk, self._disk, self._lock_fd))
        self._poll.unregister(self._thread.readable)
        self._thread.close(timeout_s=0)
        self._thread = DiskThread(f"disk-{self._arbiter.name}")
        self._poll.register(self._thread.readable, select.POLLIN)
        for descriptor in list(self._clients):
            self._disconnect(descriptor)
        self._device, self._disk, self._machine, self._lock_fd = device, None, None, -1
        self._problem, self._is_opening, self._next_open_at = "the disk is not open yet", False, 0

    def _reload_keys(self) -> None:
        """Reload the keys if the key file has changed."""
        try:
            mtime_ns = read_in_thread(os.stat, self._key_file).st_mtime_ns
            if mtime_ns == self._keys_mtime_ns:
                return
            self._keys_mtime_ns = mtime_ns
            require_descriptors(1)
            self._keys = read_in_thread(disk_keys, self._key_file, version=mtime_ns)
        except TryAgain:
            self._keys_mtime_ns = 0  # The next tick reads the file.
            return
        except (OSError, authkey.AuthKeyError) as error:
            self._log.write("error", "keys-refused", {"error": str(error)})
            return
        if self._disk is not None and {*self._keys} & {*self._disk.keys}:
            # Use the new keys only if one of them is already in use. Otherwise the file may be another cluster's, and
            # rewriting the header with its keys would lock the other nodes out of the disk.
            self._disk.keys = self._keys

    def _accept(self) -> None:
        try:
            connection, _ = self._listener.accept()
        except OSError as error:
            pause_after_failed_accept(error)
            return  # the client has already disconnected
        connection.setblocking(False)
        if len(self._clients) >= CLIENTS_MAX or not is_allowed(QUORUM_DISK, connection, Question.__name__):
            connection.close()
            return
        reader = frames.FrameReader(FRAME_BYTES_MAX)
        self._clients[connection.fileno()] = (connection, reader)
        # start the timeout for the client's first request
        self._deadlines.on_activity(connection.fileno(), reader, clock.now())
        self._poll.register(connection, select.POLLIN)

    def _receive(self, descriptor: int) -> None:
        connection, reader = self._clients[descriptor]
        try:
            data = frames.read_available(connection)
            if data is None:
                return
            questions = [decoded(_QUESTION_DECODER, frame) for frame in reader.feed(data)]
        except (OSError, frames.FrameTooLong, msgspec.MsgspecError) as error:
            self._log.write("warning", "client-cut", {"cause": f"its request cannot be decoded: {error}"})
            self._disconnect(descriptor)
            return
        if not data:
            self._disconnect(descriptor)
            return
        self._deadlines.on_activity(descriptor, reader, clock.now())
        for question in questions:
            self._last_question_number += 1
            self._descriptor_by_request[self._last_question_number] = descriptor
            # During a settings change, `party` holds the settings of the arbiter that the question is meant for.
            is_for_this_device = question.party is None or question.party.option("device") == self._arbiter.option(
                "device"
            )
            if self._machine is None or not is_for_this_device:
                detail = (
                    self._problem
                    if is_for_this_device
                    else f"this node still uses {self._device}; it changes to the new device in a moment"
                )
                self._reply(
                    self._last_question_number,
                    ArbiterAnswer(arbiter=question.arbiter, key=question.key, verdict=Verdict.SILENT, detail=detail),
                )
            else:
                self._dispatch(disk.QuestionReceived(client=self._last_question_number, question=question))

    def _reply(self, question_number: int, answer: ArbiterAnswer) -> None:
        descriptor = self._descriptor_by_request.pop(question_number, -1)
        if descriptor not in self._clients:
            return
        try:
            self._clients[descriptor][0].sendall(frames.frame(msgspec.msgpack.encode(answer)))
        except OSError:
            self._disconnect(descriptor)  # the client has disconnected or does not read

    def _disconnect(self, descriptor: int) -> None:
        connection, _ = self._clients.pop(descriptor)
        self._deadlines.on_closed(descriptor)
        self._descriptor_by_request = {
            request_number: waiting_descriptor
            for request_number, waiting_descriptor in self._descriptor_by_request.items()
            if waiting_descriptor != descriptor
        }
        self._poll.unregister(connection)
        connection.close()


def _close_disk(quorum_disk: QuorumDisk, lock_fd: int) -> None:
    os.close(lock_fd)
    quorum_disk.file.close()


def arbiter_of(local_settings: settings.Settings, name: str) -> Arbiter:
    """Return the quorum disk with this name, or the first one if `name` is empty.

    Raises PlaceError if no such disk is configured or being added.
    """
    pending_disks = (
        disks_being_added.read_pending_disks(places.places(local_settings).run) if name.endswith(COMING) else ()
    )
    for arbiter in (*local_settings.arbiters, *pending_disks):
        if arbiter.kind == "disk" and name in ("", arbiter.name):
            return arbiter
    missing = f"no arbiter {name} of kind disk" if name else "no arbiter of kind disk"
    raise places.PlaceError(f"{local_settings.source}: has {missing}; add one under [[arbiters]]")


def run(local_settings: settings.Settings, name: str, *, is_successor: bool) -> int:
    """Run the disk process for the arbiter `name`, and return its exit code.

    All that comes from the system disk is read first. The feeder counts on this process once it has replaced its
    predecessor, or has created its timestamp.
    """
    paths = places.places(local_settings)
    log = Log(local_settings.node, f"disk-{name}", local_settings.log_file)
    for table_name in ("disk", "flaws"):
        table(LANGUAGES[0], table_name)
    try:
        places.make_places(paths)
        arbiter = arbiter_of(local_settings, name)
        first_keys = disk_keys(Path(local_settings.key_file))
        cluster_id = read_cluster_id(paths.state_dir)
    except (places.PlaceError, authkey.AuthKeyError, OSError) as error:
        log.write("critical", "cannot-start", {"error": str(error)})
        return EXIT_CONFIGURATION
    for refusal in realtime.become_realtime(realtime.PRIORITY - 1):
        log.write("warning", "realtime-refused", {"what": refusal})
    if is_successor:
        wait_for_go()
    service = DiskService(local_settings, paths, arbiter, first_keys, log, cluster_id)

    def stop(*_: object) -> None:
        service.is_stop_requested = True

    signal.signal(signal.SIGTERM, stop)
    signal.signal(signal.SIGINT, stop)
    signal.signal(signal.SIGHUP, lambda *_: log.reopen())
    log.write("notice", "started", {"process": f"The disk process of {name}", "version": str(disk_format.VERSION)})
    service.run()
    service.close()
    return 0


def main(arguments: list[str] | None = None) -> int:
    import argparse  # imported late: the supervisor also imports this module, and never parses arguments

    parser = argparse.ArgumentParser(prog="quorate-disk", description="The process of one quorum disk.")
    parser.add_argument("--config", help="quorate.toml of the node")
    parser.add_argument("--arbiter", required=True, help="name of the arbiter of kind disk")
    parser.add_argument(WAIT, action="store_true", help="start up, but open nothing until SIGUSR1 arrives")
    options = parser.parse_args(arguments)
    os.environ.setdefault("LC_ALL", "C.UTF-8")
    try:
        return run(node_settings(places.config_path(options.config)), options.arbiter, is_successor=options.wait)
    except (places.PlaceError, settings.SettingsError) as error:
        print(error, file=sys.stderr)
        return EXIT_CONFIGURATION


if __name__ == "__main__":
    sys.exit(main())
