"""A simulated storage controller, one of two that share a set of disks and serve one volume to clients.

It consists of a kernel, which handles the requests, and a process that tells the kernel where to send them.

Terms:
- volume export: the device-mapper device between a volume and its clients. `VolumeExport` is its state machine.
- holder: the process that runs that state machine.
- guardian: the process that starts a new holder when the holder has died.
- step: one change to the kernel's state that the state machine asks for. Only one step runs at a time.
- lend: the controller that owns the disks exports the volume to its peer (the borrower). The borrower forwards its own
  clients' requests there.
- table: the device-mapper table. It decides whether the kernel fails a request (`FAIL`), queues it (`QUEUE`), executes
  it (`LOCAL`) or forwards it to the peer (`REMOTE`).

The kernel keeps working without the holder. A frozen controller buffers the requests that arrive, and executes them
when it resumes. That is the source of ghost writes: stale writes that overwrite newer data.
"""

from __future__ import annotations

import random
from collections.abc import Callable

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import Computer, Violation, World
from quorate.storage.core import interface
from quorate.storage.core.clients import ClientConnectionTracker
from quorate.storage.core.interface import CloneNotification, DeviceMapperTable, ExportState, KernelState
from quorate.storage.core.machine import VolumeExport

from .client import NETWORK_DELAY_NS, PING_AFTER_NS, Client, Connection, Write
from .shelf import DiskShelf

POLL_NS = SECOND
CLIENT_SILENT_NS = PING_AFTER_NS + SECOND  # a client counts as silent after its ping is due, but before it gives up
BORROWER_SILENT_NS = 3 * SECOND  # the borrower counts as silent after this long without contact
REMOTE_TIMEOUT_NS = 3 * SECOND  # a forwarded request fails if the peer has not replied by then
DRAIN_TIMEOUT_NS = 8 * SECOND  # how long a step may wait for the requests in flight
ReplyCallback = Callable[[bool], None]


class WriteRequest(msgspec.Struct, frozen=True):
    """A write request in the kernel. `path` is None if the peer controller forwarded it."""

    write: Write
    path: Connection | None
    reply: ReplyCallback


