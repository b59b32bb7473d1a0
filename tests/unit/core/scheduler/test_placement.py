"""Tests for the rules in docs/dev/scheduler/placement.md."""

import random
from itertools import pairwise

import pytest
from lxml import etree

from quorate.core.scheduler import schedule, unpack
from quorate.core.scheduler.cluster import Cause, Role
from quorate.core.scheduler.constraints import read_constraints
from quorate.core.scheduler.placement import Restrictions, place, preferences
from quorate.model.values import INFINITY
from quorate.tools.explain.causes import explain_placement
from quorate.tools.explain.text import format_lines
from tests.build import NOW, attribute_set, clone, meta, op, operations, primitive

from .colocated_clones_helpers import colocated
from .policy_helpers import FAILED, MONITORED, PROMOTED, STARTED, STOPPED, Calls, add_attributes, build, ran
from .stepping_helpers import location


class Placed:
    """A placement, read by names."""

    def __init__(self, root):
        self.cluster = unpack(root, NOW)
        self.placement = place(self.cluster, read_constraints(self.cluster), Restrictions())
        assignments = {rsc.id: assignment for rsc, assignment in self.placement.assignments.items()}
        self.nodes = {name: assignment.node and assignment.node.name for name, assignment in assignments.items()}
        self.scores = {name: list(assignment.scores.by_node.values()) for name, assignment in assignments.items()}
        self.promoted = {self.nodes[name] for name in assignments if assignments[name].role is Role.PROMOTED}


def primitives(names):
    return "".join(map(primitive, names))


def group(members):
    return f'<group id="g">{members}</group>'


def consumer(name, cpu):
    return primitive(name, attribute_set("utilization", f"{name}-use", {"cpu": cpu}))


def with_capacities(root, *amounts):
    for node, amount in zip(root.iterfind("configuration/nodes/node"), amounts, strict=True):
        node.append(etree.fromstring(attribute_set("utilization", f"room-{node.get('id')}", {"cpu": amount})))
    return root


def resource_set(names, attributes=""):
    members = "".join(f'<resource_ref id="{name}"/>' for name in names)
    return f'<resource_set id="set-{names}" {attributes}>{members}</resource_set>'


@pytest.mark.parametrize(
    "score, sets, pairs",
    [
        (5, resource_set("abc"), {"ba", "cb"}),
        (-5, resource_set("abc"), {"ba", "ca", "cb"}),
        (5, resource_set("ab") + resource_set("cd"), {"ba", "dc", "ad"}),
        (5, resource_set("ab", 'sequential="false"') + resource_set("c"), {"ac", "bc"}),
    ],
)
def test_sets_expand_into_pairs(score, sets, pairs):
    root = build(primitives("abcd"), f'<rsc_colocation id="tie" score="{score}">{sets}</rsc_colocation>')
    assert {tie.dependent.id + tie.primary.id for tie in read_constraints(unpack(root, NOW)).colocations} == pairs


def test_the_reasons_of_a_score_add_up_to_it():
    constraints = location("a", "n1", 5) + location("b", "n1", 1000) + colocated("b", "a", "500000")
    resources = primitive("a", meta("a", resource_stickiness=20)) + primitive("b")
    placed = Placed(build(resources, constraints, n1=ran("a", STARTED)))
    reasons = placed.placement.reasons_of(placed.cluster.resource_by_id["a"])
    assert {reason.cause: reason.score for reason in reasons} == {
        Cause.LOCATION: 5,
        Cause.STICKINESS: 20,
        Cause.COLOCATION: 500,
    }
    assert placed.scores["a"] == [525, 0]


def test_primaries_are_placed_first_and_equal_nodes_take_turns():
    placed = Placed(build(primitives("abc"), colocated("a", "c", "INFINITY")))
    assert list(placed.nodes.items()) == [("c", "n1"), ("a", "n1"), ("b", "n2")]


