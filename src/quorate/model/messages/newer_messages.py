"""Wraps the localized messages that release 0.4.0 lacks, because its commands fail on a banner or wait that has one.

The wrapper is a message that 0.4.0 shows as plain text. It also carries the original, which later releases take out.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.sentences import Field, Sentence
from quorate.model.words import LANGUAGES, can_localize, in_words

# The codes that the core or the model may produce, and that 0.4.0 has no text for. A test finds any that is missing.
NEWER_MESSAGES = frozenset(
    {
        "devices.mapped-action",
        "drill.no-volume-group",
        "drill.unreadable-disk",
        "effects.confirmed-without-vote",
        "manager.alive-lapse-after-grant",
        "manager.arbiter-refuses-node",
        "manager.arbiter-silent-to-node",
        "manager.corosync-waits",
        "manager.device-says-off",
        "manager.device-unreachable",
        "manager.disk-stale",
        "manager.lapse-after-grant",
        "manager.lapse-before-others",
        "manager.lapse-of-others",
        "manager.manager-grace",
        "manager.never-seen",
        "manager.planning",
        "manager.quorum-regained",
        "manager.rejoin",
        "manager.second-boot",
        "manager.stale-request",
        "manager.waiting-for-newer",
        "readiness.socket-listens",
        "reasons.lost-again",
        "reasons.stop-unchecked",
        "reasons.withdrawn",
        "store.ending-jobs",
        "store.jobs-remain",
        "store.no-such-body",
        "store.no-such-encoding",
        "store.no-such-lease-here",
        "store.no-such-lease-in-transaction",
        "store.no-such-nested-compare",
        "store.no-such-watch",
        "store.or-confirm",
        "store.other-present",
        "store.peer-store-silent",
        "store.presumed-stopped",
        "store.second-level",
        "store.stranded",
        "warnings.clone-notify",
        "warnings.optional-loop",
        "warnings.order-waived",
        "warnings.probe-cycle",
    }
)
PLAIN_TEXT_CODE = "why.other"
_ORIGINAL_FIELD = "original"


def wrap(message: Sentence) -> Sentence:
    """Return the message with each newer one in it wrapped, at any depth. A wrapped message stays as it is."""
    if message.code in NEWER_MESSAGES:
        # The commands of 0.4.0 take the node that a wait concerns from its message.
        node = {"node": message.fields["node"]} if "node" in message.fields else {}
        return Sentence(PLAIN_TEXT_CODE, {"text": in_words(message), _ORIGINAL_FIELD: message, **node})
    return message if message.code == PLAIN_TEXT_CODE else _map_nested(message, wrap)


def unwrap(message: Sentence) -> Sentence:
    """Undo `wrap`. A message of a later release stays wrapped if this one has no text for it."""
    original = message.fields.get(_ORIGINAL_FIELD) if message.code == PLAIN_TEXT_CODE else None
    if not isinstance(original, Sentence):
        return _map_nested(message, unwrap)
    return original if can_localize(original, LANGUAGES[0]) else message


def _map_nested(message: Sentence, transform: Callable[[Sentence], Sentence]) -> Sentence:
    def map_field(field: Field) -> Field:
        if isinstance(field, tuple):
            return tuple(transform(item) if isinstance(item, Sentence) else item for item in field)
        return transform(field) if isinstance(field, Sentence) else field

    return Sentence(message.code, {name: map_field(field) for name, field in message.fields.items()})
