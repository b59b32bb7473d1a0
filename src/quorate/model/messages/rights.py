"""Who may ask the manager for what: one row for each request of `model/messages/protocol`.

Who may connect at all is decided by `host/ipc`: root, and members of the group haclient. They may ask for everything while
access lists do not restrict them; what is left of each request to those whom the lists do restrict stands here.
"""

from __future__ import annotations

import enum

import msgspec

from . import RequestFields, protocol


class Share(enum.Enum):
    """What a restricted user gets."""

    READABLE = "what the lists let them read"
    WRITABLE = "what the lists let them write"
    ALL = "yes"
    NOTHING = "no"


class RequestRights(msgspec.Struct, frozen=True, kw_only=True):
    request: type[RequestFields]
    what: str
    share: Share = Share.NOTHING


ROWS = (
    RequestRights(
        request=protocol.CibQuery, what="read the configuration and the status section", share=Share.READABLE
    ),
    RequestRights(request=protocol.StatusQuery, what="see the status of the cluster (`crm_mon`)", share=Share.READABLE),
    RequestRights(request=protocol.AttributeQuery, what="read a transient node attribute", share=Share.READABLE),
    RequestRights(
        request=protocol.CibChange, what="change the configuration or the status section", share=Share.WRITABLE
    ),
    RequestRights(
        request=protocol.ClearHistory,
        what="delete failures and the history of resources (cleanup, refresh)",
        share=Share.WRITABLE,
    ),
    RequestRights(
        request=protocol.Fate,
        what="ask for the result of an earlier request; this needs the secret id of the request",
        share=Share.ALL,
    ),
    RequestRights(request=protocol.WaitIdle, what="wait until the cluster has nothing left to do", share=Share.ALL),
    RequestRights(
        request=protocol.AnswerGiven,
        what="give the signed answer to an alert; the signature is checked, not the user",
        share=Share.ALL,
    ),
    RequestRights(request=protocol.AnswerQuery, what="see what a signed answer to an alert says", share=Share.ALL),
    RequestRights(request=protocol.AttributeSet, what="set or delete a transient node attribute"),
    RequestRights(request=protocol.ResourceFail, what="report that a resource has failed"),
    RequestRights(request=protocol.FenceAsked, what="fence a node"),
    RequestRights(request=protocol.FenceConfirmed, what="confirm that a node is off"),
    RequestRights(request=protocol.FenceDevices, what="list the fence devices"),
    RequestRights(request=protocol.FenceHistory, what="read or clear the history of fencing"),
    RequestRights(request=protocol.NodeRemove, what="remove a node"),
    RequestRights(request=protocol.Shutdown, what="stop a node"),
    RequestRights(request=protocol.TakeoverAsked, what="allow or forbid the takeover of a lost node"),
    RequestRights(request=protocol.ArbitersQuery, what="see what the arbiters have said"),
    RequestRights(request=protocol.TroublesQuery, what="see the network problems that the node has noticed"),
    RequestRights(request=protocol.AlertRaised, what="send an alert"),
    RequestRights(
        request=protocol.Agents,
        what="ask the cluster for the list of agents; commands can list them without this right",
    ),
    RequestRights(
        request=protocol.Metadata,
        what="ask the cluster for an agent's metadata; commands can read it without this right",
    ),
    RequestRights(request=protocol.Subscribe, what="get a message about each change of the configuration"),
    RequestRights(request=protocol.SettingsQuery, what="read the settings that all nodes share"),
    RequestRights(request=protocol.SettingsChange, what="change the settings that all nodes share"),
    RequestRights(request=protocol.UpdateChange, what="plan, begin, resume or abandon an update of the nodes"),
)
OPEN_TO_RESTRICTED = tuple(row.request for row in ROWS if row.share is not Share.NOTHING)


def granted(row: RequestRights) -> tuple[str, str, str, str, str]:
    """What a row grants, in words, for root and hacluster, a member of haclient without lists, a reader, a limited operator, and any other
    user. A reader has read permissions only."""
    reader = Share.NOTHING if row.share is Share.WRITABLE else row.share
    return "yes", "yes", reader.value, row.share.value, "no"
