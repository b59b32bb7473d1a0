"""Plans do not depend on the order of edges, grow linearly, and never hide a cycle."""

import random

import pytest

from quorate.core.scheduler import schedule
from quorate.core.scheduler.order import planner
from quorate.core.scheduler.order.solver import solve
from tests.build import NOW, clone, meta, monitored, op, parameters, primitive
from tests.unit.core.scheduler.stepping_helpers import SteppedCluster, location, on_top_of

GUEST = primitive("vm", meta("vm", allow_migrate="true"))


def order(first, then, attributes=""):
    return f'<rsc_order id="{then}-after-{first}" first="{first}" then="{then}" {attributes}/>'


def decide(cluster):
    return schedule(cluster.state.cib.root, NOW)


def list_waits(cluster):
    return {repr(step): sorted(map(repr, firsts)) for step, firsts in decide(cluster).plan.inputs.items()}


def test_shuffled_edges_give_the_same_plan(monkeypatch):
    layers = clone("disks", primitive("disk")) + clone("dbs", primitive("db"), promotable="true", interleave="true")
    constraints = order("disks", "dbs") + on_top_of("dbs", "web", "promote", "Promoted") + order("web", "vm")
    cluster = SteppedCluster(f'{layers}<group id="web">{primitive("ip")}{primitive("app")}</group>{GUEST}', constraints)
    cluster.set_on_node("n1", "master-db", 10)
    cluster.run()
    cluster.add("primitive[@id='disk']", parameters("disk", mode="new"))
    expected, rng = list_waits(cluster), random.Random(1)
    assert "<app_stop_0 on n1>" in expected
    monkeypatch.setattr(
        planner, "solve", lambda steps, edges, messages: solve(steps, rng.sample(edges, len(edges)), messages)
    )
    assert all(list_waits(cluster) == expected for _ in range(10))


def test_a_cycle_through_a_group_is_reported():
    cluster = SteppedCluster(f'<group id="web">{primitive("ip")}{primitive("app")}</group>', order("app", "ip"))
    (text,) = (message.text for message in decide(cluster).messages if message.code == "plan-cycle")
    assert "app_start_0" in text and "ip_start_0" in text


def test_a_migration_on_a_cycle_becomes_a_stop_and_a_start():
    cluster = SteppedCluster(GUEST + primitive("app"), location("vm", "n1", 10) + location("app", "n2", 10))
    cluster.run()
    cluster.add("constraints", order("app", "vm", 'kind="Optional" symmetrical="false"'))
    cluster.add("constraints", order("vm", "app", 'first-action="stop" symmetrical="false"'))
    cluster.add("constraints", location("vm", "n3", 500))
    cluster.add("primitive[@id='app']", parameters("app", mode="new"))
    assert cluster.run() == ["vm stop n1", "app stop n2", "app start n2", "vm start n3"]


def test_without_quorum_a_guest_in_flight_stops_on_its_target_before_its_storage():
    cluster = SteppedCluster(clone("disks", primitive("disk")) + GUEST, on_top_of("disks", "vm"))
    cluster.run()
    cluster.add("constraints", location("vm", "n2", 500))
    cluster.run(until="begin vm migrate_to n1")
    cluster.state.cib.root.set("have-quorum", "0")
    plan = cluster.plan()
    assert plan.waits(plan.get("vm_stop_0", "n2"), plan.get("vm_stop_0", "n1"))
    assert plan.waits(plan.get("disk_stop_0", "n2"), plan.get("vm_stop_0", "n2"))


def test_instances_that_share_a_node_follow_their_interleaved_provider():
    workers = clone("workers", primitive("worker"), interleave="true", clone_node_max=3, globally_unique="true")
    constraints = order("disks", "workers") + "".join(location("disks", node, "-INFINITY") for node in ("n2", "n3"))
    calls = SteppedCluster(clone("disks", primitive("disk")) + workers, constraints).run()
    assert sorted(calls) == ["disk start n1", *(f"worker:{number} start n1" for number in range(3))]


@pytest.mark.parametrize(
    "build",
    [
        lambda size: f'<group id="all">{"".join(primitive(f"r{number}") for number in range(size))}</group>',
        lambda size: clone(
            "all", primitive("r"), ordered="true", globally_unique="true", clone_max=size, clone_node_max=size
        ),
    ],
    ids=["group", "ordered-clone"],
)
def test_the_number_of_edges_grows_linearly(build):
    small, large = (len(decide(SteppedCluster(build(size))).plan.edges) for size in (10, 100))
    assert large < 12 * small


def test_an_interleaved_instance_starts_only_beside_the_promotion_that_it_follows():
    resources = clone("dbs", primitive("db"), promotable="true") + clone("apps", primitive("app"), interleave="true")
    cluster = SteppedCluster(resources, order("dbs", "apps", 'first-action="promote" then-action="start"'))
    cluster.set_on_node("n2", "master-db", 10)
    assert [call for call in cluster.run() if call.startswith("app")] == ["app start n2"]


def test_a_restart_passes_through_an_unmanaged_member():
    cluster = SteppedCluster(
        f'{primitive("db")}<group id="web">{primitive("ip")}{primitive("app")}</group>', on_top_of("db", "web")
    )
    cluster.run()
    cluster.add("primitive[@id='ip']", meta("ip", is_managed="false"))
    cluster.add("primitive[@id='db']", parameters("db", mode="new"))
    assert cluster.run() == ["app stop n1", "db stop n1", "db start n1", "app start n1"]


def test_the_failure_of_an_unmanaged_provider_restarts_nothing():
    cluster = SteppedCluster(f'<group id="web">{monitored("ip")}{primitive("app")}</group>')
    cluster.run()
    cluster.add("primitive[@id='ip']", meta("ip", is_managed="false"))
    cluster.add("primitive[@id='ip']/operations", op("ip", interval="20s"))
    cluster.fail("ip_monitor_20000", "n1")
    assert cluster.run() == []
