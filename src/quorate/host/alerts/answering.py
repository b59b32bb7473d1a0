"""Handles an operator's HTTP answer to an alert that asks a question, such as "Fail over now?".

The answer is a signed token, which this module extracts and passes to the manager for validation.

Both the standalone answer receiver and the web console call `respond`, which decides what a request does and what the
response says. Each of them only renders the response on its own page.

Opening a link (GET) changes nothing, because mail filters and link previews open links too. The page has a button, and
its POST submits the answer. Programs POST directly, and get JSON if they ask for it.
"""

from __future__ import annotations

import asyncio
from pathlib import Path
from urllib.parse import parse_qs

import msgspec

from quorate.host.event_loop.retries import PatientExecutor
from quorate.host.sockets.exchange import NotRunning
from quorate.host.sockets.manager_client import ask
from quorate.model.alerts import answers
from quorate.model.encoding.untrusted import decode_json
from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

# The standalone receiver is unprivileged and may not connect to the manager. It uses this socket in the run directory
# instead, where another daemon of the node forwards its requests.
SOCKET = "answers.sock"
QUESTION_BYTES_MAX = 4 * 1024
QUERY_FIELDS_MAX = 20
MANAGER_SECONDS = 20
NOT_SUBMITTED_MESSAGE = say("entry.nothing-yet")
PENDING_REQUESTS_MAX = 16  # concurrent requests to the manager; four are served and the others wait
# This pool is separate, so that anonymous clients cannot delay other work of the process.
_EXECUTOR = PatientExecutor(threads_max=4)
ACCEPTED_MESSAGE = say("entry.taken")
_HTTP_STATUS_BY_ERROR = {
    "malformed": 400,
    "forged": 403,
    "foreign": 403,  # the token is for another cluster
    "late": 410,  # the token has expired
    "used": 409,
}  # HTTP status, by the manager's error code for a token
_DEFAULT_BUTTON_LABEL = "Send this answer"  # the button's label when the content of the token is unknown
_BUTTON_LABELS = {"now": "Fail over now", "no": "Do not fail over"}


class Refused(Exception):
    """Raised to reject a request. It carries the HTTP `status` and a one-sentence localized message in `localized_message`."""

    def __init__(self, status: int, localized_message: Sentence | str) -> None:
        super().__init__(in_words(localized_message))
        self.status, self.localized_message = status, localized_message


class ManagerUnavailable(Refused):
    """The answer is well-formed, but no manager was available to validate it."""

    def __init__(self, message: Sentence | str) -> None:
        super().__init__(503, message)


class Response(msgspec.Struct, frozen=True):
    """The response to a request, before it is rendered as a page or as JSON."""

    status: int
    localized_message: Sentence | str = msgspec.field(name="said")  # the localized message
    token: str = ""
    button: str = ""  # The button submits `token`. "" for a page without a button.

    def as_json(self, message: str) -> dict[str, object]:
        """Return the response as a JSON object. The argument `message` is the response's message in the client's
        language.
        """
        return {"status": self.status, "message": message}


class HttpRequest(msgspec.Struct, frozen=True, kw_only=True):
    method: str
    path: str
    query: dict[str, list[str]]
    headers: dict[str, str]  # names in lower case
    body: bytes = b""

    @property
    def token(self) -> str:
        """The answer token, from the body (form or JSON) or from the query string. Raises Refused."""
        content_type = self.headers.get("content-type", "").partition(";")[0].strip().lower()
        if self.body and content_type == "application/json":
            try:
                document = decode_json(self.body)
            except ValueError:
                raise Refused(400, say("entry.body-not-json")) from None
            token = str(document.get("token", "")) if isinstance(document, dict) else ""
        else:
            form = parse_fields(self.body.decode("ascii", "replace"))
            token = (form.get("t") or self.query.get("t") or [""])[0]
        if not answers.PATTERN.fullmatch(token):
            raise Refused(400, say("entry.no-answer-token"))
        return token

    @property
    def wants_json(self) -> bool:
        return "application/json" in self.headers.get("accept", "")


def parse_fields(text: str) -> dict[str, list[str]]:
    """Parse the fields of a form or a query string. Raises Refused."""
    try:
        return parse_qs(text, max_num_fields=QUERY_FIELDS_MAX)
    except ValueError:
        raise Refused(400, say("entry.fields-malformed")) from None


async def respond(manager_socket: Path, request: HttpRequest, client: str) -> Response:
    """Return the response to a GET, HEAD or POST request.

    `manager_socket` is the path of the manager's socket. `client` names the process that forwards the answer. Raises
    Refused or ManagerUnavailable.
    """
    token = request.token
    if request.method != "POST":
        return await _confirmation_page(manager_socket, token, client)
    reply = await _ask_manager(manager_socket, protocol.AnswerGiven(serial=1, token=token, client=client))
    return Response(_http_status(reply), reply.message or (ACCEPTED_MESSAGE if reply.rc == 0 else ""))


async def _confirmation_page(manager_socket: Path, token: str, client: str) -> Response:
    """Return the page that a link opens. It changes nothing, and shows only data that the cluster has signed."""
    try:
        reply = await _ask_manager(manager_socket, protocol.AnswerQuery(serial=1, token=token, client=client))
    except ManagerUnavailable:  # the manager may be back by the time the button is pressed
        return Response(200, NOT_SUBMITTED_MESSAGE, token, _DEFAULT_BUTTON_LABEL)
    if reply.rc:
        return Response(_http_status(reply), reply.message)
    details = reply.data if isinstance(reply.data, dict) else {}
    button = (
        f"{_BUTTON_LABELS[details['word']]}: {details['target']}"  # "word" is the decision in the token.
        if details.get("word") in _BUTTON_LABELS
        else _DEFAULT_BUTTON_LABEL
    )
    return Response(200, NOT_SUBMITTED_MESSAGE, token, button)


def _http_status(reply: protocol.Reply) -> int:
    if reply.rc == 0:
        return 200
    code = reply.data.get("code", "") if isinstance(reply.data, dict) else ""
    # 107 and 105 are Pacemaker's exit codes UNSAFE and NOSUCH.
    return _HTTP_STATUS_BY_ERROR.get(code, 409 if reply.rc == 107 else 410 if reply.rc == 105 else 503)


class _PendingRequests:
    """The number of requests to the manager that are in flight in this process."""

    count = 0


async def _ask_manager(manager_socket: Path, request: protocol.Request) -> protocol.Reply:
    """Send a request to the manager and return its reply. Raises ManagerUnavailable."""
    if _PendingRequests.count >= PENDING_REQUESTS_MAX:
        raise ManagerUnavailable(say("entry.many-answers"))
    _PendingRequests.count += 1
    try:
        reply = await asyncio.get_running_loop().run_in_executor(
            _EXECUTOR, ask, manager_socket, request, MANAGER_SECONDS
        )
    except NotRunning:
        reply = None
    finally:
        _PendingRequests.count -= 1
    if not isinstance(reply, protocol.Reply):
        raise ManagerUnavailable(say("entry.no-manager"))
    return reply
