"""The key file of a remote node: its name, and a key that is derived from the cluster's and valid for this node only.

Comment lines begin with "#". There is one line for each key, and at most two:

    remote NAME EPOCH BASE64 CHECK

EPOCH is the generation number of the cluster's key, and CHECK is a checksum of the line. Neither the cluster's key nor
another remote node's can be recovered from this one. Messages never show a key.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import hmac
from collections.abc import Iterable

import msgspec

from quorate.model.sentences import say, with_remedy

from .authkey import EPOCH_MAX, SECRET_BYTES, AuthKey, AuthKeyError

KEYS_MAX = 2
NAME_MAX = 200
_LABEL = b"quorate remote node key 1\0"


class RemoteKey(msgspec.Struct, frozen=True, kw_only=True):
    node: str
    keys: tuple[AuthKey, ...]  # Newest first.


def derive_remote_key(keys: Iterable[AuthKey], cluster: str, node: str) -> RemoteKey:
    """Derive the keys of a remote node from the cluster's keys.

    This is HKDF-Expand (RFC 5869) with one block. The extract step is not needed, because the cluster's secret is
    already random.
    """
    info = _LABEL + len(cluster.encode()).to_bytes(2, "big") + cluster.encode() + node.encode() + b"\1"
    node_keys = (AuthKey(epoch=key.epoch, secret=hmac.digest(key.secret, info, "sha256")) for key in keys)
    return RemoteKey(node=node, keys=tuple(node_keys))


def render(key: RemoteKey) -> str:
    lines = [f"# Key of the remote node {key.node}. Keep it secret: owner root, mode 0600, on that machine only."]
    lines += [
        f"remote {key.node} {auth_key.epoch} {base64.b64encode(auth_key.secret).decode()} {_checksum(key.node, auth_key)}"
        for auth_key in key.keys
    ]
    return "\n".join(lines) + "\n"


def parse_remote_key_file(text: str, source: str) -> RemoteKey:
    """Parse the key file of a remote node. Raises AuthKeyError with the location, the problem and the remedy."""
    node_keys: list[tuple[str, AuthKey]] = []
    for number, line in enumerate(text.splitlines(), start=1):
        fields = line.split()
        if not fields or fields[0].startswith("#"):
            continue
        key = _parse_line(fields)
        if key is None:
            # it is the cluster's key file, or no key file of a remote node
            problem = say("keys.of-cluster" if fields[0] == "key" else "keys.not-of-remote")
            raise AuthKeyError(
                say("flaws.line-of", element=source, line=number), with_remedy(problem, say("keys.make-remote-anew"))
            )
        node_keys.append(key)
    if not node_keys:
        raise AuthKeyError(source, with_remedy(say("keys.none"), say("keys.make-remote")))
    if len(node_keys) > KEYS_MAX or len({node for node, _ in node_keys}) > 1:
        raise AuthKeyError(source, with_remedy(say("keys.several-remotes"), say("keys.make-one-remote")))
    return RemoteKey(node=node_keys[0][0], keys=tuple(key for _, key in node_keys))


def _parse_line(fields: list[str]) -> tuple[str, AuthKey] | None:
    if (
        len(fields) != 5
        or fields[0] != "remote"
        or not fields[2].isascii()
        or not fields[2].isdecimal()
        or len(fields[1]) > NAME_MAX
    ):
        return None
    if not fields[1].isprintable():
        return None
    try:
        secret = base64.b64decode(fields[3], validate=True)
    except (binascii.Error, ValueError):
        return None
    epoch = int(fields[2][:6])
    if len(secret) != SECRET_BYTES or not 1 <= epoch <= EPOCH_MAX:
        return None
    key = AuthKey(epoch=epoch, secret=secret)
    return (fields[1], key) if _checksum(fields[1], key) == fields[4] else None


def _checksum(node: str, key: AuthKey) -> str:
    return hashlib.sha256(b"quorate remote key file" + node.encode() + bytes([key.epoch]) + key.secret).hexdigest()[:8]
