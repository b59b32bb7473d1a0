"""Checkpoints that a release has written."""

from __future__ import annotations

import gzip
import lzma
import math
from pathlib import Path

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core.manager import Manager
from quorate.core.manager.router import PARTS
from quorate.core.recording import moments
from quorate.core.recording.restoring import restore
from quorate.model.arbiters import Verdict

# of n1 in `simulation/life`: two nodes and a lock service, and n2 has been stopped
WITH_ARBITER = Path(__file__).with_name("checkpoint-14befdf9.gz")
# From runs of that release's simulator, by the name of a wait: a checkpoint in the midst of it, and the next 100 to 120 events.
IN_WAITS = msgspec.msgpack.decode(
    lzma.decompress(Path(__file__).with_name("waits-4089d070.xz").read_bytes()), type=dict[str, tuple[bytes, bytes]]
)
# Waits after which this release acts differently on purpose: the number of the event that ends the wait, and the report that shows it.
# The effects are equal before that event only.
CHANGED_AFTER = {
    "pause after a failed fencing": (3, "fencing-requested"),  # The delay of a retry now follows `core/fencing/turns`.
}


def test_a_released_manager_with_an_arbiter_is_built_again_and_goes_on() -> None:
    arbitration = restore(gzip.decompress(WITH_ARBITER.read_bytes())).arbitration_inputs.arbitration
    (line,) = arbitration.lines
    assert line.last is not None and line.last.verdict is Verdict.GRANTED
    assert arbitration.timer(line.next_at + 1)


@pytest.mark.parametrize("wait", IN_WAITS)
def test_a_released_manager_goes_on_from_the_midst_of_a_wait_with_equal_effects(wait: str) -> None:
    checkpoint, events = IN_WAITS[wait]
    manager = restore(checkpoint)
    changed_at, code = CHANGED_AFTER.get(wait, (math.inf, ""))
    for number, recorded in enumerate(moments.decode(events)):
        effects = manager.handle(moments.event_of(recorded), recorded.at)
        if number < changed_at:
            assert moments.digest(effects) == recorded.effects, f"event {number}, {recorded.kind}: {effects}"
        elif number == changed_at:
            assert code in [effect.code for effect in effects if isinstance(effect, fx.Report)]


def test_no_attribute_of_a_released_manager_is_left_under_a_former_name() -> None:
    """Else the present attribute would begin empty, and the part would have forgotten what it knew."""
    restored = restore(IN_WAITS["lapse"][0])

    def compare(old: object, new: object) -> None:
        assert vars(old).keys() == vars(new).keys(), type(new).__name__
        for name, value in vars(new).items():
            if type(value).__module__.startswith("quorate.core.") and hasattr(value, "__dict__") and id(value) not in seen:
                seen.add(id(value))
                compare(vars(old)[name], value)

    seen: set[int] = set()
    compare(restored, Manager(restored.configuration))
    assert len(seen) > len(PARTS)
