"""Do the times of quorum disk, watchdog and disk fencing add up? Pure sums, for `quorate disk check` and the doctor.

Decided here: within how long after a letter a node is off for certain (`death_ms`), how long a fence agent waits that gets
no answer (`letter_wait_ms`), within how long a node that may not go on is ended (`node_end_ms`), and which combinations of
times are refused or unwise, each in a sentence with the remedy.

A node that can read its letter box ends at once. One that cannot is content for `watch_ms` after its last good read, or as
long as it stands in a view with most of the votes, which it may believe for `token_ms` and a moment after that has ceased
to be so; then its stamp grows stale (`STALE_MS`), the watchdog is fed no more, and `watchdog_ms` later the node is off.
"""

from __future__ import annotations

import msgspec

from quorate.core.arbitration.disk_lease import stretched_ms
from quorate.model.arbiters import Arbiter
from quorate.model.sentences import Sentence, say
from quorate.model.settings import Settings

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
        found.append(_misfit(say("disk.watchdog-hasty", watchdog_ms=times.watchdog_ms), say("disk.give-more", least_ms=WATCHDOG_MS_MIN)))
    wait = letter_wait_ms(death_ms(times), times.drift_ppm) if times.watchdog_ms else 0
    longest = wait + quiet_ms(times.interval_ms) + REACH_MS
    if times.fence_ms and longest > times.fence_ms:
        what = say("disk.fencing-long", longest_ms=longest, given_ms=times.fence_ms)
        found.append(_misfit(what, say("disk.raise-timeouts"), "flaws.so"))
    if times.letter_ms and times.letter_ms < wait:
        found.append(_misfit(say("disk.letter-short", letter_ms=times.letter_ms, wait_ms=wait), say("disk.raise-or-leave-out")))
    if times.watch_ms < 3 * times.interval_ms:
        what = say("disk.read-seldom", interval_ms=times.interval_ms, watch_ms=times.watch_ms)
        found.append(_misfit(what, say("disk.read-often", most_ms=times.watch_ms // 3)))
    if times.lease_ms < 2 * times.ask_ms + 2 * times.timeout_ms:
        what = say("disk.lease-short", lease_ms=times.lease_ms, ask_ms=times.ask_ms, timeout_ms=times.timeout_ms)
        found.append(_misfit(what, say("disk.longer-lease", least_ms=2 * times.ask_ms + 2 * times.timeout_ms), "flaws.so"))
    if times.timeout_ms < 8 * 50:
        found.append(_misfit(say("disk.timeout-short", timeout_ms=times.timeout_ms), say("disk.longer-timeout")))
    if times.manager_stall_ms and times.watchdog_ms and times.watchdog_ms > 6 * times.manager_stall_ms:
        what = say("disk.watchdog-slow", watchdog_ms=times.watchdog_ms, stall_ms=times.manager_stall_ms)
        found.append(_misfit(what, say("disk.shorten-watchdog")))
    return tuple(found)
