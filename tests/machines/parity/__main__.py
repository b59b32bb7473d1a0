"""Play scenarios on quorate and on Pacemaker or keepalived, and compare what is seen from outside.

The exit code is 1 if a scenario is worse than accepted, is no longer worse although it is listed, or could not run.
"""

from __future__ import annotations

import argparse
import platform
import random
import sys
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

from quorate.lab import missing_prerequisite
from tests.machines import ROOT
from tests.machines.nemesis.__main__ import positive

from .accepted import ACCEPTED_FILE, parse_acceptances
from .campaign import RUNS_MAX, Contestant, Result, compare, format_result
from .draw import draw_scenario
from .emulators import EMULATORS
from .language import WRITTEN_FILES, parse_scenarios, read_scenarios
from .outcome import Outcome
from .player import RunRequest
from .results import ResultStore
from .scenario import CLUSTER_WORKLOADS, Scenario, ScenarioError
from .verdict import Verdict
from .versions import install_emulators, install_release, stack_version


def parse_arguments(argv: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make soak ONLY=parity", description=__doc__)
    source, candidate = parser.add_mutually_exclusive_group(), parser.add_mutually_exclusive_group()
    source.add_argument("--file", type=Path, help="play the scenarios of this file")
    source.add_argument("--draw", type=positive, metavar="COUNT", help="play scenarios that are drawn from seeds")
    parser.add_argument("--seed", type=positive, help="the seed of the first drawn scenario")
    parser.add_argument("--only", default="", help="play the scenarios whose names begin with one of these words")
    parser.add_argument("--peer", choices=("pacemaker", "keepalived"), help="play only scenarios with this peer")
    parser.add_argument("--workload", choices=CLUSTER_WORKLOADS, help="play or draw only scenarios with this workload")
    candidate.add_argument("--release", metavar="COMMIT", help="judge this commit instead of the working tree")
    candidate.add_argument("--control", action="store_true", help="judge the peer against itself")
    parser.add_argument("--no-times", action="store_true", help="give no verdict on downtime")
    parser.add_argument("--fresh", action="store_true", help="discard the stored runs of these scenarios")
    parser.add_argument("--jobs", type=positive, default=6, help="how many clusters run side by side")
    parser.add_argument("--directory", type=Path, default=Path(ROOT, "build/parity"), help="where runs are stored")
    arguments = parser.parse_args(argv)
    if arguments.seed and not arguments.draw:
        parser.error("a seed needs --draw (DRAW=1)")
    if arguments.workload and arguments.peer == "keepalived":
        parser.error(f"the peer of the workload {arguments.workload} is pacemaker")
    return arguments


def choose_scenarios(arguments: argparse.Namespace) -> list[Scenario]:
    if arguments.draw:
        first_seed = arguments.seed or random.randrange(1, 1_000_000)
        seeds = range(first_seed, first_seed + arguments.draw)
        text = "\n".join(draw_scenario(seed, arguments.peer, arguments.workload) for seed in seeds)
        print(text)
        scenarios = parse_scenarios(text, "drawn")
    else:
        scenarios = read_scenarios([arguments.file] if arguments.file else WRITTEN_FILES)
    scenarios = [scenario for scenario in scenarios if arguments.peer in (None, scenario.setup.peer)]
    scenarios = [scenario for scenario in scenarios if arguments.workload in (None, scenario.workload.kind)]
    names = [scenario.name for scenario in scenarios]
    prefixes = tuple(arguments.only.replace(",", " ").split()) or ("",)
    for prefix in prefixes:
        if not any(name.startswith(prefix) for name in names):
            raise ScenarioError(f"No scenario is called {prefix}*. There are: {', '.join(names) or 'none'}")
    return [scenario for scenario in scenarios if scenario.name.startswith(prefixes)]


def make_contestants(
    arguments: argparse.Namespace, peers: set[str], store: ResultStore
) -> tuple[Contestant, Contestant]:
    """Return the candidate and the peer, and print their versions."""
    releases = arguments.directory.resolve() / f"releases-{platform.python_version()}"
    checkout = install_release(arguments.release, releases) if arguments.release else Path(ROOT)
    versions = {stack: stack_version(stack, checkout) for stack in ("quorate", *sorted(peers))}
    print(*versions.values(), sep="\n", flush=True)

    def play(stack: str, scenario: Scenario, number: int) -> Outcome:
        return store.outcome(RunRequest(scenario, stack, str(checkout)), versions[stack], number)

    def play_peer(scenario: Scenario, number: int) -> Outcome:
        return play(scenario.setup.peer, scenario, number)

    def play_candidate(scenario: Scenario, number: int) -> Outcome:
        return play_peer(scenario, RUNS_MAX + number) if arguments.control else play("quorate", scenario, number)

    return play_candidate, play_peer


def run_campaign(arguments: argparse.Namespace) -> list[Result]:
    scenarios, written_scenarios = choose_scenarios(arguments), read_scenarios(WRITTEN_FILES)
    acceptances = parse_acceptances(ACCEPTED_FILE.read_text(), [scenario.name for scenario in written_scenarios])
    if problem := missing_prerequisite():
        raise ScenarioError(problem)
    if any(scenario.setup.kind in EMULATORS for scenario in scenarios):
        install_emulators()
    store = ResultStore(arguments.directory.resolve() / "runs")
    candidate, peer = make_contestants(arguments, {scenario.setup.peer for scenario in scenarios}, store)

    def judge_scenario(scenario: Scenario) -> Result:
        if arguments.fresh:
            store.forget(scenario)
        acceptance = acceptances.get(scenario.name) if scenario in written_scenarios and not arguments.control else None
        return compare(scenario, candidate, peer, acceptance, compares_times=not arguments.no_times)

    with ThreadPoolExecutor(arguments.jobs) as pool:
        futures = [pool.submit(judge_scenario, scenario) for scenario in scenarios]
        try:
            for future in as_completed(futures):
                print(format_result(future.result()), flush=True)
        finally:
            pool.shutdown(wait=False, cancel_futures=True)
            store.cancel()
    return [future.result() for future in futures]


def main(argv: Sequence[str] | None = None) -> int:
    arguments = parse_arguments(argv)
    try:
        results = run_campaign(arguments)
    except ScenarioError as error:
        print(error, file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("Interrupted. The finished runs are stored, and the next campaign resumes after them.", file=sys.stderr)
        return 130
    counts = Counter(result.verdict for result in results)
    totals = ", ".join(f"{counts[verdict]} {verdict.value}" for verdict in Verdict)
    print(f"\n{totals}. Timelines and logs are in {arguments.directory}/runs.")
    if unserved_names := [result.scenario.name for result in results if not all(run.is_served for run in result.peer)]:
        print(f"The peer's service stays down in: {' '.join(unserved_names)}")
    if down_names := [result.scenario.name for result in results if not all(run.is_served for run in result.candidate)]:
        print(f"The candidate's service stays down in: {' '.join(down_names)}")
    if failed_names := [result.scenario.name for result in results if result.failure]:
        print(f"FAILED: {' '.join(failed_names)}")
    return int(bool(failed_names))


if __name__ == "__main__":
    sys.exit(main())
