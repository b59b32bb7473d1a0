"""The times of quorum disk, watchdog and disk fencing: whether they add up, and when an evicted node counts as off.

The sums are pure, for `quorate disk check` and the doctor.
Decided here: within how long after a letter a node is off for certain (`death_ms`), how long a fence agent waits that gets
no answer (`letter_wait_ms`), within how long a node that may not go on is ended (`node_end_ms`), and which combinations of
times are refused or unwise, each in a sentence with the remedy.

A node that can read its letter box ends at once. One that cannot is content for `watch_ms` after its last good read, or as
long as it stands in a view with most of the votes, which it may believe for `token_ms` and a moment after that has ceased
to be so; then its stamp grows stale (`STALE_MS`), the watchdog is fed no more, and `watchdog_ms` later the node is off.
"""

from __future__ import annotations

import msgspec

from quorate.core.arbitration.disk_format import NO_BOOT, Fault, Letter, Record
from quorate.core.arbitration.disk_lease import stretched_ms
from quorate.model.arbiters import Arbiter
from quorate.model.ids import MILLISECOND
from quorate.model.sentences import Sentence, say
from quorate.model.settings import Settings
from quorate.model.words import in_words

INTERVAL_MS = 500  # between two beats on the disk
WATCH_MS = 3_000  # a letter box that was read within this time counts as watched
STAMP_MS = 250  # how often the disk process and the manager stamp
STALE_MS = 1_500  # a stamp of the disk process that is older is stale for the watchdog
VIEW_MS = 3_000  # from a peer's loss to a view without it, and to the manager's word of it
WATCHDOG_MS_MIN = 2_000
QUIET_MS = 2_000  # a slot that has stood still for less is no silent one,
QUIET_BEATS = 4  # nor for fewer of its node's beats
REACH_MS = 2_000  # for the agent itself: to start, to read, to write
MARGIN_MS = 1_000


class Times(msgspec.Struct, frozen=True, kw_only=True):
    """All in milliseconds. `watchdog_ms` 0: no watchdog. `lease_ms`, `timeout_ms`, `ask_ms`: the disk arbiter's lease, its
    patience with an answer, and how often it is asked. `fence_ms`: what the cluster gives the fence device (0: there is
    none). `letter_ms`: what that device waits for an answer (0: by itself)."""

    token_ms: int
    watchdog_ms: int = 0
    manager_stall_ms: int = 10_000
    interval_ms: int = INTERVAL_MS
    watch_ms: int = WATCH_MS
    lease_ms: int = 8_000
    timeout_ms: int = 2_000
    ask_ms: int = 2_000
    drift_ppm: int = 10_000
    fence_ms: int = 0
    letter_ms: int = 0


def times_of(chosen: Settings, arbiter: Arbiter) -> Times:
    """The times of a quorum disk and the watchdog, as quorate.toml has them."""
    beat_ms = int(arbiter.options.get("beat_ms") or INTERVAL_MS)
    return Times(
        token_ms=chosen.token_ms,
        watchdog_ms=chosen.watchdog.timeout_ms if chosen.watchdog.device else 0,
        manager_stall_ms=chosen.manager_stall_ms,
        interval_ms=beat_ms,
        watch_ms=max(WATCH_MS, 6 * beat_ms),
        lease_ms=arbiter.lease_ms,
        timeout_ms=arbiter.timeout_ms,
        ask_ms=arbiter.interval_ms,
        drift_ppm=arbiter.drift_ppm,
    )


