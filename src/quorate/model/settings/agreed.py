"""What all nodes of a cluster hold alike: the settings that are replicated state (docs/decisions/0162).

`Agreed` stands in the CIB as one line of JSON, in a property set of its own. quorate.toml is written from it, and gives the first
one. What is a machine's own (its name, paths, devices of the watchdog, users) is in `Settings` alone.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import TYPE_CHECKING

import msgspec

from quorate.model.arbiters import Arbiter
from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Sentence, say
from quorate.model.shared_settings import SHARED_KEYS, SharedSettings, longer_or_off
from quorate.model.untrusted import decode_json

from . import ConfiguredNode, Link, Quorum, SerialLink, Settings
from .options import SHARED

if TYPE_CHECKING:
    from quorate.model.cib import Cib


SET = "quorate-settings"
NAME = "quorate-settings"
_AS_IN_A_FILE = (*SHARED, "nodes", "links", "quorum", "arbiters")  # fields that `Settings` has, too


class AgreedError(ValueError):
    """Text that is no settings: damaged, or from a newer release."""


class Agreed(SharedSettings, frozen=True, omit_defaults=True):
    """The settings that all nodes hold alike. `epoch` grows with each change; 0: of a file, never agreed. `identity`: of the cluster,
    random, for life. `former`: of a change that is not over; both must give a majority, and of each time the longer counts. `awaited`:
    nodes that were added and have not been here yet: nothing has ever run on them.

    The order of the fields is that of the stored text and of messages. The inherited ones come last, because only they are `kw_only`."""

    cluster: str
    nodes: tuple[ConfiguredNode, ...]  # sorted by id
    links: tuple[Link, ...]
    engine: str
    token_ms: int
    quorum: Quorum
    arbiters: tuple[Arbiter, ...] = ()
    watchdog_ms: int = 0  # 0: the nodes have none
    epoch: int = 0
    identity: str = ""
    former: Agreed | None = None
    awaited: tuple[str, ...] = ()

    @classmethod
    def of(cls, chosen: Settings) -> Agreed:
        """What a file says of it."""
        watchdog_ms = chosen.watchdog.timeout_ms if chosen.watchdog.device else 0
        return cls(**{name: getattr(chosen, name) for name in _AS_IN_A_FILE}, watchdog_ms=watchdog_ms)

    @classmethod
    def parse(cls, text: str) -> Agreed:
        """Read the settings from their stored text. Raises AgreedError."""
        try:
            return decode_json(text, cls)
        except msgspec.MsgspecError as error:
            raise AgreedError(str(error)) from None

    @property
    def text(self) -> str:
        """One line, the same for equal values."""
        return msgspec.json.encode(self, order="deterministic").decode()

    def says_the_same(self, other: Agreed) -> bool:
        """Whether both are the same settings, whatever the epochs, the identity, a change that is under way, and who has been here."""
        return self.bare == other.bare

    @property
    def bare(self) -> Agreed:
        return msgspec.structs.replace(self, epoch=0, identity="", former=None, awaited=())

    def with_links_of(self, file: Agreed) -> Agreed:
        """These settings with the links of a node's file, if they reach every node: links give no right, and a cluster that was carried to
        another network must find itself."""
        names = {node.name for node in self.nodes}
        networks = [link for link in file.links if not isinstance(link, SerialLink)]
        reaches = bool(networks) and all(names <= set(link.addresses) for link in networks)
        return msgspec.structs.replace(self, links=file.links) if reaches else self

    def with_times_of(self, former: Agreed) -> Agreed:
        """What counts while some nodes may still work by `former`: of each time the longer, and off what either has switched off."""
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

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(node.name for node in self.nodes)

    def names_since(self, former: Agreed) -> tuple[tuple[str, str], ...]:
        """(former name, name) of each node that is called otherwise; its id is the same."""
        names = {node.id: node.name for node in self.nodes}
        return tuple((node.name, names[node.id]) for node in former.nodes if names.get(node.id, node.name) != node.name)

    def over(self, local: Settings) -> Settings:
        """The settings of the node whose file `local` is, with what was agreed in place of the file's."""
        return msgspec.structs.replace(local, **{name: getattr(self, name) for name in _AS_IN_A_FILE})


