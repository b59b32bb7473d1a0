"""Replay a manager from a checkpoint taken during a wait, and list its decisions so that releases can be compared.

`decisions-f90bde2e.xz` has the decisions of 0.1.0. This file wrote them, as it was in 49638f113.
"""

from __future__ import annotations

import lzma
from pathlib import Path

import msgspec

from quorate.core import effects as fx
from quorate.core.recording import moments, restoring
from quorate.core.recording.old_members import HelloMigration
from quorate.model.engine import group

# Maps the name of a wait to a checkpoint taken during it and the next 100 to 120 events. They come from the simulator
# of the release in the file name.
IN_WAITS = msgspec.msgpack.decode(
    lzma.decompress(Path(__file__).with_name("waits-4089d070.xz").read_bytes()), type=dict[str, tuple[bytes, bytes]]
)


# The stored decisions name engine requests as earlier releases did.
FORMER_REQUEST_NAMES = {
    "JoinRequest": "Join",
    "LeaveRequest": "Leave",
    "ReconfigureRequest": "Reconfigure",
    "EngineStatusRequest": "StatusAsked",
}


def format_decision(effect: fx.Effect) -> str:
    """Return the decision in an effect, without its execution details. Return "" for timers and disk writes."""
    match effect:
        case fx.Report():
            return f"report {effect.severity} {effect.code}"
        case fx.RunAgent():
            return f"agent {effect.resource} {effect.operation}"
        case fx.RunFenceAgent():
            return f"fence-agent {effect.device} {effect.action} {effect.parameters.get('port', '')}"
        case fx.StopNode():
            return f"stop-node {effect.mode}"
        case fx.AskArbiter():
            return f"arbiter {effect.question.arbiter} {effect.question.operation.value}"
        case fx.ToEngine(request=request) if isinstance(request, group.SubmitRequest):
            return f"submit {msgspec.msgpack.decode(request.payload)[1]['type']}"
        case fx.ToEngine():
            name = type(effect.request).__name__
            return f"engine {FORMER_REQUEST_NAMES.get(name, name)}"
        case fx.RunScheduler() | fx.KillAgent() | fx.RunAlert() | fx.SwitchEngine():
            return type(effect).__name__
        case fx.AnswerClient():
            return "Answer"
    return ""


def play(wait: str) -> list[list[str]]:
    """Return the decisions for each event after the checkpoint."""
    checkpoint, events = IN_WAITS[wait]
    manager = restoring.restore_manager(checkpoint)
    hellos = HelloMigration(manager, recorded_floor=0)
    handled = (
        manager.handle(hellos.migrate(moments.unpack_event(recorded)), recorded.at)
        for recorded in moments.decode_events(events)
    )
    return [[decision for decision in map(format_decision, effects) if decision] for effects in handled]
