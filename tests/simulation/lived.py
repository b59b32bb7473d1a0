"""Builders for the CIBs of simulated clusters that have a past."""

from __future__ import annotations

from quorate.analysis.prediction import EventSimulation
from quorate.analysis.proof.proof import form_cluster
from quorate.diagnosis.prediction import (
    LiveState,
    ServiceMoves,
    predict,
)
from quorate.model.cib import Cib
from quorate.model.settings import Settings
from quorate.simulation.node import WALL_EPOCH

from .proved import clone, service, settings

STORE = settings(more='[store]\nnodes = ["db1", "db2"]\n')
LEADER = "service-main-leader"
FOLLOWS = (
    '<rsc_location id="at-primary" rsc="web"><rule id="r" score="-INFINITY">'
    f'<expression id="e" attribute="{LEADER}" operation="not_defined"/></rule></rsc_location>'
)
HOME = '<rsc_location id="home" rsc="web" node="db1" score="50"/>'
DATABASE = clone("db-clone", service("db", agent="Stateful"), promotable="true")
TIMES = {("web", "start"): 3_000, ("web", "stop"): 1_000, ("db", "promote"): 2_000, ("db", "demote"): 1_000}


def running(configuration: Cib, moves: dict[str, str], chosen: Settings | None = None) -> Cib:
    """Return the CIB of a cluster that has run the configuration, after moves whose constraints were cleared again."""
    chosen = chosen or settings()
    simulation = EventSimulation(TIMES)
    state = LiveState(cib=form_cluster(chosen, configuration, TIMES)[0].copy_cib(), now=WALL_EPOCH, settings=chosen)
    for resource, node in moves.items():
        predict(state, ServiceMoves(resource=resource, node=node), simulation.time_outages)
        state = simulation.state_afterwards(state) or state
    for location in state.cib.configuration.xpath("constraints/*[starts-with(@id, 'cli-')]"):
        location.getparent().remove(location)
    return state.cib.copy()
