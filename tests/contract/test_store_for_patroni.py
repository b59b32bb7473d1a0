"""Test that the store of two complete nodes on the loopback interface acts as one etcd for the clients of both."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.ports import free_port
from tests.supervisors import kill_node
from tests.unit.store.alone import ME, Client, coded
from tests.waiting import until

from .real_engines import RealCluster
from .whole_nodes_helpers import STALL_MS, WholeNode

KEY = "/service/main/leader"


@pytest.fixture
def place() -> Iterator[Path]:
    """Yield a world-accessible directory, because the process that serves Patroni does not run as root."""
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o755)
        yield Path(directory)


@pytest.fixture
def pair(place: Path) -> Iterator[list[tuple[WholeNode, Client]]]:
    nodes = []
    for node in RealCluster(place, 2, token_ms=1000, stall_ms=STALL_MS).nodes:
        port = free_port()
        with node.config.open("a") as file:
            file.write(
                f'[store]\nnodes = ["n1", "n2"]\nlisten = "127.0.0.1:{port}"\nallow = {{ "{ME}" = "/service/" }}\n'
            )
        nodes.append((WholeNode(node), Client(port)))
    for node, _ in nodes:
        node.start()
    yield nodes
    for node, _ in nodes:
        if node.process is not None:
            kill_node(node.process)


def tried(client: Client, path: str, body: Any = None, method: str = "POST") -> Any:
    """Return the answer to a request, or None if nothing listens yet or the request is refused."""
    try:
        status, answer = client.ask(path, body, method)
    except OSError:
        return None
    return answer if status == 200 else None


def test_a_key_won_on_one_node_is_seen_on_the_other_and_survives_a_store_crash(
    pair: list[tuple[WholeNode, Client]],
) -> None:
    (first, here), (second, there) = pair

    def said() -> str:
        return "\n".join(node.node.said()[-3000:] for node, _ in pair)

    until(lambda: all(tried(client, "/version", method="GET") for _, client in pair), said)
    lease = until(lambda: tried(here, "/v3/lease/grant", {"TTL": 60}), said)["ID"]
    put = {"request_put": {"key": coded(KEY), "value": coded("pg1"), "lease": lease}}
    race = {"compare": [{"target": "CREATE", "create_revision": "0", "key": coded(KEY)}], "success": [put]}
    assert until(lambda: tried(here, "/v3/kv/txn", race), said).get("succeeded")
    assert "succeeded" not in until(lambda: tried(there, "/v3/kv/txn", {**race, "success": []}), said)
    assert there.read("/service/", "/service0") == {KEY: "pg1"}
    for path, body in (
        ("/v3/lease/keepalive", {"ID": lease}),
        ("/v3/lease/revoke", {"ID": lease}),
        ("/v3/kv/put", {"key": coded(KEY), "lease": lease}),
    ):
        status, answer = there.ask(path, body)
        assert status == 501 and "granted by n1" in answer["error"], (path, answer)
    members = until(lambda: tried(there, "/v3/cluster/member/list"), said)["members"]
    assert [member["clientURLs"] for member in members] == [[f"http://127.0.0.1:{there.port}"]]
    if os.geteuid() == 0:
        process_status = dict(
            line.split(":\t", 1)
            for line in Path(f"/proc/{first.children()['quorate-etcd']}/status").read_text().splitlines()
        )
        assert (
            "0" not in process_status["Uid"].split() + process_status["Gid"].split()
            and not process_status["Groups"].split()
            and not int(process_status["CapPrm"], 16)
        )
    first.kill("quorate-store")
    renewed = until(lambda: tried(here, "/v3/lease/keepalive", {"ID": lease}), said)["result"]
    assert renewed["TTL"] == "60"
    until(lambda: tried(here, "/v3/kv/put", {"key": coded("/service/main/status"), "value": coded("1")}), said)
    assert there.read("/service/", "/service0") == {KEY: "pg1", "/service/main/status": "1"}
    assert "Traceback" not in said()
