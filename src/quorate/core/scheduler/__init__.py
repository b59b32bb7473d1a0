"""Decides what the cluster should do: `schedule(cib, now) -> Schedule`, a pure function.

`unpack` alone gives the working set that the monitor shows. The stages stand in `pipeline.py`, each with a folder of its own.
What the functions here need is imported when they are called: most programs that import this package never decide anything.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from lxml import etree

from .working_set import WorkingSet
from .working_set.reasons import Ledger

if TYPE_CHECKING:
    from .facts.under_way import Place
    from .graph.futility import Bans
    from .pipeline import Schedule
    from .placement.doubts import Holds

LOOKS_MAX = 4  # one that shows where instances wait in vain, and those without them

__all__ = ["WorkingSet", "refused_resources", "schedule", "schedule_bytes", "unpack"]


def unpack(cib: etree._Element, now: int) -> WorkingSet:
    """Configuration and status of a CIB (an element `cib`, not modified) as a working set. `now` is wall seconds."""
    from .facts.bundles import rest
    from .facts.configuration import unpack_configuration
    from .facts.status import unpack_status

    ws = WorkingSet(now=now, cib=cib)
    unpack_configuration(ws)
    unpack_status(ws)
    rest(ws)
    return ws


def schedule(
    cib: etree._Element,
    now: int,
    *,
    show_scores: bool = False,
    show_utilization: bool = False,
    explained: bool = False,
) -> Schedule:
    """The transition that leads from the CIB's status to what its configuration asks for. The CIB is not modified.

    `explained`: what changed each score is kept in the working set's ledger."""
    from .actions.under_way import lasting
    from .graph.futility import vain
    from .pipeline import run
    from .placement.doubts import tightened_holds

    def look(bans: Bans, begun: frozenset[Place] = frozenset()) -> Schedule:
        holds: Holds = {}
        while True:  # holds only get tighter, and each has two steps
            planned = plan(bans, begun, holds)
            assert planned.working_set is not None
            tighter = tightened_holds(planned.working_set, planned.graph)
            if tighter == holds:
                return planned
            holds = tighter

    def plan(bans: Bans, begun: frozenset[Place], holds: Holds) -> Schedule:
        ws = unpack(cib, now)
        ws.vain, ws.holds = bans, holds
        ws.extra["lasting"] = begun
        if show_scores:
            ws.score_lines = []
        if explained:
            ws.ledger = Ledger()
        if show_utilization:
            ws.rooms = []
        return run(ws)

    bans: Bans = ()
    done = look(bans)
    for _ in range(LOOKS_MAX - 1):
        assert done.working_set is not None
        more = tuple(ban for ban in vain(done.working_set, done.graph) if ban not in bans)
        if not more:
            break
        bans = (*bans, *more)
        done = look(bans)
    assert done.working_set is not None
    if begun := lasting(done.working_set):
        done = look(bans, begun)
    return done


def schedule_bytes(data: bytes, now: int) -> Schedule:
    """`schedule` for the worker process: the CIB as XML. Raises lxml.etree.XMLSyntaxError."""
    parser = etree.XMLParser(resolve_entities=False, no_network=True, huge_tree=True, remove_comments=True)
    return schedule(etree.fromstring(data, parser), now)


def refused_resources(cib: etree._Element, now: int) -> tuple[str, ...]:
    """The configured resources that are refused where two nodes have no defence, by the configuration alone."""
    from .constraints.defence import note_refused
    from .constraints.structure import internal_constraints
    from .facts.configuration import unpack_configuration
    from .pipeline import unpack_constraints

    ws = WorkingSet(now=now, cib=cib)
    unpack_configuration(ws)
    if not ws.undefended:
        return ()
    ws.acting = True
    unpack_constraints(ws)
    for rsc in ws.resources:
        internal_constraints(ws, rsc)
    note_refused(ws)
    return tuple(dict.fromkeys(rsc.top_with_bundle.id for rsc in ws.all_resources if rsc.index in ws.refused))
