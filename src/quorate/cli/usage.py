"""`quorate usage [--json | --fill]`: show the memory and CPU usage of each service, and whether it would fit on another
node.

`--fill` writes the measured memory into the utilization attributes of the configuration. CPU usage is left out on
purpose. Utilization limits keep a service from starting on a full node, and a slow service is better than one that is
down.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Sequence
from contextlib import closing

import click

from quorate.diagnosis.doctor import MemoryShortage, memory_shortages, peak_memory_by_service
from quorate.diagnosis.doctor.unmeasured import Unmeasured, find_unmeasured, format_unmeasured
from quorate.model.cib import Cib, options_at
from quorate.model.state.usage import NodeUsage, ServiceUsage
from quorate.model.words import in_words
from quorate.tools.backends import Backend, open_backend
from quorate.tools.command_line.staging import with_quorate_error_prefix
from quorate.tools.commands.attributes import AttributeSelection, set_attribute_value
from quorate.tools.commands.parameters import set_parameter
from quorate.tools.commands.resources import UTILIZATION
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import invocation_from_process

MEMORY_ATTRIBUTE = "memory"  # the attribute name that Pacemaker's documentation uses; values are in MiB
EXIT_OK, EXIT_WARNING, EXIT_UNKNOWN = 0, 1, 3  # as for `quorate doctor`
NO_DATA_MESSAGE = "No node has reported yet what its services need: ask again in a minute"


@click.command(
    epilog="Exit codes: 0 the services of each node would find enough memory elsewhere; 1 they would not; "
    "3 that is unknown, because something is not measured."
)
@click.option("--json", "as_data", is_flag=True, help="Print JSON.")
@click.option("--fill", is_flag=True, help="Write the memory into the utilization attributes of nodes and resources.")
@with_quorate_error_prefix
def usage(as_data: bool, fill: bool) -> int:
    """Show how much memory and CPU time each service needs, and whether there is room for it on another node."""
    if as_data and fill:
        raise click.UsageError("--json and --fill exclude each other")
    invocation = invocation_from_process("quorate", sys.argv[1:])
    with closing(open_backend(invocation)) as backend:
        reply = backend.status()
        cib = backend.cib()
        unmeasured = find_unmeasured(cib, invocation.now(), reply.usage)
        if fill:
            _write_utilization(backend, cib, invocation.now(), reply.usage)
            for line in format_unmeasured(unmeasured):
                click.echo(f"Not written, because it is not measured: {line}.", err=True)
            return EXIT_UNKNOWN if unmeasured else EXIT_OK
    shortages = tuple(memory_shortages(cib, invocation.now(), reply.usage))
    if as_data:
        click.echo(_format_json(reply.usage, shortages, unmeasured))
    else:
        click.echo("\n".join(format_usage(reply.usage, shortages, unmeasured)))
    return EXIT_WARNING if shortages else EXIT_UNKNOWN if unmeasured or not reply.usage else EXIT_OK


def format_usage(
    reports: Sequence[NodeUsage], shortages: Sequence[MemoryShortage], unmeasured: Unmeasured
) -> Iterator[str]:
    """Yield the text output: a table of nodes, a table of services, and the memory shortages that the loss of a node
    would cause.
    """
    if not reports:
        yield NO_DATA_MESSAGE
        return
    rows = [("node", "memory", "needed", "processors")]
    rows += [
        (node.node, _format_size(node.total_mib), _format_size(_needed_mib(node)), str(node.cpus)) for node in reports
    ]
    yield from _format_table(rows)
    services = sorted(
        (
            (service, node.node)
            for node in reports
            for service in node.services
            if service.memory_mib or service.cpu_percent
        ),
        key=lambda pair: (-pair[0].memory_mib, pair[0].name),
    )
    if services:
        yield ""
        yield from _format_table(
            [
                ("service", "node", "memory", "most in a day", "processors"),
                *(_service_row(service, node) for service, node in services),
            ]
        )
    if unmeasured:
        yield ""
        yield from (f"Not measured: {line}." for line in format_unmeasured(unmeasured))
    if len(reports) + len(unmeasured.nodes) < 2:
        return  # there is no other node that could be too small
    yield ""
    yield from (f"{in_words(shortage.message)}." for shortage in shortages)
    if not shortages and unmeasured:
        yield "It is unknown whether the services of a lost node would fit elsewhere."
    elif not shortages:
        yield "If one node is lost, there is enough memory for its services elsewhere."


def _service_row(service: ServiceUsage, node: str) -> tuple[str, ...]:
    return (
        service.name,
        node,
        _format_size(service.memory_mib),
        _format_size(service.peak_mib),
        f"{service.cpu_percent / 100:.1f}",
    )


def _needed_mib(node: NodeUsage) -> int:
    # `non_service_mib` is the memory that the node needs apart from its services
    return node.non_service_mib + sum(service.memory_mib for service in node.services)


def _format_size(mib: int) -> str:
    return f"{mib} MiB" if mib < 1024 else f"{mib / 1024:.1f} GiB"


def _format_table(rows: Sequence[tuple[str, ...]]) -> Iterator[str]:
    widths = [max(len(row[column]) for row in rows) for column in range(len(rows[0]))]
    for row in rows:
        yield "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()


def _format_json(reports: Sequence[NodeUsage], shortages: Sequence[MemoryShortage], unmeasured: Unmeasured) -> str:
    nodes = [
        {
            "node": node.node,
            "memory_mib": node.total_mib,
            "needed_mib": _needed_mib(node),
            "processors": node.cpus,
            "services": [
                {
                    "name": service.name,
                    "memory_mib": service.memory_mib,
                    "peak_mib": service.peak_mib,
                    "processors": service.cpu_percent / 100,
                }
                for service in node.services
                if service.memory_mib or service.cpu_percent
            ],
        }
        for node in reports
    ]
    return json.dumps(
        {
            "nodes": nodes,
            "too_full": [shortage.to_dict() for shortage in shortages],
            "not_measured": unmeasured.to_dict(),
        },
        indent=2,
    )


def _write_utilization(backend: Backend, cib: Cib, now: int, reports: Sequence[NodeUsage]) -> None:
    """Write the measured memory into the utilization attributes.

    A node's capacity is the memory that is left for services. A service's utilization is its peak within the last day.
    """
    if not reports:
        raise CommandFailed(Exit.TEMPFAIL, NO_DATA_MESSAGE)
    for node in reports:
        capacity_mib = max(0, node.total_mib - node.non_service_mib)
        set_attribute_value(
            backend,
            AttributeSelection(section="nodes", node=node.node, name=MEMORY_ATTRIBUTE, utilization=True),
            str(capacity_mib),
        )
        click.echo(f"{node.node}: {MEMORY_ATTRIBUTE}={capacity_mib}")
    for name, size_mib in sorted(peak_memory_by_service(reports).items()):
        element = cib.find_id(name)
        if element is None or element.tag != "primitive":
            continue  # it was deleted, or is generated by a bundle
        set_parameter(backend, name, MEMORY_ATTRIBUTE, str(size_mib), kind=UTILIZATION, force=True)
        click.echo(f"{name}: {MEMORY_ATTRIBUTE}={size_mib}")
    if options_at(cib, now).placement_strategy == "default":
        click.echo(
            "These values change nothing yet. After `crm configure property placement-strategy=balanced`, a service goes where there is "
            "room, and stays down where there is none."
        )
