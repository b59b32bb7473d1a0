"""What a stop kills and what it leaves running, with real processes."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from quorate.core import effects as fx
from quorate.host.services import clearing, left_running, lifecycle, survey
from tests.waiting import async_until, until

from .conftest import AgentRig, agent
from .keeper_helpers import is_gone, needs_groups
from .watching_helpers import Node, on_node

pytestmark = needs_groups

FUNCTIONS = """\
run() { name=$1; shift; setsid "$@" </dev/null >/dev/null 2>&1 & echo $! >$name.pid; echo $! >$name
        while grep -qx -e setsid -e "${0##*/}" /proc/$!/comm; do sleep 0.01; done; }
has() { until test -s $1; do sleep 0.01; done; }
sleeps() { has $1; until grep -qx sleep /proc/$(cat $1)/comm; do sleep 0.01; done; }
ends() { while grep -qs '^State:.[^Z]' /proc/$(cat $1)/status; do sleep 0.01; done; }
end() { test -s $1.pid && kill $(cat $1.pid) && ends $1.pid; rm -f $1.pid; }
"""
SHARED = "start) test -s helper || run helper sleep 600; run main sleep 600;; stop) end main;; monitor) test -s main.pid || exit 7;;"


@pytest.fixture(autouse=True)
def quickly(rig: AgentRig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(survey, "PID_DIRECTORY", str(rig.root))
    for module, name in (
        (clearing, "EXIT_GRACE_S"),
        (clearing, "SHORT_KILL_DELAY_S"),
        (lifecycle, "SETTLE_DELAY_S"),
        (left_running, "POLL_S"),
    ):
        monkeypatch.setattr(module, name, 0.1)


def start(rig: AgentRig, cases: str) -> None:
    rig.ocf(f"{FUNCTIONS}case $1 in {cases} esac; exit 0")
    assert rig.exited(agent("start")).rc == 0


def pid(rig: AgentRig, name: str) -> int:
    return int((rig.root / name).read_text())


def crash(rig: AgentRig, name: str) -> None:
    os.kill(pid(rig, name), signal.SIGKILL)
    until(lambda: is_gone(pid(rig, name)))


@pytest.mark.parametrize(
    ("child", "has_crashed"), [("sleep 600", False), ("setsid sleep 600", False), ("sleep 600", True)]
)
def test_the_child_of_a_wrapper_is_killed(rig: AgentRig, child: str, has_crashed: bool) -> None:
    start(rig, f"start) run main sh -c '{child} & echo $! >child; wait'; sleeps child;; stop) end main;;")
    if has_crashed:
        crash(rig, "main")
    stopped = rig.exited(agent("stop"))
    assert (stopped.rc, stopped.killed_leftovers, stopped.running_leftovers) == (
        0,
        (f"{pid(rig, 'child')} (sleep)",),
        (),
    )
    assert is_gone(pid(rig, "child"))


def test_a_supervisor_that_ignores_sigterm_is_killed_with_its_new_child(rig: AgentRig) -> None:
    loop = 'trap "" TERM; while :; do sleep 600 & echo $! >child; wait; done'
    start(rig, f"start) run main sh -c '{loop}'; rm main.pid; has child;; stop) kill -9 $(cat child);;")
    assert rig.exited(agent("stop")).rc == 0
    assert is_gone(pid(rig, "main")) and is_gone(pid(rig, "child"))


@pytest.mark.parametrize("trouble", ["none", "crash", "lost pid file", "lost record"])
def test_the_service_is_stopped_and_its_shared_helper_is_not(rig: AgentRig, trouble: str) -> None:
    start(rig, SHARED)
    if trouble == "crash":
        crash(rig, "main")
    if trouble.startswith("lost"):
        (rig.root / "main.pid").unlink()
    else:
        (rig.root / "helper.pid").unlink()  # the exit of the main process is evidence enough
    if trouble == "lost record":
        (rig.settings.run_directory / "services" / "r").unlink()
    for _ in range(2):
        stopped = rig.exited(agent("stop"))
        assert (stopped.rc, stopped.running_leftovers) == (0, (f"{pid(rig, 'helper')} (sleep)",))
        assert is_gone(pid(rig, "main")) and not is_gone(pid(rig, "helper"))


@pytest.mark.parametrize(("name", "parameters"), [("x", {}), ("main", {"pidfile": "/run/main.pid"})])
def test_a_pid_file_that_the_resource_names_marks_the_service_and_no_helper(
    rig: AgentRig, name: str, parameters: dict[str, str]
) -> None:
    """The agent's stop does not wait for its server, which keeps its PID file until it has exited."""
    start(rig, f"start) run helper sleep 600; rm helper.pid; run {name} sleep 600;;")
    stopped = rig.exited(agent("stop", parameters=parameters))
    assert (stopped.rc, stopped.running_leftovers) == (0, (f"{pid(rig, 'helper')} (sleep)",))
    assert is_gone(pid(rig, name))


