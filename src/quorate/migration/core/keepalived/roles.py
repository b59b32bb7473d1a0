"""What one node's keepalived does, independent of how its file spells it."""

from __future__ import annotations

import msgspec

from quorate.model.files.keepalived import Statement

from .differences import Difference

OWNER_PRIORITY = 255  # The priority of the "address owner", which no weight changes and which always preempts.
WATCH_INTERVAL_S = 0.5  # For what the kernel reports to keepalived at once: processes, interfaces and files.


class Command(msgspec.Struct, frozen=True, kw_only=True):
    """A program of the administrator."""

    words: tuple[str, ...]
    user: str = ""  # "USER" or "USER:GROUP"; "" means keepalived_script if that user exists, else root.


class Check(msgspec.Struct, frozen=True, kw_only=True):
    """Something that passes or fails on a node. Exactly one of `command`, `process` and `interface` is set."""

    name: str
    command: Command | None = None
    process: str = ""
    interface: str = ""
    interval_s: float = WATCH_INTERVAL_S
    timeout_s: float = 1
    rise: int = 1
    fall: int = 1
    is_secure: bool = False  # enable_script_security


class Track(msgspec.Struct, frozen=True, kw_only=True):
    """The effect of a check on a priority. With the weight 0, a failure bans the node instead."""

    check: Check
    weight: int = 0
    is_reversed: bool = False

    def adjustment(self, passes: bool) -> int:
        """Return what this result adds to the priority."""
        change = self.weight if passes == (self.weight > 0) else 0
        return -change if self.is_reversed else change


class Address(msgspec.Struct, frozen=True, kw_only=True):
    """A virtual IP, in the terms of IPaddr2."""

    ip: str
    prefix_length: int
    nic: str
    label: str = ""  # Without the name of the interface and the colon.
    broadcast: str = ""
    options: tuple[tuple[str, str], ...] = ()  # Further parameters of the agent.

    @property
    def parameters(self) -> dict[str, str]:
        values = {"ip": self.ip, "cidr_netmask": str(self.prefix_length), "nic": self.nic}
        values |= {"iflabel": self.label, "broadcast": self.broadcast}
        if "." in self.ip and self.prefix_length < 31 and not self.broadcast:
            values["broadcast"] = "0.0.0.0"  # keepalived sets none, and the agent's default is that of the network.
        if self.prefix_length == 128:  # keepalived deprecates such an address, so that it is never chosen as a source.
            values["preferred_lft"] = "0"
        return {name: value for name, value in (*values.items(), *self.options) if value}


class Notification(msgspec.Struct, frozen=True, kw_only=True):
    """The notify scripts of an instance or a sync group."""

    kind: str  # "INSTANCE" or "GROUP", as the scripts get it.
    name: str
    commands: dict[str, Command]  # By keyword.
    is_secure: bool
    place: str = ""
    priority: int = 0  # The configured priority of an instance; 0 for a sync group.
    starts_as_master: bool = False  # state MASTER


class Timers(msgspec.Struct, frozen=True, kw_only=True):
    """How long a backup waits for the master's advertisements."""

    interval_ms: int = 1000
    missed_count: int = 3
    is_version_3: bool = False

    @property
    def silence_ms(self) -> int:
        return self.missed_count * self.interval_ms

    def skew_ms(self, priority: int) -> int:
        """Return how much longer than `silence_ms` a backup with this priority waits."""
        return (256 - priority) * (self.interval_ms if self.is_version_3 else 1000) // 256


class Role(msgspec.Struct, frozen=True, kw_only=True):
    """One node's part in an instance, or in a sync group of instances."""

    name: str
    place: str
    addresses: tuple[Address, ...]
    priorities: dict[str, int]  # The priority of each instance, by its lowest address or else its router ID.
    preempts: bool
    tracks: tuple[Track, ...]
    notifications: tuple[Notification, ...]
    peers: dict[str, frozenset[str]] = {}  # The `unicast_peer` of each instance, with the keys of `priorities`.
    router_id: int = 0
    timers: Timers = Timers()
    preempt_delay_ms: int = 0
    routes: tuple[Statement, ...] = ()  # The entries of virtual_routes.
    rules: tuple[Statement, ...] = ()  # The entries of virtual_rules.

    @property
    def priority(self) -> int:
        return self.priorities[min(self.priorities)]

    @property
    def silence_ms(self) -> int:
        return self.timers.silence_ms

    @property
    def weighted_tracks(self) -> list[Track]:
        return [track for track in self.tracks if track.weight]


class NodeConfiguration(msgspec.Struct, frozen=True, kw_only=True):
    """What one node's keepalived does."""

    node: str
    roles: tuple[Role, ...]
    statements: tuple[Statement, ...] = ()  # The whole file, with its includes.
    own_addresses: tuple[str, ...]  # The source addresses of its advertisements, where they are configured.
    peer_addresses: tuple[str, ...]
    differences: tuple[Difference, ...]
    brace_mistake: Difference | None = None  # keepalived runs with such a file, but may skip parts of it.
