"""The marks that an import from keepalived leaves in the CIB, for its own later steps and for the doctor."""

from __future__ import annotations

import msgspec

from .document import Element
from .resolved import resolve_resource

IMPORTED_META = "imported-from"  # The steps of the import find their groups and clones by this meta attribute.
IMPORTED_VALUE = "keepalived"
CHECK_AGENT = "ocf:quorate:check"
NOTIFY_AGENT = "ocf:quorate:notify"
NOTIFIER_AGENT = "ocf:quorate:notifier"
PORT_AGENT = "ocf:quorate:NetworkPort"
IS_FILE_ZERO = 'test ! -e "$0" || ! head -n 1 -- "$0" | grep -Eq "^[[:space:]]*[-+]?0*[1-9]"'  # It checks a track_file.
LOSS_META_PREFIX = "lost-failover-"


class StoredLoss(msgspec.Struct, frozen=True, kw_only=True):
    """A loss of the failover that was accepted at the import. Deleting its meta attribute declares it repaired."""

    group: str
    attribute: str
    text: str


def stored_losses(root: Element) -> list[StoredLoss]:
    """Return the losses that a CIB still records."""
    return [
        StoredLoss(group=group.get("id", ""), attribute=name, text=value)
        for group in root.iterfind("configuration/resources/group")
        for name, value in resolve_resource(group).own_values("meta_attributes").items()
        if name.startswith(LOSS_META_PREFIX)
    ]
