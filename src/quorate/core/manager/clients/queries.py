"""Answers read-only client requests from this node's copy of the state: the CIB, attributes, the fencing history and
the status.

The answers contain only what the client may see. A status request that arrives between two views (agreed memberships)
is answered in the next view, or after `STATUS_WAIT_NS`, so that a monitoring system does not mistake a membership
change for a loss of quorum.
"""

from __future__ import annotations

from typing import Any

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.access import changes
from quorate.core.attributes import AttributesView
from quorate.core.effects import ManagerOutput
from quorate.core.replication.apply import next_attribute_value
from quorate.model.cib import CibError, paths, query, status
from quorate.model.cib.private import get_any_attribute
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import LocalizedText, say
from quorate.model.words import error_message, in_words

from ..cluster import ClusterView
from . import restricted
from .answers import RC_NO_SUCH, RC_PERMISSION, RC_USAGE, reply_to_request
from .open_requests import OPEN_REQUESTS_MAX, TIMER
from .status_page import StatusReplyBuilder, fence_records

STATUS_WAIT_NS = SECOND


class ClientQueries:
    """Answers clients' queries from this node's copy of the replicated state."""

    def __init__(self, cluster: ClusterView, attributes: AttributesView, page: StatusReplyBuilder) -> None:
        self._cluster = cluster
        self._attributes = attributes
        self._page = page
        self.was_synced = False  # this node has joined the cluster at least once since the process started
        # The deferred status requests, as (event, request, deadline in ns).
        self._deferred_status_requests: list[tuple[ev.Asked, protocol.StatusQuery, int]] = []

    def query_cib(self, event: ev.Asked, request: protocol.CibQuery) -> ManagerOutput:
        """Answer a CIB query."""
        if request.xpath is not None and not paths.is_quick_search(request.xpath):
            refusal = changes.slow_search_refusal(request.xpath)
            return reply_to_request(event, rc=refusal.rc, message=refusal.message)
        try:
            with restricted.readable_cib(self._cluster, event) as readable_cib:
                if readable_cib is None:
                    return reply_to_request(
                        event, rc=RC_PERMISSION, message=say("refusals.reads-nothing", user=event.user)
                    )
                data = query(
                    readable_cib, section=request.section, xpath=request.xpath, no_children=request.no_children
                )
        except (CibError, ValueError) as error:
            return reply_to_request(event, rc=RC_USAGE, message=error_message(error))
        if data is None:
            return reply_to_request(event, rc=RC_NO_SUCH, message=say("refusals.no-section"))
        return reply_to_request(event, data=data)

    def query_attribute(self, event: ev.Asked, request: protocol.AttributeQuery) -> ManagerOutput:
        """Answer a query for a node attribute, on one node or on all nodes."""
        cluster = self._cluster
        node = cluster.node if request.node is None else request.node
        names = [node] if node else status.node_names(cluster.state.cib)
        all_values = {name: value for name in names if (value := self.attribute_value(name, request.name)) is not None}
        readable_values = restricted.readable_attributes(cluster, event, request.name, all_values)
        values = [
            protocol.AttributeValue(node=name, name=request.name, value=value)
            for name, value in readable_values.items()
        ]
        message: LocalizedText = ""
        if not values:
            message = (
                say("refusals.unset-on", name=request.name, node=node)
                if node
                else say("refusals.unset", name=request.name)
            )
            if restricted.is_restricted(cluster, event):
                message = say("refusals.or-not-readable", problem=message, user=event.user)
        answer = protocol.AttributeReply(
            serial=request.serial, rc=0 if values else RC_NO_SUCH, message=in_words(message), values=tuple(values)
        )
        return fx.AnswerClient(client=event.client, answer=answer)

    def attribute_value(self, node: str, name: str, set_type: str = "instance_attributes") -> str | None:
        """Return the value of a node attribute, including an update that this node has accepted but not logged yet."""
        update = self._attributes.pending_update(node, name, set_type)
        current_value = get_any_attribute(self._cluster.state.cib, node, name, set_type)
        if update is None:
            return current_value
        return None if update.value is None else next_attribute_value(current_value, name, update.value)

    def fence_history(self, event: ev.Asked, request: protocol.FenceHistoryRequest) -> ManagerOutput:
        records = [record for record in fence_records(self._cluster.state) if request.target in (None, record.target)]
        return reply_to_request(event, data=[_as_dict(record) for record in records])

    @property
    def defers_status(self) -> bool:
        """Whether the node is between two views, so that status requests must wait."""
        return self.was_synced and not self._cluster.situation.synced

    def query_status(self, event: ev.Asked, request: protocol.StatusQuery, now: int) -> ManagerOutput:
        """Answer a status request, or defer it while the node is between two views."""
        if self.defers_status and len(self._deferred_status_requests) < OPEN_REQUESTS_MAX:
            self._deferred_status_requests.append((event, request, now + STATUS_WAIT_NS))
            return fx.SetTimer(name=TIMER, at=now + STATUS_WAIT_NS)
        return self.answer_status(event, request, now)

    def answer_status(self, event: ev.Asked, request: protocol.StatusQuery, now: int) -> fx.AnswerClient:
        answer = restricted.status_reply(self._cluster, self._page, event, request, now)
        return fx.AnswerClient(client=event.client, answer=answer)

    @property
    def has_deferred_requests(self) -> bool:
        return bool(self._deferred_status_requests)

    def answer_deferred(self, now: int) -> list[ManagerOutput]:
        """Answer the deferred status requests: all of them once the node is synced again, otherwise those that have
        timed out.
        """
        synced = self._cluster.situation.synced
        self.was_synced |= synced
        if not self._deferred_status_requests:
            return []
        due_requests = [deferred for deferred in self._deferred_status_requests if synced or deferred[2] <= now]
        self._deferred_status_requests = [
            deferred for deferred in self._deferred_status_requests if deferred not in due_requests
        ]
        return [self.answer_status(event, request, now) for event, request, _ in due_requests]

    def on_client_gone(self, client: int) -> None:
        self._deferred_status_requests = [
            deferred for deferred in self._deferred_status_requests if deferred[0].client != client
        ]


def _as_dict(record: protocol.FenceRecord) -> dict[str, Any]:
    return {name: getattr(record, name) for name in record.__struct_fields__}
