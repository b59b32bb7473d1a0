"""Looks for a keepalived machine that was left out of an import, before quorate manages the addresses.

With multicast no file names the other machines, and a backup is silent. It shows itself only when the nodes have stopped
advertising, and it has won its election. Its advertisements give its address. A probe also finds it if they are filtered.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Sequence
from ipaddress import ip_address

import msgspec

from quorate.host.probes import ProbeError, neighbour, vrrp
from quorate.migration.keepalived import addresses, manage
from quorate.migration.keepalived.groups import imported_groups
from quorate.model.addresses.reports import probe_report
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolved
from quorate.model.settings import Settings
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node.import_progress import command_of

_PROBE_SECONDS = 0.6


class _Target(msgspec.Struct, frozen=True, kw_only=True):
    """A virtual IP that is not managed yet."""

    ip: str
    nic: str
    node_macs: frozenset[str]
    has_unknown_holder: bool  # A node that has not reported its MAC may answer.


def check_no_other_machine(settings: Settings, force: bool, report: Callable[[str], None]) -> list[str]:
    """Wait out an election, and return warnings. Raises CommandFailed if another machine has an address."""
    cib = manage.cluster_cib(settings)
    manage.check_all_switched(settings, cib, force)
    targets = _targets(cib, settings)
    if not targets:
        return []
    seconds = addresses.election_seconds(settings.token_ms)
    report(f"Listening for {seconds} s whether keepalived on another machine takes an address.")
    sightings, errors = asyncio.run(_watch(targets, seconds))
    if sightings and not force:
        raise CommandFailed(
            Exit.UNSAFE,
            f"{'; '.join(sightings)}. Clients may reach that machine now, and nothing fails over yet. Run `systemctl "
            "disable --now keepalived` there, and then this command again. To make it a node instead, go back with "
            f"`{command_of('switch')} --undo`, and import with one more --peer. If it runs no keepalived and may "
            "answer, use --force",
        )
    return [
        *(f"warning: {sighting}" for sighting in sightings),
        *(f"warning: {error}; check yourself that keepalived runs on no other machine" for error in errors),
    ]


def probe_addresses(settings: Settings, cib: Cib) -> list[str]:
    """Describe the other machines that answer while keepalived still runs, such as a real server or an ARP proxy."""
    sightings, _ = asyncio.run(_watch(_targets(cib, settings), 0))  # `manage` reports what cannot be probed.
    return [f"{sighting}; stop that, or import it with one more --peer" for sighting in sightings]


def _targets(cib: Cib, settings: Settings) -> list[_Target]:
    resolver, targets = resolved(cib), []
    peer_attributes = [resolver.node_attributes(node.name) for node in settings.nodes if node.name != settings.node]
    ips = {name: ip for group in imported_groups(cib) if group.is_in_maintenance for name, ip in group.ips.items()}
    nics = addresses.configured_nics(cib, settings.node, ips.values())
    held_ips = {address.ip for address in addresses.held_addresses(nics)}
    for resource in resolver.primitives():
        if resource.id in ips:
            reports = [probe_report(attributes, resource.id) for attributes in peer_attributes]
            target = _Target(
                ip=ips[resource.id],
                nic=resource.parameters(settings.node).get("nic", ""),
                node_macs=frozenset(mac for report in reports if report is not None for mac in report.macs),
                has_unknown_holder=None in reports and ips[resource.id] not in held_ips,
            )
            targets.append(target)
    return targets


async def _watch(targets: Sequence[_Target], seconds: int) -> tuple[list[str], Collection[str]]:
    """Return what other machines do with the addresses, and what could not be checked. With 0 s, only probe."""
    sightings: dict[str, str] = {}
    errors: set[str] = set()

    async def listen(nic: str, version: int) -> None:
        try:
            senders = await vrrp.advertisers({target.ip for target in targets}, version, nic, seconds)
        except ProbeError as error:
            errors.add(str(error))
            await asyncio.sleep(seconds)  # The probes still need the election to be over.
        else:
            sightings.update({ip: f"the machine {sender} advertises {ip} by VRRP" for ip, sender in senders.items()})

    async def probe(target: _Target) -> None:
        try:
            macs = await neighbour.holders(target.ip, _PROBE_SECONDS, interface_name=target.nic) - target.node_macs
        except ProbeError as error:
            errors.add(str(error))
        else:
            if len(macs) > target.has_unknown_holder:
                sighting = f"a machine that is not a node ({' or '.join(sorted(macs))}) answers for {target.ip}"
                sightings.setdefault(target.ip, sighting)

    networks = {(target.nic, ip_address(target.ip).version) for target in targets if seconds}
    await asyncio.gather(*(listen(nic, version) for nic, version in networks))
    await asyncio.gather(*map(probe, targets))
    return sorted(sightings.values()), sorted(errors)
