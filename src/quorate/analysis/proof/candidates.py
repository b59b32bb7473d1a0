"""Proposes candidate remedies for a fault that ends badly in `quorate prove`, which simulates faults on a cluster's own
configuration.

A `FaultVerdict` is the outcome of one simulated fault, and a `Proof` holds the verdicts of all faults. A candidate is
only a guess, written as lines that an administrator would type. The module `remedies` simulates it to find out whether
it helps.

The simulation would accept some harmful changes, because it does not know what one service needs from another, or that
a machine has two power supplies. So this module must never propose a change that lets a service run without its data,
or that fences a node with one device where two are configured.

An *arbiter* is a third party, such as a quorum disk, that decides which partition may continue.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec

from quorate.diagnosis.doctor.dependencies import device_dependencies
from quorate.diagnosis.doctor.fencing import example_device_commands, is_single_target
from quorate.diagnosis.doctor.primitives import top_level_id_of
from quorate.diagnosis.prediction import rules_following
from quorate.model.addresses.remedies import agent_change_command
from quorate.model.arbiters import Arbiter
from quorate.model.cib import Cib, effective_option_name, options_at
from quorate.model.cib.document import Element
from quorate.model.cib.resolved import META, resolved
from quorate.model.dates.time import parse_interval_ms
from quorate.model.fencing.advice import unfenceable_nodes
from quorate.model.fencing.agents import agent_limitation
from quorate.model.fencing.configuration import fencing_levels, node_attributes, read_devices
from quorate.model.fencing.devices import DELAY_OPTIONS, FenceDevice
from quorate.model.settings import SerialLink, Settings, UdpLink
from quorate.model.storage.drbd import is_fence_ban
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import INFINITY, parse_digits, parse_score
from quorate.simulation.addresses.lan import network_of
from quorate.tools.explain.causes import ExplainedCause
from quorate.tools.explain.trials import is_shell_safe

from .configured import machine_of, machines_by_device, meta_attribute
from .election import leader_attributes
from .inputs import ProofInputs
from .networks import hosts_of
from .proof import Proof
from .shifted_status import fail_counts
from .verdicts import FaultOutcome, FaultVerdict

FENCING_DURATION_MAX_MS = 30_000  # a generous estimate of how long a fence device may need
LONG_MONITOR_MS = 60_000  # a monitor interval of this length or more is worth shortening
_FENCE_TIMEOUT_OPTIONS = ("pcmk_reboot_timeout", "pcmk_off_timeout")
_SHORTAGE_PATTERN = lazy_pattern(r"(?<![^:, ])([^:, ]++): (\d+) needed, (-?\d+) left")
_MANUAL_MOVE_PREFIXES = ("cli-prefer-", "cli-ban-")
CRM_PROGRAM, QUORATE_PROGRAM = "crm", "quorate"
# These fence agents need the sbd daemon on the target node, and that daemon does not run alongside quorate.
SBD_AGENTS = ("external/sbd", "fence_sbd")
DISK_BY_ID_PREFIX, WATCHDOG_DEVICE = "/dev/disk/by-id/", "/dev/watchdog"
WATCHDOG_LINE = f'in quorate.toml of each node: [watchdog] device = "{WATCHDOG_DEVICE}"'
UNUSED_NETWORK_PREFIX = "203.0.113"  # reserved for documentation, so no cluster uses it


class RemedyCandidate(msgspec.Struct, frozen=True, kw_only=True):
    """A change that may help against a fault."""

    # shown to the user; the `crm` commands among them are executed in the simulation
    lines: tuple[str, ...]
    simulated_commands: tuple[str, ...] = ()  # the commands to execute instead, if `lines` has placeholders
    settings: Settings | None = None  # the new contents of quorate.toml, if the candidate changes that file
    cleaned_resource: str = ""  # a resource whose failures are cleared
    repaired_devices: tuple[str, ...] = ()  # fence devices that work afterwards
    is_quoted: bool = False  # the names in its commands are already quoted for the shell


def is_safe_to_type(candidate: RemedyCandidate) -> bool:
    """Return whether all of the candidate's commands can safely be typed as they are."""
    return candidate.is_quoted or is_shell_safe(
        *(line for line in candidate.lines if line.partition(" ")[0] in (CRM_PROGRAM, QUORATE_PROGRAM))
    )


