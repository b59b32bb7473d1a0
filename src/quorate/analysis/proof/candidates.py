"""Proposes candidate remedies for a fault that ends badly in `quorate prove`, which simulates faults on a cluster's own
configuration.

A `Verdict` is the outcome of one simulated fault, and a `Proof` is the result of the whole run. The most likely
candidates come first, each as lines that an administrator would type. A candidate is only a guess: `remedies` simulates
it to find out whether it helps. An arbiter is a third party, such as a quorum disk, that decides which partition may
continue.

The simulation does not know what one service needs from another, or that a machine has two power supplies. So no
candidate may let a service run without its data, or fence a node with one device where two are configured.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core.doctor.dependencies import device_dependencies
from quorate.core.doctor.fencing import device_commands, is_single_target
from quorate.core.doctor.primitives import top_of
from quorate.model.arbiters import Arbiter
from quorate.model.cib import Cib, option_name, options_at
from quorate.model.cib.document import Element
from quorate.model.fencing.advice import unfenceable_nodes
from quorate.model.fencing.agents import lack_of_agent
from quorate.model.fencing.devices import DELAYS, Device, read_devices, topology
from quorate.model.patterns import lazy_pattern
from quorate.model.settings import SerialLink, Settings, UdpLink
from quorate.model.time import parse_interval_ms
from quorate.tools.explain.causes import Because
from quorate.tools.explain.trials import DRBD_FENCING_PREFIXES, is_shell_safe

from .configured import machine_of, machines_by_device, meta
from .inputs import Inputs
from .networks import hosts_of, network_of
from .proof import Proof
from .shifted_status import failures
from .verdicts import FaultOutcome, Verdict

FENCING_MS = 30_000  # a generous estimate of how long a fence device may need
LONG_MONITOR_MS = 60_000
_TIMEOUTS = ("pcmk_reboot_timeout", "pcmk_off_timeout")
_SHORTAGE = lazy_pattern(r"(?<![^:, ])([^:, ]++): (\d+) needed, (-?\d+) left")
_MOVES = ("cli-prefer-", "cli-ban-")
SHELL, QUORATE = "crm", "quorate"
# Fence agents whose poison pills need the sbd daemon, which does not run alongside quorate.
SBD_AGENTS = ("external/sbd", "fence_sbd")
DISKS, WATCHDOG = "/dev/disk/by-id/", "/dev/watchdog"
WATCHDOG_LINE = f'in quorate.toml of each node: [watchdog] device = "{WATCHDOG}"'
ANOTHER_NETWORK = "203.0.113"  # reserved for documentation, so no cluster uses it


class Candidate(msgspec.Struct, frozen=True, kw_only=True):
    """A change that may help against a fault."""

    lines: tuple[str, ...]  # shown to the user; the `crm` commands among them are executed in the simulation
    played: tuple[str, ...] = ()  # the commands to execute instead, if `lines` has placeholders
    settings: Settings | None = None  # the contents of quorate.toml after the other lines are applied
    cleaned: str = ""  # a resource whose failures are cleared
    mended: tuple[str, ...] = ()  # fence devices that work afterwards


def is_safe_to_type(candidate: Candidate) -> bool:
    """Return whether all of the candidate's commands can safely be typed as they are."""
    return is_shell_safe(*(line for line in candidate.lines if line.partition(" ")[0] in (SHELL, QUORATE)))


def command_of(line: str) -> str:
    """Return the arguments of a `crm` command line, or "" for any other line."""
    program, _, command = line.partition(" ")
    return command if program == SHELL else ""


def crm(*commands: str) -> Candidate:
    """Return a candidate that consists of the given `crm` commands."""
    return Candidate(lines=tuple(f"{SHELL} {command}" for command in commands))


