"""Eviction: a letter in a node's box, and when that node counts as off.

Decided here: what the writer of a letter may conclude from what it reads afterwards. It concludes "off" from

* an answer, after which the node's slot stands still for longer than the node's end may take: it read the letter and has ended
  itself;
* another boot in the slot than the one that was meant, once it writes: the one that was meant is over. Which one that is the
  cluster says; where nobody does, it is the one in the slot, and is certain only if it has written since;
* silence for as long as that node itself says its watchdog needs (`death_ms`, stretched by the drift), with the letter in the
  box all the time. Of a node whose watchdog is not armed silence proves nothing.

Anything else is no conclusion, and in the end a failure.
"""

from __future__ import annotations

import msgspec

from quorate.core.arbitration import disk_timing
from quorate.core.arbitration.disk_format import NO_BOOT, Fault, Letter, Record
from quorate.model.ids import MILLISECOND
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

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
        return max(self._letter_ms, disk_timing.letter_wait_ms(self._death_ms, self._drift_ppm))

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
        return disk_timing.quiet_ms(self._last.interval_ms)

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