def test_a_dependent_that_can_run_nowhere_has_no_say_and_neither_have_its_own():
    constraints = location("b", "n1", "-INFINITY") + location("b", "n2", "-INFINITY") + location("c", "n2", 50)
    assert Placed(build(group(primitives("abc")), constraints)).scores["a"] == [0, 0]


def test_a_group_follows_the_primary_of_a_later_member():
    constraints = colocated("b", "c", "INFINITY") + location("c", "n2", 1)
    assert set(Placed(build(group(primitives("ab")) + primitive("c"), constraints)).nodes.values()) == {"n2"}


def test_a_group_avoids_a_rival_that_a_cycle_has_placed_first():
    constraints = colocated("a", "b", "INFINITY") + colocated("b", "g", "-INFINITY")
    assert Placed(build(group(primitive("a")) + primitive("b"), constraints)).nodes == {"b": "n1", "a": None}


def test_a_primary_vacates_the_last_node_of_its_rival():
    constraints = colocated("b", "a", "-INFINITY") + location("b", "n2", "-INFINITY")
    assert Placed(build(primitives("ab"), constraints, n1=ran("a", STARTED))).nodes == {"a": "n2", "b": "n1"}


def test_a_primary_takes_a_node_with_room_for_its_dependents():
    root = build(group(consumer("a", 1) + consumer("b", 2)), placement_strategy="utilization")
    assert Placed(with_capacities(root, 2, 3)).nodes == {"a": "n2", "b": "n2"}


@pytest.mark.parametrize("score, node", [(0, "n2"), (5, "n1")])
def test_only_a_positive_score_holds_a_primitive_on_the_busier_of_two_equal_nodes(score, node):
    constraints = location("a", "n1", 1) + location("b", "n1", score) + location("b", "n2", score)
    assert Placed(build(primitives("ab"), constraints, n1=ran("a", STARTED) + ran("b", STARTED))).nodes["b"] == node


def test_a_primary_takes_the_roomiest_node_if_none_has_room_for_its_dependents():
    root = build(group(consumer("a", 1) + consumer("b", 2) + consumer("c", 9)), placement_strategy="utilization")
    assert Placed(with_capacities(root, 2, 3)).nodes == {"a": "n2", "b": "n2", "c": None}


def test_an_attraction_to_a_stopped_primary_lowers_every_node():
    resources = primitive("a", meta("a", target_role="Stopped")) + primitive("b")
    assert Placed(build(resources, colocated("b", "a", "100") + location("b", "n1", 150))).scores["b"] == [50, -100]


def test_a_rival_of_a_clone_on_all_nodes_avoids_all_instances_but_the_last():
    root = build(clone("as", primitive("a")) + primitive("b"), colocated("b", "as", "-100"))
    assert Placed(root).scores["b"] == [-100, 0]


def test_a_long_chain_is_summed_once(monkeypatch):
    names, weighed, weigh = [f"r{number}" for number in range(1200)], [], preferences.Preference.weigh
    monkeypatch.setattr(
        preferences.Preference, "weigh", lambda *arguments: weighed.append(arguments) or weigh(*arguments)
    )
    chain = "".join(colocated(dependent, primary, "INFINITY") for dependent, primary in pairwise(names))
    assert set(Placed(build(primitives(names), chain + location("r0", "n1", -5))).nodes.values()) == {"n2"}
    assert 0 < len(weighed) <= 2 * len(names)  # The summary, and the one preference outside it.


@pytest.mark.parametrize("seed", range(40))
def test_summaries_change_no_score(seed, monkeypatch):
    rng, names, scores = random.Random(seed), ["a", "b", "c", "d", "e", "g", "xs"], [7, -30, 600_000, -INFINITY]
    pairs = sorted({tuple(rng.sample(names, 2)) for _ in range(5)})
    constraints = "".join(colocated(*pair, rng.choice(scores + [INFINITY] * 8)) for pair in pairs)
    constraints += "".join(location(name, rng.choice(["n1", "n2", "n3"]), rng.choice(scores)) for name in names)
    root = build(primitives("ab") + group(primitives("cde")) + clone("xs", primitive("x")), constraints, n3="")
    summed = Placed(root).scores
    monkeypatch.setattr(preferences, "_summarize", lambda *_: None)
    assert Placed(root).scores == summed


