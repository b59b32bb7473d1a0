"""Signs values that pass through a browser, so that they cannot be forged.

One key serves several purposes, and a signature for one purpose is not valid for another.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import hmac
from typing import TypeVar

import msgspec

from quorate.model.encoding.untrusted import decode_json

CHARACTERS_MAX = 2048
StructT = TypeVar("StructT", bound=msgspec.Struct)


def sign(value: msgspec.Struct, key: str, purpose: str) -> str:
    body = base64.urlsafe_b64encode(msgspec.json.encode(value)).decode().rstrip("=")
    return f"{body}.{signature(body, key, purpose)}"


def verify_and_decode(text: str, struct_type: type[StructT], key: str, purpose: str) -> StructT | None:
    """Return the value in a signed text.

    Return None if it was not signed with this key for this purpose, or if it comes from an incompatible release.
    """
    body, _, received_signature = text.partition(".")
    if not key or len(text) > CHARACTERS_MAX or not text.isascii():
        return None
    if not hmac.compare_digest(received_signature, signature(body, key, purpose)):
        return None
    try:
        return decode_json(base64.urlsafe_b64decode(body + "=" * (-len(body) % 4)), struct_type)
    except (binascii.Error, msgspec.MsgspecError):
        return None


def signature(text: str, key: str, purpose: str) -> str:
    return hmac.new(key.encode(), f"{purpose}:{text}".encode(), hashlib.sha256).hexdigest()
