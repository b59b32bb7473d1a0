"""A stop spares what a shared helper runs for another resource, and a runner forgets the services that it has stopped."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Awaitable, Callable

import pytest

from quorate.core import events as ev
from quorate.host.agents import AgentRunner
from quorate.host.services import lifecycle
from tests.containers import find_growing, measure_containers
from tests.waiting import async_until

from .conftest import AgentRig, agent
from .keeper_helpers import is_gone, needs_groups

pytestmark = needs_groups

HELPER = """\
import os, pathlib, signal, subprocess
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
for line in open(os.open("requests", os.O_RDWR)):
    pathlib.Path(line.strip()).write_text(str(subprocess.Popen(["sleep", "600"], start_new_session=True).pid))
"""
AGENT = f"""\
me=$OCF_RESOURCE_INSTANCE
case $1 in
start) sleep 0.03
       if mkfifo requests; then setsid {sys.executable} -IS helper.py </dev/null >/dev/null 2>&1 & echo $! >helper; fi
       echo $me >requests; until test -s $me; do sleep 0.01; done; sleep 0.03;;
stop) test -e lost || kill $(cat $me);;
monitor) exit 7;;
esac"""


def with_runner(rig: AgentRig, steps: Callable[[AgentRunner, Callable[..., Awaitable[int]]], Awaitable[None]]) -> None:
    """Call `steps` with one runner, and a function that runs an action on it and returns the exit code."""

    async def main() -> None:
        events: list[object] = []
        runner = AgentRunner(asyncio.get_running_loop(), events.append, rig.settings)

        async def act(operation: str, resource: str) -> int:
            events.clear()
            runner.perform(agent(operation, key=f"{resource}-{operation}", resource=resource))
            return (await async_until(lambda: [event for event in events if isinstance(event, ev.AgentExited)]))[0].rc

        runner.prepare()
        try:
            await steps(runner, act)
        finally:
            runner.close()

    asyncio.run(main())


def list_living(rig: AgentRig) -> list[str]:
    files = [rig.root / name for name in ("a", "b", "helper")]
    return [file.name for file in files if file.exists() and not is_gone(int(file.read_text()))]


@pytest.fixture(autouse=True)
def programs(rig: AgentRig) -> None:
    rig.program("helper.py", HELPER)
    rig.ocf(AGENT)


@pytest.mark.parametrize("is_lost", [False, True])
def test_a_stop_ends_only_its_own_job(rig: AgentRig, is_lost: bool) -> None:
    async def steps(_, act) -> None:
        assert [await act("start", "a"), await act("start", "b"), await act("stop", "a")] == [0, 0, 0]
        assert await act("monitor", "a") == 7

    if is_lost:
        (rig.root / "lost").touch()
    with_runner(rig, steps)
    assert list_living(rig) == ["b", "helper"]


def test_the_other_job_is_spared_after_a_restart_of_the_manager(rig: AgentRig) -> None:
    for operation, resource in (("start", "a"), ("start", "b"), ("stop", "a")):
        assert rig.exited(agent(operation, resource=resource)).rc == 0
    assert list_living(rig) == ["b", "helper"]


@pytest.mark.parametrize(("value", "probe_rc", "living"), [("true", 1, []), ("false", 7, ["a", "helper"])])
@pytest.mark.parametrize("is_probed", [False, True])
def test_a_meta_attribute_turns_the_killing_off(rig: AgentRig, is_probed, value, probe_rc, living) -> None:
    (rig.root / "lost").touch()
    options = {"resource": "a", "meta": {"kill_leftovers": value}}
    assert rig.exited(agent("start", resource="a")).rc == 0
    if is_probed:
        assert rig.exited(agent("monitor", **options)).rc == probe_rc
    assert rig.exited(agent("stop", **options)).rc == 0
    assert list_living(rig) == living


def test_no_table_of_the_runner_keeps_growing(rig: AgentRig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lifecycle, "SETTLE_DELAY_S", 0)
    rig.ocf("case $1 in start) setsid sleep 600 </dev/null >/dev/null 2>&1 & ;; esac")
    samples = []

    async def steps(runner, act) -> None:
        for number in range(4):
            assert [await act(operation, f"r{number}") for operation in ("start", "monitor", "stop")] == [0, 0, 0]
            samples.append(measure_containers(runner))

    with_runner(rig, steps)
    assert find_growing(*samples) == {}
