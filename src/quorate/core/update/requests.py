"""Applies an operator's request (plan, begin, resume or abandon) to the state of a rolling update.

A run is one rolling update of the cluster, and a turn is one node's part in it. A run goes through steps
(`UpdateStep`). The first is the survey, which finds out which package versions are to be installed.

A run can be paused in two ways. It is "stopped" after a problem, and "held" once it has updated as many nodes as the
operator asked for.
"""

from __future__ import annotations

from msgspec.structs import replace

from quorate.model.messages.update import UpdateChange
from quorate.model.sentences import LocalizedText, say
from quorate.model.update import PAUSED_STEPS, NodeUpdateTurn, UpdateRun, Updates, UpdateStep

from .facts import UpdateFacts
from .steps import cluster_problem, enter_step, with_run

_OUT_OF_SERVICE_STEPS = (  # The node is out of service, so abandoning the run waits until it is back.
    UpdateStep.INSTALLING,
    UpdateStep.CHECKING,
)


def apply_request(updates: Updates, request: UpdateChange, facts: UpdateFacts, user: str) -> Updates | LocalizedText:
    """Return the update state after the request, or a message that says why the request is refused.

    This function does not increment the state's serial number.
    """
    run = updates.run
    if request.verb == "plan":
        return _plan_run(updates, request, facts, user)
    if run is None or request.run_id not in ("", run.id):
        return say("update.no-run")
    if request.verb == "abandon":
        is_node_out = run.step in _OUT_OF_SERVICE_STEPS
        return with_run(
            updates,
            replace(run, is_abandon_pending=True)
            if is_node_out
            else enter_step(run, UpdateStep.ABANDONED, facts.wall_clock_s),
        )
    if request.verb == "begin":
        next_run = _begin_run(run, request, facts) if run.step is UpdateStep.PLANNED else say("update.no-run")
    else:
        next_run = _resume_run(run, facts) if run.step in PAUSED_STEPS else say("update.not-stopped")
    return with_run(updates, next_run) if isinstance(next_run, UpdateRun) else next_run


def _plan_run(updates: Updates, request: UpdateChange, facts: UpdateFacts, user: str) -> Updates | LocalizedText:
    if updates.run is not None:
        return say("update.another", by=updates.run.requested_by)  # Another update is in progress.
    if updates.reboot_permit is not None:
        return say("update.reboots", node=updates.reboot_permit.node)
    nodes = tuple(dict.fromkeys(turn.node for turn in request.node_turns))
    if unknown_node := next((name for name in nodes if name not in facts.nodes), None):
        return say("update.no-node", node=unknown_node, nodes=facts.nodes)
    if cause := cluster_problem(facts):
        return say("update.not-well", cause=cause)  # The cluster is not healthy.
    turns = tuple(NodeUpdateTurn(node=name) for name in nodes)
    run = UpdateRun(
        id=request.run_id,
        requested_by=request.requested_by or user,
        began_at=facts.wall_clock_s,
        step_began_at=facts.wall_clock_s,
        node_turns=turns,
        options=request.options,
    )
    return replace(updates, run=run)


def _begin_run(run: UpdateRun, request: UpdateChange, facts: UpdateFacts) -> UpdateRun | LocalizedText:
    """Confirm a planned run. The request sets the order of the nodes, and the services to try on each updated node."""
    turn_by_node = {turn.node: turn for turn in run.node_turns}
    if sorted(turn.node for turn in request.node_turns) != sorted(turn_by_node):
        return say("update.no-run")
    if cause := cluster_problem(facts):
        return say("update.not-well", cause=cause)
    turns = tuple(replace(turn_by_node[turn.node], trial_services=turn.trial_services) for turn in request.node_turns)
    return enter_step(run, UpdateStep.FETCHING, facts.wall_clock_s, node_turns=turns, is_approved=True)


def _resume_run(run: UpdateRun, facts: UpdateFacts) -> UpdateRun | LocalizedText:
    """Resume a stopped or held run. Normally the remaining nodes get the same package versions as the first one.

    If the run stopped because of a problem on the node being updated, the survey is repeated, because a package may
    have been fixed or withdrawn since. That node is then updated first.
    """
    if not run.is_approved:
        return say("update.only-planned")
    if cause := cluster_problem(facts):
        return say("update.not-well", cause=cause)
    # A suspect node has been modified, and has not passed all checks since.
    needs_survey = not run.is_download_done or (run.current_turn is not None and run.current_turn.is_suspect)
    return enter_step(
        run,
        UpdateStep.SURVEYING if needs_survey else UpdateStep.WAITING,
        facts.wall_clock_s,
        has_started_node=False,
        is_download_done=not needs_survey,
    )
