"""One cell of `make grid ONLY=store`."""

from pathlib import Path

import pytest

from tests import REPO_ROOT
from tests.machines import postgresql
from tests.machines.patroni.programs import DEBIAN
from tests.machines.store_grid.cells import CELLS
from tests.machines.store_grid.play import play
from tests.machines.store_grid.verdict import Outcome, list_failures

pytestmark = pytest.mark.namespaces


def test_the_power_cut_of_the_primary_doubles_no_job_and_loses_no_write(tmp_path: Path) -> None:
    if not (Path(DEBIAN).exists() and postgresql.is_installed()):
        pytest.skip("not installed: patroni, postgresql")
    cell = CELLS["bmc.power.primary.sync"]
    ours = play(cell, tmp_path, DEBIAN, REPO_ROOT)
    assert list_failures(cell, ours, Outcome(demoted_s=0)) == [], ours.timeline
    assert not ours.commits_wait and not ours.store_waits, ours.timeline
