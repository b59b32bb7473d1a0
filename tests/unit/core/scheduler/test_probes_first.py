"""Tests that nothing is stopped for a promotion that a probe may find to be done already."""

from __future__ import annotations

import cProfile

import pytest
from lxml import etree

from quorate.core.scheduler import schedule
from tests.build import NOW, history, live_cib, primitive
from tests.unit.core.scheduler.colocated_clones_helpers import clone, colocated, ordered, promotion
from tests.unit.core.scheduler.schedule_helpers import DUMMY
from tests.unit.core.scheduler.under_way_helpers import Plan, begun


def waits_for(version: str, notify: str, known: str, here: str = "", **partition: str) -> set[str | None]:
    """Return the nodes whose database probes the stop of the application on n1 waits for. The database's history is
    cleared, either entirely or on n1.
    """
    databases = clone("ms", primitive("db"), promotable="true", notify=notify)
    order = ordered("ms", "app", 'first-action="promote" then-action="start"')
    status = {1: history("app", ("start", 0, 0)) + here, 2: history("app", ("monitor", 0, 7)) + known}
    root = live_cib(
        databases + primitive("app"),
        order + colocated("app", "ms", "INFINITY", 'with-rsc-role="Promoted"'),
        options={"dc-version": version, "no-quorum-policy": "freeze"},
        nodes=2,
        status=status,
    )
    root.attrib.update({name.replace("_", "-"): value for name, value in partition.items()})
    graph = schedule(promotion(root, {1: {"master-db": "10"}, 2: {"master-db": "5"}}), NOW).graph
    by_id = {action.id: action for synapse in graph.synapses for action in synapse.actions}
    stop = next(synapse for synapse in graph.synapses for action in synapse.actions if action.key == "app_stop_0")
    return {by_id[id].node for id in stop.inputs if by_id[id].operation == "monitor"}


@pytest.mark.parametrize("notify", ["true", "false"])
def test_a_forgotten_promotion_is_probed_before_its_dependents_are_stopped(notify: str) -> None:
    assert waits_for("quorate-0.1.0", notify, "") == {"n1", "n2"}
    assert waits_for("quorate-0.1.0", notify, history("db", ("start", 0, 0))) == {"n1"}


def test_the_probe_comes_first_also_where_nothing_may_be_promoted() -> None:
    """The partition is frozen. After a refresh, all that is known is that the database has run."""
    refreshed = history("db").replace(">", ' sought="true">', 1)
    assert waits_for("quorate-0.1.0", "true", "", refreshed, have_quorum="0") == {"n1"}
    assert waits_for("2.1.5", "true", "", refreshed, have_quorum="0") == set()


def test_pacemakers_files_are_planned_as_pacemaker_does() -> None:
    assert waits_for("2.1.5", "true", "") == set()


@pytest.mark.parametrize(("version", "looked_for"), [("quorate-0.1.0", {"n1"}), ("2.1.5", set())])
def test_nobody_is_promoted_while_a_node_in_maintenance_may_have_the_promoted_one(
    version: str, looked_for: set[str]
) -> None:
    """Nothing is started there, so the promotion waits for no start."""
    databases = clone("ms", primitive("db"), promotable="true")
    root = live_cib(databases, options={"dc-version": version}, nodes=2, status={2: history("db", ("start", 0, 0))})
    scores = {1: {"master-db": "10", "maintenance": "true"}, 2: {"master-db": "5"}}
    graph = schedule(promotion(root, scores), NOW).graph
    by_id = {action.id: (action, synapse) for synapse in graph.synapses for action in synapse.actions}
    before, work = (
        set(),
        [id for id, (action, _) in by_id.items() if action.operation == "promote" and action.node == "n2"],
    )
    assert work
    while work:
        current = work.pop()
        before.add(current)
        work += [id for id in by_id[current][1].inputs if id not in before]
    assert {by_id[id][0].node for id in before if by_id[id][0].operation == "monitor"} == looked_for


@pytest.mark.parametrize("is_under_way", [False, True], ids=["asked for next", "under way"])
def test_a_resource_being_probed_stops_no_dependent_that_it_would_not_have_moved(is_under_way: bool) -> None:
    """After a refresh, the database would go to n2, though it may run on n1 and would stay there."""
    database = primitive(
        "db", '<meta_attributes id="m"><nvpair id="m1" name="resource-stickiness" value="500"/></meta_attributes>'
    )
    constraints = colocated("app", "db", "INFINITY") + '<rsc_location id="l" rsc="db" node="n2" score="100"/>'
    status = {
        1: history("app", ("start", 0, 0)),
        2: history("app", ("monitor", 0, 7)) + history("db", ("monitor", 0, 7)),
    }
    if not is_under_way:
        status[1] += history("db").replace(">", ' sought="true">', 1)
    root = live_cib(
        database + primitive("app"), constraints, options={"dc-version": "quorate-0.1.0"}, nodes=2, status=status
    )
    plan = Plan(begun(root, ("db", "monitor", "n1")) if is_under_way else root)
    assert plan.waits(plan.get("app_stop_0"), plan.get("db_monitor_0", "n1"))


