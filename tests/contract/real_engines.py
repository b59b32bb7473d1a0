"""Run engine processes on real sockets, talk to them as their managers would, and inject faults."""

from __future__ import annotations

import os
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from types import TracebackType

from quorate.base import frames
from quorate.host import clock
from quorate.host.shared_memory.stamp import StampWriter
from quorate.host.sockets import connect
from quorate.model.engine import group
from quorate.model.files import authkey
from quorate.model.ids import SECOND
from quorate.model.settings import UdpLink
from quorate.model.settings.agreed import AgreedSettings
from tests.ports import free_port
from tests.waiting import PATIENCE_SECONDS

STALL_MS = 60_000  # the test updates the liveness timestamp far less regularly than a real manager
_FRAME_MAX = group.MESSAGE_BYTES_MAX + 65_536


class RealNode:
    """An engine process and the test's connection to it. `events` holds everything received on that connection."""

    def __init__(self, cluster: RealCluster, number: int) -> None:
        self.cluster = cluster
        self.number = number
        self.directory = cluster.directory / f"n{number}"
        self.directory.mkdir()
        self.config = self.directory / "quorate.toml"
        self.process: subprocess.Popen[bytes] | None = None
        self.connection: socket.socket | None = None
        self.stamp: StampWriter | None = None
        self.events: list[group.EngineEvent] = []
        self.is_stamping = True
        self.program = ["-m", "quorate.host.engine.heartbeat"]
        self._reader = frames.FrameReader(_FRAME_MAX)

    @property
    def view(self) -> group.View | None:
        views = [event.view for event in self.events if isinstance(event, group.ViewChanged)]
        return views[-1] if views else None

    @property
    def delivered(self) -> list[tuple[int, bytes]]:
        return [(event.sender, event.payload) for event in self.events if isinstance(event, group.MessageDelivered)]

    @property
    def diagnoses(self) -> set[str]:
        return {event.code for event in self.events if isinstance(event, group.Diagnosis)}

    def start(self) -> None:
        environment = {key: value for key, value in os.environ.items() if key != "QUORATE_RUN"}
        command = [sys.executable, *self.program, "--config", str(self.config)]
        with open(self.directory / "stderr", "ab") as errors:
            self.process = subprocess.Popen(command, stderr=errors, env=environment)

    def connect(self) -> None:
        """Connect to the engine as a newly started manager does."""
        end = clock.now() + int(PATIENCE_SECONDS * SECOND)
        while True:
            try:
                self.connection = connect(self.directory / "run" / "engine.sock")
                break
            except OSError:
                assert self.process is not None and self.process.poll() is None, self.said()
                assert clock.now() < end, self.said()
                self.cluster.turn(0.01)  # keep the other nodes' managers alive meanwhile
        self._reader = frames.FrameReader(_FRAME_MAX)

    def show_life(self) -> None:
        """Update the manager's liveness timestamp, unless the test simulates a stall."""
        if self.is_stamping and self.connection is not None:
            if self.stamp is None:
                self.stamp = StampWriter(self.directory / "run" / "manager.stamp", clock.now())
            self.stamp.write_timestamp(clock.now())

    def send(self, request: group.EngineRequest) -> None:
        assert self.connection is not None
        self.connection.setblocking(True)
        self.connection.sendall(frames.frame(group.encode(request)))
        self.connection.setblocking(False)

    def submit(self, token: int, payload: bytes, bulk: bool = False) -> None:
        self.send(group.SubmitRequest(token=token, payload=payload, bulk=bulk))

    def signal(self, number: signal.Signals) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def kill(self) -> None:
        assert self.process is not None
        self.process.kill()
        self.process.wait()
        self.leave_socket()

    def leave_socket(self) -> None:
        """Close the connection, as when the manager dies."""
        if self.connection is not None:
            self.connection.close()
            self.connection = None

    def read(self) -> None:
        while self.connection is not None:
            data = frames.read_available(self.connection)
            if data is None:
                return
            if not data:
                self.leave_socket()
                self.events.append(group.EngineDied(cause="its connection ended"))
                return
            self.events += [group.decode_event(one) for one in self._reader.feed(data)]

    def said(self) -> str:
        file = self.directory / "stderr"
        return file.read_text() if file.exists() else "This engine has not been started."


