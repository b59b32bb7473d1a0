"""Converts the configurations of all nodes into one cluster."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from ipaddress import ip_address

import msgspec

from quorate.migration.core import MigrationError
from quorate.model.cib import Cib
from quorate.model.sentences import LocalizedText

from .braces import blame_brace
from .differences import Difference, Grade, loss_attributes
from .director import add_director, director_differences
from .notifications import notification_differences
from .placement import add_placement
from .resources import add_checks, add_group
from .roles import NodeConfiguration
from .routes import add_static_routes, route_differences
from .services import Service, election_differences, match_services
from .tolerance import derive_token_ms, tolerance_differences, with_patient_checks, with_patient_recoveries
from .writer import ResourceWriter


class Conversion(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster that replaces keepalived."""

    configurations: tuple[NodeConfiguration, ...]
    services: tuple[Service, ...]
    token_ms: int
    tie_order: tuple[str, ...]  # The nodes by their addresses. Of two equal masters, the higher address wins.
    differences: tuple[Difference, ...]  # The gravest come first.

    @property
    def loses_failover(self) -> bool:
        return any(difference.grade is Grade.LOSES_FAILOVER for difference in self.differences)


def convert(
    configurations: Sequence[NodeConfiguration], link: Mapping[str, str], found_differences: Iterable[Difference] = ()
) -> Conversion:
    """Return the cluster for these nodes. Raises MigrationError.

    `link` has each node's own address. `found_differences` are those that the caller has found outside the files.
    """
    mistakes = [item.brace_mistake for item in configurations if item.brace_mistake is not None]
    try:
        services = match_services(configurations)
    except MigrationError as error:
        if not mistakes:
            raise
        raise blame_brace(mistakes[0], error) from None
    token_ms = derive_token_ms(services)
    by_consequence: dict[LocalizedText, Difference] = {}  # The files of the nodes mostly have the same lines.
    for configuration in configurations:
        for difference in (*configuration.differences, *route_differences(configuration)):
            by_consequence.setdefault(difference.consequence, difference)
    for difference in director_differences(configurations):
        by_consequence.setdefault(difference.consequence, difference)
    differences = [*mistakes, *by_consequence.values()]
    for service in services:
        differences += [
            *election_differences(service),
            *tolerance_differences(service, token_ms),
            *notification_differences(service),
        ]
    differences += found_differences
    sources = {item.node: next(iter(item.own_addresses), link[item.node]) for item in configurations}
    return Conversion(
        configurations=tuple(configurations),
        services=with_patient_recoveries([*map(with_patient_checks, services)]),
        token_ms=token_ms,
        tie_order=tuple(sorted(sources, key=lambda node: _numeric_address(sources[node]))),
        differences=tuple(sorted(dict.fromkeys(differences), key=lambda difference: -difference.grade)),
    )


def add_conversion(cib: Cib, conversion: Conversion) -> None:
    """Add the resources and constraints of a conversion to a CIB."""
    writer = ResourceWriter(cib, [configuration.node for configuration in conversion.configurations])
    add_checks(writer, conversion.services)
    add_static_routes(writer, conversion.configurations)
    for service in conversion.services:
        notes = loss_attributes(conversion.differences) if service is conversion.services[0] else {}
        group = add_group(writer, service, conversion.configurations, notes)
        add_placement(writer, group, service, conversion.tie_order)
    add_director(writer, conversion.configurations)
    cib.invalidate_caches()


def _numeric_address(address: str) -> int:
    """Return an IP address as a number, or 0 for a host name."""
    try:
        return int(ip_address(address))
    except ValueError:
        return 0
