"""The interface through which the web console's pages, API and metrics reach the cluster.

They do not use the socket of the manager directly. A *staged change* is an uploaded configuration that is not committed
yet. The *effects* of an action or change are what the cluster would do because of it. A `Proof` is the result of a
fault simulation.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Literal, Protocol

import msgspec

from quorate.model.cib import acl
from quorate.model.messages.console_logins import HistoryChange, LogExcerpt
from quorate.model.messages.doctor_report import DoctorReport
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import LocalizedText, Sentence
from quorate.model.words import in_words
from quorate.tools.failure import CommandFailed

from .configuration_values import Agent, Definition, Definitions, Edits, Inheritance
from .values import Change, ConsoleAction, Done, Effects, Fencing, Incident, Proof, Status, Text, TimeLine, Why

Scope = Literal["read", "operate", "configure"]
# When a node is lost, the signed link in an alert lets its recipient answer: fail over "now", or "no" failover.
ALERT_LINK_ANSWERS = ("now", "no")


class Principal(msgspec.Struct, frozen=True):
    """The authenticated sender of a request.

    The ACLs in the CIB decide what `user`, with `groups`, may do. `scope` narrows that further.
    """

    user: str
    scope: Scope = "read"
    # If set, the only incident that this principal may see (it came through the signed link in an alert).
    incident: str = ""
    groups: tuple[str, ...] = ()
    is_restricted: bool = True  # Whether ACLs can restrict this user.
    # The credential that the client sent. It is sent along with every request to the cluster, which checks it again.
    credential: str = msgspec.field(default="", name="proof")

    @property
    def is_subject_to_acls(self) -> bool:
        return self.is_restricted and self.user not in acl.UNRESTRICTED_USERS


class RequestRefused(Exception):
    """A request was refused, and nothing was done.

    `status` is the HTTP status code, and `rc` is Pacemaker's exit code. `localized_message` is the message for the user: either
    plain text, or a `Sentence` (a message code with fields) that can be translated. `remedy` says what the user can do.
    """

    def __init__(
        self, status: int, code: str, localized_message: LocalizedText, *, remedy: LocalizedText = "", rc: int = 1
    ) -> None:
        text = in_words(localized_message)
        super().__init__(text)
        self.status = status
        self.code = code
        self.remedy = in_words(remedy)
        self.help = Text(text=self.remedy, localized_text=remedy)
        self.rc = rc
        self.text = (
            Text(text=text, code=localized_message.code, localized_text=localized_message)
            if isinstance(localized_message, Sentence)
            else Text(text=text)
        )


class Cluster(Protocol):
    """The queries and actions that the pages and the API can use on a cluster.

    Every method may raise `RequestRefused`, with status 403 if the user lacks permission, 404 if the object does not exist,
    409 if the request cannot be executed now, 412 if the cluster has changed since `etag`, and 503 if the manager does
    not answer.
    """

    async def status(self, principal: Principal) -> Status: ...
    async def explain_placement(self, principal: Principal, resource: str) -> Why:
        """Return the scheduler's explanation of why a resource runs where it does."""

    async def fencing_history(self, principal: Principal) -> tuple[Fencing, ...]: ...
    async def incident_timeline(self, principal: Principal, name: str) -> TimeLine: ...
    async def incidents(self) -> tuple[Incident, ...]:
        """Return all incidents, so that the caller can find the one that an alert refers to."""
        ...

    async def configuration(self, principal: Principal) -> bytes: ...

    async def definitions(self, principal: Principal, resource: str = "", draft: str = "") -> Definitions:
        """Return the objects of the configuration, or only one resource and its constraints.

        Here and below, `draft` is the id of one of the user's staged changes, which is then taken as applied.
        """

    async def inheritance(self, principal: Principal, definition: Definition, draft: str = "") -> Inheritance: ...
    async def drafts(self, principal: Principal) -> tuple[Change, ...]:
        """Return the user's staged changes, with the effects that they had when they were staged."""

    def known_findings(self, principal: Principal, status: Status) -> DoctorReport | None:
        """Return the doctor's report on this status, or None if there is none yet."""

    async def check_now(self, principal: Principal, status: Status) -> None:
        """Have the doctor check everything again, with the services' own tests, and wait for it."""

    async def fresh_findings(self, principal: Principal, status: Status) -> DoctorReport: ...
    async def stage_restore(self, principal: Principal, number: str) -> Change: ...
    async def agents(self, principal: Principal) -> tuple[str, ...]: ...
    async def agent(self, principal: Principal, name: str) -> Agent: ...
    async def history(self, principal: Principal) -> tuple[HistoryChange, ...]: ...
    async def incident_log(self, principal: Principal, name: str) -> LogExcerpt: ...
    async def stage_edits(self, principal: Principal, edits: Edits, draft: str = "") -> Change: ...

    async def effects(self, principal: Principal, action: ConsoleAction) -> Effects: ...
    async def run_action(
        self, principal: Principal, action: ConsoleAction, *, etag: str = "", request: str = "", wait_s: float = 0
    ) -> Done:
        """Execute an action.

        `etag` is that of the effects that the user has previewed, and `request` is the idempotency key. `wait_s` is how
        long to wait afterwards for the cluster to become idle.
        """

    async def stage_change(self, principal: Principal, configuration: bytes) -> Change: ...
    async def staged_change(self, principal: Principal, name: str) -> Change: ...
    async def commit_change(self, principal: Principal, name: str, *, etag: str = "", wait_s: float = 0) -> Done: ...
    async def drop_change(self, principal: Principal, name: str) -> None: ...

    async def proofs(self, principal: Principal) -> tuple[Proof, ...]: ...
    async def prove(self, principal: Principal, change: str = "") -> Proof:
        """Start a proof (a simulation of every single fault) for a staged change, or for the current configuration."""
        ...

    def events(self, principal: Principal) -> AsyncIterator[str]:
        """Yield the current ETag at once, so that no change is missed, and then the new one after each change.

        The ETag is "" while the manager does not answer.
        """
        ...

    async def raw_status(self) -> StatusReply:
        """Return the manager's raw status reply for the metrics. Its CIB has no secrets, and it is at most a quarter of
        a second old.
        """
        ...


class CommandRefused(CommandFailed):
    """A command failure that keeps its localized message, so that it can be shown in the user's language."""

    def __init__(self, code: int, reason: LocalizedText) -> None:
        super().__init__(code, in_words(reason))
        self.localized_message = reason
