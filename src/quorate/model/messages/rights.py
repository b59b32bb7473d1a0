"""The manager's rows of the authorization table (`model/access/table`), with the class of each request."""

from __future__ import annotations

import msgspec

from quorate.model.access.rules import Share as Share
from quorate.model.access.table import MANAGER

from . import RequestFields, protocol


class RequestRights(msgspec.Struct, frozen=True, kw_only=True):
    request: type[RequestFields]
    what: str
    share: Share = Share.NOTHING


ROWS = tuple(
    RequestRights(request=getattr(protocol, name), what=rule.what, share=rule.share)
    for name, rule in MANAGER.requests.items()
)
OPEN_TO_RESTRICTED = tuple(row.request for row in ROWS if row.share is not Share.NOTHING)


def granted(row: RequestRights) -> tuple[str, str, str, str, str]:
    """What a row grants, in words, for root and hacluster, a member of haclient without lists, a reader, a limited operator, and any other
    user. A reader has read permissions only."""
    reader = Share.NOTHING if row.share is Share.WRITABLE else row.share
    return "yes", "yes", reader.value, row.share.value, "no"
