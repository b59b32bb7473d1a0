"""The private node attribute in which a node publishes the arbiters that have failed its check.

Earlier releases replicate the attribute like any other and do not read it.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from quorate.model.arbiters import ARBITERS_MAX
from quorate.model.encoding.untrusted import decode_attribute

ATTRIBUTE = "#arbiter-checks"
REASON_CHARACTERS_MAX = 300


class FailedCheck(msgspec.Struct, frozen=True, kw_only=True):
    """An arbiter that a node could not use in a failover."""

    arbiter: str
    reason: str
    is_refusal: bool = False  # The arbiter answers, but would refuse the node's configuration as outdated.


def encode_failures(failures: Iterable[FailedCheck]) -> str | None:
    """Return the value of the attribute, or None if no check has failed."""
    bounded_failures = list(map(_bounded, failures))
    return msgspec.json.encode(bounded_failures).decode() if bounded_failures else None


def decode_failures(value: str | None) -> tuple[FailedCheck, ...]:
    """Return the failures in a value of the attribute. A malformed value, such as one set by hand, gives none."""
    return tuple(map(_bounded, (decode_attribute(value, list[FailedCheck]) or [])[:ARBITERS_MAX]))


def _bounded(failure: FailedCheck) -> FailedCheck:
    """Return the failure with a reason that fits on one line of a terminal. It may quote a server or a program."""
    characters = failure.reason[:REASON_CHARACTERS_MAX]
    reason = "".join(character if character.isprintable() else " " for character in characters)
    return msgspec.structs.replace(failure, reason=reason)
