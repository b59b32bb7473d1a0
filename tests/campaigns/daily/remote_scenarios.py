"""Simulation scenarios (`python -m tests.campaigns --daily`) for a remote node.

A `SimulatedDay` is one simulated run. It draws these scenarios only if its cluster has a remote node.

A remote node's *host* is the cluster node that runs its connection. "site" is the id of the service that prefers the
remote node. Each scenario returns a description of what it did, or "" if it could not run.
"""

from __future__ import annotations

from quorate.core import events as ev
from quorate.model.cib import status
from quorate.model.cib.holdings import connection_host
from quorate.model.cib.private import get_any_attribute
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.simulation.expected import recovers_quickly
from quorate.simulation.faults.nodes import KillRemoteDaemon, ServiceDies
from quorate.simulation.faults.surroundings import RemoteNodeCut
from quorate.simulation.remotes import SimulatedRemote

from . import scenarios
from .run import SimulatedDay
from .scenarios import DailyScenario, check_recovers, non_disruptive_scenario, scenario

REMOTE_SCENARIO_NAMES: set[str] = set()
RECOVERY_TIMEOUT_S = 40  # Time for the loss of the connection, the next monitor, a stop and a start.
SHUTDOWN_TIMEOUT_S = 30  # Time for the remote node to stop its services.
FENCE_RACE_TIMEOUT_S = 30  # By then one of two partitioned nodes has been fenced.
RECONNECT_TIMEOUT_S = 40  # Time for the remote daemon to start, and for the cluster to reconnect.


def needs_remote(scenario_function: DailyScenario) -> DailyScenario:
    """Mark a scenario as one that needs a remote node."""
    REMOTE_SCENARIO_NAMES.add(scenario_function.__name__.replace("_", "-"))
    return scenario_function


def _reachable_remote(day: SimulatedDay) -> SimulatedRemote | None:
    return next(
        (
            remote_node
            for remote_node in day.cluster.remotes.values()
            if remote_node.machine.is_on and remote_node.is_network_connected
        ),
        None,
    )


@needs_remote
@non_disruptive_scenario
def remote_restart(day: SimulatedDay) -> str:
    """Kill the daemon of a remote node, which is then restarted. No service may be stopped."""
    remote_node = _reachable_remote(day)
    if remote_node is None:
        return ""
    KillRemoteDaemon(node=remote_node.name).inject(day.cluster)
    return f"the daemon of {remote_node.name} is killed, and started again"


@needs_remote
@non_disruptive_scenario
def remote_moves(day: SimulatedDay) -> str:
    """Move the connection of a remote node to another cluster node while its services run."""
    remote_node, target = _reachable_remote(day), day.pick_node(joined=True)
    if remote_node is None or target is None or day.crm(f"resource move {remote_node.name} {target}"):
        return ""
    day.wait_idle()
    day.crm(f"resource clear {remote_node.name}")
    return f"{remote_node.name} is served by {target}"


@needs_remote
@scenario
def remote_cut(day: SimulatedDay) -> str:
    """Make a remote node unreachable, either briefly or for so long that it is fenced."""
    remote_node = _reachable_remote(day)
    if remote_node is None:
        return ""
    day.fencing_checker.allow_fencing(remote_node.name)
    seconds = day.rng.choice((2, 6, 14, 30))
    RemoteNodeCut(node=remote_node.name, duration_ns=seconds * SECOND).inject(day.cluster)
    if seconds > 20:
        day.wait(22_000, 29_000)  # Otherwise the run could end and repair the network before the cluster reacts.
    return f"{remote_node.name} is out of reach for {seconds} s"


@needs_remote
@scenario
def remote_power(day: SimulatedDay) -> str:
    """Cut the power of a remote node for a while."""
    remote_node = _reachable_remote(day)
    if remote_node is None:
        return ""
    scenarios.lose_power(day, remote_node.name, 3, 30)
    return f"{remote_node.name} loses power"


@needs_remote
@scenario
def remote_restart_and_death(day: SimulatedDay) -> str:
    """Restart the remote daemon, then crash a service. Monitoring must have resumed, so the crash must be noticed."""
    remote_node = _reachable_remote(day)
    if remote_node is None or not day.wait_healthy():
        return ""
    configuration = scenarios.configuration_of(day)
    running_resources = [
        candidate
        for candidate in sorted(remote_node.machine.services)
        if configuration is not None and recovers_quickly(configuration, candidate)
    ]
    if not running_resources:
        return ""
    KillRemoteDaemon(node=remote_node.name).inject(day.cluster)
    day.wait(3_000, 5_000)
    day.wait_idle()
    running_resources = [candidate for candidate in running_resources if candidate in remote_node.machine.services]
    if not running_resources:
        return "the daemon is restarted"
    resource = day.rng.choice(running_resources)
    ServiceDies(node=remote_node.name, resource=resource).inject(day.cluster)
    check_recovers(day, resource, RECOVERY_TIMEOUT_S, f"died on {remote_node.name} after its daemon was restarted")
    return f"{resource} dies on {remote_node.name}, whose daemon was restarted"


@needs_remote
@scenario
def remote_reboot(day: SimulatedDay) -> str:
    """Reboot a remote node, possibly for longer than any cluster node keeps trying to connect. It must be reconnected
    once it is back.
    """
    remote_node = _reachable_remote(day)
    if remote_node is None or not day.wait_healthy():
        return ""
    day.fencing_checker.allow_fencing(remote_node.name)
    off_s = day.rng.choice((20, 100, 500))
    remote_node.reboot(off_s * SECOND)
    day.wait(1_000 * (off_s + SHUTDOWN_TIMEOUT_S), 1_000 * (off_s + SHUTDOWN_TIMEOUT_S))
    _check_reconnects(day, remote_node, f"{remote_node.name} was rebooted")
    return f"{remote_node.name} is rebooted, and is off for {off_s} s"


