"""Candidate remedies for a fault that ends badly in `quorate prove`. The most likely come first, each as lines that an
administrator would type.

A candidate is only a guess. `remedies` simulates it to find out whether it helps. The simulation does not know what one
service needs from another, or that a machine has two power supplies. So no candidate may let a service run without its
data, or fence a node with one device where two are configured.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core.doctor.bonds import bonds_to_devices
from quorate.core.doctor.fencing import device_commands, switches_one
from quorate.core.doctor.services import top_of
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
from quorate.tools.explain.trials import BY_FENCING, can_be_typed

from .configured import machine_of, machines, meta
from .inputs import Inputs
from .places import hosts_of, network_of
from .proof import Proof
from .shifted_status import failures
from .verdicts import Verdict, Word

FENCING_MS = 30_000  # a generous estimate of how long a fence device may need
LONG_MONITOR_MS = 60_000
_TIMEOUTS = ("pcmk_reboot_timeout", "pcmk_off_timeout")
_SHORTAGE = lazy_pattern(r"(?<![^:, ])([^:, ]++): (\d+) needed, (-?\d+) left")
_MOVES = ("cli-prefer-", "cli-ban-")
SHELL, OWN = "crm", "quorate"
# their poison pills need the sbd daemon, which does not run alongside quorate
LETTERS = ("external/sbd", "fence_sbd")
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


def is_harmless(candidate: Candidate) -> bool:
    """Return whether all of the candidate's commands can safely be typed as they are."""
    return can_be_typed(*(line for line in candidate.lines if line.partition(" ")[0] in (SHELL, OWN)))


def command_of(line: str) -> str:
    """Return the arguments of a `crm` command line, or "" for any other line."""
    program, _, command = line.partition(" ")
    return command if program == SHELL else ""


def crm(*commands: str) -> Candidate:
    return Candidate(lines=tuple(f"{SHELL} {command}" for command in commands))


def against(each: Verdict, inputs: Inputs, proof: Proof) -> Iterator[Candidate]:
    """Yield the candidates that may help against a verdict, the most likely first."""
    cib, settings = inputs.cib, inputs.settings
    if each.word is Word.ALL_DOWN and len(settings.nodes) > 2:
        yield from _permissions(each, cib)
    if each.word is Word.ALL_DOWN and each.worst.was_dark:
        yield from _race(cib)
    if each.service and each.word <= Word.STAYS_DOWN:
        yield from _monitor(each.service, cib, proof)
    if each.service in proof.demotes and each.word is Word.STAYS_DOWN:
        yield from _on_fail(cib, each.service)
    is_owed = each.worst.awaited or each.worst.unfenced or each.worst.astray
    if is_owed:
        yield from (Candidate(lines=(found.remedy,), mended=found.devices) for found in inputs.powerless)
    if (
        each.word is Word.UNSAFE
        or is_owed
        or any(cause.kind in ("fencing", "undefended", "blocked") for cause in each.because)
    ):
        yield from _fencing(each, cib, settings)
    if (each.word is Word.UNSAFE or is_owed) and (watchdog := watchdog_candidate(inputs)) is not None:
        yield watchdog
    if each.word in (Word.UNSAFE, Word.ALL_DOWN, Word.AT_RISK):
        yield from _permissions(each, cib)
    bonds = [
        bond.by
        for bond in bonds_to_devices(cib)
        if (found := cib.find_id(bond.by)) is not None and found.tag != "group"
    ]
    if each.word is Word.STAYS_DOWN and bonds:
        yield crm(*(f"configure delete {name}" for name in bonds))
    for cause in each.because:
        yield from _cause(cause, each, cib, settings)
    if each.word is Word.ALL_DOWN:
        yield from _quorum(settings)
        yield from _links(settings)
    if each.worst.fenced or each.worst.because:
        yield from _timeouts(inputs, proof)
    if each.worst.fenced and each.service:
        yield from _on_fail(cib, each.service)
    yield from _clones(cib)
    if max(each.worst.times.values(), default=0) > 1:
        yield crm("configure rsc_defaults resource-stickiness=1000")
        tops = dict.fromkeys(top_of(cib, name) for name in each.services)
        yield crm(*(f"resource meta {top} set resource-stickiness 1000" for top in tops))


