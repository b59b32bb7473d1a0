"""The link of an alert to its incident in the console: for who is on duty, without a session, to read only.

The courier keeps the key and the console's address in a file (`peer_requests/console`). Without a console that others can reach there is no
link. Which incident it is, the console finds when the link is opened: the alert is sent before all has happened.
"""

from __future__ import annotations

from pathlib import Path
from urllib.parse import quote

import msgspec

from quorate.model.alerts import AlertEvent
from quorate.model.signed import sign
from quorate.model.state.console import DAY, DUTY, Book, Duty

PATH = "/duty"
KINDS = ("node", "fencing", "fencing-owed", "takeover", "resource")


def book_at(path: Path) -> Book:
    """An empty one where there is no console."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=Book)
    except (OSError, msgspec.MsgspecError):
        return Book()


def link(book: Book, event: AlertEvent, wall: int) -> str:
    """The link to an incident in the console; "" for an event that is no incident."""
    values = event.values
    is_fine = event.kind == "resource" and values.get("rc") == values.get("target_rc")
    if not (book.url and book.key and values.get("node")) or event.kind not in KINDS or is_fine:
        return ""
    duty = Duty(node=values["node"], resource=values.get("rsc", ""), at=event.wall or wall, until=wall + DAY)
    return f"{book.url}{PATH}?t={quote(sign(duty, book.key, DUTY))}"
