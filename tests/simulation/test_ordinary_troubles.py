"""Test that everyday causes of outages are detected: their mutants, a stalled cluster, and an unexplained outage."""

from __future__ import annotations

import json

import pytest

from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.simulation.engines.views import ViewModel
from quorate.simulation.world import Violation
from tests.campaigns.daily import unexplained_outage
from tests.campaigns.daily.campaign import find_catching_seed, run_day
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from tests.campaigns.daily.mutants import BUGS
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.shell import run_crm
from tests.simulation.regressions import without_shipped_settings

PLANTED = (
    "same-attribute-counts",
    "last-order-counts",
    "device-minds-letters",
    "ban-minds-letters",
    "unreadable-date-bans",
    "feigned-fencing-counts",
    "guests-do-not-count",
    "failed-probe-condemns",
)
ACTS = ("booth", "writing-agent", "ban-in-capitals", "unreadable-ban", "feigned-fencing", "late-daemon")


@pytest.mark.parametrize("name", PLANTED)
@without_shipped_settings
def test_a_planted_bug_is_caught(name: str) -> None:
    assert find_catching_seed(BUGS[name], range(1, 31), run_crm, jobs=1) is not None


@pytest.mark.parametrize("act", ACTS)
def test_the_scenarios_pass_without_a_mutant(act: str) -> None:
    outcome = run_day(SimulatedDay(1, run_crm, (act,), ("plain",)))
    assert outcome.violation == "" and outcome.scenario_counts[act]


@pytest.fixture
def one() -> SimulatedDay:
    day = SimulatedDay(
        4,
        run_crm,
        fixed_cib=format_cib(
            ["n1", "n2", "n3"], [ConfigurationPiece(id="one", xml=format_primitive("one", "Service"))], {}, 100
        ),
    )
    day._start_cluster()
    day.wait_idle()
    return day


def test_members_that_cannot_exchange_messages_are_a_violation(
    one: SimulatedDay, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The view stays although no message gets through, as with links that each work in only one direction."""
    monkeypatch.setattr(ViewModel, "_update_views", lambda self: None)
    one.cluster.network.partition([1], [2], [3])
    for name in one.node_names:
        serial, request = one.cluster.new_request("test")
        one.cluster.ask(name, protocol.AttributeSet(serial=serial, request=request, name="seen", value="1", node=name))
    with pytest.raises(Violation, match="stands-still"):
        one.world.run_until(one.world.now + 10 * SECOND)


def test_an_unexplained_outage_is_a_violation(one: SimulatedDay, monkeypatch: pytest.MonkeyPatch) -> None:
    one.crm("resource unmanage one")
    one.cluster.crash_service(one.cluster.owners("one")[0], "one")
    # `quorate explain` reports that the resource is unmanaged.
    one.world.run_until(one.world.now + 3 * unexplained_outage.LONG_OUTAGE_NS)
    explanation = json.loads(one._explain("one"))
    monkeypatch.setattr(unexplained_outage, "CAUSE_KEYS", ("not_running",))
    assert not explanation["primitives"][0]["not_running"] and not explanation["waiting"]
    with pytest.raises(Violation, match="down-untold"):
        one.world.run_until(one.world.now + 3 * unexplained_outage.LONG_OUTAGE_NS)


def test_a_failure_that_expires_during_the_query_is_no_unexplained_outage(one: SimulatedDay) -> None:
    """The transition that starts the service is about to be computed."""
    one.crm("resource unmanage one")
    one.cluster.crash_service(one.cluster.owners("one")[0], "one")
    checker, explanation = (
        unexplained_outage.UnexplainedOutageChecker(one.cluster, lambda resource: next(answers)),
        one._explain("one"),
    )
    answers = iter(
        [
            json.dumps({"waiting": [], "primitives": []}),
            explanation,
            json.dumps({"waiting": [], "primitives": []}),
            explanation,
        ]
    )
    checker.watch()
    one.world.run_until(one.world.now + 3 * unexplained_outage.LONG_OUTAGE_NS)
    assert not list(answers)
