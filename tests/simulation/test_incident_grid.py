"""The grid of incidents in the simulator. `make grid ONLY=incident PART=simulated` plays all cells."""

import pytest

from tests.incident_grid.runner import play
from tests.incident_grid.simulated import SimulatedRig
from tests.incident_grid.table import SETUPS, Cell, choose_cells

SAMPLE = "harmless.ports-down.standby virtual-ip.cables-pulled.* broken-device.split.active harmless.pause.standby"


@pytest.mark.parametrize("cell", choose_cells(SETUPS, SAMPLE), ids=str)
def test_no_healthy_node_is_blamed_and_the_downtime_contains_that_of_the_client(cell: Cell) -> None:
    problems = play(SimulatedRig(cell.setup), cell)
    assert not problems, "\n\n".join(problems)
