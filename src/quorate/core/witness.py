"""The witness's decisions for one cluster: which side goes on, and whose power is cut. Pure; the grant itself is a lock of `core/locks`.
The service is `quorate.arbiter_servers.witness`.

It knows of the cluster what its nodes wrote, who contends, whose power is to be cut.

Rules:
* A contest begins with the first side that asks while nobody holds the grant, and ends when every node that is heard is of a
  side that has asked, or after `settle_ns`. Then the best side (`better`) may take the grant, and only that one, for another
  `settle_ns`. A better side that is heard but does not ask is not waited for any longer.
* The power of a loser is cut when the grant is given, or extended, to a side without it: a node that wrote, in this boot, that it
  was in the cluster (with others, or serving), and did not leave cleanly. Not a node that was never heard: nothing is known of it.
  One that has lately written that it is with the holder, and did not contend, may be joining that side: it is given until the next
  extension. Once for each boot; a cut that failed is tried again while that side holds the grant.
* A node may ask for another's power to be cut if its side holds the grant; while nobody does, if the witness has settled and
  the node's side has the target in it (a member that misbehaves) or is more than half of the cluster. So of two sides that
  shoot at each other one is refused.
* A target cut just now, of which nobody has heard since, is not cut again.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec

from quorate.model.ids import SECOND
from quorate.model.sentences import Said, say

JUST_NS = 30 * SECOND


class Cut(msgspec.Struct, frozen=True, kw_only=True):
    """Take the node's power. `boot_id`: of the boot that is meant, "" unknown. `why`: one sentence, for the record."""

    node: str
    boot_id: str
    why: Said


class ContestResult(msgspec.Struct, frozen=True, kw_only=True):
    """The outcome of a contest for the side that asks. `wins` is None if it is not decided before `at`."""

    wins: bool | None
    at: int = 0
    why: Said = ""


