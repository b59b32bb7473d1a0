"""Every command says so when a name does not exist, when its node is lost or off, and when the user may not look."""

from __future__ import annotations

import errno
import importlib
import json
import pkgutil
import re
import shlex
import socket
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from quorate.cli.main import quorate
from quorate.model.messages import protocol
from quorate.simulation.cluster import SimulatedCluster
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import COMPAT_COMMANDS, capturing_invocation
from quorate.tools.shell import levels
from tests.runner import RUNNER

from .named_commands import NOT_OF_THE_CLUSTER, ROWS
from .served_cluster import ask, degraded_cluster, format_settings, served, start_cluster, status, wait

CLICK_PARAMETERS = {"node", "nodes", "resource", "resources", "names", "service", "former", "decision_and_node"}


class Site:
    """A cluster with a lost and an offline node, and the environment in which commands reach it."""

    def __init__(self, directory: Path) -> None:
        (directory / "quorate.toml").write_text(format_settings(directory))
        self.environ = {"QUORATE_RUN": str(directory), "QUORATE_CONFIG": str(directory / "quorate.toml")}
        self.cluster: SimulatedCluster = degraded_cluster(directory)

    def run(self, line: str, node: str = "n2", resource: str = "web") -> tuple[int, str]:
        program, *arguments = shlex.split(line.format(node=node, resource=resource))
        if program == "quorate":
            result = RUNNER.invoke(quorate, arguments, env=self.environ, standalone_mode=False)
            assert result.exception is None or isinstance(result.exception, SystemExit), result.exception
            return result.return_value or result.exit_code, result.output
        call, out, err = capturing_invocation(program, *arguments, environ=self.environ)
        return pacemaker_commands.execute(call), out.getvalue() + err.getvalue()


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    directory = tmp_path_factory.mktemp("site")
    site = Site(directory)
    with served(site.cluster, directory):
        yield site


@pytest.fixture
def no_rights(monkeypatch: pytest.MonkeyPatch) -> None:
    """Refuse every connection, as the kernel does for a user outside haclient. Root is never refused."""

    def refuse(self: socket.socket, address: object) -> None:
        raise PermissionError(errno.EACCES, "Permission denied")

    monkeypatch.setattr(socket.socket, "connect", refuse)


@pytest.mark.parametrize(
    ("key", "kind"),
    [(key, kind) for key, row in ROWS.items() for kind in ("node", "resource") if f"{{{kind}}}" in row.line],
)
def test_an_unknown_name_is_refused_and_leaves_nothing(site: Site, key: str, kind: str) -> None:
    row = ROWS[key]
    code, output = site.run(row.line, **{kind: "nosuch"})
    assert code == row.unknown, output
    assert "nosuch" in output or not row.is_named
    if row.is_stored:
        assert "has no node nosuch" in output and site.run("crm configure delete on-nosuch")[0] == 0
    wait(site.cluster, 1)  # A delayed attribute would be written by now.
    assert b"nosuch" not in (status(site.cluster).cib or b"nosuch")


@pytest.mark.parametrize(
    ("key", "node"), [(key, node) for key, row in ROWS.items() for node in ("lost", "off") if getattr(row, node)]
)
def test_an_absent_node_is_reported_as_what_it_is(site: Site, key: str, node: str) -> None:
    expected_code, words = getattr(ROWS[key], node)
    code, output = site.run(ROWS[key].line, node=node)
    assert code == expected_code and words in output, output
    reply = status(site.cluster)
    assert [member.presence for member in reply.nodes if member.name == "lost"] == ["lost"]
    assert not re.search(
        rb'uname="lost"((?!</node_state>).)*name="shutdown"', (reply.cib or b"").partition(b"<status")[2]
    )


@pytest.mark.usefixtures("no_rights")
@pytest.mark.parametrize("key", ROWS)
def test_a_user_without_rights_is_told_so(site: Site, key: str) -> None:
    code, output = site.run(ROWS[key].line)
    assert code != 0 and "haclient" in output, output
    assert not re.search("not running|does not run|node running", output)