def crm_arguments(line: str) -> str:
    """Return the arguments of a `crm` command line, or "" for any other line."""
    program, _, command = line.partition(" ")
    return command if program == CRM_PROGRAM else ""


def crm_candidate(*commands: str) -> RemedyCandidate:
    """Return a candidate that consists of the given `crm` commands."""
    return RemedyCandidate(lines=tuple(f"{CRM_PROGRAM} {command}" for command in commands))


def candidates_for(verdict: FaultVerdict, inputs: ProofInputs, proof: Proof) -> Iterator[RemedyCandidate]:
    """Yield the candidates that may help against a verdict, the most likely first."""
    cib, settings = inputs.cib, inputs.settings
    if verdict.worst_run.stranded_addresses:
        yield from _address_agent_candidates(verdict, cib)
        return
    if (verdict.outcome is FaultOutcome.ALL_DOWN and len(settings.nodes) > 2) or verdict.worst_run.has_fence_loop:
        yield from _requirement_candidates(verdict, cib)
    if verdict.outcome is FaultOutcome.ALL_DOWN and verdict.worst_run.were_all_nodes_off:
        yield from _fence_race_candidates(cib)
    if verdict.service and verdict.outcome <= FaultOutcome.STAYS_DOWN:
        yield from _monitor_candidates(verdict.service, cib, proof)
    if verdict.service in proof.demote_on_fail and verdict.outcome is FaultOutcome.STAYS_DOWN:
        yield from _on_fail_candidates(cib, verdict.service)
    needs_fencing = (
        verdict.worst_run.pending_fence_targets or verdict.worst_run.unfenced_nodes or verdict.worst_run.wrongly_fenced
    )
    if needs_fencing:
        yield from (
            RemedyCandidate(lines=(broken_group.remedy,), repaired_devices=broken_group.devices)
            for broken_group in inputs.broken_devices
        )
    if (
        verdict.outcome is FaultOutcome.UNSAFE
        or needs_fencing
        # "undefended": with neither fencing nor an arbiter, the service could run on two nodes at once
        or any(cause.kind in ("fencing", "undefended", "blocked") for cause in verdict.down_causes)
    ):
        yield from _fencing_candidates(verdict, cib, settings)
    if (verdict.outcome is FaultOutcome.UNSAFE or needs_fencing) and (
        watchdog := watchdog_candidate(inputs)
    ) is not None:
        yield watchdog
    if verdict.outcome in (FaultOutcome.UNSAFE, FaultOutcome.ALL_DOWN, FaultOutcome.AT_RISK):
        yield from _requirement_candidates(verdict, cib)
    dependency_constraints = [
        dependency.source_id
        for dependency in device_dependencies(cib)
        if (element := cib.find_id(dependency.source_id)) is not None and element.tag != "group"
    ]
    if verdict.outcome is FaultOutcome.STAYS_DOWN and dependency_constraints:
        yield crm_candidate(*(f"configure delete {name}" for name in dependency_constraints))
    for cause in verdict.down_causes:
        yield from _candidates_for_cause(cause, verdict, cib, settings)
    if verdict.outcome is FaultOutcome.ALL_DOWN:
        yield from _quorum_candidates(settings)
        yield from _link_candidates(settings)
    if verdict.worst_run.fenced_by or verdict.worst_run.down_causes:
        yield from _timeout_candidates(inputs, proof)
    if verdict.worst_run.fenced_by and verdict.service:
        yield from _on_fail_candidates(cib, verdict.service)
    yield from _interleave_candidates(cib)
    if max(verdict.worst_run.outage_counts.values(), default=0) > 1 and not _has_leader_preference(cib, settings):
        yield crm_candidate("configure rsc_defaults resource-stickiness=1000")
        top_level_ids = dict.fromkeys(top_level_id_of(cib, name) for name in verdict.affected_services)
        yield crm_candidate(
            *(f"resource meta {top_level_id} set resource-stickiness 1000" for top_level_id in top_level_ids)
        )


