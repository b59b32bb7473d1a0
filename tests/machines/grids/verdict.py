"""The table that ends a run of any grid."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from .grid import QUORATE, CellT, Grid
from .results import OutcomeT


class Verdict(NamedTuple):
    text: str
    failed_count: int


def judge(
    grid: Grid[CellT, OutcomeT], cells: Sequence[CellT], ours: Mapping[str, OutcomeT], theirs: Mapping[str, OutcomeT]
) -> Verdict:
    """Judge each cell by the grid's rules. The outcomes of both stacks are given by the names of their cells."""

    def format_outcome(cell: CellT, outcome: OutcomeT | None) -> str:
        return "no result" if outcome is None else grid.format_outcome(cell, outcome)

    rows, failed_count, priced_count = [("", grid.peer, QUORATE)], 0, 0
    for cell in cells:
        peer_outcomes = [theirs[peer.name] for peer in cell.peers if peer.name in theirs]
        our, their = ours.get(cell.name), grid.combine_peers(peer_outcomes) if peer_outcomes else None
        failures, prices = grid.list_failures(cell, our, their), grid.list_prices(cell, our, their)
        failed_count += bool(failures)
        priced_count += bool(prices)
        text = format_outcome(cell, our)
        text += f"  PRICE: {' '.join(prices)}" if prices else ""
        text += f"  FAILED: {' '.join(failures)}" if failures else ""
        if failures or prices or grid.lists_passed_cells:
            rows.append((cell.label, format_outcome(cell, their) if cell.peers else "-", text))
    label_width, peer_width = (max(len(row[column]) for row in rows) for column in (0, 1))
    lines = [f"{label:{label_width}}  {left:{peer_width}}  {right}" for label, left, right in rows if len(rows) > 1]
    total = f"{failed_count} of {len(cells)} cells have failed"
    lines.append(f"{total}, and {priced_count} have a price." if priced_count else f"{total}.")
    return Verdict("\n".join(lines), failed_count)
