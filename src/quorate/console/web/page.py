"""The web console's minimal pages for logging in and for errors, in the user's language, and error responses for the
API.

Such a page has a sentence and a button. It is built as an element tree, so text cannot inject HTML.
"""

from __future__ import annotations

from http import HTTPStatus

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from quorate.model.sentences import LocalizedText, say
from quorate.model.words import in_words

from ..cluster import RequestRefused
from .elements import Child, Element, element, html, render_remedy

# The languages of the pages, and selection of the one that a browser prefers.


ENGLISH, CHINESE = "english", "chinese"
LANGUAGE_TAGS = {ENGLISH: "en", CHINESE: "zh-Hans"}


def language_of(accept_language: str) -> str:
    """Return the supported language with the highest weight in an Accept-Language header, or English if there is none."""
    preferences: list[tuple[float, str]] = []
    for part in accept_language.split(",")[:20]:
        tag, _, weight = part.strip().partition(";q=")
        try:
            preferences.append((-float(weight or 1), tag.lower()))
        except ValueError:
            continue
    for rank, tag in sorted(preferences, key=lambda preference: preference[0]):
        if rank and (language := {"en": ENGLISH, "zh": CHINESE}.get(tag.partition("-")[0])):
            return language
    return ENGLISH


STYLESHEET_PATH, ICON_PATH = "/static/page.css", "/static/icon.svg"  # Shared by all pages.


def localize(request: Request, message: LocalizedText) -> str:
    """Return the text of a message in the user's language."""
    return in_words(message, _language(request))


def button(text: str) -> Element:
    return element("button", text, type="submit", class_="button main")


def page(
    request: Request, title: str, *content: Child, status: int = 200, headers: dict[str, str] | None = None
) -> Response:
    name = localize(request, say("entry.console"))
    head = element(
        "head",
        element("meta", charset="utf-8"),
        element("meta", name="viewport", content="width=device-width, initial-scale=1"),
        element("title", f"{title} - {name}"),
        element("link", rel="icon", href=ICON_PATH),
        element("link", rel="stylesheet", href=STYLESHEET_PATH),
    )
    header = element("header", element("a", element("span", name), href="/", class_="home"))
    body = element("body", header, element("main", element("h1", title), *content))
    return Response(
        html(element("html", head, body, lang=LANGUAGE_TAGS[_language(request)])), status, headers, "text/html"
    )


def _language(request: Request) -> str:
    return language_of(request.headers.get("accept-language", ""))


# The response for a refusal: an HTML page for browsers, and `application/problem+json` for programs.


API_PREFIX = "/api/"
_RETRY_SECONDS = "1"


class Problem(msgspec.Struct, frozen=True, kw_only=True):
    """An error response as in RFC 9457, extended with an error code, a remedy and Pacemaker's exit code.

    `said` is `detail` as a localized message (a code and fields), if there is one.
    """

    title: str
    status: int
    detail: str
    code: str
    remedy: str = ""
    rc: int = 1
    localized_detail: LocalizedText | None = msgspec.field(default=None, name="said")


def _continue_link(request: Request) -> Element | None:
    """Return a link to the same address, for a user who has come from another site, such as another node's console.

    The browser has then withheld the session's cookie, and would do so on a reload too. It sends it with this link.
    """
    if request.method != "GET" or request.headers.get("sec-fetch-site") != "cross-site":
        return None
    link = element("a", localize(request, say("forms.continue")), href="", class_="button main")
    return element("p", localize(request, say("forms.came-from-elsewhere")), link, class_="choices")


def refusal_response(request: Request, error: RequestRefused) -> Response:
    headers = {}
    if error.status in (429, 503):
        headers["Retry-After"] = _RETRY_SECONDS
    if error.status == 401:
        headers["WWW-Authenticate"] = "Bearer"
    if error.status == 413:
        headers["Connection"] = "close"
    title = HTTPStatus(error.status).phrase
    if request.url.path.startswith(API_PREFIX) or "text/html" not in request.headers.get("accept", ""):
        problem = Problem(
            title=title,
            status=error.status,
            detail=str(error),
            code=error.code,
            remedy=error.remedy,
            rc=error.rc,
            localized_detail=error.text.localized_text,
        )
        return Response(msgspec.json.encode(problem), error.status, headers, "application/problem+json")
    if error.status == 429 and request.method == "GET":
        headers["Refresh"] = _RETRY_SECONDS  # The browser retries by itself.
    remedy_paragraph = (
        element("p", localize(request, say("entry.to-do")), " ", render_remedy(error.remedy)) if error.remedy else None
    )
    return page(
        request,
        localize(request, error.text.localized_text or error.text.text),
        _continue_link(request) if error.status == 401 else None,
        remedy_paragraph,
        status=error.status,
        headers=headers,
    )
