"""The basic scenarios of `python -m tests.campaigns --daily`: an administrator's commands in typical combinations, and small
faults.

A scenario takes the `SimulatedDay` (one simulated run, with its cluster and helpers) and returns a description of what
it did, or "" if it could not run. The name of its function, with hyphens, is its name in `--acts`, so the functions
cannot be renamed. Resource names such as "mail" and "big" are those of the random configurations in `configuration`.

Most scenarios assert nothing themselves, because checkers watch the whole run. They fail it if, for example, a node is
fenced that `allow_fencing` has not named, or a service stops during a `non_disruptive_scenario`.

`day.crm` runs a command and returns its exit code, so a true result means failure. `day.wait` takes a range of
milliseconds, and `day.wait_idle` waits until the cluster has nothing left to do. A node has *joined* when it is a
synchronized cluster member. The engine is its membership layer.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.simulation import idle
from quorate.simulation.expected import always_fails, has_unmanaged, meta_attributes
from quorate.simulation.faults.nodes import KillEngine, KillManager, PowerCut, ServiceDies
from quorate.simulation.faults.surroundings import Partition, RemoteNodeCut

from .run import SimulatedDay

DailyScenario = Callable[[SimulatedDay], str]
BASIC_SCENARIOS: dict[str, DailyScenario] = {}
NON_DISRUPTIVE_SCENARIOS: set[str] = set()  # The scenarios that must not stop any service.


def scenario(scenario_function: DailyScenario) -> DailyScenario:
    """Register a scenario under the name of its function. This is used as a decorator."""
    BASIC_SCENARIOS[scenario_function.__name__.replace("_", "-")] = scenario_function
    return scenario_function


def non_disruptive_scenario(scenario_function: DailyScenario) -> DailyScenario:
    """Register a scenario that must not stop any service."""
    NON_DISRUPTIVE_SCENARIOS.add(scenario_function.__name__.replace("_", "-"))
    return scenario(scenario_function)


def configuration_of(day: SimulatedDay) -> Any:
    """Return the configuration section from a random joined node, or None if no node has joined."""
    node = day.pick_node(joined=True)
    manager = day.cluster.nodes[node].manager if node is not None else None
    return None if manager is None else manager.state.cib.configuration


def _resource_ids(day: SimulatedDay, *tags: str) -> list[str]:
    """Return the ids of the top-level resources with these tags, except fence devices. The tag "member" adds the
    members of groups.
    """
    configuration = configuration_of(day)
    if configuration is None:
        return []
    top_resources = [
        element
        for element in configuration.find("resources")
        if element.get("class") != "stonith" and element.get("id") not in day.cluster.remotes
    ]
    ids = [element.get("id") for element in top_resources if not tags or element.tag in tags]
    if "member" in tags:
        ids += [
            member.get("id")
            for element in top_resources
            for group in element.iter("group")
            for member in group.iterfind("primitive")
        ]
    return ids


def pick_resource(day: SimulatedDay, *tags: str) -> str | None:
    resources = _resource_ids(day, *tags)
    return day.rng.choice(resources) if resources else None


STOP_TIMEOUT_NS = 60 * SECOND  # Longer than it takes to stop anything.
LEAVE_TIMEOUT_S = 90  # A leaving node may have to wait for a slow start, which takes almost a minute.


def ask_to_stop(day: SimulatedDay, name: str) -> None:
    """Ask a node to leave the cluster.

    If no other member sees it leave, nodes that join later know nothing of it, so they are allowed to fence it. The
    same holds for the nodes that have left before it.
    """
    if not any(day.has_joined(other_node) for other_node in day.cluster.nodes if other_node != name):
        departed_nodes = [node.name for node in day.cluster.nodes.values() if node.has_departed]
        day.fencing_checker.allow_fencing(name, *departed_nodes)
    day.cluster.nodes[name].ask_to_stop()


def _upgrade(day: SimulatedDay, name: str) -> None:
    """Stop a node's cluster software and start it again, as for an upgrade, while its services keep running."""
    node = day.cluster.nodes[name]
    ask_to_stop(day, name)
    day.wait(1_000, 6_000)
    deadline = day.world.now + LEAVE_TIMEOUT_S * SECOND
    while node.machine.is_on and not node.has_departed and day.world.now < deadline:
        day.wait(500, 500)
    if node.machine.is_on:
        node.start_software()


