"""Tests of constraints that lead to one resource along many paths, or back to themselves."""

from unittest import mock

from lxml import etree

from quorate.core.scheduler.placement import preferences
from tests.build import primitive
from tests.unit.core.scheduler.policy_helpers import Calls, build
from tests.unit.tools.bad_input_helpers import verify


def test_the_pairs_of_two_sets_share_their_preferences():
    names = {side: [f"{side}{number}" for number in range(10)] for side in "ab"}
    members = {side: "".join(f'<resource_ref id="{name}"/>' for name in names[side]) for side in names}
    sets = "".join(f'<resource_set id="{side}" sequential="false">{members[side]}</resource_set>' for side in names)
    resources = "".join(map(primitive, names["b"] + names["a"]))
    with mock.patch.object(preferences, "_read_preference", wraps=preferences._read_preference) as read:
        Calls(build(resources, f'<rsc_colocation id="c" score="100">{sets}</rsc_colocation>'))
    assert read.call_count == len(names["a"])


def test_a_set_of_rivals_is_not_read_once_for_each_path():
    names = [f"r{number}" for number in range(13)]
    members = "".join(f'<resource_ref id="{name}"/>' for name in names)
    apart = f'<rsc_colocation id="c" score="-INFINITY"><resource_set id="s">{members}</resource_set></rsc_colocation>'
    with mock.patch.object(preferences, "_read_preference", wraps=preferences._read_preference) as read:
        assert Calls(build("".join(map(primitive, names)), apart)).changes == {"r0 start n1", "r1 start n2"}
    assert 0 < read.call_count < len(names) ** 2


def test_a_cycle_in_the_present_plan_does_not_fail_the_configuration():
    orders = "".join(
        f'<rsc_order id="{first}-first" first="{first}" then="{then}" kind="Optional"/>' for first, then in ("ab", "ba")
    )
    root = build(primitive("a") + primitive("b"), orders)
    root.attrib.update({"admin_epoch": "0", "epoch": "1", "num_updates": "0", "validate-with": "pacemaker-3.9"})
    code, text = verify(etree.tostring(root, encoding="unicode"), "-V")
    assert code == 0 and "'b-first' is not kept" in text and "'b-first' is part of a loop" in text, text
