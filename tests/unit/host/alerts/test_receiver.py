"""Tests of answers to failover questions: tokens, the HTTP receiver and the commands.

A fake manager records the requests.
"""

from __future__ import annotations

import asyncio
import json
import threading
import time
from collections.abc import Iterator
from email.message import EmailMessage
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from click.testing import CliRunner

from quorate.base import frames
from quorate.cli import alert
from quorate.cli.answer import answer as answer_command
from quorate.cli.takeover import takeover as takeover_command
from quorate.core import effects, events
from quorate.host.alerts.receiver import CONNECTIONS_MAX, AnswerReceiver, HttpExchange, Refused
from quorate.host.alerts.service import AlertService
from quorate.host.log import Log
from quorate.host.places import Places
from quorate.host.sockets import listen
from quorate.host.web.entrance import bind
from quorate.model import settings
from quorate.model.alerts import answers
from quorate.model.alerts.answers import AnswerError, SignedAnswer
from quorate.model.files import authkey
from quorate.model.messages import protocol
from tests.messages import has_message
from tests.waiting import PATIENCE_SECONDS

KEY = authkey.AuthKey(epoch=1, secret=b"k" * 32)
SIGNING = answers.derive_key(KEY.secret)


def answer(
    word: str = "now", by: str = "anna@x", *, target: str = "n2", until: int | None = None, cluster: str = "demo"
) -> SignedAnswer:
    return SignedAnswer(cluster, target, "b2", word, by, int(time.time()) + 300 if until is None else until)


def token(*args: Any, **more: Any) -> str:
    return answers.sign(answer(*args, **more), SIGNING)


def test_a_token_is_valid_only_for_its_signed_content():
    signed = token("no", until=100)
    assert answers.read(signed, [b"older", SIGNING], "demo", 100) == answer("no", until=100)

    def code(given: str, cluster: str = "demo", wall: int = 50) -> str:
        with pytest.raises(AnswerError) as caught:
            answers.read(given, [SIGNING], cluster, wall)
        return caught.value.code

    assert code(signed, wall=101) == "late"
    assert code(signed, cluster="other") == "foreign"
    assert code(token("perhaps")) == "foreign"
    assert code(answers.sign(answer(), b"another key")) == "forged"
    assert code(signed[:-3] + ("abc" if signed[-3:] != "abc" else "abd")) in ("forged", "malformed")
    payload, _, mac = signed.partition(".")
    other, _, _ = token("now", until=100).partition(".")
    assert code(f"{other}.{mac}") == "forged"
    assert [code(text) for text in ("", "x", payload, "a" * 2000, "é" * 50)] == ["malformed"] * 5


def test_the_answer_key_differs_from_the_cluster_key():
    assert answers.derive_key(KEY.secret) != KEY.secret and len(SIGNING) == 32


def test_the_same_token_is_the_same_request_and_another_is_another():
    assert answer(until=5).request_id == answer(until=5).request_id
    assert (
        len({answer(until=5).request_id, answer("no", until=5).request_id, answer(by="bob@x", until=5).request_id}) == 3
    )


def test_the_token_in_a_reply_mail_is_the_one_that_the_sender_chose():
    now, no = token("now"), token("no")
    quoted = f"> quorate answer {now}\n> quorate answer {no}\n"
    assert answers.find_token(f"{no}\n\nOn Friday the cluster wrote:\n{quoted}".encode()) == no
    for text, expected in ((quoted, "no token"), (f"{now} or {no}", "more than one token")):
        with pytest.raises(AnswerError, match=expected):
            answers.find_token(text.encode())


