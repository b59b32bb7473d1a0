"""Test `quorate what-if`, which re-enacts an incident and then simulates it with another setting."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest
from click.testing import CliRunner
from msgspec.structs import replace

from quorate.analysis.whatif.coverage import find_in_report
from quorate.analysis.whatif.reenactment import reenact
from quorate.analysis.whatif.script import ExternalEvent, ExternalEventKind
from quorate.cli import what_if
from quorate.model.ids import SECOND
from quorate.model.incidents import FactKind
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.idle import busy_reason
from quorate.simulation.world import World
from quorate.tools.failure import CommandFailed
from tests.runner import RUNNER

from .taped import Tapes

SETTINGS = """
cluster = "c"
node = "db1"
token_ms = 1000
key_file = "/key"
[[nodes]]
name = "db1"
id = 1
[[nodes]]
name = "db2"
id = 2
[[nodes]]
name = "db3"
id = 3
[[links]]
name = "net0"
kind = "udp"
addresses = { db1 = "10.0.0.1", db2 = "10.0.0.2", db3 = "10.0.0.3" }
"""
CIB = b"""<cib epoch="1" num_updates="0" admin_epoch="0" validate-with="pacemaker-3.9" crm_feature_set="3.20.1"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="true"/>
<nvpair id="o2" name="cluster-infrastructure" value="corosync"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="db1"/><node id="2" uname="db2"/><node id="3" uname="db3"/></nodes><resources>
<primitive id="power" class="stonith" type="fence_x"><instance_attributes id="p"><nvpair id="p1" name="pcmk_host_list" value="db1 db2 db3"/>
</instance_attributes></primitive><group id="g"><primitive id="pgsql" class="ocf" provider="heartbeat" type="pgsql"><operations>
<op id="ps" name="stop" interval="0" timeout="20s"/><op id="pm" name="monitor" interval="10s" timeout="20s"/></operations></primitive>
<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2"><operations><op id="vm" name="monitor" interval="10s" timeout="20s"/>
</operations></primitive></group><clone id="dbs"><meta_attributes id="d"><nvpair id="d1" name="promotable" value="true"/></meta_attributes>
<primitive id="my" class="ocf" provider="x" type="Database"><operations><op id="m1" name="monitor" interval="11s" role="Promoted"/>
<op id="m2" name="monitor" interval="10s"/></operations></primitive></clone></resources>
<constraints><rsc_location id="l" rsc="g" node="db1" score="50"/></constraints>
</configuration><status/></cib>"""


def standby(cluster: SimulatedCluster) -> None:
    """Put db1 into standby, while the database's stop takes longer than its timeout."""
    cluster.agents.duration_override = lambda node, effect: (
        25 * SECOND if (effect.resource, effect.operation) == ("pgsql", "stop") else None
    )
    serial, request = cluster.new_request("standby")
    pair = b'<nvpair id="nodes-1-standby" name="standby" value="on"/>'
    xml = (
        b'<nodes><node id="1" uname="db1"><instance_attributes id="nodes-1">'
        + pair
        + b"</instance_attributes></node></nodes>"
    )
    change = protocol.CibChange(
        serial=serial,
        request=request,
        kind="modify",
        section="nodes",
        allow_create=True,
        command="crm node standby db1",
        xml=xml,
    )
    cluster.ask("db2", change)


def power(cluster: SimulatedCluster) -> None:
    cluster.nodes["db1"].is_unplugged = True
    cluster.nodes["db1"].power_off()


def attribute(cluster: SimulatedCluster) -> None:
    serial, request = cluster.new_request("standby")
    cluster.ask("db2", protocol.AttributeSet(serial=serial, request=request, name="standby", value="on", node="db1"))


def dies(cluster: SimulatedCluster) -> None:
    """Crash the database and make its stop fail, so that its node is fenced without having been lost."""
    cluster.agents.failing_actions.add(("db1", "pgsql", "stop"))
    cluster.crash_service("db1", "pgsql")


TROUBLES = {trouble.__name__: trouble for trouble in (standby, power, attribute, dies)}


