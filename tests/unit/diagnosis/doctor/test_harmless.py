"""Tests what the status, the doctor and `explain` say about harmless services and virtual IPs."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from quorate.console.reading.snapshot import build_snapshot
from quorate.console.reading.status import build_console_status
from quorate.diagnosis.doctor import DoctorFacts, RunningClusterFacts, Severity, examine_cluster, summarize_health
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.words import LANGUAGES, in_words
from quorate.tools import pacemaker_commands
from quorate.tools.doctor.gathering import GatheredFacts
from quorate.tools.doctor.text import exit_code, format_report, format_verdict
from quorate.tools.explain.command import format_explanation
from quorate.tools.invocation import capturing_invocation
from quorate.tools.monitor.headlines import top_lines
from quorate.tools.monitor.status import attributes_of, build_status
from tests import build

from . import clusters
from .pairs import (
    ADDRESS,
    ADDRESS_UP,
    ANSWERS,
    FOREIGN,
    IP,
    MAC,
    MIXED,
    NO_CARRIER,
    STOCK,
    STOCK_AGENT,
    STOCK_UP,
    address,
    pair,
    probe,
    trouble,
)
from .states import NOW, POWER, State, resource, up
from .verdict_helpers import MATRIX

WORKS = {2: probe(verdict="works")}
ONE_LINK = clusters.SETTINGS.rpartition("[[links]]")[0]


def facts_of(state: State, settings: str = clusters.SETTINGS) -> DoctorFacts:
    running = RunningClusterFacts(status=state.reply())
    return clusters.facts(settings, state.cib, now=NOW, running_cluster=running)


def doctor(state: State, settings: str = clusters.SETTINGS) -> tuple[list[str], int, str]:
    """Return the codes of the findings, the exit code and the report. Every finding must have a text in each language."""
    gathered = GatheredFacts(facts=facts_of(state, settings), sources="")
    diagnosis = examine_cluster(gathered.facts)
    for finding in diagnosis.findings:
        assert all(in_words(text, language) for text in (finding.problem, finding.remedy) for language in LANGUAGES)
    report = " ".join(format_report(diagnosis, gathered).split())
    return [finding.code for finding in diagnosis.findings], exit_code(diagnosis, gathered), report


def status_lines(state: State) -> tuple[str, ...]:
    return top_lines(state.cib.root, NOW, state.reply())


def point_codes(state: State) -> list[str]:
    return [point.code for point in summarize_health(state.cib, NOW, state.reply())]


def explained(state: State, name: str) -> str:
    return format_explanation(state.cib.root, NOW, name, None, False, state.reply().wait_reasons)


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"stonith_enabled": "false"},
        {"stonith_enabled": "false", "two_nodes_without_defence": "accepted", "no_quorum_policy": "ignore"},
    ],
)
def test_a_harmless_pair_is_clean(options: dict[str, Any]) -> None:
    state = pair(ADDRESS_UP, attributes=WORKS, **options)
    codes, code, report = doctor(state, ONE_LINK)
    assert (codes, code, status_lines(state)) == ([], 0, ())
    assert report.endswith("SOUND: nothing is missing; safe for these services (overlap=harmless): vip")


def test_harmless_services_need_no_stickiness() -> None:
    assert "no-stickiness" not in clusters.codes(clusters.facts(configuration=clusters.pair_cib(ADDRESS, defaults="")))


@pytest.mark.parametrize(("enabled", "finding"), [("true", "no-fencing"), ("false", "fencing-disabled")])
def test_a_database_beside_a_harmless_address_is_unsafe(enabled: str, finding: str) -> None:
    state = pair(ADDRESS_UP + up("db"), resources=MIXED, attributes=WORKS, stonith_enabled=enabled)
    (first,) = examine_cluster(facts_of(state)).findings
    problem = in_words(first.problem)
    assert (first.code, first.severity) == (finding, Severity.UNSAFE) and " db" in problem and "vip" not in problem
    assert "safe for these" not in doctor(state)[2]
    assert any("FENCING IS DISABLED" in line for line in status_lines(state)) == (enabled == "false")


def test_a_harmless_service_that_requires_fencing_needs_a_device() -> None:
    state = pair(resources=resource("app", overlap="harmless", requires="fencing"))
    assert "no-fencing" in doctor(state)[0]


@pytest.mark.parametrize("enabled", ["true", "false"])
def test_a_harmless_service_that_requires_quorum_needs_no_device(enabled: str) -> None:
    app = resource("app", overlap="harmless", requires="quorum")
    codes = doctor(pair(up("app"), resources=app, stonith_enabled=enabled), ONE_LINK)[0]
    assert "one-path" in codes and not {"no-fencing", "fencing-disabled"} & set(codes)
    mixed = pair(up("app") + up("db"), resources=app + resource("db"), stonith_enabled=enabled)
    problem = in_words(examine_cluster(facts_of(mixed)).findings[0].problem)
    assert " db" in problem and " app" not in problem


def test_a_lost_node_of_a_harmless_pair_holds_up_only_the_configuration() -> None:
    state = pair(ADDRESS_UP, ADDRESS_UP, away={2: "lost"})
    (line,) = status_lines(state)
    assert line.startswith("n2 was lost. These have failed over: vip. Changes to the services are provisional")
    assert "write" not in state.reply().rights and doctor(state)[1] == 1


def test_only_the_database_is_said_to_wait() -> None:
    (line,) = status_lines(pair("", ADDRESS_UP + up("db"), resources=MIXED, away={2: "lost"}))[-1:]
    assert "not started elsewhere: db." in line


def test_a_refused_declaration_is_a_finding() -> None:
    disk = resource("disk", "ocf:heartbeat:Filesystem", overlap="harmless")
    codes, code, report = doctor(pair(resources=disk))
    assert {"overlap-refused", "no-fencing"} <= {*codes} and code == 2 and "Filesystem holds data" in report


def test_a_stock_address_without_a_carrier_is_down_in_every_view() -> None:
    state, _, _ = MATRIX["a stock address is on a NIC without a carrier"]
    codes, code, report = doctor(state)
    assert (codes, code) == (["address-unreachable"], 2)
    for text in (report, status_lines(state)[0], explained(state, "vip")):
        assert f"{IP} (vip) cannot be reached" in text and "crm configure filter" in text
    console = build_console_status(build_snapshot(state.reply(), LocalTime(NOW, UTC)), {})
    assert console.resources[0].text is not None and "cannot be reached" in console.resources[0].text.text


def test_the_reports_do_not_show_among_the_node_attributes() -> None:
    state = pair(ADDRESS_UP, attributes={1: NO_CARRIER | probe() | {"#failed-over-vip": "5", "rack": "a"}})
    node = build_status(state.cib.root, LocalTime(NOW, UTC)).cluster.node_by_name["n1"]
    assert attributes_of(node) == [("rack", "a")]


@pytest.mark.parametrize(
    ("more", "expected"),
    [
        ({"attributes": {1: trouble("192.0.2.77", has_carrier=False)}}, ["failover-unknown"]),
        ({"attributes": {2: NO_CARRIER}, "away": {2: "down"}}, ["next-alone"]),
    ],
)
def test_stale_reports_are_ignored(more: dict[str, Any], expected: list[str]) -> None:
    assert point_codes(pair(ADDRESS_UP, **more)) == expected


def test_the_agent_change_is_offered_beforehand_without_changing_the_verdict() -> None:
    state = pair(STOCK_UP + up("power"), resources=STOCK + POWER, priority_fencing_delay="9s")
    gathered = GatheredFacts(facts=facts_of(state), sources="")
    assert doctor(state)[:2] == (["address-stays"], 0)
    assert format_verdict(examine_cluster(gathered.facts), gathered) == "SOUND: nothing is missing"
    assert "address-stays" not in doctor(state, ONE_LINK)[0]


def test_the_agent_change_is_not_offered_beside_a_ping_rule() -> None:
    rule = '<rule id="r" score="-INFINITY"><expression id="e" attribute="pingd" operation="not_defined"/></rule>'
    resources = STOCK + POWER + build.clone("pings", resource("ping", "ocf:pacemaker:ping"))
    constraints = f'<rsc_location id="l" rsc="vip">{rule}</rsc_location>'
    assert "address-stays" in doctor(pair(resources=resources))[0]
    assert "address-stays" not in doctor(pair(resources=resources, constraints=constraints))[0]


@pytest.mark.parametrize(("reports", "cause"), [({1: ANSWERS}, "n2 still answers"), ({1: FOREIGN}, MAC)])
def test_explain_names_the_obstacle_and_not_the_fence_device(reports: dict[int, Any], cause: str) -> None:
    text = explained(pair("", ADDRESS_UP, away={2: "lost"}, attributes=reports), "vip")
    assert cause in text.splitlines()[1] and "fencing device" not in text


def test_what_must_run_with_an_awaited_address_is_not_down() -> None:
    state = pair(
        "",
        ADDRESS_UP + up("proxy"),
        resources=ADDRESS + resource("proxy", overlap="harmless"),
        constraints='<rsc_colocation id="c" rsc="proxy" with-rsc="vip" score="INFINITY"/>',
        away={2: "lost"},
        attributes={1: ANSWERS},
    )
    assert point_codes(state) == ["lost", "served-there"]
    assert any("is still served by n2" in line for line in status_lines(state))


@pytest.mark.parametrize(
    ("verdict", "finding", "code", "words"),
    [
        ("untested", "probe-untested", 0, "not known yet"),
        ("blind", "probe-undecided", 1, "port isolation"),
        ("proxied", "probe-undecided", 1, "away from n1 and back"),
        ("unavailable", "probe-undecided", 1, "no ARP or NDP"),
    ],
)
def test_the_doctor_says_when_probes_cannot_decide(verdict: str, finding: str, code: int, words: str) -> None:
    codes, actual_code, report = doctor(pair(ADDRESS_UP, attributes={2: probe(verdict=verdict)}))
    assert (codes, actual_code) == ([finding], code) and words in report and "two holders" in report


@pytest.mark.parametrize(("xml", "history"), [(address(STOCK_AGENT), STOCK_UP), (address(probe="false"), ADDRESS_UP)])
def test_a_harmless_address_without_a_probe_is_noted(xml: str, history: str) -> None:
    assert doctor(pair(history, resources=xml))[:2] == (["probe-missing"], 0)


def test_two_copies_of_a_harmless_service_are_a_notice() -> None:
    state = pair(ADDRESS_UP, ADDRESS_UP, attributes=WORKS)
    codes, code, report = doctor(state)
    assert (codes, code, status_lines(state)) == (["overlap-now"], 0, ()) and "damaged" not in report


def test_an_empty_cluster_is_told_the_ways_without_a_fence_device() -> None:
    report = doctor(pair(resources=""))[2]
    for words in (
        "overlap=harmless",
        "docs/recipes/keepalived.md",
        "lock service",
        "HOST:5480",
        "docs/recipes/no-fence-device.md",
    ):
        assert words in report


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("a foreign machine has an address", MAC),
        ("a lost node still answers for an address", "n2 still answers"),
        ("a stock address is on a NIC without a carrier", "cannot be reached"),
    ],
)
def test_crm_resource_says_why(name: str, words: str, tmp_path: Path) -> None:
    path = tmp_path / "cib.xml"
    path.write_bytes(MATRIX[name][0].cib.serialize())
    call, out, _ = capturing_invocation("crm_resource", "--why", "-r", "vip", environ={"CIB_file": str(path)})
    assert pacemaker_commands.execute(call) == 0 and words in out.getvalue().splitlines()[1]
