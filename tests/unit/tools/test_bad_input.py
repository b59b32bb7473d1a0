"""Each error in a CIB is reported with its location, a remedy and Pacemaker's exit code.

No error starts anything that should not run.
"""

from __future__ import annotations

from pathlib import Path

import pytest
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.tools.invocation import capturing_invocation
from quorate.tools.pacemaker_commands import execute
from tests.build import primitive

from .bad_input_helpers import AB, ABC, A, a_with, option, two_nodes, verify

STATE = 'in_ccm="true" crmd="online" join="member" expected="member"'


def rule(score: str, inside: str) -> str:
    return f'<rsc_location id="l" rsc="a"><rule id="r" score="{score}">{inside}</rule></rsc_location>'


def order(number: int, first: str, then: str) -> str:
    return f'<rsc_order id="d{number}" first="{first}" then="{then}"/>'


def together(identifier: str, one: str, two: str, score: str = "INFINITY") -> str:
    return f'<rsc_colocation id="{identifier}" rsc="{one}" with-rsc="{two}" score="{score}"/>'


SOMEDAY = '<date_expression id="e" operation="gt" start="someday"/>'
MISTAKES = {
    "not well-formed": ("<cib><configuration>", "error: line 1: not well-formed XML"),
    "element": (
        two_nodes(A + '<nonsense id="x"/>'),
        "error: <nonsense id='x'>, line 1: may not stand in <resources> (remove it",
    ),
    "schema": (two_nodes(A, schema="pacemaker-99.9"), "error: <cib>, line 1: validate-with is 'pacemaker-99.9'"),
    "location of nothing": (
        two_nodes(A, '<rsc_location id="l" rsc="z" node="n1" score="5"/>'),
        "<rsc_location id='l'>, line 1: rsc='z'",
    ),
    "colocation with nothing": (
        two_nodes(A, together("c", "a", "z")),
        "<rsc_colocation id='c'>, line 1: with-rsc='z' refers to nothing",
    ),
    "order after nothing": (
        two_nodes(A, order(1, "z", "a")),
        "<rsc_order id='d1'>, line 1: first='z' refers to nothing",
    ),
    "ticket of nothing": (
        two_nodes(A, '<rsc_ticket id="t" rsc="z" ticket="T"/>'),
        "<rsc_ticket id='t'>, line 1: rsc='z' refers to nothing",
    ),
    "orders in a loop": (
        two_nodes(ABC, order(1, "a", "b") + order(2, "b", "c") + order(3, "c", "a")),
        "warning: order constraints form a loop (d1, d2, d3) between a, b, c",
    ),
    "colocations in a loop": (
        two_nodes(AB, together("c1", "a", "b") + together("c2", "b", "a")),
        "warning: colocation constraints form a loop (c1, c2) between a, b",
    ),
    "contradiction": (
        two_nodes(AB, together("c1", "a", "b") + together("c2", "b", "a", "-INFINITY")),
        "error: colocation constraints 'c1' and 'c2' contradict each other",
    ),
    "unknown policy": (
        two_nodes(A, options=option("no-quorum-policy", "perhaps")),
        "error: cluster option no-quorum-policy='perhaps': must be one of stop",
    ),
    "no boolean": (
        two_nodes(A, options=option("symmetric-cluster", "maybe")),
        "error: cluster option symmetric-cluster='maybe': must be true or false; using true",
    ),
    "no time": (
        two_nodes(A, options=option("cluster-delay", "soon")),
        "error: cluster option cluster-delay='soon': must be a time such as 30",
    ),
    "target-role": (
        two_nodes(a_with("target-role", "Sometimes")),
        "error: 'Sometimes' is not a valid value for target-role (resource a)",
    ),
    "requires": (
        two_nodes(a_with("requires", "magic")),
        "error: 'magic' is not a valid value for requires (resource a)",
    ),
    "multiple-active": (
        two_nodes(a_with("multiple-active", "dance")),
        "warning: resource a: multiple-active='dance': must be one of block",
    ),
    "date": (
        two_nodes(A, rule("-INFINITY", SOMEDAY)),
        "error: location constraint 'l', rule 'r': date_expression 'e': 'someday' is not a date",
    ),
    "hours": (
        two_nodes(
            A,
            rule(
                "-INFINITY",
                '<date_expression id="e" operation="date_spec"><date_spec id="s" hours="9-late"/></date_expression>',
            ),
        ),
        "error: location constraint 'l', rule 'r': date_expression 'e': '9-late' is not a range",
    ),
    "pattern": (
        two_nodes(A, '<rsc_location id="l" rsc-pattern="a(" node="n1" score="5"/>'),
        "error: location constraint 'l': 'a(' is not a pattern",
    ),
    "a number of hours": (
        two_nodes(
            A,
            rule(
                "-INFINITY",
                '<date_expression id="e" operation="in_range" start="2020-01-01">'
                '<duration id="d" hours="x"/></date_expression>',
            ),
        ),
        "date_expression 'e': 'x' is not a number of hours",
    ),
    "interval": (
        two_nodes(primitive("a", '<operations><op id="o1" name="monitor" interval="often"/></operations>')),
        "error: operation monitor of a: interval 'often' is not a duration (such as 30s); it counts as 0",
    ),
    "timeout": (
        two_nodes(primitive("a", '<operations><op id="o1" name="start" interval="0" timeout="long"/></operations>')),
        "error: operation start of a: timeout 'long' is not a duration",
    ),
    "failure-timeout": (
        two_nodes(a_with("failure-timeout", "later")),
        "error: failure-timeout of a: 'later' is not a duration",
    ),
    "stickiness": (
        two_nodes(a_with("resource-stickiness", "glue")),
        "warning: 'glue' is not a valid value for resource-stickiness (resource a)",
    ),
    "number of instances": (
        two_nodes(
            f'<clone id="c"><meta_attributes id="m"><nvpair id="n" name="clone-max" value="all"/>'
            f"</meta_attributes>{A}</clone>"
        ),
        "error: 'all' is not a number: clone-max of c counts as 0",
    ),
    "utilization": (
        two_nodes(primitive("a", '<utilization id="u"><nvpair id="un" name="memory" value="lots"/></utilization>')),
        "error: utilization memory of a: 'lots' is not a whole number",
    ),
    "a number to compare with": (
        two_nodes(A, rule("-INFINITY", '<expression id="e" attribute="x" operation="gt" value="abc" type="integer"/>')),
        "error: expression 'e': 'abc' is not a valid integer",
    ),
    "a colocation with itself": (
        two_nodes(A, together("c", "a", "a")),
        "warning: colocation constraint 'c' is between a and itself and has no effect; remove it",
    ),
    "an order after itself": (
        two_nodes(A, order(1, "a", "a")),
        "warning: order constraint 'd1' is between a and itself and has no effect; remove it",
    ),
    "operation twice": (
        two_nodes(
            primitive(
                "a",
                '<operations><op id="o1" name="monitor" interval="10s"/>'
                '<op id="o2" name="monitor" interval="10s"/></operations>',
            )
        ),
        "error: operation monitor with interval 10000 ms of a is configured twice",
    ),
}


