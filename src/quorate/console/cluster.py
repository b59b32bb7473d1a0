"""How pages, API and metrics reach the cluster. They know this interface, and not the manager's socket."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Literal, Protocol

import msgspec

from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import Said, Sentence
from quorate.model.words import in_words
from quorate.tools.failure import CommandFailed

from .values import Act, Change, Done, Effects, Fencing, Incident, Proof, Status, Text, TimeLine, Why

Scope = Literal["read", "operate", "configure"]
ANSWERS_BY_LINK = ("now", "no")  # that the link of an alert may give


class Visitor(msgspec.Struct, frozen=True):
    """Who asks. The access lists of the CIB decide what `user` may, with his `groups`; `scope` narrows it. `proof`: what he has sent, by
    which the courier judges each request anew (`model/messages/visits`)."""

    user: str
    scope: Scope = "read"
    incident: str = ""  # the only one that this visitor may see (the signed link of an alert)
    groups: tuple[str, ...] = ()
    is_restricted: bool = True  # by access lists, if he is one whom they can restrict
    proof: str = ""


class Refused(Exception):
    """A refused request: nothing was done. `status`: of HTTP. `rc`: Pacemaker's exit code. `said` is one sentence for the visitor. It has a
    code where pages show it. `remedy`: what helps."""

    def __init__(self, status: int, code: str, said: Said, *, remedy: Said = "", rc: int = 1) -> None:
        text = in_words(said)
        super().__init__(text)
        self.status = status
        self.code = code
        self.remedy = in_words(remedy)
        self.help = Text(text=self.remedy, said=remedy)
        self.rc = rc
        self.text = Text(text=text, code=said.code, said=said) if isinstance(said, Sentence) else Text(text=text)


class Cluster(Protocol):
    """What pages and API can ask of a cluster, and do to it. Each method may raise `Refused`: 403 what the visitor may not, 404 what does
    not exist, 409 what cannot be done at present, 412 when the cluster has changed since `etag`, 503 when the manager does not answer."""

    async def status(self, who: Visitor) -> Status: ...
    async def why(self, who: Visitor, resource: str) -> Why: ...
    async def fencing(self, who: Visitor) -> tuple[Fencing, ...]: ...
    async def incident(self, who: Visitor, name: str) -> TimeLine: ...
    async def incidents(self) -> tuple[Incident, ...]:
        """All, to find the one that an alert was about."""
        ...

    async def configuration(self, who: Visitor) -> bytes: ...

    async def effects(self, who: Visitor, act: Act) -> Effects: ...
    async def do(self, who: Visitor, act: Act, *, etag: str = "", request: str = "", wait_s: float = 0) -> Done: ...

    async def stage(self, who: Visitor, configuration: bytes) -> Change: ...
    async def change(self, who: Visitor, name: str) -> Change: ...
    async def commit(self, who: Visitor, name: str, *, etag: str = "", wait_s: float = 0) -> Done: ...
    async def drop(self, who: Visitor, name: str) -> None: ...

    async def proofs(self, who: Visitor) -> tuple[Proof, ...]: ...
    async def prove(self, who: Visitor, change: str = "") -> Proof:
        """Begin it: of a staged change, or of the present configuration."""
        ...

    def events(self, who: Visitor) -> AsyncIterator[str]:
        """The new etag after each change. At once the present one, so that no change is missed. "" while the manager does not answer."""
        ...

    async def reply(self) -> StatusReply:
        """The manager's own reply with the CIB without secrets, for the metrics. It is at most a quarter of a second old."""
        ...


class CommandRefused(CommandFailed):
    """A command that ends early, with the sentence for those who tell it in another language."""

    def __init__(self, code: int, why: Said) -> None:
        super().__init__(code, in_words(why))
        self.said = why
