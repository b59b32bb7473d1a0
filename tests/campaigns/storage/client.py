"""A simulated multipath iSCSI client for the storage simulation, with one path to each of the two controllers.

It writes blocks, and retries the writes of a lost connection over its other path. The timeouts model the worst case
with open-iscsi's defaults. The client pings after 5 s of silence, and switches to the other path 7 s after the last
ping that reached the controller. From then on, a write that the first controller still holds could overwrite newer data
(`docs/decisions/0170-storage-fronts.md`).

`DiskShelf` models the shared disks. `KernelState` is the state of a controller's volume export, which is the device
between the volume and its clients.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from typing import Protocol

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import Computer, World
from quorate.storage.core.interface import KernelState

from .shelf import BLOCK_COUNT, DiskShelf

PING_AFTER_NS, PATH_TIMEOUT_NS = 5 * SECOND, 7 * SECOND
NETWORK_DELAY_NS = MILLISECOND // 2
LOGIN_RETRY_NS = SECOND  # the interval between two login attempts


class Kernel(Protocol):
    """The part of a controller that accepts requests."""

    export_state: KernelState
    connections: list[Connection]

    def submit(self, write: Write, path: Connection | None, reply: Callable[[bool], None]) -> None: ...


class Controller(Protocol):
    """A controller as a client sees it."""

    name: str
    computer: Computer
    frozen_ns: int  # the total time for which it has been frozen

    @property
    def kernel(self) -> Kernel: ...
    @property
    def is_responsive(self) -> bool: ...


class Connection:
    """The client's connection to one controller.

    A controller's clock stops while it is frozen. When it resumes, the connection may therefore look fresh, although
    the client gave up long ago.
    """

    def __init__(self, client: Client, controller: Controller) -> None:
        self.client = client
        self.controller = controller
        self.connection_id = client.next_connection_id()
        self.is_up = True  # as the client sees it
        self.is_close_known_to_controller = False  # the controller knows that one of the two ends has closed it
        # when the controller last heard from the client; None while it is healthy
        self.last_contact_at: int | None = None
        self.frozen_ns_at_last_contact = 0  # the controller's total frozen time when the contact was lost

    def silent_ns(self, now: int) -> int:
        return (
            0
            if self.last_contact_at is None
            else now - self.last_contact_at - (self.controller.frozen_ns - self.frozen_ns_at_last_contact)
        )


class Write:
    """One write. `number` is its sequence number within the block, and `path` is the connection over which it was sent."""

    def __init__(self, block: int, number: int) -> None:
        self.block, self.number = block, number
        self.path: Connection | None = None


class Client:
    """A client with a path to each controller."""

    def __init__(self, world: World, shelf: DiskShelf, rng: random.Random) -> None:
        self.world, self.shelf, self.rng = world, shelf, rng
        self.controllers: Mapping[str, Controller] = {}  # by name
        # the controllers whose cable to the client is unplugged
        self.unplugged_controllers: set[str] = set()
        self.connections: dict[str, Connection] = {}
        self.pending_writes: dict[int, Write] = {}  # the unacknowledged write of each block
        self.acknowledged_count = 0
        self._last_connection_id = 0

    def next_connection_id(self) -> int:
        self._last_connection_id += 1
        return self._last_connection_id

    def start(self) -> None:
        for block in range(BLOCK_COUNT):
            self.world.after(self.rng.randint(0, SECOND), lambda block=block: self._write(block))  # type: ignore[misc]
        self._log_in()

    def _write(self, block: int) -> None:
        write = self.pending_writes[block] = Write(block, self.shelf.acknowledged_numbers[block] + 1)
        self._send(write)

    def _send(self, write: Write) -> None:
        """Send a write over the best path. If there is no path, the write waits."""
        paths = [connection for connection in self.connections.values() if connection.is_up]
        if not paths:
            write.path = None
            return
        path = min(
            paths,
            key=lambda connection: (
                connection.controller.kernel.export_state.preferred_node != connection.controller.name
            ),
        )
        write.path = path
        self._transmit(
            path, lambda: path.controller.kernel.submit(write, path, lambda ok: self._on_reply(write, path, ok))
        )

    def _transmit(self, path: Connection, action: Callable[[], None]) -> None:
        def arrive() -> None:
            if path.is_up and path.controller.name in self.unplugged_controllers:
                self.world.after(SECOND, arrive)  # the sender retransmits it
            elif path.is_up:
                path.controller.computer.receive(action)

        self.world.after(NETWORK_DELAY_NS, arrive)

    def _on_reply(self, write: Write, path: Connection, ok: bool) -> None:
        """Carry the controller's reply to the client, and retry the write if it failed."""

        def retry() -> None:
            if write.path is path and self.pending_writes.get(write.block) is write:
                self._send(write)

        def arrive() -> None:
            if not path.is_up or write.path is not path or self.pending_writes.get(write.block) is not write:
                return
            if path.controller.name in self.unplugged_controllers:
                self.world.after(SECOND, arrive)
            elif not ok:
                self.world.after(SECOND, retry)  # the path has failed; the path checker will restore it
            else:
                self._on_acknowledged(write)

        self.world.after(NETWORK_DELAY_NS, arrive)

    def _on_acknowledged(self, write: Write) -> None:
        del self.pending_writes[write.block]
        self.shelf.acknowledge(write.block, write.number)
        self.acknowledged_count += 1
        self.world.after(self.rng.randint(10, 1_500) * MILLISECOND, lambda: self._write(write.block))

    def _log_in(self) -> None:
        for name, controller in self.controllers.items():
            is_connected = name in self.connections and self.connections[name].is_up
            if (
                not is_connected
                and name not in self.unplugged_controllers
                and controller.is_responsive
                and controller.kernel.export_state.is_open
            ):
                self.connections[name] = connection = Connection(self, controller)
                controller.kernel.connections.append(connection)
                for write in self.pending_writes.values():
                    if write.path is None:
                        self._send(write)
        self.world.after(LOGIN_RETRY_NS, self._log_in)

    def on_controller_silent(self, name: str) -> None:
        """Start the timeout for a controller that has gone silent, because it was unplugged, lost power or froze."""
        path = self.connections.get(name)
        if path is None or not path.is_up or path.last_contact_at is not None:
            return
        now = self.world.now
        path.frozen_ns_at_last_contact = path.controller.frozen_ns
        path.last_contact_at = now if self.rng.random() < 0.3 else now - self.rng.randint(0, PING_AFTER_NS)
        timeout_ns = (
            PATH_TIMEOUT_NS
            if path.last_contact_at == now
            else path.last_contact_at + PING_AFTER_NS + PATH_TIMEOUT_NS - now
        )
        self.world.after(timeout_ns, lambda: self._on_path_timeout(path))

    def on_controller_back(self, name: str) -> None:
        """Resume or close the connection to a controller that may be reachable again."""
        path = self.connections.get(name)
        if path is None or name in self.unplugged_controllers or not path.controller.is_responsive:
            return
        if (
            path.is_up and path.is_close_known_to_controller
        ):  # the controller answers a packet of a closed connection with a reset
            self.disconnect(path)
        elif path.is_up:
            path.last_contact_at = None
        else:  # the client retransmits its close with a growing backoff
            self.world.after(self.rng.randint(0, 4_000) * MILLISECOND, lambda: self._notify_close(path))

    def _notify_close(self, path: Connection) -> None:
        if path.controller.name not in self.unplugged_controllers and path.controller.is_responsive:
            path.is_close_known_to_controller = True

    def _on_path_timeout(self, path: Connection) -> None:
        if path.last_contact_at is not None:
            self.disconnect(path)

    def disconnect(self, path: Connection) -> None:
        """Close a connection and resend its writes. The controller is notified if it is reachable."""
        if not path.is_up:
            return
        path.is_up = False
        self._notify_close(path)
        for write in self.pending_writes.values():
            if write.path is path:
                self._send(write)