def candidates_for(verdict: Verdict, inputs: Inputs, proof: Proof) -> Iterator[Candidate]:
    """Yield the candidates that may help against a verdict, the most likely first."""
    cib, settings = inputs.cib, inputs.settings
    if verdict.word is FaultOutcome.ALL_DOWN and len(settings.nodes) > 2:
        yield from _requirement_candidates(verdict, cib)
    if verdict.word is FaultOutcome.ALL_DOWN and verdict.worst.was_dark:
        yield from _fence_race_candidates(cib)
    if verdict.service and verdict.word <= FaultOutcome.STAYS_DOWN:
        yield from _monitor_candidates(verdict.service, cib, proof)
    if verdict.service in proof.demotes and verdict.word is FaultOutcome.STAYS_DOWN:
        yield from _on_fail_candidates(cib, verdict.service)
    needs_fencing = verdict.worst.awaited or verdict.worst.unfenced or verdict.worst.astray
    if needs_fencing:
        yield from (Candidate(lines=(broken.remedy,), mended=broken.devices) for broken in inputs.powerless)
    if (
        verdict.word is FaultOutcome.UNSAFE
        or needs_fencing
        or any(cause.kind in ("fencing", "undefended", "blocked") for cause in verdict.because)
    ):
        yield from _fencing_candidates(verdict, cib, settings)
    if (verdict.word is FaultOutcome.UNSAFE or needs_fencing) and (watchdog := watchdog_candidate(inputs)) is not None:
        yield watchdog
    if verdict.word in (FaultOutcome.UNSAFE, FaultOutcome.ALL_DOWN, FaultOutcome.AT_RISK):
        yield from _requirement_candidates(verdict, cib)
    bonds = [
        bond.by
        for bond in device_dependencies(cib)
        if (element := cib.find_id(bond.by)) is not None and element.tag != "group"
    ]
    if verdict.word is FaultOutcome.STAYS_DOWN and bonds:
        yield crm(*(f"configure delete {name}" for name in bonds))
    for cause in verdict.because:
        yield from _candidates_for_cause(cause, verdict, cib, settings)
    if verdict.word is FaultOutcome.ALL_DOWN:
        yield from _quorum_candidates(settings)
        yield from _link_candidates(settings)
    if verdict.worst.fenced or verdict.worst.because:
        yield from _timeout_candidates(inputs, proof)
    if verdict.worst.fenced and verdict.service:
        yield from _on_fail_candidates(cib, verdict.service)
    yield from _interleave_candidates(cib)
    if max(verdict.worst.times.values(), default=0) > 1:
        yield crm("configure rsc_defaults resource-stickiness=1000")
        tops = dict.fromkeys(top_of(cib, name) for name in verdict.services)
        yield crm(*(f"resource meta {top} set resource-stickiness 1000" for top in tops))


def _fence_race_candidates(cib: Cib) -> Iterator[Candidate]:
    """Yield fencing delays for two nodes that fence each other.

    One node must wait longer than a fence device needs to act. A device's own delay overrides the cluster's, so it is
    removed.
    """
    delayed = [
        f"resource param {device.id} delete {name}"
        for device in read_devices(cib)
        for name in DELAYS
        if name in device.options
    ]
    for seconds in (2, 10, 20):
        yield crm(*delayed, f"configure property priority-fencing-delay={seconds}s")


def _fencing_candidates(verdict: Verdict, cib: Cib, settings: Settings) -> Iterator[Candidate]:
    devices, names = read_devices(cib), tuple(node.name for node in settings.nodes)
    options = options_at(cib, 0)
    enable = () if options.stonith_enabled else (f"configure property {option_name(cib, 'stonith-enabled')}=true",)
    are_unusable = all(lack_of_agent(device.agent) is not None for device in devices)
    if enable and not are_unusable:
        yield crm(*enable)
    if options.stonith_timeout_ms < FENCING_MS:
        yield crm(f"configure property {option_name(cib, 'stonith-timeout')}=60s")
    device_timeouts = [(device.id, name) for device in devices for name in _TIMEOUTS if name in device.options]
    if device_timeouts:
        yield crm(*(f"resource param {device} delete {name}" for device, name in device_timeouts))
    yield from _quorum_disk_candidates(devices, settings, enable)
    if are_unusable and (enable or not devices):
        yield crm(*(command for line in device_commands(settings) if (command := command_of(line))), *enable)
    yield from _host_list_candidates(devices, names)
    for lost in verdict.worst.awaited or tuple(verdict.worst.unfenced) or names:
        yield from _fence_device_candidates(lost, cib, devices, settings)


