"""Tests for deciding which processes belong to a service, using plain process records."""

from __future__ import annotations

import json
from typing import Any

import pytest

from quorate.core.leftovers import ServiceProcess, service_pids
from quorate.model.encoding.untrusted import ATTRIBUTE_CHARACTERS_MAX
from quorate.model.state import left_running
from quorate.model.words import in_words


def main(pid: int, program: str, **more: Any) -> ServiceProcess:
    return ServiceProcess(pid=pid, session=pid, program=program, is_main=True, **more)


def exited(pid: int, program: str) -> ServiceProcess:
    return main(pid, program, has_exited=True)


def other(pid: int, program: str, **more: Any) -> ServiceProcess:
    return ServiceProcess(pid=pid, program=program, **{"session": pid} | more)


CASES = {
    "workers of a killed master": ([exited(10, "postgres"), other(11, "postgres")], {11}),
    "a wrapper's child in its session": (
        [exited(10, "dash"), other(11, "java", session=10), other(12, "cat", parent_pid=11)],
        {11, 12},
    ),
    "a wrapper's child that was seen below it": (
        [exited(10, "dash"), other(11, "ssh", is_known_service_process=True)],
        {11},
    ),
    "a supervisor": (
        [main(10, "su"), other(11, "dash", parent_pid=10), other(12, "mariadbd", parent_pid=11, has_pid_file=True)],
        {10, 11, 12},
    ),
    "a supervisor beside a stopped process": ([exited(9, "logger"), main(10, "dash", has_crashed_child=True)], {10}),
    "a lost pid file beside a helper": ([main(10, "python3.11"), main(11, "python3.11", has_pid_file=True)], {10}),
    "the configured program with a pid file of its own": (
        [main(10, "haproxy", has_pid_file=True), main(11, "perl")],
        {10},
    ),
    "the configured program beside a stopped process": ([exited(9, "logger"), main(10, "haproxy")], {10}),
    "a helper of the same interpreter": (
        [exited(10, "python3.11"), main(11, "python3.11"), other(12, "python3.11", parent_pid=11)],
        set(),
    ),
    "a helper of the same program": ([exited(10, "redis-server"), main(11, "redis-server")], set()),
    "a helper that the service has detached": (
        [exited(10, "python3.11"), other(11, "python3.11"), other(12, "gpg-agent")],
        set(),
    ),
    "a shared supervisor": (
        [main(10, "python3.11", has_pid_file=True, has_crashed_child=True), other(11, "haproxy", parent_pid=10)],
        set(),
    ),
    "daemons for the whole machine": (
        [main(10, "rpcbind"), main(11, "iscsid"), main(12, "s3fs", serves_fuse=True)],
        set(),
    ),
    "an ssh master in the service's session": ([exited(10, "dash"), other(11, "ssh", session=10)], set()),
    "what an earlier stop has left": ([main(10, "perl", was_left_running=True)], set()),
    "unknown sessions and programs": (
        [ServiceProcess(pid=10, is_main=True, has_exited=True), ServiceProcess(pid=11)],
        set(),
    ),
    "an administrator's session in the service's tmux server": (
        [
            main(10, "tmux"),
            other(11, "bash", parent_pid=10, has_executed=True, is_group_leader=True),
            other(12, "java", parent_pid=10, has_executed=True, is_group_leader=True, is_from_own_start=True),
        ],
        {12},
    ),
    "a cycle of parents": ([other(10, "a", parent_pid=11), other(11, "b", parent_pid=10)], set()),
}


@pytest.mark.parametrize(("processes", "own"), CASES.values(), ids=CASES)
def test_which_processes_belong_to_the_service(processes: list[ServiceProcess], own: set[int]) -> None:
    assert service_pids(processes, {"haproxy", "python3.11"}) == own
    assert service_pids(processes[::-1], {"haproxy", "python3.11"}) == own


def test_the_report_of_what_is_left_running_is_bounded_and_harmless() -> None:
    processes = {f"r{number}": ["7 (\x1b[2J\n" + "x" * 200 + ")"] * 10 for number in range(100)}
    value = left_running.format_attribute(processes)
    assert value is not None and len(value) < 8000
    for text in (value, json.dumps(processes)):  # the second is from a remote node that applies no limits
        lines = [in_words(sentence) for sentence in left_running.status_messages("n1", text)]
        assert len(lines) == left_running.RESOURCES_MAX
        assert all(line.isprintable() and len(line) < 400 and line.endswith("...") for line in lines)
    too_long = json.dumps({"r": ["x" * ATTRIBUTE_CHARACTERS_MAX]})  # no remote node may set that much
    assert left_running.status_messages("n1", too_long) == []


@pytest.mark.parametrize("value", [None, "", "[]", '{"r": 1}', "{"])
def test_an_unreadable_report_is_ignored(value: str | None) -> None:
    assert left_running.status_messages("n1", value) == []


@pytest.mark.parametrize(
    ("parent", "child", "is_spared"),
    [
        (main(1_000, "tmux"), {"is_from_own_start": True}, True),
        (main(1_000, "helper"), {"has_executed": True, "is_group_leader": True}, True),
        (main(1_000, "helper", has_stopped_child=True), {"has_executed": True}, True),
        (main(1_000, "helper"), {"is_foreign_main": True}, True),
        (main(1_000, "postgres", has_stopped_child=True), {"is_group_leader": True}, False),
        (main(1_000, "dash"), {"has_executed": True}, False),
        (main(1_000, "dash"), {"has_executed": True, "is_group_leader": True, "is_from_own_start": True}, False),
        (main(1_000, "dash", has_stopped_child=True), {"has_executed": True, "is_newcomer": True}, False),
        (main(1_000, "cron", has_own_pid_file=True), {"has_executed": True, "is_group_leader": True}, False),
    ],
)
def test_a_child_from_another_resources_start_needs_more_evidence(
    parent: ServiceProcess, child: dict[str, bool], is_spared: bool
) -> None:
    processes = [parent, other(1_001, "job", parent_pid=1_000, is_from_other_start=True, **child)]
    assert service_pids(processes) == (set() if is_spared else {1_000, 1_001})
