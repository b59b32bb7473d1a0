"""Resources that ACLs hide from a user are not reported as stopped by the commands that show what runs."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate.cli.explain_resource import explain
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.unit.tools.monitor.monitor_helpers import run as crm_mon

from .fake_manager import FakeManager

TOLD = "ACLs hide the state of the nodes from you"


@pytest.fixture
def manager(tmp_path: Path) -> Iterator[FakeManager]:
    with FakeManager(str(tmp_path)) as manager:
        status = manager.cib.root.find("status")
        assert status is not None
        for state in list(status):
            status.remove(state)
        yield manager


@pytest.fixture
def place(manager: FakeManager) -> Path:
    return Path(manager.directory)


@pytest.mark.parametrize(
    "args", [("--locate", "-r", "web"), ("--list",), ("--why", "-r", "web"), ("--restart", "-r", "web")]
)
def test_crm_resource_does_not_answer(place: Path, args: tuple[str, ...]) -> None:
    call, out, err = capturing_invocation("crm_resource", *args, environ={"QUORATE_RUN": str(place), "TZ": "UTC"})
    assert pacemaker_commands.execute(call) == 4 and out.getvalue() == "" and TOLD in err.getvalue()


def test_parameters_can_be_read_all_the_same(place: Path) -> None:
    call, out, err = capturing_invocation(
        "crm_resource", "-r", "web", "--query-xml", environ={"QUORATE_RUN": str(place), "TZ": "UTC"}
    )
    assert pacemaker_commands.execute(call) == 0 and 'id="web"' in out.getvalue(), err.getvalue()


def test_crm_mon_begins_with_the_acl_notice(place: Path) -> None:
    assert crm_mon(place, "-1V").startswith(f"!! {TOLD}")
    assert crm_mon(place, "--simple-status").startswith(f"CLUSTER WARN: {TOLD}")


def test_explain_does_not_say_that_it_is_stopped(place: Path) -> None:
    for args in (["web"], []):
        result = CliRunner(env={"QUORATE_RUN": str(place)}).invoke(explain, args)
        assert TOLD in result.output and "stopped" not in result.output.lower()


def test_a_node_that_has_not_joined_yet_hides_nothing(manager: FakeManager, place: Path) -> None:
    """A script may ask as root right after the node starts."""
    manager.is_joined = False
    call, out, err = capturing_invocation("crm_resource", "--list", environ={"QUORATE_RUN": str(place), "TZ": "UTC"})
    assert pacemaker_commands.execute(call) == 0 and "web" in out.getvalue() and TOLD not in err.getvalue()
    assert TOLD not in CliRunner(env={"QUORATE_RUN": str(place)}).invoke(explain, ["web"]).output
