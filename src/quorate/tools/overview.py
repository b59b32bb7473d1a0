"""The commands `quorate status` and `quorate links`, which show the state of the stack itself (crm_mon shows the
resources).

All data comes from one reply of the manager (the node's cluster daemon). The exit code is 0 if this node has quorum and
every link is up, 1 if not, and 102 if the cluster is not running on this node.

Terms in the output:
- engine: the membership layer, which is either quorate's own or Corosync.
- view: one agreed membership. Its epoch is a number that grows with each view.
- promise: a node's commitment to self-fence.
"""

from __future__ import annotations

import json
import time

from quorate.model.escaping import escape_one_line
from quorate.model.messages import protocol
from quorate.model.promise_summary import summarize_promises

from .client import Connection, run_dir

# What a partition may do: keep its resources running, fence, change the CIB, and take over a lost node's resources.
PARTITION_RIGHTS = ("keep", "fence", "write", "take-over")
# The exit of most services is noticed at once. For a "polled" service, only its next monitor operation notices it.
POLLED_SERVICES_SHOWN_MAX = 10


def query_status(environ: dict[str, str], *, cib: bool = False) -> protocol.StatusReply:
    """Ask the manager for the status, including the CIB if `cib` is set. Raises CommandFailed(102) if no manager
    answers.
    """
    with Connection(run_dir(environ), client="quorate") as connection:
        return connection.ask(protocol.StatusQuery(serial=connection.next_serial(), cib=cib), protocol.StatusReply)


def headlines_of(reply: protocol.StatusReply) -> tuple[str, ...]:
    """Return the health check's warnings about what is down and what one more failure would take down. There are none
    if the reply has no CIB.
    """
    from lxml import etree

    from .monitor.headlines import headlines

    return () if reply.cib is None else headlines(etree.fromstring(reply.cib), int(time.time()), reply)


def top_lines_of(reply: protocol.StatusReply) -> tuple[str, ...]:
    """Return the warnings that `crm_mon` shows at the top of the status."""
    from lxml import etree

    from .monitor.headlines import top_lines

    return reply.banners if reply.cib is None else top_lines(etree.fromstring(reply.cib), int(time.time()), reply)


def format_promises(reply: protocol.StatusReply) -> list[str]:
    """Return the nodes' promises (their commitments to self-fence), one line for each distinct promise."""
    from quorate.model.words import in_words

    return [in_words(message) for message in summarize_promises(reply.promises)]


def format_status(reply: protocol.StatusReply) -> str:
    lines = [f"!! {banner}" for banner in top_lines_of(reply)]
    if lines:
        lines.append("")
    quorum = "yes" if reply.quorate else "NO"
    granted_rights = [right for right in PARTITION_RIGHTS if right in reply.rights]
    lines += [
        f"Cluster:  {reply.cluster}, engine {reply.engine}, version {reply.version}",
        f"Node:     {reply.node} (id {reply.node_id}), controller {reply.controller_state or 'not started'}",
        f"DC:       {reply.dc or 'none'}",
        f"Quorum:   {quorum}, {reply.votes} of {reply.expected_votes} votes",
        f"Rights:   {', '.join(granted_rights) or 'none'}",
        f"View:     {'.'.join(str(part) for part in reply.view)}, epoch {reply.epoch}",
        "",
        "Nodes:",
    ]
    width = max((len(node.name) for node in reply.nodes), default=0)
    for node in sorted(reply.nodes, key=lambda n: n.id):
        lines.append(f"  {node.id:>4}  {node.name:<{width}}  {format_node_state(node)}  votes {node.votes}")
    if reply.promises:
        lines += ["", *(f"Promise:  {text}" for text in format_promises(reply))]
    if reply.fence_race is not None:
        lines += ["", f"Split:    {format_fence_race(reply.fence_race)}"]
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


def format_json(reply: protocol.StatusReply) -> str:
    import msgspec

    value = msgspec.to_builtins(reply)
    for key in ("type", "serial", "rc", "message", "cib", "fences"):
        value.pop(key, None)
    value["headlines"] = headlines_of(reply)
    value["self_fencing"] = format_promises(reply)
    return json.dumps(value, indent=2) + "\n"