class Kernel:
    """The state of a controller's kernel.

    A step that had begun before the controller froze still completes when it resumes, even if the peer has taken the
    disks meanwhile. The disks then refuse this controller's writes.

    - `export_id`: the id of the current export to the peer, or 0. Each id is used once.
    - `session_export_id`: the peer's export at which this controller is logged in.
    - `discovered_export_id`: the peer's export that the last discovery found.
    """

    def __init__(self, name: str, world: World, shelf: DiskShelf, computer: Computer) -> None:
        self.name, self.world, self.shelf, self.computer = name, world, shelf, computer
        self.peer: Kernel
        # The entry "between" says whether the cable between the controllers works. Both kernels share this dict.
        self.wires = {"between": True}
        self._last_id = 0
        self.step_began_at = self.resumed_at = 0
        self.reset()

    def reset(self) -> None:
        self.export_state = KernelState()
        self.queue: list[WriteRequest] = []
        self.connections: list[Connection] = []
        self.export_id = self.session_export_id = self.discovered_export_id = self.table_loaded_at = 0
        self.in_flight: set[int] = set()  # the ids of forwarded requests that have no reply yet

    @property
    def reaches_peer(self) -> bool:
        return self.wires["between"] and self.peer.computer.is_on

    def submit(self, write: Write, path: Connection | None, reply: ReplyCallback) -> None:
        request, table = WriteRequest(write, path, reply), self.export_state.table
        if table is DeviceMapperTable.FAIL:
            reply(False)
        # `is_flowing` is false once the path behind the table has failed.
        elif table is DeviceMapperTable.QUEUE or not self.export_state.is_flowing:
            self.queue.append(request)
        elif table is DeviceMapperTable.LOCAL:
            if self.shelf.write(self.name, write.block, write.number):
                reply(True)
            else:
                self._fail_path(request)
        elif path is None:
            raise Violation("loop", f"{self.name} forwards a request back to the peer that sent it")
        else:
            self._forward(request)

    def _fail_path(self, request: WriteRequest) -> None:
        self.export_state = msgspec.structs.replace(self.export_state, is_flowing=False)
        self.queue.append(request)

    def _forward(self, request: WriteRequest) -> None:
        self._last_id += 1
        request_id, export_id = self._last_id, self.session_export_id
        self.in_flight.add(request_id)

        def finish(ok: bool) -> None:
            if request_id not in self.in_flight:
                return
            self.in_flight.discard(request_id)
            if ok:
                request.reply(True)
            else:
                self._fail_path(request)

        def on_reply(ok: bool) -> None:
            if self.wires["between"]:
                self.world.after(NETWORK_DELAY_NS, lambda: self.computer.receive(lambda: finish(ok)))

        if self.reaches_peer:
            peer = self.peer
            self.world.after(
                NETWORK_DELAY_NS,
                lambda: peer.computer.receive(lambda: peer.submit_from_peer(export_id, request.write, on_reply)),
            )
        self.world.after(REMOTE_TIMEOUT_NS, lambda: self.computer.receive(lambda: finish(False)))

    def submit_from_peer(self, export_id: int, write: Write, reply: ReplyCallback) -> None:
        """Handle a request that the peer has forwarded. Refuse it if it belongs to an earlier export."""
        if export_id != self.export_id:
            reply(False)
        else:
            self.submit(write, None, reply)

    def is_blocked(self, step: interface.ExportStep) -> bool:
        """Return whether the step has to wait for requests in flight."""
        if isinstance(step, interface.LoadTable):
            return bool(self.in_flight)
        return isinstance(step, interface.StopLending) and any(request.path is None for request in self.queue)

    def execute(self, step: interface.ExportStep) -> str:
        """Execute a step. Return why it failed, or "" on success."""
        changed_fields: dict[str, object] = {}
        match step:
            case interface.CreateExport():
                changed_fields = {"exists": True}
            case interface.RemoveExport():
                self.reset()
            case interface.LoadTable(table=table):
                return self._load_table(table)
            case interface.OpenSessions():
                changed_fields = {"is_open": True}
            case interface.CloseSessions():
                changed_fields = {"is_open": False}
                self._close_connections()
            case interface.LendVolume():
                self._last_id += 1
                self.export_id = self._last_id * 2 + (self.name > self.peer.name)
            case interface.StopLending():
                self.export_id = 0
            case interface.FindLender():
                self.discovered_export_id = (
                    self.peer.export_id if self.reaches_peer and not self.peer.computer.is_paused else 0
                )
                return "" if self.discovered_export_id else f"{step.owner} does not lend"
            case interface.LogInToLender():
                if (
                    not self.discovered_export_id
                    or self.discovered_export_id != self.peer.export_id
                    or not self.reaches_peer
                ):
                    return f"cannot log in at {step.owner}"
                self.session_export_id = self.discovered_export_id
            case interface.LogOutOfLender():
                self.session_export_id = 0
            case interface.PreferPath(node=node):
                changed_fields = {"preferred_node": node}
            case interface.SetWriteBack(is_enabled=on):
                self.shelf.set_write_back(on)
        if changed_fields:
            self.export_state = msgspec.structs.replace(self.export_state, **changed_fields)
        return ""

    def _load_table(self, table: DeviceMapperTable) -> str:
        if table is DeviceMapperTable.LOCAL and self.name not in self.shelf.active_controllers:
            return "there is no such volume here"
        if table is DeviceMapperTable.LOCAL and self.shelf.owner != self.name and self.resumed_at <= self.step_began_at:
            raise Violation(
                "two-real", f"{self.name} serves the volume, and {self.shelf.owner or 'nobody'} has the disks"
            )
        if table is DeviceMapperTable.REMOTE and not self.session_export_id:
            return "there is no session"
        is_sized = self.export_state.is_sized or table in (DeviceMapperTable.LOCAL, DeviceMapperTable.REMOTE)
        self.export_state = msgspec.structs.replace(self.export_state, table=table, is_flowing=True, is_sized=is_sized)
        self.table_loaded_at = self.world.now
        queue, self.queue = self.queue, []
        for request in queue:
            self.submit(request.write, request.path, request.reply)
        return ""

    def _close_connections(self) -> None:
        connections, self.connections = self.connections, []
        for connection in connections:
            connection.is_close_known_to_controller = True
            if self.name not in connection.client.unplugged_controllers:
                self.world.after(NETWORK_DELAY_NS, lambda lost=connection: lost.client.disconnect(lost))  # type: ignore[misc]

    def observed_state(self) -> KernelState:
        """Return the state of the kernel as the holder process reads it."""
        return msgspec.structs.replace(
            self.export_state,
            is_lending=bool(self.export_id),
            session_node=self.peer.name if self.session_export_id else "",
            session_works=bool(self.session_export_id) and self.session_export_id == self.peer.export_id,
            write_back=self.shelf.write_back and self.export_state.table is DeviceMapperTable.LOCAL,
        )


