"""A rig for one whole manager."""

from __future__ import annotations

from typing import Any

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.model.engine import group
from quorate.model.entries import Position
from quorate.model.ids import SECOND, ViewId
from quorate.model.messages import protocol
from tests.rig import Rig


class ManagerRig(Rig):
    """The manager of n1 in a cluster of `names`, with an ideal engine and disk. It is the only member of its views."""

    def __init__(self, *names: str, **options: Any) -> None:
        super().__init__()
        nodes = tuple((name, i + 1, 1) for i, name in enumerate(names or ("n1",)))
        self.manager = Manager(ManagerConfiguration(cluster="c", node="n1", nodes=nodes, **options))
        self.answers: list[protocol.Answer] = []
        self.counter = 0
        self.view: group.View | None = None
        stored = ev.StoredState(promised_epoch=0, position=Position(0, 0), cib=None)
        self.give(ev.ManagerStarted(boot_id="b", incarnation=7, stored=stored, wall_time=1_700_000_000))

    def handle(self, event: ev.Event) -> list[fx.Effect]:
        return self.manager.handle(event, self.now)

    def carry_out(self, effect: fx.Effect) -> None:
        match effect:
            case fx.ToEngine(request=group.SubmitRequest() as submit):
                assert self.view is not None
                delivered = group.MessageDelivered(
                    view=self.view.id, sender=1, payload=submit.payload, token=submit.token
                )
                self.give(ev.FromEngine(event=delivered))
            case fx.SaveState(key=key) | fx.SavePromisedEpoch(key=key) | fx.AppendJournal(key=key):
                self.give(ev.SaveFinished(key=key))
            case fx.AnswerClient():
                self.answers.append(effect.answer)

    def form(self, *others: int) -> None:
        self.counter += 1
        ids = (1, *others)
        self.view = group.View(id=ViewId(self.counter, 1), nodes=ids, members=(1,), transitional=(1,))
        self.give(ev.FromEngine(event=group.ViewChanged(view=self.view)))

    def ask(self, request: protocol.Request, user: str = "root") -> Any:
        self.answers = []
        self.give(ev.Asked(client=1, uid=0 if user == "root" else 1000, user=user, request=request))
        return self.answers[-1] if self.answers else None

    def pass_deadlines(self, seconds: int) -> None:
        """Advance the clock and fire only the timer for request deadlines."""
        self.now += seconds * SECOND
        self.fire("request-deadline")
