"""How the cluster stands, as the core has it (`quorate.core.doctor.standing`), in the console's texts."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from quorate.core.doctor import Point, in_full, verdict
from quorate.model.cib import Cib
from quorate.model.sentences import Said, Sentence
from quorate.model.words import in_words

from ..values import Level, Text
from .look import Look
from .texts import masked, of_manager

_BY_MANAGER = ("no-quorum", "stands-still", "warned")  # why: its own sentences say that, which are shown too
_OWN = "cluster."  # steps: others come from the manager, whose sentences are shown too
_ANSWER = "quorate takeover"  # where a person must decide, one of the two answers alone helps nobody
_THE_SAME = {
    "manager.thin-quorum": "cluster.next-quorum", "manager.being-fenced": "cluster.down-fencing",
    "manager.quorum-ignored": "cluster.quorum-ignored",
}  # fmt: skip


def points(look: Look) -> list[Text]:
    """The most important first: its text is whole, with the reason and what to do, which also follow as texts of their own."""
    first, *others = verdict(Cib(look.status.cib), look.now, look.reply)
    whole = masked(in_words(in_full(replace(first, since=None), look.now)))  # its age would be another text each minute
    texts = [replace(_with_command(first), text=whole)]
    if first.why and first.code not in _BY_MANAGER:
        texts.append(_text(first.why, first.level))
    if isinstance(first.step, Sentence) and first.step.code.startswith(_OWN) and not first.has_condition:
        texts.append(_text(first.step, first.level))
    texts += _condition(first)
    for point in others:
        texts += [_with_command(point), *_condition(point)]
    return texts


def _with_command(point: Point) -> Text:
    return replace(_text(point.said, point.level), command="" if point.line.startswith(_ANSWER) else point.line)


def _condition(point: Point) -> list[Text]:
    """The text that says when or where a command is right, if it has such a condition. It stands before the command."""
    return [replace(_text(point.step, point.level), command=point.line)] if point.has_condition else []


def is_told(said: Sentence | None, points: Sequence[Text]) -> bool:
    """Whether one of them says the same as this sentence of the manager."""
    if said is None:
        return False
    first = [point.said.fields.get("first") for point in points if isinstance(point.said, Sentence) and point.code == "cluster.warned"]
    same = _THE_SAME.get(said.code)
    return any(point.code == same for point in points) or any(isinstance(each, Sentence) and each.code == said.code for each in first)


def _text(said: Said, level: Level) -> Text:
    return of_manager(in_words(said), said if isinstance(said, Sentence) else None, level)