@pytest.mark.usefixtures("no_rights")
def test_the_doctor_does_not_take_missing_rights_for_a_stopped_node(site: Site) -> None:
    _, output = site.run("quorate doctor")
    assert "not seen  the running cluster: No permission" in output and "is not running here" not in output


@pytest.mark.parametrize(
    "request_",
    [
        protocol.ShutdownRequest(serial=1, request="a", node="nosuch"),
        protocol.AttributeSet(serial=1, request="b", name="rack", value="a", node="nosuch"),
        protocol.AttributeSet(serial=1, request="c", name="rack", value=None, node="nosuch"),
        protocol.ClearHistory(serial=1, request="d", node="nosuch"),
        protocol.ResourceFail(serial=1, request="e", resource="web", node="nosuch"),
    ],
)
def test_the_manager_itself_refuses_an_unknown_node_and_names_the_nodes(site: Site, request_: protocol.Request) -> None:
    reply = ask(site.cluster, request_)
    assert reply.rc == 105 and reply.message.endswith("The nodes are: lost, n1, n2, n3, off")


def click_commands(command: click.Command, path: str) -> Iterator[str]:
    names = {parameter.name for parameter in command.params}
    options = {option for parameter in command.params for option in parameter.opts}
    if (
        names & CLICK_PARAMETERS
        or options & {"--node", "--resource"}
        or (path.startswith("quorate node ") and "name" in names)
    ):
        yield path
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            subcommand = command.get_command(context, name)
            assert subcommand is not None
            yield from click_commands(subcommand, f"{path} {name}")


def shell_commands() -> Iterator[str]:
    for module in pkgutil.iter_modules(levels.__path__):
        level = getattr(importlib.import_module(f"{levels.__name__}.{module.name}"), "LEVEL", None)
        for command in level.commands if level is not None else ():
            if re.search(r"\b(NODE|RESOURCE|CLONE)\b", command.usage):
                yield f"crm {level.name} {command.name}"


def pacemaker_options() -> Iterator[str]:
    for name in COMPAT_COMMANDS:
        table = getattr(pacemaker_commands.command_module(name), "TABLE", None)
        for option in table.options if table is not None else ():
            takes_name = option.metavar in ("NODE", "NODES", "HOST", "TARGET", "RESOURCE", "RSC")
            if len(option.key) > 1 and (takes_name or (option.metavar and option.key in ("node", "resource"))):
                yield f"{name} --{option.key}"


def test_every_command_with_a_name_is_in_the_table() -> None:
    commands = {*click_commands(quorate, "quorate"), *shell_commands(), *pacemaker_options()}
    exempt = {command for group in NOT_OF_THE_CLUSTER.values() for command in group}
    assert sorted(commands - ROWS.keys() - exempt) == []
    assert sorted(exempt - commands) == []
    assert [
        key for key, row in ROWS.items() if "{node}" in row.line and not (row.untried or (row.lost and row.off))
    ] == []


@pytest.mark.parametrize(
    ("variables", "reason"),
    [
        ({}, "failure reported by hand (root)"),
        ({"OCF_RESOURCE_INSTANCE": "web"}, "failure reported by the agent of web"),
        ({"OCF_RESOURCE_INSTANCE": "web", "QUORATE_FAIL_REASON": "the lock\nis lost"}, "the lock is lost"),
    ],
)
def test_a_reported_failure_says_who_reported_it(tmp_path: Path, variables: dict[str, str], reason: str) -> None:
    cluster = start_cluster(tmp_path, ("n1", "n2"))
    with served(cluster, tmp_path):
        environ = {"QUORATE_RUN": str(tmp_path), **variables}
        call, _, err = capturing_invocation("crm_resource", "--fail", "-r", "web", environ=environ)
        assert pacemaker_commands.execute(call) == 0, err.getvalue()
    wait(cluster, 1)
    assert f'exit-reason="{reason}"'.encode() in (status(cluster).cib or b"")


def test_the_doctor_names_the_memory_that_is_not_measured(site: Site) -> None:
    assert re.search("the memory of web.* is not measured", site.run("quorate doctor --brief")[1])
    missing = json.loads(site.run("quorate doctor --json")[1])["not_measured"]
    assert missing["nodes"] == ["n1", "n2", "n3"] and [service["name"] for service in missing["services"]] == ["web"]
