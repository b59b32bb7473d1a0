"""Decides which runs the verdict on a scenario needs, and whether that verdict fails the campaign."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence

import msgspec

from .accepted import ACCEPTED_FILE, Acceptance
from .outcome import Harm, Outcome
from .scenario import Scenario, ScenarioError
from .verdict import Difference, Verdict, judge, median_downtime_s

RUNS_MAX = 3
# Returns the outcome of a scenario's run with this number, which begins at 0. Raises ScenarioError.
Contestant = Callable[[Scenario, int], Outcome]


class Result(msgspec.Struct, frozen=True, kw_only=True):
    """The verdict on one scenario, with its evidence."""

    scenario: Scenario
    verdict: Verdict
    failure: str = ""  # Why the result fails the campaign, or "".
    differences: Sequence[Difference] = ()
    candidate: Sequence[Outcome] = ()
    peer: Sequence[Outcome] = ()


def compare(
    scenario: Scenario,
    candidate: Contestant,
    peer: Contestant,
    acceptance: Acceptance | None = None,
    *,
    compares_times: bool = True,
) -> Result:
    """Play a scenario on both stacks, and judge it.

    Timers and elections make runs differ. So before a result fails, each stack gets `RUNS_MAX` runs in all. Two owners
    fail at once.
    """
    for run_count in (1, RUNS_MAX):
        try:
            peer_runs = [peer(scenario, number) for number in range(run_count)]
            candidate_runs = [candidate(scenario, number) for number in range(run_count)]
        except ScenarioError as error:
            return Result(scenario=scenario, verdict=Verdict.ERROR, failure=str(error))
        verdict, differences = judge(candidate_runs, peer_runs, compares_times=compares_times)
        harms = {difference.harm for difference in differences if verdict is Verdict.WORSE}
        failure = _format_failure(harms, acceptance, compares_times)
        if not failure or Harm.TWO_OWNERS in harms:
            break
    return Result(
        scenario=scenario,
        verdict=verdict,
        failure=failure,
        differences=differences,
        candidate=candidate_runs,
        peer=peer_runs,
    )


def _format_failure(harms: set[Harm], acceptance: Acceptance | None, compares_times: bool) -> str:
    if new_harms := harms - (acceptance.harms if acceptance else set()):
        return f"not accepted: {', '.join(sorted(harm.value for harm in new_harms))}"
    if acceptance and not harms and (compares_times or Harm.DOWNTIME not in acceptance.harms):
        return f"it is no longer worse: remove it from {ACCEPTED_FILE.name}"
    return ""


def format_result(result: Result) -> str:
    """Return a line with the verdict, and a line for each difference."""
    lines = [f"{result.verdict.value:6}  {result.scenario.name:36}"]
    if result.verdict is not Verdict.ERROR:
        lines[0] += (
            f" down {_format_downtime(result.candidate)}, {result.scenario.setup.peer} {_format_downtime(result.peer)}"
        )
        lines[0] += f" ({len(result.peer)} runs each)" if len(result.peer) > 1 else ""
        lines[0] += " (accepted)" if result.verdict is Verdict.WORSE and not result.failure else ""
        owner = "the peer's " if result.verdict is Verdict.BETTER else ""
        lines += [f"{owner}{difference.harm.value}: {difference.text}" for difference in result.differences]
        calls, peer_calls = Counter(result.candidate[0].calls), Counter(result.peer[0].calls)
        for label, surplus in (("more calls", calls - peer_calls), ("fewer calls", peer_calls - calls)):
            if surplus:
                texts = (call if count == 1 else f"{call} ({count} times)" for call, count in surplus.items())
                lines.append(f"{label}: {'; '.join(texts)}")
    if result.failure:
        lines.append(f"FAILED: {result.failure}")
    return "\n          ".join(lines)


def _format_downtime(outcomes: Sequence[Outcome]) -> str:
    seconds = median_downtime_s(outcomes)
    return "for good" if seconds is None else f"{seconds:.1f} s"