@pytest.mark.parametrize("own", [50, -5])
def test_a_clone_is_spared_on_a_node_that_is_or_becomes_open_to_it(own):
    constraints = colocated("a", "xs", "INFINITY") + colocated("b", "a", "INFINITY")
    constraints += location("xs", "n1", own) + location("a", "n1", 10) + location("b", "n1", -100)
    placed = Placed(build(clone("xs", primitive("x")) + primitives("ab"), constraints))
    (scores,) = placed.placement.collective_scores.values()
    assert list(scores.by_node.values()) == [1, 0]


@pytest.mark.parametrize("count, node", [(1, "n2"), (2, "n1")])
def test_an_instance_leaves_for_a_better_node_only_if_no_other_would_take_its_own(count, node):
    root = build(clone("as", primitive("a"), clone_max=count), location("as", "n2", 50), n1=ran("a", STARTED))
    assert Placed(root).nodes["a:0"] == node


def test_an_instance_stays_if_a_full_node_makes_its_own_the_next_best():
    """Once n1 is taken, avoiding `b` would leave no node open. That colocation is skipped, and n3 outranks n2."""
    constraints = "".join(
        location(name, node, "INFINITY") + colocated("xs", name, score)
        for name, node, score in (("a", "n2", "-100"), ("b", "n3", "-5000"), ("c", "n2", "200"))
    )
    resources = primitives("abc") + clone("xs", primitive("x"), clone_max=2, resource_stickiness=150)
    placed = Placed(build(resources, constraints + location("xs", "n1", 500), n3=ran("x", STARTED)))
    assert (placed.nodes["x:0"], placed.nodes["x:1"]) == ("n3", "n1")


def test_a_running_instance_is_not_replaced_by_a_new_one_on_its_node():
    resources = clone("as", primitive("a")) + clone("bs", group(consumer("b", 3)), interleave="true")
    histories = {"n1": ran("a", STARTED), "n2": ran("a", STARTED) + ran("b", STARTED)}
    root = build(resources, colocated("bs", "as", "-20"), **histories, placement_strategy="minimal")
    assert not Calls(with_capacities(root, 2, 7)).changes


def test_a_blocked_instance_counts_towards_the_limit_of_its_node():
    resources = clone("as", primitive("a"), clone_max=3, clone_node_max=2, globally_unique="true")
    root = build(resources, location("as", "n2", "-INFINITY"), n1=ran("a:0", STARTED) + ran("a:1", STOPPED | FAILED))
    assert Placed(root).nodes == {"a:0": "n1", "a:1": "n1", "a:2": None}


@pytest.mark.parametrize("score, node", [(0, "n2"), (5, "n1")])
def test_a_promotion_stays_at_equal_scores_and_follows_its_dependent(score, node):
    constraints = colocated("b", "as", "INFINITY", 'with-rsc-role="Promoted"') + location("b", "n1", score)
    resources = clone("as", primitive("a"), promotable="true") + primitive("b")
    root = build(resources, constraints, n1=ran("a", STARTED), n2=ran("a", PROMOTED))
    placed = Placed(add_attributes(add_attributes(root, "n1", {"master-a": 10}), "n2", {"master-a": 10}))
    assert (placed.promoted, placed.nodes["b"]) == ({node}, node)


def test_no_instance_stays_promoted_without_quorum_if_the_policy_is_demote():
    resources = clone("as", primitive("a"), promotable="true")
    root = build(resources, n1=ran("a", PROMOTED), quorum=False, no_quorum_policy="demote")
    placed = Placed(add_attributes(root, "n1", {"master-a": 5}))
    assert (placed.nodes["a:0"], placed.promoted) == ("n1", set())


