"""The settings of one node, as read from quorate.toml.

This module defines the settings as values, which of them must be equal on all nodes, and the warnings about settings
that are allowed but unwise. The keys with their bounds and defaults are in `options`, and the rules between keys are in
`parser`. `quorate check` verifies that the machine matches the file (local addresses, ports in use, devices, file
permissions).

`Settings.parse` finds all errors in one pass and raises them together as `SettingsError`. Each error gives its location
and a remedy. The file is TOML 1.0 and is passed in as text: this module opens no files.
"""

from __future__ import annotations

import hashlib
import ipaddress
import itertools
import json
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import msgspec

from quorate.model.arbiters import Arbiter, Nature
from quorate.model.files import saved_text
from quorate.model.files.problems import Mistake as Mistake
from quorate.model.files.problems import SettingsError as SettingsError
from quorate.model.node_names import NAME_PATTERN as NAME_PATTERN
from quorate.model.sentences import Sentence, say, with_remedy
from quorate.model.shared_settings import SharedSettings, non_default_values
from quorate.model.words import in_words

from .options import BAUD_RATES as BAUD_RATES
from .options import NODE_ID_MAX as NODE_ID_MAX
from .options import SETTINGS_KEYS as SETTINGS_KEYS
from .options import TABLES as TABLES
from .options import SettingsKey as SettingsKey
from .options import SettingType as SettingType
from .parts import AlertsTable, ConsoleTable, StoreTable, WatchdogSettings
from .parts import BroadcastLink as BroadcastLink
from .parts import ConfiguredNode as ConfiguredNode
from .parts import Link as Link
from .parts import MulticastLink as MulticastLink
from .parts import NetworkLink as NetworkLink
from .parts import Quorum as Quorum
from .parts import SerialLink as SerialLink
from .parts import UdpLink as UdpLink

FILE_BYTES_MAX = saved_text.CONFIGURATION_BYTES_MAX


def decode_file(data: bytes, source: str) -> str:
    """Decode the contents of quorate.toml, of which the caller has read up to FILE_BYTES_MAX + 1 bytes. Raises
    SettingsError.
    """
    from quorate.model.files import toml  # imported late, as in `Settings.parse`

    return toml.text_of(data, source, say("mistakes.no-configuration"))


