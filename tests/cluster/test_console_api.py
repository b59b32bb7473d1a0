"""Test the console's API on a live cluster: what it reports when a node fails, and that an action matches its
dry run.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import pytest

from quorate.lab.stacks.quorate import BIN
from tests.waiting import until

from .live import retrying
from .web_cluster import NODES, Cluster

pytestmark = pytest.mark.namespaces

TABLE = '\n[console]\nlisten = "127.0.0.1:7480"\n'
STEP_S = 0.3  # the console accepts ten requests per second


class Api:
    """An API client that runs on a node and authenticates with a token."""

    def __init__(self, cluster: Cluster, node: str) -> None:
        self._lab, self._node = cluster.lab, node
        self._lab.run(
            node, ["sh", "-c", "grep -q '^\\[console\\]' $0 || cat >> $0", "/etc/quorate/quorate.toml"], input=TABLE
        )
        create = [
            f"{BIN}/quorate",
            "token",
            "create",
            f"test-{node}",
            "--user",
            "root",
            "--scope",
            "configure",
            "--days",
            "1",
        ]
        self._token = until(
            retrying(lambda: self._lab.run(node, create).stdout.strip()), "a token is made", pause=STEP_S
        )
        until(retrying(lambda: self("GET", "/status")), "the console answers", pause=STEP_S)

    def __call__(self, method: str, path: str, body: Any = None, **headers: str) -> Any:
        all_headers = {
            "Authorization": f"Bearer {self._token}",
            **{name.replace("_", "-"): value for name, value in headers.items()},
        }
        options = [option for name, value in all_headers.items() for option in ("-H", f"{name}: {value}")]
        options += [] if body is None else ["-d", json.dumps(body)]
        command = ["curl", "-sS", "--fail-with-body", "-X", method, *options, f"http://127.0.0.1:7480/api/v1{path}"]
        return json.loads(self._lab.run(self._node, command, timeout=150).stdout)


@pytest.fixture(scope="module")
def cluster() -> Cluster:
    return Cluster("heartbeat")


def await_status(api: Api, is_expected: Callable[[Any], bool]) -> Any:
    """Return the console's status once it is the expected one. It follows the manager's with a delay."""
    return until(
        lambda: is_expected(status := api("GET", "/status")) and status, lambda: api("GET", "/status"), pause=STEP_S
    )


def places(status: dict[str, Any], resource: str) -> set[str]:
    return {place["node"] for entry in status["resources"] for place in entry["places"] if entry["id"] == resource}


def test_a_lost_node_gives_an_incident_with_fencing_and_recovery(cluster: Cluster) -> None:
    victim = cluster.settle()
    other = next(node for node in NODES if node != victim)
    api = Api(cluster, other)
    before = await_status(api, lambda status: status["verdict"]["code"] in ("cluster.well", "verdict.failover-unknown"))
    group = next(
        entry["id"]
        for entry in before["resources"]
        if "address" in str(entry) and not entry["agent"].startswith("stonith")
    )
    assert places(before, group) == {victim}
    cluster.lab.power_off(victim)

    def is_over() -> bool:
        status = api("GET", "/status")
        ended_incidents = [entry for entry in status["incidents"] if entry["nodes"] == [victim] and entry["ended_at"]]
        return bool(ended_incidents) and bool(places(status, group) - {victim})

    until(retrying(is_over), "the takeover is over", pause=STEP_S)
    incidents = api("GET", "/incidents")
    incident = next(entry for entry in incidents if entry["nodes"] == [victim])
    timeline = api("GET", f"/incidents/{incident['id']}")
    kinds = [mark["kind"] for mark in timeline["marks"]]
    assert kinds.index("fencing") < kinds.index("fenced") < kinds.index("start"), timeline
    assert {bar["node"] for bar in timeline["bars"]} >= {victim}, timeline
    fencing = api("GET", "/fencing")
    assert (fencing[0]["target"], fencing[0]["state"]) == (victim, "success")
    why = api("GET", f"/resources/{group}/why")
    assert {entry["node"] for entry in why["nodes"]} == set(NODES)


def test_standby_is_previewed_and_then_executed(cluster: Cluster) -> None:
    for node in NODES:
        if not cluster.lab.is_on(node):
            cluster.lab.power_on(node)
    serving = cluster.settle()
    api = Api(cluster, serving)
    effects = api("POST", f"/nodes/{serving}/standby?dry_run=true")
    assert any(action["text"].startswith("Move address") for action in effects["actions"]) and effects["stopped_s"]
    result = api("POST", f"/nodes/{serving}/standby?wait=120s", if_match=f'"{effects["etag"]}"')
    assert result["is_idle"], result
    assert not any(serving in nodes for nodes in cluster.stack.running_resources(cluster.lab, serving).values())
    await_status(api, lambda status: not any(serving in places(status, entry["id"]) for entry in status["resources"]))
    api("POST", f"/nodes/{serving}/standby?wait=120s", {"on": False})
