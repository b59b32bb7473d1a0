"""Daily-campaign scenarios in which a node boots before something that its agents need (a daemon, a mount, a name
server) is ready.

The probes on that node fail or hang. A `Day` is one simulated run with its cluster and helpers. Resource ids such as
"one", "vip" and "mail" come from the module `configuration`. Each scenario returns a description of what it did, or ""
if it could not run.
"""

from __future__ import annotations

from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import ActionsFail, Blackout

from .run import Day
from .scenarios import DailyScenario, check_recovers, lose_power

FAILING_OPERATIONS = ("monitor", "stop", "start")
JOIN_S = 40  # Time for a node to boot and join the cluster.
RECOVERY_S = 170  # Time for a probe, a stop, two more probes with their pauses, a fencing and a start.
POLL_MS = 200


def late_daemon(day: Day) -> str:
    """Make an agent fail for a while on a rebooted node. The service was never seen running there, so it must not be
    stopped elsewhere.
    """
    if not day.is_sticky or not day.wait_healthy():
        return ""
    resource = day.rng.choice(
        [candidate for candidate in ("one", "vip", "mail", "vm") if len(day.cluster.owners(candidate)) == 1] or [""]
    )
    if not resource or day.cluster.owners(resource)[0] not in day.cluster.nodes:
        return ""
    (owner,) = day.cluster.owners(resource)
    late_node = day.rng.choice([name for name in day.names if name != owner])
    hangs, seconds = day.rng.random() < 0.5, day.rng.randint(5, 40)
    fault = ActionsFail(node=late_node, resource=resource, operations=FAILING_OPERATIONS, hangs=hangs)
    fault.inject(day.cluster)
    lose_power(day, late_node, 3, 10)
    end = day.world.now + (JOIN_S + seconds) * SECOND
    fault_end = 0
    while day.world.now < (fault_end or end):
        if day.cluster.owners(resource) != [owner]:
            context = f"{late_node} has booted, and its agent for {resource} {'hangs' if hangs else 'fails'}"
            day.fail(context, f"{resource} was stopped on {owner}", "good-one-stopped")
        if not fault_end and day.has_joined(late_node):
            fault_end = day.world.now + seconds * SECOND
        day.wait(POLL_MS, POLL_MS)
    fault.repair(day.cluster)
    day.crm(f"resource cleanup {resource}")
    return (
        f"the agent for {resource} {'hangs' if hangs else 'fails'} on {late_node} for {seconds} s after it has booted"
    )


def never_ready(day: Day) -> str:
    """Cut the power of all nodes, after which an agent always fails on one of them.

    It is unknown whether the service runs there, but another node must still start it eventually.
    """
    resource = day.rng.choice(
        [candidate for candidate in ("one", "mail", "vm") if len(day.cluster.owners(candidate)) == 1] or [""]
    )
    if not resource or day.cluster.remotes or not day.wait_healthy():
        return ""
    late_node, hangs = day.rng.choice(day.names), day.rng.random() < 0.5
    fault = ActionsFail(node=late_node, resource=resource, operations=FAILING_OPERATIONS, hangs=hangs)
    fault.inject(day.cluster)
    day.fencing_checker.excuse()
    Blackout(off_ns=tuple(day.rng.randint(3, 10) * SECOND for _ in day.names)).inject(day.cluster)
    check_recovers(
        day,
        resource,
        JOIN_S + RECOVERY_S,
        f"was lost with all nodes, and its agent {'hangs' if hangs else 'fails'} on {late_node}",
    )
    fault.repair(day.cluster)
    day.crm(f"resource cleanup {resource}")
    return f"all nodes lose their power, and the agent for {resource} {'hangs' if hangs else 'fails'} on {late_node} for good"


SCENARIOS: dict[str, DailyScenario] = {"late-daemon": late_daemon, "never-ready": never_ready}
