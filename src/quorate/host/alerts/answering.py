"""An answer that comes by HTTP, to the receiver or to the console: its token is read, and the manager judges it."""

from __future__ import annotations

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import parse_qs

import msgspec

from quorate.host.manager_client import ask
from quorate.host.sockets.exchange import NotRunning
from quorate.model.alerts import answers
from quorate.model.messages import protocol
from quorate.model.sentences import Said, say
from quorate.model.words import in_words

from .tokens import SEND, meaning, status_of

SOCKET = "answers.sock"  # in the run directory, of the courier: for the receiver, which may not ask the manager itself
QUESTION_BYTES_MAX = 4 * 1024
QUERY_FIELDS_MAX = 20
MANAGER_SECONDS = 20
NOTHING_YET = say("entry.nothing-yet")
ASKING_MAX = 16  # at once, of whom four are heard and the others wait
_MANAGER = ThreadPoolExecutor(max_workers=4, thread_name_prefix="answers")  # what strangers ask holds up no other work of the process
TAKEN = say("entry.taken")


class Refused(Exception):
    """A request that is not understood: status and one sentence."""

    def __init__(self, status: int, said: Said) -> None:
        super().__init__(in_words(said))
        self.status, self.said = status, said


class Request(msgspec.Struct, frozen=True, kw_only=True):
    method: str
    path: str
    query: dict[str, list[str]]
    headers: dict[str, str]  # names in lower case
    body: bytes = b""

    @property
    def token(self) -> str:
        """In the body (form or JSON) or in the address. Raises Refused."""
        kind = self.headers.get("content-type", "").partition(";")[0].strip().lower()
        if self.body and kind == "application/json":
            try:
                found = json.loads(self.body)
            except (ValueError, RecursionError):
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
    """Of a form or an address. Raises Refused."""
    try:
        return parse_qs(text, max_num_fields=QUERY_FIELDS_MAX)
    except ValueError:
        raise Refused(400, "The fields of the request are malformed.") from None


async def look(manager: Path, token: str, client: str) -> tuple[int, Said, str]:
    """The status of HTTP, what is said, and the words of the button, "" for none. Nothing is done, and only what the cluster has signed is
    shown."""
    try:
        reply = await _asked(manager, protocol.AnswerQuery(serial=1, token=token, client=client))
    except Refused:  # the button may reach a manager that is back by then
        return 200, NOTHING_YET, SEND
    return (status_of(reply), reply.message, "") if reply.rc else (200, NOTHING_YET, meaning(reply))


async def give(manager: Path, token: str, client: str) -> tuple[int, Said]:
    """The status of HTTP, and what is said. `manager`: its socket, `client`: who passes the answer on. Raises Refused if it is silent."""
    reply = await _asked(manager, protocol.AnswerGiven(serial=1, token=token, client=client))
    return status_of(reply), reply.message or (TAKEN if reply.rc == 0 else "")


class _Asking:
    count = 0


async def _asked(manager: Path, question: protocol.Request) -> protocol.Reply:
    """Raises Refused."""
    if _Asking.count >= ASKING_MAX:
        raise Refused(503, say("entry.many-answers"))
    _Asking.count += 1
    try:
        reply = await asyncio.get_running_loop().run_in_executor(_MANAGER, ask, manager, question, MANAGER_SECONDS)
    except NotRunning:
        reply = None
    finally:
        _Asking.count -= 1
    if not isinstance(reply, protocol.Reply):
        raise Refused(503, say("entry.no-manager"))
    return reply
