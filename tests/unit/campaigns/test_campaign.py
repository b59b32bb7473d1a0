"""Tests that the simulator's command runs what is requested, or refuses it with a message."""

from __future__ import annotations

import pytest

from tests.campaigns.random_faults import campaign
from tests.campaigns.random_faults.command import main
from tests.campaigns.random_faults.plan import SeedOutcome, SeedPlan


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["--seeds", "0"], "--seeds 0: nothing would be run"),
        (["--seeds", "-3", "--mutants"], "--seeds -3: nothing would be run"),
        (["--faults", ","], "no fault"),
        (["--faults", "nope"], "unknown faults ['nope']"),
        (["--nodes", "9"], "sizes are 2 to 8"),
        (["--nodes", "two"], "numbers separated by commas"),
        (["--recipes", "nope"], "no defence nope"),
        (["--recipes", "last-man", "--nodes", "2"], "no run of --nodes 2 "),
        (["--recipes", "lock", "--engine", "corosync"], "no run of --nodes 2,3,5 --engine corosync"),
    ],
)
def test_a_campaign_that_would_show_nothing_is_refused(
    arguments: list[str], words: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as refused:
        main(["--jobs", "1", *arguments])
    assert refused.value.code == 2
    assert words in capsys.readouterr().err


class Recorded:
    """A fake cluster that records what would be run. Every run ends with a violation."""

    plans: list[SeedPlan]

    def __init__(self, seed: int, plan: SeedPlan) -> None:
        self.seed, self.plan = seed, plan
        self.plans.append(plan)

    def run(self) -> SeedOutcome:
        return SeedOutcome(seed=self.seed, plan=self.plan, virtual_s=1, steps=1, violation="two-owners")


def test_a_campaign_over_named_defences_uses_them_and_says_how_to_replay(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    Recorded.plans = []
    monkeypatch.setattr(campaign, "PlannedCluster", Recorded)
    monkeypatch.setattr(campaign, "run_plan", Recorded.run)
    chosen = ["--recipes", "lock,disk-lapse", "--faults", "partition,power-cut"]
    assert main(["--jobs", "1", "--seeds", "4", *chosen]) == 1
    plans, Recorded.plans = Recorded.plans, []
    assert [plan.recipe for plan in plans] == ["disk-lapse", "lock", "disk-lapse", "lock"]
    assert {plan.node_count for plan in plans} == {2}
    output = capsys.readouterr().out
    (line,) = {line for line in output.splitlines() if line.startswith("replay: ") and line.endswith("--replay 3")}
    assert main(["--jobs", "1", *line.removeprefix("replay: python -m tests.campaigns ").split()]) == 1
    assert Recorded.plans == [plans[2]]


def test_a_mutant_is_reproduced_by_the_seed_that_caught_it(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    Recorded.plans = []
    monkeypatch.setattr(campaign, "PlannedCluster", Recorded)
    monkeypatch.setattr(campaign, "run_plan", Recorded.run)
    planted = ["--jobs", "1", "--mutant", "lease-from-answer"]
    assert main([*planted, "--first", "5", "--seeds", "3"]) == 0
    assert "caught by seed    5" in capsys.readouterr().out
    main([*planted, "--replay", "5"])
    caught, again = Recorded.plans
    assert caught == again
    assert caught.recipe == "lock-eager"
