"""Scenarios in which one node of the simulated store is in trouble, and the other must not suffer from it.

They check that only if no other fault is at work. See `scenarios` for the terms.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import Violation
from quorate.store.core.claims import claim_key, holder_of

if TYPE_CHECKING:
    from . import interfaces
    from .node import Node
    from .run import StorePair

# An earlier round can leave timers that restart a process, or a disk write that is still slow, for this long.
SETTLING_NS = 31 * SECOND


def dead_standby(pair: StorePair, node: Node) -> str:
    """Cut the power of a node and of its fence device, while the peer writes.

    The peer must keep answering reads, also after a restart of its process.
    """
    is_checked, survivor = is_calm(pair), pair.clients[node.peer.name]
    for _ in range(1000):
        if all(map(_is_idle, pair.nodes)):
            break
        pair.world.run_until(pair.world.now + MILLISECOND)
    else:
        is_checked = False
    pair.manager.is_fence_device_working = False
    node.power_off()
    survivor.write_burst(3)
    pair.world.run_until(pair.world.now + pair.group.token_ns + 2 * SECOND)
    if pair.rng.random() < 0.5:
        peer_of(pair, node).restart_process()
        pair.world.run_until(pair.world.now + SECOND)
    asked_at = pair.world.now
    survivor.read()
    if is_checked and survivor.last_fresh_read_at < asked_at:
        raise Violation("read-refused", f"{node.peer.name} answers no read, though only its peer was lost")
    return "loses its power, and so does its fence device"


def slow_standby(pair: StorePair, node: Node) -> str:
    """Make every write of a node without a leader key take seconds. The peer must soon accept changes again."""
    client = pair.clients[node.name]
    client.is_leader = False
    client.forget_lease()
    pair.world.run_until(pair.world.now + 20 * SECOND)
    is_checked = is_calm(pair)
    node.disk.extra_latency_ns = pair.rng.randint(2600, 4900) * MILLISECOND
    node.last_fault_at = pair.world.now + 60 * SECOND
    pair.clients[node.peer.name].write_burst(1)
    if is_checked:
        check_serves_undisturbed(pair, node.peer, after_s=3.3, for_s=25)
    return f"each write of its disk takes {node.disk.extra_latency_ns // MILLISECOND} ms"


def slow_leader(pair: StorePair, node: Node) -> str:
    """Hang the disk of a node with a leader key for 4 s. It must not withdraw for that."""
    is_checked = is_calm(pair)
    store = node.store
    node.disk.hangs_until = pair.world.now + 4 * SECOND
    pair.world.run_until(pair.world.now + 4 * SECOND)
    if is_checked and store is not None and store.has_withdrawn:
        if store.log.table.contested_keys_without_claims(node.name):
            raise Violation("leader-withdraws", f"{node.name} gives up its leader key after a short stall of its disk")
    return "its disk hangs for 4 s"


def full_standby(pair: StorePair, node: Node) -> str:
    """Fill the disk of a node whose job then ends. The peer must accept changes, and must free that job's claim."""
    is_checked, client = is_calm(pair), pair.clients[node.name]
    client.claim("job")
    client.keep_claims(10 * SECOND)
    pair.world.run_until(pair.world.now + SECOND)
    node.disk.writes_to_fail = 1 << 30
    node.last_fault_at = pair.world.now + 60 * SECOND
    pair.clients[node.peer.name].write_burst(1)
    if not is_checked:
        return "its disk is full"
    check_serves_undisturbed(pair, node.peer, after_s=1, for_s=7)
    client.release("job")
    pair.world.run_until(pair.world.now + SECOND)
    assert node.peer.store is not None
    row = node.peer.store.log.table.rows.get(claim_key("job"))
    if row is not None and holder_of(row).node == node.name:
        raise Violation("claim-stays", f"{node.name} cannot release a claim while its disk is full")
    return "its disk is full, and its job ends"


def is_calm(pair: StorePair) -> bool:
    """Return whether no other fault is at work. If no other scenario runs in this round, wait for that."""
    if not pair.is_only_scenario:
        return False
    pair.world.run_until(pair.world.now + SETTLING_NS)
    return all(node.store is not None and node.store.is_replicating for node in pair.nodes)


def check_serves_undisturbed(pair: StorePair, node: interfaces.Node, *, after_s: float, for_s: float) -> None:
    """Check that a node accepts changes and refuses no request for `for_s`, beginning in `after_s`."""
    client = pair.clients[node.name]
    pair.world.run_until(pair.world.now + int(after_s * SECOND))
    began_at, change_count = pair.world.now, client.change_count
    client.write_burst(1)
    pair.world.run_until(pair.world.now + int(for_s * SECOND))
    if client.last_refusal_at > began_at or client.change_count == change_count:
        raise Violation("held-up", f"{node.name} refuses requests, though only its peer is in trouble")


def peer_of(pair: StorePair, node: Node) -> Node:
    return next(other for other in pair.nodes if other is not node)


def _is_idle(node: Node) -> bool:
    store = node.store
    return (
        store is not None and store.log.committed_count == store.log.length and not any(store.clients.pending_changes())
    )


SCENARIOS = (dead_standby, slow_standby, slow_leader, full_standby)
