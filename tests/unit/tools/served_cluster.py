"""A simulated cluster whose first node answers on a real Unix socket, so that any command can run against it."""

from __future__ import annotations

import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec

from quorate.base import frames
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.world import World
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from tests.campaigns.shell import SimulatedConnection, run_crm

NODES = ("n1", "n2", "n3", "off", "lost")


def format_settings(directory: Path, nodes: tuple[str, ...] = NODES, token_ms: int = 1000) -> str:
    addresses = ", ".join(f'{name} = "127.0.0.{number}"' for number, name in enumerate(nodes, 1))
    return (
        f'cluster = "demo"\nnode = "n1"\nrun_dir = "{directory}"\nstate_dir = "{directory}"\nkey_file = "{directory}/key"\n'
        + f"token_ms = {token_ms}\n"
        + "".join(f'[[nodes]]\nname = "{name}"\n' for name in nodes)
        + f'[[links]]\nname = "net0"\nkind = "udp"\naddresses = {{ {addresses} }}\n'
        + ("[quorum]\ntwo_node = true\n" if len(nodes) == 2 else "")
    )


def start_cluster(directory: Path, nodes: tuple[str, ...] = NODES, settings_text: str = "") -> SimulatedCluster:
    """Return a running cluster with a fence device and the service `web`."""
    settings = Settings.parse(settings_text or format_settings(directory, nodes), "quorate.toml")
    web = ConfigurationPiece(id="web", xml=format_primitive("web", "Service"))
    cluster = SimulatedCluster.from_settings(World(1), settings, format_cib(nodes, [web], {}, 100))
    for node in cluster.nodes.values():
        node.boot()
    wait(cluster, 20)
    assert len(cluster.owners("web")) == 1
    return cluster


def wait(cluster: SimulatedCluster, seconds: int) -> None:
    cluster.world.run_until(cluster.world.now + seconds * SECOND)


def crm(cluster: SimulatedCluster, line: str) -> str:
    code, output = run_crm(cluster, "n1", line)
    assert code == 0, output
    return output


def ask(cluster: SimulatedCluster, request: protocol.Request) -> protocol.Reply:
    return SimulatedConnection(cluster, "n1").ask(request, protocol.Reply)


def status(cluster: SimulatedCluster) -> protocol.StatusReply:
    return SimulatedConnection(cluster, "n1").ask(protocol.StatusQuery(serial=1), protocol.StatusReply)


def degraded_cluster(directory: Path) -> SimulatedCluster:
    """Return a cluster in which the node `off` has left cleanly, and the node `lost` cannot be fenced."""
    cluster = start_cluster(directory)
    assert ask(cluster, protocol.ShutdownRequest(serial=1, request="leave", node="off")).rc == 0
    wait(cluster, 10)
    cluster.fence_device.fail_probability = 1.0
    cluster.nodes["lost"].power_off()
    wait(cluster, 10)
    assert {node.name: node.presence for node in status(cluster).nodes if not node.in_view} == {
        "off": "left",
        "lost": "lost",
    }
    return cluster


@contextmanager
def served(cluster: SimulatedCluster, directory: Path) -> Iterator[None]:
    """Serve n1's manager on `directory/manager.sock`. Virtual time advances only while a request waits."""
    lock = threading.Lock()

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with suppress(EOFError, ConnectionError):  # The client has closed the connection.
                while True:
                    request = protocol.decode_request(frames.receive(self.request, protocol.FRAME_BYTES_MAX))
                    with lock:
                        answer = SimulatedConnection(cluster, "n1").ask(request, msgspec.Struct, timeout=600)
                    self.request.sendall(frames.frame(protocol.encode(answer)))

    with socketserver.ThreadingUnixStreamServer(str(directory / "manager.sock"), Handler) as server:
        server.daemon_threads = True
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield
        finally:
            server.shutdown()
            thread.join()
