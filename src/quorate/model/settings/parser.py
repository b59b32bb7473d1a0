"""Parses and validates quorate.toml. All errors are found in one pass, and each gives its line, its key and a remedy.

The entry point is `Settings.parse`. After an error, parsing continues with a placeholder value.

A `KeyPath` is the location of a key in the TOML document, such as ("nodes", 0, "id"). A `Mistake` is one error. `say`
creates a localized message from a code in `model/words/english/mistakes.py`, and prints nothing.
"""

from __future__ import annotations

import difflib
import ipaddress
import itertools
from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeVar

import msgspec

from quorate.model.files.problems import KeyPath, Mistake, SettingsError, format_key_path, key_line_numbers, line_of
from quorate.model.files.toml import TomlSyntaxError, values_of
from quorate.model.node_names import NAME_PATTERN
from quorate.model.sentences import LocalizedText, Sentence, say

from .arbiters import ArbiterReaderMixin
from .options import NODE_ID_MAX, SETTINGS_KEYS, TABLES, TOKEN_MS_MIN, SettingsKey, SettingType
from .parts import (
    LINKS_MAX,
    NODES_MAX,
    BroadcastLink,
    ConfiguredNode,
    Link,
    MulticastLink,
    NetworkLink,
    Quorum,
    SerialLink,
    UdpLink,
    WatchdogSettings,
    read_alerts_table,
    read_console_table,
    read_store_table,
)

_LINK_KEYS = {
    "udp": ("name", "kind", "number", "port", "addresses"),
    "multicast": ("name", "kind", "number", "port", "addresses", "group", "ttl"),
    "broadcast": ("name", "kind", "number", "port", "addresses", "broadcast"),
    "serial": ("name", "kind", "number", "baud", "devices"),
}
SettingsT = TypeVar("SettingsT")


def _canonical_address(address: str) -> str:
    """Return the address as the kernel spells it. Senders are identified by address, so there must be only one
    spelling.
    """
    return str(ipaddress.ip_address(address))


def _quorum_of(table: dict[str, Any]) -> Quorum:
    """Build the quorum settings. `wait_for_all` defaults to the value of `two_node`."""
    two_node, wait_for_all = bool(table["two_node"]), table["wait_for_all"]
    return Quorum(
        two_node=two_node,
        wait_for_all=two_node if wait_for_all is None else bool(wait_for_all),
        last_man_standing=bool(table["last_man_standing"]),
        last_man_standing_window_ms=table["last_man_standing_window_ms"],
        auto_tie_breaker=bool(table["auto_tie_breaker"]),
        auto_tie_breaker_node=table["auto_tie_breaker_node"],
    )


