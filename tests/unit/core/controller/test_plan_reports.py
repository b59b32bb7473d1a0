"""Tests the log lines about a plan of the real scheduler, and about what it cannot place."""

import pytest
from lxml import etree

from quorate.core.controller import plan_reports
from quorate.core.scheduler import schedule
from quorate.core.scheduler.problems import find_placement_problems
from quorate.model.graph import PlacementProblem
from tests.build import NOW

STOPPED = '<meta_attributes id="m"><nvpair id="m-r" name="target-role" value="Stopped"/></meta_attributes>'
BAN = '<rsc_location id="ban" rsc="a" node="n1" score="-INFINITY"/>'


def primitive(name, body=""):
    return f'<primitive id="{name}" class="ocf" provider="heartbeat" type="Dummy">{body}</primitive>'


def plan(resources, constraints="", attribute=("x", "y"), quorum=1):
    text = f"""<cib have-quorum="{quorum}" dc-uuid="1"><configuration><crm_config><cluster_property_set id="o">
    <nvpair id="o-f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
    <nodes><node id="1" uname="n1"/></nodes><resources>{resources}</resources><constraints>{constraints}</constraints>
    </configuration><status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member">
    <transient_attributes id="1"><instance_attributes id="s"><nvpair id="s-a" name="{attribute[0]}" value="{attribute[1]}"/>
    </instance_attributes></transient_attributes></node_state></status></cib>"""
    return schedule(etree.fromstring(text), NOW)


A, B = primitive("a"), primitive("b")


@pytest.mark.parametrize(
    ("resources", "state", "expected"),
    [
        (A + f'<clone id="c">{B}</clone>', {}, []),
        (f'<group id="g">{primitive("a", STOPPED)}{B}</group>', {}, []),
        (A, {"attribute": ("shutdown", "5")}, []),
        (A, {"attribute": ("standby", "on")}, ["n1: in standby"]),
        (A, {"quorum": 0}, ["no quorum"]),
        (f'<group id="g">{A}{B}</group>', {"constraints": BAN}, ["n1: banned by ban"]),
        (A + B, {"constraints": BAN + '<rsc_order id="r" first="a" then="b"/>'}, ["banned", "start after a"]),
        (
            A + B,
            {"constraints": BAN + '<rsc_colocation id="r" rsc="b" with-rsc="a" score="INFINITY"/>'},
            ["banned", "must run with a"],
        ),
        (A, {"attribute": ("fail-count-a#start_0", "INFINITY")}, ["crm resource cleanup a", "n1: the fail count of a"]),
    ],
)
def test_a_wanted_resource_without_a_node_is_explained(resources, state, expected):
    problems = find_placement_problems(plan(resources, **state))
    assert len(problems) == len(expected), problems
    assert all(text in problem.why for text, problem in zip(expected, problems, strict=True)), problems


def test_a_large_plan_has_a_short_line():
    graph = plan("".join(primitive(f"r{number}") for number in range(100))).graph
    assert plan_reports.format_plan(graph) == "start r0, r1, r2, r3, r4, r5 and 94 more on n1"


def test_problems_are_bounded_and_logged_once():
    problems = [PlacementProblem(resource=f"r{number}", why="banned") for number in range(100)]
    assert len(plan_reports.report_problems(problems, ())) == plan_reports.PROBLEMS_MAX + 1
    assert len(plan_reports.report_problems(problems, problems[1:])) == 1
