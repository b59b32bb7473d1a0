"""A finding: what is wrong, where, and what to do about it."""

from __future__ import annotations

import enum
from collections.abc import Collection

import msgspec

from quorate.model.sentences import Said, Sentence, say


class Severity(enum.IntEnum):
    """The worse, the higher."""

    ADVICE = 1  # it works; it could be better
    WARNING = 2  # one fault more, and there is an outage that need not be
    UNSAFE = 3  # data can be damaged, or what a lost node served stays down
    BROKEN = 4  # this node cannot run


class Finding(msgspec.Struct, frozen=True, kw_only=True):
    """`code` names the rule, for `accepted` in quorate.toml. `where`: a file, a node, an object of the configuration. `what` and
    `remedy`: their words are in `quorate.model.words`. `lines`: the commands to run, or the lines to write, as they are.
    `is_down`: something does not serve at present. `passes`: it will be over soon, without anybody. `is_meant`: it is as it should be, and
    told so that nobody wonders."""

    code: str
    severity: Severity
    what: Said
    where: Said
    remedy: Said
    lines: tuple[str, ...] = ()
    is_down: bool = False
    passes: bool = False
    is_meant: bool = False


CONFIGURATION = say("doctor.configuration")  # a place
NAMED_MAX = 6  # for whom commands are shown


def in_configuration(id: str) -> Sentence:
    return say("flaws.at", place=CONFIGURATION, problem=id)


def as_told(said: Said) -> Sentence:
    """What another part of the program says, as a sentence of its own."""
    return say("doctor.as-told", text=said)


def begun(text: str, names: Collection[str] = ()) -> str:
    """The text with a capital first letter, unless it begins with the name of something: a key, a device, one of these nodes."""
    word = text.split(" ", 1)[0]
    return text[:1].upper() + text[1:] if word.isalpha() and word not in names else text


def parted(text: str, names: Collection[str] = (), marks: str = ";:") -> tuple[str, str]:
    """What and remedy of a sentence that says the remedy last, after one of the marks; remedy "" if there is none."""
    at = max(text.rfind(f"{mark} ") for mark in marks)
    return (begun(text[:at], names), begun(text[at + 2 :], names)) if at > 0 else (begun(text, names), "")
