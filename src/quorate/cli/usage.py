"""`quorate usage [--json | --fill]`: show the memory and CPU usage of each service, and whether it would fit on another
node.

`--fill` writes the measured memory into the utilization attributes of the configuration. It does not write CPU usage: a
service that starts on a node that is short of CPU is only slow, but one that is prevented from starting is down.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Sequence
from contextlib import closing

import click

from quorate.core.doctor import Crowded, crowded, sizes_of
from quorate.model.cib import Cib, options_at
from quorate.model.state.usage import NodeUsage, ServiceUsage
from quorate.model.words import in_words
from quorate.tools.backends import Backend, open_backend
from quorate.tools.commands.attributes import Selection, set_value
from quorate.tools.commands.parameters import set_parameter
from quorate.tools.commands.resources import UTILIZATION
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import from_process
from quorate.tools.staging import told_plainly

MEMORY = "memory"  # the attribute name that Pacemaker's documentation uses; values are in MiB
SOUND, WARNED = 0, 1
NOTHING = "No node has told yet what its services need: ask again in a minute"


@click.command(epilog="Exit codes: 0 the services of each node would find enough memory elsewhere; 1 they would not.")
@click.option("--json", "as_data", is_flag=True, help="Print JSON.")
@click.option("--fill", is_flag=True, help="Write the memory into the utilization attributes of nodes and resources.")
@told_plainly
def usage(as_data: bool, fill: bool) -> int:
    """Show how much memory and CPU time each service needs, and whether there is room for it on another node."""
    if as_data and fill:
        raise click.UsageError("--json and --fill exclude each other")
    call = from_process("quorate", sys.argv[1:])
    with closing(open_backend(call)) as backend:
        reply = backend.status()
        cib = backend.cib()
        if fill:
            return _fill(backend, cib, call.now(), reply.usage)
    found = tuple(crowded(cib, call.now(), reply.usage))
    click.echo(_as_json(reply.usage, found) if as_data else "\n".join(lines(reply.usage, found)))
    return WARNED if found else SOUND


def lines(told: Sequence[NodeUsage], found: Sequence[Crowded]) -> Iterator[str]:
    """Yield the text output: a table of nodes, a table of services, and the memory shortages that the loss of a node
    would cause.
    """
    if not told:
        yield NOTHING
        return
    rows = [("node", "memory", "needed", "processors")]
    rows += [(each.node, _size(each.total_mib), _size(_needed(each)), str(each.cpus)) for each in told]
    yield from _table(rows)
    services = sorted(
        ((each, node.node) for node in told for each in node.services if each.memory_mib or each.cpu_percent),
        key=lambda pair: (-pair[0].memory_mib, pair[0].name),
    )
    if services:
        yield ""
        yield from _table(
            [
                ("service", "node", "memory", "most in a day", "processors"),
                *(_row(each, node) for each, node in services),
            ]
        )
    if len(told) < 2:
        return  # there is no other node that could be too small
    yield ""
    yield from (f"{in_words(each.said)}." for each in found)
    if not found:
        yield "If one node is lost, there is enough memory for its services elsewhere, as far as it was measured."


def _row(each: ServiceUsage, node: str) -> tuple[str, ...]:
    return each.name, node, _size(each.memory_mib), _size(each.peak_mib), f"{each.cpu_percent / 100:.1f}"


def _needed(node: NodeUsage) -> int:
    return node.others_mib + sum(each.memory_mib for each in node.services)


def _size(mib: int) -> str:
    return f"{mib} MiB" if mib < 1024 else f"{mib / 1024:.1f} GiB"


def _table(rows: Sequence[tuple[str, ...]]) -> Iterator[str]:
    widths = [max(len(row[column]) for row in rows) for column in range(len(rows[0]))]
    for row in rows:
        yield "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()


def _as_json(told: Sequence[NodeUsage], found: Sequence[Crowded]) -> str:
    nodes = [
        {
            "node": node.node,
            "memory_mib": node.total_mib,
            "needed_mib": _needed(node),
            "processors": node.cpus,
            "services": [
                {
                    "name": each.name,
                    "memory_mib": each.memory_mib,
                    "peak_mib": each.peak_mib,
                    "processors": each.cpu_percent / 100,
                }
                for each in node.services
                if each.memory_mib or each.cpu_percent
            ],
        }
        for node in told
    ]
    return json.dumps({"nodes": nodes, "too_full": [each.plain() for each in found]}, indent=2)


def _fill(backend: Backend, cib: Cib, now: int, told: Sequence[NodeUsage]) -> int:
    """Write the measured memory into the utilization attributes.

    A node's capacity is the memory that is left for services. A service's utilization is its peak within the last day.
    """
    if not told:
        raise CommandFailed(Exit.TEMPFAIL, NOTHING)
    for node in told:
        room = max(0, node.total_mib - node.others_mib)
        set_value(backend, Selection(section="nodes", node=node.node, name=MEMORY, utilization=True), str(room))
        click.echo(f"{node.node}: {MEMORY}={room}")
    for name, size in sorted(sizes_of(told).items()):
        element = cib.find_id(name)
        if element is None or element.tag != "primitive":
            continue  # it was deleted, or is generated by a bundle
        set_parameter(backend, name, MEMORY, str(size), kind=UTILIZATION, force=True)
        click.echo(f"{name}: {MEMORY}={size}")
    if options_at(cib, now).placement_strategy == "default":
        click.echo(
            "These values change nothing yet. After `crm configure property placement-strategy=balanced`, a service goes where there is "
            "room, and stays down where there is none."
        )
    return SOUND
