"""Every console route rejects anonymous clients, and browser actions without a CSRF token."""

from __future__ import annotations

import re

import pytest
from starlette.routing import Route

from quorate.console.access.entry import PUBLIC_PATHS, SessionAuthenticator
from quorate.console.process import Console, build_routes
from quorate.console.web.guard import Guard
from quorate.host import places
from quorate.host.log import Log
from quorate.host.web.access import token_hash
from quorate.model.messages import console_logins, protocol
from quorate.model.state.console import ApiToken, Book
from tests import build

from .asking import ask
from .visiting import Courier

CHOSEN = build.settings('run_dir = "/nonexistent"\n[console]\nlisten = "10.0.0.1:7480"\n')


async def nobody(request: console_logins.Request) -> protocol.Answer:
    raise AssertionError(request)


ENTRY = SessionAuthenticator(nobody, "n1", is_plain=False)
ROUTES = [each for each in build_routes(ENTRY, CHOSEN, places.places(CHOSEN), {})[0] if isinstance(each, Route)]
BEHIND = [
    (method, each.path)
    for each in ROUTES
    for method in sorted(each.methods or ())
    if not each.path.startswith(PUBLIC_PATHS)
]
ANNA = ApiToken(name="t", user="anna", scope="read", sha256=token_hash("qc_t"), created_at=0, expires_at=9**12)


@pytest.fixture(scope="module")
def console(tmp_path_factory: pytest.TempPathFactory) -> tuple[Guard, str]:
    """Return the console application and the cookie of a root session."""
    place = tmp_path_factory.mktemp("run")
    courier = Courier(place, lambda: 1_000)
    courier.say(Book(key="k" * 64, tokens=(ANNA,)))
    instance = Console(CHOSEN, courier.where, Log("n1", "console", str(place / "log")))
    instance.authenticator.ask = courier.ask
    return instance.build_application(list(ROUTES)), courier.cookie(instance.authenticator, "root")


def test_there_are_pages_an_api_and_metrics() -> None:
    assert {("GET", "/"), ("GET", "/api/v1/status"), ("GET", "/metrics")} <= set(BEHIND) and len(BEHIND) > 20


@pytest.mark.parametrize(("method", "path"), BEHIND)
def test_unauthenticated_and_forged_requests_are_rejected(console: tuple[Guard, str], method: str, path: str) -> None:
    app, cookie = console
    path = re.sub(r"\{\w+(:\w+)?\}", "x", path)
    assert ask(app, method, path).status == 401
    if method not in ("GET", "HEAD"):
        answer = ask(app, method, path, headers={"cookie": cookie, "content-type": "application/json"}, body=b"{}")
        assert (answer.status, answer.json["code"]) == (403, "old-form")


def test_metrics_do_not_bypass_acls(console: tuple[Guard, str]) -> None:
    answer = ask(console[0], "GET", "/metrics", headers={"authorization": "Bearer qc_t"})
    assert (answer.status, answer.json["code"]) == (403, "insufficient-priv")


def test_a_405_response_lists_the_allowed_methods(console: tuple[Guard, str]) -> None:
    """See RFC 9110, section 15.5.6."""
    app, cookie = console
    answer = ask(app, "PUT", "/api/v1/status", headers={"authorization": "Bearer qc_t"})
    assert (answer.status, answer.headers["allow"]) == (405, "GET, HEAD")