def test_a_daemon_for_the_whole_machine_is_left_running(rig: AgentRig) -> None:
    shutil.copy(shutil.which("sleep") or "", rig.root / "rpcbind")
    start(rig, "start) run helper ./rpcbind 600; rm helper.pid;;")
    assert rig.exited(agent("stop")).running_leftovers == (f"{pid(rig, 'helper')} (rpcbind)",)


def test_a_database_gets_time_to_save_its_data(rig: AgentRig) -> None:
    rig.program(
        "database.py",
        (
            "import signal, sys, time\n"
            "signal.signal(signal.SIGTERM, lambda *_: (time.sleep(0.5), open('saved', 'w'), sys.exit()))\n"
            "print(1, file=open('ready', 'w'), flush=True)\n"
            "time.sleep(600)\n"
        ),
    )
    start(rig, f"start) run main {sys.executable} database.py; rm main.pid; has ready;;")
    assert rig.exited(agent("stop")).rc == 0
    assert (rig.root / "saved").exists()


def test_processes_left_by_a_failed_start_are_killed(rig: AgentRig) -> None:
    rig.ocf(f"{FUNCTIONS}case $1 in start) run main sleep 600; rm main.pid; exit 1;; esac")
    started = rig.exited(agent("start"))
    assert started.rc == 1 and started.is_recovering
    assert rig.exited(agent("stop")).rc == 0 and is_gone(pid(rig, "main"))


@pytest.mark.parametrize("operation", ["start", "promote"])
def test_processes_that_a_killed_action_put_into_a_login_session_are_killed(
    rig: AgentRig, session: Path, operation: str
) -> None:
    """A database is started through `su`, and its recovery takes longer than the action's timeout."""
    rig.ocf(
        f"case $1 in {operation}) setsid sh -c 'echo $$ >{session}/cgroup.procs; echo $$ >main; exec sleep 600' & wait;; esac"
    )

    async def act(node: Node) -> None:
        node.runner.perform(agent(operation))
        await async_until(lambda: (rig.root / "main").exists() and (rig.root / "main").read_text())
        node.runner.perform(fx.KillAgent(key="k"))
        await async_until(lambda: node.answers)
        assert (await node.does(agent("stop"))).rc == 0 and is_gone(pid(rig, "main"))

    on_node(rig, act)


def test_processes_started_by_a_demote_are_killed(rig: AgentRig) -> None:
    start(rig, "start) run main sleep 600;; demote) end main; sleep 0.1; run main sleep 600; rm main.pid;;")
    assert rig.exited(agent("demote")).rc == 0
    assert rig.exited(agent("stop")).rc == 0 and is_gone(pid(rig, "main"))


def test_a_probe_fails_while_the_service_lives_and_kills_nothing(rig: AgentRig) -> None:
    start(rig, SHARED)
    (rig.root / "main.pid").unlink()
    probed = rig.exited(agent("monitor"))
    assert (probed.rc, probed.reason.rpartition(": ")[2]) == (1, f"{pid(rig, 'main')} (sleep)")
    assert not is_gone(pid(rig, "main"))
    assert rig.exited(agent("stop")).rc == 0
    assert rig.exited(agent("monitor")).rc == 7  # the remaining helper does not fail the probe


def test_a_new_resource_of_the_same_name_does_not_inherit_processes(rig: AgentRig) -> None:
    start(rig, SHARED)
    (rig.root / "main.pid").unlink()
    assert rig.exited(agent("monitor", parameters={"other": "1"})).rc == 7
    assert len(rig.exited(agent("stop")).running_leftovers) == 2