@pytest.mark.parametrize("name", MISTAKES)
def test_an_error_is_reported_with_its_location(name: str) -> None:
    text, expected = MISTAKES[name]
    code, lines = verify(text, "-V")
    assert code == 78 and expected in lines
    assert verify(text)[0] == 78


def test_a_correct_or_merely_doubtful_cib_is_valid() -> None:
    assert verify(two_nodes(A), "-V") == (0, "")
    code, lines = verify(two_nodes(A, '<rsc_location id="l" rsc="a" node="n9" score="5"/>'), "-V")
    assert code == 0 and "notice: location constraint 'l' names node 'n9'" in lines
    assert verify(two_nodes(AB, order(1, "a", "b") + together("c", "b", "a")), "-V") == (0, "")


def test_nothing_is_simulated_on_what_does_not_validate(tmp_path: Path) -> None:
    file = tmp_path / "cib.xml"
    file.write_text(two_nodes(A + '<nonsense id="x"/>'))
    call, out, err = capturing_invocation("crm_simulate", "-x", str(file), "-R")
    assert execute(call) == 78 and out.getvalue() == ""
    assert "does not validate:\n  <nonsense id='x'>, line 1" in err.getvalue()


def starts(text: str) -> dict[str, str | None]:
    graph = schedule(etree.fromstring(text), 1_700_000_000).graph
    done: set[int] = set()
    started: dict[str, str | None] = {}
    waiting = list(graph.synapses)
    # Collect the actions that can ever run.
    while ready := [synapse for synapse in waiting if set(synapse.inputs) <= done]:
        for synapse in ready:
            waiting.remove(synapse)
            done |= {action.id for action in synapse.actions}
            started |= {action.resource or "": action.node for action in synapse.actions if action.operation == "start"}
    return started


def test_a_rule_with_a_bad_date_means_nothing() -> None:
    """As in Pacemaker, a date in a local format does not stop a service."""
    assert starts(two_nodes(A, rule("-INFINITY", SOMEDAY))) == {"a": "n1"}
    assert starts(two_nodes(A, rule("INFINITY", SOMEDAY))) == {"a": "n1"}


def test_an_invalid_clone_max_starts_no_instance() -> None:
    """Pacemaker behaves in the same way."""
    number = '<clone id="c"><meta_attributes id="m"><nvpair id="n" name="clone-max" value="all"/></meta_attributes>'
    assert starts(two_nodes(f"{number}{A}</clone>")) == {}


def test_a_loop_of_orders_starts_nothing() -> None:
    assert starts(two_nodes(AB, order(1, "a", "b") + order(2, "b", "a"))) == {}


def test_contradictory_colocations_start_only_one_resource() -> None:
    contradiction = together("c1", "a", "b") + together("c2", "b", "a", "-INFINITY")
    assert len(starts(two_nodes(AB, contradiction))) == 1