def _end_maintenance(day: SimulatedDay, names: Sequence[str], command: str) -> None:
    """End maintenance with `command`. The cluster may then fence those of `names` that have not rejoined."""
    if offline_nodes := [name for name in names if not day.has_joined(name)]:
        day.fencing_checker.allow_fencing(*offline_nodes)
    day.crm(command)


@non_disruptive_scenario
def upgrade_in_node_maintenance(day: SimulatedDay) -> str:
    """Put one node in maintenance, restart its cluster software, and end the maintenance."""
    name = day.pick_node(joined=True)
    if name is None or day.crm(f"node maintenance {name}"):
        return ""
    day.wait_idle(10 * SECOND)
    _upgrade(day, name)
    day.wait_idle(20 * SECOND)
    _end_maintenance(day, [name], f"node ready {name}")
    return f"the software of {name} is renewed in maintenance"


@non_disruptive_scenario
def upgrade_in_maintenance_mode(day: SimulatedDay) -> str:
    """Restart the cluster software of one node or of all nodes while `maintenance-mode` is set."""
    if day.crm("-F configure property maintenance-mode=true"):
        return ""
    day.wait_idle(10 * SECOND)
    names = day.node_names if day.rng.random() < 0.5 else [day.rng.choice(day.node_names)]
    for name in names:
        _upgrade(day, name)
    day.wait_idle(30 * SECOND)
    _end_maintenance(day, day.node_names, "-F configure property maintenance-mode=false")
    return f"the software of {' '.join(names)} is renewed in maintenance mode"


@scenario
def maintenance_ends_too_early(day: SimulatedDay) -> str:
    """End a node's maintenance while its cluster software is still stopped."""
    name = day.pick_node(joined=True)
    if name is None or day.crm(f"node maintenance {name}"):
        return ""
    day.wait_idle(10 * SECOND)
    node = day.cluster.nodes[name]
    node.ask_to_stop()
    day.wait(1_000, 8_000)
    day.fencing_checker.allow_fencing(name)
    day.crm(f"node ready {name}")
    day.wait(0, 15_000)
    if node.machine.is_on:
        node.start_software()
    return f"the maintenance of {name} ends before its software runs"


@scenario
def unmanaged_upgrade(day: SimulatedDay) -> str:
    """Restart a node's cluster software while one resource is unmanaged."""
    resource, name = pick_resource(day), day.pick_node(joined=True)
    if resource is None or name is None or day.crm(f"resource unmanage {resource}"):
        return ""
    day.wait_idle(10 * SECOND)
    _upgrade(day, name)
    day.wait(0, 5_000)
    # Other nodes may have left in the meantime.
    _end_maintenance(day, day.node_names, f"resource manage {resource}")
    return f"the software of {name} is renewed while {resource} is unmanaged"


@scenario
def leave(day: SimulatedDay) -> str:
    """Shut a node down cleanly, with all its services, and start it again."""
    name = day.pick_node(joined=True)
    if name is None:
        return ""
    node = day.cluster.nodes[name]
    ask_to_stop(day, name)
    day.world.after(day.rng.randint(5, 25) * SECOND, node.start_software)
    return f"{name} is asked to leave"


@scenario
def stop_and_start(day: SimulatedDay) -> str:
    """Stop a resource of any kind, and start it a moment later."""
    resource = pick_resource(day, "primitive", "group", "clone", "member")
    if resource is None:
        return ""
    day.crm(f"resource stop {resource}")
    day.wait(0, 6_000)
    day.crm(f"resource start {resource}")
    return f"{resource} is stopped and started"


