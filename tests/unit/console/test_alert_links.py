"""The link in an alert lets the on-call person open that incident, and nothing else, and answer its question."""

from __future__ import annotations

import re
from pathlib import Path
from typing import cast

import msgspec
import pytest
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from quorate.console.access import alert_links
from quorate.console.access.entry import SessionAuthenticator
from quorate.console.cluster import Cluster, RequestRefused
from quorate.console.values import Incident, Text
from quorate.console.web.guard import Guard
from quorate.console.web.page import refusal_response
from quorate.host.alerts import answering
from quorate.host.alerts.alert_links import Links
from quorate.model.alerts import AlertEvent, answers
from quorate.model.messages import protocol
from quorate.model.state.console import DAY, REGISTRY_FILE, Book

from .asking import Answer, ask
from .visiting import Courier

AT = 1_000_000
KEY = "k" * 64
TOKEN = answers.sign(answers.SignedAnswer("demo", "n2", "boot", "now", "anna", AT), b"x")


def incident(name: str, node: str, began: int, ended: int | None, *resources: str) -> Incident:
    return Incident(
        id=name, text=Text(text=f"{node} <b>"), began_at=began, ended_at=ended, nodes=(node,), resources=resources
    )


class House:
    """A console whose cluster remembers the incidents in `known`."""

    known: tuple[Incident, ...] = (
        incident("n2-later", "n2", AT + 5000, None),
        incident("web-n2", "n2", AT + 100, None, "web"),
        incident("n3-now", "n3", AT, None),
        incident("n2-now", "n2", AT - 5, AT + 60),
        incident("n2-old", "n2", AT - 90_000, AT - 80_000),
        incident("web-n1", "n1", AT - 9, None, "web"),
    )

    def __init__(self, directory: Path) -> None:
        self.now = AT + 10
        self.courier = Courier(directory, lambda: self.now)
        self.courier.say(Book(key=KEY, url="https://n1:7480"))
        self.book = self.courier.where.console_dir / REGISTRY_FILE
        self.entry = SessionAuthenticator(self.courier.ask, "n1", is_plain=False)
        self.links = Links("demo", directory / "authkey", registry_path=self.book)
        routes = [
            *alert_links.routes(self.entry, cast(Cluster, self), directory / "m.sock"),
            Route("/incidents/{name}", self.page),
        ]
        self.app = Guard(
            Starlette(routes=routes, exception_handlers={RequestRefused: self.refused}), self.entry, {"n1"}, lambda: 0
        )

    async def incidents(self) -> tuple[Incident, ...]:
        return self.known

    async def page(self, request: Request) -> Response:
        visitor = request.state.visitor
        return PlainTextResponse(f"{visitor.user!r} {visitor.scope} {visitor.incident}")

    async def refused(self, request: Request, refused: Exception) -> Response:
        return refusal_response(request, cast(RequestRefused, refused))

    def link(self, kind: str = "node", **values: str) -> str:
        event = AlertEvent(sequence=1, id="1", kind=kind, at=0, wall=AT, values=values)
        return self.links.incident(event).removeprefix("https://n1:7480")

    def get(self, address: str, **headers: str) -> Answer:
        return ask(self.app, "GET", address, headers=headers)


@pytest.fixture
def house(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> House:
    monkeypatch.setattr("time.time", lambda: float(AT))
    return House(tmp_path)


def test_the_link_opens_the_incident_that_was_active_at_the_time(house: House) -> None:
    answer = house.get(house.link(node="n2", desc="lost"))
    assert (
        answer.status == 200 and 'content="0; url=/incidents/n2-now"' in answer.text and "n2 &lt;b&gt;" in answer.text
    )
    cookie = answer.headers["set-cookie"]
    assert cookie.startswith("__Host-quorate-n1-duty=") and f"Max-Age={DAY - 10};" in cookie
    assert house.get("/incidents/n2-now", cookie=cookie.partition(";")[0]).text == "'' read n2-now"
    session = house.courier.cookie(house.entry, "anna", "operate")
    both = f"{session}; {cookie.partition(';')[0]}"
    assert house.get("/incidents/n2-now", cookie=both).text == "'anna' operate ", "a session of one's own stays"
    house.now = AT + DAY
    assert house.get("/incidents/n2-now", cookie=cookie.partition(";")[0]).status == 401


def test_a_failed_resource_has_its_own_incident(house: House) -> None:
    assert (
        "url=/incidents/web-n1" in house.get(house.link("resource", node="n1", rsc="web", rc="1", target_rc="0")).text
    )


def test_invalid_links_open_nothing(house: House) -> None:
    link = house.link(node="n2")
    changed = link[:-1] + ("0" if link[-1] != "0" else "1")
    assert [house.get(address).status for address in (changed, "/duty", "/duty?t=.", "/duty?t=%C3%A9")] == [403] * 4
    assert house.get(house.link(node="n4")).status == 404
    house.now = AT + DAY
    assert house.get(link).status == 410


def test_alerts_without_an_incident_or_a_console_have_no_link(house: House) -> None:
    assert house.link("resource", node="n1", rsc="web", rc="0", target_rc="0") == ""
    assert house.link("attribute", node="n1") == "" and house.link("node") == ""
    house.book.write_bytes(msgspec.json.encode(Book(key=KEY)))
    assert house.link(node="n2") == ""
    house.book.unlink()
    assert house.link(node="n2") == "" and house.links.url(TOKEN) == ""


def test_an_answer_is_given_by_its_button(house: House, monkeypatch: pytest.MonkeyPatch) -> None:
    tokens: list[str] = []
    replies = iter(
        [protocol.Reply(serial=1), protocol.Reply(serial=1, rc=4, message="It was used.", data={"code": "used"}), None]
    )

    def manager(
        path: Path, question: protocol.AnswerGiven | protocol.AnswerQuery, seconds: int
    ) -> protocol.Reply | None:
        if isinstance(question, protocol.AnswerQuery):
            return protocol.Reply(serial=1, data={"word": "now", "target": "n2"})
        tokens.append(question.token)
        return next(replies)

    monkeypatch.setattr(answering, "ask", manager)
    address = house.links.url(TOKEN).removeprefix("https://n1:7480")
    answer = house.get(address)
    assert answer.status == 200 and "Fail over now: n2" in answer.text and not tokens
    assert (match := re.search(r'name="t" value="([^"]+)"', answer.text)) and match[1] == TOKEN
    responses = [
        ask(house.app, "POST", "/answer", headers={"accept": "application/json"}, body=f"t={TOKEN}".encode())
        for _ in range(3)
    ]
    assert [response.status for response in responses] == [200, 409, 503] and tokens == [TOKEN] * 3
    assert responses[1].json == {"status": 409, "message": "It was used."}
    assert house.get("/answer?t=x").status == 400


def test_unsigned_text_is_not_shown(house: House, monkeypatch: pytest.MonkeyPatch) -> None:
    forged = answers.sign(answers.SignedAnswer("", "ring this number", "", "Your session is broken", "", AT), b"no key")
    replies = iter([protocol.Reply(serial=1, rc=4, message="Nobody has signed this.", data={"code": "forged"}), None])
    monkeypatch.setattr(answering, "ask", lambda *given: next(replies))
    refused, unknown = (house.get(f"/answer?t={forged}") for _ in range(2))
    assert refused.status == 403 and "Nobody has signed this." in refused.text and "<button" not in refused.text
    assert unknown.status == 200 and "Send this answer" in unknown.text, "the manager is silent"
    assert not any("ring" in response.text or "broken" in response.text for response in (refused, unknown))
