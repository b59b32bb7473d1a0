"""The commands `quorate status` and `quorate links`, which show the services, the nodes, the quorum and the links.

All data comes from one reply of the manager.

Terms in the output:
- engine: the membership layer, which is either quorate's own or Corosync.
- promise: a node's commitment to self-fence.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, NamedTuple

from quorate.diagnosis.promise_summary import summarize_promises
from quorate.model.messages import protocol
from quorate.model.text.escaping import escape_one_line

from ..client import Connection, run_dir
from ..invocation import invocation_from_process

if TYPE_CHECKING:
    from quorate.diagnosis.doctor import ListedService, VerdictSummary

# What a partition may do, by the name of the right.
PARTITION_RIGHTS = {
    "keep": "run services that need quorum",
    "fence": "fence",
    "write": "make final changes to the configuration",
    "take-over": "fail over services that need fencing",
}
# The exit of most services is noticed at once. For a "polled" service, only its next monitor operation notices it.
POLLED_SERVICES_SHOWN_MAX = 10


class Health(NamedTuple):
    """What the health summary adds to the manager's reply."""

    top_lines: tuple[str, ...]  # the warnings that `crm_mon` shows at the top
    headlines: tuple[str, ...] = ()  # those of them that do not come from the manager
    services: list[ListedService] | None = None  # None if their state is unknown
    is_service_down: bool = False
    failover: VerdictSummary | None = None  # None if there is no service, or their state is unknown


def query_status(environ: dict[str, str], *, cib: bool = False) -> protocol.StatusReply:
    """Ask the manager for the status, including the CIB if `cib` is set. Raises CommandFailed(102) if no manager
    answers.
    """
    with Connection(run_dir(environ), client="quorate") as connection:
        return connection.ask(protocol.StatusQuery(serial=connection.next_serial(), cib=cib), protocol.StatusReply)


def assess_health(reply: protocol.StatusReply) -> Health:
    """Return the health summary of a reply. Without a CIB, it has only the manager's warnings."""
    if reply.cib is None:
        return Health(top_lines=reply.banners)
    from lxml import etree

    from quorate.diagnosis.doctor import list_services, summarize_health, summarize_verdict
    from quorate.model.cib import Cib

    from .headlines import format_points, format_top_lines, is_service_down

    cib, now = Cib(etree.fromstring(reply.cib)), invocation_from_process("quorate", []).now()
    points = summarize_health(cib, now, reply)
    services = list_services(cib, now, points)
    return Health(
        top_lines=format_top_lines(points, now, reply),
        headlines=format_points(points, now),
        services=services,
        failover=summarize_verdict(cib, now, reply, points) if services else None,
        is_service_down=any(point.is_service_down for point in points) and is_service_down(cib.root, now, reply),
    )


def format_promises(reply: protocol.StatusReply) -> list[str]:
    """Return the nodes' promises (their commitments to self-fence), one line for each distinct promise."""
    from quorate.model.words import in_words

    return [in_words(message) for message in summarize_promises(reply.promises)]


