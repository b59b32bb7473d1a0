"""The findings of `quorate doctor` about which partition continues when the nodes lose contact.

They cover quorum, no-quorum-policy, arbiters (external tie-breakers), quorate's two-node store, and single points of
failure in the network. The store holds keys and values for applications such as Patroni. A
`SplitBrainProtection` summarizes the configured fencing and quorum settings.
"""

from __future__ import annotations

import ipaddress
import itertools
from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

from quorate.model.arbiters import Arbiter, Nature
from quorate.model.cib import Cib
from quorate.model.fencing.advice import ways_to_fence
from quorate.model.fencing.agents import WATCHDOG_AGENT
from quorate.model.fencing.devices import UNKNOWN_AGENT, FenceDevice
from quorate.model.fencing.outcomes import FenceOutcome, combine_outcomes, device_outcome, step_action
from quorate.model.sentences import Sentence, say
from quorate.model.settings import Advice, NetworkLink, SerialLink, Settings
from quorate.model.state.fencings import WATCHDOG_DEVICE

from .facts import DoctorFacts, NetworkInterface, SplitBrainProtection
from .findings import Finding, Severity, as_sentence
from .settings_remedies import SET_TWO_NODE_COMMAND, lock_arbiter_lines, remedy_for_advice

_SEVERITIES = {"even-votes": Severity.ADVICE, "one-node": Severity.ADVICE}
SET_POLICY_STOP_COMMAND = "crm configure property no-quorum-policy=stop"


