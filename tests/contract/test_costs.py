"""The common work of a node costs no more than the stored counts allow (`tests/costs.py`)."""

from __future__ import annotations

import pytest

from tests import costs


def test_the_costs_are_the_stored_ones() -> None:
    try:
        stored = costs.load_baseline()
    except costs.NoBaseline as error:
        pytest.skip(str(error))
    if deviations := costs.format_deviations(stored, costs.measure()):
        pytest.fail(deviations, pytrace=False)


@pytest.mark.parametrize("count", [950, 1000, 1030])
def test_a_small_deviation_passes(count: int) -> None:
    assert costs.format_deviations({"calls": 1000}, {"calls": count}) == ""


@pytest.mark.parametrize(
    ("stored", "measured", "line"),
    [
        ({"calls": 1000}, {"calls": 1031}, "calls: grew from 1000 to 1031 (+3.1%)"),
        ({"calls": 1000}, {"calls": 949}, "calls: fell from 1000 to 949 (-5.1%)"),
        ({"calls": 0}, {"calls": 1}, "calls: grew from 0 to 1"),
        ({}, {"calls": 1}, "calls: not stored"),
        ({"calls": 1}, {}, "calls: no longer measured"),
    ],
)
def test_a_deviation_is_named_with_the_command_that_stores_it(
    stored: dict[str, int], measured: dict[str, int], line: str
) -> None:
    deviation, remedy = costs.format_deviations(stored, measured).splitlines()
    assert deviation == line
    assert remedy.endswith(costs.STORE_COMMAND)
