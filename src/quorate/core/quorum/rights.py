"""The four rights of a node, as a pure function of what is known.

Decided here: may this partition *keep* what runs, *fence*, *write* the configuration, *take over*. The rules:

* Quorum: more than half of the expected votes among members (a graced manager's node counts: nothing moves because of
  it) and arbiters whose grant this side holds. `two_node`: one vote of two is enough. `tie_breakers`: exactly half of the
  votes is enough with the first of them among the members. `wait_for_all`: before a partition has any right from quorum,
  one of its members must have been, since it was started, in a view with every configured node, or an arbiter has granted.
  A node that has just been started, alone, while a change of the engine is open, must have looked on both (`manager/settings/switching`).
* keep: quorum, or a policy that lets the partition go on (ignore, freeze), or the moment of thought after the loss of a
  member in which an arbiter may still answer, or in which this node is the last to change its engine. demote keeps what is
  not promoted; stop and suicide keep nothing.
* fence: quorum, or policy ignore where no arbiter votes.
* write: quorum, and the partition's epoch is durable where the log demands it (told by replication).
* take over: what fence needs, and every absent node settled (`conditions`).
* An objection by a vetoing arbiter takes all four and quorum, while a node is absent that is not settled; otherwise it is
  told and changes nothing. One that has not spoken yet takes all but keep.
* Nodes whose files differ in who counts (`agreement`), while nothing was agreed, have none but keep: nothing is begun or ended.

Invariant: two partitions of one cluster never both have `take_over` by majority; with `two_node` or policy ignore it is
the settling of the other that excludes it, so at most one is left alive to use it.

Source: Corosync's votequorum(5) for the names and meaning of two_node and wait_for_all; Pacemaker Explained,
no-quorum-policy.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.core.events import Rights
from quorate.core.quorum.conditions import Presence, blocks_takeover

# What arbiters have said to this side, as far as rights follow from it. A pure value: printed, compared, enumerated.


class Standing(msgspec.Struct, frozen=True, kw_only=True):
    """What the arbiters have said to this side of the cluster. `granted`: votes of the arbiters whose grant this side holds. `awaited`:
    votes of those that have not said a word in this view. `objections`: vetoing arbiters that object, or are silent, as "name:cause".
    `unheard`: vetoing arbiters that have not said a word in this view, while the moment of thought lasts. `grace`: that moment, which
    begins when a side that had quorum loses a member; only in it does the right to keep outlive the votes. `leaving`: of `granted`, the
    votes of arbiters that only the former settings have, while a change of the settings is not over; `coming`: of those that only the next
    ones have."""

    granted: int = 0
    leaving: int = 0
    coming: int = 0
    awaited: int = 0
    objections: tuple[str, ...] = ()
    unheard: tuple[str, ...] = ()
    grace: bool = False


NOBODY_ASKED = Standing()


POLICIES = ("stop", "freeze", "ignore", "demote", "suicide", "fence")
NO_RIGHTS = Rights(
    keep=False, fence=False, write=False, take_over=False, quorate=False, policy="stop", why=(("all", "no-view"),)
)


class Electorate(msgspec.Struct, frozen=True, kw_only=True):
    """Who votes. `votes` by node name; `expected` their sum; `arbiter_votes` the sum of those that can grant.
    `tie_breakers`: names, the first of which that has a vote breaks a tie. `voters`: who of the configured nodes votes now (None:
    all; `core/quorum/last_man`). `former`: the electorate that is being left while a change is not over, of voters or of the cluster's
    settings: it must give a majority too. `awaited`: nodes that were added and have not been here yet; they have a place and no vote."""

    votes: Mapping[str, int]
    two_node: bool = False
    wait_for_all: bool = False
    arbiter_votes: int = 0
    tie_breakers: tuple[str, ...] = ()
    last_man_standing: bool = False
    voters: tuple[str, ...] | None = None
    former: Electorate | None = None
    awaited: tuple[str, ...] = ()

    @property
    def expected(self) -> int:
        return self.count(tuple(self.votes))

    @property
    def names(self) -> tuple[str, ...]:
        """Every node that has a place here, of the former electorate too."""
        former = self.former.names if self.former is not None else ()
        return tuple(dict.fromkeys((*self.votes, *self.awaited, *former)))

    @property
    def majority(self) -> int:
        """The least number of nodes' votes that two disjoint partitions cannot both have: of disks, for the log. Of a pair each may go on
        alone, whatever votes it has, so only both are a majority."""
        return self.expected if self._is_pair else self.expected // 2 + 1

    @property
    def needed(self) -> int:
        """The least number of votes, arbiters' among them, that two sides cannot both have: for rights."""
        if self._is_pair:
            return 1
        return (self.expected + self.arbiter_votes) // 2 + 1 if self.arbiter_votes else self.majority

    @property
    def tie_breaker(self) -> str | None:
        """The node that breaks a tie, the same for everybody whoever is away: a later name counts only if the earlier ones
        have no vote."""
        return next((name for name in self.tie_breakers if self.count((name,))), None)

    @property
    def shares_quorum(self) -> bool:
        """Whether each of two partitions may have quorum at the same time; while a change is not over, one that does not know of it."""
        return self._is_pair or (self.former is not None and self.former.shares_quorum)

    @property
    def _is_pair(self) -> bool:
        return self.two_node and len(self.votes) == 2

    @property
    def counted(self) -> tuple[tuple[dict[str, int], int], ...]:
        """The votes of the present voters, and how many of them are a majority, for each electorate that must agree."""
        voters = {name: votes for name, votes in self.votes.items() if self.voters is None or name in self.voters}
        return ((voters, self.majority), *(self.former.counted if self.former is not None else ()))

    def count(self, names: Mapping[str, Presence] | tuple[str, ...]) -> int:
        voters = self.voters
        return sum(self.votes.get(name, 0) for name in names if voters is None or name in voters)

    def shuts_out(self, names: tuple[str, ...]) -> bool:
        """Whether no partition without `names` can have quorum, whatever arbiters tell it. Never certain where nodes may leave
        the electorate. While a change is not over the others may know of it or not."""
        others = self.expected - self.count(names)
        ties = 2 * others == self.expected and self.tie_breaker is not None and self.tie_breaker not in names
        alone = others + self.arbiter_votes < self.needed and not ties and not self.last_man_standing
        return alone and (self.former is None or self.former.shuts_out(names))

    @property
    def blocking_votes(self) -> int:
        """The votes with which any nodes shut the others out, or 0 where that does not follow from their number."""
        return (
            0
            if self.last_man_standing or self.tie_breaker is not None
            else self.expected + self.arbiter_votes - self.needed + 1
        )

    def has_majority(self, names: tuple[str, ...]) -> bool:
        """Whether these nodes are a majority of this electorate, and of the former one while a change is not over. The log counts disks by
        it."""
        return self.count(names) >= self.majority and (self.former is None or self.former.has_majority(names))


class QuorumFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the rights follow from. `presences`: every node of the electorate (missing: unseen). `seen_all`: a member
    has been in a complete view since it was started. `writable`: the log can commit configuration entries."""

    presences: Mapping[str, Presence]
    seen_all: bool
    synced: bool
    writable: bool
    policy: str
    vetoed: bool = False  # by the engine's own quorum
    disputed: bool = False  # nodes that may act count by different files
    seeks_engine: bool = False  # the others may be together on another engine, and this node has not looked there yet
    awaits_engine: bool = False  # all change their engine, and this node's has not ended yet: the others may be ahead
    standing: Standing = NOBODY_ASKED


def present_votes(electorate: Electorate, presences: Mapping[str, Presence]) -> int:
    """Votes of members that hold the state, and of graced nodes."""
    here = (Presence.ONLINE, Presence.GRACED)
    return electorate.count(tuple(name for name in electorate.votes if presences.get(name, Presence.UNSEEN) in here))


def breaks_tie(electorate: Electorate, presences: Mapping[str, Presence]) -> bool:
    """Exactly half of the votes, and the tie-breaking node among them."""
    breaker = electorate.tie_breaker
    if breaker is None or presences.get(breaker, Presence.UNSEEN) not in (Presence.ONLINE, Presence.GRACED):
        return False
    return 2 * present_votes(electorate, presences) == electorate.expected


def is_quorate(electorate: Electorate, known: QuorumFacts) -> tuple[bool, str]:
    """Whether this partition has quorum, and the code of the reason when it has not."""
    if known.vetoed:
        return False, "vetoed"
    granted = known.standing.granted - (known.standing.leaving if electorate.former is not None else 0)
    votes = present_votes(electorate, known.presences) + granted
    if votes < electorate.needed and not breaks_tie(electorate, known.presences):
        return False, "votes"
    if electorate.former is not None and not is_quorate(electorate.former, _as_before(known))[0]:
        return False, "votes"
    if electorate.wait_for_all and not known.seen_all and not granted:
        return False, "wait-for-all"
    if known.seeks_engine and not granted:
        return False, "engine"
    return True, ""


def _as_before(known: QuorumFacts) -> QuorumFacts:
    """What counts for the electorate that is being left."""
    standing = known.standing
    if not standing.coming:
        return known
    return msgspec.structs.replace(
        known, standing=msgspec.structs.replace(standing, granted=standing.granted - standing.coming, coming=0)
    )


def _is_deliberating(electorate: Electorate, known: QuorumFacts, contested: bool) -> bool:
    """Whether an arbiter's word that is still to come may decide for this side, and the moment for it is not over."""
    standing = known.standing
    if not standing.grace or (contested and standing.objections):
        return False
    quorate, reason = is_quorate(electorate, known)
    if quorate:
        return contested and bool(standing.unheard)
    hoped = present_votes(electorate, known.presences) + standing.granted + standing.awaited
    return reason == "votes" and standing.awaited > 0 and hoped >= electorate.needed


