"""What a holder does about a *rival*: a node that holds the same address, and is no member of its partition.

A rival is usually heard because a split is healing. The scheduler then chooses the copy that stays, and each holder
only reports whether it *has served*: whether its neighbours answered it during the split. One that has served
announces the address at once. Any other keeps quiet, so that it draws no clients.

If the heartbeats stay cut, the holders decide after a grace period. First one that has served insists by announcing,
then the one that had the address before the split, then the one that took it. A holder that hears an announcement
before its own turn yields. If both insist, the higher node ID yields. Nobody yields to a rival that does not answer
probes, as in a one-way cut, because it would take the address again at once.
"""

from __future__ import annotations

import enum

from quorate.model.ids import MILLISECOND, SECOND

from .interface import PacketKind

GRACE_NS = 2 * SECOND  # nodes that hear each other's heartbeats have merged by then
_TURN_NS = 600 * MILLISECOND  # longer than the time between two probes for a rival
_SERVED_NS = 900 * MILLISECOND  # longer than that too, so the answers after the end of a split do not count
_SERVED_AGAIN_NS = 3 * SECOND  # Where rivals cannot be heard, a holder that was cut off must outlast the merge.
_FORGOTTEN_NS = 2 * SECOND
_SERVICE_REMEMBERED_NS = 5 * SECOND  # after the split, in case a second copy is still starting
_DEFENCE_GAP_NS = 200 * MILLISECOND  # so that two holders do not answer each other without end


class Reaction(enum.Enum):
    """What a holder does about one packet of a rival."""

    WAIT = enum.auto()
    DEFEND = enum.auto()  # It sends one announcement.
    YIELD = enum.auto()


class Rivalry:
    """The claim of this node to an address, for as long as it holds it."""

    def __init__(self) -> None:
        self.took_over = False  # this node added the address while an absent node may have held it
        self.has_served = False
        self._first_answer_at: int | None = None  # in this split
        self._was_cut_off = False  # in this split, and it had the address before
        self._split: tuple[int, int] | None = None  # when it began, and when it was last seen
        self._heard: tuple[int, int] | None = None  # when a rival was first and last heard
        self._has_replied = False
        self._defended_at: int | None = None

    @property
    def has_rival(self) -> bool:
        return self._heard is not None

    def on_split(self, answered_at: int | None, now: int) -> None:
        """Note that a node is absent. `answered_at` is the time of a neighbour's last answer, or None in a silence."""
        began_at = now if self._split is None else self._split[0]
        self._split = (began_at, now)
        if answered_at is None:
            self.has_served, self._first_answer_at = False, None
            self._was_cut_off = not self.took_over
        elif answered_at >= began_at and not self.has_rival:
            self._first_answer_at = answered_at if self._first_answer_at is None else self._first_answer_at
            needed_ns = _SERVED_AGAIN_NS if self._was_cut_off else _SERVED_NS
            self.has_served |= answered_at - self._first_answer_at >= needed_ns

    def on_whole(self, now: int) -> None:
        """Note that no node is absent, and that no other node is known to hold the address."""
        self.took_over, self._was_cut_off, self._first_answer_at = False, False, None
        if self._split is not None and now - self._split[1] >= _SERVICE_REMEMBERED_NS:
            self._split, self.has_served = None, False

    def forget_silent_rival(self, now: int) -> bool:
        """Forget a rival that is no longer heard, and return whether there was one."""
        if self._heard is None or now - self._heard[1] <= _FORGOTTEN_NS:
            return False
        self._heard = None
        return True

    def on_rival_heard(self, kind: PacketKind, now: int, *, wins_tie: bool) -> Reaction:
        is_new, is_announcement = self._heard is None, kind == "announcement"
        self._has_replied = kind == "reply" or (self._has_replied and not is_new)
        self._heard = (now if self._heard is None else self._heard[0], now)
        overtime_ns = now - self._heard[0] - GRACE_NS
        insists = overtime_ns >= _TURN_NS * (0 if self.has_served else 2 if self.took_over else 1)
        if is_announcement and self._has_replied and overtime_ns >= 0 and not (insists and wins_tie):
            return Reaction.YIELD
        has_just_defended = self._defended_at is not None and now - self._defended_at < _DEFENCE_GAP_NS
        has_just_defended &= not (is_announcement and wins_tie)  # The clients follow the last announcement.
        if has_just_defended or not (insists or (self.has_served and (is_new or is_announcement))):
            return Reaction.WAIT
        self._defended_at = now
        return Reaction.DEFEND
