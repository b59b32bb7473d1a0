"""The workloads of `python -m tests.campaigns --crossed`. Most are pieces of the configurations of `--daily`."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence

import msgspec

from tests.campaigns.addresses.plan import ADDRESS, IP
from tests.campaigns.daily import configuration
from tests.campaigns.daily.configuration import ConfigurationPiece, format_primitive


class Workload(msgspec.Struct, frozen=True, kw_only=True):
    """The services of a cluster, and how their agents behave."""

    build: Callable[[Sequence[str], random.Random], ConfigurationPiece]
    service: str = "one"  # the primitive at which faults and commands are aimed
    stop_choices_s: tuple[int, ...] = (0, 0, 4, 15)  # how long each stop takes; 0 is the agent's own time
    has_remote: bool = False
    is_unmanaged: bool = False  # The service becomes unmanaged once it runs.
    needs_storage: bool = False  # After a reboot, its probes and stops fail until the faults are over.


def _primitive(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    return ConfigurationPiece(id="one", xml=format_primitive("one", "Service"))


def _fencing_primitive(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    return ConfigurationPiece(id="one", xml=format_primitive("one", "Service", on_fail="fence"))


def _group(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    members = "".join(format_primitive(name, "Service") for name in ("one", "two", "three"))
    return ConfigurationPiece(id="stack", xml=f'<group id="stack">{members}</group>')


def _spread(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    """Return independent services, each of which prefers another node."""
    homes = dict(zip(("one", "two", "three"), node_names, strict=False))
    return ConfigurationPiece(
        id="one",
        xml="".join(format_primitive(name, "Service") for name in homes),
        constraints="".join(
            f'<rsc_location id="{name}-home" rsc="{name}" node="{node}" score="500"/>' for name, node in homes.items()
        ),
    )


def _address(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    """Return a harmless address, and a service with data that it may have to follow."""
    address = format_primitive(ADDRESS, "address", {"ip": IP}, {"overlap": "harmless"})
    colocation = f'<rsc_colocation id="together" rsc="{ADDRESS}" with-rsc="one" score="INFINITY"/>'
    return ConfigurationPiece(
        id="one",
        xml=address.replace('"simulated"', '"quorate"') + format_primitive("one", "Service"),
        constraints=rng.choice(("", colocation)),
    )


WORKLOADS = {
    "primitive": Workload(build=_primitive),
    "slow-group": Workload(build=_group, stop_choices_s=(8, 18)),
    "guest": Workload(build=configuration.guest, service="vm"),
    "promotable": Workload(build=configuration.database, service="db"),
    "address": Workload(build=_address),
    "remote": Workload(build=lambda _, rng: configuration.remote_site(rng), service="site", has_remote=True),
    "unmanaged": Workload(build=_primitive, is_unmanaged=True),
    "spread": Workload(build=_spread, stop_choices_s=(0, 8, 15)),
    "late-storage": Workload(build=_primitive, needs_storage=True),
    "on-fail-fence": Workload(build=_fencing_primitive),
}
