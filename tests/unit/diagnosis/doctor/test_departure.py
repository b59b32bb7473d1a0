"""Tests for the impact of nodes leaving or going into standby, according to the scheduler and the quorum rules."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec
import pytest
from lxml import etree

from quorate.diagnosis.doctor import impact_of_leaving, lost_services_of
from quorate.diagnosis.prediction import LiveState, NodesStandBy, predict
from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.model.words import in_words

from .clusters import LOCK, NOW, SETTINGS
from .departure_helpers import FOUR, NAMES, running, status

WEB, DB = ("web", "n1"), ("db", "n4")


def services_lost_by_standby(cib: Cib, nodes: Sequence[str], now: int) -> tuple[str, ...]:
    return lost_services_of(predict(LiveState(cib=cib, now=now), NodesStandBy(nodes=tuple(nodes))), cib, now)


def test_one_node_of_a_healthy_cluster_can_leave_without_impact() -> None:
    cost = impact_of_leaving(running(WEB, DB), status(), Settings.parse(FOUR, "f"), ["n1"], NOW)
    assert cost.is_harmless and cost.remaining_members == 3


@pytest.mark.parametrize("text", [FOUR, None])
def test_two_of_four_take_quorum_and_all_services_with_them(text: str | None) -> None:
    settings = Settings.parse(text, "f") if text else None
    cost = impact_of_leaving(running(WEB, DB), status(), settings, ["n1", "n2"], NOW)
    assert in_words(cost.message) == "after this 2 of 4 nodes are left: no quorum; web and db stop"


def test_a_policy_that_keeps_services_running_loses_only_quorum() -> None:
    cib = running(WEB, DB, no_quorum_policy="ignore")
    cost = impact_of_leaving(cib, status(), Settings.parse(FOUR, "f"), ["n2", "n3"], NOW)
    assert in_words(cost.message) == "after this 2 of 4 nodes are left: no quorum"


def test_in_maintenance_mode_nothing_is_lost() -> None:
    cib = running(WEB, DB, maintenance_mode="true")
    assert impact_of_leaving(cib, status(), Settings.parse(FOUR, "f"), ["n1", "n2", "n3"], NOW).is_harmless
    assert impact_of_leaving(cib, status(), Settings.parse(FOUR, "f"), NAMES, NOW).is_harmless


def test_one_of_two_nodes_can_leave_but_the_last_one_takes_all_services() -> None:
    settings, cib = Settings.parse(SETTINGS, "f"), running(WEB, count=2)
    assert impact_of_leaving(cib, status(2), settings, ["n1"], NOW).is_harmless
    assert (
        in_words(impact_of_leaving(cib, status(2), settings, ["n1", "n2"], NOW).message)
        == "after this no node is left: web stops"
    )


def test_an_arbiters_vote_counts() -> None:
    """With two nodes and a lock service, the node that holds the grant continues alone."""
    settings, cib = Settings.parse(SETTINGS.replace("two_node = true", "") + LOCK, "f"), running(WEB, count=2)
    assert impact_of_leaving(cib, status(2, granted=1, arbiters=1), settings, ["n1"], NOW).is_harmless


def asked(**last: str) -> protocol.StatusReply:
    """Return the status of two online nodes with lock services that have granted nothing yet. `last` gives the verdict
    of each at its last check.
    """
    arbiters = tuple(
        protocol.ArbiterState(name=name, kind="lock", granted=False, last_verdict=word) for name, word in last.items()
    )
    return msgspec.structs.replace(status(2, arbiters=len(arbiters)), arbiters=arbiters)


@pytest.mark.parametrize("last", ["", "free"])
def test_a_free_arbiter_gives_its_vote_to_the_remaining_node(last: str) -> None:
    settings, cib = Settings.parse(SETTINGS.replace("two_node = true", "") + LOCK, "f"), running(WEB, count=2)
    for chosen in (settings, None):  # None: a user who may not read the file
        cost = impact_of_leaving(cib, asked(office=last), chosen, ["n1"], NOW)
        assert cost.is_harmless and cost.needed_arbiters == ("office",)
        assert in_words(cost.message) == "after this 1 of 2 nodes is left; quorum is kept with the vote of office"


@pytest.mark.parametrize(("last", "silent"), [("silent", ()), ("stale", ()), ("held", ()), ("free", ("office",))])
def test_an_arbiter_that_does_not_help_keeps_no_quorum(last: str, silent: tuple[str, ...]) -> None:
    settings, cib = Settings.parse(SETTINGS.replace("two_node = true", "") + LOCK, "f"), running(WEB, count=2)
    cost = impact_of_leaving(cib, asked(office=last), settings, ["n1"], NOW, silent_arbiters=silent)
    assert (
        in_words(cost.message) == "after this 1 of 2 nodes is left: no quorum; web stops" and not cost.needed_arbiters
    )


def test_an_arbiter_that_nobody_needs_is_not_named() -> None:
    settings, cib = Settings.parse(FOUR + LOCK, "f"), running(WEB, DB)
    cost = impact_of_leaving(
        cib, msgspec.structs.replace(status(arbiters=1), arbiters=asked(office="free").arbiters), settings, ["n2"], NOW
    )
    assert cost.is_harmless and not cost.needed_arbiters


def test_a_service_that_only_one_node_may_run() -> None:
    bans = "".join(f'<rsc_location id="b{n}" rsc="web" node="n{n}" score="-INFINITY"/>' for n in (2, 3, 4))
    cib = running(WEB, DB, constraints=bans)
    assert impact_of_leaving(cib, status(), Settings.parse(FOUR, "f"), ["n1"], NOW).losses_message == say(
        "doctor.services-stop", services=("web",)
    )
    assert services_lost_by_standby(cib, ["n1"], NOW) == ("web",)
    assert services_lost_by_standby(cib, ["n2", "n3", "n4"], NOW) == ()
    assert services_lost_by_standby(cib, NAMES, NOW) == ("web", "db")


@pytest.mark.parametrize(("role", "cost"), [("Started", ("web",)), ("Stopped", ())])
def test_a_service_that_is_being_stopped_anyway_is_no_loss(role: str, cost: tuple[str, ...]) -> None:
    """`crm resource stop` returns before the agent has finished."""
    cib = running(("web", "n1"), count=1)
    web = cib.find_id("web")
    assert web is not None
    web.append(
        etree.fromstring(
            f'<meta_attributes id="m"><nvpair id="m1" name="target-role" value="{role}"/></meta_attributes>'
        )
    )
    assert services_lost_by_standby(cib, ["n1"], NOW) == cost