def _address_agent_candidates(verdict: FaultVerdict, cib: Cib) -> Iterator[RemedyCandidate]:
    """Replace IPaddr2 with the agent that follows the carrier."""
    primitives = (cib.find_id(name) for name in verdict.worst_run.stranded_addresses)
    lines = dict.fromkeys(
        agent_change_command(primitive)
        for primitive in primitives
        if primitive is not None and resolved(cib).resource(primitive).provider != "quorate"
    )
    if lines:
        yield RemedyCandidate(lines=tuple(lines), is_quoted=True)


def _fence_race_candidates(cib: Cib) -> Iterator[RemedyCandidate]:
    """Yield fencing delays for two nodes that fence each other.

    One node must wait longer than a fence device needs to act. A device's own delay would be added to the cluster's, so
    the candidates also delete the devices' delays.
    """
    delay_removals = [
        f"resource param {device.id} delete {name}"
        for device in read_devices(cib)
        for name in DELAY_OPTIONS
        if name in device.options
    ]
    for seconds in (2, 10, 20):
        yield crm_candidate(*delay_removals, f"configure property priority-fencing-delay={seconds}s")


def _fencing_candidates(verdict: FaultVerdict, cib: Cib, settings: Settings) -> Iterator[RemedyCandidate]:
    devices, node_names = read_devices(cib), tuple(node.name for node in settings.nodes)
    options = options_at(cib, 0)
    enable_commands = (
        () if options.stonith_enabled else (f"configure property {effective_option_name(cib, 'stonith-enabled')}=true",)
    )
    are_devices_unusable = all(agent_limitation(device.agent) is not None for device in devices)
    if enable_commands and not are_devices_unusable:
        yield crm_candidate(*enable_commands)
    if options.stonith_timeout_ms < FENCING_DURATION_MAX_MS:
        yield crm_candidate(f"configure property {effective_option_name(cib, 'stonith-timeout')}=60s")
    device_timeouts = [
        (device.id, name) for device in devices for name in _FENCE_TIMEOUT_OPTIONS if name in device.options
    ]
    if device_timeouts:
        yield crm_candidate(*(f"resource param {device} delete {name}" for device, name in device_timeouts))
    yield from _quorum_disk_candidates(devices, settings, enable_commands)
    if are_devices_unusable and (enable_commands or not devices):
        yield crm_candidate(
            *(command for line in example_device_commands(settings) if (command := crm_arguments(line))),
            *enable_commands,
        )
    yield from _host_list_candidates(devices, node_names)
    for lost_node in verdict.worst_run.pending_fence_targets or tuple(verdict.worst_run.unfenced_nodes) or node_names:
        yield from _fence_device_candidates(lost_node, cib, devices, settings)


def watchdog_candidate(inputs: ProofInputs) -> RemedyCandidate | None:
    """Return the candidate that gives the nodes watchdogs.

    Return None if the nodes already have watchdogs. Also return None if watchdogs would not help, because no node would
    then guarantee a time limit for self-fencing.
    """
    settings = inputs.settings
    new_settings = msgspec.structs.replace(
        settings, watchdog=msgspec.structs.replace(settings.watchdog, device=WATCHDOG_DEVICE)
    )
    promises = msgspec.structs.replace(inputs, settings=new_settings).promises
    if settings.watchdog.device or not any(entry.promise.off_ms for entry in promises):
        return None
    return RemedyCandidate(lines=(WATCHDOG_LINE,), settings=new_settings)


def _host_list_candidates(devices: tuple[FenceDevice, ...], node_names: tuple[str, ...]) -> Iterator[RemedyCandidate]:
    """Restrict each fence device that controls a single machine to that machine."""
    machine_by_device = machines_by_device(devices, node_names)
    misconfigured_devices = [
        device
        for device in devices
        if device.id in machine_by_device
        and [name for name in node_names if name in device.hosts or not device.hosts] != [machine_by_device[device.id]]
    ]
    if not misconfigured_devices:
        return
    lines = []
    for device in misconfigured_devices:
        if "pcmk_host_map" in device.options:
            lines.append(f"resource param {device.id} delete pcmk_host_map")
        lines.append(f"resource param {device.id} set pcmk_host_list {machine_by_device[device.id]}")
    if all(machine_of(device, node_names) for device in misconfigured_devices):
        yield crm_candidate(*lines)
    else:
        shown_lines = tuple(f"resource param {device.id} set pcmk_host_list NODE" for device in misconfigured_devices)
        shown_lines = (
            *(f"{CRM_PROGRAM} {line}" for line in shown_lines),
            "# NODE: the node whose power the device controls",
        )
        yield RemedyCandidate(lines=shown_lines, simulated_commands=tuple(lines))


