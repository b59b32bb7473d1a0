"""Tests of optional orders that lie on a cycle."""

import random
from itertools import permutations

import pytest

from quorate.core.scheduler import schedule
from quorate.core.scheduler.cycles import find_closing_links, find_cycles
from tests.build import NOW, clone, primitive
from tests.unit.core.scheduler.policy_helpers import STARTED, Calls, build, message_codes, ran
from tests.unit.core.scheduler.stepping_helpers import SteppedCluster, location

PAIR = primitive("a") + primitive("b")
GROUP = f'<group id="g">{PAIR}</group>'


def order(name, first, then, kind="Optional", symmetrical="false"):
    """Build an order. Each end is "RESOURCE TASK"."""
    (first, first_task), (then, then_task) = first.split(), then.split()
    ends = f'first="{first}" first-action="{first_task}" then="{then}" then-action="{then_task}"'
    return f'<rsc_order id="{name}" {ends} kind="{kind}" symmetrical="{symmetrical}"/>'


def list_named(root, code):
    return [message.object_id for message in schedule(root, NOW).messages if message.code == code]


SAP = order("starts", "a start", "b start", symmetrical="true") + order("locks", "a start", "b stop")
TRADE = location("a", "n2", "INFINITY") + location("b", "n1", "INFINITY")


def test_the_reverse_half_yields_before_what_the_user_wrote():
    root = build(PAIR, SAP + TRADE, n1=ran("a", STARTED), n2=ran("b", STARTED))
    assert Calls(root).in_order("a stop n1", "a start n2", "b stop n2", "b start n1")
    assert list_named(root, "order-waived") == ["starts"]
    assert "plan-cycle" not in message_codes(root)


@pytest.mark.parametrize("until", ["begin a stop n1", "end a stop n1", "begin a start n2", "end a start n2"])
def test_the_next_plan_makes_the_same_choice(until):
    cluster = SteppedCluster(PAIR, location("a", "n1", 1) + location("b", "n2", 1))
    cluster.run()
    for constraint in (SAP + TRADE).split("/>")[:-1]:
        cluster.add("constraints", f"{constraint}/>")
    assert [*cluster.run(until), *cluster.run()] == ["a stop n1", "a start n2", "b stop n2", "b start n1"]


@pytest.mark.parametrize("kind", ["Mandatory", "Serialize"])
def test_a_wait_that_another_kind_demands_too_is_kept(kind):
    orders = (
        order("x", "a start", "b start") + order("y", "b start", "a start") + order("z", "b start", "a start", kind)
    )
    root = build(PAIR, orders, n2=ran("a"))
    assert Calls(root).in_order("b start n2", "a start n1")
    assert list_named(root, "order-waived") == ["x"]


def test_an_optional_order_yields_to_a_group():
    root = build(GROUP, order("x", "b start", "a start"))
    assert Calls(root).in_order("a start n1", "b start n1")
    assert list_named(root, "order-waived") == list_named(root, "optional-loop") == ["x"]


def test_a_mandatory_cycle_stays_but_holds_up_no_optional_follower():
    orders = order("x", "b start", "a start", "Mandatory") + order("y", "b start", "c start")
    root = build(GROUP + primitive("c"), orders + order("z", "b start", "a start"))
    assert not Calls(root).in_order("b start n1", "c start n2")
    assert list_named(root, "order-waived") == ["y"] and "plan-cycle" in message_codes(root)


def test_a_loop_is_reported_before_a_plan_meets_it():
    root = build(PAIR, SAP, n1=ran("a", STARTED), n2=ran("b", STARTED))
    assert list_named(root, "optional-loop") == ["starts"] and not list_named(root, "order-waived")


@pytest.mark.parametrize("resources", [PAIR, GROUP, clone("a", primitive("p")) + primitive("b")])
def test_orders_without_a_loop_are_not_reported(resources):
    orders = order("starts", "a start", "b start") + order("locks", "b stop", "a stop")
    assert not {"optional-loop", "order-waived"} & message_codes(build(resources, orders))


def test_many_cycles_are_opened_at_once():
    names = [f"r{number}" for number in range(30)]
    orders = "".join(order(f"{one}-{other}", f"{one} start", f"{other} start") for one, other in permutations(names, 2))
    root = build("".join(map(primitive, names)), orders)
    codes = [message.code for message in schedule(root, NOW).messages]
    assert codes.count("order-waived") == 30 * 29 // 2 and "plan-cycle" not in codes


@pytest.mark.parametrize("seed", range(20))
def test_each_link_that_is_given_up_would_close_a_cycle(seed):
    def has_cycle(links):
        return bool(find_cycles({vertex: [then for first, then in links if first == vertex] for vertex in range(8)}))

    links = random.Random(seed).sample(list(permutations(range(8), 2)), 20)
    fixed = [(first, then) for first, then in links[:6] if first < then]
    closing = find_closing_links(fixed, links[6:])
    kept = [*fixed, *(link for link in links[6:] if link not in closing)]
    assert not has_cycle(kept) and all(has_cycle([*kept, link]) for link in closing)
