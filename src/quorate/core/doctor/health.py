"""Finding about nodes that are not healthy: what a health agent or the node itself has noticed, and whether anything follows from it."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.cib import Cib
from quorate.model.sentences import say

from .facts import Facts
from .findings import Finding, Severity

CODE = "node-unhealthy"
HEALTH = "#health"
STRATEGY = "crm configure property node-health-strategy=migrate-on-red"


def findings(facts: Facts) -> Iterator[Finding]:
    if facts.cib is None or facts.running is None or facts.is_planned:
        return
    strategy = facts.options.node_health_strategy
    for node in facts.running.status.nodes:
        if (names := red(facts.cib, node.name)) and node.in_view:
            yield Finding(
                code=CODE,
                severity=Severity.WARNING,
                what=say("doctor.node-unhealthy" if strategy == "none" else "doctor.node-unhealthy-left", node=node.name, names=names),
                where=node.name,
                remedy=say("doctor.mend-or-leave" if strategy == "none" else "doctor.mend-node"),
                lines=(STRATEGY,) if strategy == "none" else (),
            )


def red(cib: Cib, node: str) -> tuple[str, ...]:
    """The names of a node's health attributes that are red."""
    holders = (*cib.root.iterfind("configuration/nodes/node"), *cib.status.iterchildren("node_state"))
    pairs = (pair for holder in holders if holder.get("uname") == node for pair in holder.iter("nvpair"))
    found = (pair.get("name", "") for pair in pairs if (pair.get("value") or "").lower() == "red")
    return tuple(dict.fromkeys(name for name in found if name.startswith(HEALTH)))
