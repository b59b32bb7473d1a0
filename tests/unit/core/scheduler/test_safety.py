"""Tests that the scheduler never does what a constraint forbids, even where Pacemaker would (docs/decisions/0112)."""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.pipeline import Schedule
from tests import build
from tests.build import monitored

NOW = 1_700_000_000
STATE = 'in_ccm="true" crmd="online" join="member" expected="member"'


def decide(resources: str, constraints: str, nodes: int = 2) -> Schedule:
    states = "".join(build.node_state(n) for n in range(1, nodes + 1))
    text = build.cib_xml(
        resources, constraints, options={"fencing-enabled": "false"}, nodes=nodes, status=states, header=build.QUORATE
    )
    return schedule(etree.fromstring(text), NOW)


def clone(name: str) -> str:
    return (
        f'<clone id="{name}"><meta_attributes id="{name}-t"><nvpair id="{name}-i" name="interleave" value="true"/>'
        f"</meta_attributes>{monitored(f'{name}p')}</clone>"
    )


def done(result: Schedule) -> set[tuple[str, str | None]]:
    return {
        (action.key, action.node)
        for synapse in result.graph.synapses
        for action in synapse.actions
        if not action.key.endswith("monitor_0")
    }


def test_anti_colocated_clones_do_not_share_a_node() -> None:
    result = done(decide(clone("a") + clone("b"), '<rsc_colocation id="c" rsc="b" with-rsc="a" score="-INFINITY"/>'))
    assert {("ap_start_0", "n1"), ("ap_start_0", "n2")} <= {
        (key.replace(":0", "").replace(":1", ""), node) for key, node in result
    }
    assert not [key for key, _ in result if key.startswith("bp")]


def test_dependents_of_a_start_that_a_colocation_blocks_wait_too() -> None:
    stopped = '<meta_attributes id="t"><nvpair id="ts" name="target-role" value="Stopped"/></meta_attributes>'
    result = done(
        decide(
            monitored("a", stopped) + monitored("b") + monitored("c") + monitored("d"),
            '<rsc_order id="o1" first="a" then="b"/><rsc_colocation id="c1" rsc="c" with-rsc="b" score="INFINITY"/>'
            '<rsc_order id="o2" first="c" then="d"/>',
        )
    )
    assert not [key for key, _ in result if key.startswith(("a_", "b_", "c_", "d_"))]


def test_a_clone_has_an_instance_for_each_node_however_many_there_are() -> None:
    started = {node for key, node in done(decide(clone("a"), "", nodes=258)) if "_start_0" in key and node}
    assert len(started) == 258
