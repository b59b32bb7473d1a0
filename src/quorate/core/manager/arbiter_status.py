"""Builds the status output about arbiters, for the cluster status and for `quorate arbiters`.

An arbiter is something other than a node that helps to decide which partition may continue. Depending on its kind, it
grants a vote for the time of a lease, objects to a node, or postpones a failover. `Arbitration.states` holds this
node's state for each arbiter that is polled: `effective_verdict` is the answer in effect, and `last` is the result of
the latest poll. A banner is a warning at the top of the status.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

from quorate.core.arbitration.machine import Arbitration
from quorate.model.arbiters import Verdict
from quorate.model.ids import MILLISECOND
from quorate.model.messages.protocol import ArbiterState
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

from .cluster import KnownCluster


def banners(arbitration: Arbitration) -> list[Sentence]:
    """Return a status banner for each arbiter that objects to a node or does not answer.

    Only the node that polls an arbiter knows that it does not answer.
    """
    messages = []
    for line in arbitration.states:
        objections = {name: answer for name, answer in sorted(line.words.items()) if answer.verdict is Verdict.OBJECTS}
        if objections:
            detail = next(iter(objections.values())).detail
            messages.append(
                say("manager.arbiter-objects", name=line.arbiter.name, nodes=tuple(objections), detail=detail)
            )
        elif line.last is not None and line.last.verdict is Verdict.SILENT:
            problem = line.last.detail or say("manager.no-answer")
            messages.append(say("manager.arbiter-silent", name=line.arbiter.name, detail=problem))
    return messages


def states(arbitration: Arbitration, postponed: Collection[str], now: int) -> Iterator[ArbiterState]:
    """Yield a summary of each arbiter for the cluster status.

    `postponed` names the lost nodes whose failover is postponed.
    """
    for arbiter in arbitration.arbiters:
        line = next((line for line in arbitration.states if line.arbiter is arbiter), None)
        if line is None:  # this arbiter is not polled: it only postpones failovers
            message = say("manager.postpones", nodes=tuple(postponed)) if postponed else None
            detail = in_words(message) if message is not None else ""
            yield ArbiterState(name=arbiter.name, kind=arbiter.kind, granted=not postponed, detail=detail, said=message)
        else:
            yield ArbiterState(
                name=arbiter.name,
                kind=arbiter.kind,
                granted=line.heard is not None and line.heard.is_in_force(now),
                last=line.last.verdict.value if line.last is not None else "",
                detail=line.last.detail if line.last is not None else "",
            )


def arbiters_report(cluster: KnownCluster, arbitration: Arbitration, now: int) -> dict[str, Any]:
    """Return the data that `quorate arbiters` shows, as plain values that can be serialized."""
    arbiter_status = arbitration.status(now)
    rows = []
    for arbiter in arbitration.arbiters:
        line = next((line for line in arbitration.states if line.arbiter is arbiter), None)
        answer = line.heard if line is not None else None
        last = line.last if line is not None else None
        rows.append(
            {
                "name": arbiter.name,
                "kind": arbiter.kind,
                "nature": arbiter.nature.value,
                "votes": arbiter.weight,
                "hold": arbiter.hold,
                "lease_ms": arbitration.lease_ms(arbiter),
                "word": answer.verdict.value if answer is not None else "",
                "counts": answer is not None and answer.is_in_force(now),
                "left_ms": max(0, answer.until - now) // MILLISECOND if answer is not None else 0,
                "holder": (answer.holder if answer is not None else "") or (last.holder if last is not None else ""),
                "token": answer.token if answer is not None else 0,
                "last": last.verdict.value if last is not None else "",
                "last_ms": (now - line.last_at) // MILLISECOND if line is not None and last is not None else -1,
                "detail": last.detail if last is not None else (answer.detail if answer is not None else ""),
            }
        )
    electorate, situation = cluster.electorate, cluster.situation
    return {
        "node": cluster.node,
        "dc": situation.dc or "",
        "arbiters": rows,
        "votes": arbitration.facts.votes + arbiter_status.granted,
        "needed": electorate.needed,
        "expected": electorate.expected + electorate.arbiter_votes,
        "voters": dict(electorate.votes),
        "tie_breaker": electorate.tie_breaker or "",
        "two_node": electorate.shares_quorum,
        "deliberating": situation.rights.deliberating,
        "objections": list(arbiter_status.objections),
        "postponed": list(situation.postponed),
        "words": {lost.name: lost.word for lost in arbitration.facts.lost if lost.word},
        "lapses": [[name, max(0, at - now) // MILLISECOND] for name, at in situation.lapsed_at],
        "missing": [list(reason) for reason in situation.rights.why],
        "policy": situation.rights.policy,
    }
