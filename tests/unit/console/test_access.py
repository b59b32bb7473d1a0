"""End-to-end tests of console authentication: login links, sessions and tokens."""

from __future__ import annotations

import asyncio
from pathlib import Path
from urllib.parse import urlencode

import pytest
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from quorate.console.access.entry import form_token
from quorate.console.process import Console
from quorate.host import places
from quorate.host.log import Log
from quorate.host.sockets.listening import write_socket_id
from quorate.host.web.access import token_hash
from quorate.model.state.console import REGISTRY_FILE, ApiToken, Book, TokenScope
from quorate.peer_requests.visitors import sessions
from quorate.peer_requests.visitors.judge import REVOKED_SESSIONS_FILE, ConsoleRequestRefused
from quorate.peer_requests.visitors.sessions import RevokedSessions
from tests import build
from tests.messages import has_message, pattern_of

from .asking import Answer, ask
from .visiting import Courier

FORM = {"content-type": "application/x-www-form-urlencoded", "origin": "https://n1:7480"}
HOURS = 3600
PROGRAM = ApiToken(
    name="watch", user="anna", scope="read", sha256=token_hash("qc_x"), created_at=0, expires_at=90 * 86_400
)


class House:
    """The console of n1, together with its peer RPC service."""

    def __init__(self, directory: Path) -> None:
        head = f'state_dir = "{directory}"\nrun_dir = "{directory}"\n[console]\nlisten = "10.0.0.1:7480"\n'
        chosen = build.settings(head)
        self.now = 1_000
        self.directory = directory
        self.courier = Courier(directory, lambda: self.now)
        self.console = Console(chosen, places.places(chosen), Log("n1", "console", str(directory / "log")))
        self.console.authenticator.ask = self.courier.ask
        self.say(Book(key="k" * 64, tokens=(PROGRAM,)))
        self.app = self.console.build_application([Route("/", self.page), Route("/broken", self.broken)])

    def say(self, book: Book) -> None:
        self.courier.say(book)

    def invite(self, user: str, scope: TokenScope) -> str:
        return self.courier.judge.create_login_code(user, scope, "root")

    async def page(self, request: Request) -> Response:
        visitor = request.state.visitor
        return PlainTextResponse(f"{visitor.user} {visitor.scope}")

    async def broken(self, request: Request) -> Response:
        raise ZeroDivisionError

    def enter(self, code: str) -> Answer:
        return ask(self.app, "POST", "/enter", headers=FORM, body=urlencode({"code": code}).encode())

    def look(self, cookie: str, path: str = "/") -> Answer:
        return ask(self.app, "GET", path, headers={"cookie": cookie.partition(";")[0]})


@pytest.fixture
def house(tmp_path: Path) -> House:
    return House(tmp_path)


def test_a_link_is_spent_by_its_button_and_not_by_a_preview(house: House) -> None:
    code = house.invite("anna", "operate")
    for _ in range(2):
        answer = ask(house.app, "GET", f"/enter?code={code}")
        assert answer.status == 200 and f'value="{code}"' in answer.text and "set-cookie" not in answer.headers
    answer = house.enter(code)
    assert (answer.status, answer.headers["location"]) == (303, "/")
    cookie = answer.headers["set-cookie"]
    assert cookie.startswith("__Host-quorate-n1=")
    assert cookie.partition("; ")[2] == "Path=/; Max-Age=43200; HttpOnly; SameSite=Strict; Secure"
    assert house.look(cookie).text == "anna operate"
    assert (house.enter(code).status, house.enter(code).json["code"]) == (410, "used-link")


def test_a_link_is_good_for_five_minutes(house: House) -> None:
    code = house.invite("anna", "read")
    house.now += 300
    assert (house.enter(code).status, house.enter(code).json["code"]) == (410, "old-link")
    assert ask(house.app, "GET", f"/enter?code={code}").status == 410
    assert ask(house.app, "GET", "/enter").status == 410


