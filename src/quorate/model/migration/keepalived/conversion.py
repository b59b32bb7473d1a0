"""Converts the configurations of all nodes into one cluster."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from quorate.model.cib import Cib

from .differences import Difference, Grade, loss_attributes
from .resources import add_services
from .roles import NodeConfiguration
from .services import Service, election_differences, match_services
from .writer import ResourceWriter


class Conversion(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster that replaces keepalived."""

    configurations: tuple[NodeConfiguration, ...]
    services: tuple[Service, ...]
    token_ms: int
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
    services = match_services(*configurations)
    differences = [
        *(difference for configuration in configurations for difference in configuration.differences),
        *(difference for service in services for difference in election_differences(service)),
        *found_differences,
    ]
    return Conversion(
        configurations=tuple(configurations),
        services=services,
        token_ms=max(1000, *(role.silence_ms for service in services for role in service.roles.values())),
        differences=tuple(sorted(differences, key=lambda difference: -difference.grade)),
    )


def add_conversion(cib: Cib, conversion: Conversion) -> None:
    """Add the resources and constraints of a conversion to a CIB."""
    writer = ResourceWriter(cib, [configuration.node for configuration in conversion.configurations])
    add_services(writer, conversion.services, loss_attributes(conversion.differences))
    cib.invalidate_caches()
