"""The schedules of `make soak ONLY=nemesis` can be replayed, cover the manual's recipes, and reach every kind of fault."""

from __future__ import annotations

import itertools
from collections import Counter

import pytest

from quorate.model.settings import Settings
from tests.machines.nemesis import machines
from tests.machines.nemesis.recipes import RECIPES, Recipe, documented_outcomes
from tests.machines.nemesis.scenarios import SCENARIOS, draw_episode, scenario_names
from tests.machines.nemesis.steps import Command, Fault, Kind, Setting, Step


def schedule(recipe: Recipe, seed: int, episodes: int = 20) -> list[list[Step]]:
    names = itertools.islice(scenario_names(recipe, seed), episodes)
    return [draw_episode(recipe, seed, number, name, "n1").steps for number, name in enumerate(names, 1)]


def test_a_seed_gives_one_schedule() -> None:
    recipe = RECIPES["lock-lapse"]
    assert schedule(recipe, 1) == schedule(recipe, 1) != schedule(recipe, 2)


def test_each_recipe_of_the_manual_is_run() -> None:
    assert "fencing" in documented_outcomes() and set(documented_outcomes()) <= set(RECIPES)


def test_the_limits_with_a_fence_device_are_read_from_the_manual() -> None:
    assert [name for name, recipe in RECIPES.items() if recipe.power_cut_s is None] == ["manual"]
    assert [name for name, recipe in RECIPES.items() if recipe.isolation_s is None] == [
        "delay",
        "fencing",
        "fencing-address",
        "manual",
    ]
    assert 20 < RECIPES["delay"].wait_s < 30


@pytest.mark.parametrize("name", RECIPES)
def test_the_first_round_has_every_scenario_that_applies(name: str) -> None:
    applying = {scenario: entry.times for scenario, entry in SCENARIOS.items() if entry.applies(RECIPES[name])}
    assert Counter(itertools.islice(scenario_names(RECIPES[name], 1), sum(applying.values()))) == applying


def test_every_kind_of_fault_and_command_occurs() -> None:
    steps = [step for recipe in RECIPES.values() for episode in schedule(recipe, 1) for step in episode]
    assert {step.kind for step in steps if isinstance(step, Fault)} == set(Kind)
    assert {step.setting for step in steps if isinstance(step, Command)} == set(Setting)


@pytest.mark.parametrize("name", RECIPES)
def test_the_nodes_get_the_settings_of_the_recipe(name: str) -> None:
    text, _ = machines.plan_lab(RECIPES[name]).files[machines.SETTINGS]
    settings, defence = Settings.parse(text.replace("{node}", "n1"), "quorate.toml"), RECIPES[name].defence
    assert [(arbiter.kind, arbiter.always_holds_grant) for arbiter in settings.arbiters] == [
        (arbiter.kind, arbiter.always_holds_grant) for arbiter in defence.arbiters
    ]
    assert bool(settings.watchdog.device) == defence.has_watchdog