def format_status(reply: protocol.StatusReply, health: Health | None = None) -> str:
    health = health or assess_health(reply)
    lines = [f"!! {banner}" for banner in health.top_lines]
    if lines:
        lines.append("")
    quorum = "yes" if reply.quorate else "NO"
    lines += [
        f"Cluster:  {reply.cluster}, engine {reply.engine}, version {reply.version}",
        f"Node:     {reply.node} (id {reply.node_id})",
        f"DC:       {reply.dc or 'none'}",
        f"Quorum:   {quorum}, {reply.votes} of {reply.expected_votes} votes",
    ]
    if denied_actions := [action for right, action in PARTITION_RIGHTS.items() if right not in reply.rights]:
        lines.append(f"May not:  {', '.join(denied_actions)}")
    if health.failover is not None:
        lines.append(f"Failover: {_format_failover(health.failover)}")
    if health.services is not None:
        lines += ["", "Services:" if health.services else "Services: none", *_format_services(health.services)]
    lines += ["", "Nodes:"]
    width = max((len(node.name) for node in reply.nodes), default=0)
    for node in sorted(reply.nodes, key=lambda n: n.id):
        lines.append(f"  {node.id:>4}  {node.name:<{width}}  {format_node_state(node)}  votes {node.votes}")
    if reply.promises:
        lines += ["", *(f"Promise:  {text}" for text in format_promises(reply))]
    if reply.fence_race is not None:
        lines += ["", f"Split:    {format_fence_race(reply.fence_race)}"]
    if reply.unplugged_nics:
        nics = ", ".join(reply.unplugged_nics)
        lines += ["", f"Carrier:  none on {nics}; {reply.node} counts as unplugged, and goes last after a split"]
    down_links = [link for link in reply.links if not link.up]
    if reply.links:
        lines += [
            "",
            f"Links:    {len(reply.links) - len(down_links)} of {len(reply.links)} up"
            + ("; see `quorate links`" if down_links else ""),
        ]
    if reply.polled_services:
        overflow_text = (
            f" and {len(reply.polled_services) - POLLED_SERVICES_SHOWN_MAX} more"
            if len(reply.polled_services) > POLLED_SERVICES_SHOWN_MAX
            else ""
        )
        lines += [
            "",
            f"Polled:   {', '.join(reply.polled_services[:POLLED_SERVICES_SHOWN_MAX])}{overflow_text}; on this node, only the next "
            "monitor notices when they exit",
        ]
    return "\n".join(map(escape_one_line, lines)) + "\n"


def _format_failover(verdict: VerdictSummary) -> str:
    from quorate.model.words import in_words

    return in_words(verdict.message)


def _failover_as_dict(verdict: VerdictSummary) -> dict[str, object]:
    return {
        "answer": verdict.answer.value,
        "text": _format_failover(verdict),
        "checked_at": verdict.checked_at,
        "may_run_twice": verdict.may_run_twice,
    }


def _format_services(services: list[ListedService]) -> list[str]:
    width = max((len(service.name) for service in services), default=0)
    lines = []
    for service in services:
        state = "partly running" if service.state == "partly" else service.state
        nodes = ", ".join(f"{node} (promoted)" if node in service.promoted_nodes else node for node in service.nodes)
        mark = "DOWN, " if service.is_down and service.state != "unknown" else ""
        lines.append(f"  {service.name:<{width}}  {mark}{state}" + (f" on {nodes}" if nodes else ""))
    return lines


def format_fence_race(race: protocol.FenceRacePrediction) -> str:
    first_time, second_time = (
        f"after {wait_ms / 1000:g} s" if wait_ms else "at once"
        for wait_ms in (race.first_after_ms, race.second_after_ms)
    )
    verdict = f"{race.first} wins if it is alive" if race.has_turns else "both nodes may be powered off"
    random_text = f", plus up to {race.random_ms / 1000:g} s at random" if race.random_ms else ""
    return f"{verdict}: {race.first} would fence {first_time}, and {race.second} {second_time}{random_text}"


def format_node_state(node: protocol.NodeInfo) -> str:
    if not node.in_view:
        return "absent"
    if not node.has_manager:
        return "up, manager absent"
    return "member" if node.synced else "member, joining"


def format_links(links: tuple[protocol.LinkState, ...]) -> str:
    if not links:
        return "This node has no peers.\n"
    rows = [("peer", "link", "kind", "address", "state")]
    rows += [(link.peer, link.link, link.kind, link.address, "up" if link.up else "DOWN") for link in links]
    widths = [max(len(row[column]) for row in rows) for column in range(5)]
    return "".join(
        "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip() + "\n" for row in rows
    )


def format_json(reply: protocol.StatusReply, health: Health | None = None) -> str:
    import msgspec

    health = health or assess_health(reply)
    value = msgspec.to_builtins(reply)
    for key in ("type", "serial", "rc", "message", "cib", "fences", "incidents", "failover_verdict"):
        value.pop(key, None)
    value["headlines"] = health.headlines
    value["services"] = msgspec.to_builtins(health.services)
    value["failover"] = None if health.failover is None else _failover_as_dict(health.failover)
    value["self_fencing"] = format_promises(reply)
    return json.dumps(value, indent=2) + "\n"
