"""What a node writes to its own log about the run of a resource agent."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.cib.status import is_failed_result

from . import queue, results
from .queue import AgentJob


def report_leftovers(job: AgentJob, event: ev.AgentExited, effects: fx.Effects) -> None:
    """Report an agent that could not be killed, and the processes that a stop has left behind."""
    if event.is_still_alive:  # the agent could not be killed
        effects.report("error", "agent-survives", resource=job.request.resource, operation=job.request.operation)
    for code, processes in (
        ("stop-ended-more", event.killed_leftovers),
        ("stop-left-others", event.running_leftovers),
    ):
        if processes:
            effects.report("notice", code, resource=job.request.resource, processes=", ".join(processes))


def report_stderr(job: AgentJob, event: ev.AgentExited, outcome: results.ActionOutcome, effects: fx.Effects) -> None:
    """Write the agent's standard error to this node's log, unless a monitor repeats its output or its success."""
    failed = is_failed_result(outcome[0], outcome[1], job.request.key)
    monitor, stderr_hash = job.recurring_monitor, hash(event.errors) if event.errors else 0
    if monitor is not None:
        previous_hash, monitor.stderr_hash = monitor.stderr_hash, stderr_hash
        if previous_hash == stderr_hash or (not failed and monitor.last_result is not None):
            return
    if job.is_own_probe or job.failed_tries:
        # Probes and retries would repeat the same output, and a final failure puts it into the history anyway.
        return
    fields = {"resource": job.request.resource, "operation": job.request.operation}
    effects += fx.agent_reports(event.errors, failed=failed, **fields)


def report_slowness(job: AgentJob, event: ev.AgentSlow, now: int, effects: fx.Effects) -> None:
    """Diagnose a slow action, and report the cause if it is new."""
    if facts := results.select_known_facts(event.facts):
        diagnosis = queue.diagnose_from_facts(facts, now - job.begun_at)
    else:
        diagnosis = queue.diagnose(event.sample, job.diagnosis, now - job.begun_at)
    is_new_cause = job.diagnosis is None or diagnosis.cause_key != job.diagnosis.cause_key
    job.diagnosis = diagnosis
    if is_new_cause:
        effects += queue.slow_action_reports(job.request, diagnosis, event.sample)
