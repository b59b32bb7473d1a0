"""The console's API on a live cluster while a node fails: what it tells, and an act that is done as it was shown."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest

from quorate.lab.stacks.quorate import BIN

from .web_cluster import NODES, Cluster, explained

pytestmark = pytest.mark.namespaces

TABLE = '\n[console]\nlisten = "127.0.0.1:7480"\n'
STEP_S = 0.3  # the console takes ten requests a second


class Api:
    """As a program on the node sees it, with a token."""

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
        self._token = cluster.stack.wait_until(
            "a token is made", lambda: self._lab.run(node, create).stdout.strip(), interval_s=STEP_S
        )
        cluster.stack.wait_until("the console answers", lambda: self("GET", "/status"), interval_s=STEP_S)

    def __call__(self, method: str, path: str, body: Any = None, **headers: str) -> Any:
        given = {
            "Authorization": f"Bearer {self._token}",
            **{name.replace("_", "-"): value for name, value in headers.items()},
        }
        options = [option for name, value in given.items() for option in ("-H", f"{name}: {value}")]
        options += [] if body is None else ["-d", json.dumps(body)]
        command = ["curl", "-sS", "--fail-with-body", "-X", method, *options, f"http://127.0.0.1:7480/api/v1{path}"]
        return json.loads(self._lab.run(self._node, command, timeout=150).stdout)


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    made = Cluster("heartbeat")
    with made.lab:
        yield made


def places(status: dict[str, Any], resource: str) -> set[str]:
    return {place["node"] for each in status["resources"] for place in each["places"] if each["id"] == resource}


def test_a_lost_node_is_an_incident_with_all_that_followed(cluster: Cluster) -> None:
    victim = cluster.settle()
    other = next(node for node in NODES if node != victim)
    api = Api(cluster, other)
    with explained(cluster):
        before = api("GET", "/status")
        assert before["verdict"]["level"] == "ok", before["verdict"]
        group = next(
            each["id"]
            for each in before["resources"]
            if "address" in str(each) and not each["agent"].startswith("stonith")
        )
        assert places(before, group) == {victim}
        cluster.lab.power_off(victim)

        def is_over() -> bool:
            status = api("GET", "/status")
            found = [each for each in status["incidents"] if each["nodes"] == [victim] and each["ended_at"]]
            return bool(found) and bool(places(status, group) - {victim})

        cluster.stack.wait_until("the takeover is over", is_over, timeout=120, interval_s=STEP_S)
        incidents = api("GET", "/incidents")
        incident = next(each for each in incidents if each["nodes"] == [victim])
        line = api("GET", f"/incidents/{incident['id']}")
        kinds = [mark["kind"] for mark in line["marks"]]
        assert kinds.index("fencing") < kinds.index("fenced") < kinds.index("start"), line
        assert {bar["node"] for bar in line["bars"]} >= {victim}, line
        fencing = api("GET", "/fencing")
        assert (fencing[0]["target"], fencing[0]["state"]) == (victim, "success")
        why = api("GET", f"/resources/{group}/why")
        assert {each["node"] for each in why["nodes"]} == set(NODES)


def test_an_act_on_a_live_cluster(cluster: Cluster) -> None:
    for node in NODES:
        if not cluster.lab.is_on(node):
            cluster.lab.power_on(node)
    serving = cluster.settle()
    api = Api(cluster, serving)
    with explained(cluster):
        effects = api("POST", f"/nodes/{serving}/standby?dry_run=true")
        assert any(action["text"].startswith("Move address") for action in effects["actions"]) and effects["stopped_s"]
        done = api("POST", f"/nodes/{serving}/standby?wait=120s", if_match=f'"{effects["etag"]}"')
        assert done["is_idle"], done
        status = api("GET", "/status")
        assert not any(place["node"] == serving for each in status["resources"] for place in each["places"]), status[
            "resources"
        ]
        api("POST", f"/nodes/{serving}/standby?wait=120s", {"on": False})