@scenario
def stop_while_looked_at(day: SimulatedDay) -> str:
    """Stop and start a service, and then stop it again while its first monitor is running."""
    resource = pick_resource(day, "primitive")
    if (
        resource is None
        or day.crm(f"resource stop {resource}")
        or not day.wait_idle()
        or day.crm(f"resource start {resource}")
    ):
        return ""

    def is_being_monitored() -> bool:
        machines = [node.machine for node in day.cluster.all_nodes.values() if resource in node.machine.services]
        running_actions = [action for machine in machines for action in machine.running_actions.values()]
        return any((action.resource, action.operation) == (resource, "monitor") for action in running_actions)

    deadline = day.world.now + 20 * SECOND
    while day.world.now < deadline and not is_being_monitored():
        day.world.run_until(day.world.now + MILLISECOND)
    day.crm(f"resource stop {resource}")
    if day.wait_idle():
        idle.check_status_complete(day.cluster)
    day.crm(f"resource start {resource}")
    return f"{resource} is stopped again when its first monitor begins"


@scenario
def stop_whole(day: SimulatedDay) -> str:
    """Stop a top-level resource, and check that all its members stop."""
    resource = pick_resource(day, "primitive", "group", "clone")
    configuration = configuration_of(day)
    if resource is None or configuration is None or not day.wait_healthy():
        return ""
    members = {
        primitive.get("id")
        for primitive in configuration.xpath("resources//*[@id=$id]/descendant-or-self::primitive", id=resource)
    }
    if day.crm(f"resource stop {resource}") == 0 and day.wait_idle():
        _check_stopped(day, resource, members)
    day.crm(f"resource start {resource}")
    return f"{resource} is stopped until nothing of it runs"


@scenario
def write_the_same(day: SimulatedDay) -> str:
    """Stop a clone while an agent keeps writing the same permanent attribute, as RabbitMQ's does at each monitor."""
    clones = _resource_ids(day, "clone")
    name = day.pick_node(joined=True)
    if not clones or name is None or not day.wait_healthy():
        return ""
    node = day.cluster.nodes[name]
    pair = f'<nvpair id="nodes-{node.id}-seen" name="seen" value="yes"/>'
    xml = f'<nodes><node id="{node.id}"><instance_attributes id="nodes-{node.id}">{pair}</instance_attributes></node></nodes>'
    write_until = day.world.now + STOP_TIMEOUT_NS

    def write_attribute() -> None:
        if node.manager is not None and day.world.now < write_until:
            serial, key = day.cluster.new_request("same")
            change = protocol.CibChange(
                serial=serial, request=key, kind="modify", section="nodes", xml=xml.encode(), allow_create=True
            )
            day.cluster.ask(name, change)
            day.world.schedule_fault_step(300 * MILLISECOND, write_attribute)

    write_attribute()
    if day.crm(f"resource stop {clones[0]}") == 0:
        day.wait_idle(STOP_TIMEOUT_NS)
        _check_stopped(day, clones[0], set(_primitive_ids_in(day, clones[0])))
    day.crm(f"resource start {clones[0]}")
    return f"{clones[0]} is stopped while {name} writes the same attribute again and again"


def _primitive_ids_in(day: SimulatedDay, resource: str) -> list[str]:
    configuration = configuration_of(day)
    ids = configuration.xpath("resources//*[@id=$id]//primitive/@id", id=resource) if configuration is not None else []
    return [str(member_id) for member_id in ids]


def _check_stopped(day: SimulatedDay, resource: str, members: set[str]) -> None:
    instances = [
        (instance, node.name) for node in day.cluster.nodes.values() for instance in sorted(node.machine.services)
    ]
    if running_instances := [
        f"{instance} on {name}" for instance, name in instances if instance.partition(":")[0] in members
    ]:
        day.fail(f"{resource} was stopped", f"{', '.join(running_instances)} still runs", "not-stopped")


