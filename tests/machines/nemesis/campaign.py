"""Run the episodes of one recipe until it has had its share of faults, and judge each."""

from __future__ import annotations

import threading
import traceback
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec

from quorate.lab import LaboratoryError
from quorate.lab.stacks import StackError

from .cluster import Cluster, Played
from .judge import SECOND, Violation, judge, longest_outage
from .recipes import Recipe
from .scenarios import SCENARIOS, Episode, draw_episode, scenario_names
from .timeline import format_timeline


class Options(msgspec.Struct, frozen=True, kw_only=True):
    seed: int
    faults_per_weight: float  # a recipe gets this many times its weight; its last episode is played to the end
    logs: Path  # a failed episode gets a directory here
    scenarios: tuple[str, ...] = ()  # empty: all
    episode: int = 0  # play only the episode of this number; 0: all
    mutant: str = ""
    has_deadlines: bool = True  # False: only safety and eventual recovery count
    is_verbose: bool = False  # also an episode that passes keeps its logs and prints its timeline


class Result(msgspec.Struct, kw_only=True):
    """What the episodes of one recipe have shown."""

    recipe: Recipe
    episodes: int = 0
    faults: Counter[str] = msgspec.field(default_factory=Counter)
    violations: list[Violation] = []
    errors: list[str] = []  # the lab failed, or the cluster did not become whole
    outages_s: dict[tuple[str, float], list[float]] = {}  # by scenario and limit, where the recipe promises a time

    @property
    def has_failed(self) -> bool:
        return bool(self.violations or self.errors)


def run_recipe(recipe: Recipe, options: Options, report: Callable[[str], None], stop: threading.Event) -> Result:
    """Run one recipe. A cluster that is not whole after an episode is replaced.

    `stop` ends the run after the current episode.
    """
    result = Result(recipe=recipe)
    schedule: Iterator[tuple[int, str]] = enumerate(scenario_names(recipe, options.seed, options.scenarios), 1)
    cluster: Cluster | None = None
    try:
        for number, name in schedule:
            has_enough = result.faults.total() >= options.faults_per_weight * recipe.weight
            if stop.is_set() or (number > options.episode if options.episode else has_enough):
                break
            if number < options.episode:
                continue
            if cluster is None:
                has_state_disks = any("state-disk" in chosen for chosen in options.scenarios or SCENARIOS)
                cluster = Cluster(recipe, options.mutant, has_state_disks=has_state_disks)
                cluster.start()
            episode = draw_episode(recipe, options.seed, number, name, cluster.active_node())
            played = cluster.play(episode)
            violations = _record(result, name, episode, played, options)
            has_failed = bool(violations or played.trouble)
            seconds = (played.evidence.ended - played.evidence.began) / SECOND
            text = f"{recipe.name} episode {number} ({name}): {played.faults.total()} faults in {seconds:.0f} s, "
            text += "FAILED" if has_failed else "ok"
            if has_failed or options.is_verbose:
                text = _keep_logs(cluster, options, number, f"{text}\n{format_timeline(played, violations)}")
            report(text)
            if violations and options.mutant:
                stop.set()
            if played.trouble:
                cluster.close()
                cluster = None
    except Exception as error:  # the run fails, but the results of the other recipes are not lost
        result.errors.append(str(error))
        text = f"{recipe.name}: FAILED\n  {error if isinstance(error, LaboratoryError | StackError) else traceback.format_exc()}"
        report(_keep_logs(cluster, options, 0, text) if cluster else text)
    finally:
        if cluster is not None:
            cluster.close()
    return result


def _record(result: Result, scenario: str, episode: Episode, played: Played, options: Options) -> list[Violation]:
    """Judge an episode, add it to the result, and return its violations."""
    violations = judge(played.evidence, episode.promise)
    violations = [violation for violation in violations if options.has_deadlines or not violation.rule.is_deadline]
    result.episodes += 1
    result.faults += played.faults
    result.violations += violations
    if played.trouble:
        result.errors.append(played.trouble)
    if episode.promise.outage_s is not None:
        began, ended = longest_outage(played.evidence)
        result.outages_s.setdefault((scenario, episode.promise.outage_s), []).append((ended - began) / SECOND)
    return violations


def _keep_logs(cluster: Cluster, options: Options, number: int, text: str) -> str:
    """Keep the logs of an episode. Return its report, with their place and the command that replays it."""
    directory = options.logs / f"{options.seed}-{cluster.recipe.name}-{number}"
    cluster.keep_logs(directory)
    replay = {
        "SEED": options.seed,
        "RECIPES": cluster.recipe.name,
        "EPISODE": number,
        "SCENARIOS": ",".join(options.scenarios),
    }
    arguments = " ".join(f"{name}={value}" for name, value in {**replay, "MUTANT": options.mutant}.items() if value)
    text += f"\n  logs: {directory}\n  replay: make soak ONLY=nemesis {arguments}"
    (directory / "timeline.txt").write_text(text + "\n")
    return text