def _quorum_disk_candidates(
    devices: tuple[FenceDevice, ...], settings: Settings, enable_commands: tuple[str, ...]
) -> Iterator[RemedyCandidate]:
    """If the cluster has an SBD disk, propose a quorum disk for the same purpose.

    quorate reads the poison pills on a quorum disk, but not those of SBD.
    """
    if not any(device.agent in SBD_AGENTS for device in devices) or any(
        arbiter.kind == "disk" for arbiter in settings.arbiters
    ):
        return
    disk = Arbiter(name="disk", kind="disk", options={"device": f"{DISK_BY_ID_PREFIX}DISK"})
    watchdog = (
        settings.watchdog
        if settings.watchdog.device
        else msgspec.structs.replace(settings.watchdog, device=WATCHDOG_DEVICE)
    )
    quorum = msgspec.structs.replace(settings.quorum, two_node=False)
    lines = [] if settings.watchdog.device else [WATCHDOG_LINE]
    lines += [
        f"quorate arbiter add disk disk device={DISK_BY_ID_PREFIX}DISK  # a shared disk, as in docs/setup/quorum-disk.md"
    ]
    commands = ("configure primitive fence-disk stonith:fence_quorate_disk op monitor interval=60s", *enable_commands)
    new_settings = msgspec.structs.replace(
        settings, arbiters=(*settings.arbiters, disk), watchdog=watchdog, quorum=quorum
    )
    yield RemedyCandidate(lines=(*lines, *(f"{CRM_PROGRAM} {command}" for command in commands)), settings=new_settings)


def _fence_device_candidates(
    lost_node: str, cib: Cib, devices: tuple[FenceDevice, ...], settings: Settings
) -> Iterator[RemedyCandidate]:
    """Yield ways to fence a node that no device can fence yet."""
    for device in devices:
        if lost_node in device.hosts or not device.hosts:
            for constraint in _bans(cib, device.id):
                if constraint.get("node") != lost_node:
                    yield crm_candidate(f"configure delete {constraint.get('id')}")
    if not any(unfenceable.node == lost_node for unfenceable in unfenceable_nodes(cib, 0, has_watchdogs=False)):
        return
    if fencing_levels(cib, lost_node, {}) and not _has_multi_device_level(cib, (node.name for node in settings.nodes)):
        yield crm_candidate("configure delete fencing_topology")
    for device in devices:
        if is_single_target(device) or lost_node in device.hosts:
            continue
        if host_map := device.options.get("pcmk_host_map"):
            yield crm_candidate(
                f"resource param {device.id} set pcmk_host_map '{host_map.rstrip(';')};{lost_node}:PORT'"
            )
        if host_list := device.options.get("pcmk_host_list"):
            yield crm_candidate(f"resource param {device.id} set pcmk_host_list '{host_list} {lost_node}'")
    commands = [line for line in example_device_commands(settings) if f"pcmk_host_list={lost_node} " in line]
    is_name_taken = any(device.id == f"fence-{lost_node}" for device in devices)
    if commands:
        name = f"fence-{lost_node}-2" if is_name_taken else f"fence-{lost_node}"
        yield crm_candidate(*(crm_arguments(line).replace(f"fence-{lost_node}", name, 1) for line in commands))


def _has_multi_device_level(cib: Cib, nodes: Iterable[str]) -> bool:
    """Return whether a fencing level has several devices, as for a machine with two power supplies."""
    if any(len(devices) > 1 for node in nodes for devices in fencing_levels(cib, node, node_attributes(cib, node))):
        return True  # Several entries can form one level.
    return any("," in (level.get("devices") or "") for level in cib.configuration.iter("fencing-level"))


def _bans(cib: Cib, resource: str) -> list[Element]:
    constraints = cib.section("constraints")
    return [
        location
        for location in (constraints.iterchildren("rsc_location") if constraints is not None else ())
        if location.get("rsc") == resource and (location.get("score") or "").upper() == "-INFINITY"
    ]


