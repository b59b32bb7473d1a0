"""Prepares the trials in which the agents of this node's running resources validate new parameters."""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from quorate.core.scheduler import Cluster
from quorate.model.readiness import Candidate, CouldStart, Look, ParameterTrial, Readiness
from quorate.model.sentences import say


def validate_proposals(
    request: CouldStart,
    plan: Look,
    cluster: Cluster,
    describe: Callable[..., Candidate],
    run_check: Callable[[Look], Readiness],
) -> Readiness:
    """Return the verdicts on the proposals for this node. Only the agent of a resource that runs here is asked."""
    node = cluster.node_by_name.get(plan.node)
    running = {rsc.id.partition(":")[0]: rsc for rsc in (node.running_resources if node is not None else ())}
    trials, verdicts = [], []
    for proposal in request.proposals:
        if proposal.node != plan.node:
            continue
        rsc = running.get(proposal.resource)
        if rsc is None or rsc.agent_class != "ocf" or not (present := describe(rsc)).program:
            verdicts.append(proposal.unchecked(say("commit.not-running")))
        elif (proposed := describe(rsc, changes=proposal.changes)).no_secret:
            verdicts.append(proposal.unchecked(proposed.no_secret))
        else:
            secrets = (*present.secrets, *proposed.secrets)
            trials.append(ParameterTrial(proposal=proposal, present=present, proposed=proposed, secrets=secrets))
    if trials:
        verdicts += run_check(msgspec.structs.replace(plan, trials=tuple(trials))).verdicts
    return Readiness(node=plan.node, verdicts=tuple(verdicts))
