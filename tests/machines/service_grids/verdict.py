"""Judge a run from the service's own records, and compare it with Pacemaker's. These are pure functions."""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Sequence

import msgspec

from tests.machines.nemesis.judge import SECOND, Write, runs_of
from tests.machines.parity.outcome import Harm, Outcome
from tests.machines.parity.verdict import Verdict, judge

from .cell import FAR, Cell

GAP_MIN_NS = 2 * SECOND  # A busy host can delay a write for this long.
DOWNTIME_MARGIN_S = 15  # A run has one fault, which can fall anywhere between two monitors.
_UNMET = (Harm.STAYS_DOWN, Harm.STEP_FAILED)


class Records(msgspec.Struct, frozen=True, kw_only=True):
    """What was recorded in a run. Times are BOOTTIME in nanoseconds."""

    began: int
    ended: int
    writes: Sequence[Write]
    shots: Sequence[tuple[int, str]] = ()
    notes: Sequence[tuple[int, str]] = ()
    failed_steps: Sequence[str] = ()
    untruths: Sequence[str] = ()


def judge_records(records: Records) -> Outcome:
    runs = runs_of(records.writes)
    has_overlap = any(old.last_line > new.first_line for old, new in itertools.combinations(runs, 2))
    times = [records.began, *(write.at for write in records.writes if write.at > records.began), records.ended]
    gaps = [after - before for before, after in itertools.pairwise(times)]
    is_served = len(gaps) > 1 and gaps[-1] < GAP_MIN_NS
    harms = [
        *([(Harm.TWO_OWNERS, "db")] if has_overlap else []),
        *([] if is_served else [(Harm.STAYS_DOWN, "db")]),
        *((Harm.NODE_LOST, FAR if machine == FAR else "member") for _, machine in records.shots),
        *((Harm.RESTART, "db") for run in runs if run.began > records.began),
        *((Harm.STEP_FAILED, step) for step in records.failed_steps),
        *((Harm.WRONG_STORY, text) for text in records.untruths),
    ]
    downtime_s = sum(gap for gap in gaps if gap >= GAP_MIN_NS) / SECOND
    return Outcome(harms=tuple(harms), downtime_s=round(downtime_s, 1), is_served=is_served)


def format_timeline(records: Records) -> str:
    lines = [*records.notes, *((at, f"{machine} is fenced") for at, machine in records.shots)]
    for run in runs_of(records.writes):
        lines += [(run.began, f"first write on {run.node}"), (run.ended, f"last write on {run.node}")]
    return "".join(f"{(at - records.began) / SECOND:7.1f}  {text}\n" for at, text in sorted(lines))


def list_failures(cell: Cell, ours: Outcome | None, theirs: Outcome | None) -> list[str]:
    """Return the ways in which quorate is wrong, or worse than Pacemaker. A cell that lacks an outcome fails too."""
    if ours is None or (theirs is None and cell.has_peer):
        return ["not-run"]
    failures: set[Harm] = {harm for harm, _ in ours.harms if harm in (Harm.TWO_OWNERS, Harm.WRONG_STORY)}
    if theirs is None:
        return sorted(harm.value for harm in failures | {harm for harm, _ in ours.harms if harm in _UNMET})
    verdict, differences = judge([ours], [theirs], compares_times=False)
    failures |= {difference.harm for difference in differences if verdict is Verdict.WORSE}
    if any(entry[0] in _UNMET and entry not in ours.harms for entry in theirs.harms):
        failures.discard(Harm.RESTART)  # It takes a start to do what the peer has failed to do.
    if sum(harm is Harm.NODE_LOST for harm, _ in ours.harms) <= cell.ordered_fencings:
        failures.discard(Harm.NODE_LOST)
    if theirs.is_served and ours.downtime_s > theirs.downtime_s + DOWNTIME_MARGIN_S:
        failures.add(Harm.DOWNTIME)
    return sorted(harm.value for harm in failures)


def format_outcome(outcome: Outcome) -> str:
    labels = {Harm.NODE_LOST: "{} fenced", Harm.STEP_FAILED: "not: {}", Harm.WRONG_STORY: "untrue: {}"}
    counts = Counter(labels.get(harm, harm.value).format(subject[:40]) for harm, subject in outcome.harms)
    words = (text if count == 1 else f"{text} x{count}" for text, count in counts.items())
    return ", ".join([f"{outcome.downtime_s:.0f} s", *words])
