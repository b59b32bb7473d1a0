"""The scenarios `pairwise-*` of `make soak ONLY=parity` combine each value of a factor with each value of every other."""

import itertools

from tests.machines.parity.language import WRITTEN_FILES, read_scenarios
from tests.machines.parity.scenario import Command, Repair, Scenario, Trouble

DAEMONS = ("supervisor", "engine", "manager", "scheduler", "tools", "courier", "feeder")
TROUBLES = (
    *("pause", "heartbeat-cut", "packet-loss", "frozen-disk", "full-disk", "read-only-disk", "no-processes"),
    *("no-descriptors", "memory-pressure", "busy-cpus", "blocked-log", "hanging-lookups"),
    *(f"killed-{daemon}" for daemon in DAEMONS),
)
FACTORS = (TROUBLES, ("active", "standby", "all"), (2, 3), ("idle", "write", "failover"))


def read_factors(scenario: Scenario) -> tuple[str, str, int, str]:
    """Return what the steps do, whatever the name says. Only what precedes the repair counts as due."""
    trouble, *steps = itertools.takewhile(lambda step: not isinstance(step, Repair), scenario.steps)
    target = {("n1",): "active", ("n2",): "standby", scenario.setup.nodes: "all"}[trouble.nodes]
    is_banned = Trouble("crash", ("n1",)) in steps and "rsc_defaults migration-threshold=1" in scenario.configuration
    has_write = any(isinstance(step, Command) and "--update" in step.line for step in steps)
    due = "failover" if is_banned or Trouble("power-cut", ("n1",)) in steps else "write" if has_write else "idle"
    return trouble.name, target, scenario.setup.node_count, due


def test_every_pair_of_values_has_a_scenario_whose_name_says_so():
    scenarios = [scenario for scenario in read_scenarios(WRITTEN_FILES) if scenario.name.startswith("pairwise")]
    rows = [read_factors(scenario) for scenario in scenarios]
    assert [scenario.name for scenario in scenarios] == ["pairwise-{}-{}-{}-{}".format(*row) for row in rows]
    for first, second in itertools.combinations(range(len(FACTORS)), 2):
        assert {(row[first], row[second]) for row in rows} == set(itertools.product(FACTORS[first], FACTORS[second]))
