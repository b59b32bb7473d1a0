"""The arbitration state machine of one node: when arbiters are asked, what their answers count for and how long, and
which failovers are delayed.

An *arbiter* is a third party. A voting arbiter gives its votes to one partition at a time as a lease, the *grant*. A
vetoing arbiter may object to a partition. A postponing arbiter delays the failover of a lost node. A *view* is an
agreed membership, and its *epoch* numbers it. A *lineage* is the epoch of a view that may change the configuration; an
arbiter records it and rejects older ones.

This module decides:

* Who asks. The DC asks a voting arbiter for its partition, and becomes the holder. Every member asks a vetoing arbiter
  for itself; a partition is cut off, or unfit, when none of its members has a `CLEAR` verdict. Answers go into the
  replicated log (`ArbiterGrant`), so that all members count the same. A new view starts with none.
* Who holds a permanent grant (`hold`). While all nodes are present, the member that runs the services holds it, so that
  after a split its partition only has to renew it. Once a node is absent, the current holder keeps it; if no member
  holds it, the DC asks. A service that moves then costs no partition its votes.
* When. A grant is requested as soon as the members' own votes are not enough, or would not be after the loss of one
  more member (with `hold`, always). It is requested only if it could make them enough, so a partition that cannot reach
  a majority takes no grant from another. It is renewed every `interval_ms`, and released when it is no longer needed or
  its holder leaves. A vetoing arbiter is asked every `interval_ms`.
* For how long. A grant is valid from the moment of *asking*, by this node's clock, for the lease minus the declared
  drift. The other members count from the moment they apply the entry, minus one token timeout, within which a member
  that receives nothing has lost the view. With a long token timeout, a longer lease is therefore requested. A `CLEAR`
  verdict is valid equally long. On expiry the votes are gone, without any message.
* Which lineage an arbiter is sent. A grant is acquired only with a lineage that the arbiter or a majority has
  confirmed. A newer one is sent with a renewal. So only the holder raises the arbiter's record, and a change that the
  arbiter never saw outranks nothing there.
* The grace period: how long a partition may keep its resources without the votes after losing a member (`grace_ms`,
  twice the longest arbiter timeout). It is given once for each loss of quorum.
* Postponing: when each node was lost, and when operators are alerted to a delayed failover. The length of the delay is
  in `lost_node_waits`.

`core/quorum` derives the partition's permissions to run resources and to fence, and `host/arbiters` talks to the
arbiters.

An unanswered request may still be executed later. So after an unanswered release, nothing is acquired under the same
epoch: an arbiter rejects requests with an older one.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import takewhile

import msgspec

from quorate.core import effects as fx
from quorate.core.quorum.rights import Electorate, Standing
from quorate.model import entries
from quorate.model.arbiters import Arbiter, ArbiterAnswer, Nature, Operation, Question, Verdict
from quorate.model.ids import MILLISECOND, SECOND

from . import lost_node_waits as waits
from .continuity import Continuity
from .lines import POSITIVE, ArbiterLine, ArbiterWord, PendingQuestion, lines_of
from .lost_node_waits import NEVER

TIMER = "arbitration-next"
LOOK_EVERY = 5  # An arbiter whose verdict is not needed now is polled once in this many intervals.
# Favors the partition that runs the services; covers how far apart two healthy nodes notice a split.
HEAD_START_NS = 500 * MILLISECOND
RETRY_NS = 200 * MILLISECOND  # The delay before a retry, for example of an entry that the log lost.
MARGIN_NS = SECOND  # An arbiter counts as silent when its driver has not answered this long after its timeout.


class LostNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node that is absent and not known to be stopped."""

    name: str
    boot_id: str
    word: str = ""  # The operator's failover decision: "now", "no" or "".
    loss: int = 0  # The sequence number of this loss of the node.

    @property
    def boot(self) -> tuple[str, str]:
        return (self.name, self.boot_id)


class ArbitrationFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The inputs to arbitration, as the manager knows them when it computes its situation."""

    synced: bool
    is_dc: bool
    votes: int  # The votes of the members that count.
    largest: int  # The most votes that one of them has.
    # Every voting node is present with its manager. A node in its manager grace does not count: it may be lost next,
    # with no grace period.
    complete: bool
    members: tuple[str, ...]
    lost: tuple[LostNode, ...]
    leads: bool = True  # The services of the members outweigh those that the other nodes ran.
    # Nodes that have announced themselves in this view but do not have the state yet.
    joining: tuple[str, ...] = ()
    settled: tuple[str, ...] = ()  # Absent nodes that are known to run nothing.
    holding: tuple[str, ...] = ()  # Absent nodes that left with services running.


NO_FACTS = ArbitrationFacts(synced=False, is_dc=False, votes=0, largest=0, complete=False, members=(), lost=())


class Arbitration:
    """The arbitration state machine.

    Each input method returns effects and log entries, in order. `version` is incremented whenever the partition's
    permissions may have changed.
    """

    def __init__(
        self,
        *,
        node: str,
        cluster: str,
        arbiters: tuple[Arbiter, ...],
        token_ms: int,
        electorate: Electorate,
        place: Callable[[], tuple[int, int]],
        serves: Callable[[], bool],
        all_have: Callable[[int], bool],
        wall: Callable[[], int] = lambda: 0,
    ) -> None:
        """Set up arbitration with these callbacks:

        * `epoch_and_lineage` returns the version of this node's configuration.
        * `is_active_member` returns whether this is the member that runs the services. That is exactly one member, if
          all have the same state.
        * `all_have` returns whether every member has received the entry at an index of the view's log.
        * `wall_clock` returns the time of day in seconds, for display only.
        """
        self.node = node
        self.cluster = cluster
        self.arbiters = arbiters
        self.electorate = electorate
        # During a settings change: the arbiters that only the old settings count.
        self.leaving: frozenset[str] = frozenset()
        self.coming: dict[str, int] = {}  # During a settings change: name -> votes under the new settings.
        # Name -> a second name under which older members count the new settings' votes (see `_log_answer`).
        self._second: dict[str, str] = {}
        self.version = 0
        self.facts = NO_FACTS
        # (node, boot id) -> when its loss was agreed, in BOOTTIME ns.
        self.lost_at: dict[tuple[str, str], int] = {}
        # Since when this view has had a grant, in BOOTTIME ns. Another partition may have had it before.
        self.granted_at = 0
        self.continuity = Continuity()
        # The longest renewal interval of a grant that a self-fencing promise depends on; 0 if none does.
        self.renewal_interval_ns = 0
        self._trusted_lineage: int | None = None  # See `set_lineages`.
        self._durable_lineage = 0
        self._is_quorate = False
        self._token_ns = token_ms * MILLISECOND
        self._place = place
        self._serves = serves
        self._all_have = all_have
        self._wall = wall
        self._given = {each.name: each for each in arbiters}
        # Names that refer, or referred, to another arbiter than in the settings with which this manager started.
        self._moved: set[str] = set()
        self._lines = {a.name: ArbiterLine(arbiter=a) for a in arbiters if a.nature is not Nature.POSTPONE}
        self._postponing = tuple(a for a in arbiters if a.nature is Nature.POSTPONE)
        self._alarmed: set[tuple[str, str]] = set()
        self._key = 0
        self._has_left = False
        self._is_new_view = False
        self._armed = False  # The partition had quorum, so the next loss of a member starts a grace period.
        self._grace_until = 0
        self._next_change = 0
        self._counted: tuple[object, ...] = ()
        self._timer_at = 0
        self._out: list[fx.Effect] = []

    def count_by(self, token_ms: int) -> None:
        self._token_ns = token_ms * MILLISECOND

    def reconfigure(
        self,
        arbiters: tuple[Arbiter, ...],
        electorate: Electorate,
        now: int,
        leaving: frozenset[str] = frozenset(),
        coming: tuple[Arbiter, ...] = (),
    ) -> None:
        """Apply newly agreed settings. The verdicts of an arbiter that stays remain valid, even if its timeouts change.

        While the change is in progress, `leaving` names those of `arbiters` that count only under the old settings. The
        arbiters in `coming` are asked too, and count only under the new settings. An arbiter that is in both changes
        its votes; it is asked once, under its current name.
        """
        self.arbiters, self.electorate, self.leaving = arbiters, electorate, leaving
        present = {
            each.name: next((other.name for other in arbiters if each.is_one_with(other)), each.name) for each in coming
        }
        self.coming = {present[each.name]: each.weight for each in coming}
        self._second = {name: second for second, name in present.items() if name != second}
        asked = (*arbiters, *(each for each in coming if present[each.name] == each.name))
        self._moved |= {
            each.name for each in asked if not (each.name in self._given and self._given[each.name].is_one_with(each))
        }
        self._lines = lines_of([each for each in asked if each.nature is not Nature.POSTPONE], self._lines)
        self._postponing = tuple(each for each in arbiters if each.nature is Nature.POSTPONE)
        self._recount(now)
        self.version += 1

    @property
    def moment_ms(self) -> int:
        """How long the partition may keep its resources without the votes after it loses a member."""
        return 2 * max((line.arbiter.timeout_ms for line in self._lines.values()), default=0)

    @property
    def lines(self) -> tuple[ArbiterLine, ...]:
        return tuple(self._lines.values())

    def standing(self, now: int, leaving: frozenset[str] | None = None, lineage: int | None = None) -> Standing:
        """Return the arbiters' combined verdicts, from which the partition's permissions follow.

        With `leaving`, compute them as if these arbiters were about to be removed. With `lineage`, count only grants
        with which the arbiter has recorded that lineage.
        """
        leaving = self.leaving if leaving is None else leaving
        thinking = now < self._grace_until
        granted = awaited = going = arriving = 0
        objections: list[str] = []
        unheard: list[str] = []
        for name, line in self._lines.items():
            heard = line.heard
            if line.votes:
                before = line.arbiter.weight if name in leaving else 0
                after = self.coming.get(name, 0)
                votes = before + after if name in leaving or name in self.coming else line.arbiter.weight
                if heard is not None and heard.counts(now) and lineage in (None, heard.lineage):
                    granted, going, arriving = granted + votes, going + before, arriving + after
                elif heard is None:
                    awaited += votes
            elif heard is not None and heard.counts(now):
                continue
            elif thinking and len(line.words) < len(self.facts.members):
                unheard.append(name)
            else:
                objections.append(
                    f"{name}:{'objects' if heard is not None and heard.verdict is Verdict.OBJECTS else 'silent'}"
                )
        return Standing(
            granted=granted,
            leaving=going,
            coming=arriving,
            awaited=awaited,
            objections=tuple(objections),
            unheard=tuple(unheard),
            grace=thinking,
        )

    @property
    def needed_token(self) -> int:
        """The fencing token of the grant that this partition's quorum depends on, or 0 if it needs none."""
        tokens = (line.heard.token for line in self._lines.values() if line.votes and line.heard is not None)
        return max(tokens, default=0) if self.facts.votes < self.electorate.needed else 0

    @property
    def recorded_epoch(self) -> int:
        """The highest epoch that this node has adopted from an arbiter, because another partition had used it in a
        request.
        """
        return max((line.floor for line in self._lines.values()), default=0)

    def grant_times(self) -> tuple[list[tuple[int, int, str]], list[tuple[int, int, str]]]:
        """Return (request time, votes, holder) for each grant of this view: one list under the old settings and one
        under the new.
        """
        before, after = [], []
        for line in self._lines.values():
            if line.votes and line.heard is not None and line.heard.verdict is Verdict.GRANTED:
                asked_at = line.heard.until - self._counted_ns(line.arbiter)
                before.append((asked_at, self._votes_before(line), line.heard.holder))
                after.append((asked_at, self._votes_after(line), line.heard.holder))
        return before, after

    def may_be_overtaken(self, now: int) -> bool:
        """Return whether another partition may have had quorum through an arbiter's grant since this one last had
        quorum.
        """
        return self._shortest_lease_ns > 0 and not self.continuity.holds(self._shortest_lease_ns, now)

    def continuity_ms(self, now: int) -> int:
        """Return for how long a grant to this partition would still directly follow its own quorum (see `continuity`)."""
        return self.continuity.remaining_ns(self._shortest_lease_ns, now) // MILLISECOND

    def adopt_continuity(self, continuity_ms: int) -> None:
        """Adopt the continuity of the member whose state this view uses. That member may have seen the view begin one
        token timeout earlier.
        """
        self.continuity.adopt(continuity_ms * MILLISECOND - self._token_ns, self._shortest_lease_ns)

    @property
    def _shortest_lease_ns(self) -> int:
        return min((self._counted_ns(line.arbiter) for line in self._lines.values() if line.votes), default=0)

    def _counted_ns(self, arbiter: Arbiter) -> int:
        return msgspec.structs.replace(arbiter, lease_ms=self.lease_ms(arbiter)).counted_ms * MILLISECOND

    def postponed(self, now: int) -> tuple[str, ...]:
        """Return the lost nodes against which no action may be taken yet, sorted."""
        return tuple(lost.name for lost in self.facts.lost if self.postponed_until(lost) > now)

    def ends_itself(self, standing: Standing) -> str:
        """Return the objection that makes this node self-fence at once (arbiter option `reboot`), or "" if there is
        none.
        """
        for objection in standing.objections:
            line = self._lines[objection.partition(":")[0]]
            if line.arbiter.switch("reboot"):
                return objection
        return ""

    def pass_time(self, now: int) -> None:
        """Stop counting whatever has expired. Call this first for every event."""
        if now >= self._next_change:
            self._recount(now)

    def view_changed(self, now: int) -> list[fx.Effect]:
        """Discard all verdicts of the previous view. Start the grace period if `note_quorum` reported that it had
        quorum.
        """
        if self._armed:
            self._armed = False
            self._grace_until = now + self.moment_ms * MILLISECOND
        for line in self._lines.values():
            line.words.clear()
            line.heard = None
            line.open = None
            line.next_at = now
            line.until.clear()
            line.taken_back_at = 0
        self.granted_at, self.continuity.view_began = 0, now
        self.facts = NO_FACTS
        self._is_new_view = True
        self._recount(now)
        return self._drain()

    def consider(self, facts: ArbitrationFacts, now: int) -> list[fx.Effect]:
        """Take in the current facts, and send the requests that they call for."""
        before, self.facts = self.facts, facts
        if facts.synced and self._is_new_view:
            self._is_new_view = False
            # The members that are present have forgotten the grants of the previous view.
            for line in self._lines.values():
                if set(line.told) - {*facts.members, *facts.joining}:
                    line.lost_until = min(line.told_until, now + 2 * self._token_ns)
                line.told = ()
        if facts.synced:
            owed = {lost.boot for lost in facts.lost}
            self.lost_at = {boot: at for boot, at in self.lost_at.items() if boot in owed}
        for lost in facts.lost:
            self.lost_at.setdefault(lost.boot, now)
        if not self._needs(before) and self._needs(facts):
            for line in self._lines.values():
                waits = line.votes and not line.arbiter.hold and not facts.leads
                line.next_at = now + (HEAD_START_NS if waits else 0)
        self._recount(now)
        self._advance(now)
        return self._drain()

    def noted(self, now: int, *, quorate: bool) -> None:
        """Note whether the partition has quorum. One that had quorum gets a grace period at its next loss of a member."""
        self._armed, self._is_quorate = self._armed or quorate, quorate
        self._note_continuity(now)

    def recall(self, *, quorate: bool, exclusive_until: int | None) -> None:
        """Restore what the previous manager process of this boot knew."""
        self._armed, self.continuity.exclusive_until = quorate, exclusive_until

    def _note_continuity(self, now: int) -> None:
        ends = [
            line.heard.until
            for line in self._lines.values()
            if line.votes and line.heard is not None and line.heard.counts(now)
        ]
        if self._is_quorate and self.facts.synced and ends and self.facts.votes < self.electorate.needed:
            self.continuity.note(now, leases_until=min(ends))
        else:
            self.continuity.note(now, by_nodes=self._is_quorate and self.facts.synced)

    def present_lineage(self, trusted: int, durable: int, now: int) -> list[fx.Effect]:
        """Set the lineages that are sent to arbiters: `trusted` to acquire a grant, and `durable` (0: unchanged) to
        renew it.

        This node's grant is renewed at once if there is a newer lineage to record.
        """
        self._trusted_lineage = trusted
        if durable > self._durable_lineage:
            self._durable_lineage = durable
            self._hurry_lineage(now)
            self._advance(now)
        return self._drain()

    def _hurry_lineage(self, now: int) -> None:
        for line in self._lines.values():
            is_own = line.is_holder and line.heard is not None and line.heard.counts(now)
            if is_own and line.accepted_lineage < self._lineage_for(line, Operation.RENEW, now):
                line.next_at = min(line.next_at, now)

    def answered(self, answer: ArbiterAnswer, now: int) -> list[fx.Effect]:
        line = self._lines.get(answer.arbiter)
        if line is None or line.open is None or line.open.question.key != answer.key:
            return []
        asked, line.open = line.open, None
        self._take(line, asked, answer, now)
        self._advance(now)
        return self._drain()

    def applied(self, entry: entries.ArbiterGrant, now: int, *, mine: bool, index: int) -> list[fx.Effect]:
        """Handle an arbiter's answer that was delivered through the log.

        `mine` is true if this node submitted the entry. `index` is its index in the view's log.
        """
        line = self._lines.get(entry.arbiter)
        if line is None:
            return []
        try:
            verdict = Verdict(entry.verdict)
        except ValueError:
            return [fx.Report(severity="error", code="arbiter-word-unknown", fields={"arbiter": entry.arbiter})]
        exact = line.until.pop(entry.key, None) if mine else None
        until = exact if exact is not None else now + entry.counts_ms * MILLISECOND - self._token_ns
        if mine:
            line.taken_back_at = index if entry.takes_back else 0
        before = line.words.get(entry.holder) if verdict is Verdict.OBJECTS else line.heard
        if verdict is Verdict.GRANTED and not (before is not None and before.counts(now)):
            self.granted_at = now
        if verdict is Verdict.GRANTED and mine:
            line.counted_token = entry.token
        if line.votes:
            line.words.clear()
        line.words[entry.holder] = ArbiterWord(
            verdict=verdict,
            until=until,
            token=entry.token,
            holder=entry.holder,
            detail=entry.detail,
            lineage=entry.lineage,
        )
        line.heard = max(line.words.values(), key=lambda word: word.until)
        if verdict is Verdict.GRANTED:
            self._note_continuity(now)
            self._hurry_lineage(now)
        if entry.unsettles:
            self._report("warning", "settled-no-more", arbiter=entry.arbiter, nodes=" ".join(entry.unsettles))
        if before is None or before.verdict is not verdict:
            severity = "warning" if verdict in (Verdict.OBJECTS, Verdict.STALE) else "notice"
            code = "arbiter-objects" if verdict is Verdict.OBJECTS else "arbiter-says"
            self._report(
                severity, code, arbiter=entry.arbiter, verdict=entry.verdict, detail=entry.detail, node=entry.holder
            )
        self._recount(now)
        self._advance(now)
        return self._drain()

    def lost(self, entry: entries.ArbiterGrant, now: int) -> list[fx.Effect]:
        """Ask the arbiter again soon, because the log lost the entry with its answer."""
        line = self._lines.get(entry.arbiter)
        if line is not None:
            line.until.pop(entry.key, None)
            line.next_at = min(line.next_at, now + RETRY_NS)
        self._advance(now)
        return self._drain()

    def timer(self, now: int) -> list[fx.Effect]:
        self._timer_at = 0
        self._recount(now)
        self._advance(now)
        return self._drain()

    def leave(self, now: int, *, releases: bool = True) -> list[fx.Effect]:
        """Release this node's leases on a clean shutdown, so that other nodes need not wait for them to expire. No
        further requests are sent.
        """
        self._has_left = True
        for line in self._lines.values():
            if line.votes and line.is_holder:
                if releases and now >= line.lost_until:  # Otherwise the lease is left to expire.
                    self._ask(line, Operation.RELEASE, now)
                line.is_holder = False
        return self._drain()

    def _needs(self, facts: ArbitrationFacts) -> bool:
        """Return whether the arbiters' verdicts matter to the members now."""
        return facts.synced and (bool(facts.lost) or not facts.complete)

    def _wants_grant(self, line: ArbiterLine, now: int) -> bool:
        former = self.electorate.former
        if self._wants_votes(line, self.electorate.needed, self._votes_after, now):
            return True
        return former is not None and self._wants_votes(line, former.needed, self._votes_before, now)

    def _votes_before(self, line: ArbiterLine) -> int:
        """Return an arbiter's votes under the old settings."""
        name = line.arbiter.name
        return 0 if name in self.coming and name not in self.leaving else line.arbiter.weight

    def _votes_after(self, line: ArbiterLine) -> int:
        """Return an arbiter's votes under the new settings."""
        name = line.arbiter.name
        return self.coming.get(name, 0 if name in self.leaving else line.arbiter.weight)

    def _wants_votes(self, line: ArbiterLine, needed: int, votes_of: Callable[[ArbiterLine], int], now: int) -> bool:
        """Return whether this partition wants an arbiter's votes under one set of settings. `votes_of` returns an
        arbiter's votes under them.
        """
        facts = self.facts
        if not votes_of(line) or self._within_reach(line, votes_of, now) < needed:
            return False  # The votes would not be enough, so leave them to another partition.
        return (
            line.arbiter.hold or facts.votes < needed or (not facts.complete and facts.votes - facts.largest < needed)
        )

    def _within_reach(self, line: ArbiterLine, votes_of: Callable[[ArbiterLine], int], now: int) -> int:
        """Return the most votes that this partition can reach with this arbiter's.

        Silent arbiters are left out, and so are arbiters that come earlier in the configuration and are held by another
        partition. So if two halves hold one of two arbiters each, one half yields.
        """
        votes, is_before = self.facts.votes, True
        for other in self._lines.values():
            heard, last = other.heard, other.last
            is_held = is_before and heard is not None and heard.verdict is Verdict.HELD
            is_gone = is_held or (last is not None and last.verdict is Verdict.SILENT)
            if other is line:
                is_before = False
            elif is_gone and not (heard is not None and heard.counts(now)):
                continue
            votes += votes_of(other)
        return votes

    def _is_asker(self, line: ArbiterLine, now: int) -> bool:
        """Return whether this node is the one that should hold the grant for its partition."""
        facts = self.facts
        if not line.arbiter.hold:
            return facts.is_dc
        if facts.complete and facts.votes >= self.electorate.needed:
            return self._serves()  # The votes are not needed now, so the holder may change.
        return (facts.is_dc or line.is_holder) and not self._is_with_another(line, now)

    def _is_with_another(self, line: ArbiterLine, now: int) -> bool:
        """Return whether another member of this partition holds the grant, and all members count it."""
        heard = line.heard
        return heard is not None and heard.counts(now) and heard.holder in self._others

    @property
    def _others(self) -> tuple[str, ...]:
        return tuple(name for name in self.facts.members if name != self.node)

    def _advance(self, now: int) -> None:
        """Time out overdue requests, send those that are due, and set the timer."""
        facts = self.facts
        for line in self._lines.values():
            if line.open is not None and now >= line.open.deadline:
                asked, line.open = line.open, None
                silent = ArbiterAnswer(
                    arbiter=line.arbiter.name,
                    key=asked.question.key,
                    verdict=Verdict.SILENT,
                    detail="no answer in time",
                )
                self._take(line, asked, silent, now)
            if line.open is None and now >= line.next_at and facts.synced and not self._has_left:
                self._ask_next(line, now)
        self._alarm(now)
        self._set_timer(now)

    def _ask_next(self, line: ArbiterLine, now: int) -> None:
        """Send the next request to this arbiter, if one is needed. `state.next_at` is due."""
        interval = line.arbiter.interval_ms * MILLISECOND
        if not line.votes:
            self._ask(line, Operation.LOOK, now)
            line.next_at = now + interval * (1 if self._needs(self.facts) else LOOK_EVERY)
            return
        epoch, _ = self._place()
        is_counted = line.heard is not None and line.heard.counts(now) and not self._is_with_another(line, now)
        if self._is_asker(line, now) and self._wants_grant(line, now):
            if line.unreleased >= max(epoch, line.floor):
                self._ask(line, Operation.RELEASE, now)
            elif is_counted:
                self._ask(line, Operation.RENEW, now)
            elif self._awaits_leaving(line, now):
                line.next_at = now + RETRY_NS
                return
            else:
                self._ask(line, Operation.ACQUIRE, now)
            is_renewal = self.renewal_interval_ns > 0 and self.facts.votes < self.electorate.needed
            line.next_at = now + (min(interval, self.renewal_interval_ns) if is_renewal else interval)
        elif line.is_holder and is_counted:
            # A grant with an alias is left to expire: one of its two withdrawal entries might be lost.
            if line.arbiter.name not in self._second:
                self._withdraw(line)  # The members must stop counting it before it is released.
            line.next_at = now + RETRY_NS
        elif line.is_holder and not self._is_counted_elsewhere(line, now):
            self._ask(line, Operation.RELEASE, now)
            line.next_at = now + interval
        elif line.is_holder:
            line.next_at = now + RETRY_NS
        else:
            rest = interval * LOOK_EVERY
            if self.facts.is_dc and (not line.arbiter.hold or line.last is None or now >= line.last_at + rest):
                self._ask(line, Operation.LOOK, now)
            # The services may move to this node in the meantime.
            line.next_at = now + (interval if line.arbiter.hold else rest)

    def _awaits_leaving(self, line: ArbiterLine, now: int) -> bool:
        """Return whether this arbiter is new, and an old one that the partition still needs has not accepted the
        lineage yet.
        """
        former = self.electorate.former
        if former is None or self._votes_before(line) or self.facts.votes >= former.needed:
            return False
        leaving = [other for other in self._lines.values() if self._votes_before(other)]
        lineage = self._lineage_for(line, Operation.ACQUIRE, now)
        accepted = (
            other
            for other in leaving
            if other.heard is not None and other.heard.counts(now) and other.heard.lineage >= lineage
        )
        return self.facts.votes + sum(map(self._votes_before, accepted)) < former.needed

    def _ask(self, line: ArbiterLine, operation: Operation, now: int) -> None:
        self._key += 1
        epoch, lineage = self._place()[0], self._lineage_for(line, operation, now)
        arbiter = line.arbiter
        has_lease = line.is_holder and now < line.told_until
        question = Question(
            arbiter=arbiter.name,
            key=self._key,
            operation=operation,
            cluster=self.cluster,
            holder=self.node,
            epoch=max(epoch, line.floor),
            lineage=lineage,
            lease_ms=self.lease_ms(arbiter),
            token=line.token if has_lease or operation is not Operation.ACQUIRE else 0,
            members=self.facts.members,
            party=arbiter if arbiter.name in self._moved else None,
        )
        if operation is Operation.ACQUIRE:
            line.is_holder = True  # Assume so from now on, because the answer may be lost.
        elif operation is Operation.RELEASE:
            line.unreleased = question.epoch
            self.continuity.on_release(now)
        line.open = PendingQuestion(question, now, now + arbiter.timeout_ms * MILLISECOND + MARGIN_NS)
        self._out.append(fx.AskArbiter(question=question))

    def _lineage_for(self, line: ArbiterLine, operation: Operation, now: int) -> int:
        """Return the lineage to send in a request. Arbiters record a new lineage in configuration order, so two
        partitions never raise one arbiter each.
        """
        lineage = self._place()[1]
        if self._trusted_lineage is None or operation not in (Operation.ACQUIRE, Operation.RENEW):
            return lineage
        known = max(self._trusted_lineage, line.accepted_lineage)
        earlier = takewhile(lambda other: other is not line, self._lines.values())
        words = [
            other.heard for other in earlier if other.votes and other.heard is not None and other.heard.counts(now)
        ]
        may_raise = operation is Operation.RENEW and all(word.lineage >= self._durable_lineage for word in words)
        return min(lineage, max(known, self._durable_lineage) if may_raise else known)

    def lease_ms(self, arbiter: Arbiter) -> int:
        """Return the lease duration to request from this arbiter."""
        return arbiter.lease_among(len(self.electorate.names), self._token_ns // MILLISECOND)

    def _is_counted_elsewhere(self, line: ArbiterLine, now: int) -> bool:
        """Return whether the grant would count in two partitions if the arbiter gave it to another one now.

        It may still be counted by a member that has not received the withdrawal yet, or by a lost member that has not
        noticed the loss.
        """
        # All members have the withdrawal, and no other grant is on its way through the log.
        is_void = bool(line.taken_back_at) and not line.until and self._all_have(line.taken_back_at)
        return now < line.lost_until or bool(line.told) and not is_void and now < line.told_until

    def _withdraw(self, line: ArbiterLine) -> None:
        """Log that the members must no longer count this node's grant."""
        entry = entries.ArbiterGrant(arbiter=line.arbiter.name, key=0, verdict=Verdict.FREE.value, detail="not needed")
        self._out.append(fx.Log(entry=entry))

    def _take(self, line: ArbiterLine, asked: PendingQuestion, answer: ArbiterAnswer, now: int) -> None:
        """Update the arbiter's state from an answer, and log what the other members need to know."""
        silent = answer.verdict is Verdict.SILENT
        if line.last is None or (line.last.verdict is Verdict.SILENT) != silent:
            code = "arbiter-silent" if silent else "arbiter-answers"
            severity = "warning" if silent else "info"
            if silent or line.last is not None:
                self._report(severity, code, arbiter=line.arbiter.name, detail=answer.detail)
        if line.votes and (line.last is None or line.last.verdict is not answer.verdict):
            for other in self._lines.values():
                other.next_at = min(other.next_at, now) if other.votes and other is not line else other.next_at
        line.last, line.last_at = answer, now
        operation = asked.question.operation
        if line.votes:
            self._take_vote(line, asked, answer, operation, now)
        elif self.facts.synced and not silent:
            self._tell(line, asked, answer, now)
        if silent and self._needs(self.facts):
            line.next_at = min(line.next_at, now + line.arbiter.interval_ms * MILLISECOND // 2)

    def _take_vote(
        self, line: ArbiterLine, asked: PendingQuestion, answer: ArbiterAnswer, operation: Operation, now: int
    ) -> None:
        if answer.verdict is Verdict.SILENT:
            return
        may_tell = self._may_tell(line, answer, now)
        if operation is Operation.RELEASE:
            line.unreleased = -1
            line.is_holder = False
            line.next_at = now if self._is_asker(line, now) and self._wants_grant(line, now) else line.next_at
            return
        if operation is Operation.LOOK:
            return
        if answer.verdict is Verdict.STALE and self._is_own_record(asked.question, answer):
            line.accepted_lineage, line.next_at = answer.lineage, now
            return
        if answer.verdict is Verdict.STALE:
            self._refused_as_stale(line, asked.question, answer, now)
            if may_tell:
                self._tell(line, asked, answer, now)
            return
        is_own = answer.verdict is Verdict.HELD and answer.holder == self.node
        if operation is Operation.RENEW and is_own and answer.token != asked.question.token:
            # An acquire request was executed late: continue with its token.
            line.token, line.next_at = (
                answer.token,
                now,
            )
            return
        if answer.verdict is Verdict.GRANTED:
            line.token, line.accepted_lineage = answer.token, max(line.accepted_lineage, asked.question.lineage)
        elif operation is Operation.RENEW and answer.verdict is Verdict.FREE:
            line.next_at = now  # The arbiter has forgotten the grant: acquire it again.
        if answer.verdict is Verdict.HELD:
            line.is_holder = False
            if operation is Operation.ACQUIRE and answer.holder in self._others:
                # This is no verdict against the partition: the member that holds the grant will log it or release it.
                line.next_at = min(line.next_at, now + line.arbiter.interval_ms * MILLISECOND // 2)
                return
        if may_tell:
            self._tell(line, asked, answer, now)

    def _is_own_record(self, question: Question, answer: ArbiterAnswer) -> bool:
        """Return whether the arbiter rejects the request because of a lineage that a member sent in a renewal whose
        answer was lost.
        """
        return question.lineage < answer.lineage <= self._place()[1] and answer.holder in self.facts.members

    def _refused_as_stale(self, line: ArbiterLine, question: Question, answer: ArbiterAnswer, now: int) -> None:
        """Handle a request that the arbiter rejected as stale.

        Within the same lineage, an epoch that is too low is raised to the recorded one, which proves that the retry is
        not a delayed request. A newer lineage means that another partition has changed the configuration since, and
        only a node with that configuration may proceed.
        """
        if answer.lineage == question.lineage and answer.epoch > question.epoch:
            line.floor = answer.epoch
            line.next_at = now
        line.is_holder = False

    def _may_tell(self, line: ArbiterLine, answer: ArbiterAnswer, now: int) -> bool:
        """Return whether this node may put the answer into the log.

        A grant is logged by the node that should hold it. A refusal is also logged by the node whose grant the members
        still count. No refusal is logged while they count another member's grant.
        """
        if not self.facts.synced:
            return False
        if answer.verdict is Verdict.GRANTED:
            return self._is_asker(line, now)
        if self._is_with_another(line, now):
            return False
        is_counted = line.heard is not None and line.heard.counts(now)
        return is_counted or self._is_asker(line, now)

    def _tell(self, line: ArbiterLine, asked: PendingQuestion, answer: ArbiterAnswer, now: int) -> None:
        """Put an answer into the log if it is new, or if it renews a verdict that the members rely on."""
        heard = line.heard if line.votes else line.words.get(self.node)
        if heard is not None and heard.verdict is answer.verdict:
            if answer.verdict not in POSITIVE or (not line.votes and not self._needs(self.facts)):
                return
        lease_ms = asked.question.lease_ms
        until = asked.asked_at + msgspec.structs.replace(line.arbiter, lease_ms=lease_ms).counted_ms * MILLISECOND
        if answer.verdict in POSITIVE:
            if lease_ms < self.lease_ms(line.arbiter):
                # The token timeout has grown since the request, so the members' previous grant outlasts this one.
                line.next_at = now
                return
            if until <= now:
                return  # The answer took so long that it has already expired.
            line.until[asked.question.key] = until
            if line.votes:
                line.told, line.told_until = self._others, until
        word = entries.ArbiterGrant(
            arbiter=line.arbiter.name,
            key=asked.question.key,
            verdict=answer.verdict.value,
            counts_ms=max(0, until - now) // MILLISECOND if answer.verdict in POSITIVE else 0,
            token=answer.token,
            holder=answer.holder or (self.node if answer.verdict is Verdict.GRANTED or not line.votes else ""),
            detail=answer.detail[:200],
            lineage=asked.question.lineage if answer.verdict is Verdict.GRANTED else 0,
            unsettles=self._unsettled_by(line, answer.token, now) if answer.verdict is Verdict.GRANTED else (),
        )
        # Members with version 7 or older of the log rules count an arbiter whose votes change under two names.
        if second := self._second.get(word.arbiter):
            self._out.append(fx.Log(entry=msgspec.structs.replace(word, arbiter=second)))
        self._out.append(fx.Log(entry=word))

    def _unsettled_by(self, line: ArbiterLine, token: int, now: int) -> tuple[str, ...]:
        """Return the absent nodes that may have held this grant since they were known to be stopped.

        The same fencing token, or the next one, shows that no other node held it. A node that left with services
        running is suspected only if the token has jumped. After a restart of the whole cluster no earlier token is
        known, and the node would otherwise be fenced for that.
        """
        is_only_voter = sum(other.votes for other in self._lines.values()) == 1
        if not self.may_be_overtaken(now) or (
            is_only_voter and line.counted_token and 0 <= token - line.counted_token <= 1
        ):
            return ()
        return (*self.facts.settled, *(self.facts.holding if line.counted_token else ()))

    def postponed_until(self, lost: LostNode) -> int:
        """Return when the failover delay for a lost node ends, in BOOTTIME ns."""
        return waits.takeover_delay_until(self.lost_at.get(lost.boot, 0), lost.word, self._postponing)

    def _alarm(self, now: int) -> None:
        """On the DC, alert operators once when a delayed failover reaches its alarm time, and again when it is decided."""
        if self.facts.synced and not self.facts.is_dc:
            # Another DC alerts now. If this node becomes DC again, its old alerts no longer apply.
            self._alarmed.clear()
            return
        waiting = {lost.boot: self.postponed_until(lost) > now for lost in self.facts.lost}
        for lost in self.facts.lost:
            if lost.boot in self._alarmed and not waiting[lost.boot]:
                by = "a person's word" if lost.word else "time"
                self._report("warning", "takeover-decided", target=lost.name, boot_id=lost.boot_id, by=by)
        self._alarmed = {boot for boot in sorted(self._alarmed) if waiting.get(boot, not self.facts.synced)}
        for lost in self.facts.lost:
            for arbiter in self._postponing:
                due = self.lost_at[lost.boot] + arbiter.number("alarm_ms") * MILLISECOND
                if lost.boot in self._alarmed or lost.word or now < due or self.postponed_until(lost) <= now:
                    continue
                self._alarmed.add(lost.boot)
                until = self.postponed_until(lost)
                self._report(
                    "critical",
                    "takeover-postponed",
                    target=lost.name,
                    boot_id=lost.boot_id,
                    loss=str(lost.loss),
                    arbiter=arbiter.name,
                    until="" if until >= NEVER else str(self._wall() + (until - now) // SECOND),
                )

    def _instants(self, now: int) -> list[int]:
        """Return the future times at which the partition's permissions may change."""
        ahead = [line.heard.until for line in self._lines.values() if line.heard is not None and line.heard.counts(now)]
        if self._grace_until > now:
            ahead.append(self._grace_until)
        ahead += [at for lost in self.facts.lost if now < (at := self.postponed_until(lost)) < NEVER]
        return ahead

    def _recount(self, now: int) -> None:
        """Recompute the status and the postponed nodes, and increment `version` if they have changed."""
        counted = (self.standing(now), self.postponed(now))
        if counted != self._counted:
            self._counted = counted
            self.version += 1
        self._next_change = min(self._instants(now), default=NEVER)

    def _set_timer(self, now: int) -> None:
        self._next_change = min(self._instants(now), default=NEVER)
        at = [self._next_change] if self._next_change < NEVER else []
        if self.facts.synced:
            for line in self._lines.values():
                at.append(line.open.deadline if line.open is not None else max(line.next_at, now + MILLISECOND))
            if self.facts.is_dc:
                for lost in self.facts.lost:
                    for arbiter in self._postponing:
                        due = self.lost_at[lost.boot] + arbiter.number("alarm_ms") * MILLISECOND
                        at += [due] if due > now else []
        earliest = min(at, default=0)
        if earliest and earliest != self._timer_at:
            self._timer_at = earliest
            self._out.append(fx.SetTimer(name=TIMER, at=earliest))

    def _report(self, severity: str, code: str, **fields: str) -> None:
        self._out.append(fx.Report(severity=severity, code=code, fields=fields))

    def _drain(self) -> list[fx.Effect]:
        out, self._out = self._out, []
        return out
