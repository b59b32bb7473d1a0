"""Starts run under keepers that a loaded keeper forks. Whatever happens to it, an agent runs exactly once."""

from __future__ import annotations

import asyncio
import ctypes
import errno
import marshal
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host.agents import AgentRunner, loaded_keeper
from quorate.host.agents.ledger import ActionLedger
from quorate.host.services import keeper_copy, keeper_program
from quorate.host.services.processes import children
from quorate.model.return_codes import OCF_REFUSED
from tests.waiting import PATIENCE_SECONDS, async_until, growing, until

from .conftest import AgentRig, agent
from .keeper_helpers import is_gone, needs_groups


def has_clone3() -> bool:
    """Some containers filter the system call. A kernel that offers it rejects these empty arguments with EINVAL."""
    ctypes.CDLL(None, use_errno=True).syscall(ctypes.c_long(keeper_program.SYS_CLONE3), None, None)
    return ctypes.get_errno() == errno.EINVAL


pytestmark = pytest.mark.skipif(not has_clone3(), reason="clone3 is not available here")

# The agent counts its runs, and says whether its keeper was forked.
AGENT = "echo run >>runs; if grep -qa stay-loaded /proc/$PPID/cmdline; then echo forked; else echo new; fi"


@pytest.fixture(autouse=True)
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loaded_keeper, "FORK_TIMEOUT_S", PATIENCE_SECONDS)


def run_count(rig: AgentRig) -> int:
    return len((rig.root / "runs").read_text().split()) if (rig.root / "runs").exists() else 0


def test_a_forked_keeper_gives_the_agent_what_a_new_one_does(rig: AgentRig, monkeypatch: pytest.MonkeyPatch) -> None:
    rig.ocf(
        f"{AGENT}; env | grep -v ^QUORATE_ACTION= | sort; umask; pwd; nice; ls /proc/self/fd; readlink /proc/self/fd/0\n"
        "cat /proc/self/limits /proc/self/oom_score_adj /proc/self/cgroup\n"
        "grep -E '^(Sig(Blk|Ign)|Cap|NoNewPrivs|Cpus_allowed:)' /proc/self/status\n"
        "echo $(($(cut -d' ' -f5 /proc/$$/stat) == PPID)) $(cut -d' ' -f4,6 /proc/$PPID/stat); echo oh >&2; exit 3"
    )
    start = agent("start", parameters={"text": "a=b \u00e4\n'c'", "empty": ""})
    forked = rig.exited(start)
    monkeypatch.setattr(loaded_keeper.LoadedKeeper, "load", lambda _: None)
    new = rig.exited(start)
    assert (forked.output.split()[0], new.output.split()[0]) == ("forked", "new")
    assert forked.output.splitlines()[1:] == new.output.splitlines()[1:]
    assert (forked.rc, forked.errors) == (new.rc, new.errors) == (3, "oh\n")


@needs_groups
def test_many_starts_each_get_their_own_cgroup_and_parameters(rig: AgentRig) -> None:
    rig.ocf(f"{AGENT}; basename $(grep ^0:: /proc/self/cgroup); env | grep ^OCF_RESKEY_secret")
    names = [f"r{number}" for number in range(20)]
    answers = rig.run(*(agent("start", key=name, resource=name, parameters={f"secret_{name}": "1"}) for name in names))
    assert {answer.key: answer.output.split() for answer in answers if isinstance(answer, ev.AgentExited)} == {
        name: ["forked", name, f"OCF_RESKEY_secret_{name}=1"] for name in names
    }


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_a_loaded_keeper_that_dies_or_hangs_is_replaced(
    rig: AgentRig, monkeypatch: pytest.MonkeyPatch, fault: signal.Signals
) -> None:
    monkeypatch.setattr(loaded_keeper, "RELOAD_DELAY_S", 0.01)
    rig.ocf(AGENT)

    async def main() -> None:
        answers: list[object] = []
        runner = AgentRunner(asyncio.get_running_loop(), answers.append, rig.settings)

        async def start() -> str:
            answers.clear()
            runner.perform(agent("start"))
            return (await async_until(lambda: [answer for answer in answers if isinstance(answer, ev.AgentExited)]))[
                0
            ].output

        runner.prepare()
        try:
            first_pid = runner._launcher._loaded_keeper.pid
            os.kill(first_pid, fault)
            with monkeypatch.context() as impatient:
                impatient.setattr(loaded_keeper, "FORK_TIMEOUT_S", 0.05)
                assert await start() == "new\n"
            await async_until(lambda: not Path(f"/proc/{first_pid}").exists() and runner._launcher._loaded_keeper.pid)
            assert await start() == "forked\n"
        finally:
            runner.close()

    asyncio.run(main())
    assert run_count(rig) == 2


