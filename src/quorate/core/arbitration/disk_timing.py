"""The timing of the quorum disk, the watchdog and poison-pill fencing: whether the timeouts are consistent, and when a
fenced node counts as off.

As in SBD, each node writes heartbeats into its own *slot* on the disk, and reads poison pills from its *mailbox*.
Message codes call a poison pill a "letter". The disk is also an *arbiter*, which gives its votes to one node at a time
as a lease. The disk process updates a *liveness timestamp*, and the watchdog is fed only while that is fresh.

The calculations are pure functions, used by `quorate disk check` and `quorate doctor`. They determine:

* how long after a poison pill a node is certainly off;
* how long a fence agent waits if the pill is not acknowledged;
* which combinations of timeouts are invalid or unwise, each with a message and a remedy.

A node that can read its mailbox self-fences as soon as it finds a pill. A node that cannot read it stays healthy for
`watch_ms` after its last successful read. It also stays healthy while it is in a view (membership) with a majority of
the votes, and it may take `token_ms` and a little longer to notice that it has lost that majority. Once it is
unhealthy, its liveness timestamp becomes stale (`LIVENESS_STALE_MS`) and the watchdog is no longer fed. The node is off
`watchdog_ms` later.
"""

from __future__ import annotations

import msgspec

from quorate.core.arbitration.disk_format import NO_BOOT, Fault, Letter, Record
from quorate.core.arbitration.disk_lease import drift_adjusted_ms
from quorate.core.arbitration.disk_majority import DiskEvidence
from quorate.model.arbiters import Arbiter
from quorate.model.ids import MILLISECOND
from quorate.model.sentences import Sentence, say
from quorate.model.settings import Settings
from quorate.model.words import in_words

HEARTBEAT_INTERVAL_MS = 500  # The time between two disk heartbeats.
MAILBOX_WATCH_MS = 3_000  # A mailbox counts as monitored if it was read within this time.
STAMP_MS = 250  # How often the disk process and the manager update their liveness timestamps.
# The watchdog feeder (the process that feeds the watchdog) treats an older timestamp of the disk process as stale.
LIVENESS_STALE_MS = 1_500
# The time from the loss of a peer until there is a view without it and the manager has reported that.
VIEW_CHANGE_MS = 3_000
QUIET_MS = 2_000  # A slot counts as silent only after it is unchanged for this long.
QUIET_HEARTBEATS = 4  # It must also be unchanged for this many of its node's heartbeat intervals.
AGENT_OVERHEAD_MS = 2_000  # The time that the fence agent itself needs to start, read and write.
MARGIN_MS = 1_000


class DiskTimeouts(msgspec.Struct, frozen=True, kw_only=True):
    """The timeouts that must be consistent with each other, in milliseconds."""

    token_ms: int
    watchdog_ms: int = 0  # 0 if there is no watchdog.
    interval_ms: int = HEARTBEAT_INTERVAL_MS
    watch_ms: int = MAILBOX_WATCH_MS
    lease_ms: int = 8_000  # The disk arbiter's lease.
    timeout_ms: int = 2_000  # How long the cluster waits for the disk arbiter's answer.
    request_interval_ms: int = 2_000  # How often the disk arbiter is asked.
    drift_ppm: int = 10_000
    fence_timeout_ms: int = 0  # The cluster's timeout for the fence device; 0 if there is no device.
    pill_timeout_ms: int = 0  # How long that device waits for a poison pill to be acknowledged; 0 means automatic.


def times_of(settings: Settings, arbiter: Arbiter) -> DiskTimeouts:
    """Return the timeouts of a quorum disk and the watchdog as configured in quorate.toml."""
    beat_ms = int(arbiter.options.get("beat_ms") or HEARTBEAT_INTERVAL_MS)
    return DiskTimeouts(
        token_ms=settings.token_ms,
        watchdog_ms=settings.watchdog.timeout_ms if settings.watchdog.device else 0,
        interval_ms=beat_ms,
        watch_ms=max(MAILBOX_WATCH_MS, 6 * beat_ms),
        lease_ms=arbiter.lease_ms,
        timeout_ms=arbiter.timeout_ms,
        request_interval_ms=arbiter.interval_ms,
        drift_ppm=arbiter.drift_ppm,
    )


