"""Run a promotable service in a bundle as in docs/recipes/bundles.md, and kill the service, its container and its host.

`make soak ONLY=bundles` runs the same tests with real podman and an image that contains the Debian package.
"""

from __future__ import annotations

import pytest

from quorate.lab.stacks import VIRTUAL_IP
from tests.machines.installation.guide import DOCS, put
from tests.machines.podman import IMAGE
from tests.machines.transcript import find_missing_line, read_transcript
from tests.waiting import until

from .bundle_cluster import MEMBERS, BundleCluster
from .live import retrying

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
def cluster() -> BundleCluster:
    cluster = BundleCluster()
    cluster.configure("")
    for node in MEMBERS:
        cluster.lab.run(node, ["sh", "-ec", DIRECTORIES.script])
    cluster.run("sh", "-ec", put(CONFIGURATION.script, VALUES))
    return cluster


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

    until(retrying(serves), "one instance is promoted, and has the address", seconds=300)
    return instances[0]


def begun(cluster: BundleCluster, machine: str, container: str) -> str:
    """Return the start time of the container's PID 1, which changes when the container restarts."""
    return cluster.inside(machine, container, "cut -d' ' -f22 /proc/1/stat")


def test_the_container_has_its_own_key_and_log(cluster: BundleCluster) -> None:
    machine, container = promoted(cluster, 2)
    node = container.replace("-podman", "")
    assert cluster.inside(machine, container, f"cat {STATE}").strip() in ("Promoted", "master")
    assert cluster.inside(
        machine, container, "ls -A /etc/quorate 2>/dev/null; cut -d' ' -f1,2 /run/quorate-bundle.key | tail -1"
    ) == (f"remote {node}\n")
    assert f"{node} remote notice remote-session" in cluster.lab.read(
        machine, f"/var/log/quorate/bundles/{node}/quorate-remote.log"
    )
    assert 'value="10"' in cluster.run("attrd_updater", "-Q", "-n", "master-app", "-N", machine)  # stored for the host
    assert find_missing_line(STATUS.output, cluster.run("sh", "-ec", STATUS.script)) is None


def test_a_service_that_dies_is_started_again_in_the_same_container(cluster: BundleCluster) -> None:
    machine, container = promoted(cluster, 2)
    before = begun(cluster, machine, container)
    cluster.inside(machine, container, f"rm {STATE}")
    until(retrying(lambda: cluster.inside(machine, container, f"cat {STATE}")), "it runs again", seconds=300)
    promoted(cluster, 2)
    assert begun(cluster, machine, container) == before


def test_a_container_that_dies_comes_back_with_its_service(cluster: BundleCluster) -> None:
    machine, container = promoted(cluster, 2)
    before = begun(cluster, machine, container)
    cluster.lab.run(machine, ["podman", "kill", container])
    until(retrying(lambda: begun(cluster, machine, container) != before), "there is a new one", seconds=300)
    until(
        retrying(lambda: cluster.inside(machine, container, f"cat {STATE}")), "a new one runs the service", seconds=300
    )
    promoted(cluster, 2)
    assert all(map(cluster.lab.is_on, MEMBERS))


def test_when_its_machine_dies_the_other_instance_is_promoted(cluster: BundleCluster) -> None:
    machine, _ = promoted(cluster, 2)
    ((other, (container, _)),) = [replica for replica in cluster.replicas("box").items() if replica[0] != machine]
    before = begun(cluster, other, container)
    cluster.lab.power_off(machine)
    assert promoted(cluster, 1) == (other, container)
    assert begun(cluster, other, container) == before
