"""Implements the web console's `Cluster` interface by talking to the manager.

The work itself is done in the packages `live`, `reading` and `actions`. A *staged change* is an uploaded configuration
that is not committed yet, and a `Proof` is the result of a fault simulation. `Why` explains a resource's
placement, `Effects` describes what an action would do, and `Done` is the result of an executed action.

`principal.incident` is set if the user came through the signed link in an alert, and names that alert's incident.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping
from pathlib import Path

import msgspec

from quorate.base.local_time import local_now
from quorate.host import clock
from quorate.model.masking.masks import SecretMasker
from quorate.model.messages.console_logins import HistoryChange, LogExcerpt
from quorate.model.messages.doctor_report import DoctorReport
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import say
from quorate.model.settings import Settings

from .actions.changes import StagedChangeFile
from .actions.drafts import drafted_definitions, drafted_inheritance
from .cluster import ALERT_LINK_ANSWERS, Principal, RequestRefused
from .configuration_values import Agent, Definition, Definitions, Edits, Inheritance
from .live.actions import ActionService
from .live.connection import ManagerConnection
from .live.doctor import DoctorCache
from .live.node_queries import NodeReader
from .live.submitter import RequestSubmitter
from .live.visible_status import StatusViewer, incident_only_error, monotonic_seconds
from .live.workers import Workers
from .reading import status as status_reading
from .reading.agents import describe_agent
from .reading.incidents import incident_records, timeline
from .reading.resources import explain_placement
from .reading.snapshot import ClusterSnapshot
from .values import Change, ConsoleAction, Done, Effects, Fencing, Incident, Proof, Status, TimeLine, Why


class LiveCluster:
    """The running cluster, as the pages and the API see it.

    `socket` leads to a local proxy process, which authorizes each request and forwards it to the manager.

    `console_urls` has the URL of each node's console.

    `settings` are this node's settings. They are used to run the checks of `quorate doctor` on a change.

    `store` persists staged changes. Without it they are lost when the process exits.
    """

    def __init__(
        self,
        socket: Path,
        *,
        console_urls: Mapping[str, str] | None = None,
        settings: Settings | None = None,
        store: StagedChangeFile | None = None,
        workers: Workers | None = None,
    ) -> None:
        self._console_urls = console_urls or {}
        self._change_event = asyncio.Event()
        self._changed_at = 0.0
        self._connection = ManagerConnection(socket, self._on_change)
        self._viewer = StatusViewer(self._connection)
        self._node = NodeReader(self._connection)
        self._doctor = DoctorCache(self._node.doctor_report)
        self._actions = ActionService(
            self._viewer,
            RequestSubmitter(self._connection),
            settings,
            store or StagedChangeFile(),
            workers or Workers(),
            self._node,
        )

    async def close(self) -> None:
        self._doctor.close()
        await self._actions.close()
        await self._connection.close()

    async def raw_status(self) -> StatusReply:
        return await self._viewer.console_status()

    async def status(self, principal: Principal) -> Status:
        status = await self._viewer.derive_for_user(
            principal, "status", lambda snapshot: status_reading.build_console_status(snapshot, self._console_urls)
        )
        return msgspec.structs.replace(status, at=int(local_now()))  # The rest is cached until the cluster changes.

    async def explain_placement(self, principal: Principal, resource: str) -> Why:
        explanation = await self._viewer.derive_for_user(
            principal, ("why", resource), lambda snapshot: explain_placement(snapshot, resource), runs_scheduler=True
        )
        if explanation is None:
            raise RequestRefused(404, "nosuch", say("reasons.no-resource", resource=resource), rc=105)
        return explanation

    async def fencing_history(self, principal: Principal) -> tuple[Fencing, ...]:
        return await self._viewer.derive_for_user(
            principal, "fencing", lambda snapshot: status_reading.fencing_history(snapshot.reply)
        )

    async def incident_timeline(self, principal: Principal, name: str) -> TimeLine:
        if principal.incident and name != principal.incident:
            raise incident_only_error(principal)
        time_line = (await self._viewer.derive_for_user(principal, "incidents", _timelines, allow_alert_link=True)).get(
            name
        )
        if time_line is None:
            raise RequestRefused(404, "nosuch", say("reasons.no-incident", incident=name), rc=105)
        return _for_alert_link(time_line) if principal.incident else time_line

    async def incidents(self) -> tuple[Incident, ...]:
        return (
            await self._viewer.derive_for_console(
                "status", lambda snapshot: status_reading.build_console_status(snapshot, self._console_urls)
            )
        ).incidents

    async def configuration(self, principal: Principal) -> bytes:
        """Return the CIB as the user may see it, with secrets masked."""
        return await self._viewer.derive_for_user(
            principal, "configuration", lambda snapshot: SecretMasker().mask_xml(snapshot.reply.cib or b"")
        )

    async def definitions(self, principal: Principal, resource: str = "", draft: str = "") -> Definitions:
        """Return the objects of the configuration, or only one resource and its constraints."""
        return await self._actions.inspect_draft(principal, draft, drafted_definitions, resource)

    async def inheritance(self, principal: Principal, definition: Definition, draft: str = "") -> Inheritance:
        return await self._actions.inspect_draft(principal, draft, drafted_inheritance, definition)

    async def drafts(self, principal: Principal) -> tuple[Change, ...]:
        return self._actions.drafts(principal)

    def known_findings(self, principal: Principal, status: Status) -> DoctorReport | None:
        return self._doctor.known_report(principal, status)

    async def check_now(self, principal: Principal, status: Status) -> None:
        await self._doctor.check_now(principal, status, self._node.full_check)

    async def fresh_findings(self, principal: Principal, status: Status) -> DoctorReport:
        return await self._doctor.fresh_report(principal, status)

    async def stage_restore(self, principal: Principal, number: str) -> Change:
        return await self._actions.stage_restore(principal, number)

    async def agents(self, principal: Principal) -> tuple[str, ...]:
        return await self._node.agents(principal)

    async def agent(self, principal: Principal, name: str) -> Agent:
        return describe_agent(name, await self._node.metadata(principal, name))

    async def history(self, principal: Principal) -> tuple[HistoryChange, ...]:
        return await self._node.history(principal)

    async def incident_log(self, principal: Principal, name: str) -> LogExcerpt:
        incident = (await self.incident_timeline(principal, name)).incident
        return await self._node.log(principal, incident, clock.wall())

    async def stage_edits(self, principal: Principal, edits: Edits, draft: str = "") -> Change:
        return await self._actions.stage_edits(principal, edits, draft)

    async def effects(self, principal: Principal, action: ConsoleAction) -> Effects:
        return await self._actions.effects(principal, action)

    async def run_action(
        self, principal: Principal, action: ConsoleAction, *, etag: str = "", request: str = "", wait_s: float = 0
    ) -> Done:
        """Execute an action. `request` is the idempotency key."""
        return await self._actions.run_action(principal, action, etag=etag, idempotency_key=request, wait_s=wait_s)

    async def stage_change(self, principal: Principal, configuration: bytes) -> Change:
        return await self._actions.stage_change(principal, configuration)

    async def staged_change(self, principal: Principal, name: str) -> Change:
        return await self._actions.staged_change(principal, name)

    async def commit_change(self, principal: Principal, name: str, *, etag: str = "", wait_s: float = 0) -> Done:
        return await self._actions.commit_change(principal, name, etag=etag, wait_s=wait_s)

    async def drop_change(self, principal: Principal, name: str) -> None:
        await self._actions.drop_change(principal, name)

    async def proofs(self, principal: Principal) -> tuple[Proof, ...]:
        return await self._actions.proofs(principal)

    async def prove(self, principal: Principal, change: str = "") -> Proof:
        return await self._actions.prove(principal, change)

    def _on_change(self) -> None:
        event, self._change_event, self._changed_at = self._change_event, asyncio.Event(), monotonic_seconds()
        event.set()

    async def events(self, principal: Principal) -> AsyncIterator[str]:
        last_etag: str | None = None
        while True:
            change_event = self._change_event  # Any change from here on wakes the loop again.
            try:
                await self._viewer.status_for(principal, self._changed_at)
                etag = (await self.status(principal)).etag
            except RequestRefused as refusal:
                if refusal.status != 503:
                    raise
                etag = ""
            if etag != last_etag:
                last_etag = etag
                yield etag
            if etag:
                await change_event.wait()
            else:
                await asyncio.sleep(1)


def _for_alert_link(time_line: TimeLine) -> TimeLine:
    """Return the timeline for the holder of an alert link.

    A timeline includes open questions to the operator, such as "fail over now?". Only the answers in
    `ALERT_LINK_ANSWERS` are kept.
    """
    questions = (
        msgspec.structs.replace(
            question, choices=tuple(choice for choice in question.choices if choice.word in ALERT_LINK_ANSWERS)
        )
        for question in time_line.questions
    )
    return msgspec.structs.replace(time_line, questions=tuple(question for question in questions if question.choices))


def _timelines(snapshot: ClusterSnapshot) -> dict[str, TimeLine]:
    """Return the timelines by their ids in the console and in the record."""
    timelines = [timeline(snapshot, record) for record in incident_records(snapshot)]
    by_record_id = {line.incident.record_id: line for line in timelines if line.incident.record_id}
    return by_record_id | {line.incident.id: line for line in timelines}
