"""Tests for clones, groups, colocations, utilization and live migration, with one small cluster for each rule."""

from __future__ import annotations

import io

import pytest
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.pipeline import Schedule
from quorate.model.values import INFINITY
from quorate.tools.invocation import Invocation
from quorate.tools.pacemaker_commands.crm_simulate import main
from tests.build import NOW, history, live_cib, meta, primitive
from tests.unit.core.scheduler.schedule_helpers import DUMMY, actions

from .colocated_clones_helpers import clone, colocated, ordered, promotion
from .stepping_helpers import location

STOPPED = (
    '<meta_attributes id="stop-{0}"><nvpair id="stop-{0}-v" name="target-role" value="Stopped"/></meta_attributes>'
)


def located(rsc: str, node: int, score: str) -> str:
    return f'<rsc_location id="l-{rsc}-{node}" rsc="{rsc}" node="n{node}" score="{score}"/>'


def settled(root: etree._Element) -> Schedule:
    return schedule(root, NOW)


def place(result: Schedule, name: str) -> str | None:
    node = result.placement.node_of(result.cluster.resource_by_id[name])
    return node.name if node is not None else None


def reasons(root: etree._Element) -> dict[str, str]:
    """Return the reason in each line of the summary, by its verb and resource."""
    return {" ".join(line.split()[1:3]): line.partition("due to ")[2] for line in summary(root)}


def summary(root: etree._Element) -> list[str]:
    out = io.StringIO()
    main(
        Invocation(
            name="crm_simulate",
            args=["-p", "-R"],
            out=out,
            err=io.StringIO(),
            cwd="/",
            read_input=lambda: etree.tostring(root),
        )
    )
    return [line.strip() for line in out.getvalue().split("Transition Summary:")[1].splitlines() if line.strip()]


def test_a_stop_tells_the_start_that_cannot_be() -> None:
    status = {1: history("a", ("start", 0, 0)) + history("b", ("start", 0, 0))}
    root = live_cib(primitive("a", STOPPED.format("a")) + primitive("b"), ordered("a", "b"), nodes=1, status=status)
    assert reasons(root)["Stop b"] == "unrunnable a start"


def test_a_required_stop_does_not_ask_for_the_stop_of_what_is_unmanaged() -> None:
    """A new member comes before unmanaged ones. They are not stopped, so it cannot start."""
    held = meta("b", is_managed="false")
    status = {1: history("b", ("start", 0, 0))}
    root = live_cib(f'<group id="g">{primitive("a")}{primitive("b", held)}</group>', nodes=1, status=status)
    assert [key for key, node in actions(root) if node is not None] == ["a_monitor_0"]
    assert reasons(root)["Start a"] == "unrunnable b stop (blocked)"


def test_later_members_tell_the_member_before_them() -> None:
    status = {
        1: history("a", ("start", 0, 0), ("monitor", 10_000, 1))
        + history("b", ("start", 0, 0))
        + history("c", ("start", 0, 0))
    }
    monitor = '<operations><op id="o" name="monitor" interval="10s"/></operations>'
    root = live_cib(
        f'<group id="g">{primitive("a", monitor)}{primitive("b")}{primitive("c")}</group>', nodes=1, status=status
    )
    action_reasons = reasons(root)
    assert action_reasons["Restart b"] == "required a start"
    assert action_reasons["Restart c"] == "required b start"


def test_an_order_with_a_collective_is_an_order_with_its_end_alone() -> None:
    """An optional order after a group that will not be complete orders nothing."""
    root = live_cib(
        f'<group id="g">{primitive("a")}{primitive("b", STOPPED.format("b"))}</group>{primitive("z")}',
        ordered("g", "z", 'kind="Optional"'),
        nodes=1,
    )
    graph = schedule(root, NOW).graph
    ids = {action.key: action.id for synapse in graph.synapses for action in synapse.actions}
    waits = {action.key: synapse.inputs for synapse in graph.synapses for action in synapse.actions}
    assert ids["g_start_0"] not in waits["z_start_0"]


def test_an_unordered_group_does_not_restart_its_members() -> None:
    status = {1: history("a", ("start", 0, 0)) + history("b", ("monitor", 0, 7))}
    root = live_cib(
        f'<group id="g">{meta("g", ordered="false")}{primitive("a")}{primitive("b")}</group>', nodes=1, status=status
    )
    assert ("b_start_0", "n1") in actions(root)
    assert ("a_stop_0", "n1") not in actions(root)


