"""The first stage of the scheduler: `unpack` says what a CIB means.

Source: docs/dev/scheduler/state.md.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..cluster import Assumptions, Cluster
from ..configuration import read_configuration, review_agent_settings
from .assembly import Assembly
from .conclusions import assume_fenced, draw_conclusions, fence_for_impossible_stops
from .fail_counts import retry_failed_starts
from .findings import Hold
from .locks import settle_locks
from .migrations import continue_migrations, leave_guests_in_maintenance
from .survey import Survey
from .tallies import Tallies

if TYPE_CHECKING:
    from lxml import etree


def unpack(cib: etree._Element, now: int, assumptions: Assumptions | None = None, with_status: bool = True) -> Cluster:
    """Return the cluster that a `cib` element describes at the wall-clock second `now`.

    Without `assumptions`, the result is the state as it is shown. With them, even empty ones, it is the basis of a plan:
    begun migrations are listed, and of several copies of a harmless service all but one are surplus.
    """
    tallies = Tallies(read_configuration(cib, now))
    if with_status:
        Survey(tallies).run()
        leave_guests_in_maintenance(tallies)
        retry_failed_starts(tallies, assumptions.withheld_retries if assumptions else ())
    if assumptions is None:
        draw_conclusions(tallies)
        settle_locks(tallies, is_planning=False)
        return Assembly(tallies, Assumptions()).build()
    for name, reason in assumptions.fenced.items():
        assume_fenced(tallies, tallies.node_by_name[name], reason)
    draw_conclusions(tallies)
    fence_for_impossible_stops(tallies)
    settle_locks(tallies, is_planning=True)
    continue_migrations(tallies, assumptions.counts_guests_as_arrived)
    for rsc in filter(None, map(tallies.find, assumptions.blocked)):
        rsc.block(is_serving=rsc.hold is not Hold.BLOCKED)
    review_agent_settings(tallies.inventory, [node.settings for node in tallies.nodes])
    cluster = Assembly(tallies, assumptions).build()
    if cluster.overlaps.harmless_ids:
        from .overlaps import set_surplus_aside  # It is imported late, so that short commands start faster.

        if set_surplus_aside(cluster, tallies):
            return Assembly(tallies, assumptions).build()
    return cluster