@scenario
def stop_group(day: SimulatedDay) -> str:
    """Stop a whole group after one of its members was stopped and started on its own."""
    groups = _resource_ids(day, "group")
    if not groups:
        return ""
    member = pick_resource(day, "member")
    day.crm(f"resource stop {member}")
    day.wait(0, 3_000)
    day.crm(f"resource start {member}")
    is_accepted = day.crm(f"resource stop {groups[0]}") == 0
    dc = idle.find_dc(day.cluster) if day.wait_idle() else None
    if dc is not None and not has_unmanaged(dc.state.cib.configuration):
        # The command also fails if it has changed the group, but not its members.
        stopped_role = (
            f"resources/group[@id='{groups[0]}']/meta_attributes/nvpair[@name='target-role'][@value='Stopped']"
        )
        if is_accepted or dc.state.cib.configuration.find(stopped_role) is not None:
            _check_stopped(day, groups[0], {"vip", "httpd"})
    day.crm(f"resource start {groups[0]}")
    return f"{groups[0]} is stopped as a whole"


@scenario
def standby(day: SimulatedDay) -> str:
    """Put a node in standby, and bring it back online a moment later."""
    name = day.pick_node()
    day.crm(f"node standby {name}")
    day.wait(0, 8_000)
    day.crm(f"node online {name}")
    return f"{name} is emptied and taken back"


@scenario
def move(day: SimulatedDay) -> str:
    """Move a resource to a random node, and clear that constraint a moment later."""
    resource, name = pick_resource(day, "primitive", "group"), day.pick_node()
    if resource is None:
        return ""
    day.crm(f"resource move {resource} {name}")
    day.wait(0, 8_000)
    day.crm(f"resource clear {resource}")
    return f"{resource} is moved to {name}"


@non_disruptive_scenario
def refresh(day: SimulatedDay) -> str:
    """Run `crm resource refresh`, for one resource or for all."""
    resource = pick_resource(day)
    if "ms" in _resource_ids(day):
        # "ms" is the promotable clone. A refresh restarts the resources that are ordered after its promotion, as in
        # Pacemaker, so stops are allowed.
        day.stop_checker.active_scenario = ""
    command = "refresh" if resource is None or day.rng.random() < 0.5 else f"refresh {resource}"
    day.crm(f"resource {command}")
    return command


@non_disruptive_scenario
def cleanup(day: SimulatedDay) -> str:
    day.crm("resource cleanup")
    return "cleanup"


@scenario
def set_parameter(day: SimulatedDay) -> str:
    """Change a resource parameter. The resource is reloaded (`reload` or `reload-agent`) if its agent supports that,
    and is otherwise restarted.
    """
    configuration = configuration_of(day)
    candidates = (
        []
        if configuration is None
        else [
            (member.get("id"), pair.get("name"))
            for member in configuration.iterfind("resources//primitive[@class='ocf']")
            for pair in member.iterfind("instance_attributes/nvpair")
        ]
    )
    if not candidates:
        return ""
    resource, name = day.rng.choice(candidates)
    value = f"10.0.0.{day.rng.randint(1, 99)}"
    day.crm(f"resource param {resource} set {name} {value}")
    return f"{resource} gets {name}={value}"


@scenario
def clone_the_running(day: SimulatedDay) -> str:
    """Clone a resource that is already running, with anonymous or unique instances."""
    resource = pick_resource(day, "primitive")
    if resource is None:
        return ""
    meta = day.rng.choice(("", " meta globally-unique=true", " meta clone-max=2"))
    if day.crm(f"-F configure clone c-{resource} {resource}{meta}"):
        return ""
    return f"{resource} is cloned{meta}"


@scenario
def address_then_clone(day: SimulatedDay) -> str:
    """Create a virtual IP and clone it before it has started, as when two commands are pasted from a manual."""
    if "shared" in str(_resource_ids(day)):
        return ""
    day.crm("-F configure primitive shared ocf:simulated:Address params ip=10.0.0.200 op monitor interval=10s")
    day.crm("-F configure clone c-shared shared meta clone-max=2 clone-node-max=1 globally-unique=true")
    return "a new address is cloned at once"


