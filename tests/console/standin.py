"""A fake cluster that records the console's requests, and a web server that serves the console's pages from it."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager

import uvicorn
from msgspec.structs import replace
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.types import ASGIApp, Receive, Scope, Send

from quorate.console.api.routes import routes as api
from quorate.console.cluster import Principal, RequestRefused
from quorate.console.configuration_values import Definition, Definitions
from quorate.console.pages.routes import routes
from quorate.console.values import Change, ConsoleAction, Done, Effects, Fencing, Proof, Status, Text, TimeLine, Why
from quorate.console.web.page import refusal_response
from quorate.model.messages.console_logins import HistoryChange
from quorate.model.messages.doctor_report import DoctorReport
from quorate.model.messages.protocol import StatusReply

from . import samples

TOKEN = "a-token"


class StandIn:
    """The fake cluster. A test may replace `status_now`, or set `refuses` to the error that actions raise."""

    def __init__(self, status: Status = samples.HEALTHY) -> None:
        self.status_now = status
        self.done: list[tuple[ConsoleAction | str, str]] = []
        self.refuses: RequestRefused | None = None
        self.is_down = False
        self.report: DoctorReport | None = DoctorReport(at=status.at)

    async def status(self, who: Principal) -> Status:
        if self.is_down:
            raise RequestRefused(503, "no-manager", "The manager of db2 does not answer.")
        return self.status_now

    async def explain_placement(self, who: Principal, resource: str) -> Why:
        return samples.why(resource)

    async def fencing_history(self, who: Principal) -> tuple[Fencing, ...]:
        return ()

    async def incident_timeline(self, who: Principal, name: str) -> TimeLine:
        known = {each.id: each for each in self.status_now.incidents}
        if name not in known and name != samples.LOSS.id:
            raise RequestRefused(404, "no-such-incident", f"There is no incident {name}.")
        incident = known.get(name, samples.TIME_LINE.incident)
        incident = incident if name != samples.LOSS.id else samples.TIME_LINE.incident
        return replace(samples.TIME_LINE, incident=incident, questions=self.status_now.questions)

    async def configuration(self, who: Principal) -> bytes:
        return b"<cib/>"

    async def definitions(self, who: Principal, resource: str = "") -> Definitions:
        return Definitions(version="0.1", definitions=(Definition(id=resource, kind="primitive", text="primitive"),))

    def known_findings(self, who: Principal, status: Status) -> DoctorReport | None:
        return self.report

    async def check_now(self, who: Principal, status: Status) -> None:
        self.done.append(("check", ""))

    async def fresh_findings(self, who: Principal, status: Status) -> DoctorReport:
        assert self.report is not None
        return self.report

    async def history(self, who: Principal) -> tuple[HistoryChange, ...]:
        return ()

    async def effects(self, who: Principal, act: ConsoleAction) -> Effects:
        return replace(samples.EFFECTS, etag=self.status_now.etag)

    async def run_action(
        self, who: Principal, act: ConsoleAction, *, etag: str = "", request: str = "", wait_s: float = 0
    ) -> Done:
        return self._do(act, etag, request)

    async def stage_change(self, who: Principal, configuration: bytes) -> Change:
        return samples.CHANGE

    async def staged_change(self, who: Principal, name: str) -> Change:
        return replace(samples.CHANGE, id=name)

    async def commit_change(self, who: Principal, name: str, *, etag: str = "", wait_s: float = 0) -> Done:
        return self._do(f"commit {name}", etag, "")

    async def drop_change(self, who: Principal, name: str) -> None:
        self.done.append((f"drop {name}", ""))

    async def proofs(self, who: Principal) -> tuple[Proof, ...]:
        return samples.PROOFS

    async def prove(self, who: Principal, change: str = "") -> Proof:
        self.done.append((f"prove {change}", ""))
        return samples.PROOFS[0]

    async def events(self, who: Principal) -> AsyncIterator[str]:
        last = ""
        while True:
            if last != self.status_now.etag:
                last = self.status_now.etag
                yield last
            await asyncio.sleep(0.02)

    async def raw_status(self) -> StatusReply:
        raise AssertionError("this is for the metrics; no page asks for it")

    def _do(self, act: ConsoleAction | str, etag: str, request: str) -> Done:
        if self.refuses is not None:
            raise self.refuses
        if etag != self.status_now.etag and not isinstance(act, str):
            raise RequestRefused(412, "overtaken", "The cluster has changed.")
        self.done.append((act, etag))
        return Done(request_id=request or "1", text=Text(text="It is done", level="ok"))


class Entrance:
    """Replaces the console's authentication middleware and treats every request as coming from `who`.

    While `is_hanging` is set it does not respond, like a machine without power.
    """

    def __init__(self, app: ASGIApp, headers: dict[str, str]) -> None:
        self._app = app
        self._headers = [(name.lower().encode(), value.encode()) for name, value in headers.items()]
        self.who = Principal("root", "configure")
        self.is_hanging = False
        self.is_busy = False  # reject requests as the rate limiter does

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if self.is_busy:
            refused = RequestRefused(
                429, "too-many-requests", "More than 10 requests per second were sent. Wait a moment."
            )
            return await refusal_response(Request(scope), refused)(scope, receive, send)
        while self.is_hanging:  # noqa: ASYNC110 - another thread clears it
            await asyncio.sleep(0.05)

        async def with_headers(message) -> None:
            if message["type"] == "http.response.start":
                message["headers"] = [*message["headers"], *self._headers]
            await send(message)

        scope.setdefault("state", {}).update(visitor=self.who, form_token=TOKEN)
        await self._app(scope, receive, with_headers)


def application(cluster: StandIn, headers: dict[str, str] | None = None) -> Entrance:
    return Entrance(Starlette(routes=[*api(cluster), *routes(cluster)]), headers or {})


@contextmanager
def served(app: ASGIApp) -> Iterator[str]:
    """Serve the application on a free loopback port in a thread, and yield its URL."""
    server = uvicorn.Server(
        uvicorn.Config(app, host="127.0.0.1", port=0, log_level="warning", timeout_graceful_shutdown=0, lifespan="off")
    )
    thread = threading.Thread(target=server.run, daemon=True)
    thread.start()
    while not server.started:
        assert thread.is_alive()
        thread.join(0.01)
    try:
        yield f"http://127.0.0.1:{server.servers[0].sockets[0].getsockname()[1]}"
    finally:
        server.should_exit = True
        thread.join()