def recorded(trouble: Callable[[SimulatedCluster], None], directory: Path) -> None:
    tapes, world = Tapes(every=100_000), World(5)
    cluster = SimulatedCluster.from_settings(world, Settings.parse(SETTINGS, "test"), CIB)
    for node in cluster.nodes.values():
        node.make_manager = tapes.make
        node.boot()
    world.run_until(5 * SECOND)
    while busy_reason(cluster):
        world.run_until(world.now + SECOND)
    world.run_until(world.now + 30 * SECOND)
    trouble(cluster)
    world.run_until(world.now + 90 * SECOND)
    assert tapes.differing() == []
    tapes.write(directory)


@pytest.fixture(scope="module")
def reports(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    directories = {name: tmp_path_factory.mktemp(name) for name in TROUBLES}
    for name, path in directories.items():
        recorded(TROUBLES[name], path)
    return directories


def answer(path: Path, change: str) -> list[str]:
    return list(what_if.format_comparison(what_if.compare_outcomes(find_in_report(path, "last"), change)))


def row(lines: list[str], begins: str) -> str:
    return next(line for line in lines if line.startswith(begins))


def test_a_longer_stop_timeout_saves_the_node_if_the_stop_ever_finishes(reports: dict[str, Path]):
    lines = answer(reports["standby"], "pgsql.stop.timeout=40s")
    assert row(lines, "20s (was)").endswith("db1")
    assert row(lines, "40s, at best").endswith("none")
    assert row(lines, "40s, at worst").endswith("db1")
    assert any("was cut off by its timeout" in line for line in lines)


def test_a_setting_of_the_nodes(reports: dict[str, Path]):
    """A lost node is noticed later, and nothing else changes."""
    lines = answer(reports["power"], "token_ms=9000")
    before, after = row(lines, "1000 (was)"), row(lines, "9000")
    assert before.endswith("db1") and after.endswith("db1")
    seconds = [int(line.split("vip ")[1].split(" s")[0]) for line in (before, after)]
    assert seconds[1] >= seconds[0] + 6
    assert any("db1 hung, because it was not found off" in line for line in lines)  # This device does not tell.
    assert "my " in before  # another instance was promoted


def away(line: str, service: str) -> list[int]:
    """Return the shortest and the longest outage of the service, in seconds."""
    return [int(word) for word in line.split(f"{service} ")[1].split(" s")[0].split(" to ")]


def test_a_monitor_that_runs_more_often_notices_earlier(reports: dict[str, Path]):
    """The service died at an unknown time between its last good monitor and the failed one."""
    lines = answer(reports["dies"], "pgsql.monitor.interval=1s")
    before, after = away(row(lines, "10s (was)"), "pgsql"), away(row(lines, "1s"), "pgsql")
    assert before[0] + 10 == before[1] and after[0] + 1 == after[1] and abs(before[0] - after[0]) <= 2


def test_a_service_on_a_node_that_was_fenced_early_is_down_in_both_cases(reports: dict[str, Path]):
    lines = answer(reports["dies"], "pgsql.stop.timeout=40s")
    assert "vip" in row(lines, "20s (was)") and row(lines, "20s (was)").endswith("db1")


def test_an_attribute_that_moved_services_is_part_of_the_script(reports: dict[str, Path]):
    assert row(answer(reports["attribute"], "stonith-timeout=90s"), "90s").endswith("none")


@pytest.mark.parametrize(
    ("seconds", "is_online", "is_back"),
    [((0, 5), True, True), ((0, 5, 60), True, False), ((0, 20, 60, 65), True, True), ((1, 30), False, False)],
    ids=["early return", "lost again", "second early return", "joins and is lost"],
)
def test_a_node_returns_as_recorded_however_late_it_is_fenced(reports, monkeypatch, seconds, is_online, is_back):
    scripts = []
    monkeypatch.setattr(what_if, "reenact", lambda script, needs: scripts.append(script) or reenact(script, needs))
    answer(reports["power"], "stonith-timeout=90s")
    kinds = (ExternalEventKind.NODE_LOST, ExternalEventKind.NODE_REJOINED)
    script = replace(
        scripts[0],
        online_nodes=("db1", "db2", "db3") if is_online else ("db2", "db3"),
        external_events=tuple(
            ExternalEvent(offset_ns=at * SECOND, kind=kinds[number % 2], node="db1")
            for number, at in enumerate(seconds, 0 if is_online else 1)
        ),
        fence_results={"db1": ((True, 5 * SECOND),)},
        duration_ns=(seconds[-1] + 10) * SECOND,
    )
    facts = [fact for fact in reenact(script, {}) if fact.kind in (FactKind.FENCED, FactKind.ACTION_COMPLETED)]
    assert {fact.node for fact in facts if fact.kind is FactKind.FENCED} == {"db1"}
    assert (
        [fact.node for fact in facts if (fact.resource, fact.operation) == ("vip", "start")][-1] == "db1"
    ) == is_back


def test_what_cannot_be_re_enacted_gets_no_answer(reports: dict[str, Path], monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(what_if, "reenact", lambda what, needs: ())
    with pytest.raises(CommandFailed, match="cannot be re-enacted: db1 was fenced, and in the simulator nobody was"):
        answer(reports["power"], "stonith-timeout=90s")


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ("stonith-timeot=1s", "did you mean stonith-timeout?"),
        ("pgsq.stop.timeout=1s", "there is no resource pgsq; did you mean pgsql?"),
        ("pgsql.stop.timeot=1s", "there is no option timeot of operations; did you mean timeout?"),
        ("pgsql.migration-treshold=1", "did you mean migration-threshold?"),
        ("stonith-timeout=soon", "stonith-timeout"),
        ("token_ms=1", "out of range"),
        ("stonith-timeout", "is not OPTION=VALUE"),
        ("a.b.c.d=1", "has too many parts"),
    ],
)
def test_a_mistake_gets_one_sentence(reports: dict[str, Path], change: str, said: str):
    result = CliRunner().invoke(what_if.what_if, [change, "--recording", str(reports["power"])], standalone_mode=False)
    assert result.return_value not in (None, 0, 1), result.output
    assert said in result.output and len(result.output.splitlines()) == 1


