"""What users may ask whom access lists restrict, and how much of the configuration and the cluster's status they see.

Changes are judged by the log, where the user's groups go with them. Root may ask for another user, and then counts as that one. The status
is the same for all, without what only those see who may read it: the document, and what else names a node. Who may read nothing gets no
status. A remote node that is not trusted sees what `core/remotes/rights` leaves, whoever asks there.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

import msgspec

from quorate.core import events as ev
from quorate.core.access.visible import reduced, resources_of
from quorate.core.remotes import rights
from quorate.core.replication.guard import own_sets_aside
from quorate.model.access.rules import Role
from quorate.model.access.table import MANAGER
from quorate.model.cib import Cib, acl, status
from quorate.model.cib.document import Element
from quorate.model.messages import protocol
from quorate.model.messages.rights import OPEN_TO_RESTRICTED
from quorate.model.sentences import say

from ..cluster import KnownCluster
from .answers import RC_PERMISSION, reply
from .status_page import StatusPage


def is_restricted(cluster: KnownCluster, event: ev.Asked) -> bool:
    if event.uid == 0 and not event.request.user:
        return False
    return acl.is_restricted(cluster.state.cib, event.user, cluster.wall)


def is_allowed(cluster: KnownCluster, event: ev.Asked) -> bool:
    """Return whether the authorization table lets the sender make this request."""
    if event.uid == 0 and not event.request.user:
        return MANAGER.allows(Role.ROOT, event.request)
    if MANAGER.allows(Role.RESTRICTED, event.request):
        return True
    return not is_restricted(cluster, event) and MANAGER.allows(Role.MEMBER, event.request)


def may_ask_before_joining(event: ev.Asked) -> bool:
    """The lists that this node has kept may be old. What changes something, and is not judged again when it is logged, has to wait."""
    if (event.uid == 0 and not event.request.user) or event.user in acl.UNRESTRICTED:
        return True
    return isinstance(event.request, OPEN_TO_RESTRICTED) and not isinstance(event.request, protocol.ClearHistory)


@contextmanager
def readable(cluster: KnownCluster, event: ev.Asked) -> Iterator[Cib | None]:
    """The CIB as the one who asks may see it, without the cluster's own sets; None: nothing of it. The manager's own is reduced to that
    as long as it lasts: nothing else is asked of the manager meanwhile."""
    user = event.user if is_restricted(cluster, event) else None
    here = rights.shown(cluster.state.cib) if event.remote else nullcontext(cluster.state.cib)
    with here as cib, acl.shown(cib, user, event.groups, cluster.wall) as seen:
        if seen is None:
            yield None
            return
        with own_sets_aside(seen):
            yield seen


def attributes(cluster: KnownCluster, event: ev.Asked, name: str, values: dict[str, str]) -> dict[str, str]:
    """The values of a transient attribute, by node, that the one who asks may read in the CIB, or could if all stood there yet."""
    if not is_restricted(cluster, event):
        return values
    cib = cluster.state.cib
    if any(status.get_attribute(cib, node, name) != value for node, value in values.items()):
        cib = cib.copy()
        for node, value in values.items():
            status.set_attribute(cib, node, name, value)
    permissions = acl.Permissions(cib, acl.permissions_of(cib, event.user, event.groups))
    return {
        node: value
        for node, value in values.items()
        if any(permissions.may_read(pair, "value") for pair in _pairs(cib, node, name))
    }


def _pairs(cib: Cib, node: str, name: str) -> list[Element]:
    state = status.find_node_state(cib, node)
    found = () if state is None else state.iterfind("transient_attributes/instance_attributes/nvpair")
    return [pair for pair in found if pair.get("name") == name]


def answer(
    cluster: KnownCluster, page: StatusPage, event: ev.Asked, request: protocol.StatusQuery, now: int
) -> protocol.Answer:
    """The status as the one who asks may see it."""
    if not event.remote and not is_restricted(cluster, event):
        return page.reply(request, now)
    whole = page.reply(msgspec.structs.replace(request, cib=False), now)
    if is_restricted(cluster, event):
        whole = msgspec.structs.replace(whole, updates=None)  # it names programs, services and nodes
    resources = resources_of(cluster.state.cib)
    with readable(cluster, event) as seen:
        if seen is not None:
            return reduced(whole, seen, resources, with_document=request.cib)
    return reply(event, rc=RC_PERMISSION, message=say("refusals.reads-nothing", user=event.user)).answer