def test_a_group_takes_ordered_from_its_clone() -> None:
    inner = f'<group id="g">{primitive("a")}{primitive("b")}</group>'
    root = live_cib(clone("k", inner, ordered="false"), nodes=1)
    graph = schedule(root, NOW).graph
    ids = {action.key: action.id for synapse in graph.synapses for action in synapse.actions}
    waits = {action.key: synapse.inputs for synapse in graph.synapses for action in synapse.actions}
    first = next(key for key in ids if key.startswith("a") and key.endswith("_start_0"))
    second = next(key for key in ids if key.startswith("b") and key.endswith("_start_0"))
    assert ids[first] not in waits[second]


def test_a_resource_colocated_with_a_blocked_start_stops() -> None:
    """The primary cannot start anywhere, so its running dependent stops, with that as the reason."""
    status = {1: history("b", ("start", 0, 0))}
    root = live_cib(
        primitive("a") + primitive("b") + primitive("gate", STOPPED.format("gate")),
        colocated("b", "a", "INFINITY") + ordered("gate", "a"),
        nodes=1,
        status=status,
    )
    assert ("b_stop_0", "n1") in actions(root)
    assert reasons(root)["Stop b"] == "unrunnable a start"


def test_a_cloned_group_that_cannot_start_keeps_the_next_from_starting() -> None:
    groups = clone("k1", f'<group id="g1">{primitive("a")}</group>') + clone(
        "k2", f'<group id="g2">{primitive("b")}</group>'
    )
    root = live_cib(
        primitive("gate", STOPPED.format("gate")) + groups, ordered("gate", "k1") + ordered("k1", "k2"), nodes=2
    )
    assert not any(key.startswith("b") and key.endswith("_start_0") for key, _ in actions(root))


@pytest.mark.parametrize("names", [("ann", "zed"), ("zed", "ann")])
@pytest.mark.parametrize("for_ann, for_zed", [("n1", "n2"), ("n2", "n1")])
def test_dependents_count_by_name(names: tuple[str, str], for_ann: str, for_zed: str) -> None:
    """The primary can satisfy only one of them."""
    constraints = "".join(colocated(name, "p", "INFINITY") for name in names)
    constraints += location("ann", for_zed, "-INFINITY") + location("zed", for_ann, "-INFINITY")
    assert ("p_start_0", for_ann) in actions(live_cib("".join(map(primitive, ("p", *names))), constraints, nodes=2))


def test_two_collections_are_not_colocated() -> None:
    templates = f'<template id="t1" {DUMMY}/><template id="t2" {DUMMY}/>'
    members = "".join(
        f'<primitive id="{name}" template="{template}"/>' for name, template in (("a", "t1"), ("b", "t2"))
    )
    result = settled(live_cib(templates + members, colocated("t1", "t2", "INFINITY"), nodes=2))
    assert any(message.code == "colocation-collections" for message in result.messages)
    assert not result.constraints.colocations


def test_a_later_member_is_wanted_where_its_group_is() -> None:
    """The primary of a later member avoids the node that the group must avoid."""
    status = {1: history("p", ("start", 0, 0)), 2: history("p", ("monitor", 0, 7))}
    result = settled(
        live_cib(
            primitive("p") + f'<group id="g">{primitive("a")}{primitive("b")}</group>',
            colocated("b", "p", "INFINITY") + located("g", 1, "-INFINITY"),
            nodes=2,
            status=status,
        )
    )
    assert (place(result, "p"), place(result, "a"), place(result, "b")) == ("n2", "n2", "n2")


@pytest.mark.parametrize("stickiness, leaver", [(15, "rival"), (25, "a")])
def test_a_group_is_represented_by_its_first_member(stickiness: int, leaver: str) -> None:
    """The highest claim keeps the scarce capacity. The group claims 10 + 10 for both members, and its dependent adds
    only the first member's 10 to its own stickiness.
    """
    group = f'<group id="g">{meta("g", resource_stickiness=10)}{primitive("a", use("a", 1))}{primitive("b")}</group>'
    rival = primitive("rival", meta("rival", resource_stickiness=stickiness) + use("rival", 1))
    dependent = primitive("z", meta("z", resource_stickiness=stickiness - 13))
    status = {1: "".join(history(name, ("start", 0, 0)) for name in ("a", "b", "rival", "z"))}
    root = live_cib(
        rival + dependent + group, colocated("z", "g", "INFINITY"), nodes=2, status=status, options=UTILIZATION
    )
    assert (f"{leaver}_start_0", "n2") in actions(roomy(root, 1, 1))