@scenario
def delete(day: SimulatedDay) -> str:
    """Delete a resource, either after stopping it or while it runs."""
    resource = pick_resource(day, "primitive")
    if resource is None or len(_resource_ids(day)) < 2:
        return ""
    if day.rng.random() < 0.5:
        day.crm(f"resource stop {resource}")
        day.wait(0, 3_000)
    day.crm(f"-F configure delete {resource}")
    return f"{resource} is deleted"


@scenario
def rename(day: SimulatedDay) -> str:
    """Rename a primitive without stopping it first."""
    resource = pick_resource(day, "primitive")
    if resource is None:
        return ""
    day.crm(f"-F configure rename {resource} {resource}x")
    return f"{resource} is renamed"


@non_disruptive_scenario
def add_broken(day: SimulatedDay) -> str:
    """Add a resource whose start fails at once on every node."""
    if "bad" in _resource_ids(day):
        return ""
    day.crm("-F configure primitive bad ocf:simulated:Broken")
    return "a resource that cannot start is added"


@scenario
def endless(day: SimulatedDay) -> str:
    """Add a service that crashes as soon as it runs, with no limit on its failures."""
    if "flaky" in _resource_ids(day):
        return ""
    day.crm("-F configure primitive flaky ocf:simulated:Flaky op monitor interval=1s")
    day.wait(15_000, 25_000)
    return "a service that dies at once is added"


@scenario
def stubborn(day: SimulatedDay) -> str:
    """Add a resource that cannot start and is retried on one node forever."""
    if "bad" in _resource_ids(day):
        return ""
    day.crm("-F configure property start-failure-is-fatal=false")
    day.crm("-F configure primitive bad ocf:simulated:Broken")
    day.wait(15_000, 25_000)
    return "a resource that cannot start is tried for ever"


@non_disruptive_scenario
def add_remote(day: SimulatedDay) -> str:
    """Configure a connection to a remote node that does not exist. It must fail without affecting anything else."""
    day.crm("-F configure primitive far ocf:pacemaker:remote params server=10.0.0.99 op start timeout=10s interval=0")
    day.wait(15_000, 45_000)
    day.crm("resource stop far")
    day.wait(1_000, 5_000)
    day.crm("-F configure delete far")
    return "a remote node that does not exist is configured, and deleted"


@non_disruptive_scenario
def misspell(day: SimulatedDay) -> str:
    """Set a cluster option to a misspelled or oddly capitalized value."""
    option = day.rng.choice(
        ("stonith-enabled=ture", "no-quorum-policy=Freeze", "stonith-enabled=Yes", "startup-fencing=flase")
    )
    day.crm(f"-F configure property {option}")
    return option


@non_disruptive_scenario
def restart_manager(day: SimulatedDay) -> str:
    """Kill a node's manager, which its supervisor then restarts."""
    name = day.pick_node()
    if name is None:
        return ""
    KillManager(node=name).inject(day.cluster)
    return f"the manager of {name} is killed, and started again"


@non_disruptive_scenario
def restart_engine(day: SimulatedDay) -> str:
    """Kill a node's engine, which its supervisor then restarts."""
    name = day.pick_node()
    if name is None:
        return ""
    KillEngine(node=name).inject(day.cluster)
    return f"the engine of {name} is killed, and started again"


def lose_power(day: SimulatedDay, name: str, low_s: int, high_s: int) -> None:
    """Cut a node's power for a random time from `low_s` to `high_s` seconds."""
    day.fencing_checker.allow_fencing(name)
    PowerCut(node=name, duration_ns=day.rng.randint(low_s, high_s) * SECOND).inject(day.cluster)


@scenario
def power(day: SimulatedDay) -> str:
    """Cut the power of a random node for a while."""
    name = day.pick_node()
    if name is None:
        return ""
    lose_power(day, name, 3, 25)
    return f"{name} loses power"


def isolate_node(day: SimulatedDay, name: str) -> None:
    """Cut a node off from all others. Any node may be fenced for that."""
    day.fencing_checker.allow_fencing(*day.cluster.all_nodes)
    (RemoteNodeCut(node=name) if name in day.cluster.remotes else Partition.isolating(day.cluster, [name])).inject(
        day.cluster
    )