def _requirement_candidates(verdict: FaultVerdict, cib: Cib) -> Iterator[RemedyCandidate]:
    """Yield changes that restore the default `requires` and `no-quorum-policy`."""
    for name in verdict.affected_services:
        element = cib.find_id(name)
        while element is not None and element.tag in ("primitive", "group", "clone", "master"):
            if resolved(cib).resource(element).own_values(META).get("requires") not in (None, "fencing", "unfencing"):
                yield crm_candidate(f"resource meta {element.get('id')} delete requires")
            element = element.getparent()
    defaults = cib.section("rsc_defaults")
    for pair in defaults.iter("nvpair") if defaults is not None else ():
        if pair.get("name") == "requires" and pair.get("value") not in ("fencing", "unfencing"):
            yield crm_candidate("configure rsc_defaults requires=fencing")
    options = options_at(cib, 0)
    if options.effective_no_quorum_policy != "stop":
        yield crm_candidate("configure property no-quorum-policy=stop")


def _candidates_for_cause(
    cause: ExplainedCause, verdict: FaultVerdict, cib: Cib, settings: Settings
) -> Iterator[RemedyCandidate]:
    """Yield the candidates for one of the scheduler's reasons why a service does not run."""
    subject, resource_id = cause.subject or "", cause.resource or ""
    match cause.kind:
        case "location" if (element := cib.find_id(subject)) is not None and _may_delete(element, cib, settings):
            resource = element.get("rsc") or ""
            is_move = subject.startswith(_MANUAL_MOVE_PREFIXES) and resource
            yield crm_candidate(
                f"resource clear {resource}" if is_move else f"configure delete {subject}  # ask first why it was set"
            )
        case "colocation" if cause.detail != "implied" and (element := cib.find_id(subject)) is not None:
            yield from _colocation_candidates(element)
        case "fail-count" | "failure":
            name = resource_id.partition(":")[0]
            if fail_counts(cib, name):
                yield RemedyCandidate(
                    lines=(f"{CRM_PROGRAM} resource cleanup {name}  # first find out why it failed",),
                    cleaned_resource=name,
                )
            for target_id in dict.fromkeys((name, verdict.affected_services[0] if verdict.affected_services else name)):
                yield crm_candidate(f"resource meta {target_id} set failure-timeout 60s")
                yield crm_candidate(
                    f"resource meta {target_id} set migration-threshold 3",
                    f"resource meta {target_id} set failure-timeout 60s",
                )
            yield crm_candidate("configure property start-failure-is-fatal=false")
        case "asymmetric":
            top_ids = dict.fromkeys(top_level_id_of(cib, name) for name in verdict.affected_services)
            missing_locations = [
                (target_id, node.name)
                for target_id in top_ids
                for node in settings.nodes
                if not _has_location(cib, target_id, node.name)
            ]
            yield crm_candidate(
                *(
                    f"configure location {target_id}-on-{node} {target_id} 0: {node}"
                    for target_id, node in missing_locations
                )
            )
        case "standby":
            yield crm_candidate(f"node online {cause.node}")
        case "maintenance" if cause.node:
            yield crm_candidate(f"node ready {cause.node}")
        case "maintenance":
            yield crm_candidate("configure property maintenance-mode=false")
        case "ticket":
            yield crm_candidate(f"site ticket grant {resource_id}  # only if no other site has it")
        case "utilization" if cause.node and cause.detail:
            yield crm_candidate(*_capacity_commands(cause, cib))
        case "unmanaged":
            yield crm_candidate(f"resource manage {resource_id or verdict.affected_services[0]}")
        case "clone-limit" if subject == "clone-max":
            yield crm_candidate(f"resource meta {resource_id} set clone-max {len(settings.nodes)}")
        case "blocked":
            yield from _on_fail_candidates(cib, resource_id.partition(":")[0])
        case "quorum":
            yield from _quorum_candidates(settings)


def _may_delete(location: Element, cib: Cib, settings: Settings) -> bool:
    """Return whether a remedy may delete a location constraint.

    DRBD's bans protect data, and a rule on a leader attribute keeps clients away from a read-only standby.
    """
    return not is_fence_ban(location) and location not in _leader_constraints(cib, settings)


