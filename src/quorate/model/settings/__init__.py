"""The settings of one node as quorate.toml gives them: the keys, their bounds, and what must be equal everywhere.

Decided here: what the settings are as values, what must be equal on all nodes, and what is unwise though allowed. The keys
with their bounds and defaults are in `options`, the rules between keys in `parser`; whether the
machine fits the file (addresses that are not local, ports in use, devices, rights of files) is `quorate check`.

`Settings.parse` finds every mistake at once and raises them together as `SettingsError`; each names its place and what
to do. The file is TOML 1.0, read as text: this module opens nothing.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Any

import msgspec

from quorate.model.arbiters import Arbiter
from quorate.model.files import saved_text
from quorate.model.files.mistakes import Mistake as Mistake
from quorate.model.files.mistakes import SettingsError as SettingsError
from quorate.model.node_names import NAME_PATTERN as NAME_PATTERN
from quorate.model.sentences import say
from quorate.model.shared_settings import SharedSettings, not_at_default

from .advice import Advice, advice
from .options import BAUD_RATES as BAUD_RATES
from .options import NODE_ID_MAX as NODE_ID_MAX
from .options import OPTIONS as OPTIONS
from .options import TABLES as TABLES
from .options import SettingsKey as SettingsKey
from .options import SettingType as SettingType
from .parts import LINKS_MAX as LINKS_MAX
from .parts import NODES_MAX as NODES_MAX
from .parts import BroadcastLink as BroadcastLink
from .parts import ConfiguredNode as ConfiguredNode
from .parts import Link as Link
from .parts import MulticastLink as MulticastLink
from .parts import NetworkLink as NetworkLink
from .parts import Quorum as Quorum
from .parts import SerialLink as SerialLink
from .parts import UdpLink as UdpLink
from .parts import WatchdogSettings as WatchdogSettings
from .tables import AlertsTable, ConsoleTable, StoreTable

CONFIG_FILE_DEFAULT = "/etc/quorate/quorate.toml"
FILE_BYTES_MAX = saved_text.CONFIGURATION_BYTES_MAX


def text_of_file(data: bytes, source: str) -> str:
    """The text of quorate.toml as it was read (up to FILE_BYTES_MAX + 1 bytes of it). Raises SettingsError."""
    from quorate.model.files import toml  # as in `Settings.parse`

    return toml.text_of(data, source, say("mistakes.no-configuration"))


class Settings(SharedSettings, frozen=True):
    """A valid quorate.toml. Nodes are sorted by id, links stand in the order of the file. `accepted`: findings of the doctor
    that somebody lives with, and why."""

    cluster: str
    node: str
    key_file: str
    engine: str
    token_ms: int
    state_dir: str
    run_dir: str
    manager_stall_ms: int
    manager_grace_ms: int
    log_file: str
    self_fence_command: tuple[str, ...]
    quorum: Quorum
    nodes: tuple[ConfiguredNode, ...]
    links: tuple[Link, ...]
    arbiters: tuple[Arbiter, ...] = ()
    watchdog: WatchdogSettings = msgspec.field(default_factory=WatchdogSettings)
    alerts: AlertsTable = msgspec.field(default_factory=AlertsTable)
    console: ConsoleTable = msgspec.field(default_factory=ConsoleTable)
    store: StoreTable = msgspec.field(default_factory=StoreTable)
    accepted: Mapping[str, str] = msgspec.field(default_factory=dict)
    source: str = ""

    @staticmethod
    def parse(text: str, source: str) -> Settings:
        """Read the text of quorate.toml. Raises SettingsError with every mistake in `text`. `source` is the file's name for messages."""
        from .parser import SettingsReader  # most who know the settings never read the file: 20 ms of a start

        return SettingsReader(text, source).settings(Settings)

    @staticmethod
    def parse_bytes(data: bytes, source: str) -> Settings:
        """Read quorate.toml like `parse`, from the file as it was read (up to FILE_BYTES_MAX + 1 bytes of it)."""
        return Settings.parse(text_of_file(data, source), source)

    @property
    def me(self) -> ConfiguredNode:
        return next(node for node in self.nodes if node.name == self.node)

    @property
    def node_id(self) -> int:
        return self.me.id

    def name_of(self, node_id: int) -> str | None:
        """The name of a node id, None for one that the file does not know."""
        return next((node.name for node in self.nodes if node.id == node_id), None)

    def id_of(self, name: str) -> int | None:
        return next((node.id for node in self.nodes if node.name == name), None)

    @property
    def my_links(self) -> tuple[Link, ...]:
        """The links that end at this node: every one over a network, and the serial links with a device here."""
        return tuple(link for link in self.links if not isinstance(link, SerialLink) or self.node in link.devices)

    def digest(self) -> str:
        """Over what must be equal on all nodes: nodes that differ in it refuse to form one cluster.

        Paths, devices and times of the local machine may differ; `token_ms` may not, since each side's patience is
        part of the other's safety."""
        shared: dict[str, Any] = {
            "cluster": self.cluster,
            "engine": self.engine,
            "token_ms": self.token_ms,
            "quorum": [self.quorum.two_node, self.quorum.wait_for_all],
            "nodes": [[node.name, node.id, node.votes] for node in self.nodes],
            "links": [_shared_facts(link) for link in self.links],
        }
        # what is left at its default stays out, so that an older version's digest is the same
        shared |= not_at_default(self)
        if self.arbiters:
            shared["arbiters"] = [msgspec.to_builtins(arbiter) for arbiter in self.arbiters]
        if any(link.number != place for place, link in enumerate(self.links)):
            shared["numbers"] = [link.number for link in self.links]
        if self.watchdog.device:
            shared["watchdog"] = self.watchdog.timeout_ms
        if self.quorum.last_man_standing:
            shared["last_man_standing"] = self.quorum.last_man_standing_window_ms
        if self.quorum.auto_tie_breaker:
            shared["auto_tie_breaker"] = self.quorum.tie_breakers(self.nodes)
        return hashlib.sha256(json.dumps(shared, sort_keys=True).encode()).hexdigest()[:32]

    def advice(self) -> tuple[Advice, ...]:
        """What is allowed but unwise."""
        return tuple(advice(self))

    def warnings(self) -> tuple[str, ...]:
        """The same in sentences with the remedy."""
        return tuple(str(each) for each in self.advice())


def _shared_facts(link: Link) -> list[Any]:
    """What of a link must be equal on all nodes."""
    match link:
        case SerialLink():
            return [link.name, link.baud, sorted(link.devices)]
        case UdpLink():
            return [link.name, link.port, sorted(link.addresses.items())]
        case MulticastLink():
            return [link.name, link.port, sorted(link.addresses.items()), link.kind, link.group]
        case BroadcastLink():
            return [link.name, link.port, sorted(link.addresses.items()), link.kind, link.broadcast]