def rights(electorate: Electorate, known: QuorumFacts) -> Rights:
    """The four rights of the partition that `known` describes."""
    policy = known.policy if known.policy in POLICIES else "stop"
    if not known.synced:
        return msgspec.structs.replace(NO_RIGHTS, policy=policy, why=(("all", "not-synced"),))
    unsettled = sorted(name for name in electorate.names if blocks_takeover(known.presences.get(name, Presence.UNSEEN)))
    standing = known.standing
    quorate, reason = is_quorate(electorate, known)
    ignored = policy == "ignore" and not electorate.arbiter_votes and (known.seen_all or not electorate.wait_for_all)
    ignored = ignored and not known.seeks_engine
    deliberating = _is_deliberating(electorate, known, bool(unsettled)) or (
        known.awaits_engine and not (quorate or ignored)
    )
    objected = bool(unsettled and standing.objections)
    if objected or (unsettled and standing.unheard):
        quorate = ignored = False
        reason = ",".join(standing.objections) or "unheard:" + ",".join(standing.unheard)
    missing: list[tuple[str, str]] = []
    keep = not objected and (quorate or deliberating or policy in ("ignore", "freeze"))
    if known.disputed:
        quorate = ignored = False
        deliberating, reason = keep, "files"
    fence = quorate or ignored
    write = (quorate or ignored) and known.writable
    take_over = fence and not unsettled
    if not keep:
        missing.append(("keep", reason))
    if not fence:
        missing.append(("fence", reason))
    if not write:
        missing.append(("write", reason or "epoch-not-durable"))
    if not take_over:
        missing.append(("take-over", reason if not fence else "unsettled:" + ",".join(unsettled)))
    return Rights(
        keep=keep,
        fence=fence,
        write=write,
        take_over=take_over,
        quorate=quorate,
        policy=policy,
        why=tuple(missing),
        deliberating=deliberating,
    )


# Whether two sides of a cut cluster may serve at the same time, were it not for fencing.
# One rule for every number of nodes, policy and arbiter: it asks for the rights themselves. For each node that is cut off from the
# others, and for the others that are cut off from it: may one side take over while the other may go on with what it runs? An arbiter that
# grants does so to the side that takes over. Larger sides cannot do more than "all but one", so these divisions stand for all.

LEAVES_SERVICES = "demote"  # without quorum this policy stops only what is promoted


def sides_may_overlap(electorate: Electorate, policy: str) -> bool:
    """One side may take over, and the other goes on."""
    return any(
        _may_take_over(electorate, policy, taking) and _goes_on(electorate, policy, left)
        for taking, left in _divisions(electorate)
    )


def one_may_take_over(electorate: Electorate, policy: str) -> bool:
    """Whether after some cut there is a side that takes over what the other had."""
    return any(_may_take_over(electorate, policy, taking) for taking, _ in _divisions(electorate))


def _divisions(electorate: Electorate) -> list[tuple[tuple[str, ...], tuple[str, ...]]]:
    names = tuple(electorate.votes)
    found = []
    for name in names if len(names) > 1 else ():
        others = tuple(other for other in names if other != name)
        found += [(others, (name,)), ((name,), others)]
    return found


def _may_take_over(electorate: Electorate, policy: str, side: tuple[str, ...]) -> bool:
    granted = Standing(granted=electorate.arbiter_votes) if electorate.arbiter_votes else NOBODY_ASKED
    return rights(electorate, _known(electorate, policy, side, granted)).fence


def _goes_on(electorate: Electorate, policy: str, side: tuple[str, ...]) -> bool:
    return policy == LEAVES_SERVICES or rights(electorate, _known(electorate, policy, side, NOBODY_ASKED)).keep


def _known(electorate: Electorate, policy: str, side: tuple[str, ...], standing: Standing) -> QuorumFacts:
    presences = {name: Presence.ONLINE if name in side else Presence.LOST for name in electorate.votes}
    return QuorumFacts(presences=presences, seen_all=True, synced=True, writable=True, policy=policy, standing=standing)
