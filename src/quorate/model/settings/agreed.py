"""The agreed settings: the cluster-wide settings, which are replicated to all nodes (docs/decisions/0162).

`AgreedSettings` is stored in the CIB as one line of JSON, in its own property set. Its initial value comes from
quorate.toml, and afterwards that file is rewritten from it. Node-local settings (the node's name, paths, watchdog
devices, users) are only in `Settings`.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import TYPE_CHECKING

import msgspec

from quorate.model.arbiters import Arbiter
from quorate.model.encoding.untrusted import decode_json
from quorate.model.sentences import Sentence, say
from quorate.model.shared_settings import SHARED_KEYS, SharedSettings, longer_or_off
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import parse_digits

from . import ConfiguredNode, Link, Quorum, SerialLink, Settings
from .options import SHARED_KEY_NAMES

if TYPE_CHECKING:
    from quorate.model.cib import Cib


SETTINGS_SET_ID = "quorate-settings"
SETTINGS_PAIR_NAME = "quorate-settings"
_COMMON_FIELDS = (*SHARED_KEY_NAMES, "nodes", "links", "quorum", "arbiters")  # fields that `Settings` also has


class AgreedSettingsError(ValueError):
    """The text is not valid settings: it is corrupt, or comes from a newer release."""


class AgreedSettings(SharedSettings, frozen=True, omit_defaults=True):
    """The settings that are the same on all nodes.

    The field order is also the order in the stored text and in messages. The inherited fields come last, because only
    they are `kw_only`.
    """

    cluster: str
    nodes: tuple[ConfiguredNode, ...]  # sorted by id
    links: tuple[Link, ...]
    engine: str  # the membership layer: quorate's embedded one, or Corosync
    token_ms: int
    quorum: Quorum
    # third parties, such as a quorum device, that help to decide which partition may continue
    arbiters: tuple[Arbiter, ...] = ()
    watchdog_ms: int = 0  # 0: the nodes have no watchdog
    epoch: int = 0  # increases with each change; 0 if the settings come straight from quorate.toml
    cluster_id: str = msgspec.field(default="", name="identity")  # a random id that the cluster keeps for life
    # The previous settings, while a change is in progress. Quorum then needs a majority under both, and the longer of
    # each timeout applies.
    previous_settings: AgreedSettings | None = msgspec.field(default=None, name="former")
    # nodes that were added but have not joined yet, so nothing has ever run on them
    awaited_nodes: tuple[str, ...] = msgspec.field(default=(), name="awaited")

    @classmethod
    def from_settings(cls, settings: Settings) -> AgreedSettings:
        """Return the cluster-wide part of a node's settings."""
        watchdog_ms = settings.watchdog.timeout_ms if settings.watchdog.device else 0
        return cls(**{name: getattr(settings, name) for name in _COMMON_FIELDS}, watchdog_ms=watchdog_ms)

    @classmethod
    def parse(cls, text: str) -> AgreedSettings:
        """Read the settings from their stored text. Raises AgreedSettingsError."""
        try:
            return decode_json(text, cls)
        except msgspec.MsgspecError as error:
            raise AgreedSettingsError(str(error)) from None

    @property
    def text(self) -> str:
        """Return the settings as one line of JSON. Equal settings give the same text."""
        return msgspec.json.encode(self, order="deterministic").decode()

    def is_equivalent(self, other: AgreedSettings) -> bool:
        """Return whether the settings are equal, ignoring `epoch`, `cluster_id`, `previous_settings` and
        `awaited_nodes`.
        """
        return self.without_change_state == other.without_change_state

    @property
    def without_change_state(self) -> AgreedSettings:
        """Return the settings without `epoch`, `cluster_id`, `previous_settings` and `awaited_nodes`."""
        return msgspec.structs.replace(self, epoch=0, cluster_id="", previous_settings=None, awaited_nodes=())

    def with_links_of(self, file_settings: AgreedSettings) -> AgreedSettings:
        """Return these settings with the links from a node's file, if those links reach every node.

        After a cluster is moved to another network, the agreed addresses are stale, and only the edited files let the
        nodes find each other. Trusting the file is safe here, because links affect neither quorum nor fencing.
        """
        names = {node.name for node in self.nodes}
        networks = [link for link in file_settings.links if not isinstance(link, SerialLink)]
        reaches_all_nodes = bool(networks) and all(names <= set(link.addresses) for link in networks)
        return msgspec.structs.replace(self, links=file_settings.links) if reaches_all_nodes else self

    def with_longer_timeouts(self, former: AgreedSettings) -> AgreedSettings:
        """Return the settings that apply while some nodes may still use `former`.

        Each timeout is the longer of the two, and anything that either has disabled is disabled.
        """
        return msgspec.structs.replace(
            self,
            token_ms=max(self.token_ms, former.token_ms),
            watchdog_ms=longer_or_off(self.watchdog_ms, former.watchdog_ms),
            **{
                name: key.during_change(getattr(self, name), getattr(former, name)) for name, key in SHARED_KEYS.items()
            },
        )

    def name_of(self, node_id: int) -> str | None:
        return next((node.name for node in self.nodes if node.id == node_id), None)

    def endpoints_of(self, node_id: int) -> tuple[str, ...]:
        """Return the node's address or serial device on each of its links."""
        name = self.name_of(node_id)
        tables = (link.devices if isinstance(link, SerialLink) else link.addresses for link in self.links)
        return () if name is None else tuple(table[name] for table in tables if name in table)

    @property
    def node_names(self) -> tuple[str, ...]:
        return tuple(node.name for node in self.nodes)

    def renames_since(self, former: AgreedSettings) -> tuple[tuple[str, str], ...]:
        """Return (old name, new name) for each node that was renamed. Nodes are matched by id."""
        names = {node.id: node.name for node in self.nodes}
        return tuple((node.name, names[node.id]) for node in former.nodes if names.get(node.id, node.name) != node.name)

    def apply_to(self, node_settings: Settings) -> Settings:
        """Return a node's settings `node_settings`, with the agreed values in place of those from its file."""
        return msgspec.structs.replace(node_settings, **{name: getattr(self, name) for name in _COMMON_FIELDS})


