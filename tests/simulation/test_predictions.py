"""Compares `predict` with what the simulated cluster really does, for random configurations with a past.

For more seeds, set PREDICTION_SEEDS.
"""

from __future__ import annotations

import os
from collections.abc import Callable

import pytest

from quorate.core import effects as fx
from quorate.diagnosis.prediction import Event, NodeFails, NodesStandBy, NodesStop, ServiceMoves, predict
from quorate.model.messages import protocol
from quorate.simulation.observers import Observer
from tests.campaigns.daily.configuration import format_nvset
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.shell import run_crm

from .day_states import live_state, serving_places, settle

SEEDS = range(1, int(os.environ.get("PREDICTION_SEEDS", "20")) + 1)


class Departures(Observer):
    """Records where services were stopped or demoted. A live migration is neither."""

    def __init__(self) -> None:
        self.places: set[tuple[str, str]] = set()
        self._migrated: set[tuple[str, str]] = set()

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        place = (effect.resource.partition(":")[0], node)
        if effect.operation == "migrate_to":
            self._migrated.add(place)
        elif effect.operation in ("stop", "demote") and place not in self._migrated:
            self.places.add(place)


def top_level_ids(day: SimulatedDay) -> list[str]:
    resources = live_state(day, "n1").cib.configuration.iterfind("resources/*")
    return [top.attrib["id"] for top in resources if top.get("id") not in ("power", "all", "storage")]


def make_past(day: SimulatedDay) -> None:
    """Leave services away from their first nodes, with moves, bans and fail counts."""
    rng = day.rng
    for _ in range(rng.randint(1, 3)):
        node, resources = rng.choice(day.node_names), top_level_ids(day)
        kind = rng.choice(("standby", "move", "ban", "crash"))
        if kind == "standby" or not resources:
            day.crm(f"node standby {node}")
            settle(day)
            day.crm(f"node online {node}")
        elif kind == "crash":
            # The failure of `mail` would expire during the event, and `bank` would block.
            for resource in sorted(day.cluster.nodes[node].machine.services.keys() - {"power", "mail", "bank"})[:1]:
                day.cluster.crash_service(node, resource)
            day.wait(25_000, 25_000)
        else:
            day.crm(f"resource {kind} {rng.choice(resources)} {node}")
        settle(day)


def draw_event(day: SimulatedDay, node: str, kinds: tuple[str, ...]) -> tuple[Event, Callable[[], object]]:
    """Return an event on `node`, and the function that makes it happen."""
    kind, resources = day.rng.choice(kinds), top_level_ids(day)
    if kind == "move" and resources:
        resource = day.rng.choice(resources)
        return ServiceMoves(resource=resource, node=node), lambda: day.crm(f"resource move {resource} {node}")
    if kind == "stop":
        serial, key = day.cluster.new_request("stop")
        request = protocol.ShutdownRequest(serial=serial, request=key, node=node)
        return NodesStop(nodes=(node,)), lambda: day.cluster.ask(node, request)
    if kind == "fail":
        return NodeFails(node=node), lambda: power_off_for_good(day, node)
    return NodesStandBy(nodes=(node,)), lambda: day.crm(f"node standby {node}")


def power_off_for_good(day: SimulatedDay, node: str) -> None:
    day.cluster.allow_fencing(node)
    day.cluster.nodes[node].power_off()
    day.wait(30_000, 30_000)


@pytest.mark.parametrize(
    ("seed", "has_locks"), [*((seed, False) for seed in SEEDS), *((seed, True) for seed in SEEDS[::3])]
)
def test_the_predicted_services_are_those_that_are_interrupted(seed: int, has_locks: bool) -> None:
    day = SimulatedDay(seed, run_crm, scenario_names=("none",))
    day._start_cluster()
    # A fenced node does not come back.
    assert day.write_section("crm_config", format_nvset("off", "cluster_property_set", {"stonith-action": "off"}))
    make_past(day)
    node = day.rng.choice(day.node_names)
    if has_locks:
        assert day.crm("-F configure property shutdown-lock=true") == 0
        settle(day)
    event, make_happen = draw_event(day, node, ("stop",) if has_locks else ("stop", "standby", "fail", "move"))
    prediction = predict(live_state(day, node), event)

    before, departures = serving_places(day), Departures()
    day.cluster.observers.append(departures)
    make_happen()
    settle(day)
    after = serving_places(day)

    lost_nodes = {node} if isinstance(event, NodeFails) else set()
    interrupted = {
        name
        for name, nodes in before.items()
        if all(host in lost_nodes or (name, host) in departures.places for host in nodes)
    }
    assert {service.primitive for service in prediction.interrupted} == interrupted, event
    predicted_places = before | {service.primitive: set(service.target_nodes) for service in prediction.services}
    assert {name: nodes for name, nodes in predicted_places.items() if nodes} == after, event


def test_the_services_of_a_lost_remote_node_move_to_members() -> None:
    """Which member gets them is not compared: the attempts to reconnect count as load, and are not predicted."""
    day = SimulatedDay(2, run_crm, ("none",), ("remote",))
    day._start_cluster()
    assert day.write_section("crm_config", format_nvset("off", "cluster_property_set", {"stonith-action": "off"}))
    settle(day)
    remote = day.cluster.remotes["edge"]
    hosted_services = set(remote.machine.services)
    prediction = predict(live_state(day, "n1"), NodeFails(node="edge"))
    day.cluster.allow_fencing("edge")
    remote.power_off()
    day.wait(400_000, 400_000)
    targets = {service.primitive: set(service.target_nodes) for service in prediction.interrupted}
    assert hosted_services and prediction.fenced_nodes == ("edge",)
    assert all(targets[name] and targets[name] <= set(day.node_names) for name in hosted_services)
    assert hosted_services <= serving_places(day).keys()


def test_a_bundle_is_named_by_its_primitive_and_its_hosts() -> None:
    day = SimulatedDay(2, run_crm, ("none",), ("bundle",))
    day._start_cluster()
    (service,) = predict(live_state(day, "n1"), NodesStop(nodes=("n1",))).interrupted
    assert (service.primitive, service.resource) == ("ledger", "box")
    assert (service.origin_nodes, service.target_nodes) == (("n1",), ("n2",))
