"""How long a node may be without a view while its engine restarts or changes.

Both sides count with these times: the node itself, which then stops its services, and the others, which wait for it.
"""

from __future__ import annotations

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings.token_beyond_pace import pace_ms

# The time from the announcement of an engine change to the change itself. All nodes have received the announcement by
# then; the process that supervises each node's daemons checks for it twice a second.
CHANGE_LEAD_NS = 1500 * MILLISECOND
# How long after the change a node may keep its services without a membership: enough to switch and to switch back.
CHANGE_GRACE_NS = 15 * SECOND


def tolerated_silence_ns(token_ms: int) -> int:
    """Return how long a member may be silent across a restart: one token timeout, and a pace to join again."""
    return (token_ms + pace_ms(token_ms)) * MILLISECOND
