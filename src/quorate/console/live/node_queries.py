"""Asks the peer RPC service for what the unprivileged console cannot read itself: agents, history, log, the
doctor's findings and recorded durations.
"""

from __future__ import annotations

from typing import cast

import msgspec

from quorate.model.agents import AgentError, AgentMetadata, parse_metadata
from quorate.model.encoding.untrusted import decode_json
from quorate.model.messages import console_logins, protocol
from quorate.model.messages.console_logins import HistoryChange, LogExcerpt, NodeQuery
from quorate.model.messages.doctor_report import DoctorReport
from quorate.model.readiness import AgentVerdict, ParameterProposal
from quorate.model.reports import ExitCode
from quorate.model.sentences import LocalizedText
from quorate.model.storage.drbd import DrbdReport

from ..cluster import Principal, RequestRefused
from ..values import Incident
from .connection import (
    ManagerConnection,
    ManagerUnavailable,
    refusal_for_answer,
    refusal_for_code,
)
from .visible_status import manager_unavailable_error

QUERY_TIMEOUT_SECONDS = 70.0
DOCTOR_TIMEOUT_SECONDS = console_logins.DOCTOR_SECONDS_MAX + 10.0
LOG_MARGIN_SECONDS = 60  # How much of the log is shown before and after an incident.
LOG_PERIOD_SECONDS_MAX = 3600


class _RefusalDetails(msgspec.Struct):
    said: LocalizedText = ""


class NodeReader:
    """Sends each query with the user's credential. Every method may raise RequestRefused."""

    def __init__(self, connection: ManagerConnection) -> None:
        self._connection = connection

    async def agents(self, principal: Principal) -> tuple[str, ...]:
        return tuple(cast(list[str], await self._ask(NodeQuery(proof=principal.credential, subject="agents"))))

    async def metadata(self, principal: Principal, agent: str) -> AgentMetadata:
        xml = await self._ask(NodeQuery(proof=principal.credential, subject="metadata", agent=agent))
        try:
            return parse_metadata(cast(bytes, xml), agent)
        except AgentError as error:
            raise refusal_for_code(ExitCode.ERROR, error.report.problem) from None

    async def verdicts(
        self, principal: Principal, proposals: tuple[ParameterProposal, ...]
    ) -> tuple[AgentVerdict, ...]:
        """Return what the agents say about new parameters, or why they were not asked."""
        try:
            data = await self._ask(NodeQuery(proof=principal.credential, subject="verdicts", proposals=proposals))
        except RequestRefused as refusal:
            return tuple(proposal.unchecked(str(refusal)) for proposal in proposals)
        return msgspec.convert(data, tuple[AgentVerdict, ...])

    async def drbd_reports(
        self, principal: Principal, resources: tuple[tuple[str, str], ...]
    ) -> tuple[DrbdReport, ...]:
        """Return a report for each name and configuration file. It is empty if the node could not be asked."""
        try:
            data = await self._ask(NodeQuery(proof=principal.credential, subject="drbd", drbd_resources=resources))
        except RequestRefused:
            return tuple(DrbdReport(resource=name) for name, _ in resources)
        return msgspec.convert(data, tuple[DrbdReport, ...])

    async def history(self, principal: Principal) -> tuple[HistoryChange, ...]:
        data = await self._ask(NodeQuery(proof=principal.credential, subject="history"))
        return decode_json(cast(bytes, data), tuple[HistoryChange, ...])

    async def past_configuration(self, principal: Principal, number: str) -> bytes:
        """Return a CIB from the history. It contains secrets, and must never reach a client."""
        return cast(
            bytes, await self._ask(NodeQuery(proof=principal.credential, subject="configuration", number=number))
        )

    async def doctor_report(self, principal: Principal) -> DoctorReport:
        data = await self._ask(NodeQuery(proof=principal.credential, subject="doctor"), DOCTOR_TIMEOUT_SECONDS)
        return decode_json(cast(bytes, data), DoctorReport)

    async def full_check(self, principal: Principal) -> DoctorReport:
        """Return a report of the doctor that reuses no earlier comparison of the nodes."""
        data = await self._ask(NodeQuery(proof=principal.credential, subject="check"), DOCTOR_TIMEOUT_SECONDS)
        return decode_json(cast(bytes, data), DoctorReport)

    async def log(self, principal: Principal, incident: Incident, now: int) -> LogExcerpt:
        since = max(0, incident.began_at - LOG_MARGIN_SECONDS)
        until = min(max(incident.ended_at or now, since) + LOG_MARGIN_SECONDS, since + LOG_PERIOD_SECONDS_MAX)
        data = await self._ask(NodeQuery(proof=principal.credential, subject="log", since=since, until=until))
        return decode_json(cast(bytes, data), LogExcerpt)

    async def durations(self, principal: Principal) -> dict[tuple[str, ...], int]:
        """Return the durations of agent actions that this node has recorded, in milliseconds."""
        data = await self._ask(NodeQuery(proof=principal.credential, subject="durations"))
        return dict(decode_json(cast(bytes, data), list[tuple[tuple[str, ...], int]]))

    async def _ask(self, query: NodeQuery, timeout_seconds: float = QUERY_TIMEOUT_SECONDS) -> object:
        try:
            answer = await self._connection.ask(query, timeout_seconds)
        except ManagerUnavailable as error:
            raise manager_unavailable_error(error) from None
        if not isinstance(answer, protocol.Reply):
            raise refusal_for_answer(answer)
        if answer.rc:
            raise refusal_for_code(
                answer.rc, msgspec.convert(answer.data or {}, _RefusalDetails).said or answer.message
            )
        return answer.data
