"""Tests the search for the lines of keys on input that would keep a backtracking pattern busy for hours."""

from quorate.model.files.problems import key_line_numbers


def test_long_runs_of_spaces_and_of_dots_are_passed():
    text = (
        f'[{" " * 200_000}!]\n[a{" " * 200_000}1!]\n[{"a." * 200_000}a]\n[ quorum ]\n"two_node" = true\n[[ a . "b" ]]'
    )
    lines = key_line_numbers(text)
    assert (lines["quorum",], lines["quorum", "two_node"], lines["a", "b", 0]) == (4, 5, 6)