def _leader_constraints(cib: Cib, settings: Settings) -> list[Element]:
    """Return the location constraints that test the attribute of a leader key."""
    ids = {name for attribute in leader_attributes(cib, settings) for name in rules_following(cib, attribute)}
    return [location for location in cib.configuration.iter("rsc_location") if location.get("id") in ids]


def _has_leader_preference(cib: Cib, settings: Settings) -> bool:
    """Return whether a service follows a primary by a finite score, which stickiness could outweigh."""
    return any(
        abs(parse_score(rule.get("score")) or 0) < INFINITY
        for location in _leader_constraints(cib, settings)
        for rule in location.iterchildren("rule")
    )


def _colocation_candidates(element: Element) -> Iterator[RemedyCandidate]:
    """Make a mandatory anti-colocation optional. Positive colocations are kept, because one resource may need the
    other.
    """
    name, dependent, primary = element.get("id"), element.get("rsc"), element.get("with-rsc")
    if dependent and primary and (element.get("score") or "").startswith("-"):
        roles = [f":{role}" if (role := element.get(key)) else "" for key in ("rsc-role", "with-rsc-role")]
        # A penalty that outweighs an instance's own promotion score would prevent its promotion.
        score = -1 if element.get("rsc-role") in ("Promoted", "Master") else -1000
        yield crm_candidate(
            f"configure delete {name}",
            f"configure colocation {name} {score}: {dependent}{roles[0]} {primary}{roles[1]}",
        )


def _has_location(cib: Cib, resource: str, node: str) -> bool:
    constraints = cib.section("constraints")
    locations = constraints.iterchildren("rsc_location") if constraints is not None else ()
    return any(location.get("rsc") == resource and location.get("node") == node for location in locations)


def _capacity_commands(cause: ExplainedCause, cib: Cib) -> Iterator[str]:
    """Yield commands that add the capacity that `explain` reports as missing, as in "memory: 4096 needed, 2048 left"."""
    nodes = cib.section("nodes")
    capacities = {
        pair.get("name"): pair.get("value") or ""
        for node in (nodes if nodes is not None else ())
        for pair in node.iterfind("utilization/nvpair")
        if node.get("uname") == cause.node
    }
    for name, needed_amount, remaining_amount in _SHORTAGE_PATTERN.findall(cause.detail or ""):
        if capacities.get(name, "").isdecimal():
            yield f"node utilization {cause.node} set {name} {parse_digits(capacities[name]) + int(needed_amount) - int(remaining_amount)}"


def _on_fail_candidates(cib: Cib, name: str) -> Iterator[RemedyCandidate]:
    primitive = cib.find_id(name)
    for operation in primitive.iter("op") if primitive is not None else ():
        policy = "fence" if operation.get("name") == "stop" else "restart"
        if operation.get("on-fail") in {"block", "ignore", "fence", "standby", "stop"} - {policy}:
            yield crm_candidate(
                f"configure set {name}.{operation.get('name')}.{operation.get('interval')}.on-fail {policy}"
            )


def _quorum_candidates(settings: Settings) -> Iterator[RemedyCandidate]:
    """Yield changes to the quorum settings and to the network location of arbiters."""
    votes = sum(arbiter.quorum_votes for arbiter in settings.arbiters)
    if len(settings.nodes) == 2 and not votes and not settings.quorum.two_node:
        quorum = msgspec.structs.replace(settings.quorum, two_node=True, wait_for_all=True)
        yield RemedyCandidate(
            lines=("quorate set two_node=true",), settings=msgspec.structs.replace(settings, quorum=quorum)
        )
    network_arbiters = [arbiter for arbiter in settings.arbiters if hosts_of(arbiter)]
    for moved_arbiters in [
        *([arbiter] for arbiter in network_arbiters),
        *([network_arbiters] if len(network_arbiters) > 1 else []),
    ]:
        arbiters = tuple(
            _in_another_network(arbiter) if arbiter in moved_arbiters else arbiter for arbiter in settings.arbiters
        )
        names = " and ".join(f"{arbiter.name} ({' '.join(hosts_of(arbiter))})" for arbiter in moved_arbiters)
        line = f"put {names} behind another switch, in a network without heartbeats"
        yield RemedyCandidate(lines=(line,), settings=msgspec.structs.replace(settings, arbiters=arbiters))


