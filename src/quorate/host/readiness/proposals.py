"""Asks the agents of running resources whether they accept new parameters, with `validate-all` in a sandbox.

A failure counts only if the same call succeeds with the present parameters. Otherwise it is due to the node, the
sandbox or the agent. But some agents always fail, as nginx does without a status URL. So a failure also counts if it has
another exit code than before, and quotes a new value.
"""

from __future__ import annotations

import re
import time

from quorate.base.checks.programs import NotChecked
from quorate.model.masking.agent_output import mask_agent_output
from quorate.model.readiness import VALIDATION_SECONDS, AgentVerdict, Candidate, Look, ParameterTrial
from quorate.model.sentences import map_texts, say

from .sandboxed_tests import format_reason, validate_parameters

_WORD = re.compile(r"[\w/.-]*[\w/]")
_UNIMPLEMENTED = 3
_REJECTIONS = (1, 2, 4, 5, 6)  # OCF: error, invalid parameter, no permission, not installed, not configured


def judge_trials(request: Look) -> tuple[AgentVerdict, ...]:
    """Return a verdict for each trial. All agents together get `VALIDATION_SECONDS`."""
    deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + VALIDATION_SECONDS
    return tuple(_judge(request, trial, deadline) for trial in request.trials)


def _judge(request: Look, trial: ParameterTrial, deadline: float) -> AgentVerdict:
    def mask(text: str) -> str:
        return mask_agent_output(text, trial.secrets)

    proposal = trial.proposal
    try:
        code, output = _validate(request, trial.proposed, deadline)
        if code in (0, _UNIMPLEMENTED):
            return AgentVerdict(resource=proposal.resource, node=proposal.node)
        reason = format_reason(mask(output)) or say("commit.exit-code", code=code)
        if code not in _REJECTIONS:
            return proposal.unchecked(reason)
        old_code, old_output = _validate(request, trial.present, deadline)
        new_words = set(_WORD.findall(format_reason(output))) - set(_WORD.findall(old_output))
        if old_code != 0 and (old_code == code or new_words.isdisjoint(proposal.changes.values())):
            return proposal.unchecked(say("commit.fails-alike", why=reason))
    except NotChecked as refusal:
        return proposal.unchecked(map_texts(refusal.reason, mask))
    return AgentVerdict(resource=proposal.resource, node=proposal.node, rejection=reason)


def _validate(request: Look, candidate: Candidate, deadline: float) -> tuple[int, str]:
    seconds = deadline - time.clock_gettime(time.CLOCK_BOOTTIME)
    result = validate_parameters(request, candidate, seconds) if seconds > 0 else None
    if result is None or result.code is None:
        raise NotChecked(say("commit.too-slow", seconds=VALIDATION_SECONDS))
    return result.code, result.out