def with_forked_keeper(act: Callable[[AgentRunner, int], object]) -> Callable[[AgentRunner], None]:
    """Return a step that acts once the keeper is forked, before the manager has read the answer."""

    def after(runner: AgentRunner) -> None:
        server = runner._launcher._loaded_keeper.pid
        (keeper,) = until(lambda: [pid for pid in children(os.getpid()) if pid != server and os.getpgid(pid) == server])
        act(runner, keeper)

    return after


def test_a_keeper_that_dies_before_its_action_is_replaced(rig: AgentRig) -> None:
    def kill(_: AgentRunner, keeper: int) -> None:
        os.kill(keeper, signal.SIGKILL)
        until(lambda: is_gone(keeper))

    rig.ocf(AGENT)
    exited = rig.exited(agent("start"), after=with_forked_keeper(kill))
    assert (exited.rc, exited.output, run_count(rig)) == (0, "new\n", 1)


def test_the_next_manager_finds_the_keeper_that_replaced_a_dead_one(
    rig: AgentRig, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def restart_manager(runner: AgentRunner) -> None:
        await async_until(lambda: run_count(rig))
        (entry,) = runner.ledger.directory.iterdir()
        action = ActionLedger(runner.ledger.directory)._read_entry(entry)
        keeper = runner._launcher._running_processes["k"].pid
        runner.perform(fx.KillAgent(key="k"))
        assert action is not None and action[2] == keeper

    monkeypatch.setattr(loaded_keeper.ForkedKeeper, "begin", lambda _: False)
    rig.ocf(f"{AGENT}; sleep 600")
    assert rig.exited(agent("start"), after=restart_manager).killed


def test_a_running_start_survives_the_loaded_keeper(rig: AgentRig) -> None:
    rig.ocf(f"kill -KILL $(cat loaded); sleep 0.1; {AGENT}")
    exited = rig.exited(
        agent("start"), after=lambda runner: (rig.root / "loaded").write_text(str(runner._launcher._loaded_keeper.pid))
    )
    assert (exited.rc, exited.output, run_count(rig)) == (0, "forked\n", 1)


def test_a_start_that_is_killed_before_the_fork_never_runs(rig: AgentRig) -> None:
    rig.ocf(AGENT)
    assert rig.exited(agent("start"), fx.KillAgent(key="k")).killed
    assert run_count(rig) == 0


def test_a_start_never_begins_after_its_timeout(rig: AgentRig) -> None:
    """The manager was paused after it had asked for the keeper."""
    rig.ocf(AGENT)
    assert rig.exited(agent("start", timeout_ms=100), after=lambda _: time.sleep(0.2)).timed_out
    assert run_count(rig) == 0


@pytest.mark.parametrize("operation", ["start", "promote"])
@pytest.mark.parametrize("fault", ["none", "loaded keeper hangs", "forked keeper dies"])
def test_an_action_that_is_forbidden_while_its_keeper_is_forked_never_runs(
    rig: AgentRig, monkeypatch: pytest.MonkeyPatch, operation: str, fault: str
) -> None:
    refusal = ev.AgentExited(key="k", rc=OCF_REFUSED, is_refused=True)
    is_forbidden = fault != "forked keeper dies"

    def fail_to_begin(_: object) -> bool:
        nonlocal is_forbidden
        is_forbidden = True
        return False

    async def main() -> None:
        answers: list[object] = []
        runner = AgentRunner(
            asyncio.get_running_loop(),
            answers.append,
            rig.settings,
            check_start=lambda _: refusal if is_forbidden else None,
        )
        runner.prepare()
        try:
            if fault == "loaded keeper hangs":
                monkeypatch.setattr(loaded_keeper, "FORK_TIMEOUT_S", 0.05)
                os.kill(runner._launcher._loaded_keeper.pid, signal.SIGSTOP)
            elif fault == "forked keeper dies":
                monkeypatch.setattr(loaded_keeper.ForkedKeeper, "begin", fail_to_begin)
            runner.perform(agent(operation))
            assert await async_until(lambda: [answer for answer in answers if isinstance(answer, ev.AgentExited)]) == [
                refusal
            ]
            assert runner.running_count == 0 and not any(runner.ledger.directory.iterdir())
        finally:
            runner.close()

    rig.ocf(AGENT)
    asyncio.run(main())
    assert run_count(rig) == 0


def test_a_start_times_out_under_a_forked_keeper(rig: AgentRig) -> None:
    rig.ocf(f"{AGENT}; echo $$; sleep 600")
    for timeout_ms in growing(1000):
        exited = rig.exited(agent("start", timeout_ms=timeout_ms))
        assert exited.timed_out and not exited.is_still_alive
        if exited.output.startswith("forked") and len(exited.output.split()) == 2:
            break
    assert is_gone(int(exited.output.split()[1]))


def test_a_keeper_whose_pid_cannot_be_recorded_is_not_used(rig: AgentRig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ActionLedger, "record_pid", lambda *_: False)
    rig.ocf(AGENT)
    assert (rig.exited(agent("start")).output, run_count(rig)) == ("new\n", 1)


def test_a_large_environment_goes_to_a_new_keeper(rig: AgentRig) -> None:
    rig.ocf(AGENT + "; echo ${#OCF_RESKEY_text}")
    assert rig.exited(agent("start", parameters={"text": "x" * 100_000})).output == "new\n100000\n"


def test_a_kernel_without_clone3(rig: AgentRig, monkeypatch: pytest.MonkeyPatch) -> None:
    code = compile(keeper_copy._KEEPER_SOURCE.replace(b"SYS_CLONE3 = 435", b"SYS_CLONE3 = -1"), "keeper", "exec")
    monkeypatch.setattr(keeper_copy, "_KEEPER_BYTECODE", keeper_copy._KEEPER_BYTECODE[:16] + marshal.dumps(code))
    rig.ocf(AGENT)
    assert (rig.exited(agent("start")).output, run_count(rig)) == ("new\n", 1)


DYING_MANAGER = """
import asyncio, os, signal, sys
from pathlib import Path
from quorate.core import effects as fx
from quorate.host.agents import AgentRunner, AgentSettings, loaded_keeper
root = Path(sys.argv[1])
async def main():
    settings = AgentSettings(run_directory=root / "run", ocf_root=root / "ocf", working_directory=root)
    runner = AgentRunner(asyncio.get_running_loop(), print, settings)
    def die(path, pid):
        print(runner._launcher._loaded_keeper.pid, pid, flush=True)
        os.kill(os.getpid(), signal.SIGKILL)
    runner.ledger.record_pid, loaded_keeper.FORK_TIMEOUT_S = die, 60
    runner.prepare()
    runner.perform(fx.RunAgent(key="k", resource="r", agent_class="ocf", provider="test", agent="x",
        operation="start", interval_ms=0, timeout_ms=600_000, parameters={}, meta={}))
    await asyncio.sleep(60)
asyncio.run(main())
"""


def test_a_manager_that_dies_before_it_records_the_keeper_leaves_nothing(rig: AgentRig) -> None:
    rig.ocf(AGENT)
    argv = [sys.executable, "-c", DYING_MANAGER, str(rig.root)]
    loaded, forked = map(int, subprocess.run(argv, capture_output=True, timeout=PATIENCE_SECONDS).stdout.split())
    until(lambda: is_gone(loaded) and is_gone(forked))
    assert run_count(rig) == 0


def test_the_keeper_imports_no_large_module(tmp_path: Path) -> None:
    argv = [sys.executable, "-IBS", "-X", "importtime", keeper_program.__file__, "", f"{tmp_path}/r", "/bin/true"]
    lines = subprocess.run(argv, capture_output=True, text=True, check=True).stderr.splitlines()
    modules = {line.rpartition("|")[2].strip() for line in lines}
    assert "ctypes" in modules
    assert not modules & {"json", "re", "enum", "socket", "signal", "typing"}