class Permission(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to whether a node's power may be cut. `done`: it is cut already. `why` is one sentence."""

    may: bool
    done: bool = False
    why: Said = ""


class _Node(msgspec.Struct):
    state: NodeState
    at: int
    was_member: bool = False  # in this boot, since it left cleanly
    has_lost: bool = False  # a contest, since it wrote this


class _Contest(msgspec.Struct):
    opened_at: int
    sides: dict[str, Side]
    winner: str = ""
    decided_at: int = 0


class _Grant(msgspec.Struct, frozen=True, kw_only=True):
    side: Side
    until: int


class Witness:
    def __init__(self, nodes: tuple[str, ...], *, settle_ns: int, silent_ns: int, cuts: bool = True) -> None:
        """Begin with nothing known of the nodes. What is older than `silent_ns` is not known any more. `cuts`: losers are cut without being
        asked for."""
        self.nodes = nodes
        self._settle_ns = settle_ns
        self._silent_ns = silent_ns
        self._cuts = cuts
        self._known: dict[str, _Node] = {}
        self._contest: _Contest | None = None
        self._grant: _Grant | None = None
        self._cut: dict[str, tuple[str, int]] = {}  # node -> boot that was cut for certain, and when
        self._cutting: set[str] = set()

    def report(self, state: NodeState, now: int) -> None:
        """`state.node` is one of the cluster's."""
        former = self._known.get(state.node)
        was_member = len(state.members) > 1 or state.serves > 0
        if former is not None and former.state.boot_id == state.boot_id and not former.state.leaving:
            was_member = was_member or former.was_member
        self._known[state.node] = _Node(state, now, was_member)
        for name in {state.node, *state.members}:
            self._cut.pop(name, None)  # it lives: a new boot, or the switch lied; either way it is not known to be off

    def fresh(self, now: int) -> dict[str, NodeState]:
        return {name: known.state for name, known in sorted(self._known.items()) if now - known.at <= self._silent_ns}

    def heard_at(self, node: str) -> int | None:
        known = self._known.get(node)
        return known.at if known else None

    def enter(self, side: Side, now: int) -> None:
        """The side asks for a grant that nobody has."""
        contest = self._contest
        if contest is None or (contest.winner and now - contest.decided_at > self._settle_ns):
            contest = self._contest = _Contest(opened_at=now, sides={})
        if not contest.winner:
            contest.sides[side.holder] = side

    def outcome(self, holder: str, now: int) -> ContestResult:
        contest = self._contest
        if contest is None:
            return ContestResult(wins=False, why=say("witness.no-contest"))
        if not contest.winner:
            deadline = contest.opened_at + self._settle_ns
            if now < deadline and not self._all_have_asked(contest, now):
                return ContestResult(wins=None, at=deadline)
            contest.winner = better(contest.sides.values(), self.fresh(now))[0].holder
            contest.decided_at = now
        if contest.winner == holder:
            return ContestResult(wins=True)
        return ContestResult(wins=False, why=say("witness.preferred", holder=contest.winner))

    def _all_have_asked(self, contest: _Contest, now: int) -> bool:
        fresh = self.fresh(now)
        asking = {name for side in contest.sides.values() for name in side.members}
        return all(rivals(side, fresh) <= asking for side in contest.sides.values())

    def granted(self, side: Side, until: int, now: int) -> tuple[Cut, ...]:
        """The lock gave or extended the grant. Whose power is to be cut now."""
        self._grant = _Grant(side=side, until=until)
        contest, self._contest = self._contest, None
        if not self._cuts:
            return ()
        for name in {name for rival in (contest.sides.values() if contest else ()) for name in rival.members}:
            if name in self._known:
                self._known[name].has_lost = name not in side.members
        return tuple(self._losers(side, now))

    def released(self, holder: str) -> None:
        if self._grant is not None and self._grant.side.holder == holder:
            self._grant = None

    def _losers(self, side: Side, now: int) -> list[Cut]:
        found = []
        for name in self.nodes:
            known = self._known.get(name)
            if name in side.members or known is None or not known.was_member or known.state.leaving:
                continue
            if name in self._cutting or name in self._cut:
                continue
            is_heard = now - known.at <= self._silent_ns
            if is_heard and side.holder in known.state.members and not known.has_lost:
                continue
            self._cutting.add(name)
            said = say("witness.silent")
            if is_heard:
                others = tuple(other for other in known.state.members if other != name)
                said = say("witness.is-with", nodes=others) if others else say("witness.is-alone")
            why = say("witness.goes-on-without", holder=side.holder, members=side.members, node=name, said=said)
            found.append(Cut(node=name, boot_id=known.state.boot_id, why=why))
        return found

    def may_cut(self, by: str, target: str, now: int, *, is_settled: bool) -> Permission:
        """Whether the node `by` may have the target's power cut."""
        if target == by:
            return Permission(may=False, why=say("witness.own-power"))
        if self.is_cut(target, now):
            return Permission(may=True, done=True, why=say("witness.cut-already", node=target))
        grant = self._grant
        if grant is not None and now < grant.until:
            if by not in grant.side.members:
                return Permission(may=False, why=say("witness.not-of-side", holder=grant.side.holder, node=by))
            return Permission(may=True, why=say("witness.by-holder", node=by))
        if not is_settled:
            return Permission(may=False, why=say("witness.just-started"))
        known = self._known.get(by)
        if known is None or now - known.at > self._silent_ns:
            return Permission(may=False, why=say("witness.side-unknown", node=by))
        members = known.state.members
        if target in members:
            return Permission(may=True, why=say("witness.of-its-side", node=by, target=target))
        if 2 * len(set(members) & set(self.nodes)) > len(self.nodes):
            return Permission(may=True, why=say("witness.by-majority", node=by))
        return Permission(may=False, why=say("witness.no-grant", node=by))

    def begin_cut(self, node: str) -> bool:
        """Note that the cut of a node's power begins. Returns False if it is under way already."""
        if node in self._cutting:
            return False
        self._cutting.add(node)
        return True

    def cut_ended(self, node: str, boot_id: str, is_off: bool, now: int) -> None:
        """Note that the cut of a node's power has ended. `is_off`: the device has confirmed. A failed one is tried again with the next
        extension of the grant."""
        self._cutting.discard(node)
        known = self._known.get(node)
        if is_off and (known is None or known.state.boot_id == boot_id or not boot_id):
            self._cut[node] = (boot_id, now)
            if known is not None:
                known.was_member = False

    def is_cut(self, node: str, now: int) -> bool:
        """Just now, and nobody has heard of it since: asked for again, it need not be done again."""
        _, at = self._cut.get(node, ("", 0))
        return node in self._cut and now - at <= JUST_NS

    def boot_of(self, node: str) -> str:
        known = self._known.get(node)
        return known.state.boot_id if known else ""

    @property
    def side(self) -> Side | None:
        """The side that was granted last."""
        return self._grant.side if self._grant else None


# Which of several sides goes on, as a pure function of what the nodes have written.
# A side is a DC and the members that it names. Better is, in this order: more nodes; more of its nodes' own cards with a carrier (a node
# whose cables are out is ill); serving something; the one whose names come first. Only what was written lately counts: of a node that is
# silent nothing is known.
# Not decided here: exclusivity. That is the lock's (`core/locks`): whatever is preferred, only one side is granted.


class NodeState(msgspec.Struct, frozen=True, kw_only=True):
    """What a node writes of itself. `members`: the nodes of its view, itself among them. `serves`: how many resources run on it.
    `faulty_links`: heartbeat paths whose own card has no carrier. `leaving`: it stops cleanly, and has emptied itself."""

    node: str
    boot_id: str
    members: tuple[str, ...]
    serves: int = 0
    faulty_links: int = 0
    leaving: bool = False


class Side(msgspec.Struct, frozen=True, kw_only=True):
    """`members` has `holder` among them."""

    holder: str
    members: tuple[str, ...]


Rank = tuple[int, int, int, tuple[str, ...]]


def better(sides: Iterable[Side], fresh: Mapping[str, NodeState]) -> list[Side]:
    """The best first. `fresh`: the states that count, by node."""
    return sorted(sides, key=lambda side: _rank(side, fresh))


def _rank(side: Side, fresh: Mapping[str, NodeState]) -> Rank:
    """The lowest is the best."""
    known = [fresh[name] for name in side.members if name in fresh]
    faulty = sum(state.faulty_links for state in known)
    serves = any(state.serves for state in known)
    return (-len(side.members), faulty, 0 if serves else 1, (side.holder, *sorted(side.members)))


def rivals(side: Side, fresh: Mapping[str, NodeState]) -> frozenset[str]:
    """Nodes that are heard, stay, and are not of this side: they may want to go on as well."""
    return frozenset(name for name, state in fresh.items() if name not in side.members and not state.leaving)
