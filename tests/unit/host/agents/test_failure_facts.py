"""Tests which facts a node adds to a failure, and that it states no false cause."""

from __future__ import annotations

import asyncio
import calendar
import os
import signal
import socket
from pathlib import Path
from unittest import mock

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host.agents import AgentRunner
from quorate.host.agents.failures import collector, inspections, process_exits
from quorate.host.agents.failures.findings import FileSystem, Listener, LoggedErrors, load_findings, select_facts
from quorate.host.agents.failures.routine_output import PROBE, RoutineOutput
from quorate.host.agents.failures.targets import InspectionTargets, select_targets
from quorate.host.event_loop import disk_threads
from quorate.host.event_loop.optional_parts import OptionalPartGuard
from quorate.host.inspector import service_log
from quorate.host.inspector.listeners import find_listeners
from quorate.host.services.processes import Process
from quorate.model.cib import Cib
from quorate.model.cib.file_systems import find_needed_directories
from quorate.model.words import in_words
from tests.waiting import PATIENCE_SECONDS

from .conftest import AgentRig, agent

GIB = 1 << 30
DATA = FileSystem(path="/data", mount_point="/data", is_mount_point=True, total_bytes=GIB, free_bytes=GIB // 2)
MANAGED = {"managed_paths": ("/data",)}
NOON = calendar.timegm((2026, 1, 2, 12, 0, 0))


def list_codes(findings, is_own=False, failed=(), **targets) -> list[str]:
    facts = select_facts(findings, InspectionTargets(**targets), failed, lambda _: is_own, str)
    return [fact.code.removeprefix("failures.") for fact in facts]


@pytest.mark.parametrize(
    ("state", "context", "codes"),
    [
        ({}, MANAGED, []),
        ({"free_bytes": 15 << 20}, {}, ["full"]),
        ({"free_bytes": 4 << 20, "total_bytes": 5 << 20}, {}, []),
        ({"free_bytes": 0, "total_bytes": 0}, {}, []),
        ({"free_bytes": 0, "is_mount_point": False}, MANAGED, []),
        ({"lacks_inodes": True}, {}, ["no-inodes"]),
        ({"is_read_only": True}, MANAGED, ["read-only"]),
        ({"is_read_only": True, "free_bytes": 0}, {}, []),
        ({"is_read_only": True}, {"agent_errors": "touch: Read-only file system"}, ["read-only"]),
        ({}, {"failed": ["/data"]}, ["file-system-failed"]),
    ],
)
def test_a_file_system_is_named_only_if_it_is_at_fault(state, context, codes) -> None:
    assert list_codes([msgspec.structs.replace(DATA, **state)], **context) == codes


def test_a_listener_is_named_only_if_it_is_in_the_way() -> None:
    listener = Listener(address="0.0.0.0", port=80, pid=9, name="other", start_ticks=1)
    elsewhere = msgspec.structs.replace(listener, address="10.0.0.9")
    assert list_codes([listener]) == ["port-in-use"]
    assert list_codes([listener], is_own=True) == list_codes([elsewhere]) == []
    assert list_codes([elsewhere], agent_errors="10.0.0.9:80: Address already in use") == ["port-in-use"]
    assert list_codes([listener, LoggedErrors(path="/log", lines=("FATAL: bad file",))]) == ["logged"]


def test_the_owner_of_a_port_is_found() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        owners = [(owner["address"], owner["pid"]) for owner in find_listeners([server.getsockname()[1]])]
    assert ("127.0.0.1", os.getpid()) in owners


def test_only_what_a_service_writes_or_binds_is_inspected() -> None:
    parameters = {"pgdata": "/data/pg", "config": "/etc/pg.conf", "pgctl": "/usr/bin/pg_ctl"}
    defaults = {"pgport": "5432", "logfile": "/dev/null", "pghost": ""}
    start = select_targets(agent("start", parameters=parameters), defaults, ["/data"], 0, "")
    assert (start.paths, start.ports, start.discarding_parameter) == (("/data", "/data/pg"), (5432,), "logfile")
    assert not select_targets(agent("monitor"), defaults, [], 0, "").ports
    assert not select_targets(agent("start", parameters={"host": "far", "port": "22"}), {}, [], 0, "").ports
    assert not select_targets(agent("start", name="IPaddr2"), {}, ["/data"], 0, "").paths


def test_a_service_needs_the_writable_mounts_that_precede_it() -> None:
    def mount(name: str, options: str = "") -> str:
        return (
            f'<primitive id="{name}" class="ocf" provider="heartbeat" type="Filesystem"><instance_attributes id="{name}-i">'
            f'<nvpair id="{name}-d" name="directory" value="/{name}/"/>'
            f'<nvpair id="{name}-o" name="options" value="{options}"/></instance_attributes></primitive>'
        )

    cib = Cib.parse(
        f"""<cib admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/><nodes/><resources>
        <group id="g">{mount("data")}{mount("media", "ro")}<primitive id="db" class="lsb" type="db"/>{mount("later")}</group>
        <clone id="c">{mount("shared")}</clone>{mount("other")}</resources>
        <constraints><rsc_order id="o" first="c" then="g"/></constraints></configuration><status/></cib>""".encode()
    )
    assert find_needed_directories(cib, "db", "n1") == ["/data", "/shared"]


@pytest.mark.parametrize(
    ("text", "errors"),
    [
        ("2026-01-02 12:00:00.4 UTC [7] FATAL:  old\n2026-01-02 12:00:01.1 UTC [8] FATAL:  new", ["FATAL: new"]),
        ("2026-01-02 12:00:01 0 [ERROR] bad option\n2026-01-02 12:00:01 0 [ERROR] Aborting", ["[ERROR] bad option"]),
        ("2026-01-02 12:00:01 UTC [8] FATAL:  one\n2026-01-02 12:00:01 UTC [8] PANIC:  two", ["PANIC: two"]),
        ("postgres: could not read old\npostgres: could not read new", ["postgres: could not read new"]),
        ("2026-01-02 12:00:01 UTC [8] FATAL:  the database system is starting up", []),
        ("2026-01-02 12:00:01 UTC [8] STATEMENT:  select 'FATAL',\n\t'Permission denied'", []),
        ("", []),
        ("2026-01-01 09:00:00 0 [ERROR] of yesterday, in a file that was touched today", []),
        ("2026-01-02 12:00:01 5 [ERROR] Slave SQL: Error on query. Query: 'CREATE USER a IDENTIFIED BY 'b''", []),
        ("2026-01-02 12:00:01 UTC [8] FATAL:  unsupported frontend protocol 0.0", []),
    ],
)
def test_only_recent_errors_of_the_server_are_quoted(text: str, errors: list[str]) -> None:
    assert service_log.select_errors(text, NOON + 0.5, NOON + 2) == errors


def test_an_old_log_and_a_pipe_are_not_read(tmp_path: Path) -> None:
    (tmp_path / "log").write_text("FATAL: old\n")
    os.utime(tmp_path / "log", (1, 1))
    os.mkfifo(tmp_path / "pipe")
    assert service_log.find_errors(f"{tmp_path}/log", 2) == service_log.find_errors(f"{tmp_path}/pipe", 2) == []


def test_an_oom_kill_must_be_that_of_the_service() -> None:
    log = "<3>[  100.5] Memory cgroup out of memory: Killed process 42 (mariadbd) total-vm:9kB\n"
    assert process_exits.find_oom_kill(log, [42], ["mariadbd"], 500)
    assert process_exits.find_oom_kill(log, [7], ["mariadbd"], 100)
    assert not process_exits.find_oom_kill(log, [7], ["mariadbd"], 500)
    assert not process_exits.find_oom_kill(log, [7], ["nginx"], 100)


def test_an_exit_is_described_as_far_as_it_is_known() -> None:
    facts = [process_exits.describe_exit(Process(7, 1, "/bin/db"), status) for status in (signal.SIGSEGV, 3 << 8, None)]
    facts += process_exits.describe_unit_exit(
        "db.service", {"Result": "signal", "ExecMainCode": 2, "ExecMainStatus": 9}
    )
    facts += process_exits.describe_unit_exit(
        "db.service", {"Result": "timeout", "ExecMainCode": 2, "ExecMainStatus": 9}
    )
    assert list(map(in_words, facts)) == [
        "db (PID 7) was killed by signal 11 (SIGSEGV)",
        "db (PID 7) exited with status 3",
        "db (PID 7) exited",
        "db.service was killed by signal 9 (SIGKILL)",
    ]


def test_routine_output_is_no_cause() -> None:
    output = RoutineOutput()
    output.record_success("r", "monitor", "2026-01-02 10:00:00 no conf.d\nstatus 200\n")
    output.record_success("r", "start", "refused\n")
    output.record_success("r", PROBE, "no such file\n")
    assert (
        output.filter_failure("r", "monitor", "2026-01-02 10:00:10 no conf.d\nstatus 500\nrefused\n")
        == "status 500\nrefused\n"
    )
    assert output.filter_failure("r", "start", "no such file\n") == "no such file\n"
    assert output.filter_failure("r", "start", "no such file\nERROR: typo\n") == "ERROR: typo\n"


def test_a_failed_start_quotes_the_log_without_secrets(rig: AgentRig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(inspections, "DEADLINE_S", PATIENCE_SECONDS)
    monkeypatch.setattr(disk_threads, "WAIT_SECONDS", PATIENCE_SECONDS)
    monkeypatch.setattr(collector, "_FILE_CLOCK_LAG_S", PATIENCE_SECONDS)
    rig.ocf('echo "FATAL: bad option password=hush" > $OCF_RESKEY_logfile; exit 1')
    *_, fact = rig.exited(agent("start", parameters={"logfile": f"{rig.root}/log"})).facts
    assert "bad option" in in_words(fact) and "hush" not in in_words(fact)


def test_inspectors_that_never_exit_are_bounded_and_hold_back_no_result(monkeypatch: pytest.MonkeyPatch) -> None:
    class HungProcess:
        output = msgspec.json.encode(DATA) + b'\n{"type": "lo'
        kill = mock.Mock()

    monkeypatch.setattr(inspections, "RunningProcess", lambda *_, **__: HungProcess())
    monkeypatch.setattr(inspections, "DEADLINE_S", 0)

    async def inspect_many() -> list[bytes]:
        runner, outputs = inspections.Inspections(asyncio.get_running_loop(), {}), asyncio.Queue()
        for _ in range(10):
            runner.run(InspectionTargets(), outputs.put_nowait)
        return [await outputs.get() for _ in range(10)]

    assert list(map(load_findings, asyncio.run(inspect_many()))).count([DATA]) == inspections.INSPECTORS_MAX


START = agent("start", parameters={"data": "/data", "port": "80"})


@pytest.fixture
def inspector(monkeypatch: pytest.MonkeyPatch) -> mock.Mock:
    """Return the constructor of inspectors that never answer."""
    constructor = mock.Mock(return_value=mock.Mock(output=b""))
    monkeypatch.setattr(inspections, "RunningProcess", constructor)
    monkeypatch.setattr(inspections, "DEADLINE_S", 3600)
    return constructor


def fail_action(rig: AgentRig, action: fx.RunAgent, *effects, guards=None, **result) -> list[ev.AgentExited]:
    """Let an action fail, perform the effects, and return the results that are delivered without any wait."""

    async def run() -> list[ev.AgentExited]:
        results = []
        runner = AgentRunner(asyncio.get_running_loop(), results.append, rig.settings, **guards or {})
        runner._failure_facts.on_action_started(action, ())
        runner._deliver(ev.AgentExited(key=action.key, **{"rc": 1} | result))
        for effect in effects:
            runner.perform(effect)
            assert not results
        await asyncio.sleep(0)
        with mock.patch.object(inspections.Inspections, "close"):
            runner.close()
        return list(results)

    return asyncio.run(run())


def test_a_cancelled_action_does_not_wait_for_its_inspector(rig: AgentRig, inspector: mock.Mock) -> None:
    assert not fail_action(rig, START)
    assert len(fail_action(rig, START, fx.KillAgent(key=START.key))) == 1
    inspector.return_value.kill.assert_called_once()


@pytest.mark.parametrize(
    ("action", "result"),
    [
        (START, {"timed_out": True, "is_still_alive": True}),
        (START, {"is_system_shutdown": True}),
        (agent(name="Filesystem", parameters={"directory": "/data"}), {"timed_out": True}),
    ],
)
def test_a_hung_mount_and_a_shutdown_are_not_inspected(rig: AgentRig, inspector: mock.Mock, action, result) -> None:
    assert len(fail_action(rig, action, **result)) == 1 and not inspector.called


@pytest.mark.parametrize(("rc", "ports"), [(1, [80]), (5, []), (6, [])])
def test_a_port_is_no_cause_of_an_invalid_configuration(rig: AgentRig, inspector: mock.Mock, rc, ports) -> None:
    fail_action(rig, START, rc=rc)
    assert msgspec.json.decode(inspector.call_args.kwargs["stdin"])["ports"] == ports


def test_an_internal_error_costs_neither_the_result_nor_the_detection_of_crashes(rig: AgentRig) -> None:
    events, facts = OptionalPartGuard("events", mock.Mock()), OptionalPartGuard("incidents", mock.Mock())
    with mock.patch.object(collector, "select_targets", side_effect=ValueError):
        assert fail_action(rig, START, guards={"service_event_guard": events, "failure_fact_guard": facts})
    assert facts.is_disabled and not events.is_disabled


def test_the_name_of_a_process_cannot_forge_a_line() -> None:
    name = "a\n\x1b[2J"
    listener = Listener(address="::", port=80, pid=9, name=name, start_ticks=1)
    (port_fact,) = select_facts([listener], InspectionTargets(), (), lambda _: False, str)
    assert in_words(port_fact).isprintable()
    assert in_words(process_exits.describe_exit(Process(7, 1, name), 9)).isprintable()
