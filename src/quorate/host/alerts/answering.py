"""An answer to an alert that comes by HTTP, to the receiver or to the console: its token is read, and the manager judges it.

`respond` decides for both what a request does and what it is told; they only show that on a page of their own. Looking at a link (GET) does
nothing, since mail filters and previews do it; the page has a button, whose POST is the act. Programs POST at once and get JSON if they ask
for it.
"""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import parse_qs

import msgspec

from quorate.host.manager_client import ask
from quorate.host.sockets.exchange import NotRunning
from quorate.model.alerts import answers
from quorate.model.messages import protocol
from quorate.model.sentences import Said, say
from quorate.model.untrusted import decode_json
from quorate.model.words import in_words

SOCKET = "answers.sock"  # in the run directory, of the courier: for the receiver, which may not ask the manager itself
QUESTION_BYTES_MAX = 4 * 1024
QUERY_FIELDS_MAX = 20
MANAGER_SECONDS = 20
NOTHING_YET = say("entry.nothing-yet")
ASKING_MAX = 16  # at once, of whom four are heard and the others wait
_MANAGER = ThreadPoolExecutor(
    max_workers=4, thread_name_prefix="answers"
)  # what strangers ask holds up no other work of the process
TAKEN = say("entry.taken")
_STATUS = {
    "malformed": 400,
    "forged": 403,
    "foreign": 403,
    "late": 410,
    "used": 409,
}  # by what the manager says of a token
_SEND = "Send this answer"  # where nobody knows what it says
_BUTTONS = {"now": "Take over now", "no": "Do not take over"}


class Refused(Exception):
    """A request that is not understood: status and one sentence."""

    def __init__(self, status: int, said: Said) -> None:
        super().__init__(in_words(said))
        self.status, self.said = status, said


class Unheard(Refused):
    """An answer that is understood, but no manager has judged it."""

    def __init__(self, said: Said) -> None:
        super().__init__(503, said)


class Response(msgspec.Struct, frozen=True):
    """What a request is told. `button`: the words on one that sends `token`; "" for a page without one."""

    status: int
    said: Said
    token: str = ""
    button: str = ""

    def for_programs(self, message: str) -> dict[str, object]:
        """The JSON object. `message`: `said` in the language of who asks."""
        return {"status": self.status, "message": message}


class HttpRequest(msgspec.Struct, frozen=True, kw_only=True):
    method: str
    path: str
    query: dict[str, list[str]]
    headers: dict[str, str]  # names in lower case
    body: bytes = b""

    @property
    def token(self) -> str:
        """The answer's token, from the body (form or JSON) or from the address. Raises Refused."""
        kind = self.headers.get("content-type", "").partition(";")[0].strip().lower()
        if self.body and kind == "application/json":
            try:
                found = decode_json(self.body)
            except ValueError:
                raise Refused(400, "The body is not JSON.") from None
            token = str(found.get("token", "")) if isinstance(found, dict) else ""
        else:
            form = fields(self.body.decode("ascii", "replace"))
            token = (form.get("t") or self.query.get("t") or [""])[0]
        if not answers.PATTERN.fullmatch(token):
            raise Refused(400, say("entry.no-answer-token"))
        return token

    @property
    def wants_json(self) -> bool:
        return "application/json" in self.headers.get("accept", "")


def fields(text: str) -> dict[str, list[str]]:
    """The fields of a form or an address. Raises Refused."""
    try:
        return parse_qs(text, max_num_fields=QUERY_FIELDS_MAX)
    except ValueError:
        raise Refused(400, "The fields of the request are malformed.") from None


async def respond(manager: Path, request: HttpRequest, client: str) -> Response:
    """The response to a GET, HEAD or POST. `manager`: its socket, `client`: who passes the answer on. Raises Refused or Unheard."""
    token = request.token
    if request.method != "POST":
        return await _look(manager, token, client)
    reply = await _asked(manager, protocol.AnswerGiven(serial=1, token=token, client=client))
    return Response(_status_of(reply), reply.message or (TAKEN if reply.rc == 0 else ""))


async def _look(manager: Path, token: str, client: str) -> Response:
    """The page of a link. Nothing is done, and only what the cluster has signed is shown."""
    try:
        reply = await _asked(manager, protocol.AnswerQuery(serial=1, token=token, client=client))
    except Unheard:  # the button may reach a manager that is back by then
        return Response(200, NOTHING_YET, token, _SEND)
    if reply.rc:
        return Response(_status_of(reply), reply.message)
    found = reply.data if isinstance(reply.data, dict) else {}
    button = f"{_BUTTONS[found['word']]}: {found['target']}" if found.get("word") in _BUTTONS else _SEND
    return Response(200, NOTHING_YET, token, button)


def _status_of(reply: protocol.Reply) -> int:
    if reply.rc == 0:
        return 200
    code = reply.data.get("code", "") if isinstance(reply.data, dict) else ""
    return _STATUS.get(code, 409 if reply.rc == 107 else 410 if reply.rc == 105 else 503)


class _Asking:
    count = 0


async def _asked(manager: Path, question: protocol.Request) -> protocol.Reply:
    """Ask the manager, and return its reply. Raises Unheard."""
    if _Asking.count >= ASKING_MAX:
        raise Unheard(say("entry.many-answers"))
    _Asking.count += 1
    try:
        reply = await asyncio.get_running_loop().run_in_executor(_MANAGER, ask, manager, question, MANAGER_SECONDS)
    except NotRunning:
        reply = None
    finally:
        _Asking.count -= 1
    if not isinstance(reply, protocol.Reply):
        raise Unheard(say("entry.no-manager"))
    return reply
