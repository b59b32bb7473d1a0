"""The input to arbitration: what the manager knows about the members and the absent nodes."""

from __future__ import annotations

import msgspec

from quorate.core.lost_nodes.node import LostNode


class ArbitrationFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the manager currently knows about the members and the absent nodes. This is the input to arbitration."""

    synced: bool  # The members of this view have synchronized their state.
    is_dc: bool
    votes: int  # The members' own votes, without those of arbiters.
    max_member_votes: int = msgspec.field(name="largest")  # The most votes that any one member has.
    # Every voting node is present with its manager. A node whose manager is restarting does not count as present: it
    # may be lost next, with no grace period.
    has_all_voters: bool = msgspec.field(name="complete")
    members: tuple[str, ...]
    lost_nodes: tuple[LostNode, ...] = msgspec.field(name="lost")
    # The services of the members outweigh those that the absent nodes ran.
    has_most_services: bool = msgspec.field(default=True, name="leads")
    # Nodes that have announced themselves in this view but do not have the state yet.
    joining: tuple[str, ...] = ()
    # Absent nodes that are known to run nothing.
    known_stopped: tuple[str, ...] = msgspec.field(default=(), name="settled")
    # Absent nodes that left with services running.
    left_with_services: tuple[str, ...] = msgspec.field(default=(), name="holding")
    is_unplugged: bool = False  # This node has lost all others, and has no carrier (see `own_carrier`).
    # The member that needs the grant for a moment, so that the arbiters record a lineage which only its disk has.
    recording_member: str | None = None

    @property
    def needs_arbiters(self) -> bool:
        """Whether the arbiters' verdicts matter to the members now."""
        return self.synced and (bool(self.lost_nodes) or not self.has_all_voters)


NO_FACTS = ArbitrationFacts(
    synced=False, is_dc=False, votes=0, max_member_votes=0, has_all_voters=False, members=(), lost_nodes=()
)