def test_a_helper_is_spared_after_the_service_was_restarted_by_hand(rig: AgentRig) -> None:
    rig.ocf(f"{FUNCTIONS}case $1 in start) run helper sleep 600; rm helper.pid; run main sleep 600;; esac")

    async def act(node: Node) -> None:
        await node.starts()
        node.kill("main")
        await async_until(lambda: node.news)
        assert (
            await node.does(agent("monitor", interval_ms=1000))
        ).rc == 0  # the new process is in the administrator's session
        assert (await node.does(agent("stop"))).running_leftovers == (f"{pid(rig, 'helper')} (sleep)",)

    on_node(rig, act)


@pytest.mark.parametrize("program", ["sleep", "tail"])
def test_a_service_that_was_restarted_by_hand_is_known_by_its_pid_file(rig: AgentRig, program: str) -> None:
    """Another program whose PID ends up in the file is not the service."""
    rig.ocf(f"{FUNCTIONS}case $1 in start) run main sleep 600;; esac")
    by_hand: list[subprocess.Popen[bytes]] = []

    async def act(node: Node) -> None:
        await node.starts()
        node.kill("main")
        await async_until(lambda: node.news)
        argv = ["sleep", "600"] if program == "sleep" else ["tail", "-f", "/dev/null"]
        by_hand.append(subprocess.Popen(argv))  # noqa: ASYNC220 - outlives the loop
        (rig.root / "main.pid").write_text(f"{by_hand[0].pid}\n")
        await async_until(
            lambda: (
                node.runner.services.on_monitor_success("r")
                or bool(node.runner.services.main_pids("r")) == (program == "sleep")
            )
        )
        assert (await node.does(agent("monitor", interval_ms=1000))).rc == 0
        (rig.root / "main.pid").unlink()
        assert (await node.does(agent("stop"))).rc == 0
        assert (by_hand[0].poll() is not None) == (program == "sleep")

    try:
        on_node(rig, act)
    finally:
        for process in by_hand:
            process.kill()
            process.wait()


def test_a_side_job_that_has_exited_does_not_pass_for_the_service(rig: AgentRig) -> None:
    rig.ocf(f"{FUNCTIONS}case $1 in start) run job sleep 600; rm job.pid; run main sleep 600;; esac")

    async def act(node: Node) -> None:
        await node.starts()
        node.kill("job")
        await async_until(lambda: node.news)
        for _ in range(2):  # the first monitor may have started too soon after the exit to count
            assert (await node.does(agent("monitor", interval_ms=1000))).rc == 0
        (rig.root / "main.pid").unlink()
        assert (await node.does(agent("stop"))).running_leftovers == () and is_gone(pid(rig, "main"))

    on_node(rig, act)


def test_leftover_processes_are_known_to_the_next_manager_until_they_exit(rig: AgentRig) -> None:
    start(rig, SHARED)
    for operation in ("stop", "start", "stop"):
        assert rig.exited(agent(operation)).rc == 0

    async def act(node: Node) -> None:
        left, changes = node.runner.services.left_running, []
        left.on_change = lambda: changes.append(left.roots)
        assert [process.pid for process in left.roots["r"]] == [pid(rig, "helper")]
        node.kill("helper")
        assert await async_until(lambda: changes) == [{}]

    on_node(rig, act)


def test_pid_files_are_not_read_from_other_file_systems_or_pipes(tmp_path: Path) -> None:
    (tmp_path / "mounted").mkdir()
    for name, text in (("a.pid", "11\n"), ("mounted/b.pid", "12\n"), ("c.pid", "\xff"), ("d.pid", ""), ("other", "13")):
        (tmp_path / name).write_text(text)
    os.mkfifo(tmp_path / "e.pid")
    assert survey.pids_in_pid_files(lambda path: path.endswith("/mounted")) - {0} == {11}


def test_the_next_manager_also_spares_an_administrators_tmux_session(rig: AgentRig) -> None:
    shutil.copy("/bin/sh", rig.root / "tmux")
    server = "setsid sleep 600 & echo $! >job; read line <requests; sleep 0.05; setsid sleep 600 & echo $! >work; wait"
    start(
        rig,
        f"start) mkfifo requests; run server ./tmux -c '{server}'; rm server.pid; sleeps job;;"
        "notify) echo >requests; sleeps work; sleep 0.05;;",
    )
    assert [rig.exited(agent(operation)).rc for operation in ("notify", "stop")] == [0, 0]
    assert is_gone(pid(rig, "job")) and not is_gone(pid(rig, "work"))
