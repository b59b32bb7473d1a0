"""Test what the status of a simulated pair without a fence device says about its harmless services."""

from __future__ import annotations

import pytest

from quorate.diagnosis.doctor import summarize_health
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.tools.monitor.headlines import top_lines
from tests.campaigns.daily.configuration import (
    ConfigurationPiece,
    format_cib,
    format_fence_device,
    format_primitive,
)
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.shell import SimulatedConnection, run_crm

NODES = ("n1", "n2")
FRONT = ConfigurationPiece(
    id="front",
    xml=format_primitive("front", "Service", meta={"overlap": "harmless"}),
    constraints='<rsc_location id="home" rsc="front" node="n2" score="50"/>',
)


def formed(fencing: str) -> SimulatedDay:
    cib = format_cib(NODES, [FRONT], {"stonith-enabled": fencing}, 100)
    day = SimulatedDay(1, run_crm, fixed_cib=cib.replace(format_fence_device(NODES).encode(), b""))
    day._start_cluster()
    return day


def status(day: SimulatedDay) -> tuple[list[str], tuple[str, ...]]:
    """Return the codes of n1's verdict, and the lines at the top of its status."""
    reply = SimulatedConnection(day.cluster, "n1").ask(protocol.StatusQuery(serial=1, cib=True), protocol.StatusReply)
    cib, now = Cib.parse(reply.cib or b""), day.cluster.nodes["n1"].wall_time
    return [point.code for point in summarize_health(cib, now, reply)], top_lines(cib.root, now, reply)


def boot_alone(day: SimulatedDay) -> None:
    for node in day.cluster.nodes.values():
        node.power_off()
    day.world.run_until(day.world.now + SECOND)
    day.cluster.nodes["n1"].boot()
    day.world.run_until(day.world.now + 15 * SECOND)


@pytest.mark.parametrize("fencing", ["true", "false"])
def test_the_status_follows_a_failover(fencing: str) -> None:
    day = formed(fencing)
    assert status(day) == (["failover-unknown"], ())
    day.cluster.nodes["n2"].power_off()
    day.world.run_until(day.world.now + 15 * SECOND)
    assert day.cluster.owners("front") == ["n1"]
    codes, lines = status(day)
    if fencing == "true":
        assert codes == ["lost", "question"]
        (line,) = lines
        assert line.startswith("n2 was lost. These have failed over: front. Changes to the services are provisional")
    else:
        assert (codes, lines) == (
            ["next-alone"],
            (
                "front runs on n1 alone: n2 is not in the cluster. "
                "If n2 is off, power it on. Otherwise `quorate doctor` there says why it does not join",
            ),
        )
    code, output = run_crm(day.cluster, "n1", "resource meta front set priority 1")
    assert (code, "provisional" in output) == (0, fencing == "true")


@pytest.mark.parametrize("fencing", ["true", "false"])
def test_a_node_that_boots_alone_says_that_it_serves(fencing: str) -> None:
    day = formed(fencing)
    boot_alone(day)
    assert day.cluster.owners("front") == ["n1"]
    codes, (line,) = status(day)
    assert codes[0] == "lost"
    assert line.startswith("n2 is not in the cluster. The services start without it. Changes to the services are")


def test_a_clone_that_ran_on_both_nodes_has_not_failed_over() -> None:
    day = formed("true")
    proxy = format_primitive("proxy", "Service", meta={"overlap": "harmless"})
    assert day.write_section("resources", f'<clone id="proxies">{proxy}</clone>')
    day.world.run_until(day.world.now + 5 * SECOND)
    assert len(day.cluster.owners("proxy")) == 2
    day.cluster.nodes["n2"].power_off()
    day.world.run_until(day.world.now + 15 * SECOND)
    assert any("These have failed over: front. Changes" in line for line in status(day)[1])


def test_a_node_that_boots_alone_says_that_other_services_wait() -> None:
    day = formed("true")
    assert day.write_section("resources", format_primitive("data", "Service"))
    day.world.run_until(day.world.now + SECOND)
    boot_alone(day)
    assert (day.cluster.owners("front"), day.cluster.owners("data")) == (["n1"], [])
    codes, lines = status(day)
    assert codes[:2] == ["down-here", "no-quorum-harmless"]
    assert "only services with overlap=harmless are started here" in lines[1] and lines[0].startswith("data does not")