def heal_network(day: SimulatedDay) -> None:
    """Repair the network, including the connections of remote nodes."""
    for remote in day.cluster.remotes.values():
        remote.is_network_connected = True
    day.cluster.network.heal()
    day.cluster.on_network_changed()


@scenario
def cut(day: SimulatedDay) -> str:
    """Isolate one node from the network for 1 to 20 seconds."""
    name = day.pick_node()
    if name is None:
        return ""
    isolate_node(day, name)
    seconds = day.rng.choice((1, 3, 8, 20))
    day.world.after(seconds * SECOND, lambda: heal_network(day))
    return f"{name} is cut off for {seconds} s"


@scenario
def service_dies(day: SimulatedDay) -> str:
    """Crash a random running service."""
    fault = ServiceDies.draw(day.cluster, day.rng)
    if fault is None:
        return ""
    fault.inject(day.cluster)
    return fault.format_trace_line()


def check_recovers(day: SimulatedDay, resource: str, seconds: int, context: str) -> None:
    """Check that a resource is running again within `seconds`. Nothing else is done meanwhile."""
    deadline = day.world.now + seconds * SECOND
    while not any(
        service.is_fully_started
        for node in day.cluster.all_nodes.values()
        if (service := node.machine.services.get(resource))
    ):
        if day.world.now >= deadline:
            day.fail(f"{resource} {context}", f"it is not back after {seconds} s", "late-return")
        day.world.run_until(day.world.now + 500 * MILLISECOND)


def _runs_on_one_node(day: SimulatedDay, resource: str) -> bool:
    """Return whether exactly one node runs a resource that is still configured under this name."""
    return len(day.cluster.owners(resource)) == 1 and resource in _resource_ids(day) + _resource_ids(day, "member")


RESTART_TIMEOUT_S = 22  # The longest monitor interval, plus time for a stop and a start.
FAILURE_TIMEOUT_S = 20  # The failure-timeout of the resource "mail". A failure is noticed up to 5 s after the crash.


@scenario
def recovery(day: SimulatedDay) -> str:
    """Crash a service in a healthy cluster, possibly while an unrelated slow resource is starting."""
    candidates = [candidate for candidate in ("one", "vip", "httpd", "vm") if _runs_on_one_node(day, candidate)]
    if not candidates or not day.wait_healthy():
        return ""
    resource = day.rng.choice(candidates)
    context_suffix = ""
    if day.cluster.owners("big"):
        day.crm("resource stop big")
        day.wait_idle()
        day.crm("resource start big")
        day.wait(300, 3_000)
        context_suffix = " while something slow starts"
    if not day.cluster.owners(resource):
        return ""
    ServiceDies(node=day.cluster.owners(resource)[0], resource=resource).inject(day.cluster)
    check_recovers(day, resource, RESTART_TIMEOUT_S, f"died{context_suffix}")
    return f"{resource} died{context_suffix}, and is back"


@scenario
def fails_everywhere(day: SimulatedDay) -> str:
    """Crash a service with migration-threshold=1 on every node. It must come back when its first failure expires."""
    if not _runs_on_one_node(day, "mail") or not day.wait_healthy():
        return ""
    started_at = day.world.now
    for _ in day.node_names:
        owners = day.cluster.owners("mail")
        if not owners:
            break
        ServiceDies(node=owners[0], resource="mail").inject(day.cluster)
        day.wait(7_000, 7_000)
    elapsed_s = (day.world.now - started_at) // SECOND
    check_recovers(
        day, "mail", max(1, FAILURE_TIMEOUT_S + 9 - elapsed_s), "failed on every node, and its first failure is over"
    )
    return "mail failed on every node, and is back"


