"""A new manager kills the actions that a killed manager left running, but not services or unrelated processes."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

from quorate.host.agents import ledger as module
from quorate.host.agents.ledger import ACTION_MARK_VARIABLE, ActionLedger, boot_id, start_time
from tests.waiting import PATIENCE_SECONDS, until

MANAGER = """
import asyncio, os, signal, sys
from pathlib import Path
from quorate.core import effects as fx
from quorate.host.agents import AgentRunner, AgentSettings
root = Path(sys.argv[1])
async def main():
    settings = AgentSettings(run_directory=root / "run", ocf_root=root / "ocf", working_directory=root)
    runner = AgentRunner(asyncio.get_running_loop(), print, settings)
    runner.prepare()
    for operation in ("start", "monitor"):
        runner.perform(fx.RunAgent(key=operation, resource="r", agent_class="ocf", provider="t", agent="x",
            operation=operation, interval_ms=0, timeout_ms=60000, parameters={}, meta={}))
    while not (root / "ready").exists() or runner.running_count > 1:
        await asyncio.sleep(0.01)
    os.kill(os.getpid(), signal.SIGKILL)
asyncio.run(main())
"""

# The agent starts a service in its own process group, and then hangs with a child in the agent's group.
AGENT = """#!/bin/sh
if [ $1 = monitor ]; then exit 0; fi
setsid sh -c 'echo $$ >service; exec sleep 600' >/dev/null 2>&1 &
until [ -s service ]; do sleep 0.01; done
sleep 600 & echo $! >child
echo $$ >agent; touch ready; sleep 600
"""


def is_alive(pid: int) -> bool:
    return start_time(pid) is not None


def pid_in(path: Path) -> int:
    return int(path.read_text())


def test_a_killed_managers_actions_are_ended_and_services_are_not(tmp_path: Path) -> None:
    program = tmp_path / "ocf/resource.d/t/x"
    program.parent.mkdir(parents=True)
    program.write_text(AGENT)
    program.chmod(0o755)
    done = subprocess.run([sys.executable, "-c", MANAGER, str(tmp_path)], timeout=PATIENCE_SECONDS)
    assert done.returncode == -signal.SIGKILL
    agent, child, service = (pid_in(tmp_path / name) for name in ("agent", "child", "service"))
    assert is_alive(agent) and is_alive(child)
    ledger = ActionLedger(tmp_path / "run/ledger")
    outcomes = {orphan.key: (orphan.outcome, orphan.command_line) for orphan in ledger.kill_orphans()}
    try:
        assert outcomes["start"] == ("ended", f"{program} start")
        assert outcomes.get("monitor", ("gone",))[0] == "gone"
        # A killed process does not exit immediately.
        until(lambda: not is_alive(agent) and not is_alive(child))
        assert is_alive(service)
        assert ledger.kill_orphans() == [] and not list(ledger.directory.iterdir())
    finally:
        os.kill(service, signal.SIGKILL)


def test_an_action_without_an_entry_is_killed_too_and_its_services_are_not(tmp_path: Path) -> None:
    program = tmp_path / "ocf/resource.d/t/x"
    program.parent.mkdir(parents=True)
    subshell = "set -m; (while :; do sleep 1; done) >/dev/null 2>&1 & echo $! >subshell; set +m\nsetsid"
    program.write_text(AGENT.replace("/bin/sh", "/bin/bash").replace("setsid", subshell))
    program.chmod(0o755)
    (tmp_path / "run").mkdir()
    (tmp_path / "run/ledger").write_text("")  # no entry can be made below a file
    assert (
        subprocess.run([sys.executable, "-c", MANAGER, str(tmp_path)], timeout=PATIENCE_SECONDS).returncode
        == -signal.SIGKILL
    )
    agent, child, *services = (pid_in(tmp_path / name) for name in ("agent", "child", "service", "subshell"))
    try:
        assert ActionLedger(tmp_path / "other-node/ledger").kill_orphans() == [] and is_alive(agent)
        outcomes = {
            orphan.key: (orphan.outcome, orphan.command_line)
            for orphan in ActionLedger(tmp_path / "run/ledger").kill_orphans()
        }
        assert outcomes["start"] == ("ended", f"{program} start")
        until(lambda: not is_alive(agent) and not is_alive(child))
        assert all(map(is_alive, services))
    finally:
        for pid in filter(is_alive, (agent, child, *services)):
            os.kill(pid, signal.SIGKILL)


def entry(ledger: ActionLedger, text: str) -> None:
    ledger.directory.mkdir(parents=True, exist_ok=True)
    (ledger.directory / "1-1-1").write_text(text)


def test_a_reused_pid_is_not_killed(tmp_path: Path) -> None:
    ledger = ActionLedger(tmp_path)
    with subprocess.Popen(["sleep", "60"], process_group=0) as stranger:
        entry(ledger, f"k\t{boot_id()}\tm\tx start\n{stranger.pid}\t{(start_time(stranger.pid) or 0) - 1}\n")
        assert [orphan.outcome for orphan in ledger.kill_orphans()] == ["gone"]
        assert stranger.poll() is None
        entry(ledger, f"k\tanother-boot\tm\tx start\n{stranger.pid}\t{start_time(stranger.pid)}\n")
        assert ledger.kill_orphans() == [] and stranger.poll() is None
        stranger.kill()


def test_a_manager_killed_before_it_records_the_pid(tmp_path: Path) -> None:
    ledger = ActionLedger(tmp_path)
    environment = {**os.environ, ACTION_MARK_VARIABLE: "the-mark"}
    script = tmp_path / "agent"
    script.write_text(textwrap.dedent("#!/bin/sh\nsetsid sleep 600 & sleep 600\n"))
    script.chmod(0o755)
    with subprocess.Popen([str(script), "start"], env=environment, process_group=0) as agent:
        entry(ledger, f"k\t{boot_id()}\tthe-mark\t{script} start\n")
        until(lambda: module.find_marked_process("the-mark", "sleep 600"))  # wait until the script has got this far
        assert [(orphan.outcome, orphan.pid) for orphan in ledger.kill_orphans()] == [("ended", agent.pid)]
        assert agent.wait() == -signal.SIGKILL
    left = module.find_marked_process("the-mark", "sleep 600")
    assert left and not module.find_marked_process("other-mark", "sleep 600")
    os.kill(left, signal.SIGKILL)


@pytest.mark.parametrize("text", ["", "\n", "x", "a\tb\n", "k\tBOOT\tm\tx\nnot\tnumbers\n", "\xff"])
def test_invalid_entries_are_removed(tmp_path: Path, text: str) -> None:
    ledger = ActionLedger(tmp_path)
    entry(ledger, text.replace("BOOT", boot_id()))
    assert all(orphan.outcome == "gone" for orphan in ledger.kill_orphans())
    assert not list(tmp_path.iterdir())


def test_a_surviving_process_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    ledger = ActionLedger(tmp_path)
    monkeypatch.setattr(module, "EXIT_GRACE_S", 0.05)
    monkeypatch.setattr(module, "kill_group", lambda pid: None)
    with subprocess.Popen(["sleep", "60"], process_group=0) as process:
        entry(ledger, f"k\t{boot_id()}\tm\tx start\n{process.pid}\t{start_time(process.pid)}\n")
        assert [orphan.outcome for orphan in ledger.kill_orphans()] == ["survives"]
        process.kill()


def test_a_hung_mount_survives_the_main_process_of_its_action(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The keeper of a start dies at once, but the mount could still complete later."""
    ledger = ActionLedger(tmp_path)
    monkeypatch.setattr(module, "EXIT_GRACE_S", 0.5)
    monkeypatch.setattr(module, "kill_group", lambda pid: os.kill(pid, signal.SIGKILL))
    with subprocess.Popen(["sh", "-c", "sleep 60 & wait"], process_group=0) as process:
        until(lambda: Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text())
        entry(ledger, f"k\t{boot_id()}\tm\tx start\n{process.pid}\t{start_time(process.pid)}\n")
        assert [orphan.outcome for orphan in ledger.kill_orphans()] == ["survives"]
        os.killpg(process.pid, signal.SIGKILL)


def test_keys_with_tabs_and_lines_stay_one_entry(tmp_path: Path) -> None:
    ledger = ActionLedger(tmp_path)
    path, mark = ledger.add_entry("a\tb\nc", "x start")
    assert path is not None
    fields = Path(path).read_text().splitlines()[0].split("\t")
    assert fields == ["a b c", boot_id(), mark, "x start"]
    ledger.remove_entry(path)
    ledger.remove_entry(path)
    assert start_time(2**22 + 1) is None
