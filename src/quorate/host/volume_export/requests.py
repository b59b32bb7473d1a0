"""What the agent ocf:quorate:VolumeFront sends to the keeper, one JSON line each way, and the names that follow from it."""

from __future__ import annotations

from typing import Any

import msgspec

from quorate.model.decoding import decoded
from quorate.model.storage_sets import strict_name

LINE_BYTES_MAX = 262_144
NODES_MAX = 16
SILENCE_MS, HOLD_LIMIT_MS = 6_000, 20_000
CLIENT_PORT, INNER_PORT = 3260, 3261
UNKNOWN = -1  # no code of OCF


class Volume(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A volume that controllers export. `portals`, `inner`: node -> where clients and the other controllers reach it, ADDRESS:PORT;
    empty: from the cluster's settings. `target`: what the targets' names begin with. `known_as`: what follows there, "" for `name`.
    `strict_names`: the names of the targets have the characters of RFC 3722 only."""

    set: str
    volume: str
    group: str = ""
    serial: str = ""
    target: str = "iqn.2003-01.org.linux-iscsi"
    known_as: str = ""
    strict_names: bool = False
    portals: dict[str, tuple[str, ...]] = {}
    inner: dict[str, str] = {}
    hold_limit_ms: int = HOLD_LIMIT_MS
    client_silence_ms: int = SILENCE_MS

    @property
    def name(self) -> str:
        """The name of the front. A set's name has no hyphen, so that two volumes never share one."""
        return f"{self.set}-{self.volume}"

    @property
    def device(self) -> str:
        return f"front-{self.name}"

    @property
    def logical_volume(self) -> str:
        """The name of the logical volume, as device-mapper calls it."""
        return "-".join(part.replace("-", "--") for part in (self.group or f"v{self.set}", self.volume))

    def target_of(self, node: str) -> str:
        name = f"{self.target}:{self.known_as or self.name}.{node}"
        return strict_name(name) if self.strict_names else name

    def lending_of(self, node: str, once: str = "") -> str:
        return f"{self.target}:lent-{self.name}.{node}.{once}"

    def borrower_of(self, node: str) -> str:
        """The name of a controller as an initiator, of all its fronts. LIO compares it after it has made what it hears lower case."""
        return f"{self.target}:borrower.{node}".lower()

    @property
    def file_names(self) -> tuple[str, ...]:
        """The names under which the kernel has files for this volume."""
        portals = (portal for each in self.portals.values() for portal in each)
        return (self.name, *self.nodes, *map(self.target_of, self.portals), *portals, *self.inner.values())

    @property
    def nodes(self) -> tuple[str, ...]:
        """The nodes that may export it, in an order that is the same everywhere."""
        return tuple(sorted(self.inner))


class Access(msgspec.Struct, frozen=True, kw_only=True):
    """Who may log in. `clients`: names of initiators; empty: all. `user`, `password`: what CHAP asks them for; empty: nothing."""

    clients: tuple[str, ...] = ()
    user: str = ""
    password: str = ""


class Request(msgspec.Struct, frozen=True, kw_only=True):
    """An action of the agent. `node`: this one, as the cluster calls it. `environment`: CRM_meta_notify_*, with its prefix. `is_known`: the
    volume has its names alone, which is enough if the keeper has this front; else the answer is UNKNOWN. `access` None: as it was."""

    action: str
    node: str
    volume: Volume
    environment: dict[str, str] = {}
    is_known: bool = False
    access: Access | None = None


class Reply(msgspec.Struct, frozen=True, kw_only=True):
    """The keeper's answer. `admits`: to a request with `access`, which the keeper of 0.1.0 does not know."""

    code: int
    reason: str = ""
    admits: bool | msgspec.UnsetType = msgspec.UNSET


_REQUEST = msgspec.json.Decoder(Request)
_ENCODER = msgspec.json.Encoder()


def decode(line: bytes) -> Request:
    """Read a request. Raises msgspec.MsgspecError."""
    return decoded(_REQUEST, line)


def encode(value: Any) -> bytes:
    return _ENCODER.encode(value) + b"\n"
