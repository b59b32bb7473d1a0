"""Tests, with real processes, of how a node notices that its services have exited."""

from __future__ import annotations

import asyncio
import os
import re
import resource
import signal
import socket
import struct
import subprocess
from pathlib import Path

import pytest

from quorate.base import pidfds
from quorate.host.services import lifecycle
from quorate.host.services.exit_status import is_crash, read_wait_status
from quorate.host.services.processes import read_process
from quorate.host.services.watching import KernelWatch, removed_addresses
from tests.waiting import async_until

from .conftest import AgentRig, agent
from .watching_helpers import ALONE, Node, on_node

# The main process starts a child and restarts it when it exits, as `mysqld_safe` does.
SUPERVISED = """case $1 in
start) setsid sh -c 'echo $$ >above; while :; do sleep 600 & echo $! >below; wait; done' & until test -s below; do sleep 0.01; done;;
esac"""


@pytest.fixture(autouse=True)
def settled_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lifecycle, "SETTLE_DELAY_S", 0.05)


def test_the_exit_of_a_main_process_is_reported(rig: AgentRig) -> None:
    rig.ocf(ALONE)

    async def act(node: Node) -> None:
        await node.starts()
        node.kill("above")
        news = (await async_until(lambda: node.news))[0]
        assert (news.subject_kind, news.name, news.is_supervised) == ("service", "r", False)

    on_node(rig, act)


def test_the_exit_of_a_supervised_child_is_marked_as_supervised(rig: AgentRig) -> None:
    rig.ocf(SUPERVISED)

    async def act(node: Node) -> None:
        await node.starts()
        former = (rig.root / "below").read_text()
        node.kill("below")
        assert (await async_until(lambda: node.news))[0].is_supervised
        await async_until(lambda: (rig.root / "below").read_text() not in ("", former))
        node.news.clear()
        # After this monitor the new child is watched.
        assert (await node.does(agent("monitor", interval_ms=1000))).rc == 0
        node.kill("below")
        assert (await async_until(lambda: node.news))[0].is_supervised

    on_node(rig, act)


@pytest.mark.parametrize(("number", "has_crashed"), [(signal.SIGKILL, True), (signal.SIGTERM, False)])
def test_the_event_says_whether_the_process_crashed(rig: AgentRig, number: int, has_crashed: bool) -> None:
    """The parent never reaps its child, so that every kernel reveals the exit status."""
    rig.ocf(
        "case $1 in start) setsid sh -c 'sleep 600 & echo $! >below; exec sleep 600' & "
        "until grep -qx sleep /proc/$!/comm; do :; done;; esac"
    )

    async def act(node: Node) -> None:
        await node.starts()
        os.kill(int((rig.root / "below").read_text()), number)
        news = (await async_until(lambda: node.news))[0]
        assert (news.has_crashed, news.was_stopped) == (has_crashed, not has_crashed)

    on_node(rig, act)


@pytest.mark.parametrize(
    ("script", "has_crashed"),
    [
        ("exit 0", False),
        ("exit 1", True),
        ("exit 143", False),
        ("exit 137", True),
        ("kill -HUP $$", False),
        ("kill -KILL $$", True),
    ],
)
def test_the_exit_status_is_read_before_and_after_the_process_is_reaped(script: str, has_crashed: bool) -> None:
    with subprocess.Popen(
        ["env", "--default-signal", "sh", "-c", f"read line; {script}"], stdin=subprocess.PIPE
    ) as child:
        result, pidfd = read_process(child.pid), pidfds.open_process(child.pid)
        assert result is not None and child.stdin is not None
        child.stdin.close()
        os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
        status = read_wait_status(result[0], pidfd)
    reaped = read_wait_status(result[0], pidfd)
    os.close(pidfd)
    assert is_crash(status) == has_crashed and not is_crash(None)
    kernel = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
    assert reaped == status or (reaped is None and kernel < (6, 15))


@pytest.mark.parametrize("restarts", [True, False])
def test_a_failed_monitor_says_whether_a_supervisor_has_a_new_child(rig: AgentRig, restarts: bool) -> None:
    script = SUPERVISED if restarts else SUPERVISED.replace("wait; done", "wait; kill -STOP $$; done")
    rig.ocf(script.replace("esac", "monitor) exit $OCF_RESKEY_rc;; esac"))

    async def act(node: Node) -> None:
        async def is_recovering(rc: int) -> bool:
            return (await node.does(agent("monitor", interval_ms=1000, parameters={"rc": str(rc)}))).is_recovering

        await node.starts()
        assert not await is_recovering(7)
        former = (rig.root / "below").read_text()
        node.kill("below")
        await async_until(lambda: node.news and (not restarts or (rig.root / "below").read_text() not in ("", former)))
        assert await is_recovering(7) == restarts
        assert not await is_recovering(0)
        assert not await is_recovering(7)  # the recovery is over, so this is another failure

    on_node(rig, act)


def test_a_main_process_that_executes_another_program_is_listed_once(
    rig: AgentRig, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lifecycle, "SETTLE_DELAY_S", 0)
    os.mkfifo(rig.root / "go")
    rig.ocf("case $1 in start) (read line <go; exec sleep 600) >/dev/null 2>&1 & echo $! >above;; esac")

    async def act(node: Node) -> None:
        await node.starts()
        pid = int((rig.root / "above").read_text())
        (rig.root / "go").write_text("\n")
        await async_until(lambda: os.readlink(f"/proc/{pid}/exe").endswith("sleep"))
        rig.ocf("exit 0")
        for operation in ("monitor", "start"):
            assert (await node.does(agent(operation))).rc == 0
            assert node.runner.services.main_pids("r") == (pid,)
        node.kill("above")

    on_node(rig, act)


