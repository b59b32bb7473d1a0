"""The links that alerts carry: to the incident in the console, and for answers.

The link to an incident is for whoever is on duty, without a session, to read only. The courier keeps the key and the console's address in a
file (`peer_requests/console`). Without a console that others can reach there is no such link. Which incident it is, the console finds when
the link is opened: the alert is sent before all has happened.
"""

from __future__ import annotations

import time
from pathlib import Path
from urllib.parse import quote

import msgspec

from quorate.host import keys
from quorate.model import alerts
from quorate.model.alerts import AlertEvent, answers
from quorate.model.files import authkey
from quorate.model.sentences import say
from quorate.model.signed import sign, signature
from quorate.model.state.console import DAY, DUTY, Book, Duty
from quorate.model.untrusted import decode_json

DUTY_PATH = "/duty"
INCIDENT_KINDS = ("node", "fencing", "fencing-owed", "takeover", "resource")


def book_at(path: Path) -> Book:
    """An empty one where there is no console."""
    try:
        return decode_json(path.read_bytes(), Book)
    except (OSError, msgspec.MsgspecError):
        return Book()


def incident_link(book: Book, event: AlertEvent, wall: int) -> str:
    """The link to an incident in the console; "" for an event that is no incident."""
    values = event.values
    is_fine = event.kind == "resource" and values.get("rc") == values.get("target_rc")
    if not (book.url and book.key and values.get("node")) or event.kind not in INCIDENT_KINDS or is_fine:
        return ""
    duty = Duty(node=values["node"], resource=values.get("rsc", ""), at=event.wall or wall, until=wall + DAY)
    return f"{book.url}{DUTY_PATH}?t={quote(sign(duty, book.key, DUTY))}"


# The node's part in answers: makes the links that an alert carries, and checks what comes back.
# The key is derived from the cluster's key file (with Corosync: from its authkey), read anew each time, so that a change of the key needs
# no restart: the newest signs, all that the file still holds are believed.


ANSWER_SECONDS = 3600  # how long an answer is good where nothing happens by itself
ADDRESSEE_CHARACTERS_MAX = 100
_MARK_CHARACTERS = 32
COROSYNC_KEY = Path("/etc/corosync/authkey")
PATH = "/answer"


def mark(token: str, key: str) -> str:
    """The mark by which the console knows a link of the cluster's from a stranger's, before the manager has looked at the token."""
    return signature(token, key, "answer")[:_MARK_CHARACTERS]


class Links:
    """Makes and reads the tokens and links with which people answer alerts. `base`: the address under which the receiver is reached. Else
    the console takes answers, and `book` knows its address. Without both there are no links, and tokens are for `quorate answer` only."""

    def __init__(self, cluster: str, key_file: Path, base: str = "", book: Path | None = None) -> None:
        self._cluster = cluster
        self._key_file = key_file
        self._base = base.rstrip("/")
        self._book = book

    def token(self, question: alerts.TakeoverQuestion, word: str, addressee: str, until: int) -> str:
        """A signed token for one answer to a question. Empty where there is no key that can be used."""
        found = self._keys()
        if not found:
            return ""
        by = addressee[:ADDRESSEE_CHARACTERS_MAX]
        answer = answers.SignedAnswer(self._cluster, question.target, question.boot_id, word, by, until, question.loss)
        return answers.sign(answer, found[0])

    def url(self, token: str) -> str:
        if self._base:
            return f"{self._base}{PATH}?t={quote(token)}"
        book = book_at(self._book) if self._book else Book()
        return f"{book.url}{PATH}?t={quote(token)}&s={mark(token, book.key)}" if book.url else ""

    def incident(self, event: alerts.AlertEvent) -> str:
        """The link to an event's incident in the console; "" where there is none."""
        return incident_link(book_at(self._book), event, int(time.time())) if self._book else ""

    def read(self, token: str) -> answers.SignedAnswer:
        """Check a token, and return the answer in it. Raises answers.AnswerError."""
        found = self._keys()
        if not found:
            raise answers.AnswerError("forged", say("answers.no-key"))
        return answers.read(token, found, self._cluster, int(time.time()))

    def _keys(self) -> list[bytes]:
        try:
            return [answers.derived(key.secret) for key in keys.load_keys(self._key_file)]
        except authkey.AuthKeyError:
            pass
        try:
            return [answers.derived(COROSYNC_KEY.read_bytes())]
        except OSError:
            return []
