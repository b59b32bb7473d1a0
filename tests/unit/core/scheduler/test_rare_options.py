"""Tests for options that are so seldom used that no recorded case shows their effect."""

import pytest

from quorate.model.cib.digests import parameters_digest
from tests.build import OFFLINE, clone, meta, operations, parameters, primitive

from .colocated_clones_helpers import colocated
from .policy_helpers import ABSENT, PROMOTED, STARTED, Calls, add_attributes, build, ran
from .stepping_helpers import location

PAIR = primitive("a") + primitive("b")


def with_set(tag, attributes, set_attributes):
    members = '<resource_ref id="a"/><resource_ref id="b"/>'
    return f'<{tag} id="c" {attributes}><resource_set id="s" {set_attributes}>{members}</resource_set></{tag}>'


def test_a_negative_stickiness_does_not_move_a_resource_in_every_transition():
    assert not Calls(build(primitive("a", meta("a", resource_stickiness=-5)), n1=ran("a", STARTED))).changes


def test_a_set_keeps_its_score_in_a_colocation_that_has_none():
    calls = Calls(build(PAIR, with_set("rsc_colocation", "", 'score="INFINITY"')))
    assert calls.changes == {"a start n1", "b start n1"}


@pytest.mark.parametrize("option, restarts", [("", True), ('kind="Optional"', False), ('symmetrical="false"', False)])
def test_a_set_overrides_the_options_of_its_order(option, restarts):
    assert ("b stop n2" in Calls(build(PAIR, with_set("rsc_order", "", option), n2=ran("b", STARTED)))) == restarts


def test_a_set_is_serialized_even_if_it_is_not_sequential():
    calls = Calls(build(PAIR, with_set("rsc_order", 'kind="Serialize"', 'sequential="false"')))
    assert calls.in_order("a start n1", "b start n2")


def test_a_colocation_with_a_clone_follows_its_node_attribute():
    constraints = colocated("a", "bs", "INFINITY", 'node-attribute="site"')
    constraints += location("a", "n1", "-INFINITY") + location("bs", "n2", "-INFINITY")
    root = build(primitive("a") + clone("bs", primitive("b")), constraints)
    for node in ("n1", "n2"):
        add_attributes(root, node, {"site": "north"})
    assert Calls(root).changes == {"b start n1", "a start n2"}


@pytest.mark.parametrize("entry", [PROMOTED, ABSENT | {"rc": 8}], ids=["promotion", "probe"])
def test_a_parameter_of_the_start_is_not_expected_in_other_digests(entry):
    start = operations(f'<op id="start" name="start" interval="0">{parameters("start", mode="fast")}</op>')
    history = ran("db", entry | {"op_digest": parameters_digest({})})
    root = build(clone("dbs", primitive("db", start), promotable="true"), n1=history, states={2: OFFLINE})
    assert not Calls(add_attributes(root, "n1", {"master-db": 5})).changes


def test_remove_after_stop_deletes_the_history_before_the_next_start():
    calls = Calls(build(primitive("a"), location("a", "n2", 5), n1=ran("a", STARTED), remove_after_stop="true"))
    assert calls.in_order("a stop n1", "a delete n1", "a start n2")
