"""Test that a service that dies on a healthy node is noticed at once and restarted in place.

The cluster has one node and the distribution's agents. The monitor intervals are too long for any test to wait for.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator

import pytest

from quorate.lab import Laboratory
from quorate.lab.stacks import QuorateStack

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
def lab() -> Iterator[Laboratory]:
    stack = QuorateStack()
    if problem := stack.missing_prerequisite():
        pytest.skip(problem)
    if shutil.which("nginx") is None:
        pytest.skip("nginx is not installed")
    with Laboratory(stack.plan([NODE])) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        lab.run(
            NODE,
            ["sh", "-c", "mkdir -p /run/tried /var/lib/nginx /var/log/nginx; cat >/etc/nginx/tried.conf"],
            input=NGINX,
        )
        lab.run(NODE, ["crm", "-w", "configure", "load", "replace", "-"], input=CONFIGURATION + MOUNT * HAS_MOUNT)
        stack.wait_until_running(lab, NODE, ["web", "address", *["data"] * HAS_MOUNT])
        stack.wait_until("the end of the time in which a start settles", lambda: is_watched(lab), timeout=60)
        yield lab


def is_watched(lab: Laboratory) -> bool:
    """Return whether the manager has a pidfd for the server's main process, which it opens a few seconds after the
    start.
    """
    script = "for pid in $(pgrep -f quorated); do cat /proc/$pid/fdinfo/* 2>/dev/null; done"
    return f"Pid:\t{server(lab)}" in lab.run(NODE, ["sh", "-c", script], check=False).stdout.splitlines()


def server(lab: Laboratory) -> str:
    """Return the PID of the server's main process."""
    return lab.run(NODE, ["cat", "/run/nginx.pid"], check=False).stdout.strip()


def test_a_killed_server_restarts_although_its_workers_survive(lab: Laboratory) -> None:
    """The workers hold the port, and the agent checks only the main process."""
    first = server(lab)
    lab.run(NODE, ["kill", "-9", first])
    stack = QuorateStack()
    stack.wait_until("another nginx", lambda: server(lab) not in ("", first))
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
def test_a_manually_removed_address_or_mount_is_restored(lab: Laboratory, name: str, end: str, runs: str) -> None:
    lab.run(NODE, ["sh", "-c", end])
    stack = QuorateStack()
    stack.wait_until(f"a failure of {name}", lambda: f"fail-count-{name}" in lab.run(NODE, ["cibadmin", "-Q"]).stdout)
    stack.wait_until(f"{name} running again", lambda: lab.run(NODE, ["sh", "-c", runs], check=False).returncode == 0)
    assert "INFINITY" not in lab.run(NODE, ["crm_failcount", "-G", "-r", name]).stdout  # the start did not fail