def describe_differences(agreed: AgreedSettings, other_settings: AgreedSettings) -> tuple[Sentence, ...]:
    """Return a short message for each difference in `other_settings`, such as "node n3 is missing" or "token_ms is 2000
    instead of 1000".
    """
    messages: list[Sentence] = []
    for kind, ours, theirs in (
        ("node", {entry.name: entry for entry in agreed.nodes}, {entry.name: entry for entry in other_settings.nodes}),
        ("link", {entry.name: entry for entry in agreed.links}, {entry.name: entry for entry in other_settings.links}),
        (
            "arbiter",
            {entry.name: entry for entry in agreed.arbiters},
            {entry.name: entry for entry in other_settings.arbiters},
        ),
    ):
        messages += _row_differences(kind, ours, theirs)
    for name in (*SHARED_KEY_NAMES, "watchdog_ms"):
        messages += _value_difference(name, getattr(agreed, name), getattr(other_settings, name))
    for name in agreed.quorum.__struct_fields__:
        messages += _value_difference(name, getattr(agreed.quorum, name), getattr(other_settings.quorum, name))
    return tuple(messages)


def _row_differences(
    kind: str, ours: Mapping[str, msgspec.Struct], theirs: Mapping[str, msgspec.Struct]
) -> list[Sentence]:
    messages = [say("settings.missing", what=kind, name=name) for name in ours if name not in theirs]
    messages += [say("settings.added", what=kind, name=name) for name in theirs if name not in ours]
    for name, row in ours.items():
        if name in theirs and theirs[name] != row:
            their_row, our_row = msgspec.to_builtins(theirs[name]), msgspec.to_builtins(row)
            keys = tuple(sorted(key for key in {*their_row, *our_row} if their_row.get(key) != our_row.get(key)))
            messages.append(say("settings.other", what=kind, name=name, keys=keys))
    return messages


def _value_difference(name: str, ours: object, theirs: object) -> list[Sentence]:
    return (
        []
        if ours == theirs
        else [say("settings.value", name=name, value=_format_value(theirs), former=_format_value(ours))]
    )


def _format_value(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def agreed_settings(cib: Cib) -> AgreedSettings | None:
    """Return the agreed settings from the CIB, or None if nothing has been agreed yet. Raises AgreedSettingsError.

    The result is cached until the configuration changes.
    """
    cached = cib.derived_cache.get(SETTINGS_SET_ID)
    if cached is None or cached[0] != cib.configuration_changes:
        text = _stored_text(cib)
        previous_entry = cached[1] if cached is not None and isinstance(cached[1], _CacheEntry) else _CacheEntry("")
        entry = (
            previous_entry
            if previous_entry.text == text
            else _CacheEntry(text, AgreedSettings.parse(text) if text else None)
        )
        cached = cib.derived_cache[SETTINGS_SET_ID] = (cib.configuration_changes, entry)
    assert isinstance(cached[1], _CacheEntry)
    return cached[1].agreed


class _CacheEntry(msgspec.Struct, frozen=True):
    text: str
    agreed: AgreedSettings | None = None


def is_configured_node(cib: Cib, name: str) -> bool:
    """Return whether the agreed settings have a node with this name.

    The result is False for the name of a removed node, and for the old name of a renamed one.
    """
    agreed = agreed_settings(cib)
    return agreed is None or any(
        name in settings.node_names for settings in (agreed, agreed.previous_settings) if settings is not None
    )


def _stored_text(cib: Cib) -> str:
    """Return the JSON line from the CIB, or "" if there is none."""
    from quorate.model.cib.nvpairs import internal_property_value

    return internal_property_value(cib, SETTINGS_SET_ID, SETTINGS_PAIR_NAME)


# The format of `STATE_DIR/settings`, which holds the last agreed settings for use when the node starts. The first line
# has the format number and a checksum. The settings follow, as they are stored in the CIB. The CIB is authoritative.
# This copy lets the membership layer start with the right nodes and links, and identifies the cluster that the
# directory belongs to.

FILE_FORMAT_VERSION = 1
_HEADER_PATTERN = lazy_pattern(rb"quorate-settings (\d+)(?: sha256=([0-9a-f]{64}))?.*\n")


class NewerFormatError(Exception):
    """The file was written by a newer release."""


def pack_settings(agreed: AgreedSettings) -> bytes:
    text = agreed.text.encode() + b"\n"
    return f"quorate-settings {FILE_FORMAT_VERSION} sha256={hashlib.sha256(text).hexdigest()}\n".encode() + text


def unpack_settings(data: bytes) -> AgreedSettings | None:
    """Return the settings in the contents of the file, or None if it is corrupt. Raises NewerFormatError."""
    header = _HEADER_PATTERN.match(data)
    if header is None:
        return None
    if parse_digits(header[1].decode()) > FILE_FORMAT_VERSION:
        raise NewerFormatError
    text = data[header.end() :]
    if hashlib.sha256(text).hexdigest().encode() != header[2]:
        return None
    try:
        return AgreedSettings.parse(text.decode())
    except (AgreedSettingsError, UnicodeDecodeError):
        return None