def test_managed_instances_of_an_unmanaged_clone_obey_promoted_max():
    resources = clone("as", primitive("a", meta("a", is_managed="true")), promotable="true", is_managed="false")
    root = build(resources, n1=ran("a", STARTED), n2=ran("a", PROMOTED))
    assert Placed(add_attributes(add_attributes(root, "n1", {"master-a": 5}), "n2", {"master-a": 5})).promoted == {"n2"}


@pytest.mark.parametrize("granted, promoted", [("true", {"box-0"}), ("false", set())])
def test_a_bundle_is_promoted_only_with_its_ticket(granted, promoted):
    inner = primitive("a", meta("a", container_attribute_target="host"))
    bundle = f'<bundle id="box"><podman image="i" promoted-max="1"/><network control-port="3121"/>{inner}</bundle>'
    root = build(bundle, '<rsc_ticket id="need" ticket="site" rsc="box" rsc-role="Promoted" loss-policy="demote"/>')
    etree.SubElement(etree.SubElement(root.find("status"), "tickets"), "ticket_state", id="site", granted=granted)
    assert Placed(add_attributes(root, "n1", {"master-a": 5})).promoted == promoted


def bundle(replicas, network='control-port="3121"'):
    return f'<bundle id="box"><podman image="i" replicas="{replicas}"/><network {network}/>{primitive("a")}</bundle>'


def remote(name):
    return f'<primitive id="{name}" class="ocf" provider="pacemaker" type="remote"/>'


def test_members_that_are_not_colocated_obey_clone_node_max():
    nodes = Placed(build(clone("gs", group(meta("g", collocated="false") + primitives("ab")), clone_max=3))).nodes
    assert all({nodes[f"{name}:{number}"] for number in range(3)} == {"n1", "n2", None} for name in "ab")


def test_a_constraint_demotes_the_managed_members_of_a_partly_unmanaged_group():
    resources = clone("gs", group(primitive("a", meta("a", is_managed="false")) + primitive("b")), promotable="true")
    ban = '<rsc_location id="ban" rsc="gs" role="Promoted" node="n1" score="-INFINITY"/>'
    history = ran("a", PROMOTED) + ran("b", PROMOTED)
    assert [Placed(build(resources, constraint, n1=history)).promoted for constraint in ("", ban)] == [{"n1"}, set()]


def test_a_rival_vacates_the_last_node_of_a_clone_with_a_blocked_instance():
    histories = {"n1": ran("a", STOPPED | FAILED), "n2": ran("a", STARTED) + ran("b", STARTED)}
    root = build(primitive("b") + clone("as", primitive("a")), colocated("as", "b", "-20"), **histories)
    assert Placed(add_attributes(root, "n1", {"fail-count-a#stop_0": "INFINITY"})).scores["b"] == [20, 0]


def test_maintenance_pins_a_primitive_from_that_node_onwards():
    root = build(primitive("a"), n1=ran("a", STARTED), n2=ran("a", STARTED))
    assert Placed(add_attributes(root, "n2", {"maintenance": "true"})).scores["a"] == [0, INFINITY]


def test_a_container_is_ranked_by_the_scores_of_its_address_too():
    histories = {"n1": ran("box-podman-0", STARTED), "n2": ran("box-podman-1", STARTED)}
    root = build(bundle(2, 'ip-range-start="192.0.2.1"'), location("box", "n2", 5), **histories)
    assert next(iter(Placed(root).nodes)) == "box-podman-1"


def test_a_nested_connection_joins_that_of_its_host_even_if_the_bundle_is_placed_first():
    constraints = colocated("near", "box", "-5") + location("box", "far", 50_000) + location("far", "n2", 50)
    root = build(remote("near") + remote("far") + bundle(1), constraints, n2=ran("far", STARTED))
    etree.SubElement(root.find("status"), "node_state", id="far", uname="far", remote_node="true", in_ccm="true")
    nodes = Placed(root).nodes
    assert (nodes["box-podman-0"], nodes["far"], nodes["box-0"]) == ("far", "n2", "n2")