class Settings(SharedSettings, frozen=True):
    """The contents of a valid quorate.toml. Nodes are sorted by id, and links are in file order."""

    cluster: str
    node: str
    key_file: str
    engine: str  # the membership layer: quorate's embedded one, or Corosync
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
    # third parties, such as a quorum device, that help to decide which partition may continue
    arbiters: tuple[Arbiter, ...] = ()
    watchdog: WatchdogSettings = msgspec.field(default_factory=WatchdogSettings)
    alerts: AlertsTable = msgspec.field(default_factory=AlertsTable)
    console: ConsoleTable = msgspec.field(default_factory=ConsoleTable)
    store: StoreTable = msgspec.field(default_factory=StoreTable)
    # the findings of `quorate doctor` that the operator has accepted, with the reasons
    accepted_findings: Mapping[str, str] = msgspec.field(name="accepted", default_factory=dict)
    source: str = ""  # the name of the file, for messages

    @staticmethod
    def parse(text: str, source: str, inherited_token_ms: Callable[[str], int] | None = None) -> Settings:
        """Parse the text of quorate.toml. Raises SettingsError with all errors in `text`. `source` is the file name for
        messages.

        If the text names no token timeout, `inherited_token_ms` gets the state directory and returns one. Without that
        function, the text is read as that of a new cluster.
        """
        # most importers never parse the file; this saves them 20 ms at start-up
        from .parser import SettingsReader

        return SettingsReader(text, source).settings(Settings, inherited_token_ms)

    @staticmethod
    def parse_bytes(data: bytes, source: str, inherited_token_ms: Callable[[str], int] | None = None) -> Settings:
        """Parse quorate.toml like `parse`, but from its bytes, of which the caller has read up to FILE_BYTES_MAX + 1."""
        return Settings.parse(decode_file(data, source), source, inherited_token_ms)

    @property
    def local_node(self) -> ConfiguredNode:
        return next(node for node in self.nodes if node.name == self.node)

    @property
    def node_id(self) -> int:
        return self.local_node.id

    def name_of(self, node_id: int) -> str | None:
        """Return the name of the node with this id, or None if the file has no such node."""
        return next((node.name for node in self.nodes if node.id == node_id), None)

    def id_of(self, name: str) -> int | None:
        return next((node.id for node in self.nodes if node.name == name), None)

    @property
    def my_links(self) -> tuple[Link, ...]:
        """Return the links of this node: all network links, and the serial links that have a device here."""
        return tuple(link for link in self.links if not isinstance(link, SerialLink) or self.node in link.devices)

    def digest(self) -> str:
        """Return a digest of the settings that must be equal on all nodes. Nodes with different digests refuse to form
        a cluster.

        Local paths, devices and timeouts may differ. `token_ms` may not, because each node's safety depends on how long
        the others wait.
        """
        shared_values: dict[str, Any] = {
            "cluster": self.cluster,
            "engine": self.engine,
            "token_ms": self.token_ms,
            "quorum": [self.quorum.two_node, self.quorum.wait_for_all],
            "nodes": [[node.name, node.id, node.votes] for node in self.nodes],
            "links": [_shared_link_properties(link) for link in self.links],
        }
        # Settings at their default are omitted, so that an older release computes the same digest.
        shared_values |= non_default_values(self)
        if self.arbiters:
            shared_values["arbiters"] = [msgspec.to_builtins(arbiter) for arbiter in self.arbiters]
        if any(link.number != index for index, link in enumerate(self.links)):
            shared_values["numbers"] = [link.number for link in self.links]
        if self.watchdog.device:
            shared_values["watchdog"] = self.watchdog.timeout_ms
        if self.quorum.last_man_standing:
            shared_values["last_man_standing"] = self.quorum.last_man_standing_window_ms
        if self.quorum.auto_tie_breaker:
            shared_values["auto_tie_breaker"] = self.quorum.tie_breakers(self.nodes)
        return hashlib.sha256(json.dumps(shared_values, sort_keys=True).encode()).hexdigest()[:32]

    def advice(self) -> tuple[Advice, ...]:
        """Return advice about settings that are allowed but unwise."""
        return tuple(_all_advice(self))

    def warnings(self) -> tuple[str, ...]:
        """Return the advice as text, including the remedies."""
        return tuple(str(advice) for advice in self.advice())


def _shared_link_properties(link: Link) -> list[Any]:
    """Return the properties of a link that must be equal on all nodes."""
    match link:
        case SerialLink():
            return [link.name, link.baud, sorted(link.devices)]
        case UdpLink():
            return [link.name, link.port, sorted(link.addresses.items())]
        case MulticastLink():
            return [link.name, link.port, sorted(link.addresses.items()), link.kind, link.group]
        case BroadcastLink():
            return [link.name, link.port, sorted(link.addresses.items()), link.kind, link.broadcast]


# Advice about settings that are allowed but unwise. `quorate check`, `quorate init` and the log show it as warnings.
# `quorate doctor` includes it in its findings, each of which can be accepted by its code.


class Advice(msgspec.Struct, frozen=True, kw_only=True):
    """A warning about the settings, with its remedy."""

    code: str
    problem: Sentence  # what is unwise
    remedy: Sentence  # what to do about it; continues the sentence that `problem` begins
    toml_lines: tuple[str, ...] = ()  # lines to write into the file, if that is all there is to do

    def __str__(self) -> str:
        return in_words(with_remedy(self.problem, self.remedy))


def _all_advice(settings: Settings) -> Iterator[Advice]:
    """Yield all advice about the settings, the most important first."""
    yield from _node_advice(settings)
    yield from _address_advice(settings)
    yield from _quorum_advice(settings)
    yield from _timeout_advice(settings)
    if {*settings.store.nodes} - {node.name for node in settings.nodes}:  # a node was renamed or removed
        yield Advice(code="store-nodes", problem=say("store.unknown-nodes"), remedy=say("store.write-two-nodes"))


