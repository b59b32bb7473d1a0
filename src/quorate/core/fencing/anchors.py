"""Counts the turns of a pair's fence race from the last heartbeats, so that a node that is late cannot shift them.

The favored node counts from when it *sent* the last heartbeat that its peer echoed. The other node counts from when it
last *heard* its peer. That cannot be earlier, however the links failed and however busy either node is.

Source: docs/decisions/0122-how-long-the-head-start-is.md.
"""

from __future__ import annotations

from itertools import islice

from quorate.model.cib import Cib
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings.agreed import AgreedSettingsError, agreed_settings

# The other node counts from at most this long after its own last echo. The favored node's last echo is not later: its
# heartbeats carry echoes too, and it gives a silent peer up after a token. Without this limit, a pause would shift the
# other node's turns onto those of the favored node, because an engine that wakes takes its peer as just heard.
HEARD_AFTER_ECHO_TOKENS = 1.25
# With more primitives, the scheduler alone may use up so much of the first turn that the favored node would miss it.
PRIMITIVES_MAX = 200

# For each peer outside the view: when it was last heard, and when the last heartbeat that it echoed was sent.
LastContacts = dict[int, tuple[int, int]]


def contacts_at_loss(known_contacts: LastContacts, event: group.ViewChanged) -> LastContacts:
    """Return the last contacts as they were when each absent peer left the view."""
    return {
        peer: known_contacts.get(peer, (heard_at, echoed_at)) for peer, heard_at, echoed_at in event.last_contacts or ()
    }


def contact_after_meeting(contact: tuple[int, int], met_at: int, token_ms: int) -> tuple[int, int]:
    """Let a common view count as an echo if it was too short for one. The last echo then belongs to an earlier race."""
    heard_at, echoed_at = contact
    met_at = min(met_at, heard_at)
    is_echo_outdated = echoed_at < met_at - token_ms * MILLISECOND and heard_at < met_at + SECOND
    return heard_at, met_at if is_echo_outdated else echoed_at


def can_use_anchors(cib: Cib) -> bool:
    """Return whether the cluster has two nodes that can both be expected to ask for a fencing promptly.

    An arbiter may hold a request back, so it rules that out. Corosync does not report its last heartbeats.
    """
    try:
        settings = agreed_settings(cib)
    except AgreedSettingsError:
        return False  # The manager reports such settings itself.
    if settings is None or len(settings.nodes) != 2 or settings.arbiters or settings.previous_settings is not None:
        return False
    if settings.engine == "corosync":
        return False
    return next(islice(cib.configuration.iter("primitive"), PRIMITIVES_MAX, None), None) is None


def anchor_of(contact: tuple[int, int], token_ms: int, *, is_favoured: bool) -> int:
    """Return the time from which this node counts its turns, or 0 if its engine has restarted and cannot know."""
    heard_at, echoed_at = contact
    if echoed_at:
        heard_at = min(heard_at, echoed_at + round(HEARD_AFTER_ECHO_TOKENS * token_ms) * MILLISECOND)
    contact_at = echoed_at if is_favoured else heard_at
    return contact_at and contact_at + token_ms * MILLISECOND