@pytest.mark.parametrize("why", ["failed", "moves"])
@pytest.mark.parametrize("is_possibly_running", [True, False], ids=["refreshed", "never looked for"])
@pytest.mark.parametrize(
    "needs", [colocated("app", "db", "INFINITY"), ordered("db", "app")], ids=["colocated", "ordered"]
)
def test_a_probe_over_a_new_connection_does_not_block_the_stop_of_the_old_one(
    why: str, is_possibly_running: bool, needs: str
) -> None:
    """The connection to the remote node is stopped after the services there, and the probe there waits for the next
    connection.
    """
    remote = 'class="ocf" provider="pacemaker" type="remote"'
    monitored = '<operations><op id="o" name="monitor" interval="10s"/></operations>'
    moves = '<rsc_location id="f" rsc="far" node="n1" score="-INFINITY"/>' if why == "moves" else ""
    connected = history("far", ("start", 0, 0), *([("monitor", 10_000, 1)] if why == "failed" else [])).replace(
        DUMMY, remote
    )
    elsewhere = history("db", ("monitor", 0, 7)) + history("app", ("monitor", 0, 7))
    root = live_cib(
        primitive("db") + primitive("app") + f'<primitive id="far" {remote}>{monitored}</primitive>',
        needs + '<rsc_location id="l" rsc="db" node="n2" score="100"/>' + moves,
        options={"dc-version": "quorate-0.1.0"},
        nodes=2,
        status={1: connected + elsewhere, 2: history("far", ("monitor", 0, 7)).replace(DUMMY, remote) + elsewhere},
    )
    there = history("app", ("start", 0, 0)) + (
        history("db").replace(">", ' sought="true">', 1) if is_possibly_running else ""
    )
    known = f'<lrm id="far"><lrm_resources>{there}</lrm_resources></lrm>'
    root.find("status").append(
        etree.fromstring(f'<node_state id="far" uname="far" remote_node="true" in_ccm="true">{known}</node_state>')
    )
    plan = Plan(root)
    probe = plan.get("db_monitor_0", "far")
    assert plan.find("far_stop_0", "n1")
    assert not any(plan.waits(action, probe) for action in plan.actions if action.id in plan.inputs[probe.id])


CHAIN = ordered("g", "web") + ordered("web", "app")
BESIDE = colocated("web", "g", "INFINITY") + colocated("app", "web", "INFINITY")


@pytest.mark.parametrize("is_under_way", [False, True], ids=["asked for next", "under way"])
@pytest.mark.parametrize(("constraints", "home"), [(CHAIN + BESIDE, 1), (CHAIN, 2)], ids=["beside it", "elsewhere"])
def test_indirect_dependents_wait_for_the_probe_too(is_under_way: bool, constraints: str, home: int) -> None:
    """The database is the last member of a group. `web` depends on the group, and `app` on `web`."""
    resources = f'<group id="g">{primitive("ip")}{primitive("db")}</group>{primitive("web")}{primitive("app")}'
    absent = "".join(history(name, ("monitor", 0, 7)) for name in ("web", "app"))
    running = history("web", ("start", 0, 0)) + history("app", ("start", 0, 0))
    status = {1: history("ip", ("start", 0, 0)), 2: history("ip", ("monitor", 0, 7)) + history("db", ("monitor", 0, 7))}
    status = {node: text + (running if node == home else absent) for node, text in status.items()}
    if not is_under_way:
        status[1] += history("db").replace(">", ' sought="true">', 1)
    root = live_cib(resources, constraints, options={"dc-version": "quorate-0.1.0"}, nodes=2, status=status)
    plan = Plan(begun(root, ("db", "monitor", "n1")) if is_under_way else root)
    probe = plan.get("db_monitor_0", "n1")
    assert all(plan.waits(plan.get(f"{name}_stop_0", f"n{home}"), probe) for name in ("web", "app"))


@pytest.mark.parametrize("ours", ["by its version", "by its nodes", "no"])
def test_nothing_is_demoted_for_a_service_that_a_new_manager_has_yet_to_find(ours: str) -> None:
    """The address runs on n2, whose manager was killed; the promoted instance on n1 is ordered after it."""
    known = history("db", ("promote", 0, 0)) + history("ip", ("monitor", 0, 7))
    sought = history("ip").replace(">", ' sought="true">', 1) + history("db").replace(">", ' sought="true">', 1)
    options = {"dc-version": "quorate-0.1.0"} if ours == "by its version" else {}
    databases = clone("ms", primitive("db"), promotable="true")
    root = live_cib(
        databases + primitive("ip"), ordered("ip", "ms"), options=options, nodes=2, status={1: known, 2: sought}
    )
    for state in root.iterfind("status/node_state") if ours == "by its nodes" else ():
        state.set("crm-debug-origin", "quorate")
    plan = Plan(promotion(root, {1: {"master-db": "10"}, 2: {"master-db": "5"}}))
    demotion = plan.get("db_demote_0", "n1")
    assert plan.waits(demotion, plan.get("ip_monitor_0", "n2")) is (ours != "no")


def test_each_probe_of_a_long_group_visits_each_member_once() -> None:
    """After a refresh, all members are probed at once. Three times the members cost at most nine times the calls."""

    def count_calls(member_count: int) -> int:
        names = [f"r{number}" for number in range(member_count)]
        group = f'<group id="g">{"".join(map(primitive, names))}</group>'
        status = {1: "".join(history(name).replace(">", ' sought="true">', 1) for name in names)}
        root = live_cib(group, options={"dc-version": "quorate-0.1.0"}, nodes=2, status=status)
        schedule(root, NOW)  # The first run imports the stages.
        profile = cProfile.Profile()
        profile.runcall(schedule, root, NOW)
        return sum(entry.callcount for entry in profile.getstats())

    assert count_calls(60) <= 9 * count_calls(20)
