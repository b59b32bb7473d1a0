"""Readiness checks that need their own rule: units, packages, user IDs, ports, certificates and the
output of test commands.

A readiness check finds out whether a node could start a service. Each node reports facts, and each `ReadinessFact` has
a kind, the name of the thing that it describes, and a value ("" if the thing is absent).

Each check takes the facts about one service on one node and on the reference node, where the service is known to work.
It yields a severity and a localized message for each problem.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from datetime import UTC, datetime

from quorate.model.comparison import BLANK
from quorate.model.dates.time import clamp_to_calendar
from quorate.model.sentences import LocalizedText, say
from quorate.model.values import parse_digits

from .compared_service import ComparedService, Problems
from .files import FILE_COMPARISONS
from .node_names import first_unmatched_rule
from .surroundings import SURROUNDING_COMPARISONS

EXPIRY_WARNING_SECONDS = 21 * 86_400
_WILDCARD_ADDRESSES = ("0.0.0.0", "*", "::", "")
_ACCEPT_POLICY = "policy accept;"  # ends the header of an nftables chain that blocks nothing by default
_DROP_POLICY = "policy drop;"
_QUOTED_RULES_MAX = 5
_BLOCKING_RULE = re.compile(r"(?:^| )(?:drop|reject|DROP|REJECT)(?:$|[ ;])|xt target \"REJECT")
_ACCEPTING_RULE = re.compile(r"(?:^| )(?:accept|-j ACCEPT)(?:$| )")
_NO_LOGIN_SHELLS = ("nologin", "false")


def _check_units(comparison: ComparedService) -> Problems:
    """Report units that systemd cannot load, or that consist of other files or parts."""
    reference = comparison.reference
    for fact in comparison.reference_facts("unit"):
        node_fact = comparison.facts.get(("unit", fact.name))
        if node_fact is None or node_fact.value == "present" or fact.value != "present":
            continue
        if not node_fact.value and ("unit-files", fact.name) not in comparison.facts:
            continue  # Release 0.5.0 does not ask systemd, and so misses some units.
        code = {"": "drill.no-unit", "masked": "drill.unit-masked"}.get(node_fact.value, "readiness.bad-unit")
        yield "error", say(code, name=fact.name, value=node_fact.value, reference=reference)
    for fact in comparison.node_facts("unit-files"):
        reference_paths = comparison.facts_on_reference.get(("unit-files", fact.name), fact).value.splitlines()
        harmless_digests = {BLANK, *(comparison.reference_value("digest", path) for path in reference_paths)} - {""}
        for path in fact.value.splitlines():
            if path not in reference_paths and comparison.node_value("digest", path) not in harmless_digests:
                yield "warning", say("readiness.extra-unit-file", path=path, name=fact.name, reference=reference)
    for fact in comparison.reference_facts("unit-parts"):
        node_parts = comparison.facts.get(("unit-parts", fact.name), fact).value.split()
        for part in fact.value.split():
            if part not in node_parts and comparison.reference_value("unit", part) == "present":
                yield "warning", say("readiness.missing-part", name=fact.name, part=part, reference=reference)


def _check_keys(comparison: ComparedService) -> Problems:
    """Report private keys that do not belong to their certificates. A key without a certificate must be the same."""
    for key in comparison.reference_facts("key"):
        node_key = comparison.node_value("key", key.name)
        certificates = [fact.name for fact in comparison.reference_facts("certificate-key") if fact.value == key.value]
        if not node_key or "present" in (key.value, node_key):  # Release 0.5.0 gives no digest.
            continue
        if not certificates and node_key != key.value:
            yield "warning", say("drill.content", path=key.name, where="", reference=comparison.reference)
        for path in certificates:
            if comparison.node_value("certificate-key", path) not in ("", node_key):
                yield "error", say("readiness.wrong-key", path=key.name, certificate=path)


def check_packages(comparison: ComparedService) -> Problems:
    """Report missing packages and differing versions.

    Versions of packages that contain the service's own files are reported individually, and those of their many
    dependencies in one message.
    """
    direct_packages = {fact.value for fact in comparison.reference_facts("from")}
    dependencies = []
    for fact in comparison.reference_facts("package") if comparison.packages else ():
        installed_version = comparison.packages.get(fact.name, "")
        if not installed_version:
            # The package manager ensures that the node has one of the alternatives in a dependency.
            if ("alternative", fact.name) not in comparison.facts_on_reference:
                yield (
                    "error",
                    say("drill.no-package", name=fact.name, version=fact.value, reference=comparison.reference),
                )
        elif installed_version != fact.value and fact.name in direct_packages:
            yield (
                "warning",
                say(
                    "drill.other-version",
                    name=fact.name,
                    version=installed_version,
                    other=fact.value,
                    reference=comparison.reference,
                ),
            )
        elif installed_version != fact.value:
            dependencies.append(fact.name)
    if dependencies:
        yield "warning", say("drill.other-versions", names=tuple(sorted(dependencies)), reference=comparison.reference)


def _check_accounts(comparison: ComparedService) -> Problems:
    """Report differences in users and groups. Numeric IDs matter only if the service has files on a shared disk,
    because those files keep their owner's ID after a failover.
    """
    # an "on-disk" fact names a disk whose files move with the service
    shared_disks = [fact.name for fact in comparison.reference_facts("on-disk")]
    for kind, code in (("user-number", "drill.user-number"), ("group-number", "drill.group-number")):
        for fact in comparison.reference_facts(kind) if shared_disks else ():
            node_value = comparison.node_value(kind, fact.name)
            is_local = kind == "group-number" and ("local-group", fact.name) in comparison.facts_on_reference
            if node_value and node_value != fact.value and not is_local:
                yield (
                    "error",
                    say(
                        code,
                        name=fact.name,
                        number=node_value,
                        other=fact.value,
                        reference=comparison.reference,
                        disk=shared_disks[0],
                    ),
                )
    for fact in comparison.reference_facts("shell"):
        node_value = comparison.node_value("shell", fact.name)
        if node_value.endswith(_NO_LOGIN_SHELLS) and not fact.value.endswith(_NO_LOGIN_SHELLS):
            yield (
                "error",
                say(
                    "drill.no-shell", name=fact.name, shell=node_value, other=fact.value, reference=comparison.reference
                ),
            )
    for fact in comparison.reference_facts("groups-of"):
        own_groups = comparison.node_value("groups-of", fact.name)
        missing_groups = tuple(sorted(set(fact.value.split()) - set(own_groups.split()))) if own_groups else ()
        if missing_groups:
            yield (
                "error",
                say("drill.not-in-group", name=fact.name, groups=missing_groups, reference=comparison.reference),
            )


def _check_ports(comparison: ComparedService) -> Problems:
    """Report ports that the service listens on at the reference node and that are already in use here."""
    if comparison.is_active:
        return
    # a "taken" fact is a port in use; its value is the listening program
    used_ports = {fact.name: fact.value for fact in comparison.node_facts("taken")}
    reported_ports = set()
    # a "serves" fact is a port on which the service itself listens
    for fact in comparison.reference_facts("serves"):
        protocol, address, port = fact.name.split(" ")
        for name, program in used_ports.items():
            other_protocol, other_address, other_port = name.split(" ")
            if (
                (protocol, port) == (other_protocol, other_port)
                and (address == other_address or address in _WILDCARD_ADDRESSES or other_address in _WILDCARD_ADDRESSES)
                and port not in reported_ports
            ):
                reported_ports.add(port)
                if unit := comparison.node_value("activates", f"{protocol} {port}"):  # It passes the port on.
                    if not comparison.node_value("guarded-socket", unit):
                        yield (
                            "warning",
                            say("readiness.socket-listens", unit=unit, port=int(port), node=comparison.node),
                        )
                else:
                    yield "error", say("drill.port-taken", port=int(port), protocol=protocol, program=program)


def _check_bound_addresses(comparison: ComparedService) -> Problems:
    """Report the addresses on which the service would listen and that this node will not have.

    Such an address is found by the directive that names it. For an unknown directive, it is enough that the service
    listens on the address at the reference node, and that this node's configuration names it and no address of its own.
    """
    if comparison.is_active:
        return
    absent_addresses = {
        fact.name: fact.referenced_by
        for fact in comparison.node_facts("cannot-bind")
        # If the service runs on the reference node without that address, it does not need it.
        if ("cannot-bind", fact.name) not in comparison.facts_on_reference
    }
    if not any(comparison.node_value("names-address", address) for address in comparison.addresses):
        for socket in comparison.reference_facts("serves"):
            fact = comparison.facts.get(("names-address", socket.name.split(" ")[1]))
            can_bind_any = comparison.node_value("setting", "net.ipv4.ip_nonlocal_bind") == "1"
            if fact is not None and fact.name in comparison.address_owners and not can_bind_any:
                absent_addresses.setdefault(fact.name, fact.referenced_by)
    for address, source in absent_addresses.items():
        if owner := comparison.address_owners.get(address):
            yield "error", say("readiness.foreign-address", address=address, owner=owner, by=source)
        else:
            yield "error", say("readiness.absent-address", address=address, by=source)


def _format_day(value: str) -> str:
    return f"{datetime.fromtimestamp(clamp_to_calendar(parse_digits(value)), UTC):%F}"


def _check_confinement_and_firewall(comparison: ComparedService) -> Problems:
    """Report security settings that would block the service on this node only.

    A firewall difference is reported by the first rule that only one of the two nodes has.
    """
    for fact in comparison.node_facts("confined"):
        reference_fact = comparison.facts_on_reference.get(("confined", fact.name))
        if fact.value == "enforce" and reference_fact is not None and reference_fact.value != "enforce":
            yield "warning", say("drill.confined", name=fact.name, reference=comparison.reference)
    if (node_fact := comparison.facts.get(("firewall", "input"))) is not None:
        own_rules, reference_rules = (
            [rule for rule in rules.splitlines() if not rule.endswith(_ACCEPT_POLICY)]
            for rules in (node_fact.value, comparison.reference_value("firewall", "input"))
        )
        node, reference, owners = comparison.node, comparison.reference, comparison.address_owners
        extra_rule = first_unmatched_rule(node, own_rules, reference, reference_rules, owners)
        missing_rule = first_unmatched_rule(reference, reference_rules, node, own_rules, owners)
        if extra_rule.endswith(_DROP_POLICY) and not any(rule.endswith(_DROP_POLICY) for rule in reference_rules):
            port_rules = tuple(f"`{rule}`" for rule in own_rules if "dport " in rule and rule.endswith(" accept"))
            code = (
                "readiness.firewall-opens" if 0 < len(port_rules) <= _QUOTED_RULES_MAX else "readiness.firewall-drops"
            )
            yield "warning", say(code, rules=port_rules[:_QUOTED_RULES_MAX], reference=reference)
        elif extra_rule or missing_rule:
            code = "drill.firewall-has" if extra_rule else "drill.firewall-lacks"
            yield "warning", say(code, rule=extra_rule or missing_rule, reference=comparison.reference)


def _check_outgoing_rules(comparison: ComparedService) -> Problems:
    """Report a rule that blocks outgoing packets on this node only, or a missing exception from those that block them."""
    if ("firewall", "output") not in comparison.facts_on_reference:
        return
    own_rules = comparison.node_value("firewall", "output").splitlines()
    reference_rules = comparison.reference_value("firewall", "output").splitlines()
    if not (blocking_rules := list(filter(_BLOCKING_RULE.search, own_rules))):
        return
    node, reference, owners = comparison.node, comparison.reference, comparison.address_owners
    exceptions = filter(_ACCEPTING_RULE.search, reference_rules)
    if rule := first_unmatched_rule(node, blocking_rules, reference, reference_rules, owners):
        yield "warning", say("drill.firewall-has", rule=rule, reference=reference)
    elif rule := first_unmatched_rule(reference, exceptions, node, own_rules, owners):
        yield "warning", say("drill.firewall-lacks", rule=rule, reference=reference)


def _check_certificates(comparison: ComparedService) -> Problems:
    """Report invalid or expiring certificates on any node, including the reference. Clients would otherwise be the
    first to notice.
    """
    for fact in comparison.node_facts("certificate"):
        if not fact.value.isdecimal():
            yield "error", say("drill.certificate-damaged", path=fact.name)
        elif parse_digits(fact.value) <= comparison.now:
            yield "error", say("drill.certificate-ended", path=fact.name, day=_format_day(fact.value))
        elif parse_digits(fact.value) <= comparison.now + EXPIRY_WARNING_SECONDS:
            yield "warning", say("drill.certificate-ends", path=fact.name, day=_format_day(fact.value))
    # a "certificate-from" fact is the start of a certificate's validity
    for fact in comparison.node_facts("certificate-from"):
        if fact.value.isdecimal() and parse_digits(fact.value) > comparison.now:
            yield "error", say("drill.certificate-early", path=fact.name, day=_format_day(fact.value))
    # a "certificate-for" fact lists the names for which a certificate is valid
    for fact in comparison.reference_facts("certificate-for"):
        node_names = comparison.facts.get(("certificate-for", fact.name), fact).value.split()
        if missing_names := tuple(
            name
            for name in fact.value.split()
            if name not in node_names and f"*.{name.partition('.')[2]}" not in node_names
        ):
            yield (
                "warning",
                say("drill.certificate-names", path=fact.name, names=missing_names, reference=comparison.reference),
            )


def _check_common_defects(comparison: ComparedService) -> Problems:
    """Report defects of a node even if the reference has them too, because the most common defects affect both."""
    for fact in comparison.node_facts("unloadable"):
        if comparison.reference_value("unit", fact.name) != "present":  # Otherwise `_check_units` reports it.
            yield "error", say("readiness.bad-unit", name=fact.name, value=fact.value)
    for fact in comparison.node_facts("in-fstab"):
        yield "error", say("drill.in-fstab", name=fact.name)
    for fact in comparison.node_facts("nfs-init-script"):
        yield "error", say("drill.nfs-init-script", path=fact.name)
    for fact in comparison.node_facts("account-ended"):  # the account has expired
        yield "error", say("drill.account-ended", name=fact.name)
    for fact in comparison.node_facts("at-boot"):  # the service is enabled at boot
        yield "warning", say("drill.at-boot", name=fact.name)


_DISK_SPACE_CODES: Mapping[str, str] = {
    "full": "drill.full",
    "no-inodes": "drill.no-inodes",
    "read-only": "drill.read-only",
}


def check_disk_space(comparison: ComparedService) -> Problems:
    # a "room" fact is a directory that cannot be written to; its value says why
    for fact in comparison.node_facts("room"):
        reference_fact = comparison.facts_on_reference.get(("room", fact.name))
        if (
            fact.value != "read-only" or reference_fact is None or reference_fact.value != fact.value
        ):  # if it is read-only on the reference too, the service runs without writing to it
            yield "error", say(_DISK_SPACE_CODES[fact.value], path=fact.name)


def _check_agent_and_tests(comparison: ComparedService) -> Problems:
    """Report a missing agent, and failures of the agent's validation or of the service's own test.

    A validation that fails in the same way on the reference is ignored, because the service runs there. The service's
    own test is trusted on every node.
    """
    for (kind, name), fact in comparison.facts.items():
        if kind == "agent" and not fact.value:
            yield "error", say("drill.no-agent", name=name)
    for fact in comparison.node_facts("test-says"):  # the result of the service's own test command
        if fact.value != "0":
            yield "error", say("drill.test-fails", command=fact.name, text=_format_reason(fact.value))
    for fact in comparison.node_facts("agent-says"):  # the result of the agent's validation
        reference_fact = comparison.facts_on_reference.get(("agent-says", fact.name))
        if fact.value != "0" and (
            reference_fact is None or reference_fact.value.split(" ")[0] != fact.value.split(" ")[0]
        ):
            yield "error", say("drill.agent-refuses", agent=fact.name, text=_format_reason(fact.value))


def _format_reason(value: str) -> LocalizedText:
    """Return why a test failed. `value` is "late" if it did not finish in time, or else its exit code and output."""
    if value == "late":
        return say("drill.no-end")
    code, _, text = value.partition(" ")
    return text or say("drill.exit-code", code=code)


_COMPARISONS = (
    *FILE_COMPARISONS,
    _check_units,
    check_packages,
    _check_accounts,
    _check_ports,
    _check_bound_addresses,
    _check_keys,
    _check_confinement_and_firewall,
    _check_outgoing_rules,
    *SURROUNDING_COMPARISONS,
)


def _compare_with_reference(comparison: ComparedService) -> Problems:
    for check in () if comparison.is_reference else _COMPARISONS:
        yield from check(comparison)


SPECIAL_CHECKS: tuple[Callable[[ComparedService], Problems], ...] = (
    _compare_with_reference,
    _check_common_defects,
    _check_certificates,
    check_disk_space,
    _check_agent_and_tests,
)
