"""`quorate storage`: its commands. Those that change a set that exists are in `changing`."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import click

from quorate.tools.monitor.storage_sets import states

from ..backends import open_backend
from ..commands import resources
from ..failure import CommandFailed, Exit
from ..staging import echo
from . import changing, status_text, wanted
from .create import create as create_set
from .give_back import give_back as give_sets_back
from .invoking import HELP, from_here, told

if TYPE_CHECKING:
    _Choice = click.Choice[str]
else:
    _Choice = click.Choice  # click 8.1 knows no kinds of choices


class _Exports(_Choice):
    """DRBD is taken, as release 0.1.0 took it, and not offered: nobody has seen such a set move while somebody writes."""

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        return value if value == wanted.Export.DRBD.value else super().convert(value, param, ctx)


@click.group(context_settings=HELP)
def storage() -> None:
    """Create, show, change and give back the RAID sets of two controllers that share disks."""


for each in changing.COMMANDS:
    storage.add_command(each)


@storage.command(context_settings=HELP)
@click.argument("name", metavar="SET")
@click.option(
    "--disks", multiple=True, required=True, metavar="DISK,DISK...",
    help="The disks of the set. Use names that are the same on both controllers.",
)
@click.option(
    "--volume", "volumes", multiple=True, required=True, metavar="NAME[:SIZE]",
    help="A volume on the set. Use the option once for each volume.",
)
@click.option("--home", metavar="CONTROLLER", help="The controller where the set normally runs.")
@click.option("--export", type=_Exports(["iscsi", "nfs"]), required=True, help="How clients use the volumes.")
@click.option(
    "--port", "ports", multiple=True, metavar="INTERFACE",
    help="The set moves if this network port fails. You can use the option several times.",
)
@click.option("--journal", metavar="DEVICE", help="The device for the write cache, which DRBD mirrors.")
@click.option(
    "--portal", "portals", multiple=True, metavar="CONTROLLER:ADDRESS,...",
    help="For iscsi: the addresses at which clients reach each controller.",
)
@click.option("--address", metavar="ADDRESS/PREFIX", help="For nfs: the address that moves with the set.")
@click.option(
    "--clients", metavar="NETWORK",
    help="For nfs: the network whose machines may mount the volumes.  [default: the network of the address]",
)
@click.option("--file-system", default="ext4", show_default=True, metavar="TYPE", help="For nfs: the file system of the volumes.")
@click.option("--dry-run", is_flag=True, help="Only show what would change.")
@click.option("-y", "--yes", is_flag=True, help="Do not ask.")
@told
def create(
    name: str, disks: tuple[str, ...], volumes: tuple[str, ...], home: str | None, export: str, ports: tuple[str, ...],
    journal: str | None, portals: tuple[str, ...], address: str | None, clients: str | None, file_system: str, dry_run: bool, yes: bool,
) -> int:  # fmt: skip
    """Add the storage set SET, with its volumes and exports, to the configuration.

    The command shows what would change and what the cluster would do. Then it asks you. It writes nothing on the disks."""
    kind = wanted.Export(export)
    if not home:
        raise wanted.refused("a set needs a home, the controller where it belongs: --home CONTROLLER")
    place = wanted.address_of(address, kind)
    if kind is wanted.Export.DRBD:
        told = "moves of such a set were never tested while somebody writes to it; test them before you rely on it"
        click.echo(f"warning: --export drbd is no longer offered: {told}", err=True)
    asked = wanted.Wanted(
        name=wanted.set_of(name),
        disks=wanted.disks_of(disks),
        volumes=wanted.volumes_of(volumes),
        home=home,
        export=kind,
        ports=wanted.ports_of(ports),
        journal=wanted.device_of(journal) if journal else "",
        portals=wanted.portals_of(portals, kind),
        address=place,
        clients=clients or (str(place.network) if place is not None else ""),
        file_system=file_system,
    )
    return create_set(from_here(), asked, dry_run=dry_run, yes=yes)


@storage.command(context_settings=HELP)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@told
def status(as_json: bool) -> int:
    """Show each set: where it runs, its home controller, its ports, its exports and its write cache."""
    call = from_here()
    backend = open_backend(call)
    try:
        found = states(resources.look(backend, call.now()))
    finally:
        backend.close()
    if as_json:
        click.echo(json.dumps(status_text.values(found), indent=2))
    else:
        echo(status_text.lines(found))
    return Exit.OK


@storage.command("give-back", context_settings=HELP)
@click.argument("name", metavar="SET", required=False)
@click.option("--all", "everything", is_flag=True, help="Give back all sets that do not run on their home controller, one after the other.")
@click.option("--dry-run", is_flag=True, help="Only check, and show what would change.")
@told
def give_back(name: str | None, everything: bool, dry_run: bool) -> int:
    """Move SET back to its home controller.

    The command first checks the controller, its ports, the RAID and the write cache. If they are not ready, it refuses and says why.
    During the move, clients wait for some seconds."""
    if (name is None) == (not everything):
        raise CommandFailed(Exit.USAGE, "name one set, or all with --all; `quorate storage status` shows them")
    call = from_here()
    backend = open_backend(call)
    try:
        return give_sets_back(backend, name, call.now, dry_run=dry_run)
    finally:
        backend.close()
