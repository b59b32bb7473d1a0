"""Trouble on a machine costs no node: its loops touch no disk, and its processes outlast shortages and the supervisor."""

from __future__ import annotations

import contextlib
import dataclasses
import re
import resource
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.base.process_stat import read_stat
from quorate.host.services.processes import children
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from tests.waiting import PATIENCE_SECONDS, make_punctual, until

from .live import SHORT_TOKEN_MS, LiveLab, plan_web_cluster, start_cluster
from .settling import wait_until_idle

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2")
SETTINGS = "/etc/quorate/quorate.toml"
IN_MEMORY = re.compile(r"/((run|proc|sys|dev)(/.*)?)?")
PATH_ARGUMENT = re.compile(r'^\w+\((?:AT_FDCWD<[^>]*>, )?(?:"|\d+<)(/[^">]*)', re.MULTILINE)


@pytest.fixture
def lab() -> LiveLab:
    stack = QuorateStack()
    plan = plan_web_cluster(stack, NODES, token_ms=SHORT_TOKEN_MS)
    text, mode = plan.files[SETTINGS]
    files = {**plan.files, SETTINGS: (f'log_file = "/var/log/boot-0.log"\n{text}', mode)}
    lab = start_cluster(dataclasses.replace(plan, files=files))
    stack.configure(lab, "n1", web_group_configuration(NODES))
    lab.client_start(VIRTUAL_IP, every_ms=100)
    stack.wait_until_running(lab, "n1", ["power", *WEB_RESOURCES])
    wait_until_idle(stack, lab)
    return lab


def active_and_standby(lab: LiveLab) -> tuple[str, str]:
    return NODES if lab.await_answer(boottime_ns(), PATIENCE_SECONDS).answer == "n1" else ("n2", "n1")


def daemons(lab: LiveLab, node: str) -> dict[str, int]:
    """Return the PIDs of the supervisor and its children, by name."""
    manager = read_stat(lab.pids(node, "quorated")[0])
    assert manager is not None
    return {stat.name: pid for pid in (manager.parent_pid, *children(manager.parent_pid)) if (stat := read_stat(pid))}


@contextlib.contextmanager
def trace_files(pid: int, output: Path) -> Iterator[None]:
    """Record which files the main thread of a process uses."""
    calls = "trace=%file,read,write,pread64,pwrite64,fsync,fdatasync"
    with subprocess.Popen(["strace", "-qy", "-s0", "-e", calls, "-o", str(output), "-p", str(pid)]) as tracer:
        try:
            make_punctual(tracer.pid)  # The engine sends no heartbeat while it waits for its tracer.
            until(lambda: f"TracerPid:\t{tracer.pid}\n" in Path(f"/proc/{pid}/status").read_text())
            yield
        finally:
            tracer.terminate()


@pytest.mark.skipif(not shutil.which("strace"), reason="needs strace: apt-get install strace")
def test_no_event_loop_touches_a_disk_during_a_failover(lab: LiveLab, tmp_path: Path) -> None:
    active, standby = active_and_standby(lab)
    pids, names = daemons(lab, standby), ("quorate", "quorated", "quorate-engine")
    with contextlib.ExitStack() as tracers:
        for name in names:
            tracers.enter_context(trace_files(pids[name], tmp_path / name))
        lab.run(standby, ["crm_attribute", "--type", "crm_config", "--name", "batch-limit", "--update", "10"])
        lab.power_off(active)
        lab.await_answer(boottime_ns(), PATIENCE_SECONDS, [standby])
        lab.run(standby, ["crm_resource", "--refresh"])
        lab.run(standby, ["crm_mon", "-1"])
    uses = {(name, path) for name in names for path in PATH_ARGUMENT.findall((tmp_path / name).read_text())}
    assert {name for name, _ in uses} == set(names)
    assert not "\n".join(sorted(f"{name} {path}" for name, path in uses if not IN_MEMORY.fullmatch(path)))


@pytest.mark.soak
def test_monitors_and_a_failover_outlast_a_lack_of_descriptors(lab: LiveLab) -> None:
    active, standby = active_and_standby(lab)
    for node in (active, standby):
        pids = daemons(lab, node)
        workers = [*children(pids["quorate-schedul"]), *children(pids["quorate-tools"])]
        limits = {pid: resource.prlimit(pid, resource.RLIMIT_NOFILE) for pid in (*pids.values(), *workers)}
        for pid, (_, hard_limit) in limits.items():
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, hard_limit))
        if node == standby:
            lab.power_off(active)
        lab.run(node, ["timeout", "1", "crm_mon", "-1"], check=False)
        time.sleep(11)  # This is how long the shortage lasts.
        log = QuorateStack().logs(lab, node)
        assert not re.search("Traceback|internal-error|part-disabled|child-ended", log), log[-5000:]
        for pid, limit in limits.items():
            resource.prlimit(pid, resource.RLIMIT_NOFILE, limit)
        lab.await_answer(boottime_ns(), PATIENCE_SECONDS, [node])
        assert daemons(lab, node) == pids
        assert "Failed Resource" not in lab.run(node, ["crm_mon", "-1"]).stdout


@pytest.mark.soak
def test_a_node_is_reloaded_and_stopped_after_its_supervisor_was_killed(lab: LiveLab) -> None:
    active, standby = active_and_standby(lab)
    managers = lab.pids(active, "quorated")
    lab.run(active, ["sh", "-c", "kill -9 $(cat /run/quorate/supervisor.lock)"])
    lab.run(active, ["sh", "-c", "setsid quorate run </dev/null >>/var/log/boot-0.log 2>&1 &"])
    until(lambda: "processes-adopted" in QuorateStack().logs(lab, active))
    assert lab.pids(active, "quorated") == managers
    lab.run(active, ["quorate", "reload"], timeout=PATIENCE_SECONDS)
    assert lab.pids(active, "quorated") != managers and active_and_standby(lab) == (active, standby)
    lab.run(active, ["sh", "-c", "kill -9 $(cat /run/quorate/supervisor.lock); quorate stop --force"])
    lab.await_answer(boottime_ns(), PATIENCE_SECONDS, [standby])
    until(lambda: not lab.pids(active, "quorate.host.engine"))
    assert [event for event in lab.events() if event["event"] == "switch-order"] == []
