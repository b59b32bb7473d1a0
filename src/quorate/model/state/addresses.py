"""What a node remembers about its virtual IPs over a reboot, in a small file in the state directory.

A node that boots alone cannot ask its peers. It needs their MACs to tell a peer's answer from a foreign machine's, and
it must know whether a switch answers for dead holders. If the file is lost, the node counts every answer.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.encoding.decoding import decoded

FILE_NAME = "addresses"
FORMAT = 1


class AddressMemory(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What this node has learned about one address."""

    was_served: bool = False  # some node of the cluster has held the address
    macs: dict[str, tuple[str, ...]] = {}  # the MACs of the other nodes, by node name
    proxied_by: tuple[str, ...] = ()  # the nodes that last found that something answers in the holder's name
    suspects_proxy: bool = False  # the tests that would clear an earlier sign of that are not complete


class _AddressFile(msgspec.Struct, frozen=True):
    format: int
    addresses: dict[str, AddressMemory]


_decoder = msgspec.json.Decoder(_AddressFile)


def encode_memories(memories: Mapping[str, AddressMemory]) -> bytes:
    """Return the contents of the file. `memories` is keyed by IP address."""
    return msgspec.json.format(msgspec.json.encode(_AddressFile(FORMAT, dict(sorted(memories.items()))))) + b"\n"


def parse_memories(data: bytes) -> dict[str, AddressMemory] | None:
    """Return the memories by IP address, or None if the contents are invalid or have another format."""
    try:
        contents = decoded(_decoder, data)
    except msgspec.MsgspecError:
        return None
    return contents.addresses if contents.format == FORMAT else None
