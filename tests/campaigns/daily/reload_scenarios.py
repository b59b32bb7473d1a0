"""Simulation scenarios (`python -m tests.campaigns --daily`) for `quorate reload`, which replaces a node's engine (the
membership layer) and then its manager while its services keep running.

The decorators register each function as a scenario. A `SimulatedDay` is one simulated run with its cluster and helpers.
Each scenario returns a description of what it did, or "" if it could not run.
"""

from __future__ import annotations

from quorate.model.cib import status
from quorate.model.cib.handovers import RELOAD_ATTRIBUTE, is_reloading
from quorate.model.cib.holdings import may_be_running
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.simulation.faults.nodes import ServiceDies

from .run import SimulatedDay
from .scenarios import non_disruptive_scenario, scenario

POLL_NS = 20 * MILLISECOND
REJOIN_TIMEOUT_NS = 60 * SECOND


@non_disruptive_scenario
def reload(day: SimulatedDay) -> str:
    """Replace the engine and then the manager of a random node, and check that its services never show as stopped."""
    name = day.pick_node(joined=True)
    if name is None or not _can_reload(day):
        return ""
    node = day.cluster.nodes[name]
    set_reload_mark(day, name, str(node.wall_time))
    day.wait(200, 200)
    for replace_process in (node.replace_engine, node.replace_manager):
        replace_process()
        deadline = day.world.now + REJOIN_TIMEOUT_NS
        day.world.run_until(day.world.now + 2 * POLL_NS)
        while not day.has_joined(name) and node.machine.is_on and day.world.now < deadline:
            _step_and_check(day, name)
    deadline = day.world.now + 5 * SECOND
    while day.world.now < deadline:
        _step_and_check(day, name)
    day.wait_idle()
    clear_reload_marks(day)
    return f"the processes of {name} are replaced"


@scenario
def reload_meanwhile(day: SimulatedDay) -> str:
    """Stop, restart or crash a service while the processes of its node are replaced."""
    name = day.pick_node(joined=True)
    resources = sorted(day.cluster.nodes[name].machine.services) if name is not None else []
    if name is None or not resources or not _can_reload(day):
        return ""
    node, resource = day.cluster.nodes[name], day.rng.choice(resources)
    set_reload_mark(day, name, str(node.wall_time))
    day.wait(200, 200)
    event = day.rng.choice(("stop", "restart", "dies"))
    for replace_process in (node.replace_engine, node.replace_manager):
        if event == "dies" and resource in node.machine.services:
            ServiceDies(node=name, resource=resource).inject(day.cluster)
        elif event != "dies":
            day.crm(f"resource {event} {resource.partition(':')[0]}")
        day.wait(0, 4_000)
        replace_process()
        deadline = day.world.now + REJOIN_TIMEOUT_NS
        day.wait(100, 100)
        while not day.has_joined(name) and node.machine.is_on and day.world.now < deadline:
            day.wait(100, 100)
    day.wait(0, 8_000)
    clear_reload_marks(day)
    if event == "stop":
        day.crm(f"resource start {resource.partition(':')[0]}")
    return f"the processes of {name} are replaced while {resource} {event}"


def _can_reload(day: SimulatedDay) -> bool:
    """Return whether all nodes have joined and none is leaving.

    The real command waits for that. Otherwise the other nodes might miss the announcement, and fence the reloading
    node.
    """
    managers = [node.manager for node in day.cluster.nodes.values()]
    return all(manager is not None and manager.situation.synced and not manager.is_leaving for manager in managers)


def set_reload_mark(day: SimulatedDay, node_name: str, value: str | None) -> None:
    """Set or clear the private attribute that announces a node's reload."""
    serial, request = day.cluster.new_request("reload")
    change = protocol.AttributeSet(
        serial=serial, request=request, name=RELOAD_ATTRIBUTE, value=value, private=True, node=node_name
    )
    day.cluster.ask(node_name, change)


def clear_reload_marks(day: SimulatedDay) -> None:
    """Clear the reload attribute on all nodes, as the command does when it finishes."""
    for name, node in day.cluster.nodes.items():
        if node.manager is not None and is_reloading(node.manager.state.cib, name):
            set_reload_mark(day, name, None)


def _step_and_check(day: SimulatedDay, reloaded_node: str) -> None:
    """Advance time by one poll. If nothing else is going on, check that no node shows the reloaded node's services as
    stopped.
    """
    day.world.run_until(day.world.now + POLL_NS)
    for observing_node, node in day.cluster.nodes.items() if day.stop_checker.active_scenario else ():
        if node.manager is None or not node.manager.situation.synced:
            continue
        for resource in sorted(day.cluster.nodes[reloaded_node].machine.services):
            history = status.find_history(node.manager.state.cib, reloaded_node, resource)
            if history is None or not may_be_running(history):
                day.fail(
                    f"{reloaded_node} was reloaded",
                    f"{observing_node} shows {resource} there as stopped",
                    "shown-as-stopped",
                )
