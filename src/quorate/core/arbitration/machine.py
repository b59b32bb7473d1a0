"""Arbitration on one node: whom the DC asks and when, what the answers are worth and for how long, what is postponed.

Decided here:

* Who asks: an arbiter that votes, the DC of the view, for its side, as holder; one that may object, every member for itself: a
  side is cut off, or unfit, when none of its members has a clear word. What is heard goes into the log (`ArbiterGrant`), so that
  every member counts the same; a new view begins without.
* Who holds a grant that is held always (`hold`): while all nodes are here, the member that serves; so after a cut its side
  has it already, and only has to renew it. Once a node is absent who holds it goes on, and if no member does the DC asks:
  a service that moves then takes the votes from nobody.
* When. Of an arbiter that votes the grant is asked for as soon as the members' own votes are not enough, or would not be
  after the loss of one more member (with `hold` always), and only where it could make them enough: a side that cannot get a
  majority takes nobody's grant away. It is renewed every `interval_ms`, given back when it is not needed any more and
  when its holder leaves. An arbiter that may object is asked every `interval_ms`.
* For how long. A grant counts from the moment of *asking*, by this node's clock, for the lease less the declared drift; the
  other members count from the moment of applying the entry, less one token, within which a member that hears nothing has
  lost the view; so with a long token a longer lease is asked for. The word that nothing is against it counts as long. At the
  end of it the votes are gone, silently.
* Which lineage an arbiter is told. To acquire a grant, only one that it or a majority has confirmed. A newer one goes with a renewal, so
  only the holder raises the arbiter's record, and a change that it never heard of outranks nothing there.
* The moment of thought: how long the right to keep outlives the votes after the loss of a member (`moment_ms`: twice the
  slowest timeout), once for each loss of quorum.
* Postponing: when each node was lost, and when people are told of a takeover that waits. How long it waits is in `lost_node_waits`.

Not decided here: what rights follow (`core/quorum`), how an arbiter is reached (`host/arbiters`).

A question of which nothing was heard may still be carried out later. So after a release that was not answered nothing is
acquired under the same epoch: an arbiter refuses questions with an older one.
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
LOOK_EVERY = 5  # intervals between two looks at an arbiter whose word is not needed now
HEAD_START_NS = 500 * MILLISECOND  # of the side that serves: what two healthy nodes differ by in noticing their loss
RETRY_NS = 200 * MILLISECOND  # before something is said again that the log lost
MARGIN_NS = SECOND  # beyond an arbiter's timeout: then its driver is taken to be silent


class LostNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node that is absent and not settled. `word`: the operator's, "" | "now" | "no". `loss`: which loss of it this is."""

    name: str
    boot_id: str
    word: str = ""
    loss: int = 0

    @property
    def boot(self) -> tuple[str, str]:
        return (self.name, self.boot_id)


class ArbitrationFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the manager knows when it computes its situation. `votes`: those of the members that count; `largest`: the most
    that one of them has; `complete`: every node of the electorate is here with its manager: one in its grace may be lost next,
    without a moment of thought. `leads`: what the members serve outweighs what the others did. `joining`: who has said hello in this
    view, and does not hold the state yet. `settled`: absent nodes that are known to run nothing; `holding`: those that left with
    services."""

    synced: bool
    is_dc: bool
    votes: int
    largest: int
    complete: bool
    members: tuple[str, ...]
    lost: tuple[LostNode, ...]
    leads: bool = True
    joining: tuple[str, ...] = ()
    settled: tuple[str, ...] = ()
    holding: tuple[str, ...] = ()


NO_FACTS = ArbitrationFacts(synced=False, is_dc=False, votes=0, largest=0, complete=False, members=(), lost=())


class Arbitration:
    """Every input returns effects and entries for the log, in order. `version` grows whenever rights may have changed."""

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
        """`place` gives epoch and lineage of this node's configuration, `serves` whether of all members this is the one that
        serves (exactly one of them, where all have the same state), `all_have` whether every member has received what stands at a
        place of the view's log, `wall` the time of day in seconds, for people."""
        self.node = node
        self.cluster = cluster
        self.arbiters = arbiters
        self.electorate = electorate
        self.leaving: frozenset[str] = frozenset()
        self.coming: dict[str, int] = {}  # name -> votes by the next settings
        self._second: dict[
            str, str
        ] = {}  # name -> another one, under which older members count the next settings' votes (`_tell`)
        self.version = 0
        self.facts = NO_FACTS
        self.lost_at: dict[tuple[str, str], int] = {}  # (node, boot id) -> BOOTTIME ns at which its loss was agreed
        self.granted_at = 0  # BOOTTIME ns since when this view has had a grant; before, another side may have had it
        self.continuity = Continuity()
        self.renewal_interval_ns = 0  # a grant on which a promise rests is renewed at least so often; 0: none does
        self._trusted_lineage: int | None = None  # see `present_lineage`
        self._durable_lineage = 0
        self._is_quorate = False
        self._token_ns = token_ms * MILLISECOND
        self._place = place
        self._serves = serves
        self._all_have = all_have
        self._wall = wall
        self._given = {each.name: each for each in arbiters}
        self._moved: set[str] = (
            set()
        )  # names that stand, or stood, for others than the settings with which this manager began
        self._lines = {a.name: ArbiterLine(arbiter=a) for a in arbiters if a.nature is not Nature.POSTPONE}
        self._postponing = tuple(a for a in arbiters if a.nature is Nature.POSTPONE)
        self._alarmed: set[tuple[str, str]] = set()
        self._key = 0
        self._has_left = False
        self._is_new_view = False
        self._armed = False  # had quorum: the next loss of a member gives a moment of thought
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
        """Other settings were agreed. What an arbiter that stays has said counts on, also by other times. While they are not over,
        `leaving` are those of `arbiters` that count for the former only, and `coming` are asked, too, for the next only. One that is
        in both gets other votes, and is asked once, under its present name."""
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
        """How long the right to keep may outlive the votes after the loss of a member."""
        return 2 * max((line.arbiter.timeout_ms for line in self._lines.values()), default=0)

    @property
    def lines(self) -> tuple[ArbiterLine, ...]:
        return tuple(self._lines.values())

    def standing(self, now: int, leaving: frozenset[str] | None = None, lineage: int | None = None) -> Standing:
        """What the rights of this side follow from, now. `leaving`: as if these were about to go. `lineage`: only grants count with which
        the arbiter has recorded it."""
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
        """The token of the grant on which this partition's quorum rests, or 0 if it needs none."""
        tokens = (line.heard.token for line in self._lines.values() if line.votes and line.heard is not None)
        return max(tokens, default=0) if self.facts.votes < self.electorate.needed else 0

    @property
    def recorded_epoch(self) -> int:
        """The highest epoch that an arbiter has made this node adopt, because another partition had asked with it."""
        return max((line.floor for line in self._lines.values()), default=0)

    def grant_times(self) -> tuple[list[tuple[int, int, str]], list[tuple[int, int, str]]]:
        """Return when each grant of this view was asked for, its votes and who asked: by the former settings, and by the next ones."""
        before, after = [], []
        for line in self._lines.values():
            if line.votes and line.heard is not None and line.heard.verdict is Verdict.GRANTED:
                asked_at = line.heard.until - self._counted_ns(line.arbiter)
                before.append((asked_at, self._votes_before(line), line.heard.holder))
                after.append((asked_at, self._votes_after(line), line.heard.holder))
        return before, after

    def may_be_overtaken(self, now: int) -> bool:
        """Return whether another partition may have had quorum, by an arbiter's grant, since this one had it."""
        return self._shortest_lease_ns > 0 and not self.continuity.holds(self._shortest_lease_ns, now)

    def continuity_ms(self, now: int) -> int:
        """Return for how long a grant to this node's partition would still follow its own quorum."""
        return self.continuity.remaining_ns(self._shortest_lease_ns, now) // MILLISECOND

    def adopt_continuity(self, continuity_ms: int) -> None:
        """Take over the continuity of the member whose state this view has. It may have seen the view begin one token earlier."""
        self.continuity.adopt(continuity_ms * MILLISECOND - self._token_ns, self._shortest_lease_ns)

    @property
    def _shortest_lease_ns(self) -> int:
        return min((self._counted_ns(line.arbiter) for line in self._lines.values() if line.votes), default=0)

    def _counted_ns(self, arbiter: Arbiter) -> int:
        return msgspec.structs.replace(arbiter, lease_ms=self.lease_ms(arbiter)).counted_ms * MILLISECOND

    def postponed(self, now: int) -> tuple[str, ...]:
        """Lost nodes against which nothing may be done yet, sorted."""
        return tuple(lost.name for lost in self.facts.lost if self.postponed_until(lost) > now)

    def ends_itself(self, standing: Standing) -> str:
        """Which objection, if any, takes this node down at once (option `reboot`)."""
        for objection in standing.objections:
            line = self._lines[objection.partition(":")[0]]
            if line.arbiter.switch("reboot"):
                return objection
        return ""

    def pass_time(self, now: int) -> None:
        """Stop counting what has run out. This comes before anything else at each event."""
        if now >= self._next_change:
            self._recount(now)

    def view_changed(self, now: int) -> list[fx.Effect]:
        """A new view: nothing that was said to the former one counts. `noted` says whether that had quorum."""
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
        """The facts may be others than before: ask whom it needs."""
        before, self.facts = self.facts, facts
        if facts.synced and self._is_new_view:
            self._is_new_view = False
            for line in self._lines.values():  # who is here has forgotten what was told to the former view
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
        """The rights that followed: a side that had quorum is given a moment at its next loss."""
        self._armed, self._is_quorate = self._armed or quorate, quorate
        self._note_continuity(now)

    def recall(self, *, quorate: bool, exclusive_until: int | None) -> None:
        """Take over what the former manager of this boot knew."""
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
        """Set the lineages that arbiters are told: `trusted` to acquire a grant, and `durable` (0: as before) to renew it.

        A grant of this node is renewed at once if there is a newer lineage to record."""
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
        """Take in an arbiter's answer that has come through the log. `index` is its place in the view's log."""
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
        """The log lost a word of this DC: the arbiter is asked again soon."""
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
        """Release this node's leases as it leaves cleanly, so that others need not wait for them to run out. Nothing is asked any more."""
        self._has_left = True
        for line in self._lines.values():
            if line.votes and line.is_holder:
                if releases and now >= line.lost_until:  # else it runs out by itself
                    self._ask(line, Operation.RELEASE, now)
                line.is_holder = False
        return self._drain()

    def _needs(self, facts: ArbitrationFacts) -> bool:
        """Whether arbiters' words matter to the members now."""
        return facts.synced and (bool(facts.lost) or not facts.complete)

    def _wants_grant(self, line: ArbiterLine, now: int) -> bool:
        former = self.electorate.former
        if self._wants_votes(line, self.electorate.needed, self._votes_after, now):
            return True
        return former is not None and self._wants_votes(line, former.needed, self._votes_before, now)

    def _votes_before(self, line: ArbiterLine) -> int:
        """An arbiter's votes by the settings that are being left."""
        name = line.arbiter.name
        return 0 if name in self.coming and name not in self.leaving else line.arbiter.weight

    def _votes_after(self, line: ArbiterLine) -> int:
        name = line.arbiter.name
        return self.coming.get(name, 0 if name in self.leaving else line.arbiter.weight)

    def _wants_votes(self, line: ArbiterLine, needed: int, votes_of: Callable[[ArbiterLine], int], now: int) -> bool:
        """Whether this side wants an arbiter's votes in one electorate. `votes_of` gives the votes that an arbiter has there."""
        facts = self.facts
        if not votes_of(line) or self._within_reach(line, votes_of, now) < needed:
            return False  # it would not be enough: leave it to the others
        return (
            line.arbiter.hold or facts.votes < needed or (not facts.complete and facts.votes - facts.largest < needed)
        )

    def _within_reach(self, line: ArbiterLine, votes_of: Callable[[ArbiterLine], int], now: int) -> int:
        """The votes that this side may come to with this arbiter's: without those that are silent, and without those before it in the
        file that another side holds. So of two halves with one of two arbiters each, one gives way."""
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
        """Whether it is for this node to have the grant for its side."""
        facts = self.facts
        if not line.arbiter.hold:
            return facts.is_dc
        if facts.complete and facts.votes >= self.electorate.needed:
            return self._serves()  # nobody needs its votes now: it may change hands
        return (facts.is_dc or line.is_holder) and not self._is_with_another(line, now)

    def _is_with_another(self, line: ArbiterLine, now: int) -> bool:
        """Another member of this side has the grant, and all count it."""
        heard = line.heard
        return heard is not None and heard.counts(now) and heard.holder in self._others

    @property
    def _others(self) -> tuple[str, ...]:
        return tuple(name for name in self.facts.members if name != self.node)

    def _advance(self, now: int) -> None:
        """Ask whom is due, and set the timer for what comes next."""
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
        """The next question to this arbiter, if there is one: `line.next_at` is due."""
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
            if (
                line.arbiter.name not in self._second
            ):  # else it runs out: of two words that take it back one may be lost
                self._withdraw(line)  # first nobody here counts it any more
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
            line.next_at = now + (interval if line.arbiter.hold else rest)  # the service may come here meanwhile

    def _awaits_leaving(self, line: ArbiterLine, now: int) -> bool:
        """Return whether this arbiter is new, and one that the partition still needs has not accepted the lineage yet."""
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
            line.is_holder = True  # from now on: even if the answer is lost
        elif operation is Operation.RELEASE:
            line.unreleased = question.epoch
            self.continuity.on_release(now)
        line.open = PendingQuestion(question, now, now + arbiter.timeout_ms * MILLISECOND + MARGIN_NS)
        self._out.append(fx.AskArbiter(question=question))

    def _lineage_for(self, line: ArbiterLine, operation: Operation, now: int) -> int:
        """Return the lineage for a question. Arbiters record a new one in their order, so two partitions never raise one each."""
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
        """What is asked for."""
        return arbiter.lease_among(len(self.electorate.names), self._token_ns // MILLISECOND)

    def _is_counted_elsewhere(self, line: ArbiterLine, now: int) -> bool:
        """Whether the grant, were it given to another side now, would count on two: by a member that has not heard yet that it is
        taken back, or by one that this node has lost and that may not have noticed."""
        is_void = (
            bool(line.taken_back_at) and not line.until and self._all_have(line.taken_back_at)
        )  # none on its way, either
        return now < line.lost_until or bool(line.told) and not is_void and now < line.told_until

    def _withdraw(self, line: ArbiterLine) -> None:
        entry = entries.ArbiterGrant(arbiter=line.arbiter.name, key=0, verdict=Verdict.FREE.value, detail="not needed")
        self._out.append(fx.Log(entry=entry))

    def _take(self, line: ArbiterLine, asked: PendingQuestion, answer: ArbiterAnswer, now: int) -> None:
        """What an answer changes here, and what of it the others must hear."""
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
            line.token, line.next_at = (
                answer.token,
                now,
            )  # a question to acquire was carried out late: go on with its token
            return
        if answer.verdict is Verdict.GRANTED:
            line.token, line.accepted_lineage = answer.token, max(line.accepted_lineage, asked.question.lineage)
        elif operation is Operation.RENEW and answer.verdict is Verdict.FREE:
            line.next_at = now  # it has forgotten: ask for it anew
        if answer.verdict is Verdict.HELD:
            line.is_holder = False
            if operation is Operation.ACQUIRE and answer.holder in self._others:
                # no word against this side: who has it tells so, or gives it back
                line.next_at = min(line.next_at, now + line.arbiter.interval_ms * MILLISECOND // 2)
                return
        if may_tell:
            self._tell(line, asked, answer, now)

    def _is_own_record(self, question: Question, answer: ArbiterAnswer) -> bool:
        """Return whether the arbiter refuses because of a lineage that a member gave it in a renewal whose answer was lost."""
        return question.lineage < answer.lineage <= self._place()[1] and answer.holder in self.facts.members

    def _refused_as_stale(self, line: ArbiterLine, question: Question, answer: ArbiterAnswer, now: int) -> None:
        """Within one lineage a number that is merely too low is raised to the one recorded, which proves that this is no late
        question. A newer lineage means that somebody has changed the configuration since: only who has that may go on."""
        if answer.lineage == question.lineage and answer.epoch > question.epoch:
            line.floor = answer.epoch
            line.next_at = now
        line.is_holder = False

    def _may_tell(self, line: ArbiterLine, answer: ArbiterAnswer, now: int) -> bool:
        """A grant is told by who is to have it; a refusal also by whose grant the members still count, and by nobody while they
        count another member's."""
        if not self.facts.synced:
            return False
        if answer.verdict is Verdict.GRANTED:
            return self._is_asker(line, now)
        if self._is_with_another(line, now):
            return False
        is_counted = line.heard is not None and line.heard.counts(now)
        return is_counted or self._is_asker(line, now)

    def _tell(self, line: ArbiterLine, asked: PendingQuestion, answer: ArbiterAnswer, now: int) -> None:
        """Into the log: what is news, and what must be renewed because members count on it."""
        heard = line.heard if line.votes else line.words.get(self.node)
        if heard is not None and heard.verdict is answer.verdict:
            if answer.verdict not in POSITIVE or (not line.votes and not self._needs(self.facts)):
                return
        lease_ms = asked.question.lease_ms
        until = asked.asked_at + msgspec.structs.replace(line.arbiter, lease_ms=lease_ms).counted_ms * MILLISECOND
        if answer.verdict in POSITIVE:
            if lease_ms < self.lease_ms(line.arbiter):
                line.next_at = (
                    now  # the token has grown since: what the others have heard before counts longer than this would
                )
                return
            if until <= now:
                return  # it took so long that nothing is left of it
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
        if second := self._second.get(
            word.arbiter
        ):  # members of rule 7 and before count one that gets other votes under two names
            self._out.append(fx.Log(entry=msgspec.structs.replace(word, arbiter=second)))
        self._out.append(fx.Log(entry=word))

    def _unsettled_by(self, line: ArbiterLine, token: int, now: int) -> tuple[str, ...]:
        """Return the absent nodes that may have had this grant since they were settled.

        The same token, or the next, shows that nobody had it. A node that left with services is suspected only if the token has jumped:
        after a restart of the whole cluster nothing is known, and it would be fenced for that."""
        is_only_voter = sum(other.votes for other in self._lines.values()) == 1
        if not self.may_be_overtaken(now) or (
            is_only_voter and line.counted_token and 0 <= token - line.counted_token <= 1
        ):
            return ()
        return (*self.facts.settled, *(self.facts.holding if line.counted_token else ()))

    def postponed_until(self, lost: LostNode) -> int:
        return waits.takeover_delay_until(self.lost_at.get(lost.boot, 0), lost.word, self._postponing)

    def _alarm(self, now: int) -> None:
        """People are told of a lost node once, by the DC, when it is time; and when it is decided."""
        if self.facts.synced and not self.facts.is_dc:
            self._alarmed.clear()  # another asks now; should this node be DC again, nobody is asked any more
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
        """What lies ahead by which rights may change."""
        ahead = [line.heard.until for line in self._lines.values() if line.heard is not None and line.heard.counts(now)]
        if self._grace_until > now:
            ahead.append(self._grace_until)
        ahead += [at for lost in self.facts.lost if now < (at := self.postponed_until(lost)) < NEVER]
        return ahead

    def _recount(self, now: int) -> None:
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
