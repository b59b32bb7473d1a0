"""Run a promotable service in a bundle as in docs/recipes/bundles.md, and kill the service, its container and its host.

`make bundles-podman` runs the same tests with real podman and an image that contains the Debian package.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import pytest

from quorate.lab import LaboratoryError
from quorate.lab.stacks import VIRTUAL_IP, StackError
from tests.machines.installation.guide import DOCS, put
from tests.machines.podman import IMAGE
from tests.machines.transcript import find_missing_line, read_transcript

from .bundle_cluster import MEMBERS, BundleCluster

pytestmark = pytest.mark.namespaces

STATE = "/run/app.state"
DIRECTORIES, CONFIGURATION, STATUS = read_transcript((DOCS / "recipes/bundles.md").read_text())
# Shorter monitor intervals keep the tests quick.
VALUES = {
    "localhost/app": IMAGE,
    "10.0.0.101": VIRTUAL_IP,
    "interval=10s": "interval=2s",
    "interval=11s": "interval=3s",
}


@pytest.fixture(scope="module")
def cluster() -> Iterator[BundleCluster]:
    cluster = BundleCluster()
    with contextlib.closing(cluster.lab):
        cluster.configure("")
        for node in MEMBERS:
            cluster.lab.run(node, ["sh", "-ec", DIRECTORIES.script])
        cluster.run("sh", "-ec", put(CONFIGURATION.script, VALUES))
        yield cluster


@contextlib.contextmanager
def judged(cluster: BundleCluster) -> Iterator[tuple[str, str]]:
    """Wait for both replicas, and yield the promoted one's host and container. Afterwards check for duplicate IPs."""
    try:
        yield promoted(cluster, 2)
        assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []
    except (AssertionError, LaboratoryError, StackError) as error:
        raise AssertionError(f"{error}\n{cluster.run('crm_mon', '-1rR')}\n{cluster.story()}") from error


def promoted(cluster: BundleCluster, replicas: int) -> tuple[str, str]:
    instances: list[tuple[str, str]] = []

    def serves() -> bool:
        cluster.run("crm_resource", "--wait", "--timeout", "10s")
        placement = cluster.replicas("box")
        instances[:] = [
            (machine, container) for machine, (container, role) in placement.items() if role in ("Promoted", "Master")
        ]
        return (
            len(placement) == replicas
            and len(instances) == 1
            and cluster.stack.running_resources(cluster.lab, cluster.viewer)["app-vip"] == {instances[0][0]}
        )

    cluster.until("one instance is promoted, and has the address", serves)
    return instances[0]


def begun(cluster: BundleCluster, machine: str, container: str) -> str:
    """Return the start time of the container's PID 1, which changes when the container restarts."""
    return cluster.inside(machine, container, "cut -d' ' -f22 /proc/1/stat")


def test_the_container_has_its_own_key_and_log(cluster: BundleCluster) -> None:
    with judged(cluster) as (machine, container):
        node = container.replace("-podman", "")
        assert cluster.inside(machine, container, f"cat {STATE}").strip() in ("Promoted", "master")
        assert cluster.inside(
            machine, container, "ls -A /etc/quorate 2>/dev/null; cut -d' ' -f1,2 /run/quorate-bundle.key | tail -1"
        ) == (f"remote {node}\n")
        assert f"{node} remote notice remote-session" in cluster.lab.read(
            machine, f"/var/log/quorate/bundles/{node}/quorate-remote.log"
        )
        assert 'value="10"' in cluster.run(
            "attrd_updater", "-Q", "-n", "master-app", "-N", machine
        )  # stored for the host
        assert find_missing_line(STATUS.output, cluster.run("sh", "-ec", STATUS.script)) is None


def test_a_service_that_dies_is_started_again_in_the_same_container(cluster: BundleCluster) -> None:
    with judged(cluster) as (machine, container):
        before = begun(cluster, machine, container)
        cluster.inside(machine, container, f"rm {STATE}")
        cluster.until("it runs again", lambda: cluster.inside(machine, container, f"cat {STATE}"))
        promoted(cluster, 2)
        assert begun(cluster, machine, container) == before


def test_a_container_that_dies_comes_back_with_its_service(cluster: BundleCluster) -> None:
    with judged(cluster) as (machine, container):
        before = begun(cluster, machine, container)
        cluster.lab.run(machine, ["podman", "kill", container])
        cluster.until("there is a new one", lambda: begun(cluster, machine, container) != before)
        cluster.until("a new one runs the service", lambda: cluster.inside(machine, container, f"cat {STATE}"))
        promoted(cluster, 2)
        assert all(map(cluster.lab.is_on, MEMBERS))


def test_when_its_machine_dies_the_other_instance_is_promoted(cluster: BundleCluster) -> None:
    with judged(cluster) as (machine, _):
        ((other, (container, _)),) = [replica for replica in cluster.replicas("box").items() if replica[0] != machine]
        before = begun(cluster, other, container)
        cluster.lab.power_off(machine)
        assert promoted(cluster, 1) == (other, container)
        assert begun(cluster, other, container) == before
