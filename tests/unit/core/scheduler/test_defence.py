"""Tests for two nodes without split-brain protection: a service that could run twice is not started, unless a lock
confines it to one node.
"""

from __future__ import annotations

import pytest

from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import resources_refused_without_protection
from quorate.model.options.cluster import TWO_NODE_DEFENCE_OPTION
from quorate.tools.explain import causes, trials
from quorate.tools.explain.text import format_cause
from quorate.tools.shell.agents import AgentRegistry
from quorate.tools.shell.checks import check_configuration
from tests.build import NOW, OFFLINE, clone, history, live_cib, primitive
from tests.messages import has_message
from tests.unit.core.scheduler.schedule_helpers import actions
from tests.unit.diagnosis.doctor.clusters import WEB
from tests.unit.diagnosis.doctor.clusters import pair_cib as document

REFUSED = {TWO_NODE_DEFENCE_OPTION: "refused"}
LOCK = '<primitive id="lock" class="ocf" provider="quorate" type="lock"/>'


def started(resources: str, constraints: str = "", **more: object) -> set[str]:
    root = live_cib(resources, constraints, nodes=2, **{"options": REFUSED, **more})  # type: ignore[arg-type]
    started_names = [
        key.removesuffix("_start_0") for key, node in actions(root) if key.endswith("_start_0") and node is not None
    ]
    return {name.partition(":")[0] for name in started_names}


def test_nothing_exclusive_is_started_until_the_risk_is_accepted() -> None:
    everything = primitive("a") + f'<clone id="c">{primitive("everywhere")}</clone>'
    assert started(everything) == {"everywhere"}
    assert started(everything, options={TWO_NODE_DEFENCE_OPTION: "accepted"}) == {"a", "everywhere"}
    assert started(everything, options={}) == {"a", "everywhere"}


def test_with_fencing_nothing_is_refused() -> None:
    device = '<primitive id="power" class="stonith" type="fence_dummy"/>'
    assert started(primitive("a") + device, options={**REFUSED, "fencing-enabled": "true"}) == {"a", "power"}


def test_a_running_service_may_continue_and_move() -> None:
    here, not_there = history("a", ("start", 0, 0)), history("a", ("monitor", 0, 7))
    away = '<rsc_location id="l" rsc="a" node="n1" score="-INFINITY"/>'
    assert started(primitive("a"), away, status={1: here, 2: not_there}) == {"a"}


@pytest.mark.parametrize("promotable", ["true", "false"])
def test_a_clone_with_fewer_instances_than_nodes_is_exclusive(promotable: str) -> None:
    assert started(clone("c", primitive("a"), clone_max=1, promotable=promotable)) == set()
    assert "a" in started(clone("c", primitive("a"), clone_max=2, promotable=promotable))


def test_a_single_instance_starts_if_it_is_harmless_or_behind_a_lock() -> None:
    assert started(clone("c", primitive("a"), clone_max=1, overlap="harmless")) == {"a"}
    assert started(clone("c", f'<group id="g">{LOCK}{primitive("a")}</group>', clone_max=1)) == {"lock", "a"}


@pytest.mark.parametrize("nodes", [2, 3])
def test_an_exclusive_clone_that_an_earlier_release_started_keeps_running_with_its_dependents(nodes: int) -> None:
    status = {
        node: "".join(history(name, ("start", 0, 0) if node == 2 else ("monitor", 0, 7)) for name in "ab")
        for node in range(1, nodes + 1)
    }
    resources = clone("c", primitive("a"), clone_max=nodes - 1) + primitive("b")
    constraints = '<rsc_order id="o" first="c" then="b"/><rsc_colocation id="w" rsc="b" with-rsc="c" score="INFINITY"/>'
    root = live_cib(resources, constraints, nodes=nodes, options=REFUSED, status=status)
    assert [key for key, node in actions(root) if node is not None] == []


def test_a_promotion_is_refused_while_a_node_is_offline() -> None:
    meta = '<meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes>'
    promoting = '<rsc_location id="best" rsc="c" role="Promoted" node="n1" score="10"/>'
    text = f'<clone id="c">{meta}{primitive("s")}</clone>'
    status = {n: history("s", ("start", 0, 0)) for n in (1, 2)}
    promoted = {
        value: {
            key
            for key, _ in actions(
                live_cib(text, promoting, states={3: OFFLINE}, options={TWO_NODE_DEFENCE_OPTION: value}, status=status)
            )
            if "_promote_" in key
        }
        for value in ("refused", "accepted")
    }
    assert "s_promote_0" not in promoted["refused"] and "s_promote_0" in promoted["accepted"]


@pytest.mark.parametrize("value", ["refused", "accepted"])
def test_a_primary_is_not_demoted_for_a_promotion_that_is_refused(value: str) -> None:
    scores = "".join(f'<rsc_location id="l{n}" rsc="c" role="Promoted" node="n{n}" score="{n}00"/>' for n in (1, 2))
    status = {1: history("s", ("start", 0, 0), ("promote", 0, 0)), 2: history("s", ("start", 0, 0))}
    resources = clone("c", primitive("s"), promotable="true")
    root = live_cib(resources, scores, states={3: OFFLINE}, options={TWO_NODE_DEFENCE_OPTION: value}, status=status)
    assert (("s_demote_0", "n1") in actions(root)) == (value == "accepted")


