"""Keeps two partitions that are trying to fence each other from both succeeding.

A command to a fence device cannot be revoked, and a device that fails may work again at any moment. So the partitions
take *turns*. An agent may start only if its device will have acted before the other partition's next turn. A turn has
room for all levels of a topology (`race_times`).

Source: docs/decisions/0122-how-long-the-head-start-is.md.
"""

from __future__ import annotations

from itertools import count

import msgspec

from quorate.model.cib import Cib
from quorate.model.fencing.devices import FenceDevice
from quorate.model.ids import MILLISECOND, SECOND

from .device_times import SLOW_POWER_OFF_MS, PowerOffTime, agent_delay_ms, is_passive, power_off_time
from .due_requests import BACKOFF_NS_MAX, BOOT_PAUSE_NS, backoff_ns
from .race_times import RETRIES_MS, RaceSchedule

# A repair may bring a device that is too slow for the turns, and the other partition cannot know that. So the last two
# of every so many turns are long.
TURNS_PER_CYCLE = 16
RETRY_NS = 125 * MILLISECOND  # The first backoff within the first turn. Each failure doubles it, up to a second.
EVERY_TURN_PERIOD_NS = 120 * SECOND  # For this long no turn is left unused; then the usual backoff applies.


class AgentRun(msgspec.Struct, frozen=True, kw_only=True):
    """A run of a fence agent that may have to wait for a turn."""

    device: FenceDevice
    is_host_check: bool = False
    begins_try: bool = True  # It is the first of a level, or repeats a failed action.
    is_first_try: bool = False  # Nothing has failed yet in its request.


class Turns(msgspec.Struct, frozen=True, kw_only=True):
    """This partition's turns in the race against one boot of a lost node."""

    boot_id: str
    began_at: int  # When this partition noticed the loss, in ns.
    schedule: RaceSchedule
    first_turn: int  # The number of this partition's first turn. Every second turn after it is its own too.
    rival_turn: int  # The other partition sends no command before this turn.

    @property
    def longest_wait_ms(self) -> int:
        """The longest time for which an agent may wait for its turn."""
        return (self.begins_at(TURNS_PER_CYCLE + 1) - self.began_at) // MILLISECOND

    @property
    def _long_turn_ms(self) -> int:
        schedule = self.schedule
        slow_ms = schedule.power_off_ms(PowerOffTime(known_ms=SLOW_POWER_OFF_MS))
        return max(schedule.turn_ms, slow_ms + self._overhead_ms)

    @property
    def _overhead_ms(self) -> int:
        """The part of a later turn that is not meant for a device."""
        return self.schedule.times.skew_ms + self.schedule.times.later_extension_ms + RETRIES_MS

    def begins_at(self, turn: int) -> int:
        if not turn:
            return self.began_at
        schedule = self.schedule
        cycles, rest = divmod(turn - 1, TURNS_PER_CYCLE)
        long_turns = 2 * cycles + (rest == TURNS_PER_CYCLE - 1)
        later_ms = (turn - 1 - long_turns) * schedule.turn_ms + long_turns * self._long_turn_ms
        return self.began_at + (schedule.lead_in_ms + schedule.first_turn_ms + later_ms) * MILLISECOND

    def window(self, run: AgentRun, cib: Cib, now: int) -> tuple[int, int]:
        """Return the first and the last moment, from now on, at which an agent may start. A last of 0 means no limit."""
        schedule, sleep_ns = self.schedule, agent_delay_ms(run.device) * MILLISECOND
        if schedule.stated_ms and run.is_first_try and not self.first_turn and now + sleep_ns < self.begins_at(1):
            # An administrator's delay is meant for the whole first level, so only its start has a deadline.
            needs_turn = run.begins_try and not schedule.is_delay_tight
        else:
            needs_turn = not run.is_host_check
        if not needs_turn or is_passive(run.device):
            return now, 0
        shared_time = schedule.times.power_off_times.get(run.device.id, PowerOffTime())
        needed_ms = max(map(schedule.power_off_ms, (shared_time, power_off_time(cib, run.device))))
        opens_at, closes_at = self.command_window(needed_ms, now + sleep_ns)
        return opens_at - sleep_ns, closes_at - sleep_ns

    def command_window(self, needed_ms: int, earliest: int) -> tuple[int, int]:
        """Return the next period in which this partition may send a command that takes effect within `needed_ms`."""
        # A device that is too slow even for a long turn begins at the start of one.
        device_ms = min(needed_ms, self._long_turn_ms - self._overhead_ms)

        def last_command_at(turn: int) -> int:
            return self.begins_at(turn + 1) - (device_ms + self.schedule.guard_ms(turn)) * MILLISECOND

        if self.first_turn < self.rival_turn and self.first_turn <= 1:
            if earliest <= (closes_at := last_command_at(self.rival_turn - 1)):
                return earliest, closes_at
        cycle_ns = self.begins_at(TURNS_PER_CYCLE + 1) - self.begins_at(1)
        past_turns = max(0, earliest - self.begins_at(1)) // cycle_ns * TURNS_PER_CYCLE
        periods = (
            (max(earliest, self.begins_at(turn)), last_command_at(turn))
            for turn in count(max(self.first_turn, past_turns + self.first_turn % 2), 2)
        )
        return next((opens_at, closes_at) for opens_at, closes_at in periods if opens_at <= closes_at)

    def rival_opens_at(self, node: str, now: int) -> int:
        """Return the first moment, from now on, at which the other partition may send a command against the node."""
        needed_ms = max(map(self.schedule.power_off_ms, self.schedule.times.first_device_times([node])))
        rival_turns = msgspec.structs.replace(self, first_turn=self.rival_turn, rival_turn=self.first_turn)
        return rival_turns.command_window(needed_ms, now)[0]

    def skipped_ns(self) -> int:
        """Return the pause after a failure in a partition with a fault of its own, which should not win if both live."""
        return BACKOFF_NS_MAX if self.first_turn % 2 else min(BACKOFF_NS_MAX, 2 * self.schedule.turn_ms * MILLISECOND)

    def backoff_ns(self, failures: int, failed_at: int) -> int:
        """Return the backoff after a failed attempt. It is shorter than the usual one if that would waste a turn."""
        if failed_at >= self.began_at + 2 * BOOT_PAUSE_NS:  # The quick retries must not bring that pause forward.
            return backoff_ns(failures)
        if failed_at >= self.began_at + EVERY_TURN_PERIOD_NS:
            return min(BACKOFF_NS_MAX, backoff_ns(failures))
        left_ns = self.command_window(self.schedule.first_device_ms, failed_at)[1] - failed_at
        return min(SECOND, RETRY_NS << min(failures - 1, 10), max(RETRY_NS // 2, left_ns // 2))
