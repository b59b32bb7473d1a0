"""Tests that bench/commands.py measures and compares what it claims to."""

from __future__ import annotations

import pytest

from bench import inside
from bench.commands import Cost, figures, list_slower


def test_only_rows_whose_median_exceeds_the_peers_are_named() -> None:
    ours = {"slow": Cost(durations=(1, 30, 30)), "quick": Cost(durations=(5, 5, 90)), "ours": Cost(durations=(9,))}
    theirs = {"slow": Cost(durations=(20,)), "quick": Cost(durations=(5,))}
    assert list_slower(ours, theirs) == ["slow (1.50)"]


def test_a_change_is_reported_without_processor_time() -> None:
    costs = {"query": Cost(durations=(4,), processor=3), "change": Cost(durations=(9,))}
    query, change = (figure.text(against_bar=True) for figure in figures(costs, costs))
    assert query.count("processor time 3 ms") == 2
    assert "processor" not in change and "peer: 9 ms" in change


@pytest.mark.parametrize(("at_terminal", "check"), [(True, "test -t 1"), (False, "test -p /dev/stdout")])
def test_a_command_is_timed_with_the_chosen_output(at_terminal: bool, check: str) -> None:
    assert inside.once(["sh", "-c", f"{check} && seq 50000 && sleep 0.05"], at_terminal) >= 50_000_000


def test_a_failed_command_is_not_a_sample() -> None:
    with pytest.raises(SystemExit, match="exit 3: refused"):
        inside.once(["sh", "-c", "echo refused >&2; exit 3"], at_terminal=True)