@needs_remote
@scenario
def remote_gone(day: SimulatedDay) -> str:
    """Make a remote node unreachable for so long that every cluster node has failed to connect to it."""
    remote_node = _reachable_remote(day)
    if remote_node is None or not day.wait_healthy():
        return ""
    day.fencing_checker.allow_fencing(remote_node.name)
    cut = RemoteNodeCut(node=remote_node.name)
    cut.inject(day.cluster)
    day.wait(400_000, 700_000)
    day.fencing_checker.allow_fencing(remote_node.name)
    cut.repair(day.cluster)
    remote_node.boot()
    _check_reconnects(day, remote_node, f"{remote_node.name} can be reached again")
    return f"{remote_node.name} was out of reach for long"


@needs_remote
@scenario
def remote_decides(day: SimulatedDay) -> str:
    """Partition two nodes. The services on a remote node count toward the priority of its host, so that host must
    survive.
    """
    remote_node = _reachable_remote(day)
    if (
        remote_node is None
        or len(day.node_names) != 2
        or not day.wait_healthy()
        or "site" not in remote_node.machine.services
        or remote_node.daemon is None
        or not remote_node.daemon.host
    ):
        return ""
    host = remote_node.daemon.host
    other_node = next(name for name in day.node_names if name != host)
    day.crm("resource meta site set priority 100")
    day.wait_idle()
    competing_resources = [
        candidate
        for candidate in sorted(day.cluster.nodes[other_node].machine.services)
        if len(day.cluster.owners(candidate)) == 1
    ]
    competing_resource = day.rng.choice(competing_resources or [""])
    if competing_resource:
        day.crm(f"resource meta {competing_resource} set priority 50")
    machines = {name: day.cluster.nodes[name].machine for name in day.node_names}
    boots = {name: machine.boot_count for name, machine in machines.items()}
    if (
        day.wait_healthy()
        and remote_node.daemon is not None
        and remote_node.daemon.host == host
        and "site" in remote_node.machine.services
    ):
        scenarios.isolate_node(day, host)
        deadline = day.world.now + FENCE_RACE_TIMEOUT_S * SECOND
        while day.world.now < deadline and all(
            machine.is_on and machine.boot_count == boots[name] for name, machine in machines.items()
        ):
            day.wait(100, 100)
        if not machines[host].is_on or machines[host].boot_count != boots[host]:
            context = f"site on {remote_node.name} has the highest priority, and {host} is connected to it"
            day.fail(context, f"{other_node} fences {host}", "wrong-one-fenced")
        scenarios.heal_network(day)
    for resource in ("site", competing_resource) if competing_resource else ("site",):
        day.crm(f"resource meta {resource} delete priority")
    return f"{host} and {other_node} lose each other, and {remote_node.name} decides"


@needs_remote
@scenario
def remote_private(day: SimulatedDay) -> str:
    """Let root on a remote node set a private attribute, then let a member set an ordinary attribute with the same
    name. The scheduler must still see the member's attribute.
    """
    remote_node, member = _reachable_remote(day), day.pick_node(joined=True)
    if remote_node is None or remote_node.daemon is None or member is None or not day.wait_healthy():
        return ""
    if not remote_node.daemon.host:  # The cluster counts as healthy while an interrupted session may still resume.
        return ""
    serial, request = day.cluster.new_request("private")
    attribute_name = f"pingd-{serial}"
    private_update = protocol.AttributeSet(
        serial=serial, request=request, node=remote_node.name, name=attribute_name, value="1", private=True
    )
    day.cluster.nodes[remote_node.daemon.host].deliver(
        ev.Asked(client=serial, uid=0, user="root", request=private_update, remote=remote_node.name)
    )
    day.wait(500, 2_000)
    serial, request = day.cluster.new_request("public")
    day.cluster.ask(member, protocol.AttributeSet(serial=serial, request=request, name=attribute_name, value="1000"))
    day.wait(500, 2_000)
    manager = day.cluster.nodes[member].manager
    if manager is not None and get_any_attribute(manager.state.cib, member, attribute_name) != status.get_attribute(
        manager.state.cib, member, attribute_name
    ):
        day.fail(
            f"{remote_node.name} has set {attribute_name} as private",
            f"the scheduler does not see {attribute_name} of {member}",
            "remote-hides-attribute",
        )
    return f"{remote_node.name} sets {attribute_name} as private, and {member} sets it, too"


def _check_reconnects(day: SimulatedDay, remote_node: SimulatedRemote, context: str) -> None:
    """Check that the remote node is reconnected soon, without any action by the administrator."""
    deadline = day.world.now + RECONNECT_TIMEOUT_S * SECOND
    while not any(
        node.manager is not None and connection_host(node.manager.state.cib, remote_node.name)
        for node in day.cluster.nodes.values()
    ):
        if day.world.now >= deadline:
            day.fail(context, f"it is not connected after {RECONNECT_TIMEOUT_S} s", "remote-stays-away")
        day.wait(500, 500)


def restore_remotes_and_cluster(day: SimulatedDay) -> None:
    """Plug in and boot the remote nodes, then undo the temporary changes of the other scenarios."""
    for remote_node in day.cluster.remotes.values():
        remote_node.is_network_connected = True
        remote_node.boot()
    scenarios.restore_cluster(day)
