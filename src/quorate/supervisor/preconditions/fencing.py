"""The preconditions of an upgrade that concern fence devices, watchdogs and quorum disks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

from quorate.core.fencing.watchdog_fencing import WATCHDOG_AGENT, may_be_armed
from quorate.core.quorum.conditions import Presence
from quorate.diagnosis.doctor import split_brain_protection
from quorate.diagnosis.doctor.fencing import SINGLE_HOST_BMC_AGENTS
from quorate.model.cib import Cib
from quorate.model.cib.resolved import META, PARAMETERS, resolved
from quorate.model.fencing.advice import ineffective_devices, ways_to_fence
from quorate.model.fencing.agents import GUARD_SCRIPT_PREFIXES, KNOWN_AGENTS, is_fabric_device
from quorate.model.fencing.configuration import disabled_devices, fencing_levels, node_attributes
from quorate.model.fencing.devices import UNKNOWN_AGENT, FenceDevice
from quorate.model.fencing.outcomes import may_leave_node_running
from quorate.model.values import is_true

from .facts import UpgradeFacts, Violation
from .former_reading import former_bans, former_values, with_former_levels

_TARGET_PARAMETERS = frozenset({"ip", "ipaddr", "port", "plug", "pcmk_host_list", "pcmk_host_map"})
_NODENAME_AGENTS = ("fence_kdump", "fence_scsi")  # the known agents that take `nodename` for their target
_WEAK_DELAY_MS_MAX = 12_000  # docs/setup/fence-race.md, "Set the delay yourself"


def check_bans(facts: UpgradeFacts) -> Iterator[Violation]:
    former_devices = [
        msgspec.structs.replace(device, banned_nodes=former_bans(facts.cib, device.id, facts.members))
        for device in facts.devices
    ]
    for node, names in _find_lost_ways(facts, former_devices):
        yield Violation(
            names,
            f"No node could fence {node} any more, because every location score of -INFINITY now bans a device",
            "Change the rule, pattern or group constraint so that another node may run it: crm configure edit",
            is_harmful=not facts.self_fences(node),
        )


def check_roles(facts: UpgradeFacts) -> Iterator[Violation]:
    def was_enabled(device: FenceDevice) -> bool:
        resource = resolved(facts.cib).find(device.id)
        owners = [] if resource is None else [xml for part in resource.lineage for xml in (part.xml, part.template)]
        meta = former_values(META, *owners, facts.cib.section("rsc_defaults"))
        return meta.get("target-role", "").lower() != "stopped"

    former_devices = [*facts.devices, *filter(was_enabled, disabled_devices(facts.cib, now=facts.now))]
    for node, names in _find_lost_ways(facts, former_devices):
        yield Violation(
            names,
            f"No node could fence {node} any more, because a target-role=Stopped that was ignored now counts",
            "Remove it from the rule, reference or second set: crm configure edit",
            is_harmful=not facts.self_fences(node),
        )


def check_parameters(facts: UpgradeFacts) -> Iterator[Violation]:
    """Yield the devices that get other parameters. It is harmful if one would address another machine, unless a rule
    asks for that.
    """
    for device in facts.devices:
        resource = resolved(facts.cib, facts.now).find(device.id)
        assert resource is not None
        former = former_values(PARAMETERS, resource.xml, resource.template)
        readings = [resource.parameters(node) for node in facts.members if node not in device.banned_nodes]
        if names := {name for values in readings for name, _ in values.items() ^ former.items()}:
            yield Violation(
                device.id,
                f"The device would get another {', '.join(sorted(names))}: rules, references and parents now count, "
                "and the later of two sets with equal scores wins",
                f"Write each value once, on the device itself: crm configure edit {device.id}",
                is_harmful=not resource.has_parameter_rules and not _TARGET_PARAMETERS.isdisjoint(names & set(former)),
            )


def check_fixed_targets(facts: UpgradeFacts) -> Iterator[Violation]:
    for device in facts.devices:
        for name in ("plug", "nodename"):
            value = device.parameters.get(name, "")
            if value.lower() in ("", "dynamic") or (name == "plug" and not _was_plug_overridden(device)):
                continue
            targets = [node for node in facts.fence_targets if _is_used_for(facts, device, node)]
            contradicts_map = name == "plug" and any(device.node_alias(node) not in (node, value) for node in targets)
            if len(targets) > 1 or contradicts_map:
                yield Violation(
                    device.id,
                    f"Its {name}= is now obeyed, so a fencing of {' or '.join(targets)} may hit the wrong machine",
                    f"Remove it: crm resource param {device.id} delete {name}",
                    is_harmful=name == "plug" or device.agent in _NODENAME_AGENTS or device.agent not in KNOWN_AGENTS,
                )


def _is_used_for(facts: UpgradeFacts, device: FenceDevice, node: str) -> bool:
    levels = fencing_levels(facts.cib, node, node_attributes(facts.cib, node))
    return (
        not device.excludes_node(node, UNKNOWN_AGENT)
        and not device.banned_nodes.issuperset(set(facts.members) - {node})
        and (not levels or any(device.id in level for level in levels))
    )


def _was_plug_overridden(device: FenceDevice) -> bool:
    """Return whether 0.2.0 chose the machine by a `port` that it added after the configured `plug`."""
    return (
        device.options.get("pcmk_host_argument", "") in ("", "port")
        and device.parameters.get("port", "dynamic").lower() == "dynamic"
        and (device.agent not in SINGLE_HOST_BMC_AGENTS or is_true(device.parameters.get("port_as_ip")))
    )


def check_levels(facts: UpgradeFacts) -> Iterator[Violation]:
    former_cib = with_former_levels(facts.cib)
    lost_nodes = dict(_find_lost_ways(facts, facts.devices, former_cib))
    for node in facts.fence_targets:
        attributes = node_attributes(facts.cib, node)
        if fencing_levels(facts.cib, node, attributes) != fencing_levels(former_cib, node, attributes):
            yield Violation(
                "fencing_topology",
                f"The entries for {node} with the same index now form one level, whose devices must all succeed"
                + (f". No node could fence {node} any more" if node in lost_nodes else ""),
                "Delete the stale entries: crm configure edit",
                is_harmful=node in lost_nodes and not facts.self_fences(node),
            )


def check_unlisted_nodes(facts: UpgradeFacts) -> Iterator[Violation]:
    listed_names = {name.lower() for name in resolved(facts.cib).cluster_nodes()}
    for node in facts.status.nodes if facts.options.stonith_enabled and facts.options.startup_fencing else ():
        if not node.in_view and node.name.lower() not in listed_names:
            is_due = node.presence in (Presence.UNSEEN.value, Presence.LOST.value)
            yield Violation(
                facts.settings.source,
                f"The node {node.name} is offline and not in the CIB. It would be fenced"
                + ("" if is_due else " at the next start of the cluster"),
                f"Start quorate there, or remove it: quorate node remove {node.name}",
                is_harmful=is_due,
            )


def check_storage_fencing(facts: UpgradeFacts) -> Iterator[Violation]:
    for device in facts.devices if facts.options.stonith_action == "reboot" else ():
        unfences = facts.custom_fence_agents.get(device.agent, UNKNOWN_AGENT).unfences_on_join
        stays_closed = device.action_name("reboot") == "off" and not _shares_level(facts, device)
        if (may_leave_node_running(device) or unfences) and not stays_closed:
            yield Violation(
                device.id,
                "A node that is not upgraded yet opens this storage fence again at once, so two nodes could write",
                "Until all nodes are upgraded: crm configure property stonith-action=off",
            )


def check_custom_agents(facts: UpgradeFacts) -> Iterator[Violation]:
    for device in facts.devices if facts.options.stonith_action == "reboot" else ():
        agent = facts.custom_fence_agents.get(device.agent)
        if agent is None or is_fabric_device(device) or agent.unfences_on_join or device.action_name("reboot") == "off":
            continue
        action = "on" if _shares_level(facts, device) else "reboot"
        if not (device.restores_power(agent) if action == "on" else device.can_reboot(agent)):
            yield Violation(
                device.id,
                f"A fenced node would stay off, unless the metadata of {device.agent} lists the action {action}"
                + (f" ({agent.metadata_error})" if agent.metadata_error else ""),
                "Add that action to the agent's metadata",
            )


def check_cycle_method(facts: UpgradeFacts) -> Iterator[Violation]:
    for device in facts.devices:
        parameters = device.agent_parameters(UNKNOWN_AGENT, "reboot", facts.settings.node, 0)
        if parameters.get("method") != device.parameters.get("method"):
            yield Violation(
                device.id, "The agent now gets method=onoff instead of cycle", "Test the device after the upgrade"
            )


def check_delays(facts: UpgradeFacts) -> Iterator[Violation]:
    if len(facts.members) != 2 or not split_brain_protection(facts.doctor_facts).both_may_continue:
        return
    for device in facts.devices:
        targets = [node for node in facts.members if not device.excludes_node(node, UNKNOWN_AGENT)]
        if 0 < max((device.delay_bounds_ms(node)[0] for node in targets), default=0) <= _WEAK_DELAY_MS_MAX:
            yield Violation(
                device.id,
                f"A pcmk_delay_base of {_WEAK_DELAY_MS_MAX // 1000} s or less no longer chooses the winner of a split",
                "Raise it, or remove it and set priority-fencing-delay",
            )


def check_watchdog_driver(facts: UpgradeFacts) -> Iterator[Violation]:
    if facts.is_watchdog_alarm_only:
        yield Violation(
            facts.settings.source,
            f"The watchdog {facts.settings.watchdog.device} only raises an alarm, and the new version refuses it",
            "Make its driver reset the machine, or name another device under [watchdog]",
            is_harmful=True,
        )


def check_quorum_disks(facts: UpgradeFacts) -> Iterator[Violation]:
    has_disk_device = any(device.agent == "fence_quorate_disk" for device in facts.devices)
    if has_disk_device and sum(arbiter.kind == "disk" for arbiter in facts.settings.arbiters) > 1:
        yield Violation(
            facts.settings.source,
            "With several quorum disks, an older node can fence this one only if it acknowledges the poison pill",
            "Upgrade all nodes promptly",
        )


def check_watchdog_settings(facts: UpgradeFacts) -> Iterator[Violation]:
    node, options = facts.settings.node, facts.options
    if options.stonith_enabled and options.watchdog_wait_ms and not facts.settings.watchdog.device:
        real_devices = [device for device in facts.devices if device.agent != WATCHDOG_AGENT]
        was_relied_on = (
            len(facts.members) > 1
            and may_be_armed(facts.cib, node)
            and not split_brain_protection(facts.doctor_facts).both_may_continue
        )
        yield Violation(
            facts.settings.source,
            f"stonith-watchdog-timeout no longer fences {node}, because it has no [watchdog]",
            "Add a fence device, or add [watchdog] on every node and upgrade with maintenance",
            is_harmful=was_relied_on and not (_usable_ids(facts, node, real_devices) or facts.self_fences(node)),
        )


def check_ineffective_agents(facts: UpgradeFacts) -> Iterator[Violation]:
    for device, _ in ineffective_devices(facts.cib, facts.devices):
        targets = [node for node in facts.members if not device.excludes_node(node, UNKNOWN_AGENT)]
        yield Violation(
            device.id,
            f"{device.agent} does not stop a node, so a lost node's services would wait for another device",
            "Add a device that cuts the power. The name of its agent must begin with fence_",
            is_harmful=device.agent != "fence_kdump"  # It still confirms what it did before.
            and any(not (_usable_ids(facts, node, facts.devices) or facts.self_fences(node)) for node in targets),
        )
    for device in facts.devices:
        if script := GUARD_SCRIPT_PREFIXES.get(device.agent):
            yield Violation(
                device.id,
                f"{device.agent} now counts only for a node whose watchdog runs {script}",
                "Install that script on every node, or add a device that cuts the power",
            )


def _usable_ids(facts: UpgradeFacts, node: str, devices: Sequence[FenceDevice], cib: Cib | None = None) -> set[str]:
    """Return the devices on the levels by which some other member can fence the node."""
    executors = set(facts.members) - {node}
    return {
        device.id
        for way in ways_to_fence(facts.cib if cib is None else cib, node, devices)
        if executors.difference(*(device.banned_nodes for device in way))
        for device in way
    }


def _find_lost_ways(
    facts: UpgradeFacts, former_devices: Sequence[FenceDevice], former_cib: Cib | None = None
) -> Iterator[tuple[str, str]]:
    """Yield each node that only the former reading lets a device fence, with the names of those devices."""
    for node in facts.fence_targets:
        former_ids = _usable_ids(facts, node, former_devices, former_cib)
        if former_ids and not _usable_ids(facts, node, facts.devices):
            yield node, ", ".join(sorted(former_ids))


def _shares_level(facts: UpgradeFacts, device: FenceDevice) -> bool:
    ways = (way for node in facts.fence_targets for way in ways_to_fence(facts.cib, node, facts.devices))
    return any(len(way) > 1 and device in way for way in ways)
