"""The scheduler: `schedule(cib, now) -> Schedule` is a pure function that decides what the cluster should do.

`unpack` alone returns the working set (the unpacked configuration and status), which the status display shows.
`pipeline.py` lists the stages, each of which has its own package.

The functions here import what they need when they are called, because most programs that import this package never run
the scheduler.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from lxml import etree

from .working_set import WorkingSet
from .working_set.reasons import ScoreLedger

if TYPE_CHECKING:
    from .facts.in_flight import OperationKey
    from .graph.futility import CloneBans
    from .pipeline import Schedule
    from .placement.doubts import HoldsByOperation
    from .placement.failed_disks import DiskBans

BAN_PASSES_MAX = 4  # One pass finds the nodes where clone instances would wait forever; later passes ban them there.

__all__ = ["WorkingSet", "resources_refused_without_protection", "schedule", "schedule_bytes", "unpack"]


def unpack(cib: etree._Element, now: int) -> WorkingSet:
    """Return the working set for the configuration and status of a `cib` element, which is not modified. `now` is
    wall-clock seconds.
    """
    from .facts.bundles import disable_unsupported_bundles
    from .facts.configuration import unpack_configuration
    from .facts.status import unpack_status

    ws = WorkingSet(now=now, cib=cib)
    unpack_configuration(ws)
    unpack_status(ws)
    disable_unsupported_bundles(ws)
    return ws


def schedule(
    cib: etree._Element,
    now: int,
    *,
    show_scores: bool = False,
    show_utilization: bool = False,
    record_causes: bool = False,
) -> Schedule:
    """Return the transition from the CIB's status to the state that its configuration asks for. The CIB is not
    modified.

    With `record_causes`, the cause of each score change is recorded in `WorkingSet.score_ledger`, so that a placement
    can be explained.
    """
    from .placement.failed_disks import apply_disk_bans, avoid_failed_disks
    from .placement.waived_bans import apply_waivers, waive_last_bans

    def prepare(disk_bans: DiskBans, waivers: frozenset[str]) -> WorkingSet:
        ws = unpack(cib, now)
        apply_disk_bans(ws, disk_bans)
        apply_waivers(ws, waivers)
        if show_scores:
            ws.score_lines = []
        if record_causes:
            ws.score_ledger = ScoreLedger()
        if show_utilization:
            ws.utilization_records = []
        return ws

    def plan(waivers: frozenset[str]) -> Schedule:
        return avoid_failed_disks(lambda disk_bans: _plan_in_passes(lambda: prepare(disk_bans, waivers)))

    return waive_last_bans(plan)


def _plan_in_passes(prepare: Callable[[], WorkingSet], counts_guests_as_arrived: bool = False) -> Schedule:
    """Plan until no pass asks for another. `prepare` returns a new working set for each."""
    from .actions.begun_migrations import are_migrations_continued
    from .actions.in_flight import lasting_starts_and_promotions
    from .graph.futility import futile_placements
    from .pipeline import run_scheduler_stages
    from .placement.doubts import tightened_holds

    def plan_with_holds(bans: CloneBans, in_flight_keys: frozenset[OperationKey] = frozenset()) -> Schedule:
        """Plan repeatedly, until the plan starts or promotes no service that may still be active on another node.

        Each such conflict adds a "hold" for the next pass, which keeps the service where it is or keeps it stopped
        (`placement/doubts`).
        """
        holds: HoldsByOperation = {}
        while True:  # This terminates: holds only get tighter, and each can tighten at most twice.
            candidate = plan(bans, in_flight_keys, holds)
            assert candidate.working_set is not None
            tighter_holds = tightened_holds(candidate.working_set, candidate.graph)
            if tighter_holds == holds:
                return candidate
            holds = tighter_holds

    def plan(bans: CloneBans, in_flight_keys: frozenset[OperationKey], holds: HoldsByOperation) -> Schedule:
        ws = prepare()
        ws.futile_bans, ws.holds, ws.counts_guests_as_arrived = bans, holds, counts_guests_as_arrived
        # in-flight starts and promotions that this pass treats as not done yet (see `actions/in_flight`)
        ws.stage_cache["lasting"] = in_flight_keys
        return run_scheduler_stages(ws)

    bans: CloneBans = ()
    result = plan_with_holds(bans)
    for _ in range(BAN_PASSES_MAX - 1):
        assert result.working_set is not None
        new_bans = tuple(ban for ban in futile_placements(result.working_set, result.graph) if ban not in bans)
        if not new_bans:
            break
        bans = (*bans, *new_bans)
        result = plan_with_holds(bans)
    assert result.working_set is not None
    # If the plan keeps some starts or promotions that are still in flight, plan once more and treat them as not done
    # yet. Actions that depend on them then wait for their results.
    if in_flight := lasting_starts_and_promotions(result.working_set):
        result = plan_with_holds(bans, in_flight)
    assert result.working_set is not None
    if counts_guests_as_arrived or are_migrations_continued(result.working_set):
        return result
    return _plan_in_passes(prepare, counts_guests_as_arrived=True)


def schedule_bytes(data: bytes, now: int) -> Schedule:
    """Run `schedule` on a CIB given as XML, for the worker process. Raises lxml.etree.XMLSyntaxError."""
    parser = etree.XMLParser(resolve_entities=False, no_network=True, huge_tree=True, remove_comments=True)
    return schedule(etree.fromstring(data, parser), now)


def resources_refused_without_protection(cib: etree._Element, now: int) -> tuple[str, ...]:
    """Return the resources that are not started because a two-node cluster has no split-brain protection. Only the
    configuration is used.
    """
    from .constraints.defence import mark_refused_resources
    from .constraints.structure import add_internal_constraints
    from .facts.configuration import unpack_configuration
    from .pipeline import unpack_constraints

    ws = WorkingSet(now=now, cib=cib)
    unpack_configuration(ws)
    if not ws.lacks_split_brain_protection:
        return ()
    ws.can_create_actions = True
    unpack_constraints(ws)
    for rsc in ws.resources:
        add_internal_constraints(ws, rsc)
    mark_refused_resources(ws)
    return tuple(
        dict.fromkeys(rsc.top_with_bundle.id for rsc in ws.all_resources if rsc.index in ws.refused_resource_indexes)
    )
