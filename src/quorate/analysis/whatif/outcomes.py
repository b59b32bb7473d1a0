"""The outcome of a real or simulated incident, and how two outcomes differ."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import msgspec

from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind, Interruption
from quorate.simulation.services import primitive_id

# Two downtimes agree if they differ by at most the larger of these. The simulator spends no time on starting processes.
TOLERANCE_NS, TOLERANCE_SHARE = 2 * SECOND, 0.1


class IncidentOutcome(msgspec.Struct, frozen=True):
    """The outcome of a real or simulated incident."""

    fenced_nodes: tuple[str, ...]  # the fenced nodes, in order
    failed_actions: frozenset[tuple[str, str, str]]  # (operation, primitive, node) of each failed action
    final_nodes: dict[str, str]  # primitive -> the node on which it runs after its outage; "" if none
    # primitive -> its minimum and maximum outage in ns; None: it has not recovered
    outages_ns: dict[str, tuple[int, int] | None]


def outcome_from_facts(facts: Sequence[Fact], interruptions: Iterable[Interruption]) -> IncidentOutcome:
    final_nodes: dict[str, str] = {}
    outages: dict[str, tuple[int, int] | None] = {}
    for interruption in interruptions:
        final_nodes[interruption.resource] = interruption.node
        total_ns = outages.get(interruption.resource, (0, 0))
        if interruption.until is None or total_ns is None:
            outages[interruption.resource] = None
        else:
            shortest_ns, longest_ns = interruption.downtime_ns(interruption.until)
            outages[interruption.resource] = total_ns[0] + shortest_ns, total_ns[1] + longest_ns
    return IncidentOutcome(
        fenced_nodes=tuple(dict.fromkeys(fact.node for fact in facts if fact.kind is FactKind.FENCED)),
        failed_actions=frozenset(
            (fact.operation, primitive_id(fact.resource), fact.node)
            for fact in facts
            if fact.kind is FactKind.ACTION_FAILED and fact.operation != "monitor" and not fact.is_device
        ),
        final_nodes=final_nodes,
        outages_ns=outages,
    )


def outcome_differences(real: IncidentOutcome, simulated: IncidentOutcome) -> Iterator[str]:
    """Describe the differences between the real outcome and the simulated one."""
    if real.fenced_nodes != simulated.fenced_nodes:
        yield f"{_format_nodes_with_verb(real.fenced_nodes)} fenced, and in the simulator {_format_nodes_with_verb(simulated.fenced_nodes)}"
    for operation, resource, node in sorted(real.failed_actions ^ simulated.failed_actions):
        qualifier = (
            "only in the simulator"
            if (operation, resource, node) in simulated.failed_actions
            else "not in the simulator"
        )
        yield f"{operation} of {resource} on {node} fails {qualifier}"
    for resource in sorted(real.final_nodes.keys() | simulated.final_nodes.keys()):
        real_node, simulated_node = real.final_nodes.get(resource), simulated.final_nodes.get(resource)
        if real_node != simulated_node:
            yield f"{resource} {_format_placement(real_node)}, and in the simulator it {_format_placement(simulated_node)}"


def do_times_agree(real: IncidentOutcome, simulated: IncidentOutcome) -> bool:
    """Return whether each service was down for about as long in both, counted from when it was last known to work."""
    for resource in real.outages_ns.keys() | simulated.outages_ns.keys():
        real_ns, simulated_ns = (outcome.outages_ns.get(resource, (0, 0)) for outcome in (real, simulated))
        if real_ns is None or simulated_ns is None:
            if real_ns != simulated_ns:
                return False
        elif abs(real_ns[1] - simulated_ns[1]) > max(TOLERANCE_NS, TOLERANCE_SHARE * real_ns[1]):
            return False
    return True


def _format_nodes_with_verb(nodes: Sequence[str]) -> str:
    return f"{', '.join(nodes)} {'was' if len(nodes) == 1 else 'were'}" if nodes else "nobody was"


def _format_placement(node: str | None) -> str:
    return "was not touched" if node is None else f"came to run on {node}" if node else "stayed down"


def format_outcome(result: IncidentOutcome) -> tuple[str, str]:
    """Return the texts for the outages and for the fenced nodes."""
    parts = [f"{name} {_format_outage(outage_ns)}" for name, outage_ns in result.outages_ns.items()]
    return ", ".join(parts) or "nothing", ", then ".join(result.fenced_nodes) or "none"


def _format_outage(outage_ns: tuple[int, int] | None) -> str:
    """Format an outage in whole seconds. It can be a range, because a service may have died some time before its
    monitor noticed.
    """
    if outage_ns is None:
        return "until the end"
    min_seconds, max_seconds = (f"{ns / SECOND:.0f}" for ns in outage_ns)
    return f"{max_seconds} s" if min_seconds == max_seconds else f"{min_seconds} to {max_seconds} s"