def test_the_comparison_is_printed_as_json(reports: dict[str, Path]):
    arguments = ["pgsql.stop.timeout=40s", "--recording", str(reports["standby"]), "--json"]
    document = json.loads(RUNNER.invoke(what_if.what_if, arguments).stdout)
    rows = [(row["value"], row["case"], row["fenced"]) for row in document["outcomes"]]
    assert rows == [("20s", "was", ["db1"]), ("40s", "best", []), ("40s", "worst", ["db1"])]
    assert all(0 < outage["min_ms"] <= outage["max_ms"] for outage in document["outcomes"][0]["outages"])
    assert "was cut off by its timeout" in document["assumptions"][0]


def test_tickets_and_node_attributes_are_those_of_the_incident(tmp_path: Path):
    needs = b"""<constraints><rsc_ticket id="t" rsc="g" ticket="site"/><rsc_location id="c" rsc="g">
    <rule id="r" score="-INFINITY"><expression id="e" attribute="pingd" operation="not_defined"/></rule>
    </rsc_location></constraints>"""
    ticket = b'<status><tickets><ticket_state id="site" granted="true"/></tickets></status>'

    def trouble(cluster: SimulatedCluster) -> None:
        for node in ("db1", "db3"):
            serial, request = cluster.new_request("pingd")
            cluster.ask(node, protocol.AttributeSet(serial=serial, request=request, name="pingd", value="1", node=node))
        for section, xml in (("status", ticket), ("constraints", needs)):
            serial, request = cluster.new_request(section)
            cluster.ask(
                "db2",
                protocol.CibChange(
                    serial=serial, request=request, kind="modify", section=section, xml=xml, allow_create=True
                ),
            )
            cluster.world.run_until(cluster.world.now + 20 * SECOND)
        power(cluster)

    recorded(trouble, tmp_path)
    assert "vip " in row(answer(tmp_path, "token_ms=2000"), "2000")
