"""Test that a service that dies on a healthy node is noticed at once and restarted in place.

The cluster has one node and the distribution's agents. The monitor intervals are too long for any test to wait for.
"""

from __future__ import annotations

import shutil

import pytest

from quorate.lab.stacks import QuorateStack
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying, start_cluster

pytestmark = pytest.mark.namespaces

NODE = "n1"
NGINX = """\
worker_processes 2; pid /run/nginx.pid; error_log /var/log/nginx-errors; user www-data;
events { worker_connections 64; }
http { access_log off; server { listen 8088; location / { return 200 ok; } } }
"""
CONFIGURATION = """\
property stonith-enabled=false no-quorum-policy=ignore
primitive web ocf:heartbeat:nginx params configfile=/etc/nginx/tried.conf op monitor interval=1h timeout=30s
primitive address ocf:heartbeat:IPaddr2 params ip=10.77.0.99 cidr_netmask=24 op monitor interval=1h timeout=30s
"""
MOUNT = """\
primitive data ocf:heartbeat:Filesystem params device=/srv directory=/run/tried fstype=none options=bind op monitor interval=1h timeout=40s
"""
HAS_MOUNT = shutil.which("modprobe") is not None  # without it the agent does nothing


@pytest.fixture(scope="module")
def lab() -> LiveLab:
    stack = QuorateStack()
    if shutil.which("nginx") is None:
        pytest.skip("nginx is not installed")
    lab = start_cluster(plan_cluster(stack, [NODE]))
    lab.run(
        NODE,
        ["sh", "-c", "mkdir -p /run/tried /var/lib/nginx /var/log/nginx; cat >/etc/nginx/tried.conf"],
        input=NGINX,
    )
    lab.run(NODE, ["crm", "-w", "configure", "load", "replace", "-"], input=CONFIGURATION + MOUNT * HAS_MOUNT)
    stack.wait_until_running(lab, NODE, ["web", "address", *["data"] * HAS_MOUNT])
    until(retrying(lambda: is_watched(lab)), "the end of the time in which a start settles")
    return lab


def is_watched(lab: LiveLab) -> bool:
    """Return whether the manager has a pidfd for the server's main process, which it opens a few seconds after the
    start.
    """
    script = "for pid in $(pgrep -f quorated); do cat /proc/$pid/fdinfo/* 2>/dev/null; done"
    return f"Pid:\t{server(lab)}" in lab.run(NODE, ["sh", "-c", script], check=False).stdout.splitlines()


def server(lab: LiveLab) -> str:
    """Return the PID of the server's main process."""
    return lab.run(NODE, ["cat", "/run/nginx.pid"], check=False).stdout.strip()


def test_a_killed_server_restarts_although_its_workers_survive(lab: LiveLab) -> None:
    """The workers hold the port, and the agent checks only the main process."""
    first = server(lab)
    lab.run(NODE, ["kill", "-9", first])
    stack = QuorateStack()
    until(retrying(lambda: server(lab) not in ("", first)), "another nginx")
    stack.wait_until_running(lab, NODE, ["web"])
    assert "fail-count-web" in lab.run(NODE, ["cibadmin", "-Q"]).stdout
    assert "INFINITY" not in lab.run(NODE, ["crm_failcount", "-G", "-r", "web"]).stdout  # the start did not fail


@pytest.mark.parametrize(
    ("name", "end", "runs"),
    [
        ("address", "ip address delete 10.77.0.99/24 dev eth0", "ip address show | grep 10.77.0.99/24"),
        pytest.param(
            "data",
            "umount /run/tried",
            "grep ' /run/tried ' /proc/mounts",
            marks=pytest.mark.skipif(not HAS_MOUNT, reason="modprobe is not installed"),
        ),
    ],
)
def test_a_manually_removed_address_or_mount_is_restored(lab: LiveLab, name: str, end: str, runs: str) -> None:
    lab.run(NODE, ["sh", "-c", end])
    until(retrying(lambda: f"fail-count-{name}" in lab.run(NODE, ["cibadmin", "-Q"]).stdout), f"a failure of {name}")
    until(retrying(lambda: lab.run(NODE, ["sh", "-c", runs], check=False).returncode == 0), f"{name} running again")
    assert "INFINITY" not in lab.run(NODE, ["crm_failcount", "-G", "-r", name]).stdout  # the start did not fail