class RealCluster:
    """`size` nodes on the loopback interface, with one network link of the given `kind`.

    `devices` adds a serial link between the first two nodes. If `udp` is false, that is the only link.
    """

    def __init__(
        self,
        directory: Path,
        size: int,
        devices: tuple[str, str] | None = None,
        udp: bool = True,
        token_ms: int = 500,
        kind: str = "udp",
        stall_ms: int = STALL_MS,
    ) -> None:
        self.kind = kind
        self.stall_ms = stall_ms
        self.directory = directory
        self.port = free_port()
        self.name = "contract"
        self.key = authkey.AuthKey(epoch=1, secret=os.urandom(authkey.SECRET_BYTES))
        self.token_ms = token_ms
        self.devices = devices
        self.udp = udp
        self.nodes = [RealNode(self, number) for number in range(1, size + 1)]
        for node in self.nodes:
            self.configure(node)

    def __enter__(self) -> RealCluster:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for node in self.nodes:
            node.leave_socket()
            if node.process is not None and node.process.poll() is None:
                node.process.kill()
                node.process.wait()

    def configure(self, node: RealNode, name: str | None = None, key: authkey.AuthKey | None = None) -> None:
        """Write the node's files. A different `name` or `key` makes it an unknown node to the others."""
        key_file = node.directory / "authkey"
        key_file.write_text(authkey.format_key_file([key or self.key]))
        key_file.chmod(0o600)
        lines = [
            f'cluster = "{name or self.name}"',
            f'node = "n{node.number}"',
            f'key_file = "{key_file}"',
            f'state_dir = "{node.directory}/state"',
            f'run_dir = "{node.directory}/run"',
            f"token_ms = {self.token_ms}",
            f"manager_stall_ms = {self.stall_ms}",
        ]
        for other in self.nodes if hasattr(self, "nodes") else [node]:
            lines += ["[[nodes]]", f'name = "n{other.number}"', f"id = {other.number}"]
        if self.udp:
            lines += ["[[links]]", 'name = "lan"', f'kind = "{self.kind}"', f"port = {self.port}"]
            lines += {
                "udp": [],
                "multicast": ['group = "239.192.7.1"'],
                "broadcast": ['broadcast = "127.255.255.255"'],
            }[self.kind]
            lines += ["[links.addresses]"]
            lines += [f'n{other.number} = "127.0.0.{other.number}"' for other in self.nodes]
        if self.devices is not None:
            lines += ["[[links]]", 'name = "cable"', 'kind = "serial"', "[links.devices]"]
            lines += [f'n{number} = "{device}"' for number, device in enumerate(self.devices, 1)]
        node.config.write_text("\n".join(lines) + "\n")

    def write_settings(self, node: RealNode, agreed: AgreedSettings) -> None:
        """Write the agreed nodes, network links and token timeout to the node's file, and keep its other keys."""
        lines = node.config.read_text().splitlines()
        lines = [line for line in lines[: lines.index("[[nodes]]")] if not line.startswith("token_ms")]
        lines += [f"token_ms = {agreed.token_ms}"]
        for other in agreed.nodes:
            lines += ["[[nodes]]", f'name = "{other.name}"', f"id = {other.id}"]
        for link in agreed.links:
            assert isinstance(link, UdpLink)
            lines += ["[[links]]", f'name = "{link.name}"', f'kind = "{link.kind}"', f"port = {link.port}"]
            lines += [f"number = {link.number}"]
            lines += ["[links.addresses]", *(f'{name} = "{address}"' for name, address in link.addresses.items())]
        node.config.write_text("\n".join(lines) + "\n")

    def start(self) -> None:
        """Start all engines, join their managers, and wait until all are in one view."""
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.connect()
            node.send(group.JoinRequest(incarnation=1000 + node.number))
            self.turn(0)
        everybody = tuple(node.number for node in self.nodes)
        self.until(lambda: all(node.view is not None and node.view.members == everybody for node in self.nodes))

    def until(self, ready: Callable[[], bool], seconds: float = PATIENCE_SECONDS) -> None:
        """Read the engines' events until `ready` is true."""
        end = clock.now() + int(seconds * SECOND)
        while not ready():
            assert clock.now() < end, "\n".join(node.said()[-2000:] for node in self.nodes)
            self.turn(0.05)

    def turn(self, seconds: float) -> None:
        connected = [node for node in self.nodes if node.connection is not None]
        ready, _, _ = select.select([node.connection for node in connected], [], [], seconds)
        for node in connected:
            node.show_life()
            if node.connection in ready:
                node.read()