ORDER = '<rsc_order id="o-{1}" first="{0}" then="{1}"/>'
TOGETHER = '<rsc_colocation id="c-{1}" rsc="{1}" with-rsc="{0}" score="INFINITY"/>'


@pytest.mark.parametrize(
    ("resources", "constraints", "expected"),
    [
        (LOCK + primitive("a"), "", {"lock"}),
        (LOCK + primitive("a"), ORDER + TOGETHER, {"lock", "a"}),
        (LOCK + primitive("a"), ORDER, {"lock"}),
        (LOCK + primitive("a"), TOGETHER, {"lock"}),
        (LOCK + primitive("a"), ORDER.replace("/>", ' kind="Optional"/>') + TOGETHER, {"lock"}),
        (LOCK + primitive("a"), ORDER + TOGETHER.replace("INFINITY", "500"), {"lock"}),
        (f'<group id="g">{LOCK}{primitive("a")}{primitive("b")}</group>', "", {"lock", "a", "b"}),
    ],
)
def test_a_lock_defends_what_depends_on_it_for_certain(resources: str, constraints: str, expected: set[str]) -> None:
    assert started(resources, constraints.replace("{0}", "lock").replace("{1}", "a")) == expected


def test_dependents_of_a_protected_resource_are_protected_too() -> None:
    first = f'<group id="g">{LOCK}{primitive("a")}</group>'
    chain = "".join((ORDER + TOGETHER).replace("{0}", one).replace("{1}", two) for one, two in (("g", "h"), ("h", "z")))
    text = f'{first}<group id="h">{primitive("b")}{primitive("c")}</group>{primitive("z")}{primitive("other")}'
    assert started(text, chain) == {"lock", "a", "b", "c", "z"}


def test_refused_resources_are_determined_from_the_configuration_alone() -> None:
    text = f'<group id="g">{LOCK}{primitive("a")}</group><group id="h">{primitive("b")}{primitive("c")}</group>{primitive("d")}'
    assert resources_refused_without_protection(live_cib(text, nodes=2, options=REFUSED), NOW) == ("h", "d")
    assert resources_refused_without_protection(live_cib(text, nodes=2), NOW) == ()


def test_group_members_before_the_lock_are_not_protected() -> None:
    assert started(f'<group id="g">{primitive("a")}{LOCK}{primitive("b")}</group>') == set()


def test_the_refusal_is_explained_and_its_end_was_tried() -> None:
    done = schedule(live_cib(primitive("a"), nodes=2, options=REFUSED), NOW)
    rsc = done.cluster.resource_by_id["a"]
    view = causes.explain_placement(done, rsc)
    assert [because.kind for because in view.not_running] == ["undefended"]
    assert has_message(format_cause(view.not_running[0]), "why.undefended")
    moves = trials.find_moves(done, rsc, [view], NOW, None)
    assert f"{TWO_NODE_DEFENCE_OPTION}=accepted" in [trial.subject for trial in moves]


def test_a_commit_says_what_will_not_be_started() -> None:
    texts = {}
    for value in ("refused", "accepted"):
        cluster = document(WEB, stonith_enabled="false", two_nodes_without_defence=value)
        texts[value] = [finding.text for finding in check_configuration(cluster, (), AgentRegistry({}), NOW)]
    assert any("would each run web:" in text for text in texts["refused"]), texts
    assert not any("would each run" in text for text in texts["accepted"])


@pytest.mark.parametrize(
    ("count", "keeps_status", "is_started"), [(2, False, False), (3, True, False), (3, False, True)]
)
def test_a_deleted_node_counts_as_offline_until_it_is_removed(count: int, keeps_status: bool, is_started: bool) -> None:
    status = {1: history("a", ("stop", 0, 0))}
    root = live_cib(primitive("a"), nodes=count, states={count: OFFLINE}, options=REFUSED, status=status)
    for tag in ("node",) if keeps_status else ("node", "node_state"):
        (element,) = root.findall(f".//{tag}[@uname='n{count}']")
        element.getparent().remove(element)
    assert any(key == "a_start_0" for key, _ in actions(root)) == is_started


def test_a_stopped_service_cannot_fail_over_but_may_start_now() -> None:
    root = live_cib(primitive("used") + primitive("new"), options=REFUSED, status={1: history("used", ("stop", 0, 0))})
    assert resources_refused_without_protection(root, NOW) == ("used", "new")
    assert resources_refused_without_protection(root, NOW, with_status=True) == ("new",)


def test_a_deleted_node_does_not_lift_the_limit_of_a_clone() -> None:
    resources = clone("c", primitive("one"), **{"clone-max": "1"}) + clone("d", primitive("everywhere"))
    root = live_cib(resources, nodes=2, states={2: OFFLINE}, options=REFUSED)
    del root.find("configuration/nodes")[1]
    assert resources_refused_without_protection(root, NOW, with_status=True) == ("c",)
