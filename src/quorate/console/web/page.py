"""The few pages of the door itself: a sentence, a button. Trees, so that texts stay texts."""

from __future__ import annotations

from starlette.requests import Request
from starlette.responses import Response

from quorate.model.sentences import Said, say
from quorate.model.words import in_words

from .elements import Child, Element, element, html
from .languages import TAGS, language_of

STYLE, ICON = "/static/page.css", "/static/icon.svg"  # of all pages


def said(request: Request, sentence: Said) -> str:
    """A sentence in the visitor's language."""
    return in_words(sentence, _language(request))


def button(text: str) -> Element:
    return element("button", text, type="submit", class_="button main")


def page(request: Request, title: str, *content: Child, status: int = 200, headers: dict[str, str] | None = None) -> Response:
    name = said(request, say("entry.console"))
    head = element(
        "head", element("meta", charset="utf-8"), element("meta", name="viewport", content="width=device-width, initial-scale=1"),
        element("title", f"{title} - {name}"), element("link", rel="icon", href=ICON), element("link", rel="stylesheet", href=STYLE),
    )  # fmt: skip
    header = element("header", element("a", element("span", name), href="/", class_="home"))
    body = element("body", header, element("main", element("h1", title), *content))
    return Response(html(element("html", head, body, lang=TAGS[_language(request)])), status, headers, "text/html")


def _language(request: Request) -> str:
    return language_of(request.headers.get("accept-language", ""))
