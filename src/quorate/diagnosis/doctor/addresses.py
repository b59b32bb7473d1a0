"""The findings of `quorate doctor` about virtual IPs: whether they follow the carrier, and whether a probe can find
their holder on this network.

A probe is an ARP or NDP request that a node sends before it starts a harmless address without proof that the old holder
is off. What cannot be reached now is reported by the health summary (`address_states`).
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster import Cluster
from quorate.core.scheduler.cluster.queries import parameters
from quorate.model.addresses.reports import combined_verdict
from quorate.model.cib import Cib
from quorate.model.sentences import LocalizedText, say
from quorate.model.values import is_true

from .address_states import AddressState, address_states
from .facts import DoctorFacts
from .findings import Finding, Severity, location_in_configuration
from .primitives import agent_spec_of, all_primitives, parameters_of

CODES = ("address-stays", "probe-undecided", "probe-untested", "probe-missing")
_ADDRESS_TYPES = ("address", "IPaddr", "IPaddr2")
# The agents that watch the network: the default name of their node attribute.
_ATTRIBUTE_BY_MONITOR = {"NetworkPort": "port-{}", "ethmonitor": "ethmonitor-{}", "ping": "pingd", "pingd": "pingd"}


def findings(facts: DoctorFacts) -> Iterator[Finding]:
    cib = facts.cib
    if cib is None or len(facts.settings.nodes) < 2:
        return
    if all(agent_spec_of(cib, primitive)[2] not in _ADDRESS_TYPES for primitive in all_primitives(cib)):
        return
    cluster = unpack(cib.root, facts.now)
    is_running = facts.running_cluster is not None and not facts.is_planned
    may_miss_dead_nic = len(facts.settings.links) > 1 and not _has_network_rule(cib)
    for address in address_states(cluster):
        if address.is_stock and address.rsc.skips_fencing:
            yield _note("probe-missing", address, say("harmless.stock-no-probe", name=address.rsc.id, ip=address.ip))
        elif address.agent_change and may_miss_dead_nic and not address.is_unreachable:
            yield _carrier_advice(address)
        if address.is_stock or not address.rsc.is_harmless or not is_running or not address.holders:
            continue
        yield from _probe_findings(cluster, address)


def _has_network_rule(cib: Cib) -> bool:
    """Return whether a location constraint uses the attribute of a resource that watches the network."""
    attributes = set()
    for primitive in all_primitives(cib):
        if (default_name := _ATTRIBUTE_BY_MONITOR.get(agent_spec_of(cib, primitive)[2])) is not None:
            values = parameters_of(cib, primitive)
            attributes.add(values.get("name") or default_name.format(values.get("interface", "")))
    conditions = cib.root.iterfind("configuration/constraints/rsc_location//*")
    return any(
        (condition.get("attribute") or condition.get("score-attribute")) in attributes for condition in conditions
    )


def _carrier_advice(address: AddressState) -> Finding:
    return Finding(
        code="address-stays",
        severity=Severity.ADVICE,
        is_intended=True,
        is_suggestion=True,
        problem=say("harmless.stock-stays", name=address.rsc.id, ip=address.ip),
        location=location_in_configuration(address.rsc.id),
        remedy=say("harmless.change-agent"),
        remedy_lines=(address.agent_change,),
    )


def _note(code: str, address: AddressState, problem: LocalizedText) -> Finding:
    """Return a finding about an address that is configured without a probe."""
    if not address.is_stock:
        remedy = say("harmless.allow-probe")
    else:
        remedy = say("harmless.change-agent") if address.agent_change else say("harmless.keep-stock")
    return Finding(
        code=code,
        severity=Severity.ADVICE,
        is_intended=True,
        problem=problem,
        location=location_in_configuration(address.rsc.id),
        remedy=remedy,
        remedy_lines=(address.agent_change,) if address.agent_change else (),
    )


def _probe_findings(cluster: Cluster, address: AddressState) -> Iterator[Finding]:
    name, ip = address.rsc.id, address.ip
    if not is_true(parameters(address.rsc, address.rsc.running_on[0]).get("probe"), True):
        yield _note("probe-missing", address, say("harmless.probe-off", name=name, ip=ip))
        return
    lines: tuple[str, ...] = ()
    match combined_verdict(address.probes.values()):
        case "works":
            return
        case "untested":
            yield Finding(
                code="probe-untested",
                severity=Severity.ADVICE,
                is_transient=True,
                problem=say("harmless.probe-untested", name=name, ip=ip),
                location=location_in_configuration(name),
                remedy=say("harmless.await-test"),
            )
            return
        case "blind" if address.disconnected_nodes:
            return  # The health summary names the port that is dead.
        case "blind":
            cause, remedy = say("harmless.blind"), say("harmless.open-ports")
        case "proxied":
            cause, remedy = say("harmless.proxied"), say("harmless.stop-proxy", holder=address.holders[0])
            service = address.rsc.top.id
            lines = (
                f"crm --wait resource ban {service} {address.holders[0]}",
                f"crm --wait resource move {service} {address.holders[0]}",
                f"crm resource clear {service}",
            )
        case "unavailable":
            cause, remedy = say("harmless.unavailable"), say("harmless.add-link")
            lines = (f"crm resource param {name} set probe false",)
    yield Finding(
        code="probe-undecided",
        severity=Severity.WARNING,
        problem=say("harmless.undecided", name=name, ip=ip, why=cause),
        location=location_in_configuration(name),
        remedy=remedy,
        remedy_lines=lines,
    )
