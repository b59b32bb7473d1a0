"""What must wait for a fencing, and what need not, with real daemons and agents."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from .daily_cluster import Daily, told

pytestmark = pytest.mark.namespaces

# The file /etc/svc-stray stands for an instance that the machine has started by itself, and that does not answer.
SCRIPT = """\
#!/bin/sh
[ ! -e /etc/svc-stray ] || { [ "$1" = status ] && exit 4; exit 1; }
case $1 in start) touch /run/svc;; stop) rm -f /run/svc;; status) [ -e /run/svc ] || exit 3;; esac
"""
SERVICE = """\
primitive svc lsb:svc op monitor interval=10s
location svc-home svc 10: n2
"""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Daily]:
    daily = Daily()
    with daily.lab:
        yield daily


def has_file(cluster: Daily, node: str, path: str) -> bool:
    return cluster.lab.run(node, ["test", "-e", path], check=False).returncode == 0


def test_a_node_in_doubt_is_fenced_before_the_service_starts_elsewhere(cluster: Daily) -> None:
    with told(cluster):
        for node in cluster.nodes:
            cluster.run("sh", "-c", "cat >/etc/init.d/svc; chmod 755 /etc/init.d/svc", node=node, stdin=SCRIPT)
        cluster.begin(SERVICE)
        cluster.viewer = "n2"
        cluster.until("svc runs on n2", lambda: has_file(cluster, "n2", "/run/svc"))
        cluster.stop("n1")
        cluster.run("touch", "/etc/svc-stray", node="n1")
        cluster.lab.power_off("n1")
        cluster.lab.power_on("n1")
        cluster.until("its stop has failed on n1", lambda: "fail-count-svc#stop_0" in cluster.run("cibadmin", "-Q"))
        assert has_file(cluster, "n2", "/run/svc")
        cluster.crm("node", "standby", "n2")
        cluster.until("svc runs on n3", lambda: has_file(cluster, "n3", "/run/svc"))
        assert not cluster.lab.is_on("n1")
        assert cluster.fenced() == ["n1"]
