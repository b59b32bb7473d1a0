"""Hash functions that import `hashlib` on first use. It loads OpenSSL, which many commands never need."""

from __future__ import annotations


def md5_hex(data: bytes) -> str:
    """Return the MD5 that Pacemaker's formats use to notice changes. It gives no protection against forgery."""
    import hashlib

    return hashlib.md5(data, usedforsecurity=False).hexdigest()


def sha256_hex(data: bytes) -> str:
    import hashlib

    return hashlib.sha256(data).hexdigest()
