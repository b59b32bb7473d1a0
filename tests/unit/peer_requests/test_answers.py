"""The answer receiver can pass only a token to the manager, and nothing that it could use for itself."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from quorate.base.frames import HEADER_BYTES, frame
from quorate.host.alerts.answering import QUESTION_BYTES_MAX, SOCKET
from quorate.host.sockets import listen
from quorate.model.messages import protocol
from quorate.peer_requests.answers import AnswerSocket
from tests import hostile
from tests.waiting import PATIENCE_SECONDS


def passed(run: Path, question: bytes) -> tuple[list[protocol.Request], bytes]:
    """Return the requests that reached the manager, and the reply that the receiver got."""
    received: list[protocol.Request] = []

    async def manager(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        length = int.from_bytes(await reader.readexactly(HEADER_BYTES), "big")
        received.append(protocol.decode_request(await reader.readexactly(length)))
        writer.write(frame(protocol.encode(protocol.Reply(serial=received[-1].serial, rc=7))))
        writer.close()

    async def main() -> bytes:
        path = run / "manager.sock"
        async with await asyncio.start_unix_server(manager, sock=listen(path)), await AnswerSocket(path).open(run):
            reader, writer = await asyncio.open_unix_connection(run / SOCKET)
            writer.write(question)
            reply = await asyncio.wait_for(reader.read(), PATIENCE_SECONDS)
            writer.close()
            return reply

    return received, asyncio.run(main())


@pytest.mark.parametrize("kind", [protocol.AnswerGiven, protocol.AnswerQuery])
def test_a_token_is_forwarded_without_the_claimed_user(
    tmp_path: Path, kind: type[protocol.AnswerGiven | protocol.AnswerQuery]
) -> None:
    request = kind(serial=3, token="t", user="root", groups=("haclient",), client="x")
    received, reply = passed(tmp_path, frame(protocol.encode(request)))
    assert received == [kind(serial=3, token="t", client="answers")]
    answer = protocol.decode_answer(reply[HEADER_BYTES:])
    assert isinstance(answer, protocol.Reply) and answer.rc == 7


@pytest.mark.parametrize(
    "question",
    [
        frame(protocol.encode(protocol.CibQuery(serial=1))),
        frame(protocol.encode(protocol.FailoverDecisionRequest(serial=1, request="r", node="n2", decision="now"))),
        frame(b"x" * (QUESTION_BYTES_MAX + 1)),
        frame(b"nonsense"),
        frame(hostile.no_text(protocol.encode(protocol.AnswerGiven(serial=1, token="t")), "token")),
    ],
)
def test_no_other_request_is_forwarded(tmp_path: Path, question: bytes) -> None:
    assert passed(tmp_path, question) == ([], b"")
