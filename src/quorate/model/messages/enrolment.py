"""How a new node gets its files from one that has them: the messages, the code, and what differs in the new node's file.

The two shake hands with the code (`quorate.base.handshake`); then everything is sealed:

    new node                      node that invites
    Proof            ->                                 whoever can seal this knows the code of a node, and comes from its address
                     <-           Configuration         the file as it is there, whose code it is, which keys
    Choice           ->                                 which node it is: nothing on its disk is against it
                     <-           Key or Refusal        each node gets it once
    Written          ->                                 both files are on the disk

Decided here: spelling and reading of the code, and the new node's text. Nothing is read before it is known to be authentic.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final, Union

import msgspec

from quorate.model.decoding import decoded
from quorate.model.files.mistakes import lines_of
from quorate.model.sentences import say
from quorate.model.settings import FILE_BYTES_MAX, SerialLink, Settings
from quorate.model.words import SaidError

PORT: Final = 5405  # TCP; the links' usual number, which is UDP
ANSWER_BYTES_MAX: Final = FILE_BYTES_MAX + 16_384  # the file, names of nodes, packing
REQUEST_BYTES_MAX: Final = 1024

ALPHABET: Final = "abcdefghjkmnpqrstuvwxyz23456789"  # without i, l, o, 0 and 1, which are taken for each other
CODE_LETTERS: Final = 28  # 138 bits
_GROUP = 4


class Proof(msgspec.Struct, frozen=True, kw_only=True, tag="proof"):
    """A message that says nothing but that the sender knows the code."""


class Configuration(msgspec.Struct, frozen=True, kw_only=True, tag="configuration"):
    """The settings that an invited node gets. `text`: quorate.toml as it is on the inviting node. `keys`: fingerprints, to compare with a
    key that is there. `wall_ms`: the inviting node's clock; 0: a version that does not tell."""

    text: str
    invited: tuple[str, ...]
    keys: tuple[str, ...]
    wall_ms: int = 0


class Choice(msgspec.Struct, frozen=True, kw_only=True, tag="choice"):
    node: str


class Key(msgspec.Struct, frozen=True, kw_only=True, tag="key"):
    """The cluster's key for an invited node. `text`: the key file."""

    text: str

    def __repr__(self) -> str:
        return "Key(...)"


class Refusal(msgspec.Struct, frozen=True, kw_only=True, tag="refusal"):
    """The inviting node refuses, and says why. `addresses`: those from which the node may come; it did not."""

    why: str
    addresses: tuple[str, ...] = ()


class Written(msgspec.Struct, frozen=True, kw_only=True, tag="written"):
    """The new node has its files."""


Message = Union[Proof, Configuration, Choice, Key, Refusal, Written]
_messages: msgspec.msgpack.Decoder[Message] = msgspec.msgpack.Decoder(Message)


def encode(message: Message) -> bytes:
    return msgspec.msgpack.encode(message)


def decode(data: bytes) -> Message:
    """Decode a message of an invitation. Raises msgspec.MsgspecError."""
    return decoded(_messages, data)


def new_code(choose: Callable[[str], str]) -> str:
    """`choose` takes one letter of a text by chance (`secrets.choice`)."""
    letters = "".join(choose(ALPHABET) for _ in range(CODE_LETTERS))
    return "-".join(letters[at : at + _GROUP] for at in range(0, CODE_LETTERS, _GROUP))


def read_code(typed: str) -> bytes:
    """The same for every way to type it. Raises SaidError for what cannot be a code."""
    letters = re.sub(r"[\s-]", "", typed).lower()
    if wrong := sorted({letter for letter in letters if letter not in ALPHABET}):
        raise SaidError(say("enrolment.no-letter", letters=tuple(wrong)))
    if len(letters) != CODE_LETTERS:
        raise SaidError(say("enrolment.code-length", count=len(letters), wanted=CODE_LETTERS))
    return letters.encode()


def text_for(text: str, changes: Mapping[str, str]) -> str:
    """`text` with other values for `node` and places at the top of the file; what has no line yet gets one below `node`.
    Raises SaidError where `node` has no line of its own."""
    lines = text.splitlines()
    places = lines_of(text)
    if ("node",) not in places:
        raise SaidError(say("enrolment.no-line-of-node"))
    added = []
    for key, value in changes.items():
        written = '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'
        if (key,) not in places:
            added.append(f"{key} = {written}")
            continue
        at = places[(key,)] - 1
        found = re.fullmatch(r"""([^=]*=\s*)("[^"]*"|'[^']*')(\s*(?:#.*)?)""", lines[at])
        if found is None:
            raise SaidError(say("enrolment.other-form", line=at + 1, key=key))
        lines[at] = found[1] + written + found[3]
    lines[places[("node",)] : places[("node",)]] = added
    return "\n".join(lines) + "\n"


def nodes_here(settings: Settings, names: tuple[str, ...], is_local: Callable[[str], bool]) -> list[str]:
    """The nodes among `names` that have an address of this machine."""
    links = [link for link in settings.links if not isinstance(link, SerialLink)]
    return [name for name in names if any(name in link.addresses and is_local(link.addresses[name]) for link in links)]