def test_blocked_instances_do_not_satisfy_a_colocation() -> None:
    """A resource colocated with a clone avoids a node whose only instance is blocked."""
    failed = history("i", ("start", 0, 0), ("stop", 0, 1))
    status = {1: failed, 2: history("i", ("start", 0, 0))}
    result = settled(
        live_cib(
            clone("k", primitive("i")) + primitive("d"),
            colocated("d", "k", "INFINITY") + located("d", 1, "100"),
            nodes=2,
            status=status,
        )
    )
    assert place(result, "d") == "n2"


def test_an_instance_moves_when_no_other_is_left_for_the_better_node() -> None:
    root = live_cib(
        clone("k", primitive("i"), clone_max="1", resource_stickiness="0"),
        located("k", 2, "INFINITY"),
        nodes=2,
        status={1: history("i", ("start", 0, 0)), 2: history("i", ("monitor", 0, 7))},
    )
    assert {("i_stop_0", "n1"), ("i_start_0", "n2")} <= actions(root)


def test_several_instances_on_a_node_are_unique() -> None:
    result = settled(live_cib(clone("k", primitive("i"), clone_max="4", clone_node_max="2"), nodes=2))
    assert result.cluster.resource_by_id["k"].unique
    assert sorted(str(place(result, f"i:{number}")) for number in range(4)) == ["n1", "n1", "n2", "n2"]


def test_an_inner_name_counts_where_a_history_knows_it() -> None:
    inner = clone("k", primitive("i"), clone_max="1")
    cold = settled(live_cib(inner, located("i", 2, "INFINITY"), nodes=2))
    assert any(message.code == "constraint-resource" for message in cold.messages)
    known = settled(live_cib(inner, located("i", 2, "INFINITY"), nodes=2, status={1: history("i", ("monitor", 0, 7))}))
    assert place(known, "i:0") == "n2"


def test_left_over_histories_share_one_left_over_instance() -> None:
    group = f'<group id="g">{primitive("a")}{primitive("b")}</group>'
    probes = history("a", ("monitor", 0, 7)) + history("b", ("monitor", 0, 7))
    running = history("a", ("start", 0, 0)) + history("b", ("start", 0, 0))
    result = settled(live_cib(clone("k", group, clone_max="1"), nodes=2, status={1: running, 2: probes}))
    assert len(result.cluster.resource_by_id["k"].children) == 2


def promotable(name: str, inner: str) -> str:
    return clone(name, primitive(inner), promotable="true")


def chances(root: etree._Element) -> dict[str, int]:
    return {rsc.id: score for rsc, score in settled(root).placement.promotion_scores.items()}


def test_a_role_colocation_counts_once() -> None:
    status = {1: history("i", ("start", 0, 0)), 2: history("i", ("start", 0, 0)) + history("p", ("start", 0, 0))}
    root = promotion(
        live_cib(
            primitive("p") + promotable("k", "i"),
            colocated("k", "p", "60", 'rsc-role="Promoted"') + located("p", 2, "INFINITY"),
            nodes=2,
            status=status,
        ),
        {1: {"master-i": "150"}, 2: {"master-i": "100"}},
    )
    assert sorted(chances(root).values()) == [150, 160]


def test_a_role_colocation_follows_the_node_attribute() -> None:
    nodes = (1, 2, 3)
    status = {number: history("p", ("start", 0, 0)) + history("d", ("start", 0, 0)) for number in nodes}
    root = promotion(
        live_cib(
            promotable("kp", "p") + clone("kd", primitive("d"), promotable="true", promoted_max="2"),
            colocated("kd", "kp", "INFINITY", 'rsc-role="Promoted" with-rsc-role="Promoted" node-attribute="site"'),
            status=status,
        ),
        {
            1: {"master-p": "10", "master-d": "5", "site": "A"},
            2: {"master-p": "5", "master-d": "5", "site": "A"},
            3: {"master-p": "5", "master-d": "9", "site": "B"},
        },
    )
    promoted = {node for key, node in actions(root) if key == "d_promote_0"}
    assert promoted == {"n1", "n2"}


def test_nothing_is_promoted_with_a_resource_that_runs_nowhere() -> None:
    status = {1: history("i", ("start", 0, 0))}
    root = promotion(
        live_cib(
            primitive("p", STOPPED.format("p")) + promotable("k", "i"),
            colocated("k", "p", "INFINITY", 'rsc-role="Promoted"'),
            nodes=1,
            status=status,
        ),
        {1: {"master-i": "100"}},
    )
    assert chances(root)["i:0"] == -INFINITY


def use(name: str, amount: int) -> str:
    return f'<utilization id="u-{name}"><nvpair id="u-{name}-m" name="memory" value="{amount}"/></utilization>'


def roomy(root: etree._Element, *rooms: int) -> etree._Element:
    for node, amount in zip(root.iterfind("configuration/nodes/node"), rooms, strict=True):
        node.append(etree.fromstring(use(str(node.get("uname")), amount)))
    return root