class Controller:
    """A storage controller with its holder process. `export` is None while no holder runs."""

    def __init__(self, name: str, world: World, shelf: DiskShelf, client: Client, rng: random.Random) -> None:
        self.name, self.world, self.shelf, self.client, self.rng = name, world, shelf, client, rng
        self.computer = Computer(world, name)
        self.computer.switch_on()
        self.kernel = Kernel(name, world, shelf, self.computer)
        self.export: VolumeExport | None = None
        self.slow_until = 0  # steps are slow until this time
        # the total time spent frozen, and the start of the current freeze
        self.frozen_ns = self._paused_at = 0
        self.steps_to_fail = 0  # this many of the next steps fail
        self._reply_callbacks: dict[int, Callable[[int], None]] = {}
        self._last_request_number = 0
        self._step: interface.ExportStep | None = None
        self._client_tracker = ClientConnectionTracker(
            CLIENT_SILENT_NS
        )  # tracks the client connections, to detect a lost client
        self._peer_contact_at = 0

    @property
    def is_responsive(self) -> bool:
        return self.computer.is_on and not self.computer.is_paused

    def run_action(
        self,
        action: str,
        reply: Callable[[int], None],
        owner: str = "",
        notice: CloneNotification | None = None,
        successor: str = "",
    ) -> None:
        """Run an agent action. It starts a holder process if there is none."""

        def run() -> None:
            self._start_holder()
            self._last_request_number += 1
            self._reply_callbacks[self._last_request_number] = reply
            self._dispatch(
                interface.AgentRequest(
                    request_number=self._last_request_number,
                    action=action,
                    owner=owner,
                    successor=successor,
                    notice=notice,
                )
            )

        self.computer.receive(run)

    def _start_holder(self) -> None:
        if self.export is None:
            self.export = VolumeExport(
                self.name, (self.kernel.peer.name,), self.kernel.observed_state(), self.world.now
            )
            self._client_tracker = ClientConnectionTracker(CLIENT_SILENT_NS)
            self._peer_contact_at = self.world.now
            self._poll()

    def _dispatch(self, event: interface.Event) -> None:
        if self.export is None:
            return
        for effect in self.export.handle(event, self.world.now):
            match effect:
                case interface.AgentAnswer(request_number=number, code=code):
                    self._reply_callbacks.pop(number)(code)
                case interface.SetTimer(name=name, fires_at=at):
                    self.computer.set_timer(name, at, lambda name=name: self._dispatch(interface.TimerFired(name=name)))  # type: ignore[misc]
                case interface.LogLine(text=text):
                    self.world.note(self.name, text)
                case _:
                    self._begin_step(effect)

    def _begin_step(self, step: interface.ExportStep) -> None:
        self._step, self.kernel.step_began_at = step, self.world.now
        duration_ms = self.rng.randint(5, 80) if self.world.now >= self.slow_until else self.rng.randint(300, 2_000)
        finish_at = self.world.now + duration_ms * MILLISECOND
        self.computer.set_timer("step", finish_at, lambda: self._finish_step(step, self.world.now + DRAIN_TIMEOUT_NS))

    def _finish_step(self, step: interface.ExportStep, deadline: int) -> None:
        error, client_lost, takes_effect = "", False, True
        if self.kernel.is_blocked(step):
            if self.world.now < deadline:
                self.computer.set_timer(
                    "step", self.world.now + 100 * MILLISECOND, lambda: self._finish_step(step, deadline)
                )
                return
            error, takes_effect = "requests that are under way do not end", False
        # An `only_if_no_client_lost` table change is skipped if a client was lost, because that client may have retried
        # its requests elsewhere.
        elif isinstance(step, interface.LoadTable) and step.only_if_no_client_lost and self.has_lost_client():
            client_lost, takes_effect = True, False
        if takes_effect and self.steps_to_fail:
            self.steps_to_fail -= 1
            error, takes_effect = "an error", self.rng.random() < 0.5
        if takes_effect:
            error = self.kernel.execute(step) or error
            if (
                isinstance(step, interface.LoadTable)
                and step.table is DeviceMapperTable.FAIL
                and not self.kernel.export_state.is_open
            ):
                self._client_tracker.forget()
        self._step = None
        self.world.note(self.name, f"{step} {error or ('client lost' if client_lost else '')}")
        self._dispatch(
            interface.StepFinished(kernel_state=self.kernel.observed_state(), error=error, client_lost=client_lost)
        )

    def has_lost_client(self) -> bool:
        """Return whether a client's connection has closed or gone silent since I/O last flowed."""
        now, kernel = self.world.now, self.kernel
        established = {
            str(connection.connection_id): connection.silent_ns(now)
            for connection in kernel.connections
            if not connection.is_close_known_to_controller
        }
        return self._client_tracker.poll(
            established,
            now,
            is_flowing=kernel.export_state.state in (ExportState.LOCAL, ExportState.REMOTE) and not kernel.queue,
        )

    def _poll(self) -> None:
        now, kernel, peer = self.world.now, self.kernel, self.kernel.peer
        client_lost = self.has_lost_client()
        if (
            kernel.reaches_peer
            and not peer.computer.is_paused
            or not kernel.export_id
            or peer.session_export_id != kernel.export_id
        ):
            self._peer_contact_at = now
        event = interface.PollResult(
            is_flowing=None if isinstance(self._step, interface.LoadTable) else kernel.export_state.is_flowing,
            client_lost=client_lost,
            borrower_silent=now - self._peer_contact_at >= BORROWER_SILENT_NS,
            journal_copies=self.shelf.journal_copies,
        )
        self.computer.set_timer("look", now + POLL_NS, self._poll)  # "look" is the name of the poll timer.
        self._dispatch(event)

    def kill_holder(self, *, guardian_survives: bool = True) -> None:
        """Kill the holder process. A step that it has begun may still be executed.

        If the guardian survives, it may start a new holder.
        """
        if self.export is None:
            return
        if guardian_survives and self.rng.random() < 0.7:
            self.computer.set_timer("guardian", self.world.now + SECOND, self._start_holder)
        self.export = None
        # the timers of the holder process and of its state machine
        for name in ("look", "step", "return", "limit", "again"):
            self.computer.cancel_timer(name)
        step, self._step = self._step, None
        if step is not None and not self.kernel.is_blocked(step) and self.rng.random() < 0.5:
            if not (isinstance(step, interface.LoadTable) and step.only_if_no_client_lost):
                self.kernel.execute(step)
        replies, self._reply_callbacks = self._reply_callbacks, {}
        for reply in replies.values():
            reply(1)

    def power_off(self) -> None:
        if not self.computer.is_on:
            return
        self.computer.crash()
        self.export, self._step = None, None
        self._reply_callbacks.clear()
        self.steps_to_fail = 0
        self.kernel.reset()
        self.shelf.lose_power(self.name)
        self.client.on_controller_silent(self.name)

    def boot(self) -> None:
        """Boot the controller. The client finds that its connection is unknown there."""
        self.computer.switch_on()
        if self.name in self.client.connections:
            self.client.disconnect(self.client.connections[self.name])

    def freeze(self) -> None:
        if not self.computer.is_paused:
            self._paused_at = self.world.now
        self.computer.pause()
        self.client.on_controller_silent(self.name)

    def thaw(self) -> None:
        if self.computer.is_paused:
            self.kernel.resumed_at = self.world.now
            self.frozen_ns += self.world.now - self._paused_at
            self.computer.resume()
            self.client.on_controller_back(self.name)
