"""Tests of ocf:quorate:notifier with its group member and a check, on a node with fake scripts, links and time."""

from __future__ import annotations

import errno
import os
import runpy
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from quorate.host.agents.resident_program import load_agent
from tests import REPO_ROOT
from tests.unit.migration.keepalived_pairs import instance, parameters_of, plan_of

AGENTS = REPO_ROOT / "agents/resource/quorate"
IDS = {"notifier": "notifier", "notify": "member", "check": "alive"}
GROUP = "instance=one priority=90 notify=any notify_master='up \"a b\"' notify_master_user=www group=both notify=any"


class Node:
    """Runs the agents in this process. The dispatcher runs when a test asks for the calls."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.directory, self._patch = directory, monkeypatch
        self.agents = {name: load_agent(str(AGENTS / name)) for name in IDS}
        self.parameters = {"member": "member", "scripts": "instance=web notify=any", "nics": "eth0", "ip": "192.0.2.1"}
        self.now, self.script_seconds, self.address_ends_at = 100.0, 0.0, 0.0
        self.ip, self.is_stuck = "192.0.2.1", False  # the group's first address, and whether its stop hangs or fails
        self.dead_nics, self.attributes = set[str](), dict[str, str]()
        self.started: list[tuple[float, list[str], str]] = []
        self.dispatcher = sys.modules["vrrp_calls"]
        fakes = {
            "clock": lambda: self.now,
            "time": SimpleNamespace(sleep=self.sleep),
            "has_carrier": lambda nic: nic not in self.dead_nics,
            "has_address": lambda ip: ip == self.ip and self.now < self.address_ends_at,
            "has_address_on": lambda ip, _: ip == self.ip and self.now < self.address_ends_at,
            "first_addresses": lambda _, unless_stopping=False: [] if unless_stopping and self.is_stuck else [self.ip],
            "node_attribute": self.attributes.get,
            "start_dispatcher": lambda _: None,
            "run": lambda *words: self.attributes.update({words[2]: words[-1]}),
        }
        for names in (*self.agents.values(), vars(self.dispatcher), vars(sys.modules["vrrp_node"])):
            for name in fakes.keys() & names.keys():
                monkeypatch.setitem(names, name, fakes[name])
        monkeypatch.setattr(self.dispatcher, "start_script", self.start_script)
        monkeypatch.setenv("HA_RSCTMP", str(directory))

    def sleep(self, seconds: float) -> None:
        self.now += seconds

    def start_script(self, words: list[str], user: str, is_secure: bool) -> SimpleNamespace:
        self.started.append((self.now, words, user))
        ends_at = self.now + self.script_seconds
        return SimpleNamespace(poll=lambda: 0 if self.now >= ends_at else None)

    def run(self, agent: str, action: str, **parameters: str) -> int:
        parameters |= self.parameters if agent == "notifier" else {}
        parameters |= {"CRM_meta_interval": "1000"} if action == "monitor" else {}
        with self._patch.context() as patch:
            for name, value in parameters.items():
                patch.setenv(f"OCF_RESKEY_{name}", value)
            patch.setenv("OCF_RESOURCE_INSTANCE", IDS[agent])
            patch.setattr(sys, "argv", [agent, action.replace("probe", "monitor")])
            code: int = self.agents[agent]["main"]()
        return code

    def play(self, steps: str) -> str:
        """Execute the steps, and return the state and the priority of each call."""
        for step in steps.split():
            if step in ("gain", "lose"):
                self.address_ends_at = 1e9 if step == "gain" else self.now + 0.5
                assert self.run("notify", "start" if step == "gain" else "stop") == 0
            elif step in ("pass", "fail", "uncheck"):
                script = "true" if step == "pass" else "false"
                assert self.run("check", "stop" if step == "uncheck" else "start", name="alive", script=script) == 0
            elif step.startswith("eth"):
                self.dead_nics ^= {step}
            elif step in ("leave", "return"):
                self.attributes["shutdown"] = str(int(step == "leave"))
            elif step in ("MASTER", "BACKUP"):
                (self.directory / "adopted-notify-member").write_text(step)
            else:
                self.now += 1
                assert self.run("notifier", step) == 0
        with (self.directory / "dispatcher").open("w") as lock:
            self.dispatcher.dispatch("member", lock)
        return ", ".join(" ".join(words[3:]) for _, words, _ in self.started)


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Node]:
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    monkeypatch.setattr(sys, "path", list(sys.path))
    loaded_names = set(sys.modules)
    yield Node(tmp_path, monkeypatch)
    for name in {"ocf_contract", *(path.stem for path in AGENTS.glob("*.py"))} - loaded_names:
        sys.modules.pop(name, None)


@pytest.mark.parametrize(
    ("steps", "states"),
    [
        ("start monitor", ""),
        ("start fail monitor pass monitor", "FAULT BACKUP"),
        ("pass start gain lose", "BACKUP MASTER BACKUP"),
        ("pass gain start", "BACKUP MASTER"),
        ("pass start gain fail monitor", "BACKUP MASTER"),
        ("pass start gain fail lose monitor pass gain", "BACKUP MASTER FAULT BACKUP MASTER"),
        ("pass start eth0 monitor eth1 eth0 monitor eth1 monitor", "BACKUP FAULT BACKUP"),
        ("pass start gain eth0 monitor eth0 monitor monitor", "BACKUP MASTER"),
        ("pass start gain eth0 monitor lose eth0 monitor gain", "BACKUP MASTER FAULT BACKUP MASTER"),
        ("pass start leave uncheck monitor stop", "BACKUP STOP"),
        ("pass start gain leave uncheck lose monitor stop", "BACKUP MASTER STOP"),
        ("pass start gain leave stop lose return gain start", "BACKUP MASTER STOP BACKUP MASTER"),
        ("pass start gain probe reload-agent stop start monitor", "BACKUP MASTER"),
        ("pass start gain stop lose start", "BACKUP MASTER BACKUP"),
        ("pass start eth0 probe", "BACKUP"),
        ("pass start stop gain", "BACKUP"),
        ("gain MASTER start pass monitor", ""),
        ("gain MASTER lose pass start", "BACKUP"),
        ("BACKUP start pass monitor gain", "MASTER"),
        ("BACKUP start fail monitor pass monitor", "BACKUP"),
    ],
)
def test_each_change_of_the_state_is_one_call(node: Node, steps: str, states: str) -> None:
    node.parameters |= {"checks": "alive:0", "interfaces": "eth1:0"}
    assert node.play(steps) == ", ".join(f"{state} 100" for state in states.split())


@pytest.mark.parametrize("ip", ["192.0.2.1", "192.0.2.2"], ids=["same address", "other address"])
@pytest.mark.parametrize("scripts", ["notify=any", "notify_master=up", "notify_backup=down"])
@pytest.mark.parametrize(
    ("restart_seconds", "address_seconds", "is_silent"),
    [(0.2, 1e9, True), (15, 1e9, True), (3, 1, False), (30, 1e9, False)],
)
def test_a_restart_of_the_member_calls_nothing_while_the_address_stays(
    node: Node,
    monkeypatch: pytest.MonkeyPatch,
    ip: str,
    scripts: str,
    restart_seconds: float,
    address_seconds: float,
    is_silent: bool,
) -> None:
    node.parameters["scripts"], node.ip = f"instance=web {scripts}", ip
    node.play("start gain")
    node.started.clear()
    node.address_ends_at, restarts_at = node.now + address_seconds, node.now + restart_seconds

    def sleep(seconds: float) -> None:
        node.sleep(seconds)
        if node.now - seconds < restarts_at <= node.now:
            node.run("notify", "start")

    monkeypatch.setattr(node.dispatcher, "time", SimpleNamespace(sleep=sleep))
    assert node.run("notify", "stop") == 0
    node.play("")
    node.play("gain")
    assert len(node.started) == (0 if is_silent else 2 if scripts == "notify=any" else 1)


def test_backup_does_not_wait_for_a_restart_if_the_address_cannot_be_stopped(node: Node) -> None:
    node.play("start gain")
    node.is_stuck, stopped_at = True, node.now
    assert node.run("notify", "stop") == 0
    assert node.play("").endswith("BACKUP 100") and node.started[-1][0] - stopped_at == pytest.approx(2, abs=0.1)


def test_an_address_counts_as_kept_only_on_its_own_interface(node: Node) -> None:
    has_address_on = runpy.run_path(str(AGENTS / "vrrp_node.py"))["has_address_on"]
    assert has_address_on("127.0.0.1", ["absent0", "lo"]) and has_address_on("127.0.0.1", [])
    assert not has_address_on("127.0.0.1", ["absent0"]) and not has_address_on("::1", ["absent0"])
    assert not has_address_on("192.0.2.77", ["lo"]) and not has_address_on("2001:db8::77", ["lo"])


def test_the_weights_of_scripts_count_from_the_second_call_to_the_last(node: Node) -> None:
    node.parameters |= {"checks": "alive:20", "interfaces": "eth1:5:reverse"}
    assert node.play("pass start gain leave uncheck lose") == "BACKUP 95, MASTER 115, STOP 115"


def test_an_owner_is_backup_only_after_a_fault(node: Node) -> None:
    node.parameters |= {"owner": "true", "scripts": "instance=web priority=255 notify=any"}
    assert node.play("start monitor gain eth0 lose eth0 gain") == "MASTER 255, FAULT 255, BACKUP 255, MASTER 255"


def test_an_imported_owner_calls_its_script_with_the_same_words(node: Node, tmp_path: Path) -> None:
    lines = ("""notify "/bin/echo 'a b' c=d" nobody root""", "notify_master_rx_lower_pri /bin/true")
    plan = plan_of(tmp_path, instance(255, *lines), instance(90, *lines))
    assert any("is never called" in str(difference) for difference in plan.differences)
    node.parameters = {**parameters_of(plan.initial_cib, "notifier-web", "n1"), "member": "member"}
    node.play("start gain")
    words = ["/bin/echo", "a b", "c=d", "INSTANCE", "web", "MASTER", "255"]
    assert [call[1:] for call in node.started] == [(words, "nobody:root")]


def test_the_order_of_a_sync_group(node: Node) -> None:
    node.parameters["scripts"] = GROUP
    node.play("start gain")
    assert [("|".join(words), user) for _, words, user in node.started] == [
        *(("any|GROUP|both|BACKUP|0", ""), ("any|INSTANCE|one|BACKUP|90", "")),
        *(("up|a b", "www"), ("any|INSTANCE|one|MASTER|90", ""), ("any|GROUP|both|MASTER|0", "")),
    ]


@pytest.mark.parametrize(("script_seconds", "gap_seconds"), [(0, 0), (1, 1), (1000, 3)])
def test_master_waits_one_election_for_backup(node: Node, script_seconds: int, gap_seconds: int) -> None:
    node.script_seconds = script_seconds
    node.play("start gain")
    assert node.started[1][0] - node.started[0][0] == pytest.approx(gap_seconds, abs=0.2)


def test_a_master_steps_down_after_its_address_is_gone(node: Node) -> None:
    node.play("start gain lose")
    assert 0 <= node.started[-1][0] - node.address_ends_at < 0.1


@pytest.mark.parametrize(
    "setting", ["member=../x", "ip=web", "checks=alive", "scripts=notify=x", "scripts=group=x y", "scripts=group='x"]
)
def test_a_bad_parameter_is_refused_and_the_stop_succeeds(node: Node, setting: str) -> None:
    name, _, value = setting.partition("=")
    node.parameters[name] = value
    assert [node.run("notifier", action) for action in ("validate-all", "start", "stop", "probe")] == [6, 6, 0, 7]


def test_a_full_file_system_keeps_no_script_from_being_called(node: Node) -> None:
    node.parameters["checks"] = "alive:0"
    node.play("pass start")
    for name in (".notifier-member", ".check-alive"):
        (node.directory / name).symlink_to("/dev/full")
    node.play("gain")
    assert not (node.directory / "notify-member").read_text()
    assert node.play("fail lose") == "BACKUP 100, MASTER 100, FAULT 100"


def refuse_fork(*_: object, **__: object) -> None:
    raise OSError(errno.EAGAIN, os.strerror(errno.EAGAIN))


def test_a_node_that_cannot_fork_keeps_its_verdict_and_its_calls(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    node.play("pass")
    monkeypatch.setattr(subprocess, "Popen", refuse_fork)
    for agent in node.agents.values():
        agent["start_dispatcher"] = agent["run"] = refuse_fork
    assert [node.run("check", action, name="alive", script="true") for action in ("monitor", "probe")] == [0, 0]
    assert (node.directory / "check-alive").read_text().startswith("1 0 ")
    assert node.play("start gain lose") == "BACKUP 100, MASTER 100, BACKUP 100"


@pytest.mark.parametrize(("fall", "verdict", "runs"), [("3", "0", 3), ("100", "1", 12)])
def test_a_hung_check_is_repeated_within_the_monitors_timeout(
    node: Node, monkeypatch: pytest.MonkeyPatch, fall: str, verdict: str, runs: int
) -> None:
    def hang(seconds: float) -> None:
        node.sleep(seconds)
        raise subprocess.TimeoutExpired("hang", seconds)

    signals: list[Any] = []
    node.play("pass")
    monkeypatch.setattr(os, "killpg", lambda _, number: signals.append(number))
    node.agents["check"]["start_script"] = lambda *_: SimpleNamespace(pid=None, wait=hang, returncode=None)
    assert node.run("check", "monitor", name="alive", script="hang", timeout="1", fall=fall) == 0
    assert node.attributes["alive"] == verdict and signals == [signal.SIGTERM, signal.SIGKILL] * runs