def _race(cib: Cib) -> Iterator[Candidate]:
    """Yield fencing delays for two nodes that fence each other.

    One must be later than the other by more than a device needs. A device's own delay overrides the cluster's, so it is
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


def _fencing(each: Verdict, cib: Cib, settings: Settings) -> Iterator[Candidate]:
    devices, names = read_devices(cib), tuple(node.name for node in settings.nodes)
    options = options_at(cib, 0)
    enable = () if options.stonith_enabled else (f"configure property {option_name(cib, 'stonith-enabled')}=true",)
    are_idle = all(lack_of_agent(device.agent) is not None for device in devices)
    if enable and not are_idle:
        yield crm(*enable)
    if options.stonith_timeout_ms < FENCING_MS:
        yield crm(f"configure property {option_name(cib, 'stonith-timeout')}=60s")
    hasty = [(device.id, name) for device in devices for name in _TIMEOUTS if name in device.options]
    if hasty:
        yield crm(*(f"resource param {device} delete {name}" for device, name in hasty))
    yield from _over_disk(devices, settings, enable)
    if are_idle and (enable or not devices):
        yield crm(*(command for line in device_commands(settings) if (command := command_of(line))), *enable)
    yield from _own_machines(devices, names)
    for lost in each.worst.awaited or tuple(each.worst.unfenced) or names:
        yield from _ways(lost, cib, devices, settings)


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


def _own_machines(devices: tuple[Device, ...], names: tuple[str, ...]) -> Iterator[Candidate]:
    """Restrict each fence device that controls a single machine to that machine."""
    single = machines(devices, names)
    wrong = [
        device
        for device in devices
        if device.id in single
        and [name for name in names if name in device.hosts or not device.hosts] != [single[device.id]]
    ]
    if not wrong:
        return
    lines = []
    for device in wrong:
        if "pcmk_host_map" in device.options:
            lines.append(f"resource param {device.id} delete pcmk_host_map")
        lines.append(f"resource param {device.id} set pcmk_host_list {single[device.id]}")
    if all(machine_of(device, names) for device in wrong):
        yield crm(*lines)
    else:
        told = tuple(f"resource param {device.id} set pcmk_host_list NODE" for device in wrong)
        told = (*(f"{SHELL} {line}" for line in told), "# NODE: the one whose power the device switches")
        yield Candidate(lines=told, played=tuple(lines))


def _over_disk(devices: tuple[Device, ...], settings: Settings, enable: tuple[str, ...]) -> Iterator[Candidate]:
    """If the cluster has an SBD disk, propose using it as a quorum disk, whose poison pills quorate does read."""
    if not any(device.agent in LETTERS for device in devices) or any(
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


def _ways(lost: str, cib: Cib, devices: tuple[Device, ...], settings: Settings) -> Iterator[Candidate]:
    """Yield ways to fence a node that no device can fence yet."""
    for device in devices:
        if lost in device.hosts or not device.hosts:
            for constraint in _bans(cib, device.id):
                if constraint.get("node") != lost:
                    yield crm(f"configure delete {constraint.get('id')}")
    if not any(each.node == lost for each in unfenceable_nodes(cib, 0, has_watchdogs=False)):
        return
    if topology(cib, lost, {}) and not _needs_two(cib):
        yield crm("configure delete fencing_topology")
    for device in devices:
        if switches_one(device) or lost in device.hosts:
            continue
        if mapped := device.options.get("pcmk_host_map"):
            yield crm(f"resource param {device.id} set pcmk_host_map '{mapped.rstrip(';')};{lost}:PORT'")
        if listed := device.options.get("pcmk_host_list"):
            yield crm(f"resource param {device.id} set pcmk_host_list '{listed} {lost}'")
    own = [line for line in device_commands(settings) if f"pcmk_host_list={lost} " in line]
    taken = any(device.id == f"fence-{lost}" for device in devices)
    if own:
        name = f"fence-{lost}-2" if taken else f"fence-{lost}"
        yield crm(*(command_of(line).replace(f"fence-{lost}", name, 1) for line in own))


def _needs_two(cib: Cib) -> bool:
    """Return whether a fencing level has several devices, as for a machine with two power supplies."""
    return any("," in (level.get("devices") or "") for level in cib.configuration.iter("fencing-level"))


def _bans(cib: Cib, resource: str) -> list[Element]:
    constraints = cib.section("constraints")
    return [
        each
        for each in (constraints.iterchildren("rsc_location") if constraints is not None else ())
        if each.get("rsc") == resource and (each.get("score") or "").upper() == "-INFINITY"
    ]


def _permissions(each: Verdict, cib: Cib) -> Iterator[Candidate]:
    """Yield changes that restore the default `requires` and `no-quorum-policy`."""
    for name in each.services:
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


def _cause(cause: Because, each: Verdict, cib: Cib, settings: Settings) -> Iterator[Candidate]:
    subject, other = cause.subject or "", cause.resource or ""
    match cause.kind:
        case "location" if (element := cib.find_id(subject)) is not None and not subject.startswith(BY_FENCING):
            resource = element.get("rsc") or ""
            is_move = subject.startswith(_MOVES) and resource
            yield crm(
                f"resource clear {resource}" if is_move else f"configure delete {subject}  # ask first why it was set"
            )
        case "colocation" if cause.detail != "implied" and (element := cib.find_id(subject)) is not None:
            yield from _colocation(element)
        case "fail-count" | "failure":
            name = other.partition(":")[0]
            if failures(cib, name):
                yield Candidate(
                    lines=(f"{SHELL} resource cleanup {name}  # first find out why it failed",), cleaned=name
                )
            for top in dict.fromkeys((name, each.services[0] if each.services else name)):
                yield crm(f"resource meta {top} set failure-timeout 60s")
                yield crm(
                    f"resource meta {top} set migration-threshold 3", f"resource meta {top} set failure-timeout 60s"
                )
            yield crm("configure property start-failure-is-fatal=false")
        case "asymmetric":
            tops = dict.fromkeys(top_of(cib, name) for name in each.services)
            places = [
                (top, node.name) for top in tops for node in settings.nodes if not _has_place(cib, top, node.name)
            ]
            yield crm(*(f"configure location {top}-on-{node} {top} 0: {node}" for top, node in places))
        case "standby":
            yield crm(f"node online {cause.node}")
        case "maintenance" if cause.node:
            yield crm(f"node ready {cause.node}")
        case "maintenance":
            yield crm("configure property maintenance-mode=false")
        case "ticket":
            yield crm(f"site ticket grant {other}  # only if no other site has it")
        case "utilization" if cause.node and cause.detail:
            yield crm(*_room(cause, cib))
        case "unmanaged":
            yield crm(f"resource manage {other or each.services[0]}")
        case "clone-limit" if subject == "clone-max":
            yield crm(f"resource meta {other} set clone-max {len(settings.nodes)}")
        case "blocked":
            yield from _on_fail(cib, other.partition(":")[0])
        case "quorum":
            yield from _quorum(settings)


def _colocation(element: Element) -> Iterator[Candidate]:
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


def _has_place(cib: Cib, resource: str, node: str) -> bool:
    constraints = cib.section("constraints")
    found = constraints.iterchildren("rsc_location") if constraints is not None else ()
    return any(each.get("rsc") == resource and each.get("node") == node for each in found)


def _room(cause: Because, cib: Cib) -> Iterator[str]:
    """Yield commands that add the capacity that `explain` reports as missing, as in "memory: 4096 needed, 2048 left"."""
    nodes = cib.section("nodes")
    has = {
        pair.get("name"): pair.get("value") or ""
        for node in (nodes if nodes is not None else ())
        for pair in node.iterfind("utilization/nvpair")
        if node.get("uname") == cause.node
    }
    for name, needed, left in _SHORTAGE.findall(cause.detail or ""):
        if has.get(name, "").isdecimal():
            yield f"node utilization {cause.node} set {name} {int(has[name]) + int(needed) - int(left)}"


def _on_fail(cib: Cib, name: str) -> Iterator[Candidate]:
    primitive = cib.find_id(name)
    for operation in primitive.iter("op") if primitive is not None else ():
        wish = "fence" if operation.get("name") == "stop" else "restart"
        if operation.get("on-fail") in {"block", "ignore", "fence", "standby", "stop"} - {wish}:
            yield crm(f"configure set {name}.{operation.get('name')}.{operation.get('interval')}.on-fail {wish}")


def _quorum(settings: Settings) -> Iterator[Candidate]:
    """Yield changes to the quorum settings and to the network location of arbiters."""
    votes = sum(arbiter.weight for arbiter in settings.arbiters)
    if len(settings.nodes) == 2 and not votes and not settings.quorum.two_node:
        quorum = msgspec.structs.replace(settings.quorum, two_node=True, wait_for_all=True)
        yield Candidate(lines=("quorate set two_node=true",), settings=msgspec.structs.replace(settings, quorum=quorum))
    reached = [arbiter for arbiter in settings.arbiters if hosts_of(arbiter)]
    for moved in [*([each] for each in reached), *([reached] if len(reached) > 1 else [])]:
        arbiters = tuple(_elsewhere(each) if each in moved else each for each in settings.arbiters)
        told = " and ".join(f"{each.name} ({' '.join(hosts_of(each))})" for each in moved)
        line = f"put {told} behind another switch, in a network without heartbeats"
        yield Candidate(lines=(line,), settings=msgspec.structs.replace(settings, arbiters=arbiters))


def _links(settings: Settings) -> Iterator[Candidate]:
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
        more = (
            *settings.links,
            UdpLink(name=name, port=5405, addresses=addresses, number=max(link.number for link in links) + 1),
        )
        told = " ".join(f"{node.name}=ADDRESS" for node in settings.nodes)
        yield Candidate(
            lines=(f"quorate link add {name} {told}",), settings=msgspec.structs.replace(settings, links=more)
        )


def _elsewhere(arbiter: Arbiter) -> Arbiter:
    name = "addresses" if arbiter.kind == "reference" else "url"
    text = arbiter.options[name]
    for number, host in enumerate(hosts_of(arbiter), start=1):
        text = text.replace(host, f"{ANOTHER_NETWORK}.{number}")
    return msgspec.structs.replace(arbiter, options={**arbiter.options, name: text})


def _timeouts(inputs: Inputs, proof: Proof) -> Iterator[Candidate]:
    """Yield longer timeouts for operations that take longer than their timeout."""
    for late in proof.late:
        wanted = f"{-(-late.needs_ms * 3 // 2000)}s"
        operation = inputs.cib.find_id(late.resource)
        known = operation is not None and any(op.get("name") == late.operation for op in operation.iter("op"))
        own = f"configure set {late.resource}.{late.operation}.timeout {wanted}"
        yield crm(own if known else f"configure op_defaults timeout={wanted}")


def _monitor(name: str, cib: Cib, proof: Proof) -> Iterator[Candidate]:
    """Add a monitor to each service that has none, or shorten a long monitor interval."""
    if not proof.monitors.get(name):
        yield crm(*(_new_monitor(each, cib, proof) for each in proof.services if not proof.monitors.get(each)))
    elif proof.monitors[name] >= LONG_MONITOR_MS and len(_monitors(cib, name)) == 1:
        yield crm(f"configure set {name}.monitor.interval 20s")


def _monitors(cib: Cib, name: str) -> list[Element]:
    primitive = cib.find_id(name)
    return [each for each in (primitive.iter("op") if primitive is not None else ()) if each.get("name") == "monitor"]


def _new_monitor(name: str, cib: Cib, proof: Proof) -> str:
    taken = {parse_interval_ms(each.get("interval"), 0) for each in _monitors(cib, name)}
    seconds = next(number for number in range(10, 100) if number * 1000 not in taken)
    return f"configure monitor {name}{':Promoted' if name in proof.promoted else ''} {seconds}s:30s"


def _clones(cib: Cib) -> Iterator[Candidate]:
    """Enable `interleave`, without which a clone waits for another clone's instances on all nodes."""
    resources = cib.section("resources")
    for clone in resources.iter("clone", "master") if resources is not None else ():
        if meta(cib, clone, "interleave") != "true":
            yield crm(f"resource meta {clone.get('id')} set interleave true")