def feed_interval_ms(watchdog_ms: int) -> int:
    """Return the interval at which a watchdog with this timeout is fed."""
    return max(100, min(1_000, watchdog_ms // 5))


def death_ms(times: DiskTimeouts) -> int:
    """Return the longest time from writing a poison pill until its target is off, measured by the target's clock.

    Return 0 if there is no watchdog, because nothing then guarantees that the target goes off.
    """
    if not times.watchdog_ms:
        return 0
    unmonitored_ms = max(times.watch_ms, times.token_ms + VIEW_CHANGE_MS + LIVENESS_STALE_MS)
    return unmonitored_ms + LIVENESS_STALE_MS + STAMP_MS + feed_interval_ms(times.watchdog_ms) + times.watchdog_ms


def silence_threshold_ms(interval_ms: int) -> int:
    """Return how long a slot must be unchanged before its node counts as silent."""
    return max(QUIET_MS, QUIET_HEARTBEATS * interval_ms)


def pill_wait_ms(target_death_ms: int, drift_ppm: int) -> int:
    """Return how long the sender of a poison pill waits, by its own clock, before a silent target counts as off."""
    return drift_adjusted_ms(target_death_ms, drift_ppm) + MARGIN_MS


class TimingProblem(msgspec.Struct, frozen=True, kw_only=True):
    """A combination of timeouts that is invalid or unwise."""

    problem: Sentence
    remedy: Sentence
    message: Sentence  # The full message, made of `problem` and `remedy`.


def _timing_problem(problem: Sentence, remedy: Sentence, template: str = "flaws.and-remedy") -> TimingProblem:
    return TimingProblem(problem=problem, remedy=remedy, message=say(template, problem=problem, remedy=remedy))


def timing_problems(times: DiskTimeouts) -> tuple[TimingProblem, ...]:
    """Return the problems with these timeouts, the worst first."""
    problems: list[TimingProblem] = []
    if times.fence_timeout_ms and not times.watchdog_ms:
        problems.append(_timing_problem(say("disk.no-watchdog"), say("disk.set-watchdog")))
    wait_ms = pill_wait_ms(death_ms(times), times.drift_ppm) if times.watchdog_ms else 0
    longest_ms = wait_ms + silence_threshold_ms(times.interval_ms) + AGENT_OVERHEAD_MS
    if times.fence_timeout_ms and longest_ms > times.fence_timeout_ms:
        problem = say("disk.fencing-long", longest_ms=longest_ms, given_ms=times.fence_timeout_ms)
        problems.append(_timing_problem(problem, say("disk.raise-timeouts"), "flaws.so"))
    if times.pill_timeout_ms and times.pill_timeout_ms < wait_ms:
        problems.append(
            _timing_problem(
                say("disk.letter-short", letter_ms=times.pill_timeout_ms, wait_ms=wait_ms),
                say("disk.raise-or-leave-out"),
            )
        )
    if times.lease_ms < 2 * times.request_interval_ms + 2 * times.timeout_ms:
        problem = say(
            "disk.lease-short", lease_ms=times.lease_ms, ask_ms=times.request_interval_ms, timeout_ms=times.timeout_ms
        )
        problems.append(
            _timing_problem(
                problem,
                say("disk.longer-lease", least_ms=2 * times.request_interval_ms + 2 * times.timeout_ms),
                "flaws.so",
            )
        )
    if times.timeout_ms < 8 * 50:
        problems.append(
            _timing_problem(say("disk.timeout-short", timeout_ms=times.timeout_ms), say("disk.longer-timeout"))
        )
    return tuple(problems)


# Eviction is fencing by poison pill. A pill carries a boot id, so that it cannot hit the target again after a
# reboot. The fencing request normally names that boot. If it does not, the pill is aimed at the boot that last wrote
# the target's slot.
#
# The sender concludes that the target is off in three cases:
# - The target acknowledges the pill, and its slot then stays unchanged for longer than self-fencing may take.
# - Another boot writes the slot, so the targeted boot is over. If the request named no boot, the sender must also have
#   seen the targeted boot write the slot during this eviction. Otherwise it may have aimed at a boot that ended long
#   ago.
# - The target stays silent, with the pill in its mailbox, for as long as its watchdog needs to reset it. The target
#   publishes that time in its slot, and the sender adds the clock drift. Silence proves nothing about a node whose
#   watchdog is not armed. With several disks, it must be silent on most of them (`disk_majority`).
#
# Anything else is inconclusive, and the fencing eventually fails.

NO_WATCHDOG_WAIT_MS = 10_000  # How long to wait for an acknowledgement when silence proves nothing.


class EvictionResult(msgspec.Struct, frozen=True, kw_only=True):
    """The outcome of an eviction: whether the target is off, and a message that gives the reason."""

    is_off: bool
    message: Sentence
    is_by_silence: bool = False  # `is_off` holds only as far as this disk can tell.
    is_alive: bool = False  # The target still writes.

    @property
    def text(self) -> str:
        """The message in English."""
        return in_words(self.message)


class PoisonPillEviction:
    """One attempt to fence a node with a poison pill.

    The caller writes `pill`, and then calls `check` about every half second with what it has read. `needs_rewrite` is
    true when the pill must be written again.

    `pill_timeout_ms` can extend the wait for an acknowledgement beyond the time that the target's watchdog needs; 0
    does not extend it. `is_boot_named` is true if the boot id in `pill` came from the fencing request, and false if it
    was taken from the target's slot.
    """

    def __init__(
        self,
        name: str,
        record: Record,
        pill: Letter,
        now: int,
        *,
        drift_ppm: int,
        pill_timeout_ms: int = 0,
        is_boot_named: bool = False,
    ) -> None:
        self._name = name
        self._pill = pill
        self._is_boot_confirmed = is_boot_named
        self._last_record = record
        self._changed_at = now
        self._is_acknowledged = False
        self._in_mailbox_since: int | None = None
        self._drift_ppm = drift_ppm
        self._pill_timeout_ms = pill_timeout_ms
        self._pill_to_off_ms = record.death_ms if record.boot == pill.boot else 0
        self._began_at = now
        self.needs_rewrite = True

    @staticmethod
    def refusal_reason(name: str, record: Record | Fault) -> Sentence | None:
        """Return why no poison pill can be sent to this slot, or None if one can."""
        if isinstance(record, Fault):
            return say("disk.slot", node=name, fault=record.what)
        if record.boot == NO_BOOT:
            return say("disk.never-written", node=name)
        return None

    @property
    def wait_ms(self) -> int:
        """How long the pill must be in the mailbox before a silent target counts as off; 0 if silence proves nothing."""
        if not self._pill_to_off_ms:
            return 0
        return max(self._pill_timeout_ms, pill_wait_ms(self._pill_to_off_ms, self._drift_ppm))

    def check(
        self, record: Record | Fault, mailbox: Letter | Fault | None, read_began: int, read_done: int
    ) -> EvictionResult | None:
        """Evaluate one read of the target's slot and mailbox. Return None while there is no conclusion.

        `read_began` and `read_done` are the start and end of the read. To never overestimate a silence, it is measured
        from the end of the read that saw the last change to the start of this read.
        """
        self._check_mailbox(mailbox, read_done)
        if isinstance(record, Fault):
            return EvictionResult(is_off=False, message=say("disk.slot", node=self._name, fault=record.what))
        if (record.boot, record.sequence) != (self._last_record.boot, self._last_record.sequence):
            if record.boot != self._pill.boot:
                return self._result_for_other_boot()
            self._is_boot_confirmed = True
            self._changed_at = read_done
            if record.death_ms > self._pill_to_off_ms:
                self._pill_to_off_ms = record.death_ms
                self._in_mailbox_since = self._in_mailbox_since and read_done
        self._last_record = record
        if not self._is_acknowledged and record.ending and record.answered == self._pill_number(mailbox):
            self._is_acknowledged, self._began_at = True, read_done
        quiet_ms = (read_began - self._changed_at) // MILLISECOND
        if self._is_self_fencing and quiet_ms >= self._required_quiet_ms + self._last_record.end_ms:
            return EvictionResult(is_off=True, message=say("disk.answered", node=self._name))
        return self._check_silence(quiet_ms, read_began)

    def summarize(self, result: EvictionResult | None) -> DiskEvidence:
        """Return what this disk has shown, given the latest result of `check`."""
        evidence = DiskEvidence(
            quiet_at=self._changed_at + self._required_quiet_ms * MILLISECOND, spare_disks=self._last_record.spare_disks
        )
        if result is None:
            return evidence
        return msgspec.structs.replace(
            evidence,
            is_final=True,
            is_off=result.is_off and not result.is_by_silence,
            is_silent=result.is_by_silence,
            is_alive=result.is_alive,
            text=result.text,
        )

    @property
    def _is_self_fencing(self) -> bool:
        return self._is_acknowledged and not self._last_record.end_failed

    @property
    def _required_quiet_ms(self) -> int:
        return silence_threshold_ms(self._last_record.interval_ms)

    def _result_for_other_boot(self) -> EvictionResult:
        if self._is_boot_confirmed:
            return EvictionResult(is_off=True, message=say("disk.boot-over", node=self._name))
        return EvictionResult(is_off=False, is_alive=True, message=say("disk.another-boot", node=self._name))

    def _check_silence(self, quiet_ms: int, now: int) -> EvictionResult | None:
        if not self.wait_ms:
            return self._check_without_watchdog(quiet_ms, now)
        since = self._began_at if self._in_mailbox_since is None else self._in_mailbox_since
        if (now - since) // MILLISECOND < self.wait_ms:
            return None
        if self._in_mailbox_since is None:
            # The pill is no longer in the mailbox.
            return EvictionResult(is_off=False, message=say("disk.letter-gone", node=self._name))
        if quiet_ms >= self._required_quiet_ms:
            return EvictionResult(
                is_off=True, is_by_silence=True, message=say("disk.silent-long", node=self._name, wait_ms=self.wait_ms)
            )
        if (self._changed_at - since) // MILLISECOND < self.wait_ms:
            return None  # The target may have stopped only just now.
        return EvictionResult(is_off=False, is_alive=True, message=say("disk.disobeys", node=self._name))

    def _check_without_watchdog(self, quiet_ms: int, now: int) -> EvictionResult | None:
        """Fail after `NO_WATCHDOG_WAIT_MS` without an acknowledgement. After an acknowledgement, the target gets that
        long again to fall silent.
        """
        latest = self._changed_at if self._is_self_fencing else now
        if (latest - self._began_at) // MILLISECOND < NO_WATCHDOG_WAIT_MS:
            return None
        if quiet_ms < self._required_quiet_ms:
            code = "disk.writes-on"  # The target is still writing its slot.
        elif self._last_record.boot != self._pill.boot:
            # No acknowledgement, and the slot was last written by another boot.
            code = "disk.not-answered-anew"
        else:
            code = "disk.not-answered"
        return EvictionResult(
            is_off=False, is_alive=quiet_ms < self._required_quiet_ms, message=say(code, node=self._name)
        )

    def _pill_number(self, mailbox: Letter | Fault | None) -> int:
        """Return the number of the poison pill that the target must acknowledge."""
        return mailbox.number if isinstance(mailbox, Letter) and mailbox.boot == self._pill.boot else self._pill.number

    def _check_mailbox(self, mailbox: Letter | Fault | None, now: int) -> None:
        """Track whether a poison pill for the targeted boot is in the mailbox. Another sender's pill is as good as
        ours.
        """
        if isinstance(mailbox, Letter) and mailbox.boot == self._pill.boot:
            self.needs_rewrite = False
            if self._in_mailbox_since is None:
                self._in_mailbox_since = now
        else:
            self.needs_rewrite = True
            self._in_mailbox_since = None