def differences(agreed: Agreed, other: Agreed) -> tuple[Sentence, ...]:
    """What `other` says otherwise, a few words for each: "node n3 is missing", "token_ms is 2000 instead of 1000"."""
    found: list[Sentence] = []
    for what, ours, theirs in (
        ("node", {each.name: each for each in agreed.nodes}, {each.name: each for each in other.nodes}),
        ("link", {each.name: each for each in agreed.links}, {each.name: each for each in other.links}),
        ("arbiter", {each.name: each for each in agreed.arbiters}, {each.name: each for each in other.arbiters}),
    ):
        found += _rows(what, ours, theirs)
    for name in (*SHARED, "watchdog_ms"):
        found += _value(name, getattr(agreed, name), getattr(other, name))
    for name in agreed.quorum.__struct_fields__:
        found += _value(name, getattr(agreed.quorum, name), getattr(other.quorum, name))
    return tuple(found)


def _rows(what: str, ours: Mapping[str, msgspec.Struct], theirs: Mapping[str, msgspec.Struct]) -> list[Sentence]:
    found = [say("settings.missing", what=what, name=name) for name in ours if name not in theirs]
    found += [say("settings.added", what=what, name=name) for name in theirs if name not in ours]
    for name, row in ours.items():
        if name in theirs and theirs[name] != row:
            now, then = msgspec.to_builtins(theirs[name]), msgspec.to_builtins(row)
            keys = tuple(sorted(key for key in {*now, *then} if now.get(key) != then.get(key)))
            found.append(say("settings.other", what=what, name=name, keys=keys))
    return found


def _value(name: str, ours: object, theirs: object) -> list[Sentence]:
    return [] if ours == theirs else [say("settings.value", name=name, value=_plain(theirs), former=_plain(ours))]


def _plain(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def agreed_in(cib: Cib) -> Agreed | None:
    """The agreed settings, as they stand in their own set of the CIB; None if nothing was agreed yet. Raises AgreedError. Read once for
    each state of the configuration."""
    known = cib.derived.get(SET)
    if known is None or known[0] != cib.configuration_changes:
        text = _text_in(cib)
        former = known[1] if known is not None and isinstance(known[1], _Read) else _Read("")
        read = former if former.text == text else _Read(text, Agreed.parse(text) if text else None)
        known = cib.derived[SET] = (cib.configuration_changes, read)
    assert isinstance(known[1], _Read)
    return known[1].agreed


class _Read(msgspec.Struct, frozen=True):
    text: str
    agreed: Agreed | None = None


def has_place(cib: Cib, name: str) -> bool:
    """Whether the agreed settings have a node of this name. False for a member that was removed, or was given another name and does not
    know it yet."""
    agreed = agreed_in(cib)
    return agreed is None or any(name in each.names for each in (agreed, agreed.former) if each is not None)


def _text_in(cib: Cib) -> str:
    """The line itself; empty: there is none."""
    from quorate.model.cib.nvpairs import own_set_value

    return own_set_value(cib, SET, NAME)


# The form of `STATE_DIR/settings`: what the cluster agreed on last, for the start of a node.
# One line with the number of the format and a checksum, then the settings as they stand in the CIB. The CIB is the truth; this copy lets
# the engine begin by the right nodes and links, and tells to which cluster the directory belongs.

FORMAT = 1
_HEAD = lazy_pattern(rb"quorate-settings (\d+)(?: sha256=([0-9a-f]{64}))?.*\n")


class NewerFormat(Exception):
    """Written by a newer release."""


def packed(agreed: Agreed) -> bytes:
    text = agreed.text.encode() + b"\n"
    return f"quorate-settings {FORMAT} sha256={hashlib.sha256(text).hexdigest()}\n".encode() + text


def unpacked(data: bytes) -> Agreed | None:
    """The settings in a file's bytes; None for a file that is damaged. Raises NewerFormat."""
    head = _HEAD.match(data)
    if head is None:
        return None
    if int(head[1]) > FORMAT:
        raise NewerFormat
    text = data[head.end() :]
    if hashlib.sha256(text).hexdigest().encode() != head[2]:
        return None
    try:
        return Agreed.parse(text.decode())
    except (AgreedError, UnicodeDecodeError):
        return None