class SettingsReader(ArbiterReaderMixin):
    """The parser for one file. It collects errors so that all of them are reported together."""

    def __init__(self, text: str, source: str) -> None:
        self.text = text
        self.source = source
        self.errors: list[Mistake] = []
        self.invalid_paths: set[KeyPath] = set()
        self.key_lines = key_line_numbers(text)

    def settings(
        self, build_settings: Callable[..., SettingsT], inherited_token_ms: Callable[[str], int] | None = None
    ) -> SettingsT:
        """Parse and validate the whole file, and return the result of calling `build_settings` with all values as
        keyword arguments. `Settings.parse` describes `inherited_token_ms`.
        """
        raw = self._load()
        self._check_unknown_keys(raw)
        top_level = self._read_table("", (), raw)
        if inherited_token_ms is not None and "token_ms" not in raw:
            top_level["token_ms"] = inherited_token_ms(top_level["state_dir"])
        quorum = self._read_table("quorum", ("quorum",), self._subtable(raw, "quorum"))
        watchdog = self._read_table("watchdog", ("watchdog",), self._subtable(raw, "watchdog"))
        alerts = read_alerts_table(
            self._read_table("alerts", ("alerts",), self._subtable(raw, "alerts")), self._add_error
        )
        console = read_console_table(
            self._read_table("console", ("console",), self._subtable(raw, "console")), self._add_error
        )
        doctor = self._read_table("doctor", ("doctor",), self._subtable(raw, "doctor"))
        node_rows = self._read_rows("nodes", raw)
        link_rows = self._read_rows("links", raw)
        nodes = [self._read_table("nodes", ("nodes", number), row) for number, row in enumerate(node_rows)]
        links = [self._read_table("links", ("links", number), row) for number, row in enumerate(link_rows)]
        node_names = [str(node["name"]) for node in nodes if node["name"]]
        self._check_node_list(top_level, node_names)
        store = read_store_table(self._read_table("store", ("store",), self._subtable(raw, "store")), self._add_error)
        built_links = [
            self._read_link(number, link, link_rows[number], node_names) for number, link in enumerate(links)
        ]
        valid_links = [
            msgspec.structs.replace(link, number=number)
            for link, number in zip(built_links, self._assign_link_numbers(links), strict=True)
            if link is not None
        ]
        self._check_links(valid_links)
        self._check_engine_supports_links(top_level["engine"], links)
        self._check_connectivity(node_names, valid_links, len(valid_links) == len(link_rows))
        built_nodes = self._read_nodes(nodes, valid_links)
        if quorum["two_node"] and len(node_rows) != 2:
            self._add_error(
                ("quorum", "two_node"),
                say("mistakes.two-node-of-many", count=len(node_rows)),
                say("mistakes.two-node-off"),
            )
        if built_nodes and sum(node.votes for node in built_nodes) == 0:
            self._add_error(("nodes",), say("mistakes.no-votes"), say("mistakes.give-votes"))
        arbiters = self._read_arbiters(raw)
        self._check_quorum(quorum, node_names, arbiters)
        self._check_arbiter_votes(arbiters, sum(node.votes for node in built_nodes))
        self._check_token_bounds(top_level["token_min_ms"], top_level["token_ms"])
        self._check_absolute_path(("watchdog", "device"), watchdog["device"], say("mistakes.write-watchdog"))
        self._check_absolute_path(("log_file",), top_level["log_file"], say("mistakes.begin-or-empty"))
        if self.errors:
            raise SettingsError(sorted(self.errors, key=lambda error: error.line or 1_000_000))
        return build_settings(
            **{**top_level, "self_fence_command": tuple(top_level["self_fence_command"])},
            quorum=_quorum_of(quorum),
            nodes=tuple(sorted(built_nodes, key=lambda node: node.id)),
            links=tuple(valid_links),
            arbiters=tuple(arbiters),
            watchdog=WatchdogSettings(device=watchdog["device"], timeout_ms=watchdog["timeout_ms"]),
            alerts=alerts,
            console=console,
            store=store,
            accepted_findings=doctor["accepted"] or {},
            source=self.source,
        )

    def _check_absolute_path(self, key_path: KeyPath, file_path: object, remedy: Sentence) -> None:
        if file_path and not str(file_path).startswith("/"):
            self._add_error(key_path, say("mistakes.no-path", value=repr(file_path)), remedy)

    def _check_token_bounds(self, token_min_ms: object, token_ms: object) -> None:
        if not isinstance(token_min_ms, int) or not isinstance(token_ms, int):
            return  # already reported
        if token_min_ms and not TOKEN_MS_MIN <= token_min_ms <= token_ms:
            self._add_error(
                ("token_min_ms",),
                say("mistakes.token-min", value=token_min_ms, least=TOKEN_MS_MIN, most=token_ms),
                say("mistakes.token-between"),
            )

    # -- structure --

    def _load(self) -> dict[str, Any]:
        try:
            return values_of(self.text, self.source)
        except TomlSyntaxError as error:
            raise SettingsError([error.problem]) from error

    def _subtable(self, raw: dict[str, Any], name: str) -> dict[str, Any]:
        value = raw.get(name, {})
        if isinstance(value, dict):
            return value
        self._add_error((name,), say("mistakes.no-table"), say("mistakes.write-table", name=name))
        return {}

    def _read_rows(self, name: str, raw: dict[str, Any]) -> list[dict[str, Any]]:
        value = raw.get(name)
        limit = NODES_MAX if name == "nodes" else LINKS_MAX
        if value is None or value == []:
            # A single node needs no heartbeat link.
            if name == "nodes" or not _has_one_row(raw.get("nodes")):
                self._add_error((name,), say("mistakes.no-rows", name=name), say("mistakes.write-rows", name=name))
            return []
        if not isinstance(value, list) or not all(isinstance(row, dict) for row in value):
            self._add_error((name,), say("mistakes.no-list"), say("mistakes.write-list", name=name))
            return []
        if len(value) > limit:
            self._add_error(
                (name,), say("mistakes.many-rows", count=len(value), name=name, most=limit), say("mistakes.remove-some")
            )
            raise SettingsError(self.errors[-1:])  # any other error may be a mere consequence of this one
        return value

    def _check_unknown_keys(self, raw: dict[str, Any]) -> None:
        known_keys = [option.name for option in SETTINGS_KEYS if not option.table] + list(TABLES)
        self._check_keys_in((), raw, known_keys)
        for name in TABLES:
            value = raw.get(name)
            keys = [option.name for option in SETTINGS_KEYS if option.table == name]
            if isinstance(value, dict):
                self._check_keys_in((name,), value, keys)
            elif isinstance(value, list):
                for number, row in enumerate(value):
                    if isinstance(row, dict):
                        self._check_keys_in((name, number), row, keys)

    def _check_keys_in(self, path: KeyPath, table: dict[str, Any], known_keys: Sequence[str]) -> None:
        for key in table:
            if key in known_keys:
                continue
            close_matches = difflib.get_close_matches(key, known_keys, n=1, cutoff=0.6)
            tables = {option.table for option in SETTINGS_KEYS if option.name == key}
            tables_with_key = [table or "the top" for table in ("", *TABLES) if table in tables]
            if tables_with_key:
                at_top = tables_with_key[0] == "the top"
                # the key belongs at the top level, or in another table
                remedy = say("mistakes.of-top") if at_top else say("mistakes.of-table", table=tables_with_key[0])
            elif close_matches:
                remedy = say("mistakes.did-you-mean", name=close_matches[0])
            else:
                remedy = say("mistakes.see-reference")
            self._add_error((*path, key), say("mistakes.unknown-key"), remedy)

    # -- values --

    def _read_table(self, table: str, path: KeyPath, raw: dict[str, Any]) -> dict[str, Any]:
        return {
            option.name: self._read_value(option, (*path, option.name), raw.get(option.name))
            for option in SETTINGS_KEYS
            if option.table == table
        }

    def _read_value(self, option: SettingsKey, path: KeyPath, value: Any) -> Any:
        fallback = _fallback_value(option)
        if value is None:
            if option.required:
                self._add_error(
                    path, say("mistakes.missing"), say("mistakes.write-key", name=option.name, text=option.description)
                )
            return fallback
        type_error = _type_error(option.kind, value)
        if type_error:
            self._add_error(path, type_error, _REMEDIES[option.kind])
            return fallback
        if option.allowed_values and value not in option.allowed_values:
            close_matches = difflib.get_close_matches(
                str(value), [str(allowed) for allowed in option.allowed_values], n=1, cutoff=0.6
            )
            allowed_values = tuple(str(allowed) for allowed in option.allowed_values)
            remedy = (
                say("mistakes.use-or-mean", names=allowed_values, name=close_matches[0])
                if close_matches
                else say("mistakes.use-one", names=allowed_values)
            )
            self._add_error(path, say("mistakes.no-value", value=repr(value)), remedy)
            return fallback
        low, high = option.minimum, option.maximum
        if low is not None and high is not None and not low <= value <= high:
            self._add_error(
                path, say("mistakes.out-of-range", value=value), say("mistakes.use-between", least=low, most=high)
            )
            return fallback
        return value

    def _check_node_list(self, top_level: dict[str, Any], node_names: list[str]) -> None:
        first_index: dict[str, int] = {}
        for number, name in enumerate(node_names):
            if name in first_index:
                self._add_error(
                    ("nodes", number, "name"), say("mistakes.name-twice", name=name), say("mistakes.own-name")
                )
            first_index.setdefault(name, number)
        node = top_level["node"]
        if node and node_names and node not in node_names:
            close_matches = difflib.get_close_matches(node, node_names, n=1, cutoff=0.6)
            hint = (
                say("mistakes.did-you-mean", name=close_matches[0])
                if close_matches
                else say("mistakes.add-node-or-use", names=tuple(node_names))
            )
            self._add_error(("node",), say("mistakes.not-in-nodes", node=node), hint)

    # -- links --

    def _check_engine_supports_links(self, engine: str, links: list[dict[str, Any]]) -> None:
        for number, link in enumerate(links):
            if engine == "corosync" and link["kind"] in ("multicast", "broadcast"):
                self._add_error(
                    ("links", number, "kind"),
                    # Corosync cannot use this kind of link; only quorate's own membership layer can.
                    say("mistakes.link-of-heartbeat", kind=link["kind"]),
                    say("mistakes.write-udp"),
                )

    def _read_link(
        self, link_index: int, link: dict[str, Any], raw: dict[str, Any], node_names: list[str]
    ) -> Link | None:
        path: KeyPath = ("links", link_index)
        kind = link["kind"]
        if kind not in _LINK_KEYS:
            return None
        for key in raw:
            kinds_with_key = [other for other, keys in _LINK_KEYS.items() if key in keys]
            if kinds_with_key and kind not in kinds_with_key:
                self._add_error(
                    (*path, key),
                    # the key belongs to other kinds of link
                    say("mistakes.key-of-others", kinds=tuple(kinds_with_key), kind=kind),
                    say("mistakes.remove-or-change-kind"),
                )
        if kind == "serial":
            return self._read_serial_link(path, link, raw, node_names)
        errors_before = len(self.errors)
        ip_version = self._check_addresses(path, link["addresses"], raw, node_names)
        if kind == "multicast":
            self._check_multicast_group(path, link["group"], ip_version)
        elif kind == "broadcast":
            self._check_broadcast(path, link["broadcast"], ip_version)
        if ip_version is None or len(self.errors) > errors_before:
            return None
        name, port = link["name"], link["port"]
        addresses = {node: _canonical_address(address) for node, address in link["addresses"].items()}
        if kind == "multicast":
            group = _canonical_address(link["group"])
            return MulticastLink(name=name, port=port, addresses=addresses, group=group, ttl=link["ttl"])
        if kind == "broadcast":
            return BroadcastLink(name=name, port=port, addresses=addresses, broadcast=link["broadcast"])
        return UdpLink(name=name, port=port, addresses=addresses)

    def _assign_link_numbers(self, links: list[dict[str, Any]]) -> list[int]:
        """Return the number of each link: the one in the file, or else the next free one."""
        explicit_numbers = [link["number"] for link in links if link["number"] is not None]
        for number in sorted({candidate for candidate in explicit_numbers if explicit_numbers.count(candidate) > 1}):
            self._add_error(("links",), say("mistakes.number-twice", number=number), say("mistakes.own-number"))
        free_numbers = (number for number in itertools.count() if number not in explicit_numbers)
        return [next(free_numbers) if link["number"] is None else link["number"] for link in links]

    def _check_addresses(self, path: KeyPath, addresses: Any, raw: dict[str, Any], node_names: list[str]) -> int | None:
        """Validate the addresses of a link. Return the IP version that they all share, or None if there is none."""
        key_path = (*path, "addresses")
        if addresses is None:
            if "addresses" not in raw:
                self._add_error(key_path, say("mistakes.missing"), say("mistakes.write-addresses"))
            return None
        self._check_node_names(key_path, addresses, node_names)
        nodes_without_address = [name for name in node_names if name not in addresses]
        if nodes_without_address:
            self._add_error(
                key_path,
                say("mistakes.no-address-for", nodes=tuple(nodes_without_address)),
                say("mistakes.add-addresses"),
            )
        owners: dict[str, str] = {}
        versions: set[int] = set()
        for node, text in addresses.items():
            address = self._parse_node_address(key_path, node, text)
            if address is None:
                continue
            if str(address) in owners:
                self._add_error(
                    key_path,
                    say("mistakes.address-twice", address=text, one=owners[str(address)], other=node),
                    say("mistakes.own-address"),
                )
            owners.setdefault(str(address), node)
            versions.add(address.version)
        if len(versions) > 1:
            self._add_error(key_path, say("mistakes.mixed-addresses"), say("mistakes.one-kind"))
        return min(versions) if len(versions) == 1 else None

    def _parse_node_address(
        self, key_path: KeyPath, node: str, text: str
    ) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
        try:
            address = ipaddress.ip_address(text)
        except ValueError:
            self._add_error(key_path, say("mistakes.no-address", value=text, node=node), say("mistakes.write-numeric"))
            return None
        if address.is_unspecified or address.is_multicast or text == "255.255.255.255":
            # The address does not belong to a single host.
            self._add_error(
                key_path,
                say("mistakes.not-of-one", address=text, node=node),
                say("mistakes.nodes-own-address"),
            )
        elif address.version == 6 and address.is_link_local:
            self._add_error(
                key_path,
                say("mistakes.link-local", address=text, node=node),
                say("mistakes.give-global"),
            )
        return address

    def _check_multicast_group(self, path: KeyPath, text: str | None, ip_version: int | None) -> None:
        key_path = (*path, "group")
        example = "239.192.7.1" if ip_version != 6 else "ff05::7:1"
        if text is None:
            if key_path not in self.invalid_paths:
                self._add_error(key_path, say("mistakes.missing"), say("mistakes.write-group", example=example))
            return
        try:
            group = ipaddress.ip_address(text)
        except ValueError:
            self._add_error(
                key_path, say("mistakes.no-ip", value=text), say("mistakes.write-multicast", example=example)
            )
            return
        if not group.is_multicast:
            self._add_error(
                key_path,
                say("mistakes.no-multicast", address=text),
                say("mistakes.use-multicast"),
            )
        elif ip_version is not None and group.version != ip_version:
            problem = say("mistakes.other-version", address=text, version=group.version, others=ip_version)
            self._add_error(key_path, problem, say("mistakes.use-group", example=example))
        elif group.version == 6 and (int(group) >> 112) & 0xF == 1:
            # scope 1 is interface-local
            self._add_error(key_path, say("mistakes.scope-one", address=text), say("mistakes.use-scope"))

    def _check_broadcast(self, path: KeyPath, text: str, ip_version: int | None) -> None:
        key_path = (*path, "broadcast")
        if ip_version == 6:
            # IPv6 has no broadcast.
            self._add_error(
                (*path, "addresses"),
                say("mistakes.no-broadcast-of-six"),
                say("mistakes.use-kind-multicast"),
            )
        try:
            address = ipaddress.IPv4Address(text)
        except ValueError:
            self._add_error(key_path, say("mistakes.no-ipv4", value=text), say("mistakes.write-broadcast"))
            return
        if address.is_multicast or address.is_unspecified:
            self._add_error(key_path, say("mistakes.no-broadcast", address=text), say("mistakes.write-broadcast"))

    def _read_serial_link(
        self, path: KeyPath, link: dict[str, Any], raw: dict[str, Any], node_names: list[str]
    ) -> SerialLink | None:
        errors_before = len(self.errors)
        key_path = (*path, "devices")
        devices = link["devices"]
        if devices is None:
            if "devices" not in raw:
                self._add_error(key_path, say("mistakes.missing"), say("mistakes.write-devices"))
            return None
        self._check_node_names(key_path, devices, node_names)
        if len(devices) != 2:
            self._add_error(
                key_path,
                say("mistakes.serial-of-two", count=len(devices)),
                say("mistakes.name-two"),
            )
        for node, text in devices.items():
            if not text.startswith("/"):
                self._add_error(
                    key_path, say("mistakes.no-device", value=text, node=node), say("mistakes.write-device")
                )
        if len(self.errors) > errors_before:
            return None
        return SerialLink(name=link["name"], baud=link["baud"], devices=dict(devices))

    def _check_node_names(self, key_path: KeyPath, by_node: Mapping[str, str], node_names: list[str]) -> None:
        for node in by_node:
            if node not in node_names:
                close_matches = difflib.get_close_matches(node, node_names, n=1, cutoff=0.6)
                self._add_error(
                    key_path,
                    say("mistakes.no-node", node=node),
                    say("mistakes.did-you-mean", name=close_matches[0])
                    if close_matches
                    else say("mistakes.add-node-or-remove"),
                )

    def _check_links(self, links: list[Link]) -> None:
        """Check that no two links share a name, a socket (address and port), a group or broadcast address, or a device."""
        names: dict[str, str] = {}
        destinations: dict[tuple[str, int], str] = {}
        sockets: dict[tuple[str, str, int], str] = {}
        devices: dict[tuple[str, str], str] = {}
        for link in links:
            if link.name in names:
                self._add_error(
                    ("links",), say("mistakes.link-name-twice", name=link.name), say("mistakes.own-link-name")
                )
            names[link.name] = link.name
            if isinstance(link, MulticastLink | BroadcastLink):
                target = link.group if isinstance(link, MulticastLink) else link.broadcast
                key = (str(ipaddress.ip_address(target)), link.port)
                if key in destinations:
                    self._add_error(
                        ("links",),
                        say(
                            "mistakes.listen-twice",
                            one=destinations[key],
                            other=link.name,
                            address=target,
                            port=link.port,
                        ),
                        say("mistakes.other-port"),
                    )
                destinations[key] = link.name
            if not isinstance(link, SerialLink):
                self._check_sockets(link, sockets)
            else:
                for node, device in link.devices.items():
                    if (node, device) in devices:
                        self._add_error(
                            ("links",),
                            say(
                                "mistakes.device-twice",
                                one=devices[node, device],
                                other=link.name,
                                device=device,
                                node=node,
                            ),
                            say("mistakes.other-device"),
                        )
                    devices[node, device] = link.name

    def _check_sockets(self, link: NetworkLink, sockets: dict[tuple[str, str, int], str]) -> None:
        for node, address in link.addresses.items():
            endpoint = (node, str(ipaddress.ip_address(address)), link.port)
            if endpoint in sockets:
                self._add_error(
                    ("links",),
                    say(
                        "mistakes.socket-twice",
                        one=sockets[endpoint],
                        other=link.name,
                        address=address,
                        port=link.port,
                        node=node,
                    ),
                    say("mistakes.other-network"),
                )
            sockets[endpoint] = link.name

    def _check_connectivity(self, node_names: list[str], links: list[Link], all_links_valid: bool) -> None:
        """Check that every pair of nodes is connected. Any valid network link connects all nodes."""
        if not all_links_valid or not links or any(not isinstance(link, SerialLink) for link in links):
            return
        connected_pairs = {frozenset(link.devices) for link in links if isinstance(link, SerialLink)}
        for number, name in enumerate(node_names):
            for other_name in node_names[number + 1 :]:
                if frozenset((name, other_name)) not in connected_pairs:
                    self._add_error(
                        ("links",),
                        say("mistakes.no-path-between", one=name, other=other_name),
                        say("mistakes.add-link-between"),
                    )

    # -- nodes --

    def _read_nodes(self, rows: list[dict[str, Any]], links: list[Link]) -> list[ConfiguredNode]:
        first_network_link = next((link for link in links if not isinstance(link, SerialLink)), None)
        nodes: list[ConfiguredNode] = []
        names_by_id: dict[int, str] = {}
        for number, row in enumerate(rows):
            name, node_id = row["name"], row["id"]
            if not name:
                continue
            if node_id is None and ("nodes", number, "id") not in self.invalid_paths:
                node_id = _id_from_address(first_network_link.addresses.get(name)) if first_network_link else None
                if node_id is None:
                    if links or not self.errors:
                        self._add_error(
                            ("nodes", number, "id"),
                            say("mistakes.no-id", node=name),
                            say("mistakes.write-id", most=NODE_ID_MAX),
                        )
                    continue
            if node_id is None:
                continue
            if node_id in names_by_id:
                self._add_error(
                    ("nodes", number, "id"),
                    say("mistakes.id-twice", id=node_id, one=names_by_id[node_id], other=name),
                    say("mistakes.own-id"),
                )
            names_by_id.setdefault(node_id, name)
            nodes.append(ConfiguredNode(name=name, id=node_id, votes=row["votes"]))
        return nodes

    def _add_error(self, path: KeyPath, problem: LocalizedText, remedy: LocalizedText) -> None:
        self.invalid_paths.add(path)
        self.errors.append(
            Mistake(
                source=self.source,
                line=line_of(path, self.key_lines),
                key=format_key_path(path),
                what=problem,
                remedy=remedy,
            )
        )


