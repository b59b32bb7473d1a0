"""What each response to a failure demands. `consequences` and `tallies` know the measures, but not the responses.

Source: Pacemaker Explained, "Operation Properties" (`on-fail`); docs/dev/scheduler/state.md, "Responses".
"""

from __future__ import annotations

import enum

from ..cluster import OnFail


class Measure(enum.Flag):
    NONE = 0
    RECOVERY = enum.auto()  # The copy cannot go on as it is, even in a lower role.
    STOP = enum.auto()  # It stops even if the placement stays the same.
    DEMOTION = enum.auto()
    BAN = enum.auto()
    BLOCK = enum.auto()
    STANDBY = enum.auto()
    FENCING = enum.auto()
    CONTAINER_STOP = enum.auto()
    REMOTE_FENCING = enum.auto()  # It concerns the node to which the resource connects.


INDIRECT = Measure.CONTAINER_STOP | Measure.REMOTE_FENCING  # A stop of the failed resource does not replace these.
MEASURES = {
    OnFail.IGNORE: Measure.NONE,
    OnFail.DEMOTE: Measure.DEMOTION,
    OnFail.RESTART: Measure.RECOVERY | Measure.STOP,
    OnFail.RESTART_CONTAINER: Measure.RECOVERY | Measure.CONTAINER_STOP,
    OnFail.RESET_REMOTE: Measure.RECOVERY | Measure.STOP | Measure.REMOTE_FENCING,
    OnFail.BAN: Measure.RECOVERY | Measure.BAN,
    OnFail.BLOCK: Measure.BLOCK,
    OnFail.STOP: Measure.RECOVERY,  # Its role limit and its ban come with the failed entry.
    OnFail.STANDBY: Measure.RECOVERY | Measure.STANDBY,
    OnFail.FENCE: Measure.RECOVERY | Measure.FENCING,
}