@pytest.mark.parametrize("encoding", ["7bit", "quoted-printable", "base64"])
@pytest.mark.parametrize("kind", ["plain", "html", "both"])
def test_a_reply_is_read_as_mail_programs_send_it(
    alerting: ModuleType, monkeypatch: pytest.MonkeyPatch, encoding: str, kind: str
):
    now, no = token("now"), token("no")
    monkeypatch.setenv("QUORATE_answer_now_token", now)
    monkeypatch.setenv("QUORATE_answer_no_token", no)
    text = f"quorate answer {no}\n\nFrom: the cluster\n{alerting.text({'kind': 'takeover'})}"
    assert text.count(no) == 2 and now in text
    reply = EmailMessage()
    reply["Subject"] = "Re: QUESTION"
    if kind != "html":
        reply.set_content(text, cte=encoding)
    if kind == "both":
        reply.add_alternative(f"<p>{text}</p>", subtype="html", cte=encoding)
        reply.add_attachment(f"{now}\n", filename="another.txt")
    elif kind == "html":
        reply.set_content("<p>" + text.replace(" ", "\n") + "</p>", subtype="html", cte=encoding)
    assert answers.find_token(reply.as_bytes()) == no


class Manager:
    """A fake manager that handles tokens like the real one: it makes the driver's check, and accepts each ID once."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.words: list[protocol.FailoverDecisionRequest] = []
        self.used: set[str] = set()
        (root / "run").mkdir()
        (root / "state").mkdir()
        (root / "authkey").write_text(authkey.format_key_file([KEY]))
        (root / "authkey").chmod(0o600)
        (root / "quorate.toml").write_text(
            f'cluster = "demo"\nnode = "n1"\nkey_file = "{root}/authkey"\nrun_dir = "{root}/run"\nstate_dir = "{root}/state"\n'
            '[[nodes]]\nname = "n1"\nid = 1\n'
        )
        self.settings = settings.Settings.parse((root / "quorate.toml").read_text(), "test")
        self.where = Places(run=root / "run", state_dir=root / "state")
        self._listener = listen(self.where.manager_socket)
        self._listener.setblocking(True)
        self._listener.settimeout(0.05)
        self._ends = False
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._ends = True
        self._thread.join()
        self._listener.close()

    def _serve(self) -> None:
        loop = asyncio.new_event_loop()
        service = AlertService(self.settings, self.where, loop, lambda event: None, lambda *_: None)
        while not self._ends:
            try:
                connection, _ = self._listener.accept()
            except TimeoutError:
                continue
            reader = frames.FrameReader(protocol.FRAME_BYTES_MAX)
            with connection:
                connection.settimeout(2)
                request = None
                while request is None:
                    for one in reader.feed(connection.recv(65536)):
                        request = protocol.decode_request(one)
                connection.sendall(frames.frame(protocol.encode(self._answer(service, request))))
        loop.close()

    def _answer(self, service: AlertService, request: protocol.Request) -> protocol.Answer:
        checked = service.screen_event(events.Asked(client=1, uid=1000, user="receiver", request=request))
        if isinstance(checked, effects.AnswerClient):
            return checked.answer
        assert isinstance(checked, events.Asked)
        word = checked.request
        if isinstance(word, protocol.RaiseAlertRequest):
            return protocol.Reply(serial=word.serial, data={"recipients": 2})
        assert isinstance(word, protocol.FailoverDecisionRequest)
        if word.node == "gone":
            return protocol.Reply(serial=word.serial, rc=105, message="gone is not a node of this cluster")
        if word.refuse_repeat and word.request in self.used:
            return protocol.Reply(
                serial=word.serial, rc=107, message="this answer was used already", data={"code": "used"}
            )
        self.used.add(word.request)
        self.words.append(word)
        return protocol.Reply(serial=word.serial)


@pytest.fixture
def manager(tmp_path: Path) -> Iterator[Manager]:
    fake = Manager(tmp_path)
    yield fake
    fake.close()


def ask(manager: Manager, *raw: bytes, log: Path | None = None) -> list[tuple[int, str]]:
    """Send each request on its own connection, and return the status and body of each response."""

    async def main() -> list[tuple[int, str]]:
        receiver = AnswerReceiver("demo", manager.where.manager_socket, Log("n1", "answers", str(log or "")))
        server = await asyncio.start_server(receiver.on_connection, "127.0.0.1", 0, limit=8192)
        port = server.sockets[0].getsockname()[1]
        responses = []
        async with server:
            for request in raw:
                reader, writer = await asyncio.open_connection("127.0.0.1", port)
                writer.write(request)
                if not request.endswith(b"\r\n\r\n") and b"\r\n\r\n" not in request:
                    writer.write_eof()
                answer = (await asyncio.wait_for(reader.read(), PATIENCE_SECONDS)).decode()
                writer.close()
                head, _, body = answer.partition("\r\n\r\n")
                responses.append((int(head.split(" ")[1]) if head else 0, body))
        return responses

    return asyncio.run(main())


def get(given: str) -> bytes:
    return f"GET /answer?t={given} HTTP/1.1\r\nHost: x\r\n\r\n".encode()


def post(given: str) -> bytes:
    body = f"t={given}"
    return (
        "POST /answer HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\nAccept: application/json\r\n"
        f"Content-Length: {len(body)}\r\n\r\n{body}"
    ).encode()


def test_opening_a_link_does_nothing_and_the_button_acts_once(manager: Manager):
    signed = token("now")
    [looked] = ask(manager, get(signed))
    assert looked[0] == 200 and has_message(looked[1], "entry.nothing-yet") and "Fail over now: n2" in looked[1]
    assert manager.words == []
    first, second = ask(manager, post(signed), post(signed))
    assert (first[0], second[0]) == (200, 409)
    assert "was used already" in json.loads(second[1])["message"]
    [word] = manager.words
    assert (word.node, word.boot_id, word.decision, word.decided_by, word.refuse_repeat) == (
        "n2",
        "b2",
        "now",
        "anna@x",
        True,
    )


def test_unsigned_text_is_not_shown(manager: Manager):
    forged = answers.sign(answer("Your session is broken", target="ring this number"), b"x" * 32)
    [looked] = ask(manager, get(forged))
    assert looked[0] == 403 and "ring" not in looked[1] and "broken" not in looked[1] and "<button" not in looked[1]


def test_late_forged_foreign_and_unknown_do_nothing_and_say_why(manager: Manager):
    responses = ask(
        manager,
        post(token(until=5)),
        post(answers.sign(answer(), b"x" * 32)),
        post(token(cluster="other")),
        post("nonsense"),
        post(token(target="gone")),
    )
    assert [status for status, _ in responses] == [410, 403, 403, 400, 410]
    messages = [json.loads(body)["message"] for _, body in responses]
    assert all(messages) and len(set(messages)) == 5
    assert manager.words == []


def test_invalid_http_requests_are_refused(manager: Manager):
    host = b" HTTP/1.1\r\nHost: x\r\n"
    responses = ask(
        manager,
        b"nonsense\r\n\r\n",
        b"GET /" + host + b"\r\n",
        b"DELETE /answer?t=x" + host + b"\r\n",
        b"GET /answer" + host + b"\r\n",
        b"POST /answer" + host + b"Content-Length: 99999\r\n\r\n",
        b"GET /answer" + host + b"X: " + b"x" * 20_000 + b"\r\n\r\n",
        b"POST /answer" + host + b"Transfer-Encoding: chunked\r\n\r\n1388\r\n" + b"x" * 5000 + b"\r\n0\r\n\r\n",
    )
    assert [status for status, _ in responses] == [400, 404, 405, 400, 413, 431, 413]
    assert manager.words == []


def test_a_body_may_be_chunked_or_follow_100_continue(manager: Manager):
    signed = token("no")
    head = b"POST /answer HTTP/1.1\r\nHost: x\r\n"
    body = f"t={signed}".encode()
    chunked = head + b"Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)
    assert [status for status, _ in ask(manager, chunked)] == [200]
    exchange = HttpExchange()
    assert exchange.receive_data(head + b"Expect: 100-continue\r\nContent-Length: %d\r\n\r\n" % len(body)) is None
    assert exchange.continue_response().startswith(b"HTTP/1.1 100 ") and exchange.continue_response() == b""
    request = exchange.receive_data(body)
    assert request is not None and request.token == signed


def test_a_head_request_gets_no_body(manager: Manager):
    head = b"HEAD /answer%s HTTP/1.1\r\nHost: x\r\n"
    too_many = head % (b"?" + b"&".join(b"a=1" for _ in range(30))) + b"\r\n"
    too_long = head % b"" + b"Content-Length: 99999\r\n\r\n"
    assert ask(manager, get(token()).replace(b"GET", b"HEAD", 1), too_many, too_long) == [
        (200, ""),
        (400, ""),
        (413, ""),
    ]


def test_a_client_that_disconnects_early_is_not_logged(manager: Manager, tmp_path: Path):
    log = tmp_path / "log"
    log.touch()
    assert ask(manager, b"", b"GET /ans", log=log) == [(0, ""), (0, "")]
    assert log.read_text() == ""


def test_without_a_manager_the_reply_points_to_another_node(manager: Manager):
    manager.close()
    manager.where.manager_socket.unlink()
    [response] = ask(manager, post(token()))
    assert response[0] == 503 and "another node" in response[1]


def test_a_page_holds_nothing_that_was_not_escaped(manager: Manager):
    evil = answers.sign(answer(target="<script>alert(1)</script>"), SIGNING)
    [response] = ask(manager, get(evil))
    assert "<script>" not in response[1] and "&lt;script&gt;" in response[1]


def test_heads_are_read_strictly():
    request = HttpExchange().receive_data(
        b"POST /answer?t=a%20b HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nAccept: application/json\r\n\r\nabc"
    )
    assert request is not None and (request.query, request.body, request.wants_json) == ({"t": ["a b"]}, b"abc", True)
    for bad in (
        b"GET / HTTP/2",
        b"GET / HTTP/1.1",
        b"GET / HTTP/1.1\r\nHost: x\r\nno colon",
        b"GET / HTTP/1.1\r\nHost: x\r\nContent-Length: +5",
        b"GET / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nContent-Length: 2",
        b"GET / HTTP/1.1\r\n Folded: x",
        b"\xff / HTTP/1.1",
    ):
        with pytest.raises(Refused):
            HttpExchange().receive_data(bad + b"\r\n\r\n")


def test_idle_connections_do_not_lock_out_other_clients(manager: Manager):
    async def main() -> bytes:
        receiver = AnswerReceiver("demo", manager.where.manager_socket, Log("n1", "answers"))
        listening = bind("127.0.0.1", 0, CONNECTIONS_MAX)
        place = listening.getsockname()
        async with await asyncio.start_server(receiver.on_connection, sock=listening):
            held = [await asyncio.open_connection(*place) for _ in range(CONNECTIONS_MAX)]
            reader, writer = await asyncio.open_connection(*place)
            assert await asyncio.wait_for(held[0][0].read(), PATIENCE_SECONDS) == b"", "the oldest has lost its place"
            writer.write(get(token("now")))
            got = await asyncio.wait_for(reader.read(), PATIENCE_SECONDS)
            for _, stream in [*held, (reader, writer)]:
                stream.close()
        return got

    assert asyncio.run(main()).startswith(b"HTTP/1.1 200")


def run(manager: Manager, which: Any, *arguments: str, text: str | None = None) -> tuple[int, str]:
    done = CliRunner().invoke(
        which, [*arguments, "--config", str(manager.root / "quorate.toml")], input=text, standalone_mode=False
    )
    assert done.exception is None
    return done.return_value, done.output


def test_the_commands_pass_on_an_answer_and_refuse_a_used_token(manager: Manager):
    signed = token("no")
    assert run(manager, answer_command, signed) == (0, "the answer is taken\n")
    code, output = run(manager, answer_command, signed)
    assert code == 107 and "used already" in output
    assert run(manager, answer_command, token(until=5))[0] == 124
    assert run(manager, answer_command, "nonsense")[0] == 64
    assert run(manager, answer_command)[0] == 64
    mail = token("now", "bob@x")
    assert run(manager, answer_command, "--mail", text=f"Yes!\n{mail}\n> {signed}\n")[0] == 0
    assert run(manager, takeover_command, "now", "n2") == (0, "now: recorded in the cluster's log\n")
    assert run(manager, alert.alert, "hello", "--kind", "split-brain") == (
        0,
        "queued for 2 recipients; if nothing arrives, see `journalctl -u quorate`\n",
    )
    assert [(word.decision, word.decided_by, word.refuse_repeat) for word in manager.words] == [
        ("no", "anna@x", True),
        ("now", "bob@x", True),
        ("now", "", False),
    ]
