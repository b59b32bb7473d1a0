"""Tests of resident agents, which stay loaded between their actions."""

from __future__ import annotations

import asyncio
import os
import signal
from collections.abc import Awaitable, Callable

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host.agents import AgentRunner, residents
from tests.waiting import PATIENCE_SECONDS

from .conftest import AgentRig, agent

BODY = """#!/usr/bin/env python3
# quorate: may stay loaded
import os, subprocess, sys, time

count = 0

def main():
    global count
    count += 1
    print(count, os.getpid(), sys.argv[1], os.environ.get("OCF_RESKEY_word"), sys.stdin.read(), flush=True)
    subprocess.run(["sh", "-c", "echo said by a command"])  # goes nowhere once the agent is loaded
    sys.stderr.write("ocf-exit-reason:" + os.environ.get("OCF_RESKEY_word", "") + "\\n")
    match sys.argv[1]:
        case "sleep":
            time.sleep(600)
        case "exit":
            sys.exit(3)
        case "die":
            os._exit(0)
        case "fail":
            raise ValueError("a mistake")
    return 7

if __name__ == "__main__":
    sys.exit(main())
"""
Ask = Callable[..., Awaitable[ev.AgentExited]]


@pytest.fixture(autouse=True)
def at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(residents, "LOAD_DELAY_S", 0.0)


def play(rig: AgentRig, scene: Callable[[Ask], Awaitable[None]], text: str | None = BODY) -> None:
    """Load a resident agent with a first monitor, then call `scene` with a function that runs one action.

    `text` is the agent's source, or None if it is already installed.
    """
    if text is not None:
        rig.program("ocf/resource.d/test/x", text)

    async def main() -> None:
        got: asyncio.Queue[ev.AgentExited] = asyncio.Queue()

        def hear(event: object) -> None:
            if isinstance(event, ev.AgentExited):  # The runner also reports what other tests unmount.
                got.put_nowait(event)

        runner = AgentRunner(asyncio.get_running_loop(), hear, rig.settings)
        runner.prepare()

        async def ask(
            operation: str, *more: fx.KillAgent | fx.RunAgent, timeout_ms: int = 60_000, **parameters: str
        ) -> ev.AgentExited:
            effects = (agent(operation, timeout_ms=timeout_ms, parameters=parameters), *more)
            for effect in effects:
                runner.perform(effect)
            answers = [
                await asyncio.wait_for(got.get(), PATIENCE_SECONDS) for step in effects if isinstance(step, fx.RunAgent)
            ]
            return next(answer for answer in answers if answer.key == "k")

        assert (await ask("monitor")).rc == 7
        await asyncio.sleep(0.01)  # after this pause the next resident is ready
        await scene(ask)
        runner.close()
        assert not any(rig.settings.run_directory.glob("ledger/*"))

    asyncio.run(main())


def said(answer: ev.AgentExited) -> list[str]:
    return answer.output.split()


def test_later_actions_reuse_the_loaded_agent(rig: AgentRig) -> None:
    async def scene(ask: Ask) -> None:
        first, second = await ask("start", word="one"), await ask("stop")
        assert (first.rc, first.reason, second.rc, second.reason) == (7, "one", 7, "")
        assert said(first)[0] == "1" and said(first)[2:] == ["start", "one"]
        assert said(second) == ["2", said(first)[1], "stop", "None"]  # no parameter of the first action is left

    play(rig, scene)


def test_a_resident_action_may_exit_fail_or_die(rig: AgentRig) -> None:
    async def scene(ask: Ask) -> None:
        assert (await ask("exit")).rc == 3
        failed = await ask("fail")
        assert failed.rc == 1 and "ValueError: a mistake" in failed.errors
        died = await ask("die")
        assert died.rc == 1 and not died.output
        assert (await ask("monitor")).rc == 7

    play(rig, scene)


@pytest.mark.parametrize(
    ("given", "code", "reason"),
    [("None", 0, "w"), ("True", 1, "w"), ("-1", 255, "w"), ("'ocf-exit-reason:no'", 1, "no")],
)
def test_the_return_value_of_main_is_treated_like_sys_exit(rig: AgentRig, given: str, code: int, reason: str) -> None:
    async def scene(ask: Ask) -> None:
        for _ in range(2):
            answer = await ask("monitor", word="w")
            assert (answer.rc, answer.exit_code, answer.reason) == (code, code, reason)

    body = BODY.replace("return 7", f"return {given} if 'OCF_RESKEY_word' in os.environ else 7")
    play(rig, scene, body)


def test_a_timeout_or_kill_terminates_the_resident_process(rig: AgentRig) -> None:
    async def scene(ask: Ask) -> None:
        pid = int(said(await ask("monitor"))[1])
        late = await ask("sleep", timeout_ms=200)
        assert late.timed_out and not late.is_still_alive
        with pytest.raises(ProcessLookupError):
            os.kill(pid, 0)
        assert said(await ask("monitor"))[0] == "1"  # runs in a new process while the next resident loads
        await asyncio.sleep(0.01)
        killed = await ask("sleep", fx.KillAgent(key="k"))
        assert killed.killed and not killed.timed_out
        assert (await ask("monitor")).rc == 7

    play(rig, scene)


