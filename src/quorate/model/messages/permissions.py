"""The permissions for each type of request to the manager, taken from the authorization table in `model/access/table`.

A *restricted* user is a member of the group haclient to whom ACLs apply. `Share` says how far such a user may use a
request: for example, not at all, or only for the parts of the CIB that the ACLs make writable.
"""

from __future__ import annotations

import msgspec

from quorate.model.access.rules import Share as Share
from quorate.model.access.table import MANAGER

from . import RequestFields, protocol


class RequestRights(msgspec.Struct, frozen=True, kw_only=True):
    """One type of request, with its description and how far a restricted user may use it."""

    request: type[RequestFields]
    description: str
    share: Share = Share.NOTHING


REQUEST_RIGHTS = tuple(
    RequestRights(request=getattr(protocol, name), description=rule.what, share=rule.share)
    for name, rule in MANAGER.requests.items()
)
REQUESTS_OPEN_TO_RESTRICTED_USERS = tuple(row.request for row in REQUEST_RIGHTS if row.share is not Share.NOTHING)


def format_grants(row: RequestRights) -> tuple[str, str, str, str, str]:
    """Return what a row grants, as text, for five kinds of user.

    They are: root and hacluster, a member of haclient without ACLs, a reader (who has only read permissions), a limited
    operator, and any other user.
    """
    reader_share = Share.NOTHING if row.share is Share.WRITABLE else row.share
    return "yes", "yes", reader_share.value, row.share.value, "no"
