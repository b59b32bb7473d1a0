"""The form of `STATE_DIR/settings`: what the cluster agreed on last, for the start of a node.

One line with the number of the format and a checksum, then the settings as they stand in the CIB. The CIB is the truth; this copy
lets the engine begin by the right nodes and links, and tells to which cluster the directory belongs.
"""

from __future__ import annotations

import hashlib

from quorate.model.patterns import lazy_pattern

from .agreed import Agreed, AgreedError

FORMAT = 1
_HEAD = lazy_pattern(rb"quorate-settings (\d+)(?: sha256=([0-9a-f]{64}))?.*\n")


class NewerFormat(Exception):
    """Written by a newer release."""


def packed(agreed: Agreed) -> bytes:
    text = agreed.text.encode() + b"\n"
    return f"quorate-settings {FORMAT} sha256={hashlib.sha256(text).hexdigest()}\n".encode() + text


def unpacked(data: bytes) -> Agreed | None:
    """The settings in a file's bytes; None for a file that is damaged. Raises NewerFormat."""
    head = _HEAD.match(data)
    if head is None:
        return None
    if int(head[1]) > FORMAT:
        raise NewerFormat
    text = data[head.end() :]
    if hashlib.sha256(text).hexdigest().encode() != head[2]:
        return None
    try:
        return Agreed.parse(text.decode())
    except (AgreedError, UnicodeDecodeError):
        return None