def _link_candidates(settings: Settings) -> Iterator[RemedyCandidate]:
    """Propose a second heartbeat link through another switch."""
    links = [link for link in settings.links if not isinstance(link, SerialLink)]
    if not links:
        return
    networks = {network_of(next(iter(link.addresses.values()))) for link in links}
    addresses = {node.name: f"{UNUSED_NETWORK_PREFIX}.{number}" for number, node in enumerate(settings.nodes, start=1)}
    if len(networks) == 1 and len(links) > 1:
        moved_link = UdpLink(name=links[-1].name, port=5405, addresses=addresses, number=links[-1].number)
        updated_links = tuple(moved_link if link.name == moved_link.name else link for link in settings.links)
        line = f"put the link {moved_link.name} on another switch, in a network of its own"
        yield RemedyCandidate(lines=(line,), settings=msgspec.structs.replace(settings, links=updated_links))
    elif len(settings.links) == 1:
        name = "net1" if links[0].name != "net1" else "net2"
        new_links = (
            *settings.links,
            UdpLink(name=name, port=5405, addresses=addresses, number=max(link.number for link in links) + 1),
        )
        placeholders = " ".join(f"{node.name}=ADDRESS" for node in settings.nodes)
        yield RemedyCandidate(
            lines=(f"quorate link add {name} {placeholders}",),
            settings=msgspec.structs.replace(settings, links=new_links),
        )


def _in_another_network(arbiter: Arbiter) -> Arbiter:
    """Return a copy of the arbiter whose hosts are moved to an unused network."""
    name = "addresses" if arbiter.kind == "reference" else "url"
    text = arbiter.options[name]
    for number, host in enumerate(hosts_of(arbiter), start=1):
        text = text.replace(host, f"{UNUSED_NETWORK_PREFIX}.{number}")
    return msgspec.structs.replace(arbiter, options={**arbiter.options, name: text})


def _timeout_candidates(inputs: ProofInputs, proof: Proof) -> Iterator[RemedyCandidate]:
    """Yield longer timeouts for operations that take longer than their timeout."""
    for slow_action in proof.slow_actions:
        timeout = f"{-(-slow_action.duration_ms * 3 // 2000)}s"
        primitive = inputs.cib.find_id(slow_action.resource)
        is_configured = primitive is not None and any(
            op.get("name") == slow_action.operation for op in primitive.iter("op")
        )
        command = f"configure set {slow_action.resource}.{slow_action.operation}.timeout {timeout}"
        yield crm_candidate(command if is_configured else f"configure op_defaults timeout={timeout}")


def _monitor_candidates(service_id: str, cib: Cib, proof: Proof) -> Iterator[RemedyCandidate]:
    """Add a monitor to each service that has none, or shorten a long monitor interval."""
    if not proof.monitor_intervals_ms.get(service_id):
        yield crm_candidate(
            *(
                _format_monitor_command(service, cib, proof)
                for service in proof.services
                if not proof.monitor_intervals_ms.get(service)
            )
        )
    elif proof.monitor_intervals_ms[service_id] >= LONG_MONITOR_MS and len(_monitors(cib, service_id)) == 1:
        yield crm_candidate(f"configure set {service_id}.monitor.interval 20s")


def _monitors(cib: Cib, primitive_id: str) -> list[Element]:
    primitive = cib.find_id(primitive_id)
    return [
        operation
        for operation in (primitive.iter("op") if primitive is not None else ())
        if operation.get("name") == "monitor"
    ]


def _format_monitor_command(service_id: str, cib: Cib, proof: Proof) -> str:
    used_intervals = {parse_interval_ms(operation.get("interval"), 0) for operation in _monitors(cib, service_id)}
    seconds = next(number for number in range(10, 100) if number * 1000 not in used_intervals)
    return (
        f"configure monitor {service_id}{':Promoted' if service_id in proof.promotable_services else ''} {seconds}s:30s"
    )


def _interleave_candidates(cib: Cib) -> Iterator[RemedyCandidate]:
    """Enable `interleave`, without which a clone waits for another clone's instances on all nodes."""
    resources = cib.section("resources")
    for clone in resources.iter("clone", "master") if resources is not None else ():
        if meta_attribute(cib, clone, "interleave") != "true":
            yield crm_candidate(f"resource meta {clone.get('id')} set interleave true")