def watchdog_candidate(inputs: Inputs) -> Candidate | None:
    """Return the candidate that gives the nodes watchdogs, or None if they have them or could not promise to self-fence
    with them.
    """
    settings = inputs.settings
    changed = msgspec.structs.replace(settings, watchdog=msgspec.structs.replace(settings.watchdog, device=WATCHDOG))
    promises = msgspec.structs.replace(inputs, settings=changed).promises
    if settings.watchdog.device or not any(entry.promise.off_ms for entry in promises):
        return None
    return Candidate(lines=(WATCHDOG_LINE,), settings=changed)


def _host_list_candidates(devices: tuple[Device, ...], names: tuple[str, ...]) -> Iterator[Candidate]:
    """Restrict each fence device that controls a single machine to that machine."""
    machine_by_device = machines_by_device(devices, names)
    misconfigured = [
        device
        for device in devices
        if device.id in machine_by_device
        and [name for name in names if name in device.hosts or not device.hosts] != [machine_by_device[device.id]]
    ]
    if not misconfigured:
        return
    lines = []
    for device in misconfigured:
        if "pcmk_host_map" in device.options:
            lines.append(f"resource param {device.id} delete pcmk_host_map")
        lines.append(f"resource param {device.id} set pcmk_host_list {machine_by_device[device.id]}")
    if all(machine_of(device, names) for device in misconfigured):
        yield crm(*lines)
    else:
        shown_lines = tuple(f"resource param {device.id} set pcmk_host_list NODE" for device in misconfigured)
        shown_lines = (*(f"{SHELL} {line}" for line in shown_lines), "# NODE: the node whose power the device controls")
        yield Candidate(lines=shown_lines, played=tuple(lines))


def _quorum_disk_candidates(
    devices: tuple[Device, ...], settings: Settings, enable: tuple[str, ...]
) -> Iterator[Candidate]:
    """If the cluster has an SBD disk, propose using it as a quorum disk, whose poison pills quorate does read."""
    if not any(device.agent in SBD_AGENTS for device in devices) or any(
        arbiter.kind == "disk" for arbiter in settings.arbiters
    ):
        return
    disk = Arbiter(name="disk", kind="disk", options={"device": f"{DISKS}DISK"})
    watchdog = (
        settings.watchdog if settings.watchdog.device else msgspec.structs.replace(settings.watchdog, device=WATCHDOG)
    )
    quorum = msgspec.structs.replace(settings.quorum, two_node=False)
    lines = [] if settings.watchdog.device else [WATCHDOG_LINE]
    lines += [f"quorate arbiter add disk disk device={DISKS}DISK  # a shared disk, as in docs/quorum-disk.md"]
    commands = ("configure primitive fence-disk stonith:fence_quorate_disk op monitor interval=60s", *enable)
    changed = msgspec.structs.replace(settings, arbiters=(*settings.arbiters, disk), watchdog=watchdog, quorum=quorum)
    yield Candidate(lines=(*lines, *(f"{SHELL} {command}" for command in commands)), settings=changed)


