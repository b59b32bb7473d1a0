"""`quorate explain` shows each instance's total for promotion, its parts, and what would move the primary."""

from __future__ import annotations

import json
from functools import reduce

import pytest
from lxml import etree

from quorate.model.values import INFINITY, add_scores
from quorate.tools.explain import command
from tests import build
from tests.build import NOW

from .explain_helpers import attributes, scenario, told

MOVE = '<rsc_location id="cli-prefer-dbs" rsc="dbs" role="Promoted" node="n1" score="INFINITY"/>'
BAN = '<rsc_location id="cli-ban-dbs-on-n2" rsc="dbs" role="Promoted" node="n2" score="-INFINITY"/>'
RULE = """<rsc_location id="connected" rsc="dbs"><rule id="r" role="Promoted" score="-INFINITY">
<expression id="e" attribute="pingd" operation="not_defined"/></rule></rsc_location>"""
ANY_ROLE = '<rsc_location id="home" rsc="dbs" node="n1" score="500"/>'
FOLLOWS = '<rsc_colocation id="db-with-vip" rsc="dbs" rsc-role="Promoted" with-rsc="vip" score="500"/>'
LEADS = '<rsc_colocation id="vip-with-db" rsc="vip" with-rsc="dbs" with-rsc-role="Promoted" score="INFINITY"/>'


def pair(constraints: str = "", scores: tuple[str, str] = ("10", "100"), **meta: object) -> etree._Element:
    """Return a pair with the primary and a sticky address on n1. An empty score is not set."""
    database = build.clone("dbs", build.primitive("db"), promotable="true", **meta)
    vip = build.primitive("vip", build.meta("vip", resource_stickiness=1000))
    histories = (
        build.lrm_resource("db", build.lrm_rsc_op("db", "promote"))
        + build.lrm_resource("vip", build.lrm_rsc_op("vip", "start")),
        build.lrm_resource("db", build.lrm_rsc_op("db", "start")),
    )
    values = [{"master_db": score} if score else {} for score in scores]
    values[0]["pingd"] = "1"
    status = {n: attributes(n, **values[n - 1]) + build.lrm(n, histories[n - 1]) for n in (1, 2)}
    return scenario(database + vip, constraints, status=status)


def document(root: etree._Element, name: str = "dbs", node: str | None = None) -> dict:
    return json.loads(command.format_explanation(root, NOW, name, node, True))


def ratings(root: etree._Element) -> dict[str, dict]:
    instances = document(root)["promotion"]["instances"]
    for rating in instances:
        assert reduce(add_scores, (cause["score"] or 0 for cause in rating["because"])) == rating["score"]
    return {rating["node"]: rating for rating in instances}


def switchovers(root: etree._Element, node: str | None = None) -> list[dict]:
    return [move for move in document(root, node=node)["moves"] if move["places"] == ["n1", "n2 (promoted)"]]


@pytest.mark.parametrize(
    ("constraint", "node", "part", "change"),
    [
        (MOVE, "n1", ("location", "cli-prefer-dbs", INFINITY), "cli-prefer-dbs"),
        (BAN, "n2", ("location", "cli-ban-dbs-on-n2", -INFINITY), "cli-ban-dbs-on-n2"),
        (RULE, "n2", ("location", "connected", -INFINITY), "pingd is not set"),
        (ANY_ROLE, "n1", ("location", "home", 500), "home"),
        (FOLLOWS, "n1", ("colocation", "db-with-vip", 500), "db-with-vip"),
        (LEADS, "n1", ("promotion-dependent", "vip-with-db", 1000), "resource-stickiness=0 of vip"),
    ],
    ids=["move", "ban", "rule", "location", "colocation", "dependent"],
)
def test_what_outweighs_the_agent_is_named_and_tried(constraint, node, part, change):
    root = pair(constraint)
    by_node = ratings(root)
    assert by_node["n1"]["verdict"] == "chosen" and by_node["n1"]["promoted"] and not by_node["n2"]["promoted"]
    assert part in [(cause["kind"], cause["subject"], cause["score"]) for cause in by_node[node]["because"]]
    assert change in [move["subject"] for move in switchovers(root, "n2")]


def test_the_text_calls_only_one_instance_chosen():
    text = told(pair(MOVE), "dbs")
    assert (
        "Promotion in dbs (promoted-max=1, the highest total wins):\n"
        "  n1: chosen, total INFINITY\n"
        "    - its agent's promotion score, in the attribute master-db (+10)\n"
        "    - location constraint cli-prefer-dbs (+INFINITY)\n"
        "    - its own resource-stickiness keeps it on this node, but does not count for the promotion\n"
        "  n2: possible, total 100\n"
    ) in text
    assert "chosen for promotion" not in text
    assert "if the constraint cli-prefer-dbs were removed -> n1, n2 (promoted)" in text


def test_a_tie_keeps_the_primary_and_stickiness_does_not_count():
    root = pair(scores=("10", "10"), resource_stickiness=50)
    by_node = ratings(root)
    assert [cause["kind"] for cause in by_node["n1"]["because"]] == ["promotion", "promotion-stickiness"]
    assert by_node["n2"]["because"][-1]["kind"] == "promotion-tie"
    [move] = switchovers(root)
    assert (move["score"], move["remedy"]) == (1, "crm resource move dbs n2")
    moved = '<rsc_location id="cli-prefer-dbs" rsc="dbs" role="Started" node="n2" score="INFINITY"/>'
    assert ratings(pair(moved, ("10", "10"), resource_stickiness=50))["n2"]["verdict"] == "chosen"


def test_a_move_to_an_instance_that_its_agent_rates_lower_has_a_warning():
    [move] = switchovers(pair(scores=("100", "10")))
    assert move["score"] == 91 and move["remedy"].startswith("its agent rates that instance lower")


@pytest.mark.parametrize(("score", "kind"), [("", "promotion-unscored"), ("-5", "promotion")])
def test_no_move_is_offered_against_the_agent(score, kind):
    root = pair(scores=("10", score))
    rating = ratings(root)["n2"]
    assert (rating["verdict"], [cause["kind"] for cause in rating["because"]]) == ("forbidden", [kind])
    assert not switchovers(root)


@pytest.mark.parametrize(
    ("meta", "kind"),
    [
        ({"target_role": "Unpromoted"}, "promotion-target-role"),
        ({"promoted_max": 0}, "promotion-limit"),
        ({"is_managed": "false"}, "unmanaged"),
    ],
)
def test_a_setting_that_settles_the_role_is_named(meta, kind):
    by_node = ratings(pair(**meta))
    assert by_node["n2"]["verdict"] != "chosen" and kind in [cause["kind"] for cause in by_node["n1"]["because"]]


def test_only_a_promotable_clone_has_a_promotion():
    assert "promotion" in document(pair(), "db") and "promotion" not in document(pair(), "vip")