@scenario
def blocked_until_cleanup(day: SimulatedDay) -> str:
    """Crash the service with on-fail=block. It must come back after a cleanup."""
    if len(day.cluster.owners("bank")) != 1 or not day.wait_healthy() or not day.cluster.owners("bank"):
        return ""
    ServiceDies(node=day.cluster.owners("bank")[0], resource="bank").inject(day.cluster)
    day.wait(8_000, 12_000)
    if not day.cluster.owners("bank"):
        day.crm("resource cleanup bank")
        check_recovers(day, "bank", RESTART_TIMEOUT_S, "was blocked, and cleaned up")
    return "bank failed, and was cleaned up"


@scenario
def turmoil_while_promoting(day: SimulatedDay) -> str:
    """Cut the power of the node that runs the promoted instance, and disturb the promotion that follows.

    The node boots again within seconds, so it may rejoin during or just after that promotion. In most runs, the DC also
    loses its manager or its power at that time.
    """
    nodes = day.cluster.nodes
    promoted_instances = [
        (name, instance)
        for name, node in nodes.items()
        for instance, service in node.machine.services.items()
        if service.is_promoted
    ]
    if not promoted_instances:
        return ""
    name, resource = promoted_instances[0]
    lose_power(day, name, 2, 9)
    deadline = day.world.now + 20 * SECOND

    def is_promoting() -> bool:
        return any(
            action.operation == "promote"
            for node in day.cluster.nodes.values()
            for action in node.machine.running_actions.values()
        )

    while day.world.now < deadline and not is_promoting():
        day.world.run_until(day.world.now + 50 * MILLISECOND)
    if day.rng.random() < 0.5:
        while day.world.now < deadline and is_promoting():
            day.world.run_until(day.world.now + MILLISECOND)
    dc = idle.find_dc(day.cluster)
    if dc is None or day.rng.random() < 0.3:
        return f"{name}, where {resource} was promoted, loses power"
    node = day.cluster.nodes[dc.configuration.node]
    if len(day.node_names) > 2 and day.rng.random() < 0.3:
        lose_power(day, node.name, 3, 10)
        return f"{name}, where {resource} was promoted, loses power, and then the DC {node.name}"
    KillManager(node=node.name).inject(day.cluster)
    return f"{name}, where {resource} was promoted, loses power, and the manager of the DC {node.name} is killed"


def restore_cluster(day: SimulatedDay) -> None:
    """Restore the cluster: end all faults, power on all nodes, undo temporary changes and clean up failures."""
    cluster = day.cluster
    heal_network(day)
    cluster.agents.failing_actions.clear()
    cluster.agents.hanging_actions.clear()
    cluster.devices.clear()
    for node in cluster.nodes.values():
        if not node.machine.is_on:
            node.boot()
        elif node.has_departed or node.has_given_up:
            node.start_software()
    day.wait_idle(25 * SECOND)
    configuration = configuration_of(day)
    if configuration is None:
        return
    for member in configuration.xpath("resources//primitive[@class='ocf']"):
        if always_fails(member.get("type")) and member.get("id") not in cluster.remotes:
            day.crm(f"-F configure delete {member.get('id')}")
    for node in configuration.iterfind("nodes/node"):
        pairs = {pair.get("name"): pair.get("value") for pair in node.iterfind("instance_attributes/nvpair")}
        if pairs.get("standby") in ("on", "true"):
            day.crm(f"node online {node.get('uname')}")
        if pairs.get("maintenance") in ("on", "true"):
            day.crm(f"node ready {node.get('uname')}")
    options = {pair.get("name"): pair.get("value") for pair in configuration.iterfind("crm_config//nvpair")}
    if options.get("maintenance-mode") == "true":
        day.crm("-F configure property maintenance-mode=false")
    for element in configuration.find("resources").iter("primitive", "group", "clone"):
        meta = meta_attributes(element)
        if meta.get("target-role", "").lower() == "stopped":
            day.crm(f"resource start {element.get('id')}")
        if meta.get("is-managed", "").lower() == "false":
            day.crm(f"resource manage {element.get('id')}")
    for constraint in configuration.iterfind("constraints/rsc_location"):
        if (constraint.get("id") or "").startswith("cli-"):
            day.crm(f"resource clear {constraint.get('rsc')}")
    day.crm("resource cleanup")
