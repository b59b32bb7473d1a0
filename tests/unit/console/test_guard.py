"""Tests of which requests the guard passes to the routes, and how it answers the others."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from urllib.parse import urlencode

import pytest
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response, StreamingResponse
from starlette.routing import Route

from quorate.console.cluster import Principal, RequestRefused
from quorate.console.web import guard as guards
from quorate.console.web.guard import FORM_TOKEN, Authentication, Guard, form_token, read_form
from tests.waiting import PATIENCE_SECONDS

from .asking import ask, asked, scope_of

FORM = {
    "content-type": "application/x-www-form-urlencoded",
    "origin": "https://n1:7480",
    "sec-fetch-site": "same-origin",
}


class TestDoor:
    """A fake authenticator that accepts any `x-user` header, as a session by default or as an API token."""

    __test__ = False

    def __init__(self) -> None:
        self.is_good = True

    async def counts(self) -> bool:
        return self.is_good

    async def authenticate(self, request: Request) -> Authentication | None:
        user = request.headers.get("x-user")
        if request.url.path.startswith(("/static/", "/enter")):
            return None
        if user is None:
            raise RequestRefused(401, "who", "Say who you are.", remedy="quorate console open")
        form = "" if "x-program" in request.headers else "secret"
        return Authentication(principal=Principal(user), client=user, form_token=form, is_valid=self.counts)

    async def public_client_key(self, request: Request, body: bytes) -> str:
        return request.headers.get("x-session", "") or body.decode() * body.startswith(b"link")


class House:
    def __init__(self) -> None:
        self.now = 0
        self.door = TestDoor()
        self.done: list[dict[str, str]] = []
        routes = [
            Route("/", self.page),
            Route("/act", self.act, methods=["POST"]),
            Route("/events", self.events),
            Route("/static/x.css", self.page),
            Route("/api/v1/act", self.page, methods=["POST"]),
            Route("/enter", self.page, methods=["GET", "POST"]),
        ]
        self.app = Guard(Starlette(routes=routes), self.door, {"n1", "::1"}, lambda: self.now)

    async def page(self, request: Request) -> Response:
        visitor = getattr(request.state, "visitor", None)
        return PlainTextResponse(f"{visitor and visitor.user} {form_token(request)}")

    async def act(self, request: Request) -> Response:
        self.done.append(await read_form(request))
        return PlainTextResponse("done")

    async def events(self, request: Request) -> Response:
        async def forever() -> AsyncIterator[str]:
            yield "data: 1\n\n"
            await asyncio.Event().wait()

        return StreamingResponse(forever(), media_type="text/event-stream")


@pytest.fixture
def house() -> House:
    return House()


ANNA = {"x-user": "anna"}


def test_a_page_knows_its_user_and_has_the_security_headers(house: House) -> None:
    answer = ask(house.app, "GET", "/", headers=ANNA)
    assert (answer.status, answer.text) == (200, "anna secret")
    policy = answer.headers["content-security-policy"]
    assert (
        policy.startswith("default-src 'none'; script-src 'self';") and "require-trusted-types-for 'script'" in policy
    )
    assert answer.headers["cache-control"] == "no-store"


def test_a_form_with_a_valid_token_is_accepted(house: House) -> None:
    body = urlencode({FORM_TOKEN: "secret", "node": "n2 <b>"}).encode()
    assert ask(house.app, "POST", "/act", headers=ANNA | FORM, body=body).status == 200
    assert house.done == [{FORM_TOKEN: "secret", "node": "n2 <b>"}]


@pytest.mark.parametrize(
    ("headers", "token", "status", "code"),
    [
        ({"origin": "https://evil.example"}, "secret", 403, "foreign-origin"),
        ({"origin": "null"}, "secret", 403, "foreign-origin"),
        ({"origin": "https://n1:7481"}, "secret", 403, "foreign-origin"),
        ({"sec-fetch-site": "cross-site"}, "secret", 403, "foreign-origin"),
        ({"sec-fetch-site": "same-site"}, "secret", 403, "foreign-origin"),
        ({}, "", 403, "old-form"),
        ({}, "other", 403, "old-form"),
        ({"content-type": "text/plain"}, "secret", 403, "old-form"),
        ({"host": "evil.example"}, "secret", 421, "unknown-host"),
        ({"host": "[::1"}, "secret", 421, "unknown-host"),
        ({"content-length": "9" * 12}, "secret", 413, "too-large"),
        ({"content-length": "many"}, "secret", 400, "bad-length"),
    ],
)
def test_a_cross_site_request_does_nothing(
    house: House, headers: dict[str, str], token: str, status: int, code: str
) -> None:
    answer = ask(house.app, "POST", "/act", headers=ANNA | FORM | headers, body=f"{FORM_TOKEN}={token}".encode())
    assert (answer.status, answer.json["code"], house.done) == (status, code, [])
    assert answer.headers["content-type"] == "application/problem+json" and answer.json["detail"].endswith(".")


def test_a_program_with_its_own_token_needs_none_of_a_form(house: House) -> None:
    headers = ANNA | {"x-program": "1", "content-type": "application/json"}
    assert ask(house.app, "POST", "/api/v1/act", headers=headers, body=b"{}").status == 200


def test_a_script_of_our_page_sends_the_token_as_a_header(house: House) -> None:
    headers = ANNA | {"x-form-token": "secret", "content-type": "application/json"}
    assert ask(house.app, "POST", "/api/v1/act", headers=headers, body=b"{}").status == 200


def test_an_anonymous_client_gets_instructions_as_html_or_json(house: House) -> None:
    answer = ask(house.app, "GET", "/", headers={"accept": "text/html"})
    assert answer.status == 401 and "<code>quorate console open</code>" in answer.text
    answer = ask(house.app, "GET", "/")
    assert (answer.status, answer.json["remedy"]) == (401, "quorate console open")
    assert ask(house.app, "GET", "/static/x.css").status == 200
    assert ask(house.app, "POST", "/static/x.css", headers=FORM, body=b"x" * 5000).json["code"] == "too-large"


def test_unfinished_requests_count_by_the_bytes_they_have_sent(house: House, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(guards, "TOTAL_BODY_BYTES_MAX", 40)
    monkeypatch.setattr(guards, "SMALL_BODY_BYTES", 2)
    sent = asyncio.Event()

    async def receive() -> dict[str, object]:
        if sent.is_set():
            await asyncio.Event().wait()
        sent.set()
        return {"type": "http.request", "body": b"x" * 9, "more_body": True}

    async def send(message: object) -> None:
        return None

    async def run() -> None:
        program = ANNA | {"x-program": "1"}
        unfinished = asyncio.ensure_future(house.app(scope_of("POST", "/api/v1/act", program), receive, send))
        await sent.wait()
        answer = await asked(house.app, "POST", "/api/v1/act", headers=program, body=b"yyy")
        assert (answer.status, answer.json["code"]) == (503, "busy")
        assert (await asked(house.app, "POST", "/api/v1/act", headers=program, body=b"yy")).status == 200, (
            "an act is small"
        )
        berta = program | {"x-user": "berta"}
        assert (await asked(house.app, "POST", "/api/v1/act", headers=berta, body=b"yyy")).status == 200, (
            "others have room of their own"
        )
        unfinished.cancel()
        await asyncio.wait([unfinished])
        assert (await asked(house.app, "POST", "/api/v1/act", headers=program, body=b"yyy")).status == 200, (
            "there is room again"
        )

    asyncio.run(asyncio.wait_for(run(), PATIENCE_SECONDS))


def test_markup_in_the_host_header_is_not_rendered(house: House) -> None:
    answer = ask(house.app, "GET", "/", headers={"accept": "text/html", "host": "<img src=x onerror=alert(1)>"})
    assert answer.status == 421 and "<img" not in answer.text


def test_ten_requests_a_second_in_the_long_run(house: House) -> None:
    answers = [ask(house.app, "GET", "/", headers=ANNA).status for _ in range(101)]
    assert answers == [200] * 100 + [429]
    assert ask(house.app, "GET", "/", headers={"x-user": "berta"}).status == 200, "others are not kept out"
    house.now += 10**9
    assert [ask(house.app, "GET", "/", headers=ANNA).status for _ in range(11)] == [200] * 10 + [429]


def test_anonymous_clients_do_not_use_up_the_rate_limit_of_known_users(house: House) -> None:
    assert [ask(house.app, "GET", "/enter").status for _ in range(101)] == [200] * 100 + [429]
    assert ask(house.app, "POST", "/enter", body=b"nothing").status == 429
    assert ask(house.app, "GET", "/enter", headers={"x-session": "anna"}).status == 200
    assert ask(house.app, "POST", "/enter", body=b"link 1").status == 200, (
        "a link that the cluster has made, by the form of its page"
    )
    assert ask(house.app, "GET", "/static/x.css").status == 200, "the page of a link has its style"
    assert ask(house.app, "GET", "/", headers=ANNA).status == 200


def test_streams_are_counted_and_end_with_the_session(house: House, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(guards, "STREAMS_MAX", 2)
    monkeypatch.setattr(guards, "SESSION_CHECK_SECONDS", 0.01)

    async def run() -> None:
        streams = [asyncio.ensure_future(asked(house.app, "GET", "/events", headers=ANNA)) for _ in range(2)]
        await asyncio.sleep(0.05)
        answer = await asked(house.app, "GET", "/events", headers=ANNA)
        assert (answer.status, answer.json["code"]) == (429, "too-many-streams")
        house.door.is_good = False
        assert [stream.text for stream in await asyncio.gather(*streams)] == ["data: 1\n\n"] * 2
        house.door.is_good = True
        again = asyncio.ensure_future(asked(house.app, "GET", "/events", headers=ANNA))
        await asyncio.sleep(0.05)
        assert not again.done(), "there is room again"
        again.cancel()

    asyncio.run(asyncio.wait_for(run(), PATIENCE_SECONDS))
