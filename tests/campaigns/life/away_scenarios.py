"""Scenarios of the cluster lifecycle simulation (`python -m tests.campaigns --life`) that change the membership or the quorum
rules, mostly while a node is offline ("away").

For example, an arbiter (a third party that decides a split) is added while one node has no power. `CHANGES` lists the
changes by scenario name. Each is made while one node is stopped, lost or online ("here"), in a cluster that may have a
tie-breaker or an arbiter.

No fault is injected during the change. So no online node may lose its permission to run resources
(`rights.may_keep_services`), and no node may self-fence later.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.ids import SECOND
from quorate.model.settings import changes
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.raw import SettingsChangeError
from quorate.simulation.faults.surroundings import Partition
from quorate.simulation.world import Violation

from .run import LOCK_ARBITER, NODES_MAX, LifecycleSimulation
from .scenarios import Scenario, settings_with_node, stop_node

CHANGE_TIMEOUT_NS = 40 * SECOND  # by then a change is complete, or is waiting for a node
SELF_FENCE_WATCH_NS = 80 * SECOND  # longer than a node that may not run resources waits before it self-fences
LOSS_DETECTION_NS = 20 * SECOND

# A function that returns the new cluster-wide settings. Its last argument is the node that the scenario has picked,
# which is usually offline.
SettingsChanger = Callable[[LifecycleSimulation, AgreedSettings, str], AgreedSettings]


def _add_lock_arbiter(life: LifecycleSimulation, settings: AgreedSettings, name: str) -> AgreedSettings:
    return changes.add_arbiter(
        settings, LOCK_ARBITER.name, LOCK_ARBITER.kind, {key: str(value) for key, value in LOCK_ARBITER.options.items()}
    )


def _change_lock_arbiter(life: LifecycleSimulation, settings: AgreedSettings, name: str) -> AgreedSettings:
    host = life.rng.choice(("lock1", "lock2", "lock3"))
    return changes.change_arbiter(settings, LOCK_ARBITER.name, {"url": f"https://{host}.example.net:5480"})


def _add_node(life: LifecycleSimulation, settings: AgreedSettings, name: str) -> AgreedSettings:
    if len(settings.nodes) >= NODES_MAX:
        raise SettingsChangeError("the cluster has the maximum number of nodes")
    return settings_with_node(settings, life.cluster.unused_node_name())


def _toggle_tie_breaker(life: LifecycleSimulation, settings: AgreedSettings, name: str) -> AgreedSettings:
    """Enable `auto_tie_breaker` if it is off, and disable it otherwise."""
    enable = not settings.quorum.auto_tie_breaker
    values = {"auto_tie_breaker": str(enable).lower()}
    if len(settings.nodes) == 2 and not settings.arbiters:
        values["two_node"] = str(not enable).lower()
    return changes.set_options(settings, values)


CHANGES: dict[str, SettingsChanger] = {
    "arbiter-add": _add_lock_arbiter,
    "arbiter-change": _change_lock_arbiter,
    "arbiter-remove": lambda life, agreed, name: changes.remove_arbiter(agreed, LOCK_ARBITER.name),
    "tie-breaker": _toggle_tie_breaker,
    "rename": lambda life, agreed, name: changes.rename_node(agreed, name, life.cluster.name_after_rename(name)),
    "remove-the-stopped": lambda life, agreed, name: changes.remove_node(agreed, name),
    "grow-meanwhile": _add_node,
}


def _make_scenario(kind: str, change: SettingsChanger) -> Scenario:
    """Build the scenario that applies `change` while a random node is stopped, lost or online."""

    def run(life: LifecycleSimulation) -> str:
        settings = life.query_settings()
        if settings is None or len(settings.nodes) < 2:
            return ""
        name = life.rng.choice([node.name for node in settings.nodes])
        node_state = life.rng.choice(("stopped", "stopped", "lost", "here"))
        if kind in ("rename", "remove-the-stopped") and node_state == "here":
            node_state = "stopped"  # a running node can be neither renamed nor removed
        try:
            change(life, settings, name)
        except SettingsChangeError:
            return ""  # the change does not apply, e.g. the arbiter is missing or exists already
        life.node_kept_offline = name
        try:
            if not _take_offline(life, name, node_state) or (settings := life.query_settings()) is None:
                return ""
            is_applied = _apply_change(life, change(life, settings, name))
            if is_applied and kind == "arbiter-remove" and node_state != "here":
                _start_isolated(life, name, node_state)
            _bring_back(life, name, node_state)
        except SettingsChangeError:
            return ""  # the change is not possible without this node
        finally:
            life.node_kept_offline = ""
        return f"{kind} while {name} is {node_state}: {'done' if is_applied else 'refused'}"

    return run


def _take_offline(life: LifecycleSimulation, name: str, node_state: str) -> bool:
    """Stop the node or cut its power, as `node_state` says. Return whether that worked."""
    if node_state == "stopped":
        return stop_node(life, name)
    if node_state == "lost":
        life.lose_power(name)
        other_nodes = [node for other_name, node in life.cluster.nodes.items() if other_name != name]
        return (
            life.cluster.wait(lambda: all(_sees_offline(node.manager, name) for node in other_nodes), LOSS_DETECTION_NS)
            and life.cluster.wait_until_idle()
        )
    return True


def _sees_offline(manager: object, name: str) -> bool:
    situation = getattr(manager, "situation", None)
    return situation is not None and situation.synced and name not in situation.online


def _serving_nodes(life: LifecycleSimulation) -> list[str]:
    """Return the members that are permitted to run resources."""
    return [
        name
        for name in life.members
        if (manager := life.cluster.nodes[name].manager) is not None and manager.situation.rights.may_keep_services
    ]


def _apply_change(life: LifecycleSimulation, new_settings: AgreedSettings) -> bool:
    """Request the change, and return whether it was applied. Check that no node loses its permission to run resources."""
    life.cluster.arbiters.add_missing(new_settings.arbiters)
    serving_nodes = _serving_nodes(life)
    answers = life.cluster.send_settings_request(life.rng.choice(life.members), new_settings)

    def has_any_lost_permission() -> bool:
        managers = (node.manager for name, node in life.cluster.nodes.items() if name in serving_nodes)
        return any(
            manager is not None and (situation := manager.situation).synced and not situation.rights.may_keep_services
            for manager in managers
        )

    if life.cluster.wait(has_any_lost_permission, CHANGE_TIMEOUT_NS):
        lost_names = " ".join(name for name in serving_nodes if name not in _serving_nodes(life))
        raise Violation(
            "lost-quorum", f"the settings were changed without any fault, and {lost_names} may no longer run resources"
        )
    if answers and answers[0].rc:
        life.world.note("admin", f"not done: {answers[0].message}")
    elif answers and answers[0].agreed is not None:
        life.on_change_acknowledged(new_settings, answers[0].agreed)
        return True
    return False


def _start_isolated(life: LifecycleSimulation, name: str, node_state: str) -> None:
    """Start the offline node, which still has the old settings, cut off from all other nodes.

    It can reach the old arbiter, but must not get quorum.
    """
    node, partition = life.cluster.nodes[name], Partition.isolating(life.cluster, [name])
    if node.manager is not None:
        return  # it has rebooted since it was fenced, and knows about the change
    partition.inject(life.cluster)
    node.boot() if node_state == "lost" else node.start_software()
    life.world.run_until(life.world.now + LOSS_DETECTION_NS)
    partition.repair(life.cluster)


def _bring_back(life: LifecycleSimulation, name: str, node_state: str) -> None:
    """Bring the node back online, under its new name if it was renamed.

    Then run long enough to show that no node self-fences because of the change.
    """
    settings = life.stable_settings()  # the node that was offline may have other settings
    if settings is None:
        return
    names = {node.name for node in settings.nodes}
    if name in names:
        node = life.cluster.nodes[name]
        node.boot() if node_state == "lost" else node.start_software()
    else:
        life.cluster.nodes.pop(name).power_off()
    # the same machine under another name, or a new machine
    for new_name in sorted(names - set(life.cluster.nodes)):
        if new_name == life.cluster.name_after_rename(name):
            # the fence device's outlet for the old name now switches the renamed machine
            life.cluster.outlets.pop(new_name, None)
            life.cluster.outlets[name] = new_name
        life.cluster.add_machine(new_name, settings)
    life.cluster.wait_until_idle()
    life.fencing_checker.forbid_fencing()
    life.world.run_until(life.world.now + SELF_FENCE_WATCH_NS)


SCENARIOS: dict[str, Scenario] = {kind: _make_scenario(kind, change) for kind, change in CHANGES.items()}