def _fence_device_candidates(
    lost: str, cib: Cib, devices: tuple[Device, ...], settings: Settings
) -> Iterator[Candidate]:
    """Yield ways to fence a node that no device can fence yet."""
    for device in devices:
        if lost in device.hosts or not device.hosts:
            for constraint in _bans(cib, device.id):
                if constraint.get("node") != lost:
                    yield crm(f"configure delete {constraint.get('id')}")
    if not any(unfenceable.node == lost for unfenceable in unfenceable_nodes(cib, 0, has_watchdogs=False)):
        return
    if topology(cib, lost, {}) and not _needs_two(cib):
        yield crm("configure delete fencing_topology")
    for device in devices:
        if is_single_target(device) or lost in device.hosts:
            continue
        if mapped := device.options.get("pcmk_host_map"):
            yield crm(f"resource param {device.id} set pcmk_host_map '{mapped.rstrip(';')};{lost}:PORT'")
        if listed := device.options.get("pcmk_host_list"):
            yield crm(f"resource param {device.id} set pcmk_host_list '{listed} {lost}'")
    commands = [line for line in device_commands(settings) if f"pcmk_host_list={lost} " in line]
    is_name_taken = any(device.id == f"fence-{lost}" for device in devices)
    if commands:
        name = f"fence-{lost}-2" if is_name_taken else f"fence-{lost}"
        yield crm(*(command_of(line).replace(f"fence-{lost}", name, 1) for line in commands))


def _needs_two(cib: Cib) -> bool:
    """Return whether a fencing level has several devices, as for a machine with two power supplies."""
    return any("," in (level.get("devices") or "") for level in cib.configuration.iter("fencing-level"))


def _bans(cib: Cib, resource: str) -> list[Element]:
    constraints = cib.section("constraints")
    return [
        location
        for location in (constraints.iterchildren("rsc_location") if constraints is not None else ())
        if location.get("rsc") == resource and (location.get("score") or "").upper() == "-INFINITY"
    ]


def _requirement_candidates(verdict: Verdict, cib: Cib) -> Iterator[Candidate]:
    """Yield changes that restore the default `requires` and `no-quorum-policy`."""
    for name in verdict.services:
        element = cib.find_id(name)
        while element is not None and element.tag in ("primitive", "group", "clone", "master"):
            if meta(cib, element, "requires") not in (None, "fencing", "unfencing"):
                yield crm(f"resource meta {element.get('id')} delete requires")
            element = element.getparent()
    defaults = cib.section("rsc_defaults")
    for pair in defaults.iter("nvpair") if defaults is not None else ():
        if pair.get("name") == "requires" and pair.get("value") not in ("fencing", "unfencing"):
            yield crm("configure rsc_defaults requires=fencing")
    options = options_at(cib, 0)
    if options.policy != "stop":
        yield crm("configure property no-quorum-policy=stop")


def _candidates_for_cause(cause: Because, verdict: Verdict, cib: Cib, settings: Settings) -> Iterator[Candidate]:
    """Yield the candidates for one of the scheduler's reasons why a service does not run."""
    subject, other = cause.subject or "", cause.resource or ""
    match cause.kind:
        case "location" if (element := cib.find_id(subject)) is not None and not subject.startswith(
            DRBD_FENCING_PREFIXES
        ):
            resource = element.get("rsc") or ""
            is_move = subject.startswith(_MOVES) and resource
            yield crm(
                f"resource clear {resource}" if is_move else f"configure delete {subject}  # ask first why it was set"
            )
        case "colocation" if cause.detail != "implied" and (element := cib.find_id(subject)) is not None:
            yield from _colocation_candidates(element)
        case "fail-count" | "failure":
            name = other.partition(":")[0]
            if failures(cib, name):
                yield Candidate(
                    lines=(f"{SHELL} resource cleanup {name}  # first find out why it failed",), cleaned=name
                )
            for top in dict.fromkeys((name, verdict.services[0] if verdict.services else name)):
                yield crm(f"resource meta {top} set failure-timeout 60s")
                yield crm(
                    f"resource meta {top} set migration-threshold 3", f"resource meta {top} set failure-timeout 60s"
                )
            yield crm("configure property start-failure-is-fatal=false")
        case "asymmetric":
            tops = dict.fromkeys(top_of(cib, name) for name in verdict.services)
            missing = [
                (top, node.name) for top in tops for node in settings.nodes if not _has_location(cib, top, node.name)
            ]
            yield crm(*(f"configure location {top}-on-{node} {top} 0: {node}" for top, node in missing))
        case "standby":
            yield crm(f"node online {cause.node}")
        case "maintenance" if cause.node:
            yield crm(f"node ready {cause.node}")
        case "maintenance":
            yield crm("configure property maintenance-mode=false")
        case "ticket":
            yield crm(f"site ticket grant {other}  # only if no other site has it")
        case "utilization" if cause.node and cause.detail:
            yield crm(*_capacity_commands(cause, cib))
        case "unmanaged":
            yield crm(f"resource manage {other or verdict.services[0]}")
        case "clone-limit" if subject == "clone-max":
            yield crm(f"resource meta {other} set clone-max {len(settings.nodes)}")
        case "blocked":
            yield from _on_fail_candidates(cib, other.partition(":")[0])
        case "quorum":
            yield from _quorum_candidates(settings)


