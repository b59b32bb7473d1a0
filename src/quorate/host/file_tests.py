"""Runs a service's own tests of its configuration, before its files are pushed. Each runs in a sandbox.

`files-test` never runs as root, and has no network, because a user with limited rights may have set it. The tests of
HAProxy, nginx, Apache, BIND and PHP-FPM are made from the unit's own command, and run as the unit does.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator
from pathlib import Path

import msgspec

from quorate.base.checks import programs
from quorate.model.agents.programs import SERVICE_SUFFIX, unit_name
from quorate.model.cib import Cib
from quorate.model.cib.resolved import ResolvedResource, resolved
from quorate.model.cib.service_files import find_service_files, list_mounts
from quorate.model.readiness import Candidate
from quorate.model.sentences import say
from quorate.model.service_files import FilesTestResult
from quorate.model.words import LocalizedError

from .agents.unit_queries import SystemdUnit
from .new_services import ask_systemd
from .readiness.loaded import loaded_paths
from .readiness.paths import ServicePathFinder
from .readiness.sandboxed_tests import config_test_command, format_reason, service_user
from .readiness.unit_commands import (
    UnitCommand,
    build_program_test,
    find_test_user,
    lacks_only_zone_files,
    list_tested_files,
    query_command,
)
from .readiness.unmounts import UnmountBegun, watch_for_unmounts

TEST_SECONDS = 60.0


class _Test(msgspec.Struct, frozen=True, kw_only=True):
    argv: tuple[str, ...]
    user: str
    has_network: bool = False  # A server resolves the names of its back ends.
    environment: dict[str, str] = {}
    configuration: tuple[str, ...] = ()


def run_file_tests(cib: Cib, service: str, *, node: str, run_directory: Path) -> list[FilesTestResult]:
    """Run each `files-test` of a service, and the known tests of its other members. Call it in the main thread."""
    mounts = tuple(directory for _, directory in list_mounts(cib))
    try:
        if not (tests := list(_list_tests(cib, service, node))):
            return []
        with watch_for_unmounts(run_directory):
            return [_run(test, mounts) for test in tests]
    except (LocalizedError, UnmountBegun) as error:
        return [FilesTestResult(command=service, problem=str(error), has_run=False)]


def _list_tests(cib: Cib, service: str, node: str) -> Iterator[_Test]:
    files, resolver = find_service_files(cib)[service], resolved(cib)
    members = [member for id in files.primitives if (member := resolver.find(id)) is not None]
    commands = {member.id: _query_member(member) for member in members}
    for owner, text in files.tests:
        try:
            argv = tuple(shlex.split(text))
        except ValueError:
            argv = ()
        if not argv or not argv[0].startswith("/"):
            raise LocalizedError(say("files.bad-test", resource=owner))
        users = (commands[member.id].user for member in members if owner in (part.id for part in member.lineage))
        yield _Test(argv=argv, user=next(filter(None, users), "nobody"))
    for member in members:
        if member.id not in dict(files.tests) and (test := _find_known_test(member, commands[member.id], node)):
            yield test


def _find_known_test(member: ResolvedResource, command: UnitCommand, node: str) -> _Test | None:
    if member.agent_class == "ocf":
        candidate = Candidate(id=member.id, standard="ocf", agent=member.agent_type, parameters=member.parameters(node))
        argv, user, environment = config_test_command(candidate), service_user(candidate), {}
    else:
        argv, user, environment = build_program_test(command.argv), find_test_user(command), command.environment
    if not argv:
        return None
    configuration = list_tested_files(argv)
    return _Test(argv=argv, user=user, has_network=True, environment=environment, configuration=configuration)


def _run(test: _Test, mounts: tuple[str, ...]) -> FilesTestResult:
    command = shlex.join(test.argv)
    sandbox = programs.Sandbox(user=test.user, has_own_network=not test.has_network, held_mounts=mounts)
    environ = {"PATH": programs.DEFAULT_PATH, "LC_ALL": "C.UTF-8", **test.environment}
    try:
        loads = loaded_paths({}, ServicePathFinder(), test.configuration)
        result = programs.run(test.argv, loads=loads, sandbox=sandbox, environ=environ, seconds=TEST_SECONDS)
    except programs.NotChecked as refusal:
        return FilesTestResult(command=command, problem=refusal.reason, has_run=False)
    if result.code is None:
        return FilesTestResult(command=command, problem=say("drill.no-end"), has_run=False)
    if lacks_only_zone_files(test.argv, result.out) and not all(map(os.path.ismount, mounts)):
        return FilesTestResult(command=command, problem="", has_run=True)  # They may be on another node's disk.
    reason = format_reason(result.out or result.errors) or say("drill.exit-code", code=result.code)
    return FilesTestResult(command=command, problem=reason if result.code else "", has_run=result.code >= 0)


def _query_member(member: ResolvedResource) -> UnitCommand:
    """Raises LocalizedError."""
    if member.agent_class != "systemd" or not (name := unit_name(member.agent_type)).endswith(SERVICE_SUFFIX):
        return UnitCommand()
    return ask_systemd(lambda bus: query_command(SystemdUnit(bus, name)))