def _node_advice(settings: Settings) -> Iterator[Advice]:
    if len(settings.nodes) == 1:
        yield Advice(
            code="one-node",
            problem=say("advice.one-node"),
            remedy=say("advice.add-nodes"),
        )
    elif len(settings.links) == 1:
        yield Advice(
            code="one-path",
            problem=say("advice.one-path"),
            remedy=say("advice.add-path"),
            toml_lines=_second_link_template(settings),
        )


def _address_advice(settings: Settings) -> Iterator[Advice]:
    """Warn about a node whose addresses on two links are swapped.

    This can go unnoticed, because its links work as long as both networks are routed or nothing has failed.
    """
    networks = [(link, link.addresses) for link in settings.links if not isinstance(link, SerialLink)]
    for (first, first_addresses), (second, second_addresses) in itertools.combinations(networks, 2):
        for node in settings.nodes:
            other_nodes = [peer.name for peer in settings.nodes if peer.name != node.name]
            if (
                other_nodes
                and all(
                    _is_nearer(first_addresses[node.name], second_addresses[other], first_addresses[other])
                    for other in other_nodes
                )
                and all(
                    _is_nearer(second_addresses[node.name], first_addresses[other], second_addresses[other])
                    for other in other_nodes
                )
            ):
                yield Advice(
                    code="addresses-crossed",
                    problem=say("advice.addresses-crossed", node=node.name, first=first.name, second=second.name),
                    remedy=say("advice.swap-addresses", link=first.name, node=node.name),
                )
                break  # with two nodes, either may be the wrong one


def _is_nearer(address: str, near_address: str, far_address: str) -> bool:
    """Return whether `address` shares more leading bits with `near_address` than with `far_address`."""
    parsed_address, first, second = map(ipaddress.ip_address, (address, near_address, far_address))
    if not parsed_address.version == first.version == second.version:
        return False
    return int(parsed_address) ^ int(first) < int(parsed_address) ^ int(second)


def _second_link_template(settings: Settings) -> tuple[str, ...]:
    """Return the TOML lines of a template for an additional link."""
    used_names = {link.name for link in settings.links}
    name = next(f"net{number}" for number in range(9) if f"net{number}" not in used_names)
    addresses = ", ".join(f'{node.name} = "ADDRESS"' for node in settings.nodes)
    return ("[[links]]", f'name = "{name}"', 'kind = "udp"', f"addresses = {{ {addresses} }}")


def _quorum_advice(settings: Settings) -> Iterator[Advice]:
    quorum, node_count = settings.quorum, len(settings.nodes)
    has_voting_arbiter = any(arbiter.nature is Nature.VOTE for arbiter in settings.arbiters)
    if node_count == 2 and not quorum.two_node and not has_voting_arbiter and not quorum.auto_tie_breaker:
        yield Advice(
            code="no-majority-of-two",
            problem=say("advice.no-majority-of-two"),
            remedy=say("advice.set-two-node"),
            toml_lines=("[quorum]", "two_node = true"),
        )
    if quorum.two_node and not quorum.wait_for_all:
        yield Advice(
            code="no-wait-for-all",
            problem=say("advice.no-wait-for-all"),
            remedy=say("advice.leave-wait-for-all"),
        )
    total_votes = sum(node.votes for node in settings.nodes)
    if total_votes % 2 == 0 and node_count > 2 and not has_voting_arbiter and not quorum.auto_tie_breaker:
        yield Advice(
            code="even-votes",
            problem=say("advice.even-votes", votes=total_votes),
            remedy=say("advice.odd-votes"),
        )
    if quorum.last_man_standing and not quorum.wait_for_all:
        yield Advice(
            code="last-man-without-wait",
            problem=say("advice.last-man-without-wait"),
            remedy=say("advice.set-wait-for-all"),
        )


def _timeout_advice(settings: Settings) -> Iterator[Advice]:
    if settings.manager_grace_ms and settings.manager_grace_ms < settings.token_ms:
        enough_ms = max(10_000, 2 * settings.token_ms)
        yield Advice(
            code="grace-short",
            problem=say("advice.grace-short", grace_ms=settings.manager_grace_ms, token_ms=settings.token_ms),
            remedy=say("advice.longer-grace", grace_ms=enough_ms),
            toml_lines=(f"manager_grace_ms = {enough_ms}",),
        )
