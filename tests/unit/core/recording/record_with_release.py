"""Write the fixture `recordings-COMMIT.xz` with the code of a release: a short recording for each kind of arbiter.

    mkdir /tmp/old && git archive COMMIT src tests/simulation/taped.py | tar -x -C /tmp/old
    PYTHONPATH=/tmp/old/src:/tmp/old/tests/simulation python -P record_with_release.py recordings-COMMIT.xz [KIND...]

Take this script, and the tests that it imports, from the same commit. For 0.2.0, take it from 71abf15c7, and for a
release before that from cea87e147. Then run `end_configurations.py`.

The release's simulator partitions two nodes and then cuts the power of one. Each recording begins while a node is lost. The fixture maps
the name of a case to the file, and to the log position and the members that the release had at its end.
"""

from __future__ import annotations

import lzma
import sys
from pathlib import Path

import msgspec
from taped import Tapes

from quorate import __version__
from quorate.core.recording import moments, restoring
from quorate.model.arbiters import Arbiter
from quorate.model.ids import SECOND
from quorate.model.rule_versions import OLDEST_RULES
from quorate.model.state import recording
from tests.campaigns.random_faults.campaign import run_plan
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.plan import RECIPES, DefenceRecipe, SeedPlan

OPTIONS = {
    "none": {},
    "lock": {},
    "disk": {},
    "witness": {},
    "reference": {"addresses": "192.0.2.1"},
    "command": {"command": "/bin/true"},
    "delay": {"alarm_ms": "5000", "takeover_ms": "20000"},
    "manual": {},
}
VOTING = ("lock", "disk", "witness")
EVENTS = 150
WALL_NS = 1_800_000_000 * SECOND


def simulate(kind: str, has_watchdog: bool) -> Tapes:
    arbiters = () if kind == "none" else (Arbiter(name=kind, kind=kind, options=OPTIONS[kind]),)
    two_node = kind not in VOTING
    stonith = two_node or not has_watchdog
    RECIPES["case"] = DefenceRecipe(
        name="case",
        description="",
        arbiters=arbiters,
        two_node=two_node,
        wait_for_all=two_node,
        stonith=stonith,
        has_watchdog=has_watchdog,
    )
    plan = SeedPlan(
        node_count=2,
        fault_phase_ns=70 * SECOND,
        fault_kinds=("partition", "power-cut"),
        injects_in_order=True,
        two_node=two_node,
        no_quorum_policy="stop",
        stonith=stonith,
        recipe="case",
    )
    tapes = Tapes(every=10)
    run_plan(PlannedCluster(1, plan, make_manager=tapes.make))
    return tapes


def record(tapes: Tapes) -> tuple[bytes, tuple[int, int], tuple[int, ...]]:
    """Return the longest recording that begins on a node that has just lost its peer, and the state at its end."""
    candidates = []
    for tape in tapes.all:
        views = [restoring.restore_manager(start).situation.view for start, _ in tape.pieces]
        sizes = [len(view.members) if view is not None else 0 for view in views]
        if 2 in sizes and 1 in sizes[sizes.index(2) :]:
            first = sizes.index(1, sizes.index(2))
            candidates.append((tape, first, [event for _, heard in tape.pieces[first:] for event in heard][:EVENTS]))
    tape, first, heard = max(candidates, key=lambda candidate: len(candidate[2]))
    start, began = tape.pieces[first][0], tape.began[first]
    manager = restoring.restore_manager(start)
    for at, event, _effects in heard:
        manager.handle(event, at)
    opening = recording.RecordingHeader(
        release=__version__,
        cluster="simulated",
        node=tape.configuration.node,
        boot_id="",
        boottime_ns=began,
        wall_ns=WALL_NS,
        checkpoint=start,
        oldest_rules=OLDEST_RULES,
    )
    frames, position, view = recording.FrameEncoder(), manager.state.position, manager.situation.view
    data = frames.encode_header(opening) + frames.encode_frame(moments.encode_events(heard))
    return data, msgspec.structs.astuple(position), view.members if view is not None else ()


def main() -> None:
    recording._COMPRESSION_LEVEL = 0  # The files are similar, and compress far better together.
    cases = {
        kind + ("-watchdog" if has_watchdog else ""): record(simulate(kind, has_watchdog))
        for kind in sys.argv[2:] or OPTIONS
        for has_watchdog in (False, True)
    }
    Path(sys.argv[1]).write_bytes(lzma.compress(msgspec.msgpack.encode(cases), preset=9))


if __name__ == "__main__":
    main()