def test_the_page_of_a_link_speaks_the_browsers_language(house: House) -> None:
    code = house.invite("anna", "read")
    answer = ask(house.app, "GET", f"/enter?code={code}", headers={"accept-language": "zh-CN,en;q=0.5"})
    assert "打开控制台" in answer.text and '<html lang="zh-Hans">' in answer.text
    answer = ask(house.app, "GET", "/", headers={"accept-language": "zh-CN", "accept": "text/html"})
    assert answer.status == 401 and "没有会话" in answer.text and "<code>quorate console open</code>" in answer.text


def test_a_session_ends_after_twelve_hours(house: House) -> None:
    cookie = house.enter(house.invite("anna", "read")).headers["set-cookie"]
    house.now += 12 * HOURS - 1
    assert house.look(cookie).status == 200
    house.now += 1
    assert (house.look(cookie).status, house.look(cookie).json["code"]) == (401, "session-ended")


def test_closing_ends_the_sessions_and_the_links_of_one_user(house: House) -> None:
    anna, berta = (house.enter(house.invite(user, "read")).headers["set-cookie"] for user in ("anna", "berta"))
    link = house.invite("anna", "read")
    house.say(Book(key="k" * 64, revocations={"anna": house.now + 60}))
    assert house.look(anna).status == 401
    assert house.look(berta).status == 200
    assert house.enter(link).status == 410
    again = house.enter(house.invite("anna", "read")).headers["set-cookie"]
    assert house.look(again).text == "anna read", "who is let in again is in"


def test_a_revoked_link_is_invalid_even_if_unused(house: House) -> None:
    links = [house.invite("anna", "read") for _ in range(2)]
    house.say(Book(key="k" * 64, revocations={"anna": house.now + 60}))
    assert house.enter(links[0]).status == 410
    assert ask(house.app, "GET", f"/enter?code={links[1]}").status == 410


def test_basic_auth_for_a_proxy_is_not_taken_as_a_token(house: House) -> None:
    cookie = house.enter(house.invite("anna", "read")).headers["set-cookie"].partition(";")[0]
    basic = {"authorization": "Basic YW5uYTp4"}
    assert ask(house.app, "GET", "/", headers=basic | {"cookie": cookie}).text == "anna read"
    assert ask(house.app, "GET", "/", headers=basic).json["code"] == "not-signed-in"


def test_logout_ends_the_session_for_copies_of_its_cookie_too(house: House) -> None:
    cookie = house.enter(house.invite("anna", "read")).headers["set-cookie"]
    text = cookie.partition(";")[0]
    session = sessions.read_session(text.partition("=")[2], house.courier.judge.session_key, "")
    assert session is not None and sessions.read_session(text.partition("=")[2], "k" * 64, "") is None, (
        "it belongs to one node"
    )
    headers = FORM | {"cookie": text}
    assert ask(house.app, "POST", "/leave", headers=headers, body=b"form-token=x").status == 403
    body = urlencode({"form-token": form_token(f"session {text.partition('=')[2]}")}).encode()
    answer = ask(house.app, "POST", "/leave", headers=headers, body=body)
    assert answer.status == 200 and "Max-Age=0" in answer.headers["set-cookie"]
    assert house.look(cookie).status == 401
    kept = house.directory / REVOKED_SESSIONS_FILE
    assert session.id in RevokedSessions(house.now, kept), "also after a restart"
    assert session.id not in RevokedSessions(session.ends_at, kept) and kept.read_bytes() == b"", (
        "what has ended is forgotten"
    )


def test_a_write_error_is_logged_and_the_session_still_ends(tmp_path: Path) -> None:
    messages: list[str] = []
    left = RevokedSessions(0, tmp_path / "none" / "left", messages.append)
    left.add("a", 10, 0)
    assert "a" in left and len(messages) == 1 and "No such file" in messages[0]


def test_a_modified_cookie_is_rejected(house: House) -> None:
    cookie = house.enter(house.invite("anna", "read")).headers["set-cookie"].partition(";")[0]
    assert house.look(cookie).status == 200
    name, _, text = cookie.partition("=")
    body, _, signature = text.partition(".")
    other = "0" if signature[-1] != "0" else "1"
    for changed in (f"{body}.{signature[:-1]}{other}", f"x{text}", ".", f"{body}.", "é", text * 9):
        assert house.look(f"{name}={changed}").status == 401


