"""Let Prometheus scrape a live cluster while a node loses power or a manager hangs, and check the dashboards'
queries.
"""

from __future__ import annotations

import json
import signal
import subprocess

import pytest

from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from tests.contract import prometheus
from tests.contract.prometheus import Prometheus
from tests.waiting import until

from .live import SHORT_TOKEN_MS, LiveLab, plan_web_cluster, retrying, start_cluster

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(prometheus.SERVER is None, reason=prometheus.MISSING),
]

NODES = ("n1", "n2", "n3")
TABLE = '\n[console]\nmetrics_listen = "0.0.0.0:9664"\n'
ONLINE = (
    'count(count(ha_cluster_pacemaker_nodes{status="online"} == 1) by (job,node)) by (job) / '
    "count(count(ha_cluster_pacemaker_nodes) by (job,node)) by (job)"
)
QUORATE = "count(ha_cluster_corosync_quorate == 1) by (job) / count(ha_cluster_corosync_quorate) by (job)"
FENCED = 'max by (target) (quorate_fencing{state="success"})'
SERVICE = "max by (resource) (quorate_resource_up)"


class Watched:
    def __init__(self, lab: LiveLab, stack: QuorateStack) -> None:
        self.lab = lab
        self.stack = stack
        self.prometheus = Prometheus("http://127.0.0.1:9090", lambda url: lab.run("n1", ["curl", "-sSf", url]).stdout)

    def await_result(self, query: str, expected: dict[str, float]) -> None:
        """Wait until the query returns `expected`, which maps each row's distinguishing labels to its value."""
        results: list[object] = []

        def asked() -> bool:
            results.append(self.prometheus.ask(query, "shop"))
            return results[-1] == expected

        until(retrying(asked), lambda: f"{query}: {results[-1:]}, not {expected}", pause=0.5)


@pytest.fixture(scope="module")
def watched() -> Watched:
    stack = QuorateStack()
    lab = start_cluster(plan_web_cluster(stack, NODES, token_ms=SHORT_TOKEN_MS))
    stack.configure(lab, "n1", web_group_configuration(NODES))
    for node in NODES:
        lab.run(node, ["sh", "-c", f"cat >> /etc/quorate/quorate.toml <<'E'{TABLE}E"])
    stack.wait_until_settled(lab, NODES, ["power", *WEB_RESOURCES])
    targets = [f"{lab.plan.address(node, 'net0')}:9664" for node in NODES]
    jobs = {"scrape_configs": [{"job_name": "shop", "static_configs": [{"targets": targets}]}]}
    lab.run("n1", ["sh", "-c", "cat > /tmp/prometheus.yml"], input=json.dumps(prometheus.CONFIGURATION | jobs))
    command = [
        str(prometheus.SERVER),
        "--config.file=/tmp/prometheus.yml",
        "--storage.tsdb.path=/tmp/data",
        "--web.listen-address=127.0.0.1:9090",
    ]
    lab.popen("n1", command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    return Watched(lab, stack)


def test_the_dashboards_follow_a_node_that_loses_its_power(watched: Watched) -> None:
    watched.await_result("sum(up)", {"": 3})
    watched.await_result(ONLINE, {"": 1})
    watched.await_result(QUORATE, {"": 1})
    services = {name: 1.0 for name in watched.prometheus.ask(SERVICE, "shop")}
    assert services
    watched.await_result(SERVICE, services)

    watched.lab.power_off("n3")
    watched.await_result("sum(up)", {"": 2})
    watched.await_result(ONLINE, {"": 2 / 3})
    watched.await_result(FENCED, {"n3": 1})
    watched.await_result(SERVICE, services)  # the services run again
    watched.await_result(QUORATE, {"": 1})

    watched.stack.wait_until_settled(watched.lab, NODES, ["power", *WEB_RESOURCES])
    watched.await_result(ONLINE, {"": 1})
    watched.await_result("sum(up)", {"": 3})


def test_a_hung_manager_is_reported_by_its_own_node(watched: Watched) -> None:
    watched.await_result("sum(quorate_up)", {"": 3})
    watched.lab.expect_fencing("n2")
    assert watched.lab.signal("n2", signal.SIGSTOP, "quorated")
    watched.await_result("sum(quorate_up)", {"": 2})
    watched.stack.wait_until_settled(watched.lab, NODES, ["power", *WEB_RESOURCES])
    watched.await_result("sum(quorate_up)", {"": 3})
