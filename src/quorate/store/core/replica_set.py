"""Pure functions that decide when one node of the two-node key-value store may continue alone, and whose state wins
when the nodes reconnect.

Two nodes have no majority once one is gone, so a node may continue alone when the other is powered off. But that is not
enough. Suppose that A goes down, B accepts changes alone and goes down too, and then A boots. The other node is off,
yet A lacks B's changes and must not continue. Two facts tell such cases apart:
- The *replica set* (`ReplicaSet`) names the disks that must have every acknowledged change. Its *generation* grows each
  time it changes.
- A node is *unbroken* if, during its current boot, it has had the complete state and the two-disk replica set on its
  disk. It has been up ever since, so it knows that the other node did not continue without it.

The rules are:
* A node whose replica set is just its own disk has continued alone, and has every change.
* A node with the two-disk replica set may continue alone only if it is unbroken. After a reboot it cannot know whether
  the other node did.
* When the nodes reconnect, the higher generation wins, then the disk that is in its own replica set, then the longer
  log. The winner (the *source*) must be unbroken, or every disk of its replica set must be present. A new, empty disk
  is not a member. The other node (the *joiner*) copies the source's state.

A *hello* (`StoreHello`) is the message in which each node describes its disk when they reconnect.

`python -m tests.campaigns --store` searches for a sequence of faults that loses an acknowledged change.
"""

from __future__ import annotations

from quorate.model.store.entries import ReplicaSet
from quorate.model.store.peer_messages import StoreHello


def can_continue_alone(disk: str, replica_set: ReplicaSet, *, is_unbroken: bool) -> bool:
    """Return whether this disk has every acknowledged change, given that the other node is off or has withdrawn from
    the store.
    """
    return replica_set.disks == (disk,) or (is_unbroken and disk in replica_set.disks)


def solo_replica_set(disk: str, replica_set: ReplicaSet) -> ReplicaSet:
    """Return the next replica set, with only this disk. The node must save it before it accepts a change alone."""
    return ReplicaSet(replica_set.generation + 1, (disk,))


def joint_replica_set(first: StoreHello, second: StoreHello, replica_set: ReplicaSet) -> ReplicaSet:
    """Return the replica set of both nodes. The generation grows only if the set changes."""
    disks = disk_pair(first, second)
    return replica_set if replica_set.disks == disks else ReplicaSet(replica_set.generation + 1, disks)


def disk_pair(first: StoreHello, second: StoreHello) -> tuple[str, ...]:
    return tuple(sorted((first.disk_id, second.disk_id)))


def choose_source(first: StoreHello, second: StoreHello) -> StoreHello:
    """Return the hello of the node whose state wins. Both nodes compute the same result."""
    return max(first, second, key=_source_rank)


def _source_rank(hello: StoreHello) -> tuple[bool, int, bool, int, str]:
    replica_set = hello.replica_set
    return (
        bool(replica_set.disks),
        replica_set.generation,
        hello.disk_id in replica_set.disks,
        hello.log_length,
        hello.node,
    )


def has_all_changes(source: StoreHello, joiner: StoreHello) -> bool:
    """Return whether the source has every acknowledged change. Two empty disks start a new store."""
    if not source.replica_set.disks:
        return True
    return source.is_unbroken or {*source.replica_set.disks} <= {source.disk_id, joiner.disk_id}


def stays_unbroken(joiner: StoreHello, source: StoreHello) -> bool:
    """Return whether the joiner stays unbroken while it copies the source's state.

    The joiner replaces its state atomically, and no change is accepted until then. It therefore stays unbroken even if
    the link flaps.
    """
    return joiner.is_unbroken and joiner.replica_set == source.replica_set
