"""Replay a manager from a checkpoint taken during a wait, and list its decisions so that releases can be compared.

Run as a script with an earlier release first on the path, it writes that release's decisions:

    PYTHONPATH=RELEASE/src python -P tests/unit/core/recording/decisions.py tests/unit/core/recording/decisions-RELEASE.xz
"""

from __future__ import annotations

import lzma
import sys
from pathlib import Path
from types import ModuleType
from typing import Any

import msgspec

from quorate.core import effects as fx
from quorate.core.recording import moments, restoring
from quorate.model.engine import group

# Maps the name of a wait to a checkpoint taken during it and the next 100 to 120 events. They come from the simulator
# of the release in the file name.
IN_WAITS = msgspec.msgpack.decode(
    lzma.decompress(Path(__file__).with_name("waits-4089d070.xz").read_bytes()), type=dict[str, tuple[bytes, bytes]]
)


def _find_renamed(module: ModuleType, name: str, former_name: str) -> Any:
    """Return an attribute of a module by its present name, or by the one it has in earlier releases."""
    return getattr(module, name if hasattr(module, name) else former_name)


AnswerClient = _find_renamed(fx, "AnswerClient", "Answer")
SubmitRequest = _find_renamed(group, "SubmitRequest", "Submit")
restore_manager = _find_renamed(restoring, "restore_manager", "restore")
decode_events = _find_renamed(moments, "decode_events", "decode")
unpack_event = _find_renamed(moments, "unpack_event", "event_of")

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
            return f"stop-node {getattr(effect, 'mode' if hasattr(effect, 'mode') else 'how')}"
        case fx.AskArbiter():
            return f"arbiter {effect.question.arbiter} {effect.question.operation.value}"
        case fx.ToEngine(request=request) if isinstance(request, SubmitRequest):
            return f"submit {msgspec.msgpack.decode(request.payload)[1]['type']}"
        case fx.ToEngine():
            name = type(effect.request).__name__
            return f"engine {FORMER_REQUEST_NAMES.get(name, name)}"
        case fx.RunScheduler() | fx.KillAgent() | fx.RunAlert() | fx.SwitchEngine():
            return type(effect).__name__
        case _ if isinstance(effect, AnswerClient):
            return "Answer"
    return ""


def play(wait: str) -> list[list[str]]:
    """Return the decisions for each event after the checkpoint."""
    checkpoint, events = IN_WAITS[wait]
    manager = restore_manager(checkpoint)
    handled = (manager.handle(unpack_event(recorded), recorded.at) for recorded in decode_events(events))
    return [[decision for decision in map(format_decision, effects) if decision] for effects in handled]


if __name__ == "__main__":
    Path(sys.argv[1]).write_bytes(lzma.compress(msgspec.json.encode({wait: play(wait) for wait in IN_WAITS})))
