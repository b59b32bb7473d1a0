"""Tests of the headlines of `crm_mon` and `quorate status`: what is down, and what the next loss would take down."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate.cli.status import status as status_command
from quorate.model.cib import Cib
from quorate.model.dates.zones import UTC, LocalTime
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from quorate.tools.monitor.headlines import headlines
from quorate.tools.monitor.status import build_status
from quorate.tools.monitor.text import format_simple_status
from tests.unit.diagnosis.doctor.states import NOW, cluster
from tests.unit.diagnosis.doctor.verdict_helpers import ALL_UP, MATRIX, SILENT
from tests.unit.tools.monitor.monitor_helpers import run

from .fake_manager import CIB, FakeManager


@pytest.mark.parametrize(
    ("name", "told"),
    [
        ("all is well", ()),
        (
            "the server of a group starts nowhere",
            (
                "web is down: server does not run on any node. Start failed on n1, n2 and n3: exit code 1. Fix the cause, then run "
                "`crm resource cleanup server` (`quorate explain server`)",
            ),
        ),
        (
            "it has failed on the other nodes",
            (
                "app can run only on n1, because it has failed on n2 and n3. Fix the cause there and run `crm resource cleanup app`; "
                "the service may then move at once (`quorate explain app`)",
            ),
        ),
        (
            "the fence device is dead",
            (
                "No node can be fenced: power does not run. If n1 is lost, its services stay down. Start failed on "
                "n1, n2 and n3: exit code 1. Check the address, the password and the network of the device until "
                "`stonith_admin --query power` succeeds, then run: `crm resource cleanup power`",
            ),
        ),
        ("it is configured for one node", ()),
        (
            "a node is lost with its services",
            (
                "web has been down or unreachable for 1 min. n2 is lost, and fencing is failing. It is unknown whether "
                "web still runs there, so it is not started elsewhere",
                "n2 is lost. If one more node is lost, the cluster loses quorum and stops all services",
            ),
        ),
        # the manager reports what it is waiting for
        (
            "this partition has no quorum",
            (
                "web has been down or unreachable for 1 min. n2 is lost. It is unknown whether web still runs there. "
                "This partition has no quorum and starts nothing",
            ),
        ),
        (
            "a link is down",
            (
                "All services are running. n2 is unreachable on link a. If link b fails too, n1 loses n2, and services may stop "
                "(`quorate links`)",
            ),
        ),
    ],
)
def test_the_headlines_match_each_cluster_state(name: str, told: tuple[str, ...]) -> None:
    state, more, _ = MATRIX[name]
    assert headlines(state.cib.root, NOW, state.reply(**more)) == told


def test_monitoring_is_warned_of_what_is_down_and_not_of_a_node_in_standby() -> None:
    for name, line in (
        ("the other nodes are in standby", "CLUSTER OK: 1 node online, 2 standby nodes, "),
        ("a service has failed on every node", "CLUSTER WARN: app is down"),
        ("the standby of an address has no carrier", "CLUSTER WARN: n2 could not serve"),
        ("the arbiter is silent", "CLUSTER WARN: All services are running. The arbiter lock does not answer. If a"),
    ):
        state, more, _ = MATRIX[name]
        status = build_status(state.cib.root, LocalTime(NOW, UTC), reply=state.reply(**more))
        assert status.headlines and format_simple_status(status).startswith(line)


def test_monitoring_is_not_warned_of_an_arbiter_that_no_failover_needs() -> None:
    state = cluster(ALL_UP, size=5)
    status = build_status(state.cib.root, LocalTime(NOW, UTC), reply=state.reply(**SILENT))
    assert format_simple_status(status).startswith("CLUSTER OK")


def test_both_commands_begin_with_it(tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)) as manager:
        manager.cib = Cib.parse(CIB.replace(b'operation="start"', b'operation="stop"'))
        manager.banners = ("FENCING IS DISABLED",)
        first = "!! web is down (`quorate explain web`)\n!! FENCING IS DISABLED\n"
        assert run(tmp_path, "-1V").startswith(first)
        result = CliRunner(env={"QUORATE_RUN": str(tmp_path)}).invoke(status_command)
        assert result.output.startswith(first) and result.exit_code == 1
        assert "Services:\n  web  DOWN, stopped\n" in result.output
        call, out, _ = capturing_invocation("crm_mon", "--simple-status", environ={"QUORATE_RUN": str(tmp_path)})
        assert pacemaker_commands.execute(call) == 1
        assert out.getvalue() == "CLUSTER WARN: web is down (`quorate explain web`)\n"


def test_a_current_wait_is_listed_above_the_cost_of_the_next_loss() -> None:
    state, more, _ = MATRIX["a node is lost with its services"]
    _, first, second = build_status(state.cib.root, LocalTime(NOW, UTC), reply=state.reply(**more)).top_lines
    assert first.startswith("n2 was lost and is not fenced") and second.startswith(
        "n2 is lost. If one more node is lost"
    )
