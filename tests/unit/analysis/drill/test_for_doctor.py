"""Tests of which services the doctor compares, when it runs their tests, and what it remembers of them."""

from __future__ import annotations

from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from quorate.analysis.drill import check, for_doctor
from quorate.core.readiness import runtime_paths
from quorate.diagnosis.doctor.facts import SkippedCheck
from quorate.host.readiness import look, paths
from quorate.model.dates.zones import LocalTime
from quorate.model.readiness import Candidate, Look, PrimitiveReport, Readiness, ReadinessFact
from quorate.model.sentences import say
from quorate.model.state.drills import DrillRecord
from quorate.model.state.failover_verdict import format_verdict, parse_verdict
from quorate.model.update import Updates, UpdateStep
from quorate.model.words import in_words
from quorate.tools.commands import node_comparison
from quorate.tools.doctor.gathering import GatheredFacts
from quorate.tools.doctor.publishing import condense_verdict
from tests.unit.diagnosis.doctor.failover_helpers import facts_of, judge, pair
from tests.unit.diagnosis.doctor.states import APP, NOW, POWER, resource, up

SERVICES = ("app", "other")
STATE = pair(up("power", *SERVICES), resources=APP + resource("other") + POWER)


class Nodes:
    """A pair that answers the comparison, and keeps the verdict and the checks from one run to the next."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.requests, self.silent_nodes, self.failing_tests, self.not_inspected = set(), set(), set(), ()
        self.checks, self.verdict = {}, None
        monkeypatch.setattr(node_comparison, "_ask_nodes", self._answer)
        monkeypatch.setattr(check.drills, "broadcast_drill_update", self._store)

    def _answer(self, environ, requests, *_):
        self.requests |= {(request.services, request.with_agents) for request in requests.values() if request.services}
        return {
            node: Readiness(node=node, services={name: self._report(node, name, request) for name in request.services})
            for node, request in requests.items()
            if node not in self.silent_nodes
        }

    def _report(self, node, name, request):
        result = "1 typo" if (node, name) in self.failing_tests else "0"
        facts = (ReadinessFact("test-says", "check", result),) if request.with_agents else ()
        return PrimitiveReport(facts=facts, is_active=node == "n1", not_inspected=self.not_inspected * (node == "n2"))

    def _store(self, environ, record, nodes):
        self.checks |= {entry.service: entry for entry in record.checks}
        return ()

    def run_doctor(self, *, is_polled, after_s=0, state=STATE, updates=None):
        """Return the answer for `app`."""
        self.requests.clear()
        nodes = tuple(replace(node, supports_drills=True) for node in state.reply().nodes)
        facts = facts_of(
            state,
            {"nodes": nodes, "failover_verdict": self.verdict, "updates": updates},
            now=LocalTime(NOW + after_s),
            drills=DrillRecord(checks=tuple(self.checks.values())),
        )
        gathered = for_doctor.with_node_comparison(GatheredFacts(facts=facts, sources=""), {}, is_polled=is_polled)
        self.comparison = gathered.facts.comparison
        verdict = condense_verdict(gathered.facts, judge(gathered.facts, gathered.uninspected))
        self.verdict = parse_verdict(format_verdict(verdict))
        return next(entry.answer.value for entry in self.verdict.services if entry.service == "app")


@pytest.fixture
def nodes(monkeypatch):
    return Nodes(monkeypatch)


@pytest.mark.parametrize("is_polled", [False, True])
def test_every_comparison_runs_the_tests(nodes, is_polled):
    assert nodes.run_doctor(is_polled=is_polled) == "ready"
    assert nodes.requests == {(SERVICES, True)} and not nodes.checks


def test_a_poll_reuses_a_comparison_for_an_hour(nodes):
    nodes.run_doctor(is_polled=True)
    assert nodes.run_doctor(is_polled=True, after_s=3599) == "ready"
    assert not nodes.requests and nodes.verdict.checked_at == NOW
    assert nodes.verdict.coverage.code.startswith("readiness.")
    nodes.run_doctor(is_polled=True, after_s=3600)
    assert nodes.requests == {(SERVICES, True)} and nodes.verdict.checked_at == NOW + 3600


@pytest.mark.parametrize(
    "options",
    [
        {"is_polled": False},
        {"is_polled": True, "after_s": -10},
        {"is_polled": True, "state": pair(up("power", "app"), up("other"), resources=APP + resource("other") + POWER)},
    ],
)
def test_nothing_is_reused_for_a_user_or_after_a_change_of_the_clock_or_the_cluster(nodes, options):
    nodes.run_doctor(is_polled=True)
    nodes.run_doctor(**options)
    assert [services for services, _ in nodes.requests] == [SERVICES]


def test_a_service_for_which_the_verdict_had_no_room_is_compared_again(nodes, monkeypatch):
    nodes.run_doctor(is_polled=True)
    monkeypatch.setattr(for_doctor, "SERVICES_MAX", 1)
    nodes.verdict = replace(nodes.verdict, services=nodes.verdict.services[:1])
    nodes.run_doctor(is_polled=True)
    assert nodes.requests == {(("other",), True)}


@pytest.mark.parametrize("failing_nodes", [("n2",), ("n1", "n2")])
def test_any_run_finds_a_failing_test_and_its_repair(nodes, failing_nodes):
    nodes.failing_tests = {(node, "app") for node in failing_nodes}
    assert nodes.run_doctor(is_polled=True) == "not-ready"
    assert nodes.verdict.failing_starts == nodes.verdict.failing_tests == tuple(("app", node) for node in failing_nodes)
    nodes.failing_tests.clear()
    assert nodes.run_doctor(is_polled=True) == "ready" and nodes.requests == {(("app",), True)}
    assert not nodes.verdict.failing_starts and not nodes.checks["app"].problems


def test_the_tests_also_run_beside_managed_storage(nodes):
    resources = APP + resource("other", "ocf:heartbeat:Filesystem") + POWER
    nodes.run_doctor(is_polled=True, state=pair(up("power", *SERVICES), resources=resources))
    assert nodes.requests == {(SERVICES, True)}


def test_a_verdict_without_the_tests_is_not_reused(nodes):
    nodes.run_doctor(is_polled=True)
    nodes.verdict = replace(nodes.verdict, is_tested=False)
    nodes.run_doctor(is_polled=True)
    assert nodes.requests == {(SERVICES, True)}


def test_a_silent_node_neither_loses_its_failed_test_nor_hides_that_of_another(nodes):
    nodes.failing_tests.add(("n2", "app"))
    nodes.run_doctor(is_polled=False)
    nodes.silent_nodes.add("n2")
    nodes.failing_tests.add(("n1", "other"))
    assert nodes.run_doctor(is_polled=False) == "unknown"
    assert {(problem.node, name) for name in SERVICES for problem in nodes.checks[name].problems} == nodes.failing_tests


def test_what_a_node_could_not_inspect_is_a_doubt(nodes):
    nodes.not_inspected = (say("drill.test-fails", command="a, b", text="c: d"),)
    assert nodes.run_doctor(is_polled=True) == "unknown"
    text = f"n2, app, other: {in_words(nodes.not_inspected[0])}"
    assert nodes.comparison.skipped_checks == (SkippedCheck(node="n2", services=SERVICES, text=text),)


def test_a_service_that_is_compared_alone_may_use_the_link_of_another(nodes, monkeypatch, tmp_path):
    link, target = tmp_path / "app.conf", tmp_path / "shared.conf"
    target.touch()
    agents = {"app": ("Dummy", {"config": str(link)}), "other": ("symlink", {"link": str(link), "target": str(target)})}

    def inspect(node, name, request):
        link.unlink(missing_ok=True)
        if node == "n1":
            link.symlink_to(target)
        candidates = tuple(
            Candidate(id=id, standard="", agent=agents[id][0], parameters=agents[id][1], is_active=node == "n1")
            for id in request.services
        )
        plan = Look(node=node, candidates=candidates, salt=request.salt, with_agents=False)
        return look.collect_readiness(plan).services[name]

    monkeypatch.setattr(nodes, "_report", inspect)
    monkeypatch.setattr(paths, "_IGNORED_DIRECTORIES", ())
    monkeypatch.setattr(runtime_paths, "_RUNTIME_DIRECTORIES", ())
    state = pair(
        up("power", "app") + up("other").replace("Dummy", "symlink"),
        resources=APP + resource("other", "ocf:pacemaker:symlink") + POWER,
        constraints='<rsc_order id="o" first="other" then="app"/>',
    )
    assert nodes.run_doctor(is_polled=True, state=state) == "ready"
    services = tuple(replace(entry, is_compared=entry.service != "app") for entry in nodes.verdict.services)
    nodes.verdict = replace(nodes.verdict, services=services)
    assert nodes.run_doctor(is_polled=True, state=state) == "ready"
    assert nodes.requests == {(SERVICES, True)}


def _with_other(agent="ocf:heartbeat:Dummy", meta="", **options):
    pairs = f'<meta_attributes id="m"><nvpair id="p" name="{meta}" value="{meta == "maintenance"}"/></meta_attributes>'
    other = '<primitive id="other" class="{}" provider="{}" type="{}">'.format(*agent.split(":"))
    return pair(up("power", *SERVICES), resources=f"{APP}{other}{pairs * bool(meta)}</primitive>{POWER}", **options)


@pytest.mark.parametrize(
    "state",
    [
        _with_other(maintenance_mode="true"),
        _with_other(attributes={2: {"maintenance": "true"}}),
        _with_other("ocf:heartbeat:Filesystem", "maintenance"),
        _with_other("ocf:heartbeat:LVM-activate", "is-managed"),
    ],
)
def test_only_a_person_starts_a_check_while_disks_may_be_moved_by_hand(nodes, state):
    assert nodes.run_doctor(is_polled=True, state=state) != "ready"
    assert not nodes.requests and "maintenance" in nodes.comparison.obstacle
    nodes.run_doctor(is_polled=False, state=state)
    assert nodes.requests


def test_an_unmanaged_service_without_data_does_not_keep_the_others_from_being_checked(nodes):
    assert nodes.run_doctor(is_polled=True, state=_with_other(meta="is-managed")) == "ready"


@pytest.mark.parametrize(("step", "is_checked"), [(UpdateStep.INSTALLING, False), (UpdateStep.HELD, True)])
def test_no_poll_checks_while_a_node_is_being_updated(nodes, step, is_checked):
    nodes.run_doctor(is_polled=True, updates=Updates(run=Mock(step=step)))
    assert bool(nodes.requests) == is_checked