def _has_one_row(rows: Any) -> bool:
    return isinstance(rows, list) and len(rows) == 1


def _fallback_value(option: SettingsKey) -> Any:
    """Return the value to continue with if a key is missing or invalid, so that the rest can still be checked."""
    if option.required:
        return ""
    return option.default


_REMEDIES: Mapping[SettingType, Sentence] = {
    SettingType.TEXT: say("mistakes.write-text"),
    SettingType.NAME: say("mistakes.write-name"),
    SettingType.PATH: say("mistakes.write-path"),
    SettingType.NUMBER: say("mistakes.write-number"),
    SettingType.BOOLEAN: say("mistakes.write-switch"),
    SettingType.TEXT_LIST: say("mistakes.write-words"),
    SettingType.TEXT_BY_NODE: say("mistakes.write-by-node"),
    SettingType.VALUE_BY_NAME: say("mistakes.write-by-name"),
    SettingType.REASON_BY_FINDING: say("mistakes.write-reasons"),
}


def _type_error(kind: SettingType, value: Any) -> Sentence | None:
    is_valid, code = _check_type(kind, value)
    return None if is_valid else say(code, value=f"{value!r}"[:60])


def _check_type(kind: SettingType, value: Any) -> tuple[bool, str]:
    """Return whether the value has the right type, and the message code to use if it does not."""
    match kind:
        case SettingType.TEXT:
            return isinstance(value, str), "mistakes.no-text"
        case SettingType.NAME:
            if not isinstance(value, str):
                return False, "mistakes.no-text"
            return NAME_PATTERN.fullmatch(value) is not None, "mistakes.no-name"
        case SettingType.PATH:
            return isinstance(value, str) and value.startswith("/"), "mistakes.no-path"
        case SettingType.NUMBER:
            return isinstance(value, int) and not isinstance(value, bool), "mistakes.no-number"
        case SettingType.BOOLEAN:
            return isinstance(value, bool), "mistakes.no-switch"
        case SettingType.TEXT_LIST:
            return isinstance(value, list) and all(isinstance(item, str) for item in value), "mistakes.no-words"
        case SettingType.VALUE_BY_NAME:
            return isinstance(value, dict), "mistakes.not-by-name"
        case SettingType.TEXT_BY_NODE:
            return isinstance(value, dict) and all(
                isinstance(text, str) for text in value.values()
            ), "mistakes.not-by-node"
        case SettingType.REASON_BY_FINDING:
            is_valid = isinstance(value, dict) and all(
                isinstance(text, str) and text.strip() for text in value.values()
            )
            return is_valid, "mistakes.no-reasons"


def _id_from_address(address: str | None) -> int | None:
    """Return a node id from the low 31 bits of an IPv4 address, as Corosync does (corosync.conf(5),
    clear_node_high_bit).
    """
    if address is None:
        return None
    parsed = ipaddress.ip_address(address)
    if parsed.version != 4:
        return None
    return int(parsed) & NODE_ID_MAX or None
