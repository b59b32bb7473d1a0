"""Tests of `crm cluster remove`, crmsh's form of `quorate node remove`, and of what `crm_node --remove` leaves."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.model.messages import protocol
from quorate.tools import pacemaker_commands
from quorate.tools.commands import nodes
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import capturing_invocation
from quorate.tools.shell.levels import cluster

from .fake_manager import FakeManager

SAID = "node node2 is removed\n"


@pytest.fixture
def manager(tmp_path: Path) -> Iterator[FakeManager]:
    with FakeManager(str(tmp_path)) as fake:
        yield fake


@pytest.fixture
def typed(monkeypatch: pytest.MonkeyPatch) -> list[list[str]]:
    """Record the quorate commands that the shell runs. They succeed only for node2."""
    lines: list[list[str]] = []

    def run(argv: list[str], **_: object) -> subprocess.CompletedProcess[str]:
        lines.append(argv[argv.index("quorate.cli.main") + 1 :])
        if "node2" in argv:
            return subprocess.CompletedProcess(argv, 0, SAID, "warning: one is left\n")
        return subprocess.CompletedProcess(argv, 64, "", "error: node1 is this very node\n")

    monkeypatch.setattr(cluster.subprocess, "run", run)
    return lines


def crm(manager: FakeManager, line: str, *, command: str = "crm") -> tuple[int, str, str]:
    call, out, err = capturing_invocation(command, *line.split(), environ={"QUORATE_RUN": manager.directory})
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


def test_a_script_must_pass_yes_when_the_node_is_up(manager: FakeManager, typed: list[list[str]]) -> None:
    assert crm(manager, "cluster remove node2") == (
        1,
        "",
        "ERROR: node2 is up; to stop and remove it: crm cluster remove node2 --yes\n",
    )
    assert typed == []


@pytest.mark.parametrize(
    "line", ["cluster remove node2 --yes", "cluster remove -y -c node2", "cluster delete -q -y node2"]
)
def test_the_crmsh_spellings_are_accepted(manager: FakeManager, typed: list[list[str]], line: str) -> None:
    code, out, err = crm(manager, line)
    assert (code, err) == (0, "WARNING: one is left\n") and out.endswith(SAID)
    assert typed == [["node", "remove", "node2", "--stop", "--yes"]]


def test_a_refusal_is_shown_in_the_format_of_the_shell(manager: FakeManager, typed: list[list[str]]) -> None:
    code, _, err = crm(manager, "-F cluster remove node1 node2")
    assert (code, err) == (1, "ERROR: node1 is this very node\n")
    assert typed == [["node", "remove", "node1", "--stop", "--yes", "--force"]]


def test_a_node_that_only_the_cib_knows_is_removed_from_it(manager: FakeManager, typed: list[list[str]]) -> None:
    assert crm(manager, "cluster remove old")[0] == 0
    assert [request.node for request in manager.asked if isinstance(request, protocol.NodeRemovalRequest)] == ["old"]
    assert typed == []


def test_removing_a_node_only_from_the_cib_warns_that_it_keeps_its_vote(manager: FakeManager) -> None:
    """Like Pacemaker's command, it leaves the node list alone."""
    warning = "node2 still has its vote; to remove it permanently: quorate node remove node2\n"
    assert crm(manager, "--remove node2", command="crm_node") == (0, "", warning)
    assert crm(manager, "--remove remote1", command="crm_node") == (0, "", "")


def test_a_second_removal_does_not_deny_the_vote(manager: FakeManager, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(backend: object, name: str, *, forced: bool) -> None:
        raise CommandFailed(Exit.NOSUCH, f"{name} is not a node of this cluster")

    monkeypatch.setattr(nodes, "remove_node", refuse)
    for name, expected in (("node2", "still has its vote"), ("node9", "is not a node")):
        code, _, error = crm(manager, f"--remove {name}", command="crm_node")
        assert code == Exit.NOSUCH and expected in error


def test_unsupported_forms_are_refused(manager: FakeManager, typed: list[list[str]]) -> None:
    assert "quorate arbiter remove" in crm(manager, "cluster remove --qdevice")[2]
    for line in ("cluster remove", "cluster remove node2 --purge"):
        assert crm(manager, line)[0] == 1
    assert typed == []
