"""The door's own addresses: `/enter` for a one-time link, `/leave`, and the authority's certificate."""

from __future__ import annotations

from pathlib import Path

from starlette.requests import Request
from starlette.responses import PlainTextResponse, RedirectResponse, Response
from starlette.routing import BaseRoute, Route

from quorate.model.messages.visits import SESSION_SECONDS
from quorate.model.sentences import say

from ..cluster import Refused
from ..web.elements import element
from ..web.forms import form_of
from ..web.page import button, page, said
from .entry import REMEDY, Entry


def routes(entry: Entry, authority: Path) -> list[BaseRoute]:
    """The routes to sign in, to sign out and to fetch the authority's certificate. `authority` is the file with it; there may be none."""

    async def look(request: Request) -> Response:
        """Previews of a chat open links, too: only the button spends the code."""
        code = request.query_params.get("code", "")
        await entry.look(code)
        hours = SESSION_SECONDS // 3600
        text = said(request, say("entry.opens", hours=hours))
        title, hidden = said(request, say("entry.open")), element("input", type="hidden", name="code", value=code)
        return page(request, title, element("p", text), element("form", hidden, button(title), method="post", action="/enter"))

    async def enter(request: Request) -> Response:
        code = (await form_of(request)).get("code", "")
        return RedirectResponse("/", 303, {"Set-Cookie": await entry.enter(code)})

    async def leave(request: Request) -> Response:
        header = {"Set-Cookie": await entry.leave(request)}
        text = said(request, say("entry.open-again"))
        return page(request, said(request, say("entry.left")), element("p", text, " ", element("code", REMEDY)), headers=header)

    async def certificate(request: Request) -> Response:
        if not authority.exists():
            raise Refused(404, "no-authority", "This console has a certificate of its administrator's, or none.")
        return PlainTextResponse(authority.read_text(), media_type="application/x-x509-ca-cert")

    return [
        Route("/enter", look), Route("/enter", enter, methods=["POST"]), Route("/leave", leave, methods=["POST"]),
        Route("/authority.pem", certificate),
    ]  # fmt: skip
