"""Escalation of questions to operators, who are asked whether a postponed failover should go ahead.

A question goes to the first recipient of each alert that has `quorate-ask`. If there is no answer within that
recipient's `quorate-escalate-after`, it goes to the next recipient, and after the last one to the first again, until
the question is closed. This module does not decide what an answer does (it becomes an entry of the replicated log) or
whether it is authentic (the driver checks that).

A "lane" is the queue of one recipient of one alert, identified by (alert id, recipient id).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec

from quorate.core import effects as fx
from quorate.model import alerts as model
from quorate.model.ids import MILLISECOND, SECOND

TIMER = "alerts-ask"
QUESTIONS_MAX = 100

Tell = Callable[[model.TakeoverQuestion, tuple[str, str], int], None]  # question, lane, number asked before


class AskedQuestion(msgspec.Struct):
    """An open question, and how far it has been escalated through the recipients of one alert."""

    question: model.TakeoverQuestion
    alert: str
    number: int  # recipients asked so far, minus one; keeps counting across rounds
    wall: int  # wall-clock second at which the last recipient was asked
    next_at: int  # when the next recipient is asked, in ns


class Questions:
    """The open questions. `send` puts a question into a lane, and `store` writes a record to disk."""

    def __init__(self, tell: Tell, keep: Callable[[model.Record], None]) -> None:
        self._tell = tell
        self._keep = keep
        self._open: dict[tuple[str, str], AskedQuestion] = {}  # by (question id, alert id)

    def records(self) -> tuple[model.QuestionPut, ...]:
        return tuple(
            model.QuestionPut(question=each.question, alert=each.alert, number=each.number, wall=each.wall)
            for each in self._open.values()
        )

    def recall(self, record: model.QuestionPut) -> None:
        """Restore the state of a question from a record on the disk."""
        key = (record.question.id, record.alert)
        if record.number < 0:
            self._open.pop(key, None)
        else:
            self._open[key] = AskedQuestion(record.question, record.alert, record.number, record.wall, 0)

    def resume(self, alerts: Sequence[model.Alert], now: int, wall: int) -> list[fx.Effect]:
        """Continue after a restart with the remaining time of each wait."""
        for each in self._open.values():
            recipients = _persons(alerts, each.alert)
            if recipients:
                wait_ms = recipients[each.number % len(recipients)].escalate_ms
                left = max(0, wait_ms * MILLISECOND - max(0, wall - each.wall) * SECOND)
                each.next_at = now + left
        return self._timer()

    def ask(
        self, question: model.TakeoverQuestion, alerts: Sequence[model.Alert], now: int, wall: int
    ) -> list[fx.Effect]:
        """Send the question to the first recipient of each alert that has `quorate-ask`."""
        for alert in alerts:
            key = (question.id, alert.id)
            if key in self._open or len(self._open) >= QUESTIONS_MAX or not _persons(alerts, alert.id):
                continue
            self._open[key] = AskedQuestion(question, alert.id, -1, wall, now)
            self._next(self._open[key], alerts, now, wall)
        return self._timer()

    def timer(self, alerts: Sequence[model.Alert], now: int, wall: int) -> list[fx.Effect]:
        for each in list(self._open.values()):
            if each.next_at <= now:
                self._next(each, alerts, now, wall)
        return self._timer()

    def end(self, question_id: str, alerts: Sequence[model.Alert]) -> list[tuple[str, str]]:
        """Close a question, and return the lanes of the recipients who were asked."""
        lanes: list[tuple[str, str]] = []
        for key, each in list(self._open.items()):
            if key[0] == question_id:
                del self._open[key]
                self._keep(model.QuestionPut(question=each.question, alert=each.alert, number=-1, wall=each.wall))
                lanes += [(each.alert, person.id) for person in _persons(alerts, each.alert)[: each.number + 1]]
        return lanes

    def open_ids(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(question for question, _ in self._open))

    def targets(self) -> tuple[tuple[str, str], ...]:
        """Return (question id, target node) for each open question."""
        return tuple(dict.fromkeys((key[0], each.question.target) for key, each in self._open.items()))

    def _next(self, each: AskedQuestion, alerts: Sequence[model.Alert], now: int, wall: int) -> None:
        persons = _persons(alerts, each.alert)
        if not persons:
            each.next_at = now + 60 * SECOND  # no recipient is on duty at this hour, so check again later
            return
        each.number += 1
        person = persons[each.number % len(persons)]
        each.wall, each.next_at = wall, now + person.escalate_ms * MILLISECOND
        self._keep(model.QuestionPut(question=each.question, alert=each.alert, number=each.number, wall=wall))
        self._tell(each.question, (each.alert, person.id), each.number)

    def _timer(self) -> list[fx.Effect]:
        if not self._open:
            return []
        return [fx.SetTimer(name=TIMER, at=min(each.next_at for each in self._open.values()))]


def _persons(alerts: Sequence[model.Alert], alert_id: str) -> tuple[model.Recipient, ...]:
    """Return the recipients who can be asked through this alert now."""
    found = next((each for each in alerts if each.id == alert_id), None)
    if found is None or not found.asks or not found.wants("takeover"):
        return ()
    return tuple(each for each in found.recipients if each.value)
