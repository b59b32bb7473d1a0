"""The grid of incidents against the real program. `make grid ONLY=incident PART=live` plays all cells."""

import pytest

from tests.incident_grid.live import LiveRig
from tests.incident_grid.runner import play
from tests.incident_grid.table import LIVE_SETUPS, Cell, choose_cells

pytestmark = pytest.mark.namespaces

NOT_PLAYED = ("isolated", "off-on-direct-cable")  # These labs cannot drop the client's packets, and have only switches.
CELLS = [
    cell for cell in choose_cells(LIVE_SETUPS, "virtual-ip.cables-pulled.standby") if cell.fault.name not in NOT_PLAYED
]


@pytest.mark.parametrize("cell", CELLS, ids=str)
def test_no_healthy_node_is_blamed_and_the_downtime_contains_that_of_the_client(cell: Cell) -> None:
    problems = play(LiveRig(cell.setup), cell)
    assert not problems, "\n\n".join(problems)
