"""A plan may leave work undone for a documented reason, and is rejected once that reason is gone."""

from __future__ import annotations

from lxml import etree

from .building import broken, build_cib, location, pairs, primitive

A, B = primitive("a"), primitive("b")
CONNECTION = '<primitive id="r" class="ocf" provider="pacemaker" type="remote"/>'
MAINTENANCE = pairs("instance_attributes", maintenance=True)
NO_FENCING = {"stonith_enabled": False}


def test_on_fail_fence_means_stop_without_fencing() -> None:
    def find_broken(on_fail: str) -> set[str]:
        resource = primitive("a", f'<operations><op name="start" interval="0" on-fail="{on_fail}"/></operations>')
        return broken(build_cib(resource, history="start:a@n1=1", options=NO_FENCING), "stop:a@n1")

    assert not find_broken("fence")
    assert find_broken("restart") == {"PROGRESS a"}


def test_no_fencing_is_due_while_nothing_is_managed() -> None:
    unmanaged, history = primitive("a", is_managed=False), "start:a@n2 start:power@n1"
    assert not broken(build_cib(unmanaged, history=history, n1=MAINTENANCE, n2="lost"), "")
    for resources in (A, unmanaged + B):
        assert "PROGRESS n2" in broken(build_cib(resources, history=history, n1=MAINTENANCE, n2="lost"), "")


def test_nothing_has_to_start_behind_an_unmanaged_connection() -> None:
    bans = "".join(location("a", node) for node in ("n1", "n2", "n3"))
    assert not broken(build_cib(CONNECTION + A, bans, "start:r@n1", n1=MAINTENANCE), "")
    assert broken(build_cib(CONNECTION + A, bans, "start:r@n1", n2=MAINTENANCE), "") == {"PROGRESS a"}


def test_only_what_is_sought_on_a_remote_node_may_wait_for_the_connection() -> None:
    cib = build_cib(CONNECTION + A + B, options=NO_FENCING)
    state = """<node_state id="r" uname="r" remote_node="true">
        <lrm><lrm_resources><lrm_resource id="a" sought="true"/></lrm_resources></lrm></node_state>"""
    cib.find("status").append(etree.fromstring(state))
    assert broken(cib, "start:r@n1") == {"PROGRESS b"}
    assert "PROGRESS a" in broken(cib, "")


def test_a_node_that_shuts_down_need_not_finish_its_join() -> None:
    cib = build_cib(A + B, history="start:a@n1", n1="joining")
    assert "NEEDS a" in broken(cib, "stop:a@n1")
    cib.find("configuration/nodes/node").append(etree.fromstring(pairs("instance_attributes", shutdown=1)))
    assert not broken(cib, "stop:a@n1 do_shutdown:@n1")
    assert "NEEDS a" in broken(cib, "stop:a@n1; do_shutdown:@n1")
    assert "NEEDS b" in broken(cib, "start:b@n1")