def _colocation_candidates(element: Element) -> Iterator[Candidate]:
    """Make a mandatory anti-colocation optional. Positive colocations are kept, because one resource may need the
    other.
    """
    name, dependent, primary = element.get("id"), element.get("rsc"), element.get("with-rsc")
    if dependent and primary and (element.get("score") or "").startswith("-"):
        roles = [f":{role}" if (role := element.get(key)) else "" for key in ("rsc-role", "with-rsc-role")]
        # A penalty that outweighs an instance's own promotion score would prevent its promotion.
        score = -1 if element.get("rsc-role") in ("Promoted", "Master") else -1000
        yield crm(
            f"configure delete {name}",
            f"configure colocation {name} {score}: {dependent}{roles[0]} {primary}{roles[1]}",
        )


def _has_location(cib: Cib, resource: str, node: str) -> bool:
    constraints = cib.section("constraints")
    locations = constraints.iterchildren("rsc_location") if constraints is not None else ()
    return any(location.get("rsc") == resource and location.get("node") == node for location in locations)


def _capacity_commands(cause: Because, cib: Cib) -> Iterator[str]:
    """Yield commands that add the capacity that `explain` reports as missing, as in "memory: 4096 needed, 2048 left"."""
    nodes = cib.section("nodes")
    capacities = {
        pair.get("name"): pair.get("value") or ""
        for node in (nodes if nodes is not None else ())
        for pair in node.iterfind("utilization/nvpair")
        if node.get("uname") == cause.node
    }
    for name, needed, left in _SHORTAGE.findall(cause.detail or ""):
        if capacities.get(name, "").isdecimal():
            yield f"node utilization {cause.node} set {name} {int(capacities[name]) + int(needed) - int(left)}"


def _on_fail_candidates(cib: Cib, name: str) -> Iterator[Candidate]:
    primitive = cib.find_id(name)
    for operation in primitive.iter("op") if primitive is not None else ():
        policy = "fence" if operation.get("name") == "stop" else "restart"
        if operation.get("on-fail") in {"block", "ignore", "fence", "standby", "stop"} - {policy}:
            yield crm(f"configure set {name}.{operation.get('name')}.{operation.get('interval')}.on-fail {policy}")


def _quorum_candidates(settings: Settings) -> Iterator[Candidate]:
    """Yield changes to the quorum settings and to the network location of arbiters."""
    votes = sum(arbiter.weight for arbiter in settings.arbiters)
    if len(settings.nodes) == 2 and not votes and not settings.quorum.two_node:
        quorum = msgspec.structs.replace(settings.quorum, two_node=True, wait_for_all=True)
        yield Candidate(lines=("quorate set two_node=true",), settings=msgspec.structs.replace(settings, quorum=quorum))
    networked = [arbiter for arbiter in settings.arbiters if hosts_of(arbiter)]
    for moved in [*([arbiter] for arbiter in networked), *([networked] if len(networked) > 1 else [])]:
        arbiters = tuple(_in_another_network(arbiter) if arbiter in moved else arbiter for arbiter in settings.arbiters)
        names = " and ".join(f"{arbiter.name} ({' '.join(hosts_of(arbiter))})" for arbiter in moved)
        line = f"put {names} behind another switch, in a network without heartbeats"
        yield Candidate(lines=(line,), settings=msgspec.structs.replace(settings, arbiters=arbiters))


