"""A driver for the `VolumeExport` state machine, with a fake kernel that executes each step at once and records it."""

from __future__ import annotations

import msgspec

from quorate.model.ids import SECOND
from quorate.storage.core import interface
from quorate.storage.core.interface import CloneNotification, DeviceMapperTable, KernelState
from quorate.storage.core.machine import VolumeExport


class Driven:
    """The driven state machine. `fails` maps the name of a step to its error. `steps` lists the steps attempted."""

    def __init__(self, facts: KernelState | None = None, me: str = "n1", peer: str = "n2") -> None:
        self.now = 0
        self.front = VolumeExport(me, (peer,), facts or KernelState(), self.now)
        self.steps: list[str] = []
        self.answers: dict[int, int] = {}
        self.reasons: dict[int, str] = {}
        self.reports: list[str] = []
        self.fails: dict[str, str] = {}
        self.client_lost = False
        self._number = 0

    def ask(
        self, action: str, owner: str = "", notice: CloneNotification | None = None, successor: str = ""
    ) -> int | None:
        """Send an agent request. Return its exit code, or None while it is pending."""
        self._number += 1
        self.tell(
            interface.AgentRequest(
                request_number=self._number, action=action, owner=owner, successor=successor, notice=notice
            )
        )
        return self.answers.get(self._number)

    def notify(self, kind: str, operation: str, node: str, successor: str = "") -> int | None:
        return self.ask(
            "notify",
            notice=CloneNotification(is_before=kind == "pre", operation=operation, nodes=(node,)),
            successor=successor,
        )

    def look(self, **seen: object) -> None:
        self.tell(interface.PollResult(**{"is_flowing": self.front.kernel_state.is_flowing, **seen}))  # type: ignore[arg-type]

    def wait(self, seconds: int) -> None:
        for _ in range(seconds):
            self.now += SECOND
            self.look()
            self.tell(interface.TimerFired(name="some"))

    def tell(self, event: interface.Event) -> None:
        for effect in self.front.handle(event, self.now):
            match effect:
                case interface.AgentAnswer():
                    self.answers[effect.request_number] = effect.code
                    self.reasons[effect.request_number] = effect.reason
                case interface.LogLine():
                    self.reports.append(effect.text)
                case interface.SetTimer():
                    pass
                case _:
                    self._take(effect)

    def _take(self, step: interface.ExportStep) -> None:
        name = type(step).__name__ + (f" {step.table.value}" if isinstance(step, interface.LoadTable) else "")
        self.steps.append(name)
        facts = self.front.kernel_state
        if self.client_lost and isinstance(step, interface.LoadTable) and step.only_if_no_client_lost:
            self.client_lost = False
            self.tell(interface.StepFinished(kernel_state=facts, client_lost=True))
        elif name in self.fails:
            self.tell(interface.StepFinished(kernel_state=facts, error=self.fails[name]))
        else:
            self.tell(interface.StepFinished(kernel_state=_after(step, facts)))


def _after(step: interface.ExportStep, facts: KernelState) -> KernelState:
    changes: dict[str, object] = {}
    match step:
        case interface.CreateExport():
            changes = {"exists": True}
        case interface.RemoveExport():
            return KernelState()
        case interface.LoadTable(table=table):
            changes = {
                "table": table,
                "is_flowing": True,
                "is_sized": facts.is_sized or table in (DeviceMapperTable.LOCAL, DeviceMapperTable.REMOTE),
            }
        case interface.OpenSessions():
            changes = {"is_open": True}
        case interface.CloseSessions():
            changes = {"is_open": False}
        case interface.LendVolume():
            changes = {"is_lending": True}
        case interface.StopLending():
            changes = {"is_lending": False}
        case interface.LogInToLender(owner=owner):
            changes = {"session_node": owner, "session_works": True}
        case interface.LogOutOfLender():
            changes = {"session_node": "", "session_works": False}
        case interface.PreferPath(node=node):
            changes = {"preferred_node": node}
        case interface.SetWriteBack(is_enabled=on):
            changes = {"write_back": on}
    return msgspec.structs.replace(facts, **changes)


REAL = KernelState(
    exists=True, table=DeviceMapperTable.LOCAL, is_open=True, is_lending=True, preferred_node="n1", is_sized=True
)
REMOTE = KernelState(
    exists=True,
    table=DeviceMapperTable.REMOTE,
    is_open=True,
    session_node="n2",
    session_works=True,
    preferred_node="n2",
    is_sized=True,
)
