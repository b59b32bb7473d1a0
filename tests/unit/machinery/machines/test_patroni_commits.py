"""Tests of how the Patroni soak test reads the writers' logs.

It detects two primaries, and does not mistake a failover for them.
"""

from __future__ import annotations

from pathlib import Path

from tests.machines.patroni.commits import Commit, Notes, doubles, pause


def commit(node: str, timeline: int, began: int) -> Commit:
    return Commit(acknowledged=began + 1, began=began, number=began, timeline=timeline, node=node)


def test_a_failover_is_not_a_second_primary() -> None:
    assert doubles([commit("n1", 1, 10), commit("n1", 1, 20), commit("n2", 2, 30), commit("n1", 3, 40)]) == []


def test_a_commit_of_the_former_primary_after_one_of_the_next_is_found() -> None:
    late = commit("n1", 1, 40)
    assert doubles([commit("n1", 1, 10), commit("n2", 2, 30), late]) == [(late, commit("n2", 2, 30))]


def test_two_nodes_with_one_time_line_are_found() -> None:
    late = commit("n1", 1, 30)
    assert doubles([commit("n1", 1, 10), commit("n2", 1, 20), late]) == [(late, commit("n2", 1, 20))]


def test_a_standby_that_has_missed_a_time_line_is_no_second_primary() -> None:
    assert doubles([commit("n1", 1, 10), commit("n2", 2, 20), commit("n2", 3, 30), commit("n1", 2, 40)]) == []


def test_a_torn_line_is_left_out_and_the_longest_pause_counts(tmp_path: Path) -> None:
    (tmp_path / "written").write_text("10 11 1 1\n20 21 2 1\n50 51 3 2\n60 6")
    notes = Notes(tmp_path / "written", "n1")
    commits = notes.news()
    assert [entry.number for entry in commits] == [1, 2, 3] and Notes(tmp_path / "none", "n1").news() == []
    assert pause(commits, 11, 60) == 30
    with (tmp_path / "written").open("a") as file:
        file.write("1 4 2\n")
    assert [entry.acknowledged for entry in notes.news()] == [61] and notes.news() == []
