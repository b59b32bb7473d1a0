"""Daily-campaign scenarios for `quorate reload`, which replaces a node's engine and then its manager while its services
keep running.

The decorators register them in `scenarios`. Each returns a description of what it did, or "" if it could not run.
"""

from __future__ import annotations

from quorate.model.cib import status
from quorate.model.cib.handovers import ATTRIBUTE, is_replaced
from quorate.model.cib.holdings import may_run
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.simulation.faults.nodes import ServiceDies

from .run import Day
from .scenarios import act, harmless

LOOK_NS = 20 * MILLISECOND
BACK_NS = 60 * SECOND


@harmless
def reload(day: Day) -> str:
    name = day.pick(joined=True)
    if name is None or not _is_good_moment(day):
        return ""
    node = day.cluster.nodes[name]
    set_mark(day, name, str(node.wall))
    day.wait(200, 200)
    for replace in (node.replace_engine, node.replace_manager):
        replace()
        end = day.world.now + BACK_NS
        day.world.run_until(day.world.now + 2 * LOOK_NS)
        while not day.has_joined(name) and node.machine.is_on and day.world.now < end:
            _look(day, name)
    end = day.world.now + 5 * SECOND
    while day.world.now < end:
        _look(day, name)
    day.rests()
    put_right(day)
    return f"the processes of {name} are replaced"


@act
def reload_meanwhile(day: Day) -> str:
    """Stop, restart or crash a service while the processes of its node are replaced."""
    name = day.pick(joined=True)
    lives = sorted(day.cluster.nodes[name].machine.services) if name is not None else []
    if name is None or not lives or not _is_good_moment(day):
        return ""
    node, resource = day.cluster.nodes[name], day.luck.choice(lives)
    set_mark(day, name, str(node.wall))
    day.wait(200, 200)
    what = day.luck.choice(("stop", "restart", "dies"))
    for replace in (node.replace_engine, node.replace_manager):
        if what == "dies" and resource in node.machine.services:
            ServiceDies(node=name, resource=resource).inject(day.cluster)
        elif what != "dies":
            day.crm(f"resource {what} {resource.partition(':')[0]}")
        day.wait(0, 4_000)
        replace()
        end = day.world.now + BACK_NS
        day.wait(100, 100)
        while not day.has_joined(name) and node.machine.is_on and day.world.now < end:
            day.wait(100, 100)
    day.wait(0, 8_000)
    put_right(day)
    if what == "stop":
        day.crm(f"resource start {resource.partition(':')[0]}")
    return f"the processes of {name} are replaced while {resource} {what}"


def _is_good_moment(day: Day) -> bool:
    """Return whether all nodes have joined and none is leaving.

    The real command waits for that. Otherwise the other nodes might miss the announcement, and fence the reloading
    node.
    """
    managers = [node.manager for node in day.cluster.nodes.values()]
    return all(each is not None and each.situation.synced and not each.leaving for each in managers)


def set_mark(day: Day, name: str, value: str | None) -> None:
    """Set or clear the private attribute that announces a node's reload."""
    serial, request = day.cluster.new_request("reload")
    asked = protocol.AttributeSet(serial=serial, request=request, name=ATTRIBUTE, value=value, private=True, node=name)
    day.cluster.ask(name, asked)


def put_right(day: Day) -> None:
    """Clear the reload attribute on all nodes, as the command does when it finishes."""
    for name, node in day.cluster.nodes.items():
        if node.manager is not None and is_replaced(node.manager.state.cib, name):
            set_mark(day, name, None)


def _look(day: Day, name: str) -> None:
    """Advance time by one poll. If nothing else is going on, check that no node shows the services of `name` as
    stopped.
    """
    day.world.run_until(day.world.now + LOOK_NS)
    for other, node in day.cluster.nodes.items() if day.calm.expected else ():
        if node.manager is None or not node.manager.situation.synced:
            continue
        for resource in sorted(day.cluster.nodes[name].machine.services):
            history = status.find_history(node.manager.state.cib, name, resource)
            if history is None or not may_run(history):
                day.must(f"{name} was reloaded", f"{other} shows {resource} there as stopped", "shown-as-stopped")