def feed_ms(watchdog_ms: int) -> int:
    """How often a watchdog is fed."""
    return max(100, min(1_000, watchdog_ms // 5))


def death_ms(times: Times) -> int:
    """The longest time from a letter on the disk until its node is off, by that node's clock; 0 where nothing would force it."""
    if not times.watchdog_ms:
        return 0
    unwatched = max(times.watch_ms, times.token_ms + VIEW_MS + STALE_MS)
    return unwatched + STALE_MS + STAMP_MS + feed_ms(times.watchdog_ms) + times.watchdog_ms


def quiet_ms(interval_ms: int) -> int:
    """How long a slot stands still until its node counts as silent."""
    return max(QUIET_MS, QUIET_BEATS * interval_ms)


def letter_wait_ms(death: int, drift_ppm: int) -> int:
    """How long the writer of a letter waits by its own clock before silence counts as off."""
    return stretched_ms(death, drift_ppm) + MARGIN_MS


def node_end_ms(manager_stall_ms: int, watchdog_ms: int) -> int:
    """The longest time from the moment in which a node's manager hangs until the node is off. It is 0 without a watchdog: then the node is
    never off for certain."""
    return manager_stall_ms + STAMP_MS + feed_ms(watchdog_ms) + watchdog_ms if watchdog_ms else 0


class Misfit(msgspec.Struct, frozen=True, kw_only=True):
    """Times that do not go together. `what` and `remedy`: parts of the sentence that `said` is."""

    what: Sentence
    remedy: Sentence
    said: Sentence


def _misfit(what: Sentence, remedy: Sentence, whole: str = "flaws.and-remedy") -> Misfit:
    return Misfit(what=what, remedy=remedy, said=say(whole, problem=what, remedy=remedy))


def problems(times: Times) -> tuple[Misfit, ...]:
    """What does not add up, the worst first; empty if all does."""
    found: list[Misfit] = []
    if times.fence_ms and not times.watchdog_ms:
        found.append(_misfit(say("disk.no-watchdog"), say("disk.set-watchdog")))
    if 0 < times.watchdog_ms < WATCHDOG_MS_MIN:
        found.append(
            _misfit(
                say("disk.watchdog-hasty", watchdog_ms=times.watchdog_ms),
                say("disk.give-more", least_ms=WATCHDOG_MS_MIN),
            )
        )
    wait = letter_wait_ms(death_ms(times), times.drift_ppm) if times.watchdog_ms else 0
    longest = wait + quiet_ms(times.interval_ms) + REACH_MS
    if times.fence_ms and longest > times.fence_ms:
        what = say("disk.fencing-long", longest_ms=longest, given_ms=times.fence_ms)
        found.append(_misfit(what, say("disk.raise-timeouts"), "flaws.so"))
    if times.letter_ms and times.letter_ms < wait:
        found.append(
            _misfit(say("disk.letter-short", letter_ms=times.letter_ms, wait_ms=wait), say("disk.raise-or-leave-out"))
        )
    if times.watch_ms < 3 * times.interval_ms:
        what = say("disk.read-seldom", interval_ms=times.interval_ms, watch_ms=times.watch_ms)
        found.append(_misfit(what, say("disk.read-often", most_ms=times.watch_ms // 3)))
    if times.lease_ms < 2 * times.ask_ms + 2 * times.timeout_ms:
        what = say("disk.lease-short", lease_ms=times.lease_ms, ask_ms=times.ask_ms, timeout_ms=times.timeout_ms)
        found.append(
            _misfit(what, say("disk.longer-lease", least_ms=2 * times.ask_ms + 2 * times.timeout_ms), "flaws.so")
        )
    if times.timeout_ms < 8 * 50:
        found.append(_misfit(say("disk.timeout-short", timeout_ms=times.timeout_ms), say("disk.longer-timeout")))
    if times.manager_stall_ms and times.watchdog_ms and times.watchdog_ms > 6 * times.manager_stall_ms:
        what = say("disk.watchdog-slow", watchdog_ms=times.watchdog_ms, stall_ms=times.manager_stall_ms)
        found.append(_misfit(what, say("disk.shorten-watchdog")))
    return tuple(found)


# Eviction: a letter in a node's box, and when that node counts as off.
# Decided here: what the writer of a letter may conclude from what it reads afterwards. It concludes "off" from
# * an answer, after which the node's slot stands still for longer than the node's end may take: it read the letter and has ended
#   itself;
# * another boot in the slot than the one that was meant, once it writes: the one that was meant is over. Which one that is the
#   cluster says; where nobody does, it is the one in the slot, and is certain only if it has written since;
# * silence for as long as that node itself says its watchdog needs (`death_ms`, stretched by the drift), with the letter in the
#   box all the time. Of a node whose watchdog is not armed silence proves nothing.
# Anything else is no conclusion, and in the end a failure.

UNGUARDED_MS = 10_000  # how long an answer is waited for where silence proves nothing


class EvictionResult(msgspec.Struct, frozen=True, kw_only=True):
    off: bool
    said: Sentence

    @property
    def text(self) -> str:
        """`said` in English."""
        return in_words(self.said)


class Eviction:
    """`letter` is to be written, then `look` is to be called with what was read, about every half second. `rewrite` says
    that the letter must be written again. `letter_ms`: how long to wait for an answer; 0: as long as it takes. `is_named`: the
    letter's boot is the one that is meant, whatever the slot shows."""

    def __init__(
        self,
        name: str,
        record: Record,
        letter: Letter,
        now: int,
        *,
        drift_ppm: int,
        letter_ms: int = 0,
        is_named: bool = False,
    ) -> None:
        self._name = name
        self._letter = letter
        self._is_certain = is_named
        self._last = record
        self._moved_at = now
        self._answered = False
        self._in_box_since: int | None = None
        self._drift_ppm = drift_ppm
        self._letter_ms = letter_ms
        self._death_ms = record.death_ms if record.boot == letter.boot else 0
        self._began = now
        self.rewrite = True

    @staticmethod
    def refused(name: str, record: Record | Fault) -> Sentence | None:
        """Why no letter can be written to this slot; None if one can."""
        if isinstance(record, Fault):
            return say("disk.slot", node=name, fault=record.what)
        if record.boot == NO_BOOT:
            return say("disk.never-written", node=name)
        return None

    @property
    def wait_ms(self) -> int:
        """How long to wait before a silent node counts as off, from the moment in which the letter is in the box; 0 where silence proves
        nothing."""
        if not self._death_ms:
            return 0
        return max(self._letter_ms, letter_wait_ms(self._death_ms, self._drift_ppm))

    def look(self, record: Record | Fault, box: Letter | Fault | None, began: int, done: int) -> EvictionResult | None:
        """`began` and `done`: of the reading. What it shows for the first time may be as young as `done`; what it shows again has
        stood until `began`."""
        self._look_at_box(box, done)
        if isinstance(record, Fault):
            return EvictionResult(off=False, said=say("disk.slot", node=self._name, fault=record.what))
        if (record.boot, record.sequence) != (self._last.boot, self._last.sequence):
            if record.boot != self._letter.boot:
                return self._another_boot()
            self._is_certain = True
            self._moved_at = done
            if record.death_ms > self._death_ms:
                self._death_ms = record.death_ms
                self._in_box_since = self._in_box_since and done
        self._last = record
        if not self._answered and record.ending and record.answered == self._answers(box):
            self._answered, self._began = True, done
        quiet_ms = (began - self._moved_at) // MILLISECOND
        if self._is_ending and quiet_ms >= self._still_ms + self._last.end_ms:
            return EvictionResult(off=True, said=say("disk.answered", node=self._name))
        return self._silence(quiet_ms, began)

    @property
    def _is_ending(self) -> bool:
        return self._answered and not self._last.end_failed

    @property
    def _still_ms(self) -> int:
        return quiet_ms(self._last.interval_ms)

    def _another_boot(self) -> EvictionResult:
        if self._is_certain:
            return EvictionResult(off=True, said=say("disk.boot-over", node=self._name))
        return EvictionResult(off=False, said=say("disk.another-boot", node=self._name))

    def _silence(self, quiet_ms: int, now: int) -> EvictionResult | None:
        if not self.wait_ms:
            return self._unguarded(quiet_ms, now)
        since = self._began if self._in_box_since is None else self._in_box_since
        if (now - since) // MILLISECOND < self.wait_ms:
            return None
        if self._in_box_since is None:
            return EvictionResult(off=False, said=say("disk.letter-gone", node=self._name))
        if quiet_ms >= self._still_ms:
            return EvictionResult(off=True, said=say("disk.silent-long", node=self._name, wait_ms=self.wait_ms))
        if (self._moved_at - since) // MILLISECOND < self.wait_ms:
            return None  # it may have ended just now
        return EvictionResult(off=False, said=say("disk.disobeys", node=self._name))

    def _unguarded(self, quiet_ms: int, now: int) -> EvictionResult | None:
        """An answer has as long again to be followed by silence."""
        latest = self._moved_at if self._is_ending else now
        if (latest - self._began) // MILLISECOND < UNGUARDED_MS:
            return None
        if quiet_ms < self._still_ms:
            code = "disk.writes-on"
        elif self._last.boot != self._letter.boot:
            code = "disk.not-answered-anew"
        else:
            code = "disk.not-answered"
        return EvictionResult(off=False, said=say(code, node=self._name))

    def _answers(self, box: Letter | Fault | None) -> int:
        """The number of the letter that counts."""
        return box.number if isinstance(box, Letter) and box.boot == self._letter.boot else self._letter.number

    def _look_at_box(self, box: Letter | Fault | None, now: int) -> None:
        """Another letter to the same boot does as well as ours."""
        if isinstance(box, Letter) and box.boot == self._letter.boot:
            self.rewrite = False
            if self._in_box_since is None:
                self._in_box_since = now
        else:
            self.rewrite = True
            self._in_box_since = None
