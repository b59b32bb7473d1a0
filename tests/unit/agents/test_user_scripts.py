"""Tests of ocf:quorate:check and ocf:quorate:notify, which run an administrator's scripts as keepalived does."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests import REPO_ROOT

ATTRD_UPDATER = """#!/bin/sh
cd "$(dirname "$0")"
case $1$3 in
--query*) [ -e "attribute-$3" ] && echo "name=\\"$3\\" host=\\"n1\\" value=\\"$(cat "attribute-$3")\\"" ;;
*--update) printf %s "$4" >"attribute-$2" ;;
*--delete) rm "attribute-$2" ;;
esac
"""
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can change its user")


class Node:
    """Runs the agents with a stand-in for attrd_updater."""

    def __init__(self, directory: Path) -> None:
        self.directory, self.log = directory, ""
        self.script("attrd_updater", ATTRD_UPDATER)

    def script(self, name: str, text: str) -> str:
        (self.directory / name).write_text(text)
        (self.directory / name).chmod(0o755)
        return str(self.directory / name)

    def run(self, agent: str, action: str, **parameters: str) -> int:
        environment = {f"OCF_RESKEY_{name}": value for name, value in {"name": "web", **parameters}.items()}
        environment |= {"PATH": f"{self.directory}:/usr/bin:/bin", "HA_RSCTMP": str(self.directory)}
        argv = [sys.executable, "-IBS", str(REPO_ROOT / "agents/resource/quorate" / agent), action]
        result = subprocess.run(
            argv, env={**environment, "OCF_RESOURCE_INSTANCE": "web"}, capture_output=True, text=True
        )
        self.log = result.stderr
        return result.returncode

    def verdict(self, action: str = "start", **parameters: str) -> str:
        assert self.run("check", action, **parameters) == 0, self.log
        return (self.directory / "attribute-web").read_text()


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


def test_a_verdict_changes_after_rise_or_fall_results_in_a_row(node: Node) -> None:
    assert node.run("check", "monitor", script="true") == 7
    assert node.verdict(script="true", rise="3") == "1"
    options = {"rise": "3", "fall": "2", "CRM_meta_interval": "1000"}
    verdicts = [node.verdict("monitor", script="true" if result == "1" else "false", **options) for result in "0100111"]
    assert "".join(verdicts) == "1110001"
    assert node.run("check", "stop") == 0 and not (node.directory / "attribute-web").exists()


def test_a_probe_and_a_changed_parameter_keep_the_verdict(node: Node) -> None:
    assert node.verdict(script="true") == "1"
    assert node.verdict("reload-agent", script="false") == "1"
    (node.directory / "attribute-web").unlink()
    assert node.verdict("monitor", script="false") == "1"


def test_a_check_can_begin_as_failed(node: Node) -> None:
    options = {"script": "true", "rise": "2", "init_fail": "true"}
    assert node.verdict(**options) == "0"
    assert node.verdict("monitor", **options, CRM_meta_interval="1000") == "1"


def test_a_check_fails_with_its_reason(node: Node) -> None:
    assert node.verdict(script="sleep 60", timeout="0.5") == "0" and "no answer in 0.5 s" in node.log
    assert node.verdict(script="/no/such/script") == "0" and "is missing" in node.log
    assert node.verdict(script="true", user="no-such-user") == "0" and "no user" in node.log
    assert node.verdict(process="no-such-process") == "0"
    assert node.verdict(process=Path("/proc/self/comm").read_text().strip()) == "1"
    assert node.run("check", "start", script="true", process="init") == 6


def test_the_cluster_has_the_latest_reason_for_as_long_as_a_check_fails(node: Node) -> None:
    reason, options = node.directory / "attribute-#failure-web", {"CRM_meta_interval": "1000"}
    program = node.script("alive", "#!/bin/sh\nkill -9 $$\n")
    node.verdict(script=f"{program} --password secret")
    assert reason.read_text() == f"{program} was killed by signal 9"
    os.chmod(program, 0o644)
    node.verdict("monitor", script=program, **options)
    assert reason.read_text() == f"{program} is not executable"
    reason.unlink()
    assert node.verdict("monitor", script=program) == "0" and reason.exists()
    assert node.verdict("monitor", script="true", **options) == "1" and not reason.exists()


def test_no_shell_interprets_the_command(node: Node) -> None:
    program = node.script("record", f'printf "%s\\n" "$@" >{node.directory}/words\n')  # It has no `#!` line.
    assert node.verdict(script=f"{program} 'a b' $(id) ; *") == "1"
    assert (node.directory / "words").read_text().splitlines() == ["a b", "$(id)", ";", "*"]


@needs_root
def test_a_script_runs_as_its_user_and_root_runs_only_secure_ones(node: Node) -> None:
    assert node.verdict(script="sh -c 'test $(id -un) = nobody && ! id -G | grep -qw 0'", user="nobody") == "1"
    program = node.script("shared", "#!/bin/sh\n")
    os.chmod(program, 0o757)
    assert node.verdict(script=program) == "1"
    assert node.verdict(script=program, secure="true") == "0" and "another user can change" in node.log


@pytest.mark.parametrize(
    ("attribute", "value", "state", "priority"),
    [("soft", "0", "BACKUP", 80), ("hard", "0", "FAULT", 100), ("shutdown", "1700000000", "STOP", 100)],
)
def test_notify_calls_the_scripts_of_each_state_once(
    node: Node, attribute: str, value: str, state: str, priority: int
) -> None:
    program = node.script("record", f'#!/bin/sh\necho "$@" >>{node.directory}/calls\nexit 1\n')
    parameters = {f"notify_{name}": f"{program} {name}" for name in ("master", "backup", "fault", "stop")}
    parameters |= {"notify": f"{program} any", "checks": "soft:-20 hard:0", "patience": "30"}
    assert [node.run("notify", action, **parameters) for action in ("monitor", "start", "start", "monitor")] == [
        7,
        0,
        0,
        0,
    ]
    (node.directory / f"attribute-{attribute}").write_text(value)
    assert [node.run("notify", action, **parameters) for action in ("stop", "stop", "monitor")] == [0, 0, 7]
    assert (node.directory / "calls").read_text().splitlines() == [
        *("master", "any INSTANCE web MASTER 100", state.lower(), f"any INSTANCE web {state} {priority}")
    ]


def test_a_slow_or_missing_notify_script_does_not_hold_up_the_group(node: Node) -> None:
    assert node.run("notify", "start", notify_master="sleep 2", notify="/no/such/script", patience="0") == 0
    assert "in the background" in node.log and "is missing" in node.log
