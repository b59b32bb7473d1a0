"""A sample of the grid of status commands. `make grid ONLY=status` runs all cells (docs/dev/conformance.md)."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.property.status_grid.cells import CELLS, Cell
from tests.property.status_grid.compare import Answer, compare_cell, find_differences, has_peer
from tests.property.status_grid.differences import explain


@pytest.mark.skipif(not has_peer(), reason="Pacemaker 3 is missing: run tests/machines/pacemaker3.sh")
@pytest.mark.parametrize("cell", CELLS[::17], ids=" ".join)
def test_a_cell_differs_from_pacemaker_only_as_listed(cell: Cell, tmp_path: Path) -> None:
    assert [fact for fact in compare_cell(cell, tmp_path / "cib.xml") if not explain(cell, fact)] == []


@pytest.mark.parametrize(
    "ours",
    [
        Answer(1, "a\nb", ""),
        Answer(0, "a", ""),
        Answer(0, "a\nb\nb", ""),
        Answer(0, "b\na", ""),
        Answer(0, "a\nb", "T"),
    ],
)
def test_the_grid_notices_another_code_line_order_or_stored_ticket(ours: Answer) -> None:
    cell = Cell("crm_mon -1 --output-as=text")
    differences = find_differences(cell, ours, Answer(0, "a\nb", ""))
    assert differences and not any(explain(cell, fact) for fact in differences)
