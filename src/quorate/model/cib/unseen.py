"""What was never seen to run on a node: the probe after its boot failed, and perhaps the stop after that.

An agent may need something that starts later than the cluster: a daemon, a mount. That it fails is then no reason to think that the
resource runs there, least of all while it runs on another node. The records of such a probe and such a stop say so. They can, because the
node's state says that the log has all that the cluster has done there since the node's boot (`FOLLOWED`).

Who writes it: `core/replication/unseen`. What follows from it: `core/scheduler/facts/unseen`.
"""

from __future__ import annotations

from .document import Element

FOLLOWED = "followed-since-boot"  # attribute of a node_state
UNSEEN = "never-seen"  # attribute of a record
RESTING = "never-seen-before"  # in its place while a member of an earlier release is here: only the scheduler goes by it
ASKED, ASKED_AT = "asked-again", "asked-at"  # of the same: how often since its stop has failed; when last, in seconds of the DC's clock
HERE, ELSEWHERE = "here", "served-elsewhere"  # its values; the second: while the node was asked to stop it, another one served with it


def mark_of(record: Element) -> str | None:
    """The record's mark that the resource was never seen, whether the log goes by it or not."""
    return record.get(UNSEEN) or record.get(RESTING)


def never_seen(history: Element) -> bool:
    """Whether all that is known of the resource there is that its agent failed. `history`: an `lrm_resource`."""
    return len(history) > 0 and all(UNSEEN in record.attrib for record in history.iterchildren("lrm_rsc_op"))


def served_elsewhere(history: Element) -> bool:
    return never_seen(history) and any(record.get(UNSEEN) == ELSEWHERE for record in history.iterchildren("lrm_rsc_op"))
