"""The types of the authorization table, which every server of quorate consults. What the table does not grant is
denied.

A `Listener` is one socket. It has a `Rule` for each request, which names the roles that may send it. It also has a
`Limit` for each thing that a user could exhaust, such as connections. A *member* is a user in the Unix group haclient,
not a cluster node.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping

import msgspec


class Role(enum.Enum):
    """The role of a request's sender on the socket that receives it. The value is the role's name in docs/dev/access.md."""

    ROOT = "root"  # Also the user who runs the server, if that is not root.
    MEMBER = "unrestricted member"  # hacluster, and every other member of haclient while ACLs are off.
    RESTRICTED = "restricted member"  # A member of haclient while ACLs are on or their state is unknown.
    SERVICE = "its client process"  # The unprivileged quorate process for which the socket exists.
    ALLOWED = "user in `allow`"  # A user listed in `allow` under [store] in quorate.toml.
    AUTHENTICATED = "holder of the credential"  # A network client that has presented the socket's `credential`.
    OTHER = "anybody else"


class Share(enum.Enum):
    """How far a restricted member (a member of haclient whom ACLs limit) may use a request.

    The values are the texts in docs/dev/access.md.
    """

    READABLE = "what their ACLs let them read"
    WRITABLE = "what their ACLs let them write"
    # A claim is a named lock in the cluster's key-value store.
    OWN = "only for a command that already runs under their claim"
    ALL = "yes"
    NOTHING = "no"


class Rule(msgspec.Struct, frozen=True):
    """The roles that may send one type of request."""

    what: str  # The description of the request, for docs/dev/access.md.
    roles: frozenset[Role]
    share: Share = Share.NOTHING  # The further limit for restricted members, which the server enforces.


class Limit(msgspec.Struct, frozen=True, kw_only=True):
    """How many connections, leases or the like the users of a socket may hold.

    Other users can never exhaust root's allowance.
    """

    root: int
    each: int = 0  # The limit for one user other than root.
    others: int = 0  # The limit for all such users together.

    def has_room(self, user_count: int, total_count: int) -> bool:
        """Return whether a user other than root may take one more. That user holds `user_count`, and all such users
        together hold `total_count`.
        """
        return user_count < self.each and total_count < self.others


class Listener(msgspec.Struct, frozen=True, kw_only=True):
    """One socket on which quorate listens."""

    title: str
    address: str
    files: tuple[str, ...]  # The source files that open the socket.
    requests: Mapping[str, Rule]  # Keyed by the class name of the request, or by its path for HTTP.
    limits: Mapping[str, Limit] = {}
    credential: str = ""  # The credential that a network client must present.

    def allows(self, role: Role, request: object) -> bool:
        """Return whether a role may send a request, which is given as a value or by its name. A request without a rule
        is denied.
        """
        rule = self.requests.get(request_name(request))
        return rule is not None and role in rule.roles

    def admits(self, role: Role) -> bool:
        """Return whether a role may send any request, and so may connect."""
        return any(role in rule.roles for rule in self.requests.values())

    def share(self, request: object) -> Share:
        """Return how far a restricted member may use a request."""
        rule = self.requests.get(request_name(request))
        return Share.NOTHING if rule is None else rule.share


def request_name(request: object) -> str:
    """Return the name under which the table lists a request."""
    return request if isinstance(request, str) else type(request).__name__
