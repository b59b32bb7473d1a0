"""Tests for name-value pairs with the ids that crm_attribute and crm_resource generate."""

from __future__ import annotations

import pytest

from quorate.model.cib import Cib, CibError, apply, options_at
from quorate.model.cib.nvpairs import (
    PairLocation,
    cluster_options_location,
    defaults_location,
    find_pairs,
    resource_location,
    sanitize_id,
    set_pair,
    values_at,
)
from quorate.model.reports import ExitCode

TEXT = (
    b'<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>'
    b'<nodes><node id="1" uname="n1"/></nodes><resources>'
    b'<primitive id="r" class="ocf" provider="p" type="t"><meta_attributes id="own"/></primitive>'
    b"</resources><constraints/></configuration><status/></cib>"
)


def resource_meta() -> PairLocation:
    return resource_location(Cib.parse(TEXT), "r", "meta_attributes")


@pytest.mark.parametrize(
    ("place", "name", "id"),
    [
        (cluster_options_location(), "no-quorum-policy", "cib-bootstrap-options-no-quorum-policy"),
        (defaults_location("rsc_defaults"), "resource-stickiness", "rsc_defaults-options-resource-stickiness"),
        (defaults_location("op_defaults"), "timeout", "op_defaults-options-timeout"),
        (resource_meta(), "#health-x", "r-meta_attributes-.health-x"),
        (resource_meta(), "target-role", "r-meta_attributes-target-role"),
    ],
)
def test_a_pair_is_set_and_changed_in_each_place(place: PairLocation, name: str, id: str) -> None:
    cib = Cib.parse(TEXT)
    for value in ("1", "2", "a'<>&\""):
        outcome = apply(cib, set_pair(cib, place, name, value))
        assert outcome.rc == 0, outcome
        assert values_at(cib, place) == {name: value}
        assert [pair.get("id") for pair in find_pairs(cib, place, name)] == [id]
    assert outcome.config_changed


def test_a_pair_stays_where_it_is() -> None:
    cib = Cib.parse(TEXT)
    apply(cib, set_pair(cib, cluster_options_location(), "a", "1", set_id="mine", pair_id="odd"))
    apply(cib, set_pair(cib, cluster_options_location(), "a", "2"))
    element = cib.find_id("odd")
    assert element is not None and element.get("value") == "2"
    assert values_at(cib, cluster_options_location()) == {"a": "2"}


def test_an_option_is_found_under_every_name() -> None:
    cib = Cib.parse(TEXT)
    apply(cib, set_pair(cib, cluster_options_location(), "fencing-enabled", "false"))
    assert options_at(cib, 0).stonith_enabled is False


def test_several_pairs_of_one_name_need_an_id() -> None:
    cib = Cib.parse(TEXT)
    for set_id in ("x", "y"):
        apply(cib, set_pair(cib, cluster_options_location(), "a", set_id, set_id=set_id))
    with pytest.raises(CibError, match="x-a, y-a") as caught:
        set_pair(cib, cluster_options_location(), "a", "3")
    assert caught.value.report.exit_code == ExitCode.MULTIPLE
    apply(cib, set_pair(cib, cluster_options_location(), "a", "3", set_id="x"))
    assert [pair.get("value") for pair in find_pairs(cib, cluster_options_location(), "a")] == ["3", "y"]


def test_the_bootstrap_set_and_then_the_score_decide() -> None:
    cib = Cib.parse(TEXT)
    section = cib.section("crm_config")
    assert section is not None
    for set_id, rank, limit in (("low", "1", "1"), ("high", "2", "2"), ("cib-bootstrap-options", "0", "3")):
        apply(cib, set_pair(cib, cluster_options_location(), "batch-limit", limit, set_id=set_id))
        element = cib.find_id(set_id)
        assert element is not None
        element.set("score", rank)
    cib.invalidate_caches()
    assert options_at(cib, 0).batch_limit == 3
    section.remove(section[2])
    cib.invalidate_caches()
    assert options_at(cib, 0).batch_limit == 2


def test_an_unknown_resource_is_refused_with_nosuch() -> None:
    with pytest.raises(CibError) as caught:
        resource_location(Cib.parse(TEXT), "zz", "meta_attributes")
    assert caught.value.report.exit_code == ExitCode.NOSUCH


def test_ids_are_made_safe() -> None:
    assert sanitize_id("a b:c/d#e") == "a.b.c.d.e"
    assert sanitize_id("1a") == "_1a"
