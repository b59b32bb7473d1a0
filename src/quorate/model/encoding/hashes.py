"""Hash functions that avoid `hashlib`, or import it on first use. It loads OpenSSL, which many commands never need."""

from __future__ import annotations

try:  # Python's own MD5 needs no OpenSSL, but a distribution may leave it out.
    from _md5 import md5  # type: ignore[import-not-found]
except ImportError:
    from hashlib import md5


def md5_hex(data: bytes) -> str:
    """Return the MD5 that Pacemaker's formats use to notice changes. It gives no protection against forgery."""
    return str(md5(data, usedforsecurity=False).hexdigest())


def sha256_hex(data: bytes) -> str:
    import hashlib

    return hashlib.sha256(data).hexdigest()