def findings(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    for advice in facts.settings.advice():
        if not (advice.code == "no-majority-of-two" and protection.no_quorum_policy in ("ignore", "freeze")):
            yield _settings_finding(advice, facts)
    if len(facts.settings.nodes) < 2 or not facts.is_cib_readable:
        return
    yield from _check_policy(facts, protection)
    yield from _check_arbiters(facts, protection)


def _settings_finding(advice: Advice, facts: DoctorFacts) -> Finding:
    """Return the finding for a setting that quorate.toml allows but that is unwise."""
    remedy, lines = remedy_for_advice(facts, advice)
    return Finding(
        code=advice.code,
        severity=_SEVERITIES.get(advice.code, Severity.WARNING),
        problem=as_sentence(advice.problem),
        location=facts.settings.source,
        remedy=remedy,
        remedy_lines=lines,
    )


def _check_policy(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    is_two_node, location = len(facts.settings.nodes) == 2, "configuration (CIB)"
    is_quorate = facts.running_cluster is None or facts.running_cluster.status.quorate
    if (
        protection.has_voting_arbiter
        and protection.no_quorum_policy in ("ignore", "freeze")
        and not protection.can_fence
    ):
        yield Finding(
            code="policy-overrides-arbiter",
            severity=Severity.UNSAFE,
            problem=say("doctor.policy-overrides-arbiter", policy=protection.no_quorum_policy),
            location=location,
            remedy=say("doctor.stop-side" if is_quorate else "doctor.stop-part-later"),
            remedy_lines=(SET_POLICY_STOP_COMMAND,) if is_quorate else (),
        )
    if protection.no_quorum_policy != "ignore" or protection.has_voting_arbiter:
        return
    if is_two_node and facts.settings.quorum.two_node:
        return  # either node may continue alone anyway, so fencing decides and not the policy
    if not protection.can_fence:
        severity, description = Severity.UNSAFE, say("doctor.policy-ignore-unfenced")
    elif is_two_node:
        severity, description = Severity.ADVICE, say("doctor.policy-ignore-two")
    else:
        severity, description = Severity.WARNING, say("doctor.policy-ignore-many")
    lines: tuple[str, ...] = (SET_POLICY_STOP_COMMAND,)
    remedy = say("doctor.stop-part")
    if is_two_node and facts.running_cluster is not None:
        remedy, lines = say("remedies.two-node-then-policy"), (SET_TWO_NODE_COMMAND, SET_POLICY_STOP_COMMAND)
    elif is_two_node:
        remedy = say("doctor.write-two-node")
        lines = ("[quorum]", "two_node = true", SET_POLICY_STOP_COMMAND)
    if not is_quorate:
        remedy, lines = say("doctor.stop-part-later"), ()
    yield Finding(
        code="policy-ignore",
        severity=severity,
        problem=description,
        location=location,
        remedy=remedy,
        remedy_lines=lines,
    )


def _check_arbiters(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    """Yield a finding if all arbiters can only veto or postpone. Such arbiters cannot decide between two partitions."""
    non_voting_arbiters = [arbiter for arbiter in facts.settings.arbiters if arbiter.nature is not Nature.VOTE]
    if (
        protection.has_voting_arbiter
        or not non_voting_arbiters
        or not protection.both_may_continue
        or protection.can_fence
    ):
        return
    veto_names = [arbiter.name for arbiter in non_voting_arbiters if arbiter.nature is Nature.VETO]
    names = tuple(veto_names or [arbiter.name for arbiter in non_voting_arbiters])
    yield Finding(
        code="no-deciding-arbiter",
        severity=Severity.UNSAFE,
        problem=say("doctor.arbiter-objects-only" if veto_names else "doctor.arbiter-delays-only", names=names),
        location="quorate.toml",
        remedy=say("doctor.add-defence"),
        remedy_lines=lock_arbiter_lines(facts),
    )


# The two-node store continues without a lost node only when that node is off (`model/fencing/outcomes`).

NO_POWER_CODE, NO_WAIT_CODE = "store-no-power", "store-no-wait"
STORE_CODES = (
    NO_POWER_CODE,
    NO_WAIT_CODE,
    "store-impatient",
    "claim-still-held",
    "store-trouble",
)  # the last three come from the nodes' own reports (`tools/doctor/machine`)


def store_findings(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    if not facts.settings.store.nodes or facts.cib is None:
        return
    if facts.settings.quorum.two_node and not facts.settings.quorum.wait_for_all:
        # a network split would make the store unavailable
        description, remedy = say("store.closed-by-a-cut"), say("store.set-wait-for-all")
        yield Finding(
            code=NO_WAIT_CODE, severity=Severity.WARNING, problem=description, location="[store]", remedy=remedy
        )
    for problem, remedy in _find_power_problems(facts, facts.cib, protection):
        yield Finding(code=NO_POWER_CODE, severity=Severity.WARNING, problem=problem, location="[store]", remedy=remedy)


def _find_power_problems(
    facts: DoctorFacts, cib: Cib, protection: SplitBrainProtection
) -> Iterator[tuple[Sentence, Sentence]]:
    """Yield a problem and its remedy for each way in which a lost node of the store may never be known to be off."""
    has_watchdogs = protection.watchdog_wait_ms > 0
    devices = [device for device in protection.devices if has_watchdogs or device.agent != WATCHDOG_AGENT]
    members = {node.name for node in facts.settings.nodes}
    ways_by_node = {
        node: ways_to_fence(cib, node, devices, has_watchdogs=has_watchdogs) if protection.is_fencing_enabled else []
        for node in facts.settings.store.nodes
        if node in members
    }
    if not any(_may_prove_off(way, facts) for ways in ways_by_node.values() for way in ways):
        yield say("store.stops-with-a-node"), say("store.add-power-device")
        return
    for node, ways in ways_by_node.items():
        if not any(_may_prove_off(way, facts) for way in ways):
            yield say("doctor.store-node-never-off", node=node), say("store.add-power-device")
        elif (weak_way := next((way for way in ways if not _may_prove_off(way, facts)), None)) is not None:
            names = tuple(device.id for device in weak_way) or (WATCHDOG_DEVICE,)
            yield say("doctor.store-level-not-off", node=node, devices=names), say("doctor.add-power-to-level")


def _may_prove_off(way: Sequence[FenceDevice], facts: DoctorFacts) -> bool:
    """Return whether this level leaves a node off, or has a witness. `quorate-witness check` judges the witness."""
    outcomes: list[FenceOutcome] = []
    for device in way:
        capabilities = facts.fence_agents.get(device.agent, UNKNOWN_AGENT)
        step = step_action(device, facts.options.stonith_action, len(way), capabilities)
        outcomes.append(device_outcome(device, step, capabilities))
    return combine_outcomes(outcomes) in (FenceOutcome.OFF, FenceOutcome.UNKNOWN)


# Findings about paths that heartbeats and arbiters share: two paths through one switch are really one. The doctor
# cannot know which switch a cable goes to. It knows the networks of the addresses and, on this machine, the interfaces
# and their NICs. If this machine does not have an address, its network is assumed to be a /24 (IPv6: /64).

_ASSUMED_PREFIX_LENGTH = {4: 24, 6: 64}


def shared_path_findings(facts: DoctorFacts) -> Iterator[Finding]:
    if len(facts.settings.nodes) < 2:
        return
    links = [link for link in facts.settings.my_links if not isinstance(link, SerialLink)]
    yield from _check_link_pairs(facts, links)
    yield from _check_arbiter_paths(facts, links)


def _interface_on(facts: DoctorFacts, link: NetworkLink) -> NetworkInterface:
    """Return the network interface of this node's address on a link."""
    address = link.addresses[facts.settings.node]
    return facts.machine.interfaces.get(address) or NetworkInterface(
        interface="", network=_guess_network(address), underlying_nic=""
    )


def _guess_network(address: str) -> str:
    prefix = _ASSUMED_PREFIX_LENGTH[ipaddress.ip_address(address).version]
    return str(ipaddress.ip_network(f"{address}/{prefix}", strict=False))


def _check_link_pairs(facts: DoctorFacts, links: list[NetworkLink]) -> Iterator[Finding]:
    """Yield a finding for each pair of links that a single fault would take down.

    A serial line is an independent path.
    """
    for first, second in itertools.combinations(links, 2):
        first_interface, second_interface = _interface_on(facts, first), _interface_on(facts, second)
        if first_interface.network == second_interface.network:
            reason = say("doctor.same-network", network=first_interface.network)
        elif first_interface.underlying_nic and first_interface.underlying_nic == second_interface.underlying_nic:
            reason = say("doctor.same-card", card=first_interface.underlying_nic)
        else:
            continue
        yield Finding(
            code="shared-path",
            severity=Severity.WARNING,
            problem=say("doctor.shared-path", one=first.name, other=second.name, why=reason),
            location=facts.settings.source,
            remedy=say("doctor.part-links", other=second.name),
        )


def _check_arbiter_paths(facts: DoctorFacts, links: list[NetworkLink]) -> Iterator[Finding]:
    for arbiter in facts.settings.arbiters:
        hosts = addresses_of(arbiter)
        yield from _check_arbiter_on_node(facts.settings, arbiter, hosts)
        if len(links) != len(facts.settings.my_links) or not links or arbiter.nature is Nature.POSTPONE:
            continue  # a serial line survives any switch failure
        networks = {_interface_on(facts, link).network for link in links}
        if hosts and len(networks) == 1 and all(_is_in_network(host, next(iter(networks))) for host in hosts):
            yield Finding(
                code="arbiter-shares-path",
                severity=Severity.WARNING,
                problem=say("doctor.arbiter-shares-path", arbiter=arbiter.name, hosts=hosts),
                location=facts.settings.source,
                remedy=say("doctor.part-arbiter"),
            )


def addresses_of(arbiter: Arbiter) -> tuple[str, ...]:
    """Return the IP addresses, and `localhost`, at which the arbiter is contacted. Host names are not resolved."""
    if arbiter.kind == "reference":
        hosts = arbiter.option("addresses").split()
    else:
        try:
            hosts = [urlsplit(arbiter.option("url")).hostname or ""]
        except ValueError:
            hosts = []
    return tuple(host for host in hosts if host == "localhost" or _parse_ip(host) is not None)


def _parse_ip(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(host)
    except ValueError:
        return None


def _is_in_network(host: str, network: str) -> bool:
    address = _parse_ip(host)
    return address is not None and address in ipaddress.ip_network(network)


def _check_arbiter_on_node(settings: Settings, arbiter: Arbiter, hosts: tuple[str, ...]) -> Iterator[Finding]:
    """Yield a finding for each address of the arbiter that belongs to a cluster node."""
    node_by_address: dict[str, str] = {
        address: node
        for link in settings.links
        if not isinstance(link, SerialLink)
        for node, address in link.addresses.items()
    }
    # In a trial cluster on one machine, a local arbiter is expected.
    is_single_machine_cluster = any(
        ipaddress.ip_address(owned_address).is_loopback for owned_address in node_by_address
    )
    for host in hosts:
        address = _parse_ip(host)
        if host == "localhost" or (address is not None and address.is_loopback):
            if is_single_machine_cluster:
                continue
            description = say("doctor.arbiter-on-each-node", host=host, arbiter=arbiter.name)
            severity = Severity.UNSAFE if arbiter.nature is Nature.VOTE else Severity.WARNING
        elif str(address) in node_by_address:
            description = say(
                "doctor.arbiter-is-node", arbiter=arbiter.name, host=host, node=node_by_address[str(address)]
            )
            severity = Severity.WARNING
        else:
            continue
        yield Finding(
            code="arbiter-is-node",
            severity=severity,
            problem=description,
            location=settings.source,
            remedy=say("doctor.use-gateway" if arbiter.kind == "reference" else "doctor.use-third-machine"),
        )
