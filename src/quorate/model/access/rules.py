"""The types of the authorization table. What the table does not grant is denied."""

from __future__ import annotations

import enum
from collections.abc import Mapping

import msgspec


class Role(enum.Enum):
    """What the sender of a request is to the socket that receives it. The value is its name in docs/access.md."""

    ROOT = "root"  # or the user who runs the server, where that is not root
    MEMBER = "unrestricted member"  # of haclient: hacluster, and all members while ACLs are off
    RESTRICTED = "restricted member"  # of haclient, while ACLs are on or not known
    SERVICE = "its client process"  # the unprivileged process of quorate for which the socket exists
    ALLOWED = "user in `allow`"  # of the table [store] in quorate.toml
    AUTHENTICATED = "holder of the credential"  # on a network: the sender has proved the socket's `credential`
    OTHER = "anybody else"


class Share(enum.Enum):
    """What a restricted member gets of a request."""

    READABLE = "what the lists let them read"
    WRITABLE = "what the lists let them write"
    OWN = "only for a command that already runs under their claim"
    ALL = "yes"
    NOTHING = "no"


class Rule(msgspec.Struct, frozen=True):
    """Who may send one type of request. `what` describes the request. The server applies `share` after `roles` has let the request in."""

    what: str
    roles: frozenset[Role]
    share: Share = Share.NOTHING


class Limit(msgspec.Struct, frozen=True, kw_only=True):
    """How much of one thing the users of a socket may hold. Other users can never take all that root may have."""

    root: int
    each: int = 0  # for one other user
    others: int = 0  # for all other users together

    def has_room(self, own: int, total: int) -> bool:
        """Return whether a user other than root, who holds `own` of `total`, may take one more."""
        return own < self.each and total < self.others


class Listener(msgspec.Struct, frozen=True, kw_only=True):
    """One socket on which quorate listens."""

    title: str
    address: str
    files: tuple[str, ...]  # the source file of each call that opens it
    requests: Mapping[str, Rule]  # by the name of the request's class, or by its path for HTTP
    limits: Mapping[str, Limit] = {}
    credential: str = ""  # what a sender on a network has to prove

    def allows(self, role: Role, request: object) -> bool:
        """Return whether a role may send a request, which is given as a value or by its name. A request without a rule is denied."""
        rule = self.requests.get(name_of(request))
        return rule is not None and role in rule.roles

    def admits(self, role: Role) -> bool:
        """Return whether a role may send any request, and so may connect."""
        return any(role in rule.roles for rule in self.requests.values())

    def share(self, request: object) -> Share:
        """Return what a restricted member gets of a request."""
        rule = self.requests.get(name_of(request))
        return Share.NOTHING if rule is None else rule.share


def name_of(request: object) -> str:
    """Return the name under which the table lists a request."""
    return request if isinstance(request, str) else type(request).__name__
