"""What a manager decides when it goes on from a recorded wait, in a form that releases can be compared by.

Run as a script with an earlier release first on the path, this writes that release's decisions:

    PYTHONPATH=RELEASE/src python -P tests/unit/core/recording/decisions.py tests/unit/core/recording/decisions-RELEASE.xz
"""

from __future__ import annotations

import lzma
import sys
from pathlib import Path

import msgspec

from quorate.core import effects as fx
from quorate.core.recording import moments
from quorate.core.recording.restoring import restore_manager
from quorate.model.engine import group

# From runs of that release's simulator, by the name of a wait: a checkpoint in the midst of it, and the next 100 to 120 events.
IN_WAITS = msgspec.msgpack.decode(
    lzma.decompress(Path(__file__).with_name("waits-4089d070.xz").read_bytes()), type=dict[str, tuple[bytes, bytes]]
)


def format_decision(effect: fx.Effect) -> str:
    """Return what an effect decides, without the fields that only carry it out. Timers and writes to the disk give ""."""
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
        case fx.ToEngine(request=group.SubmitRequest(payload=payload)):
            return f"submit {msgspec.msgpack.decode(payload)[1]['type']}"
        case fx.ToEngine():
            return f"engine {type(effect.request).__name__}"
        case fx.RunScheduler() | fx.KillAgent() | fx.RunAlert() | fx.SwitchEngine() | fx.AnswerClient():
            return type(effect).__name__
    return ""


def play(wait: str) -> list[list[str]]:
    """Return the decisions for each event after the checkpoint."""
    checkpoint, events = IN_WAITS[wait]
    manager = restore_manager(checkpoint)
    handled = (
        manager.handle(moments.unpack_event(recorded), recorded.at) for recorded in moments.decode_events(events)
    )
    return [[decision for decision in map(format_decision, effects) if decision] for effects in handled]


if __name__ == "__main__":
    Path(sys.argv[1]).write_bytes(lzma.compress(msgspec.json.encode({wait: play(wait) for wait in IN_WAITS})))