def _link_candidates(settings: Settings) -> Iterator[Candidate]:
    """Propose a second heartbeat link through another switch."""
    links = [link for link in settings.links if not isinstance(link, SerialLink)]
    if not links:
        return
    networks = {network_of(next(iter(link.addresses.values()))) for link in links}
    addresses = {node.name: f"{ANOTHER_NETWORK}.{number}" for number, node in enumerate(settings.nodes, start=1)}
    if len(networks) == 1 and len(links) > 1:
        moved = UdpLink(name=links[-1].name, port=5405, addresses=addresses, number=links[-1].number)
        kept = tuple(moved if link.name == moved.name else link for link in settings.links)
        line = f"put the link {moved.name} on another switch, in a network of its own"
        yield Candidate(lines=(line,), settings=msgspec.structs.replace(settings, links=kept))
    elif len(settings.links) == 1:
        name = "net1" if links[0].name != "net1" else "net2"
        new_links = (
            *settings.links,
            UdpLink(name=name, port=5405, addresses=addresses, number=max(link.number for link in links) + 1),
        )
        placeholders = " ".join(f"{node.name}=ADDRESS" for node in settings.nodes)
        yield Candidate(
            lines=(f"quorate link add {name} {placeholders}",),
            settings=msgspec.structs.replace(settings, links=new_links),
        )


def _in_another_network(arbiter: Arbiter) -> Arbiter:
    """Return a copy of the arbiter whose hosts are moved to an unused network."""
    name = "addresses" if arbiter.kind == "reference" else "url"
    text = arbiter.options[name]
    for number, host in enumerate(hosts_of(arbiter), start=1):
        text = text.replace(host, f"{ANOTHER_NETWORK}.{number}")
    return msgspec.structs.replace(arbiter, options={**arbiter.options, name: text})


def _timeout_candidates(inputs: Inputs, proof: Proof) -> Iterator[Candidate]:
    """Yield longer timeouts for operations that take longer than their timeout."""
    for late in proof.late:
        timeout = f"{-(-late.needs_ms * 3 // 2000)}s"
        operation = inputs.cib.find_id(late.resource)
        is_configured = operation is not None and any(op.get("name") == late.operation for op in operation.iter("op"))
        command = f"configure set {late.resource}.{late.operation}.timeout {timeout}"
        yield crm(command if is_configured else f"configure op_defaults timeout={timeout}")


def _monitor_candidates(name: str, cib: Cib, proof: Proof) -> Iterator[Candidate]:
    """Add a monitor to each service that has none, or shorten a long monitor interval."""
    if not proof.monitors.get(name):
        yield crm(*(_new_monitor(service, cib, proof) for service in proof.services if not proof.monitors.get(service)))
    elif proof.monitors[name] >= LONG_MONITOR_MS and len(_monitors(cib, name)) == 1:
        yield crm(f"configure set {name}.monitor.interval 20s")


def _monitors(cib: Cib, name: str) -> list[Element]:
    primitive = cib.find_id(name)
    return [
        operation
        for operation in (primitive.iter("op") if primitive is not None else ())
        if operation.get("name") == "monitor"
    ]


def _new_monitor(name: str, cib: Cib, proof: Proof) -> str:
    used_intervals = {parse_interval_ms(operation.get("interval"), 0) for operation in _monitors(cib, name)}
    seconds = next(number for number in range(10, 100) if number * 1000 not in used_intervals)
    return f"configure monitor {name}{':Promoted' if name in proof.promoted else ''} {seconds}s:30s"


def _interleave_candidates(cib: Cib) -> Iterator[Candidate]:
    """Enable `interleave`, without which a clone waits for another clone's instances on all nodes."""
    resources = cib.section("resources")
    for clone in resources.iter("clone", "master") if resources is not None else ():
        if meta(cib, clone, "interleave") != "true":
            yield crm(f"resource meta {clone.get('id')} set interleave true")
