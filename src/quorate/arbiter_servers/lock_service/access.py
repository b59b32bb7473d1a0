"""Authenticates the clients of the lock service `quorate-arbiter`: by token hash on the JSON interface, and by address
on the plain text interface for scripts.

This module does no I/O. A token is always compared with all known hashes, each in constant time.
"""

from __future__ import annotations

import hmac
import ipaddress
from collections.abc import Sequence

from quorate.host.web.access import bearer, random_token
from quorate.host.web.access import token_hash as token_hash

from .config import PlainClient, TokenClient

TOKEN_PREFIX = "qa_"


def new_token() -> str:
    return random_token(TOKEN_PREFIX)


class TokenAuthenticator:
    """The clients that authenticate with a token."""

    def __init__(self, clients: Sequence[TokenClient]) -> None:
        self._clients = [(client.token_sha256.lower(), client) for client in clients]

    def find_client(self, authorization: str) -> TokenClient | None:
        """Return the client whose token is in the header `Bearer TOKEN`, or None."""
        if not (token := bearer(authorization)):
            return None
        digest = token_hash(token)
        matching_client = None
        for known_digest, client in self._clients:
            if hmac.compare_digest(known_digest, digest):
                matching_client = client
        return matching_client


class AccessDenied(Exception):
    """The client is not allowed, or must give its name. The message says which."""


def identify_plain_client(clients: Sequence[PlainClient], address: str, name: str) -> PlainClient:
    """Identify a client of the plain interface by its address, and by `name` if several clients share that address.
    Raises `AccessDenied`.
    """
    try:
        client_address = ipaddress.ip_address(address)
    except ValueError:
        raise AccessDenied("the client has no address") from None
    if isinstance(client_address, ipaddress.IPv6Address) and client_address.ipv4_mapped:
        client_address = client_address.ipv4_mapped
    candidates = [client for client in clients if client_address in client.network]
    if not candidates:
        raise AccessDenied("this address may not ask")
    if name:
        named_clients = [client for client in candidates if client.name == name]
        if not named_clients:
            raise AccessDenied("no client of this name may ask from this address")
        return named_clients[0]
    if len(candidates) > 1:
        raise AccessDenied("several clients share this address: add ?client=NAME")
    return candidates[0]
