"""The status of the cluster as one visitor may see it: all readings begin with it.

The manager's reply has only what this visitor may see. It is what `crm_mon` shows him.
"""

from __future__ import annotations

import msgspec

from quorate.core.scheduler.working_set import WorkingSet
from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.zones import LocalTime
from quorate.tools.monitor.status import ClusterStatus, build


class ClusterSnapshot(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster's status at one moment. `reply` has a document; `status` is that, read as `crm_mon` does."""

    reply: StatusReply
    now: LocalTime
    status: ClusterStatus

    @property
    def ws(self) -> WorkingSet:
        return self.status.ws


def look(reply: StatusReply, now: LocalTime) -> ClusterSnapshot:
    return ClusterSnapshot(reply=reply, now=now, status=build(document(reply).root, now, reply=reply))


def document(reply: StatusReply) -> Cib:
    """One's own copy."""
    return Cib.parse(reply.cib or b"")