UTILIZATION = {"placement-strategy": "utilization"}


def test_capacity_is_sought_for_all_colocated_resources() -> None:
    root = roomy(
        live_cib(
            primitive("a", use("a", 2)) + primitive("b", use("b", 4)),
            colocated("b", "a", "INFINITY"),
            nodes=2,
            options=UTILIZATION,
        ),
        4,
        6,
    )
    result = settled(root)
    assert (place(result, "a"), place(result, "b")) == ("n2", "n2")


def test_a_group_needs_capacity_for_every_member() -> None:
    root = roomy(
        live_cib(
            f'<group id="g">{primitive("a", use("a", 2))}{primitive("b", use("b", 4))}</group>',
            nodes=2,
            options=UTILIZATION,
        ),
        4,
        6,
    )
    result = settled(root)
    assert (place(result, "a"), place(result, "b")) == ("n2", "n2")


def test_without_a_node_for_all_the_emptiest_is_preferred() -> None:
    root = roomy(
        live_cib(
            primitive("a", use("a", 3)) + primitive("b", use("b", 9)),
            colocated("b", "a", "INFINITY"),
            nodes=2,
            options=UTILIZATION,
        ),
        4,
        6,
    )
    assert place(settled(root), "a") == "n2"


def test_utilization_does_not_count_by_default() -> None:
    result = settled(roomy(live_cib(primitive("a", use("a", 5)), nodes=1), 1))
    assert place(result, "a") == "n1"


LIVE = meta("vm", allow_migrate="true")


def migration(name: str, task: str, source: int, target: int, number: int, rc: int = 0) -> str:
    row = history(name, (task, 0, rc))
    element = etree.fromstring(row)
    op = element[0]
    op.set("migrate_source", f"n{source}")
    op.set("migrate_target", f"n{target}")
    op.set("call-id", str(number))
    op.set("id", f"{name}_{task}_0")
    return etree.tostring(op).decode()


def with_operations(name: str, *operations: str) -> str:
    return f'<lrm_resource id="{name}" {DUMMY}>{"".join(operations)}</lrm_resource>'


def test_a_target_that_was_cleaned_up_is_probed() -> None:
    """The resource migrated to a node whose history of it is gone. It is not known to run there until a probe
    says so.
    """
    status = {
        1: with_operations("vm", migration("vm", "migrate_to", 1, 2, 5)),
        2: "",
        3: history("vm", ("start", 0, 0)),
    }
    result = settled(live_cib(primitive("vm", LIVE), status=status))
    assert "n2" not in [node.name for node in result.cluster.resource_by_id["vm"].running_on]
    assert ("vm_monitor_0", "n2") in actions(result.cluster.cib)


def test_a_lone_order_with_a_migration_is_kept_when_the_first_only_stops() -> None:
    status = {1: history("a", ("start", 0, 0)), 2: history("b", ("start", 0, 0)) + history("a", ("monitor", 0, 7))}
    both = primitive("a", meta("a", allow_migrate="true")) + primitive(
        "b", meta("b", allow_migrate="true", target_role="Stopped")
    )
    root = live_cib(both, ordered("a", "b") + located("a", 2, "INFINITY"), nodes=2, status=status)
    graph = schedule(root, NOW).graph
    ids = {action.key: action.id for synapse in graph.synapses for action in synapse.actions}
    waits = {action.key: synapse.inputs for synapse in graph.synapses for action in synapse.actions}
    assert ids["b_stop_0"] in waits["a_migrate_to_0"]


def test_an_instance_that_restarts_prevents_the_migration_of_its_dependents() -> None:
    status = {
        1: history("i", ("start", 0, 0)) + history("vm", ("start", 0, 0)),
        2: history("i", ("monitor", 0, 7)) + history("vm", ("monitor", 0, 7)),
    }
    root = live_cib(
        clone("k", primitive("i"), clone_max="1") + primitive("vm", LIVE),
        ordered("k", "vm") + colocated("vm", "k", "INFINITY") + located("k", 2, "INFINITY"),
        nodes=2,
        status=status,
    )
    done = {key for key, _ in actions(root)}
    assert "vm_migrate_to_0" not in done and {"vm_stop_0", "vm_start_0"} <= done


def test_an_impossible_promotion_is_shown() -> None:
    root = live_cib(promotable("k", "i"), nodes=1, options={"no-quorum-policy": "stop"})
    root.set("have-quorum", "0")
    root = promotion(root, {1: {"master-i": "10"}})
    assert any("Promote" in line and "i:0" in line and "blocked" in line for line in summary(root))
