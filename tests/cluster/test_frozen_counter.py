"""A node whose state disk is frozen or read-only stays while its peer reboots, and fences it when it is lost."""

from __future__ import annotations

import contextlib
import dataclasses
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.lab import kernel
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from tests.machines.parity.disks import Disk
from tests.waiting import PATIENCE_SECONDS, until

from .live import SHORT_TOKEN_MS, LiveLab, plan_web_cluster

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]

NODES = ("n1", "n2")


@pytest.fixture
def disk() -> Iterator[Disk]:
    kernel.unshare(kernel.CLONE_NEWNS)
    kernel.mount("none", "/", flags=kernel.MS_REC | kernel.MS_PRIVATE)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as top, contextlib.closing(Disk(Path(top, "state"))) as disk:
        yield disk


@pytest.mark.parametrize(
    ("node", "peer", "trouble"), [("n1", "n2", "frozen"), ("n2", "n1", "frozen"), ("n1", "n2", "read-only")]
)
def test_a_node_without_a_disk_outlasts_the_reboot_of_its_peer(disk: Disk, node: str, peer: str, trouble: str) -> None:
    stack = QuorateStack()
    plan = plan_web_cluster(stack, NODES, token_ms=SHORT_TOKEN_MS)
    mount = f"mkdir -p /var/lib/quorate; [ {{node}} != {node} ] || mount --bind {disk.path} /var/lib/quorate"
    boot = (("sh", "-ec", f'{mount}; exec "$@"', "-", *plan.boot[0]), *plan.boot[1:])
    plan = dataclasses.replace(plan, boot=boot, keep_paths=(*plan.keep_paths, str(disk.path)))
    lab = LiveLab(plan)
    with contextlib.ExitStack() as freeze:
        lab.power_on()
        stack.wait_until_online(lab)
        stack.configure(lab, node, web_group_configuration(NODES))
        lab.client_start(VIRTUAL_IP, every_ms=100)
        stack.wait_until_running(lab, node, ["power", *WEB_RESOURCES])
        counter_file = disk.path / "engine-counter"
        stored_limit = int(counter_file.read_text())
        if trouble == "frozen":
            freeze.enter_context(disk.freeze())
        else:
            disk.make_read_only()
        for _ in range(2):
            lab.power_off(peer)
            until(lambda: f"OFFLINE: [ {peer} ]" in lab.run(node, ["crm_mon", "-1"]).stdout)
            lab.await_answer(kernel.boottime_ns(), PATIENCE_SECONDS, [node])
            lab.power_on(peer)
            stack.wait_until_online(lab)
        assert int(counter_file.read_text()) == stored_limit
        assert {event["plug"] for event in lab.events() if event["event"] == "switch-order"} == {peer}
        assert lab.overlapping_holdings(VIRTUAL_IP) == []
        freeze.close()
        if trouble == "frozen":
            until(lambda: int(counter_file.read_text()) > stored_limit)
