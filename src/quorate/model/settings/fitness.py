"""Whether a node could live by other settings: what its courier is asked before a change, and what it answers."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from .agreed import Agreed


class Fit(msgspec.Struct, frozen=True, kw_only=True, tag="fit"):
    """Ask whether a node could live by these settings. Answer: `Fitness`."""

    agreed: Agreed


class Fitness(msgspec.Struct, frozen=True, kw_only=True):
    """A node's answer to `Fit`, in sentences without the node's name. `objections`: the change would cost this node its place. `keys`:
    fingerprints of the cluster's keys that it has. `file`: what its quorate.toml says, None when that cannot be used. `is_behind`: nobody
    has edited that file, it is written anew in a moment. `arbiters`: what is wrong with those that would be of no use to it; it stands in
    `warnings`, too, for a node of an earlier release. `wall_ms`: its clock at the end of the look, which has taken `took_ms`."""

    objections: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    arbiters: Mapping[str, str] = {}
    keys: tuple[str, ...] = ()
    file: Agreed | None = None
    is_behind: bool = False
    wall_ms: int = 0
    took_ms: int = 0


class Follow(msgspec.Struct, frozen=True, kw_only=True, tag="follow"):
    """Write quorate.toml anew from these settings. Answer: whether it had to change."""

    agreed: Agreed


class SeeOut(msgspec.Struct, frozen=True, kw_only=True, tag="see-out"):
    """Empty and stop this node, and take it out of the settings. Answer: what is against it, "" when it is done. It is
    this very node that asks, so that word does not arrive."""

    node: str
    force: bool = False
