"""Scenarios of the lifecycle simulation: the tasks that an administrator performs on a cluster.

Each scenario gets the running simulation, and returns a summary of what it did, or "" if it did nothing. Its name on
the command line is its function name with hyphens. `AgreedSettings` holds the cluster-wide settings. The engine is the
membership and messaging layer: the built-in heartbeat engine, or Corosync.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.changes import add_node, change_engine, remove_node, set_options
from quorate.model.settings.raw import SettingsChangeError
from quorate.simulation.world import Violation

from .cluster import node_address, node_id_of
from .run import NODES_MAX, LifecycleSimulation

Scenario = Callable[[LifecycleSimulation], str]
SCENARIOS: dict[str, Scenario] = {}
ENGINE_SWITCH_NS = 15 * SECOND  # by then all nodes have switched their engine, or rolled back
SLOW_STOP_NS = 15 * SECOND  # shorter than the longest stop that the cluster allows


def register_scenario(scenario_function: Scenario) -> Scenario:
    """Register a function as a scenario."""
    SCENARIOS[scenario_function.__name__.replace("_", "-")] = scenario_function
    return scenario_function


def settings_with_node(settings: AgreedSettings, name: str) -> AgreedSettings:
    """Return the settings with one more node. Its id is the number in its name."""
    extended_settings = add_node(settings, name, [node_address(name)])
    nodes = [
        msgspec.structs.replace(node, id=node_id_of(name)) if node.name == name else node
        for node in extended_settings.nodes
    ]
    return msgspec.structs.replace(extended_settings, nodes=tuple(sorted(nodes, key=lambda node: node.id)))


def stop_node(life: LifecycleSimulation, name: str) -> bool:
    """Stop the cluster software of a node, and wait until the other members see it offline. Return False on a timeout."""
    node = life.cluster.nodes[name]
    node.ask_to_stop()
    if not life.cluster.wait(lambda: node.has_departed, 60 * SECOND):
        return False
    return life.cluster.wait(
        lambda: all(_sees_offline(life, member, name) for member in life.members if member != name), 10 * SECOND
    )


def _sees_offline(life: LifecycleSimulation, observer: str, target: str) -> bool:
    """Return whether the node `observer` sees the node `target` as offline."""
    manager = life.cluster.nodes[observer].manager
    return manager is not None and manager.situation.synced and target not in manager.situation.online


@register_scenario
def grow(life: LifecycleSimulation) -> str:
    """Add a node. Its machine starts at once or a while later."""
    settings = life.query_settings()
    name = life.cluster.unused_node_name()
    if (
        settings is None
        or len(settings.nodes) >= NODES_MAX
        or not life.change_settings(settings_with_node(settings, name))
    ):
        return _mark_unconfirmed(life, name)
    life.world.run_until(life.world.now + life.rng.choice((0, 1, 20)) * SECOND)
    life.cluster.add_machine(name, settings_with_node(settings, name))
    return f"{name} is added"


def _mark_unconfirmed(life: LifecycleSimulation, name: str) -> str:
    """Record that the command did not confirm the change of this node. The outcome is looked up later."""
    life.unconfirmed_nodes.add(name)
    return ""


def _settings_without_node(settings: AgreedSettings, name: str) -> AgreedSettings | None:
    """Return the settings without a node, or None if a command would refuse to remove it.

    It refuses, for example, if no other node has a vote, or if Corosync would be left with two nodes that have unequal
    votes.
    """
    try:
        return remove_node(settings, name)
    except SettingsChangeError:
        return None


@register_scenario
def shrink(life: LifecycleSimulation) -> str:
    """Stop a node and remove it from the cluster."""
    settings = life.query_settings()
    if settings is None or len(settings.nodes) < 2:
        return ""
    name = life.rng.choice([node.name for node in settings.nodes])
    if (
        _settings_without_node(settings, name) is None
        or not stop_node(life, name)
        or (settings := life.query_settings()) is None
    ):
        return ""
    new_settings = _settings_without_node(settings, name)
    if new_settings is not None and life.change_settings(new_settings):
        del life.cluster.nodes[name]
        return f"{name} is removed"
    return _mark_unconfirmed(life, name)


@register_scenario
def remove_the_lost(life: LifecycleSimulation) -> str:
    """Cut off or freeze a node that may be running services, and remove it from the cluster at once. Fencing may be
    broken.
    """
    settings = life.query_settings()
    if settings is None or len(settings.nodes) < 2:
        return ""
    name = life.rng.choice([node.name for node in settings.nodes])
    new_settings = _settings_without_node(settings, name)
    if new_settings is None:
        return ""
    if life.rng.random() < 0.5:
        life.break_fence_device()
    if life.rng.random() < 0.5:
        life.split_network(name, alone=True)
    else:
        life.freeze_node(name, (5_000, 20_000))
    life.cluster.wait(
        lambda: any(_sees_offline(life, member, name) for member in life.members if member != name), 10 * SECOND
    )
    other_members = [member for member in life.members if member != name]
    reply = (
        life.cluster.request_settings(life.rng.choice(other_members), new_settings, timeout_ns=5 * SECOND)
        if other_members
        else None
    )
    if reply is not None and reply.rc:
        return f"{name} is lost, and is not removed"
    life.unconfirmed_nodes.add(name)  # it may have been fenced by then
    return f"{name} is lost and removed"


@register_scenario
def replace(life: LifecycleSimulation) -> str:
    """Replace a broken machine with a new one of the same name."""
    settings = life.query_settings()
    if settings is None or len(settings.nodes) < 2:
        return ""
    name = life.rng.choice([node.name for node in settings.nodes])
    if not stop_node(life, name):
        return ""
    life.cluster.nodes[name].power_off()
    life.cluster.add_machine(name, settings)
    return f"{name} is another machine"


@register_scenario
def times(life: LifecycleSimulation) -> str:
    """Change the token timeout."""
    settings = life.query_settings()
    token_ms = life.rng.choice(("1000", "2000", "4000"))
    return (
        f"token_ms {token_ms}"
        if settings is not None and life.change_settings(set_options(settings, {"token_ms": token_ms}))
        else ""
    )


@register_scenario
def votes(life: LifecycleSimulation) -> str:
    """Change the votes of a node."""
    settings = life.query_settings()
    if settings is None or len(settings.nodes) < 3:
        return ""
    name, count = life.rng.choice(settings.nodes).name, life.rng.choice(("0", "1", "2", "3"))
    options = {f"votes.{name}": count}
    if life.rng.random() < 0.5:  # give this node a majority by itself
        count = str(len(settings.nodes))
        options = {f"votes.{node.name}": "1" for node in settings.nodes} | {f"votes.{name}": count}
    try:
        new_settings = set_options(settings, options)
    except SettingsChangeError:
        return ""
    return f"{name} has {count} votes" if life.change_settings(new_settings) else ""


def _settings_with_other_engine(settings: AgreedSettings) -> AgreedSettings | None:
    """Return the settings with the other engine, or None if Corosync does not support them."""
    try:
        return change_engine(settings, "corosync" if settings.engine == "heartbeat" else "heartbeat")
    except SettingsChangeError:
        return None


@register_scenario
def engine(life: LifecycleSimulation) -> str:
    """Switch the engine on all nodes.

    Random start delays imitate busy machines. If the new engine starts too late, the node rolls back to the old one,
    which may start late too.
    """
    if (settings := life.query_settings()) is None or (new_settings := _settings_with_other_engine(settings)) is None:
        return ""
    with_fault = life.rng.random() < 0.5
    rollback_delay_s = life.rng.choice((0, 2, 4, 8))
    for node in life.cluster.nodes.values():
        start_delay_s = life.rng.choice((0, 0, 2, 6, 20))
        node.engine_start_delays_ns = {
            new_settings.engine: start_delay_s * SECOND,
            settings.engine: life.rng.randint(0, rollback_delay_s) * SECOND,
        }
    expects_no_stops = not with_fault and rollback_delay_s <= 4
    life.stop_checker.active_scenario = "all changed their engine" if expects_no_stops else ""
    is_done = life.change_settings(new_settings, with_fault=with_fault)
    life.world.run_until(life.world.now + 15 * SECOND)  # by now the nodes that roll back have returned
    life.stop_checker.active_scenario = ""
    return f"all change to {new_settings.engine}" if is_done else f"{new_settings.engine} is tried"


@register_scenario
def engine_without_fencing(life: LifecycleSimulation) -> str:
    """Switch the engine on all nodes with fencing disabled, while no engine starts on the node that runs a service.

    The other nodes must wait until that node has stopped its resources, which takes a long time.
    """
    owners, settings = (
        [name for name in life.cluster.owners("vip") if name in life.cluster.nodes],
        life.query_settings(),
    )
    if (
        settings is None
        or len(life.members) < 2
        or not owners
        or (new_settings := _settings_with_other_engine(settings)) is None
    ):
        return ""
    owner = owners[0]
    life.fencing_checker.allow_fencing(owner)  # it may have to self-fence after so long without an engine
    if not life.cluster.set_option(owner, "stonith-enabled", "false"):
        return ""
    life.cluster.nodes[owner].engine_start_delays_ns = dict.fromkeys(("corosync", "heartbeat"), 90 * SECOND)
    agents = life.cluster.agents
    original_durations, agents.duration_override = (
        agents.duration_override,
        lambda node, effect: SLOW_STOP_NS if effect.operation == "stop" else None,
    )
    life.cluster.request_settings(next(name for name in life.members if name != owner), new_settings)
    life.world.run_until(life.world.now + 60 * SECOND)
    new_owners, agents.duration_override = life.cluster.owners("vip"), original_durations
    life.cluster.wait_until_idle(120 * SECOND)
    life.cluster.set_option(owner, "stonith-enabled", "true")
    return f"{owner} has no engine for long, and vip runs on {' '.join(new_owners) or 'no node'}"


@register_scenario
def engine_and_power(life: LifecycleSimulation) -> str:
    """Cut the power in the middle of an engine switch.

    The cut comes as soon as the first node has applied the switch. It hits a node that has not applied it yet, so that
    node comes back with the old engine. Sometimes all other nodes lose power a moment after it.
    """
    settings = life.query_settings()
    if settings is None or len(life.members) < 2 or (new_settings := _settings_with_other_engine(settings)) is None:
        return ""
    nodes = life.cluster.nodes
    life.cluster.send_settings_request(life.rng.choice(life.members), new_settings)
    deadline = life.world.now + ENGINE_SWITCH_NS
    while not (switched_nodes := _nodes_with_engine(life, new_settings.engine)) and life.world.step(deadline):
        pass
    lagging_nodes = sorted(set(nodes) - set(switched_nodes))
    if not switched_nodes or not lagging_nodes:
        return f"{new_settings.engine} is tried"
    victim = life.rng.choice(lagging_nodes)
    life.lose_power(victim)
    if life.rng.random() < 0.3:
        life.world.run_until(life.world.now + life.rng.randint(0, 2_000) * MILLISECOND)
        for name in nodes:
            life.lose_power(name)
        victim = "everybody"
    return f"{victim} loses power while all change to {new_settings.engine}"


def _nodes_with_engine(life: LifecycleSimulation, engine: str) -> list[str]:
    """Return the nodes that have applied the settings with this engine."""
    return [
        name
        for name in life.cluster.nodes
        if (agreed := life.cluster.agreed_settings(name)) is not None and agreed.engine == engine
    ]


@register_scenario
def two_at_once(life: LifecycleSimulation) -> str:
    """Let two administrators change the same current settings on two nodes.

    The second request is sent at once, over a slow link, or after a while.
    """
    settings = life.query_settings()
    if settings is None or len(life.members) < 2:
        return ""
    first_node, second_node = life.rng.sample(life.members, 2)
    tokens = life.rng.sample([token for token in (3_000, 5_000, 6_000) if token != settings.token_ms], 2)
    requests = [set_options(settings, {"token_ms": str(token)}) for token in tokens]
    timing = life.rng.choice(("at once", "over a slow line", "later"))
    if timing == "over a slow line":
        life.congest_link(second_node)
    replies = [life.cluster.send_settings_request(first_node, requests[0])]
    if timing == "later":
        life.world.run_until(life.world.now + life.rng.randint(0, 5_000) * MILLISECOND)
    replies.append(life.cluster.send_settings_request(second_node, requests[1]))
    life.cluster.wait(lambda: all(replies), 25 * SECOND)
    acknowledged = [
        (request, reply[0].agreed)
        for request, reply in zip(requests, replies, strict=True)
        if reply and not reply[0].rc
    ]
    for request, resulting_settings in acknowledged:
        if resulting_settings is None or not resulting_settings.is_equivalent(request):
            raise Violation(
                "lost-settings",
                f"a client was told that its change is done, and token_ms is {resulting_settings and resulting_settings.token_ms}",
            )
        life.on_change_acknowledged(request, resulting_settings)
    return f"two change the same, the second {timing}, {len(acknowledged)} succeed"


@register_scenario
def edited_somewhere(life: LifecycleSimulation) -> str:
    """Edit one node's quorate.toml so that it omits another node. Then restart all nodes and split the network."""
    settings, names = life.query_settings(), sorted(life.cluster.nodes)
    if settings is None or len(names) < 2:
        return ""
    edited_node = life.rng.choice(names)
    files = [
        file
        for omitted in names
        if omitted != edited_node
        and (file := _settings_without_node(settings.without_change_state, omitted)) is not None
    ]
    if not files:
        return ""
    life.cluster.edit_settings_file(edited_node, life.rng.choice(files))
    for name in names:
        if stop_node(life, name):
            life.cluster.nodes[name].start_software()
    life.split_network(life.rng.choice(names))
    life.world.run_until(life.world.now + 30 * SECOND)
    for name in names:
        life.cluster.edit_settings_file(name, settings)
    return f"in the file of {edited_node} a node is forgotten"


@register_scenario
def edited_everywhere(life: LifecycleSimulation) -> str:
    """Change a setting the traditional way: edit the file on every node, and restart every node."""
    settings = life.query_settings()
    if settings is None:
        return ""
    edited_settings = msgspec.structs.replace(settings.without_change_state, token_ms=life.rng.choice((1_500, 2_500)))
    for name in sorted(life.cluster.nodes):
        life.cluster.edit_settings_file(name, edited_settings)
        if stop_node(life, name):
            life.cluster.nodes[name].start_software()
    if not life.cluster.wait(
        lambda: all(_has_settings(life, name, edited_settings) for name in life.cluster.nodes), 90 * SECOND
    ):
        raise Violation(
            "not-taken", "all files were edited in the same way, but the cluster has not adopted the change"
        )
    return f"token_ms {edited_settings.token_ms} in all files"


def _has_settings(life: LifecycleSimulation, name: str, edited_settings: AgreedSettings) -> bool:
    agreed = life.cluster.agreed_settings(name)
    return agreed is not None and agreed.is_equivalent(edited_settings)