def test_a_service_with_very_many_main_processes_does_not_exhaust_descriptors(rig: AgentRig) -> None:
    rig.ocf(
        "case $1 in start) setsid sleep 600 & echo $! >above; sleep 0.05; for i in $(seq 100); do sleep 600 & done;; esac"
    )

    async def act(node: Node) -> None:
        before = len(os.listdir("/proc/self/fd"))
        await node.starts()
        assert len(node.runner.services.main_pids("r")) == 101
        try:
            assert len(os.listdir("/proc/self/fd")) < before + 50
            node.kill("above")
            await async_until(lambda: node.news)
        finally:
            for pid in node.runner.services.main_pids("r"):
                os.kill(pid, signal.SIGKILL)

    on_node(rig, act)


def test_many_services_leave_descriptors_for_their_agents(rig: AgentRig) -> None:
    rig.ocf("case $1 in start) for i in $(seq 16); do sleep 600 & done;; esac")
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)

    async def act(node: Node) -> None:
        resource.setrlimit(resource.RLIMIT_NOFILE, (len(os.listdir("/proc/self/fd")) + 80, limits[1]))
        for name in "abcde":
            assert (await node.does(agent("start", resource=name))).rc == 0
            await async_until(lambda: not node.runner.services._settling_services)
        monitored = await node.does(agent(resource="e", interval_ms=1000, timeout_ms=10_000))
        assert (monitored.rc, monitored.is_polled) == (0, True)

    try:
        on_node(rig, act)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def test_a_stop_causes_no_exit_event(rig: AgentRig) -> None:
    rig.ocf(f"{ALONE.removesuffix('esac')} stop) kill -9 $(cat above);; esac")

    async def act(node: Node) -> None:
        await node.starts()
        assert (await node.does(agent("stop"))).rc == 0
        await asyncio.sleep(0)
        assert node.news == [] and not node.runner.services.is_watched("r")

    on_node(rig, act)


def test_the_next_manager_notices_the_exit_too(rig: AgentRig) -> None:
    rig.ocf(ALONE)

    async def act(node: Node) -> None:
        await node.starts()
        node.runner.close()
        after = Node(rig)
        after.kill("above")
        assert await async_until(lambda: after.news)
        after.runner.close()

    async def main() -> None:
        await act(Node(rig))

    asyncio.run(main())


def test_removed_addresses_are_read_from_netlink_messages() -> None:
    def message(kind: int, family: int, address: bytes) -> bytes:
        body = struct.pack("=BBBBI", family, 24, 0, 0, 2) + struct.pack("=HH", 4 + len(address), 1) + address
        return struct.pack("=IHHII", 16 + len(body), kind, 0, 0, 0) + body

    four, six = socket.inet_pton(socket.AF_INET, "10.0.0.5"), socket.inet_pton(socket.AF_INET6, "2001:db8::5")
    data = message(21, socket.AF_INET, four) + message(20, socket.AF_INET, four) + message(21, socket.AF_INET6, six)
    assert removed_addresses(data) == ["10.0.0.5", "2001:db8::5"]
    for length in range(len(data)):  # the kernel never truncates these, but it must not crash the manager
        removed_addresses(data[:length])
    assert removed_addresses(b"\0" * 64) == []


def test_mount_points_are_read_from_mountinfo(tmp_path: Path) -> None:
    from quorate.host.services.watching import _read_mount_points

    table = tmp_path / "mountinfo"
    table.write_bytes(b"36 35 98:0 / /srv/a\\040b rw - ext4 /dev/a rw\n37 35 98:0 / /srv/c rw - ext4 /dev/a rw\n")
    with open(table, "rb") as file:
        assert _read_mount_points(file.fileno()) == {b"/srv/a b", b"/srv/c"}


def test_a_monitor_reports_whether_the_resource_can_only_be_polled(rig: AgentRig) -> None:
    """The resource has no process, but its parameters may name an address or a mount point to watch."""
    rig.ocf("exit 0")
    for value, is_polled in (("nothing", True), ("127.0.0.1/8", False), ("/proc", False), ("/etc/passwd", True)):
        assert rig.exited(agent("monitor", interval_ms=1000, parameters={"it": value})).is_polled == is_polled, value


def test_no_foreign_descriptor_is_closed_after_shutdown(rig: AgentRig) -> None:
    """The manager still writes to disk after the agent runner has closed.

    A service that has just started is also checked once more.
    """
    rig.ocf(ALONE)

    async def act(node: Node) -> None:
        await node.starts()
        node.runner.close()
        opened = [os.open("/dev/null", os.O_RDONLY) for _ in range(20)]
        node.runner.services.on_stop_started("r")
        still = {int(name) for name in os.listdir("/proc/self/fd")}
        assert set(opened) <= still
        for descriptor in opened:
            os.close(descriptor)
        node.kill("above")

    on_node(rig, act)


def test_a_failed_watch_leaks_no_descriptor() -> None:
    class Full:
        closed = False

        def register(self, descriptor: int, events: int) -> None:
            raise OSError(28, "No space left on device")

    async def act() -> None:
        watch = KernelWatch(asyncio.get_running_loop(), *[lambda *_: None] * 3)
        watch._epoll.close()
        watch._epoll = Full()  # type: ignore[assignment]
        me = read_process(os.getpid())
        assert me is not None
        before = os.listdir("/proc/self/fd")
        watch.watch("r", [me[0]])
        assert not watch.is_watched("r")
        assert os.listdir("/proc/self/fd") == before

    asyncio.run(act())
