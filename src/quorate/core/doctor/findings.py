"""What the doctor says: findings with their remedies, and the points of the verdict."""

from __future__ import annotations

import enum
from collections.abc import Collection
from typing import Literal

import msgspec

from quorate.model.sentences import Field, Said, Sentence, say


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


_CONDITIONS = ("cluster.if-over", "cluster.if-unwanted", "cluster.on-other-site")
Level = Literal["ok", "notice", "warning", "error"]


class Rank(enum.IntEnum):
    DOWN = 1
    NEXT = 2  # the next loss is an outage
    REST = 3


class Point(msgspec.Struct, frozen=True, kw_only=True):
    """One thing to say. `why`: of the first of `services`. `since`: wall seconds, None where it is not known. `commands`: they help, or say
    more. `step`: what to do, where a command by itself could do harm."""

    level: Level
    said: Sentence
    rank: Rank = Rank.DOWN
    services: tuple[str, ...] = ()
    why: Said = ""
    since: int | None = None
    commands: tuple[str, ...] = ()
    step: Said = ""

    @property
    def line(self) -> str:
        """The first command; all of them where they take back together what somebody has set."""
        return "; ".join(self.commands) if self.has_condition else next(iter(self.commands), "")

    @property
    def has_condition(self) -> bool:
        """`step` says when or where `commands` are right, and ends with a colon."""
        return isinstance(self.step, Sentence) and self.step.code in _CONDITIONS

    @property
    def code(self) -> str:
        """The code of the sentence, without the part of the program: "down", "next-failed"."""
        return self.said.code.partition(".")[2]


def remark(level: Level, name: str, /, **fields: Field) -> Point:
    """A sentence of `quorate.model.words.english.cluster`."""
    return Point(level=level, said=say(f"cluster.{name}", **fields))


def in_full(point: Point, now: int) -> Sentence:
    """A point as a sentence with its reason, how long ago it began, and what to do."""
    found = _since_when(
        say("cluster.because", problem=point.said, why=point.why) if point.why else point.said, point, now
    )
    return say("cluster.because", problem=found, why=point.step) if point.step else found


def _since_when(found: Sentence, point: Point, now: int) -> Sentence:
    minutes = (now - point.since) // 60 if point.since else 0
    if minutes >= 2 * 24 * 60:
        return say("cluster.since-days", problem=found, days=minutes // (24 * 60))
    if minutes >= 2 * 60:
        return say("cluster.since-hours", problem=found, hours=minutes // 60)
    return say("cluster.since-minutes", problem=found, minutes=minutes) if minutes > 0 else found


def as_line(point: Point, now: int) -> Sentence:
    """A point in full, with its first command."""
    said = in_full(point, now)
    if not point.commands:
        return said
    return say("cluster.then-do" if point.has_condition else "cluster.see", said=said, command=point.line)
