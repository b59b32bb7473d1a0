"""Builds the event `AgentExited` from the exit of an agent's process, or from the reason why none could run."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from quorate.core import events as ev
from quorate.host.services.clearing import CleanupResult, format_processes
from quorate.model.masking.agent_output import mask_agent_output, mask_known_values
from quorate.model.return_codes import OCF_ERROR, OCF_NOT_INSTALLED, OCF_PERMISSION
from quorate.model.sentences import Sentence, say
from quorate.model.words import LocalizedError, table

from .plans import AgentCommand
from .process import Exit, SpawnError

table("english", "reasons")  # It could not be loaded when the reason is a lack of descriptors.

_POWER_ACTIONS = frozenset({b"action=on", b"action=off", b"action=reboot"})


def process_exit_event(
    key: str, command: AgentCommand, exit: Exit, started_at: int, secrets: Sequence[str], logged_errors: str
) -> ev.AgentExited:
    reason = exit.reason
    if exit.code < 0 and not (exit.timed_out or exit.killed):
        reason = reason or f"the agent was killed by signal {-exit.code}"
    output, errors = exit.output.decode("utf-8", "replace"), exit.errors.decode("utf-8", "replace")
    if logged_errors:
        errors = f"{errors.rstrip()}\n{logged_errors}".lstrip()
    # The list of a fence device is parsed, and a port may have the same name as the password. `pcmk_list_action` can
    # give that action any name.
    is_parsed = command.stdin is not None and exit.code == 0 and _POWER_ACTIONS.isdisjoint(command.stdin.splitlines())
    return ev.AgentExited(
        key=key,
        rc=command.ocf_code(exit.code),
        exit_code=exit.code if exit.code >= 0 else None,
        timed_out=exit.timed_out,
        killed=exit.killed,
        is_still_alive=exit.survives,
        reason=mask_agent_output(reason, secrets),
        output=output if is_parsed else mask_known_values(output, secrets),
        errors=mask_agent_output(errors, secrets),
        started_at=started_at,
        execution_ms=exit.execution_ms,
    )


def reason_fields(error: LocalizedError) -> dict[str, Any]:
    """Return the `AgentExited` fields for a reason that comes from quorate rather than from an agent."""
    return {
        "reason": str(error),
        "localized_reason": error.localized_message if isinstance(error.localized_message, Sentence) else None,
    }


def spawn_failure_event(key: str, error: SpawnError, started_at: int) -> ev.AgentExited:
    rc = OCF_NOT_INSTALLED if error.missing else OCF_PERMISSION if error.forbidden else OCF_ERROR
    return ev.AgentExited(key=key, rc=rc, is_not_installed=error.missing, started_at=started_at, **reason_fields(error))


def with_leftover_processes(exit_event: ev.AgentExited, cleanup_result: CleanupResult) -> ev.AgentExited:
    """Add the processes that a stop left behind to its result. If any survives, the stop has failed, whatever the agent
    reported.
    """
    exit_event = msgspec.structs.replace(
        exit_event,
        killed_leftovers=format_processes(cleanup_result.killed),
        running_leftovers=format_processes(cleanup_result.left_running),
    )
    if cleanup_result.read_error:
        reason = say("reasons.stop-unchecked", error=cleanup_result.read_error)
    elif cleanup_result.surviving:
        reason = say("reasons.not-stopped", processes=format_processes(cleanup_result.surviving))
    else:
        return exit_event
    return msgspec.structs.replace(exit_event, rc=OCF_ERROR, exit_code=None, **reason_fields(LocalizedError(reason)))


def fail_if_running(exit_event: ev.AgentExited, processes: tuple[str, ...]) -> ev.AgentExited:
    """Turn a probe's "not running" into a failure if the service still has processes. The cluster then stops it before
    any start.
    """
    if not processes:
        return exit_event
    fields = reason_fields(LocalizedError(say("reasons.still-running", processes=processes)))
    return msgspec.structs.replace(exit_event, rc=OCF_ERROR, exit_code=None, **fields)
