"""Run one cell on one stack."""

from __future__ import annotations

import contextlib
import time
from pathlib import Path

from quorate.lab.kernel import boottime_ns
from tests.machines.nemesis.judge import SECOND

from .cell import Cell
from .site import PATIENCE_S, Site
from .verdict import Records

REST_S = 3  # The first monitors have run by then.
QUIET_S = 15  # A run ends when the service has run for this long after the last step, and nobody was fenced.


def _is_quiet(site: Site, since: int) -> bool:
    write = site.latest_write
    changes = [since, *(at for at, _ in site.list_shots()), write.started if write else boottime_ns()]
    return boottime_ns() - max(changes) > QUIET_S * SECOND


def play(cell: Cell, checkout: Path | None, directory: Path) -> Records:
    """Return what happens under quorate from `checkout`, or under Pacemaker. The logs are kept in `directory`."""
    with contextlib.ExitStack() as cleanup:
        site = Site(cell, checkout, cleanup)
        cleanup.callback(site.keep_logs, directory)
        site.start()
        time.sleep(REST_S)
        began = boottime_ns()
        cell.act(site)
        acted_at = boottime_ns()
        site.wait(lambda: _is_quiet(site, acted_at), PATIENCE_S, interval_s=1)
        site.expect("all nodes are online at the end", site.is_complete, 45, interval_s=3)
        if site.owner:
            site.wait(lambda: _is_quiet(site, acted_at), 2 * QUIET_S, interval_s=1)
        if not site.wait(lambda: site.find_reported_owner() == site.owner, 10, interval_s=3):
            site.untruths.append("the place of the service")
        (directory / "status.txt").write_text(site.lab.run(site.spare, ["crm_mon", "-1rf"], check=False).stdout)
        return Records(
            began=began,
            ended=boottime_ns(),
            writes=site.writes,
            shots=site.list_shots(),
            notes=site.notes,
            failed_steps=site.failed_steps,
            untruths=site.untruths,
        )
