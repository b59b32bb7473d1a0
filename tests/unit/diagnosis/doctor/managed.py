"""Get a real manager's status reply for a constructed CIB. The cluster has an ideal engine and ideal disks."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import FenceState
from quorate.model import entries
from quorate.model.arbiters import Arbiter, Verdict
from quorate.model.cib import Cib
from quorate.model.messages import protocol
from tests.unit.core.manager.arbitration_inputs_helpers import WithArbiters

_GONE = ("down", "left")


def said(
    cib: Cib,
    presences: Sequence[str],
    *,
    fences: Sequence[protocol.FenceRecord] = (),
    arbiter: Arbiter | None = None,
    silent: bool = False,
) -> protocol.StatusReply:
    """Return the status reply of n1.

    `presences` are those of n1, n2, ... `fences` are fencing operations that began after the last node loss. `arbiter`
    adds an arbiter, which does not respond if `silent` is set.
    """
    states = dict(enumerate(presences, 1))
    nodes = WithArbiters(
        *([] if arbiter is None else [arbiter]), count=len(states), two_node=len(states) == 2 and arbiter is None
    )
    if silent and arbiter is not None:
        nodes.words = {(name, arbiter.name): Verdict.SILENT for name in nodes.managers}
    nodes.views(tuple(states))
    _load(nodes, cib)
    for manager in nodes.managers.values():
        for i, presence in states.items():
            if presence in _GONE:
                manager.state.record(f"n{i}").presence = Presence(presence)
    offline = [(i,) for i, presence in states.items() if presence != "online"]
    if offline:
        nodes.views(tuple(i for i in states if (i,) not in offline), *offline)
    nodes.later(1000)
    _load(nodes, cib)
    for manager in nodes.managers.values():
        manager.state.fences |= {each.id: _fence(each) for each in fences}
    nodes.give("n1", ev.TimerFired(name="request-deadline"))
    reply = nodes.ask("n1", protocol.StatusQuery(serial=1, cib=True))
    assert isinstance(reply, protocol.StatusReply)
    return reply


def _load(nodes: WithArbiters, cib: Cib) -> None:
    """Give each manager its own copy of the CIB."""
    for manager in nodes.managers.values():
        manager.state.cib = Cib.parse(cib.serialize())


def _fence(record: protocol.FenceRecord) -> FenceState:
    about: dict[str, Any] = {name: getattr(record, name) for name in ("id", "target", "action", "executor", "boot_id")}
    request = entries.FenceRequest(
        **about,
        origin=record.origin,
        client=record.client,
        devices=(record.device,),
        timeout_ms=60_000,
        delay_ms=0,
        cause=record.cause,
        at=record.began_at,
    )
    if record.state == "pending":
        return FenceState(request=request)
    is_off = record.state == "success"
    result = entries.FenceResult(
        **about, device=record.device, confirmed=is_off, reason=record.reason, at=record.ended_at
    )
    return FenceState(request=request, result=result)
