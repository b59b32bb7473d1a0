"""Metrics of votes and rings under Corosync's names, and of quorum disks under SBD's names, for the console's
`/metrics` endpoint.

The names are the same whether Corosync or quorate's own membership layer carries the heartbeats. An *arbiter* is an
external tie-breaker with votes, such as a quorum disk. `node.in_view` means that the node is in the current membership.
"""

from __future__ import annotations

from quorate.core.arbitration import disk_timing
from quorate.model.arbiters import Verdict
from quorate.model.messages.protocol import StatusReply
from quorate.model.settings import SerialLink, Settings

from .samples import MetricFamily, MetricSamples

QUORATE = MetricFamily(name="ha_cluster_corosync_quorate", help_text="Whether this node has quorum")
RINGS = MetricFamily(
    name="ha_cluster_corosync_rings",
    labels=("ring_id", "node_id", "number", "address"),
    help_text="Whether the heartbeat link works to every node that is up. 0 means that it is faulty",
)
RING_ERRORS = MetricFamily(name="ha_cluster_corosync_ring_errors", help_text="How many heartbeat links are faulty")
MEMBER_VOTES = MetricFamily(
    name="ha_cluster_corosync_member_votes",
    labels=("node_id", "node", "local"),
    help_text="Votes of each node that this node sees",
)
QUORUM_VOTES = MetricFamily(
    name="ha_cluster_corosync_quorum_votes",
    labels=("type",),
    help_text="Votes that are expected, present and needed, including the votes of arbiters",
)


def add_vote_and_ring_samples(samples: MetricSamples, reply: StatusReply, settings: Settings | None) -> None:
    samples.put(QUORATE, reply.quorate)
    votes = {
        "expected_votes": reply.expected_votes,
        "highest_expected": reply.expected_votes,
        "total_votes": reply.votes,
        "quorum": _votes_needed(reply, settings),
    }
    for kind, number in votes.items():
        samples.put(QUORUM_VOTES, number, type=kind)
    for node in reply.nodes:
        if node.in_view:
            samples.put(
                MEMBER_VOTES,
                node.votes,
                node_id=str(node.id),
                node=node.name,
                local="true" if node.id == reply.node_id else "false",
            )
    _add_ring_samples(samples, reply, settings)


def _votes_needed(reply: StatusReply, settings: Settings | None) -> int:
    if settings is not None and settings.quorum.two_node and len(reply.nodes) == 2:
        return 1
    return reply.expected_votes // 2 + 1


def _add_ring_samples(samples: MetricSamples, reply: StatusReply, settings: Settings | None) -> None:
    """Add the state of each link. A link does not count as faulty just because a peer is offline."""
    online_nodes = {node.name for node in reply.nodes if node.in_view}
    faulty_links = {link.link for link in reply.links if not link.up and link.peer in online_nodes}
    # the id of the current membership, which is shown as Corosync's ring id
    counter, coordinator, _ = reply.view
    addresses = _local_link_addresses(reply, settings)
    for number, (name, address) in enumerate(addresses.items()):
        samples.put(
            RINGS,
            name not in faulty_links,
            ring_id=f"{coordinator:x}.{counter:x}",
            node_id=str(reply.node_id),
            number=str(number),
            address=address,
        )
    samples.put(RING_ERRORS, len(faulty_links & addresses.keys()))


def _local_link_addresses(reply: StatusReply, settings: Settings | None) -> dict[str, str]:
    """Return this node's address on each link, in the order of quorate.toml. The addresses are "" if the file cannot be
    read.
    """
    if settings is None:
        return dict.fromkeys(sorted({link.link for link in reply.links}), "")
    return {
        link.name: (link.devices if isinstance(link, SerialLink) else link.addresses).get(settings.node, "")
        for link in settings.my_links
    }


SBD_DEVICES = MetricFamily(
    name="ha_cluster_sbd_devices",
    labels=("device", "status"),
    help_text="The device of a quorum disk. unhealthy means that it is missing or does not answer. Always 1",
)
SBD_TIMEOUTS = MetricFamily(
    name="ha_cluster_sbd_timeouts",
    labels=("device", "type"),
    help_text="Seconds until the watchdog resets the node, or until a node that was sent a poison pill counts as off",
)


def add_disk_samples(
    samples: MetricSamples, settings: Settings, reply: StatusReply | None, missing_devices: frozenset[str]
) -> None:
    arbiter_states = reply.arbiters if reply is not None else ()
    silent_arbiters = {arbiter.name for arbiter in arbiter_states if arbiter.last_verdict == Verdict.SILENT.value}
    for arbiter in settings.arbiters:
        if arbiter.kind != "disk":
            continue
        device = arbiter.options["device"]
        is_healthy = device not in missing_devices and arbiter.name not in silent_arbiters
        samples.put(SBD_DEVICES, 1, device=device, status="healthy" if is_healthy else "unhealthy")
        times = disk_timing.times_of(settings, arbiter)
        if times.watchdog_ms:
            samples.put(SBD_TIMEOUTS, times.watchdog_ms / 1000, device=device, type="watchdog")
            # the time from a poison pill until the node is certainly off
            samples.put(SBD_TIMEOUTS, disk_timing.death_ms(times) / 1000, device=device, type="msgwait")
