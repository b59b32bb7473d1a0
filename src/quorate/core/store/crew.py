"""The crew rule: when a node may go on alone, and whose state counts when the two meet. Pure functions.

The *crew* are the disks that must have every acknowledged change. A node is *unbroken* if, in this boot, it has had the whole state and the
crew of both on its disk. To go on alone, a node needs the other off. So an unbroken node knows that nobody went on without it: for that,
it would have to be off itself.

* A node whose crew is its own disk alone went on alone, and has everything.
* A node with the crew of both may go on alone only if it is unbroken. One that has booted since cannot know whether the other did.
* When the two meet, the higher generation counts; then the disk that is in its own crew; then the longer log. This node must be
  unbroken, or every disk of its crew must be here: a new, empty disk is no member.

`quorate simulate --store` searches for an order of faults in which an acknowledged change is lost.
"""

from __future__ import annotations

from quorate.model.store.between import StoreHello
from quorate.model.store.entries import Crew


def may_go_on_alone(disk: str, crew: Crew, *, is_unbroken: bool) -> bool:
    """Whether this disk has every acknowledged change, when the other node is off or has stepped aside."""
    return crew.disks == (disk,) or (is_unbroken and disk in crew.disks)


def alone(disk: str, crew: Crew) -> Crew:
    """The next crew, of this disk alone. It must be on disk before the first change that the other node does not have."""
    return Crew(crew.generation + 1, (disk,))


def both(one: StoreHello, other: StoreHello, crew: Crew) -> Crew:
    """The crew of the two nodes that have met. The generation grows only when the crew changes."""
    disks = pair(one, other)
    return crew if crew.disks == disks else Crew(crew.generation + 1, disks)


def pair(one: StoreHello, other: StoreHello) -> tuple[str, ...]:
    return tuple(sorted((one.disk, other.disk)))


def source(one: StoreHello, other: StoreHello) -> StoreHello:
    """Whose state counts. The same on both nodes."""
    return max(one, other, key=_rank)


def _rank(hello: StoreHello) -> tuple[bool, int, bool, int, str]:
    crew = hello.crew
    return bool(crew.disks), crew.generation, hello.disk in crew.disks, hello.length, hello.node


def is_whole(hello: StoreHello, other: StoreHello) -> bool:
    """Whether the source has every acknowledged change. Two empty disks begin a new store."""
    if not hello.crew.disks:
        return True
    return hello.is_unbroken or {*hello.crew.disks} <= {hello.disk, other.disk}


def stays_unbroken(joiner: StoreHello, source: StoreHello) -> bool:
    """The joiner replaces its state at one stroke, and until then no change is accepted: a flapping cable breaks nobody."""
    return joiner.is_unbroken and joiner.crew == source.crew
