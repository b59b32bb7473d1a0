"""What the manager and the commands refuse, as HTTP has it: Pacemaker's exit code gives the status."""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.messages import protocol
from quorate.model.reports import ExitCode
from quorate.model.sentences import Said, say

from ..cluster import Refused
from ..reading.texts import quoted

STATUSES: Mapping[int, int] = {
    ExitCode.INSUFFICIENT_PRIV: 403,
    ExitCode.NOPERM: 403,
    ExitCode.USAGE: 400,
    ExitCode.DATAERR: 422,
    ExitCode.CONFIG: 422,
    ExitCode.NOSUCH: 404,
    ExitCode.OLD: 412,
    ExitCode.DISCONNECT: 503,
    ExitCode.TEMPFAIL: 503,
    ExitCode.INDETERMINATE: 504,
    ExitCode.TIMEOUT: 504,
}  # all others: it cannot be done at present


def refused_with(rc: int, why: Said, *, remedy: Said = "") -> Refused:
    """The refusal for an exit code and a reason. It may quote what was refused, and so a secret."""
    try:
        code = ExitCode(rc).name.lower().replace("_", "-")
    except ValueError:
        code = "error"
    return Refused(STATUSES.get(rc, 409), code, quoted(why), remedy=remedy, rc=rc or 1)


def refused(answer: protocol.Answer) -> Refused:
    """The refusal for an answer that is not the one that was asked for."""
    if isinstance(answer, protocol.Reply):
        return refused_with(answer.rc, answer.said or answer.message or say("reasons.refused"))
    return Refused(503, "protocol", say("reasons.no-sense"), rc=76)
