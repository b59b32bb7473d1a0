"""Simulates a whole transition on a CIB."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core.scheduler import Cluster
from quorate.core.scheduler.execution import InjectedFailure, Outcome, list_outcomes, write_outcome
from quorate.model.cib import Cib
from quorate.model.graph import Graph


def simulate_transition(
    cib: Cib, cluster: Cluster, graph: Graph, failures: Sequence[InjectedFailure] = ()
) -> list[Outcome]:
    """Record the outcomes of a whole transition, and return them."""
    outcomes = list_outcomes(graph, failures)
    for outcome in outcomes:
        write_outcome(cib, cluster, outcome)
    return outcomes
