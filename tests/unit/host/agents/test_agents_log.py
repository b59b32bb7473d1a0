"""An error that an agent writes only to its log is reported with the failure."""

from __future__ import annotations

import errno
import os
import time
from pathlib import Path

import pytest

from quorate.host.agents import agents_log
from quorate.host.agents.agents_log import AgentsLog
from quorate.host.agents.launcher import AgentCall, AgentLauncher
from tests.waiting import growing

from .conftest import AgentRig, agent

STOCK = Path("/usr/lib/ocf/lib/heartbeat/ocf-shellfuncs")
# This imitates `__ha_log` in Debian's ocf-shellfuncs.
LOG = r"""log() {
    level=$1; shift
    echo "x($OCF_RESOURCE_INSTANCE)[$$]:	Dec 23 00:23:17 $level: $*" >>"$HA_DEBUGLOG"
}
"""


def test_an_error_in_the_agents_log_is_reported_with_the_failure(rig: AgentRig) -> None:
    rig.ocf(f'{LOG}log INFO "using nginx"; echo unrelated >&2; log ERROR "unknown directive"; log INFO more; exit 5')
    assert rig.exited(agent("start")).errors == "unrelated\nERROR: unknown directive\n"


@pytest.mark.parametrize(
    ("operation", "interval_ms", "code", "said"),
    [
        ("start", 0, 0, ""),
        ("monitor", 0, 7, ""),
        ("monitor", 10_000, 7, "ERROR: gone\n"),
        ("monitor", 10_000, 8, ""),
    ],
)
def test_only_failures_are_looked_up(rig: AgentRig, operation: str, interval_ms: int, code: int, said: str) -> None:
    rig.ocf(f"{LOG}log ERROR gone; exit {code}")
    assert rig.exited(agent(operation, interval_ms=interval_ms)).errors == said


def test_each_resource_has_its_own_lines_and_each_action_too(rig: AgentRig) -> None:
    rig.ocf(f'{LOG}log ERROR "$OCF_RESKEY_text"; exit 1')
    first, second = (agent("start", key=name, resource=name, parameters={"text": f"of {name}"}) for name in "ab")
    errors = {answer.key: answer.errors for action in (first, second) for answer in rig.run(action)}  # type: ignore[union-attr]
    assert errors == {"a": "ERROR: of a\n", "b": "ERROR: of b\n"}
    assert {answer.key: answer.errors for answer in rig.run(first, second)} == errors  # type: ignore[union-attr]


def test_a_stop_that_fails_silently_reports_its_last_line(rig: AgentRig) -> None:
    rig.ocf(f'{LOG}log INFO begun; log INFO "still up after 15s, sending SIGKILL"; exit 1')
    assert rig.exited(agent("stop")).errors == "still up after 15s, sending SIGKILL\n"
    assert rig.exited(agent("start")).errors == ""


def test_at_a_timeout_the_last_line_says_what_it_waited_for(rig: AgentRig) -> None:
    rig.ocf(f'{LOG}log INFO begun; log INFO "waiting for the disk"; sleep 60')
    for timeout_ms in growing(300):
        exited = rig.exited(agent("start", timeout_ms=timeout_ms))
        if exited.errors not in ("", "begun\n"):
            break
    assert exited.timed_out and exited.errors == "waiting for the disk\n"


@pytest.mark.parametrize("line", ["(" * 16_000, "(" * 2_000 + ")[1]:\t" * 1_000, "x(r)[1]:\t" + "A(" * 8_000])
def test_no_line_holds_up_the_manager(tmp_path: Path, line: str) -> None:
    log = AgentsLog(tmp_path / "agents.log")
    log.path.write_text(f"{line}\nx(r)[1]:\tDec 23 00:23:17 ERROR: gone\n")
    started_at = time.process_time()
    assert log.logged_errors(0, "r", with_last_line=False) == "ERROR: gone\n"
    assert time.process_time() - started_at < 0.5


def test_the_file_stays_small_and_nothing_depends_on_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    log = AgentsLog(tmp_path / "agents.log")
    assert log.end_offset() == 0 and log.logged_errors(0, "r", with_last_line=True) == ""
    log.prepare()
    assert log.path.stat().st_mode & 0o777 == 0o600
    line = "x(r)[1]:\tDec 23 00:23:17 ERROR: full\n"
    log.path.write_text(line * 5)
    monkeypatch.setattr(agents_log, "LOG_BYTES_MAX", 100)
    assert log.end_offset() == 0 and log.path.stat().st_size == 0
    log.path.write_text(line)
    assert (
        log.logged_errors(500, "r", with_last_line=False) == "ERROR: full\n"
    )  # the log was truncated while the action ran
    log.path.write_text(line.replace("\n", "\n  and more\n") + "garbage\n" + line.replace("(r)", "(s)"))
    assert log.logged_errors(0, "r", with_last_line=False) == "ERROR: full and more garbage\n"


@pytest.mark.skipif(not STOCK.exists(), reason="the package resource-agents is not installed")
def test_the_distributions_own_functions_write_there(rig: AgentRig) -> None:
    rig.ocf(
        f"OCF_ROOT=/usr/lib/ocf; . {STOCK}\n"
        'ocf_log info fine; ocf_run sh -c "echo unknown directive; exit 1"; ocf_exit_reason "no such file"; exit 6'
    )
    exited = rig.exited(agent("start"))
    assert exited.reason == "no such file" and "ERROR: unknown directive \n" in exited.errors


def test_an_agent_gets_no_log_that_has_become_read_only(rig: AgentRig, monkeypatch: pytest.MonkeyPatch) -> None:
    rig.ocf('echo "${HA_DEBUGLOG:+has log}"')
    open_file, start = os.open, AgentLauncher.start

    def open_read_only(path: str, flags: int, *mode: int) -> int:
        if flags & os.O_WRONLY and str(path).startswith(str(rig.settings.run_directory)):
            raise OSError(errno.EROFS, os.strerror(errno.EROFS))
        return open_file(path, flags, *mode)

    def start_read_only(launcher: AgentLauncher, call: AgentCall) -> None:
        assert agents_log.DEBUG_LOG_VARIABLE in launcher._log.environment_for_agent(call.command.environment)
        with monkeypatch.context() as patch:
            patch.setattr(os, "open", open_read_only)
            start(launcher, call)

    assert rig.exited(agent("start")).output == "has log\n"
    monkeypatch.setattr(AgentLauncher, "start", start_read_only)
    assert rig.exited(agent("start")).output == "\n"
