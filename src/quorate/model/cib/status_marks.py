"""The marks that quorate adds to Pacemaker's status section: what is under way, was never seen or is
sought, and why an operation failed.
"""

from __future__ import annotations

import msgspec

from quorate.model.decoding import decoded
from quorate.model.sentences import Said, Sentence
from quorate.model.words import readable

from .document import Element

# How the status section marks an operation that its own cluster has asked for and that has not ended.
# Pacemaker writes such entries, too, but from an executor that may have lost them; ours stands in the log and has exactly one end. The
# scheduler counts on that, so it must be able to tell them apart.

ORIGIN = "quorate"  # the value of crm-debug-origin, which is free text for people in Pacemaker's format


# What was never seen to run on a node: the probe after its boot failed, and perhaps the stop after that.
# An agent may need something that starts later than the cluster: a daemon, a mount. That it fails is then no reason to think that the
# resource runs there, least of all while it runs on another node. The records of such a probe and such a stop say so. They can, because
# the node's state says that the log has all that the cluster has done there since the node's boot (`FOLLOWED`).
# Who writes it: `core/replication/unseen`. What follows from it: `core/scheduler/facts/unseen`.

FOLLOWED = "followed-since-boot"  # attribute of a node_state
UNSEEN = "never-seen"  # attribute of a record
RESTING = (
    "never-seen-before"  # in its place while a member of an earlier release is here: only the scheduler goes by it
)
ASKED, ASKED_AT = (
    "asked-again",
    "asked-at",
)  # of the same: how often since its stop has failed; when last, in seconds of the DC's clock
ENDS_DOUBT = (
    "ends_doubt"  # meta attribute of a stop or a probe whose success ends the doubt: a new plan is made after it
)
HERE, ELSEWHERE = (
    "here",
    "served-elsewhere",
)  # its values; the second: while the node was asked to stop it, another one served with it


def mark_of(record: Element) -> str | None:
    """The record's mark that the resource was never seen, whether the log goes by it or not."""
    return record.get(UNSEEN) or record.get(RESTING)


def never_seen(history: Element) -> bool:
    """Whether all that is known of the resource there is that its agent failed. `history`: an `lrm_resource`."""
    return len(history) > 0 and all(UNSEEN in record.attrib for record in history.iterchildren("lrm_rsc_op"))


def served_elsewhere(history: Element) -> bool:
    return never_seen(history) and any(record.get(UNSEEN) == ELSEWHERE for record in history.iterchildren("lrm_rsc_op"))


# What has been forgotten of a resource on a node, although it may run there.
# What is configured is looked for wherever nothing is known of it. What was deleted or renamed while it ran is looked for by nobody, and
# the record that is taken away may have been the last word of it. So its history stays as an empty `lrm_resource` with a mark, until the
# next operation of the resource there is recorded. The scheduler has it looked for as what it was when it ran
# (`core/scheduler/actions/probes`).

SOUGHT = "sought"  # attribute of an `lrm_resource`: it may run there, and nothing else is known
_WHAT_IT_IS = frozenset({"id", "class", "provider", "type", "container"})


def seek(resource: Element) -> None:
    """Mark a resource as sought on a node, and forget everything else of it; what was never seen there is forgotten whole. `resource`: an
    `lrm_resource`."""
    parent = resource.getparent()
    if never_seen(resource) and parent is not None:
        parent.remove(resource)
        return
    for record in list(resource):
        resource.remove(record)
    for name in [name for name in resource.attrib if name not in _WHAT_IT_IS]:
        del resource.attrib[name]
    resource.set(SOUGHT, "true")


def is_sought(resource: Element) -> bool:
    return SOUGHT in resource.attrib


def note_record(resource: Element) -> None:
    """End the search for a resource, because something is recorded of it: that tells more."""
    if SOUGHT in resource.attrib:
        del resource.attrib[SOUGHT]


# Why an operation has failed, in its record in the status section: Pacemaker's `exit-reason` in English, and beside it the same with its
# code, so that it can be told in other languages.
# What an agent has written itself has no code. Nor has what members of earlier releases, or Pacemaker, have written.

REASON = "exit-reason"
SAID = "exit-reason-said"  # a `Sentence` as JSON

_decoder: msgspec.json.Decoder[Sentence] = msgspec.json.Decoder(Sentence)


def said_attribute(said: Sentence | msgspec.UnsetType) -> dict[str, str]:
    return {SAID: msgspec.json.encode(said).decode()} if isinstance(said, Sentence) else {}


def exit_reason(record: Element) -> Said:
    """Why the operation of an `lrm_rsc_op` failed: as a sentence, or as its text where the sentence cannot be read."""
    text, said = record.get(REASON) or "", record.get(SAID)
    if not text or said is None:
        return text
    try:
        return readable(decoded(_decoder, said.encode()), text)
    except (msgspec.MsgspecError, ValueError):
        return text
