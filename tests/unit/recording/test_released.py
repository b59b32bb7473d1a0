"""Checkpoints that a release has written. The fields of the manager's structs are stored by their places, so a new field comes last."""

from __future__ import annotations

import gzip
from pathlib import Path

from quorate.core.recording.restoring import restore
from quorate.model.arbiters import Verdict

# of n1 in `simulation/life`: two nodes and a lock service, and n2 has been stopped
WITH_ARBITER = Path(__file__).with_name("checkpoint-14befdf9.gz")


def test_a_released_manager_with_an_arbiter_is_built_again_and_goes_on() -> None:
    arbitration = restore(gzip.decompress(WITH_ARBITER.read_bytes())).judge.arbitration
    (line,) = arbitration.lines
    assert line.last is not None and line.last.verdict is Verdict.GRANTED
    assert arbitration.timer(line.next_at + 1)
