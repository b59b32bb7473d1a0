"""Builds the status output about arbiters, for the cluster status and for `quorate arbiters`.

An arbiter is something other than a node that helps to decide which partition may continue. Depending on its kind, it
grants a vote for the time of a lease, objects to a node, or postpones a failover. `Arbitration.states` holds this
node's state for each arbiter that is polled: `effective_verdict` is the answer in effect, and `last_answer` is the
result of the latest poll. A banner is a warning at the top of the status.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from quorate.core.arbitration.interface import ArbitrationView
from quorate.model.arbiters import Verdict
from quorate.model.cib.private import get_any_attribute
from quorate.model.ids import MILLISECOND
from quorate.model.messages.protocol import ArbiterState
from quorate.model.sentences import Sentence, say
from quorate.model.state.arbiter_checks import ATTRIBUTE, FailedCheck, decode_failures
from quorate.model.words import in_words

from .cluster import ClusterView


def arbiter_banners(arbitration: ArbitrationView) -> list[Sentence]:
    """Return a status banner for each arbiter that objects to a node, does not answer or refuses this configuration.

    The last two come from this node's own poll. `failed_check_banners` has what the other members know.
    """
    messages = []
    for state in arbitration.states:
        objections = {
            name: answer
            for name, answer in sorted(state.verdicts_by_holder.items())
            if answer.verdict is Verdict.OBJECTS
        }
        if objections:
            detail = next(iter(objections.values())).detail
            messages.append(
                say("manager.arbiter-objects", name=state.arbiter.name, nodes=tuple(objections), detail=detail)
            )
        elif state.last_answer is not None and state.last_answer.verdict is Verdict.SILENT:
            problem = state.last_answer.detail or say("manager.no-answer")
            messages.append(say("manager.arbiter-silent", name=state.arbiter.name, detail=problem))
        elif state.last_answer is not None and state.last_answer.verdict is Verdict.STALE:
            if state.arbiter.kind == "disk":
                messages.append(say("manager.disk-stale", name=state.arbiter.name))
            else:
                messages.append(say("manager.arbiter-stale", name=state.arbiter.name))
    return messages


def failed_check_banners(cluster: ClusterView, arbitration: ArbitrationView) -> Iterator[Sentence]:
    """Yield a status banner for each arbiter that members could not use. Those with the same reason share one."""
    for state in arbitration.states:
        failures = failed_checks(cluster, state.arbiter.name)
        if state.last_answer is not None and state.last_answer.verdict in (Verdict.SILENT, Verdict.STALE):
            failures.pop(cluster.node, None)  # `arbiter_banners` reports it.
        for failure in dict.fromkeys(failures.values()):
            nodes = tuple(node for node in failures if failures[node] == failure)
            code = "manager.arbiter-refuses-node" if failure.is_refusal else "manager.arbiter-silent-to-node"
            yield say(code, name=failure.arbiter, nodes=nodes, detail=failure.reason)


def failed_checks(cluster: ClusterView, arbiter: str) -> dict[str, FailedCheck]:
    """Return the failure that each member has published about an arbiter, by node."""
    return {
        node: failure
        for node in sorted(cluster.situation.online)
        for failure in decode_failures(get_any_attribute(cluster.state.cib, node, ATTRIBUTE))
        if failure.arbiter == arbiter
    }


def arbiter_states(cluster: ClusterView, arbitration: ArbitrationView, now: int) -> Iterator[ArbiterState]:
    """Yield a summary of each arbiter for the cluster status."""
    for arbiter in arbitration.arbiters:
        state = next((state for state in arbitration.states if state.arbiter is arbiter), None)
        if state is None:  # this arbiter is not polled: it only postpones failovers
            delayed_nodes = tuple(hold.node for hold in arbitration.delay_holds(now))
            message = say("manager.postpones", nodes=delayed_nodes) if delayed_nodes else None
            detail = in_words(message) if message is not None else ""
            yield ArbiterState(
                name=arbiter.name,
                kind=arbiter.kind,
                granted=not delayed_nodes,
                detail=detail,
                localized_detail=message,
            )
        else:
            failures = failed_checks(cluster, arbiter.name)
            yield ArbiterState(
                name=arbiter.name,
                kind=arbiter.kind,
                granted=state.effective_verdict is not None and state.effective_verdict.is_in_force(now),
                last_verdict=state.last_answer.verdict.value if state.last_answer is not None else "",
                detail=state.last_answer.detail if state.last_answer is not None else "",
                unanswered_nodes=tuple(node for node, failure in failures.items() if not failure.is_refusal),
            )


def arbiters_report(cluster: ClusterView, arbitration: ArbitrationView, now: int) -> dict[str, Any]:
    """Return the data that `quorate arbiters` shows, as plain values that can be serialized."""
    arbiter_status = arbitration.status(now)
    rows = []
    for arbiter in arbitration.arbiters:
        state = next((state for state in arbitration.states if state.arbiter is arbiter), None)
        answer = state.effective_verdict if state is not None else None
        last_answer = state.last_answer if state is not None else None
        rows.append(
            {
                "name": arbiter.name,
                "kind": arbiter.kind,
                "nature": arbiter.nature.value,
                "votes": arbiter.quorum_votes,
                "hold": arbiter.always_holds_grant,  # whether the vote is held even while no node is lost
                "lease_ms": arbitration.lease_ms(arbiter),
                "word": answer.verdict.value if answer is not None else "",  # the answer in effect
                "counts": answer is not None and answer.is_in_force(now),
                "left_ms": max(0, answer.expires_at - now) // MILLISECOND if answer is not None else 0,
                "holder": (answer.holder if answer is not None else "")
                or (last_answer.holder if last_answer is not None else ""),
                "token": answer.token if answer is not None else 0,  # the grant's fencing token
                "last": last_answer.verdict.value if last_answer is not None else "",
                "last_ms": (now - state.last_answer_at) // MILLISECOND
                if state is not None and last_answer is not None
                else -1,
                "detail": last_answer.detail
                if last_answer is not None
                else (answer.detail if answer is not None else ""),
                "failed_checks": {
                    node: failure.reason for node, failure in failed_checks(cluster, arbiter.name).items()
                },
            }
        )
    electorate, situation = cluster.electorate, cluster.situation
    return {
        "node": cluster.node,
        "dc": situation.dc or "",
        "arbiters": rows,
        "votes": arbitration.facts.votes + arbiter_status.granted_votes,
        "needed": electorate.needed_votes,
        "expected": electorate.expected_votes + electorate.arbiter_votes,
        "voters": dict(electorate.votes),
        "tie_breaker": electorate.tie_breaker or "",
        "two_node": electorate.allows_dual_quorum,
        "deliberating": situation.rights.is_decision_pending,  # whether a decision is still awaited
        "objections": list(arbiter_status.objections),
        "postponed": list(situation.postponed_nodes),
        # the operators' failover decisions, by lost node
        "words": {lost.name: lost.decision for lost in arbitration.facts.lost_nodes if lost.decision},
        # ms until each lost node has certainly self-fenced
        "lapses": [[name, max(0, at - now) // MILLISECOND] for name, at in situation.self_fence_deadlines],
        # the permissions that this partition lacks, with reasons
        "missing": [list(reason) for reason in situation.rights.denial_reasons],
        "policy": situation.rights.policy,
    }
