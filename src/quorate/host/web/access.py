"""Token hashing and rate limiting for the HTTP servers. This module does no I/O.

Tokens are 32 random bytes, so they cannot be guessed, and a single SHA-256 is enough for storing them.
"""

from __future__ import annotations

import hashlib
import ipaddress
import secrets
from collections import OrderedDict

import msgspec

TOKEN_CHARACTERS_MAX = 256
BUCKETS_MAX = 4_096
BURST_SECONDS = 10
NS_PER_SECOND = 1_000_000_000


def random_token(prefix: str) -> str:
    return prefix + secrets.token_urlsafe(32)


def token_hash(token: str) -> str:
    return hashlib.sha256(token.encode("utf-8", "surrogateescape")).hexdigest()


def bearer(authorization: str) -> str:
    """Return the token from an Authorization header of the form `Bearer TOKEN`, or "" if there is no plausible token."""
    scheme, _, token = authorization.partition(" ")
    return token.strip() if scheme.lower() == "bearer" and len(token) <= TOKEN_CHARACTERS_MAX else ""


def network_of(address: str) -> str:
    """Return the key under which anonymous clients from this address are counted.

    An IPv6 address is reduced to its /64 network, because a machine can use any number of addresses in it.
    """
    try:
        ipv6 = ipaddress.IPv6Address(address.partition("%")[0])
    except ValueError:
        return address
    return str(ipv6.ipv4_mapped or ipaddress.IPv6Address(int(ipv6) >> 64 << 64))


class _Bucket(msgspec.Struct):
    tokens: float
    refilled_at: int


class RateLimiter:
    """A token bucket for each key. Beyond `BUCKETS_MAX` keys, the least recently used bucket is dropped."""

    def __init__(self) -> None:
        self._buckets: OrderedDict[str, _Bucket] = OrderedDict()

    def allows(self, key: str, rate_per_s: float, now: int) -> bool:
        capacity = max(1.0, rate_per_s * BURST_SECONDS)
        bucket = self._buckets.get(key)
        if bucket is None:
            if len(self._buckets) >= BUCKETS_MAX:
                self._buckets.popitem(last=False)
            bucket = self._buckets[key] = _Bucket(capacity, now)
        self._buckets.move_to_end(key)
        bucket.tokens = min(capacity, bucket.tokens + max(0, now - bucket.refilled_at) * rate_per_s / NS_PER_SECOND)
        bucket.refilled_at = max(bucket.refilled_at, now)
        if bucket.tokens < 1:
            return False
        bucket.tokens -= 1
        return True