def test_the_ban_of_a_connection_from_remote_nodes_is_explained():
    root = build(remote("far"), n1=ran("far", STARTED))
    etree.SubElement(root.find("status"), "node_state", id="far", uname="far", remote_node="true", in_ccm="true")
    result = schedule(root, NOW)
    lines = format_lines("far", [explain_placement(result, result.cluster.resource_by_id["far"])], [], None)
    assert "it cannot run on a remote or guest node" in " ".join(lines)


def test_a_container_is_not_placed_inside_itself():
    root = build(bundle(1), location("box", "box-0", 50), n1=ran("box-podman-0", STARTED) + ran("box-0", STARTED))
    etree.SubElement(root.find("status"), "node_state", id="box-0", uname="box-0", remote_node="true", in_ccm="true")
    assert Placed(root).nodes["box-podman-0"] == "n1"


def test_a_machine_is_banned_from_remote_nodes_as_long_as_its_connection_is_managed():
    root = build(primitive("vm", meta("vm", remote_node="guest")), n1=ran("vm", STARTED))
    assert Placed(add_attributes(root, "n1", {"maintenance": "true"})).scores["vm"][-1] == -INFINITY


def test_on_fail_stop_bans_the_other_instances_only_where_they_have_a_score():
    operations = '<operations><op id="a-start" name="start" interval="0" on-fail="stop"/></operations>'
    root = build(
        clone("as", primitive("a", operations)) + bundle(1).replace('"a"', '"b"'), n1=ran("a", STARTED | FAILED)
    )
    assert Placed(root).scores["a:1"] == [-INFINITY, -INFINITY]


def test_two_containers_are_not_placed_inside_each_other():
    bans = location("box", "n1", "-INFINITY") + location("box", "n2", "-INFINITY")
    nodes = Placed(build(bundle(2), location("box", "box-0", 50) + location("box", "box-1", 50) + bans)).nodes
    assert (nodes["box-podman-0"], nodes["box-podman-1"]) != ("box-1", "box-0")


def test_an_attraction_to_a_role_counts_even_if_it_opens_no_node():
    resources = clone("as", meta("as", promotable="true") + primitive("a")) + primitive("b")
    constraints = colocated("b", "as", "10", 'with-rsc-role="Promoted"')
    root = build(resources, constraints + location("b", "n1", -20) + location("b", "n2", -20))
    assert Placed(add_attributes(root, "n1", {"master-a": "10"})).scores["b"] == [-10, -20]


def test_a_failure_that_does_not_block_pins_nothing():
    root = build(primitive("a"), n1=ran("a", STARTED, MONITORED | FAILED), n2=ran("a", STOPPED | FAILED))
    assert Placed(root).scores["a"][0] == 0


@pytest.mark.parametrize(("monitor_rc", "is_promoted"), [(8, True), (9, False)])
def test_a_blocked_primary_supports_no_promotion(monitor_rc, is_promoted):
    monitor = operations(op("a", on_fail="block", role="Promoted"))
    resources = clone("as", meta("as", promotable="true") + primitive("a", monitor))
    resources += clone("bs", meta("bs", promotable="true") + primitive("b"))
    constraints = colocated("bs", "as", "INFINITY", 'rsc-role="Promoted" with-rsc-role="Promoted"')
    history = ran("a", PROMOTED, MONITORED | {"rc": monitor_rc, "target": 8}) + ran("b", STARTED)
    placed = Placed(add_attributes(build(resources, constraints, n1=history), "n1", {"master-a": "5", "master-b": "5"}))
    assert (placed.placement.role_of(placed.cluster.resource_by_id["bs"]) is Role.PROMOTED) == is_promoted
