"""Tests that influence takes bounded work for any graph of colocations, and what it yields beyond its budget."""

from itertools import permutations

import pytest

from quorate.core.scheduler import schedule
from quorate.core.scheduler.placement import influence, preferences
from tests.build import NOW, clone, live_cib, primitive

NAMES = [f"r{number}" for number in range(30)]


def colocate(dependent, primary, score="INFINITY"):
    return f'<rsc_colocation id="{dependent}-{primary}" rsc="{dependent}" with-rsc="{primary}" score="{score}"/>'


def locate(name, node, score):
    return f'<rsc_location id="{name}-n{node}" rsc="{name}" node="n{node}" score="{score}"/>'


def colocate_sets(score, *sets, sequential="true"):
    members = ("".join(f'<resource_ref id="{name}"/>' for name in names) for names in sets)
    body = "".join(
        f'<resource_set id="s{number}" sequential="{sequential}">{text}</resource_set>'
        for number, text in enumerate(members)
    )
    return f'<rsc_colocation id="sets" score="{score}">{body}</rsc_colocation>'


def prefer_own_nodes(names):
    return "".join(locate(name, number % 30 + 1, 100) for number, name in enumerate(names))


def place(names, constraints, make=primitive, **options):
    """Return the node and the scores of each primitive, in a cluster of 32 nodes."""
    root = live_cib("".join(map(make, names)), constraints, options=options, nodes=32)
    assignments = schedule(root, NOW).placement.assignments
    nodes = {rsc.id: assignment.node and assignment.node.name for rsc, assignment in assignments.items()}
    return nodes, {rsc.id: list(assignment.scores.by_node.values()) for rsc, assignment in assignments.items()}


def limit_calls(monkeypatch, owner, name, limit):
    """Fail at the first call beyond the limit, so that exponential work does not hang the test."""
    function, calls = getattr(owner, name), iter(range(limit))

    def count(*arguments):
        assert next(calls, None) is not None, f"{name} was called more than {limit} times"
        return function(*arguments)

    monkeypatch.setattr(owner, name, count)


@pytest.fixture
def spent_budget(monkeypatch):
    monkeypatch.setattr(preferences, "_BUDGET", 0)


def test_thirty_resources_are_kept_apart_with_the_real_budget(monkeypatch):
    limit_calls(monkeypatch, influence, "add_terms", 1_500_000)
    nodes, _ = place(NAMES, colocate_sets("-INFINITY", NAMES) + prefer_own_nodes(NAMES))
    assert len(set(nodes.values()) - {None}) == len(NAMES)


GRAPHS = {
    "set": colocate_sets("-1000", NAMES),
    "ladder": colocate_sets("500", *zip(NAMES[::2], NAMES[1::2], strict=True), sequential="false"),
    "cycles": "".join(colocate(*pair, "100") for pair in permutations(NAMES, 2)),
}


@pytest.mark.usefixtures("spent_budget")
@pytest.mark.parametrize("strategy", ["default", "balanced"])
@pytest.mark.parametrize("graph", GRAPHS)
def test_the_work_is_bounded(monkeypatch, graph, strategy):
    limit_calls(monkeypatch, influence, "add_terms", 200_000)
    nodes, _ = place(NAMES, GRAPHS[graph] + prefer_own_nodes(NAMES), **{"placement-strategy": strategy})
    assert None not in nodes.values()


@pytest.mark.usefixtures("spent_budget")
def test_the_work_for_promotable_clones_is_bounded(monkeypatch):
    limit_calls(monkeypatch, influence, "add_terms", 200_000)
    place(NAMES, GRAPHS["set"], lambda name: clone(name, primitive(f"{name}p"), promotable="true", clone_max=2))


@pytest.mark.usefixtures("spent_budget")
def test_the_colocations_of_a_large_set_share_their_visits(monkeypatch):
    names = [f"r{number}" for number in range(100)]
    limit_calls(monkeypatch, influence, "add_terms", 250_000)
    place(names, colocate_sets("-1000", names))


@pytest.mark.usefixtures("spent_budget")
def test_a_cycle_is_not_read_again_for_each_new_score(monkeypatch):
    limit_calls(monkeypatch, preferences, "_read_preference", 2 * len(NAMES) ** 2)
    place(NAMES, GRAPHS["cycles"] + prefer_own_nodes(NAMES))


@pytest.mark.usefixtures("spent_budget")
def test_a_small_graph_counts_every_path_after_a_large_one():
    diamond = colocate("b", "a") + colocate("c", "a") + colocate("d", "b") + colocate("d", "c")
    constraints = GRAPHS["set"] + diamond + locate("a", 1, 150) + locate("d", 2, 100)
    nodes, _ = place([*NAMES, *"abcd"], constraints)
    assert nodes["a"] == "n2"


def test_a_mandatory_set_has_the_same_scores_without_repeats(monkeypatch):
    names = NAMES[:10]
    constraints = colocate_sets("-INFINITY", names) + prefer_own_nodes(names)
    expected = place(names, constraints)
    monkeypatch.setattr(preferences, "_BUDGET", 0)
    monkeypatch.setattr(influence, "_RECEIVER_BUDGET", 0)
    assert place(names, constraints) == expected


@pytest.mark.usefixtures("spent_budget")
def test_an_optional_path_does_not_hide_the_ban_of_a_mandatory_one(monkeypatch):
    monkeypatch.setattr(influence, "_RECEIVER_BUDGET", 0)
    ties = colocate("b", "a") + colocate("c", "b", "10") + colocate("d", "b") + colocate("e", "c") + colocate("e", "d")
    nodes, _ = place("abcde", ties + locate("a", 1, 5000) + locate("e", 1, "-INFINITY"))
    assert nodes["a"] == nodes["e"] not in ("n1", None)


def test_a_large_set_does_not_use_up_the_budget_of_an_unconnected_ladder(monkeypatch):
    monkeypatch.setattr(preferences, "_BUDGET", 300_000)
    rungs = [f"x{number}" for number in range(24)]
    ladder = colocate_sets("INFINITY", *zip(rungs[::2], rungs[1::2], strict=True), sequential="false")
    ladder = ladder.replace('id="s', 'id="ladder-s') + "".join(locate(name, 9, -10) for name in rungs)
    ladder += "".join(locate(name, 2, 1000) for name in rungs[:2]) + "".join(
        locate(name, 1, 5000) for name in rungs[-2:]
    )
    _, alone = place(rungs, ladder)
    _, beside = place(NAMES + rungs, colocate_sets("-INFINITY", NAMES) + prefer_own_nodes(NAMES) + ladder)
    assert {name: beside[name] for name in rungs} == {name: alone[name] for name in rungs}
