"""`python -m tests.machines.nemesis`: random faults on a live cluster of each recipe.

It exits with 1 if any episode fails.
"""

from __future__ import annotations

import argparse
import random
import statistics
import sys
import threading
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from quorate.lab import missing_prerequisite
from quorate.lab.kernel import boottime_ns
from tests.machines import ROOT

from .campaign import Options, Result, run_recipe
from .inside import mutated
from .judge import SECOND
from .recipes import RECIPES
from .scenarios import SCENARIOS


def names_of(known: Collection[str]) -> Callable[[str], tuple[str, ...]]:
    """Return a parser for names that are separated by commas or spaces."""

    def parse(text: str) -> tuple[str, ...]:
        names = tuple(text.replace(",", " ").split())
        if unknown := [name for name in names if name not in known]:
            raise argparse.ArgumentTypeError(f"{', '.join(unknown)}: not one of {', '.join(known)}")
        return names

    return parse


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("it must be 1 or more")
    return int(text)


def parse_arguments(argv: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make soak ONLY=nemesis", description=__doc__)
    parser.add_argument("--recipes", type=names_of(RECIPES), default=tuple(RECIPES))
    parser.add_argument("--scenarios", type=names_of(SCENARIOS), default=())
    parser.add_argument("--faults", type=positive, default=1000, help="in all recipes together")
    parser.add_argument("--seed", type=positive, default=random.randrange(1, 1_000_000))
    parser.add_argument("--episode", type=positive, default=0, help="play only the episode of this number")
    parser.add_argument("--jobs", type=positive, default=9, help="how many clusters run side by side")
    parser.add_argument(
        "--mutant", choices=mutated.NAMES, default="", metavar="NAME", help="run the nodes with this mutant"
    )
    parser.add_argument("--no-deadlines", action="store_true", help="count only safety and eventual recovery")
    parser.add_argument("--verbose", action="store_true", help="print the timeline and keep the logs of every episode")
    parser.add_argument(
        "--logs", type=Path, default=Path(ROOT, "build", "nemesis"), help="where the logs of failed episodes go"
    )
    return parser.parse_args(argv)


def format_counts(counts: Counter[str]) -> str:
    return ", ".join(f"{name} {count}" for name, count in sorted(counts.items()))


def format_result(result: Result) -> str:
    failures = Counter(violation.rule.value for violation in result.violations) + Counter(error=len(result.errors))
    verdict = f"FAILED ({format_counts(failures)})" if failures else "no violation"
    lines = [f"{result.recipe.name}: {result.faults.total()} faults in {result.episodes} episodes, {verdict}"]
    for (scenario, limit_s), outages in sorted(result.outages_s.items()):
        figures = f"median {statistics.median(outages):.1f} s, worst {max(outages):.1f} s, limit {limit_s:g} s"
        lines.append(f"    outage after {scenario} ({len(outages)}): {figures}")
    return "\n".join([*lines, f"    {format_counts(result.faults)}"] if result.faults else lines)


def main(argv: Sequence[str] | None = None) -> int:
    arguments = parse_arguments(argv)
    recipes = [RECIPES[name] for name in arguments.recipes]
    recipes = [
        recipe
        for recipe in recipes
        if any(SCENARIOS[name].applies(recipe) for name in arguments.scenarios or SCENARIOS)
    ]
    if problem := missing_prerequisite() or (None if recipes else "None of these scenarios applies to these recipes."):
        print(problem, file=sys.stderr)
        return 2
    options = Options(
        seed=arguments.seed,
        faults_per_weight=arguments.faults / sum(recipe.weight for recipe in recipes),
        logs=arguments.logs,
        scenarios=arguments.scenarios,
        episode=arguments.episode,
        mutant=arguments.mutant,
        has_deadlines=not arguments.no_deadlines,
        is_verbose=arguments.verbose,
    )
    began, stop, printing = boottime_ns(), threading.Event(), threading.Lock()

    def report(text: str) -> None:
        with printing:
            print(f"[{(boottime_ns() - began) / SECOND:4.0f} s] {text}", flush=True)

    report(f"seed {options.seed}: {arguments.faults} faults in {len(recipes)} recipes, {arguments.jobs} at a time")
    with ThreadPoolExecutor(arguments.jobs) as pool:
        try:
            results = list(pool.map(lambda recipe: run_recipe(recipe, options, report, stop), recipes))
        finally:
            stop.set()  # after an interrupt or an exception, no further episode begins
    print("", *(format_result(result) for result in results), "", sep="\n")
    faults = sum((result.faults for result in results), Counter[str]())
    violations, errors = (
        sum(len(result.violations) for result in results),
        sum(len(result.errors) for result in results),
    )
    report(
        f"seed {options.seed}: {faults.total()} faults, {violations} violations, {errors} errors\n    {format_counts(faults)}"
    )
    return int(any(result.has_failed for result in results))


if __name__ == "__main__":
    sys.exit(main())