def test_a_changed_agent_is_reloaded(rig: AgentRig) -> None:
    async def scene(ask: Ask) -> None:
        assert (await ask("monitor")).rc == 7
        path = rig.program("ocf/resource.d/test/x", BODY.replace("return 7", "return 0"))
        os.utime(path, ns=(1, 1))
        assert (await ask("monitor")).rc == 0

    play(rig, scene)


def test_a_resident_that_died_while_idle_is_not_used(rig: AgentRig) -> None:
    async def scene(ask: Ask) -> None:
        former = int(said(await ask("monitor"))[1])
        os.kill(former, signal.SIGKILL)
        while (answer := await ask("monitor")).rc != 7:
            pass  # it was killed during the action
        assert int(said(answer)[1]) != former

    play(rig, scene)


def test_a_resident_that_dies_just_before_an_action_is_replaced(rig: AgentRig, monkeypatch: pytest.MonkeyPatch) -> None:
    """The resident was still alive when it was checked."""

    async def scene(ask: Ask) -> None:
        former = int(said(await ask("monitor"))[1])
        os.kill(former, signal.SIGKILL)
        os.waitid(os.P_PID, former, os.WEXITED | os.WNOWAIT)  # noqa: ASYNC222 - the loop must not see the exit
        with monkeypatch.context() as patched:
            patched.setattr(residents.ResidentProcess, "has_exited", lambda resident: False)
            answer = await ask("monitor")
        assert answer.rc == 7 and int(said(answer)[1]) != former
        assert [(await ask("monitor")).rc for _ in range(2)] == [7, 7]

    play(rig, scene)


def test_an_agent_without_the_marker_is_started_each_time(rig: AgentRig) -> None:
    async def scene(ask: Ask) -> None:
        assert [said(await ask("monitor"))[0] for _ in range(3)] == ["1"] * 3

    play(rig, scene, BODY.replace(residents.STAYS_LOADED_MARKER.decode(), ""))


def test_a_changed_module_next_to_a_symlinked_agent_causes_a_reload(rig: AgentRig) -> None:
    """The installation creates such symlinks."""
    begin = (
        "sys.dont_write_bytecode = True\nsys.path[:0] = [os.path.dirname(os.path.realpath(__file__))]\nimport beside\n"
    )
    body = BODY.replace("count = 0", f"{begin}count = 0")
    home = rig.program("real/x", body.replace("return 7", "return beside.code")).parent
    (home / "beside.py").write_text("code = 7\n")

    async def scene(ask: Ask) -> None:
        assert [said(await ask("monitor"))[0] for _ in range(2)] == ["1", "2"]
        with (home / "beside.py").open("r+") as file:  # the directory's mtime does not change
            file.write("code = 0\n")
        os.utime(home / "beside.py", ns=(1, 1))
        assert (await ask("monitor")).rc == 0

    program = rig.program("ocf/resource.d/test/x", "")
    program.unlink()
    program.symlink_to(home / "x")
    play(rig, scene, None)


def test_an_answer_that_is_too_long_is_cut_off(rig: AgentRig) -> None:
    async def scene(ask: Ask) -> None:
        answer = await ask("monitor", word="last")
        assert answer.rc == 7 and not answer.timed_out and answer.reason == "last"

    play(rig, scene, BODY.replace("    match sys", "    print('x' * 2_000_000)\n    match sys"))


def test_the_pid_of_a_killed_resident_is_not_waited_for_again(rig: AgentRig, monkeypatch: pytest.MonkeyPatch) -> None:
    """The PID may belong to another action by then, whose exit would be lost."""
    waited_pids: list[int] = []
    wait = os.waitpid

    def waitpid(pid: int, options: int) -> tuple[int, int]:
        waited_pids.append(pid)
        return wait(pid, options)

    async def scene(ask: Ask) -> None:
        pid = int(said(await ask("monitor"))[1])
        assert (await ask("sleep", timeout_ms=200)).timed_out
        waited_pids.clear()
        assert (await ask("monitor")).rc == 7
        assert waited_pids and pid not in waited_pids

    monkeypatch.setattr(os, "waitpid", waitpid)
    play(rig, scene)


def test_only_its_own_action_reaps_a_busy_resident(rig: AgentRig, monkeypatch: pytest.MonkeyPatch) -> None:
    """Another action starts before the loop has reported the exit, and checks which residents are left."""
    real_has_exited = residents.ResidentProcess.has_exited

    async def scene(ask: Ask) -> None:
        pid = int(said(await ask("monitor"))[1])
        checked_pids: list[int] = []

        def has_ended(resident: residents.ResidentProcess) -> bool:
            checked_pids.append(resident.pid)
            if checked_pids.count(pid) == 2:  # at first it is alive, and gets the action
                os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
            return real_has_exited(resident)

        with monkeypatch.context() as patched:
            patched.setattr(residents.ResidentProcess, "has_exited", has_ended)
            killed = await ask("sleep", fx.KillAgent(key="k"), agent("monitor", key="other"))
        assert killed.killed and not killed.is_still_alive

    play(rig, scene)