def test_without_the_session_key_nobody_is_authenticated(house: House) -> None:
    cookie = house.enter(house.invite("anna", "read")).headers["set-cookie"]
    (house.directory / "console" / REGISTRY_FILE).unlink()
    assert house.look(cookie).status == 503
    session = sessions.Session(id="1", user="root", scope="read", began_at=0, ends_at=9**9)
    assert sessions.read_session(sessions.sign_session(session, "", ""), "", "") is None


def test_a_token_counts_until_it_ends_or_is_revoked(house: House) -> None:
    def answer(token: str = "qc_x") -> Answer:
        return ask(house.app, "GET", "/", headers={"authorization": f"Bearer {token}"})

    assert answer().text == "anna read"
    assert (answer("qc_y").status, answer("qc_y").json["code"]) == (401, "unknown-token")
    assert answer("").status == 401
    house.now = PROGRAM.expires_at
    assert (answer().status, answer().json["code"]) == (401, "old-token")
    house.now = 1_000
    house.say(Book(key="k" * 64))
    assert answer().status == 401


def test_a_user_without_an_account_has_no_access(house: House) -> None:
    """Nothing is revoked, so the user can continue once the account exists again."""
    cookie = house.enter(house.invite("anna", "read")).headers["set-cookie"]
    token = {"authorization": "Bearer qc_x"}
    house.courier.users = {"berta": ()}
    house.now += 10
    for answer in (house.look(cookie), ask(house.app, "GET", "/", headers=token)):
        assert (answer.status, answer.json["code"]) == (401, "no-user") and has_message(
            answer.json["detail"], "entry.no-user", user="anna"
        )
    house.courier.users["anna"] = ("ops",)
    assert house.look(cookie).text == ask(house.app, "GET", "/", headers=token).text == "anna read"


def test_without_tls_a_session_ends_with_the_socket(tmp_path: Path) -> None:
    """While the port was unbound, any local user could have bound it and received the cookie."""
    courier = Courier(tmp_path, lambda: 1_000, is_plain=True)
    courier.say(Book(key="k" * 64))
    with pytest.raises(ConsoleRequestRefused, match=pattern_of("entry.no-socket")):
        courier.judge.log_in(courier.judge.create_login_code("anna", "read", "root"))
    write_socket_id(tmp_path)
    proof = f"session {courier.judge.log_in(courier.judge.create_login_code('anna', 'read', 'root')).cookie}"
    assert asyncio.run(courier.judge.authenticate(proof)).user == "anna"
    write_socket_id(tmp_path)
    with pytest.raises(ConsoleRequestRefused, match=pattern_of("entry.no-session")):
        asyncio.run(courier.judge.authenticate(proof))


def test_a_login_refusal_is_shown_in_the_language_of_the_browser(house: House) -> None:
    code = house.invite("anna", "read")
    house.enter(code)
    answer = ask(house.app, "GET", f"/enter?code={code}", headers={"accept-language": "zh-CN", "accept": "text/html"})
    assert answer.status == 410 and "每个链接只能使用一次" in answer.text
    assert house.enter(code).json["detail"] == "This link has already been used: each link works once."


def test_missing_and_failing_pages_give_error_responses(house: House) -> None:
    cookie = house.enter(house.invite("anna", "read")).headers["set-cookie"]
    assert house.look(cookie, "/nothing").json["code"] == "no-such-page"
    with pytest.raises(ZeroDivisionError):  # Starlette re-raises it to the server, which prints the traceback
        house.look(cookie, "/broken")
    assert "ZeroDivisionError" in (house.directory / "log").read_text()


def test_closing_ends_a_session_that_began_while_the_clock_was_fast(house: House) -> None:
    house.now += 600
    cookie = house.enter(house.invite("anna", "read")).headers["set-cookie"]
    house.now -= 600
    house.say(Book(key="k" * 64, revocations={"anna": house.now + 60}))
    assert house.look(cookie).status == 401
