"""What a visitor may see of the cluster: a visitor is shown what the manager tells in his name.

Decided here: who shares a look, and what is known of the rest. For the effects of an act, a visitor whom access lists restrict needs the
whole cluster: that is what the console itself is shown, without secrets. Who came by the link of an alert sees its incident alone.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import TypeVar

import msgspec

from quorate.model.cib import acl
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import say
from quorate.model.words import said_by

from ..cluster import Refused, Scope, Visitor
from ..reading.look import Look, look
from .connection import OWN, Connection, ManagerSilent
from .status_cache import StatusCache, local_now, seconds
from .workers import Turns

T = TypeVar("T")
LOOKOUTS_MAX = 32  # of restricted users; each keeps a document
_SCOPES: tuple[Scope, ...] = ("read", "operate", "configure")


class VisibleStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The status as a whole, and as one visitor sees it. `seen` is `whole` for who may read everything."""

    whole: StatusReply
    seen: StatusReply
    user: str
    groups: tuple[str, ...]
    proof: str = ""


class StatusViewer:
    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._reasons = Turns(1)
        self._own, self._unrestricted = StatusCache(connection, self._reasons), StatusCache(connection, self._reasons)
        self._restricted: dict[tuple[str, tuple[str, ...]], StatusCache] = {}

    async def reply(self, since: float = 0.0) -> StatusReply:
        """What the console itself is shown. `since`: not older than that (`status_cache.seconds`). Raises Refused."""
        return await _told(self._own, since)

    async def shown(self, who: Visitor, since: float) -> StatusReply:
        """The status as `reply` gives it, but as a visitor is shown it."""
        return await _told(self._lookout_of(who), since, who.proof)

    async def sight(self, who: Visitor, *, since: float = 0.0, of_incident: bool = False) -> VisibleStatus:
        """The cluster as the visitor sees it, and as a whole. Raises Refused for who may read nothing. `of_incident`: what is looked for is
        open to the link of an alert."""
        lookout = self._lookout_of(who, of_incident=of_incident)
        user = OWN if lookout is self._own else who.user
        if not _is_restricted(who) or lookout is self._own:
            seen = whole = await _told(lookout, since, who.proof)
        else:
            whole = await self.reply(since)
            seen = await _told(lookout, seconds(), who.proof)  # the later one: a change that is made for an older document is refused
        return VisibleStatus(whole=whole, seen=seen, user=user, groups=who.groups, proof=who.proof)

    async def read(
        self, who: Visitor, key: Hashable, make: Callable[[Look], T], *, of_incident: bool = False, is_long: bool = False
    ) -> T:
        """What `make` reads, once for each version of what is shown."""
        lookout = self._lookout_of(who, of_incident=of_incident)
        return await _read(lookout, key, make, proof=who.proof, long_for=person(who) if is_long else "")

    async def read_all(self, key: Hashable, make: Callable[[Look], T]) -> T:
        """Read as `read` does, but from what the console itself is shown."""
        return await _read(self._own, key, make)

    def _lookout_of(self, who: Visitor, *, of_incident: bool = False) -> StatusCache:
        """The cached status for a visitor's rights. Raises Refused for who may see one incident only."""
        if of_incident and who.incident:
            return self._own
        if who.incident:
            raise only_its_incident(who)
        if not who.user:
            raise Refused(403, "insufficient-priv", say("reasons.nobody-asks"), rc=4)
        found = self._unrestricted
        if _is_restricted(who):
            rights = (who.user, who.groups)
            found = self._restricted.pop(rights) if rights in self._restricted else StatusCache(self._connection, self._reasons)
            self._restricted[rights] = found  # behind the others
            while len(self._restricted) > LOOKOUTS_MAX:
                del self._restricted[next(iter(self._restricted))]
        found.user, found.proof = who.user, who.proof
        return found


def person(who: Visitor) -> str:
    """Whose work this is; all who have the link of an alert are one."""
    return who.user or f"the link of {who.incident}"


async def _read(lookout: StatusCache, key: Hashable, make: Callable[[Look], T], *, proof: str = "", long_for: str = "") -> T:
    seen = await _told(lookout, 0.0, proof)
    return await lookout.reading(seen, key, lambda: make(look(seen, local_now())), long_for=long_for)


async def _told(lookout: StatusCache, since: float, proof: str = "") -> StatusReply:
    """The status that a lookout has or asks for. `proof`: of who wants to see it. Somebody else may have asked for all, whose session has
    just ended. Raises Refused."""
    try:
        try:
            return await lookout.reply(since)
        except Refused:
            if lookout.asked_with in ("", proof):
                raise
        lookout.proof = proof
        return await lookout.reply(since)
    except ManagerSilent as silence:
        raise unheard(silence) from None


def unheard(silence: ManagerSilent) -> Refused:
    return Refused(503, "disconnect", said_by(silence), remedy=say("reasons.look"), rc=102)


def _is_restricted(who: Visitor) -> bool:
    return who.is_restricted and who.user not in acl.UNRESTRICTED


def require(who: Visitor, scope: Scope) -> None:
    """Check that the visitor has a scope. Raises Refused for one with a narrower scope."""
    if who.incident:
        raise only_its_incident(who)
    if _SCOPES.index(who.scope) < _SCOPES.index(scope):
        remedy = say("reasons.take-scope", scope=scope)
        raise Refused(403, "scope", say("reasons.needs-scope", scope=scope, own=who.scope), remedy=remedy, rc=4)


def only_its_incident(who: Visitor) -> Refused:
    return Refused(403, "insufficient-priv", say("reasons.only-incident", incident=who.incident), rc=4)
