"""The layout that all pages share, and small building blocks such as sections, rows and buttons.

The layout consists of the HTML head, a banner for when the page is out of date, the cluster's name, and the node and
time of the status.
"""

from __future__ import annotations

import time
from collections.abc import Mapping

import msgspec

from ..cluster import Refused, Visitor
from ..values import Level, Status
from ..web.elements import Child, Element, element, remedy
from ..web.page import TAGS
from . import files
from .language import Words
from .marks import Mark, picture

EVENTS = "/api/v1/events"
_SIGNS = {"error": "\u2715 ", "warning": "! "}  # These make a problem visible on a background tab.


class PageView(msgspec.Struct, frozen=True):
    """Everything needed to render a page: the user, their language and the cluster status."""

    who: Visitor
    words: Words
    status: Status
    hidden: dict[str, str] = {}  # Hidden fields for every form: the session's form token.
    done: Child = None  # The confirmation of the action that the user has just executed.

    @property
    def may_act(self) -> bool:
        return self.who.scope != "read"


def document(view: PageView, title: str, *content: Child, follows: bool = True, level: Level = "ok") -> Element:
    """Return a complete page around `content`.

    With `auto_update`, the browser merges in the new state whenever the cluster changes. Pages on which the user makes
    a decision turn this off.
    """
    words, status = view.words, view.status
    head = element(
        "head",
        element("meta", charset="utf-8"),
        element("meta", name="viewport", content="width=device-width, initial-scale=1"),
        element("meta", name="color-scheme", content="light dark"),
        element("title", f"{_SIGNS.get(level, '')}{title}"),
        element("link", rel="icon", href=files.address(files.ICON)),
        element("link", rel="stylesheet", href=files.address(files.STYLE)),
        element("script", src=files.address(files.MERGE), defer=True),
        element("script", src=files.address(files.SCRIPT), defer=True),
    )
    body = element(
        "body",
        element("a", words("pages.skip"), href="#main", class_="skip"),
        _old(view) if follows else None,
        _busy(view) if follows else None,
        element(
            "header",
            element("a", _picture_of_quorate(), element("span", status.cluster or "quorate"), href="/", class_="home"),
            element("p", words("pages.seen", node=status.node), " ", words.time(status.at), class_="soft")
            if status.node
            else None,
        ),
        element("main", view.done, *content, id="main"),
        element("footer", _footer(view), class_="soft"),
        data_follow=EVENTS if follows else None,
    )
    return element("html", head, body, lang=TAGS[words.language])


def _busy(view: PageView) -> Element:
    """Return the hidden banner that the script shows when the page has been fetched too often."""
    text = element("p", view.words("pages.busy"))
    return element("div", picture("warning"), text, id="busy", class_="old mild", role="status", hidden=True)


def _old(view: PageView) -> Element:
    """Return the hidden banner that the script shows when the node that serves the page does not answer."""
    words, status = view.words, view.status
    return element(
        "div",
        picture("error"),
        element(
            "p",
            element("strong", words("pages.old", node=status.node)),
            " ",
            words("pages.old-since"),
            " ",
            words.time(status.at),
        ),
        _other_consoles(view),
        id="old",
        class_="old",
        role="alert",
        hidden=True,
    )


def _other_consoles(view: PageView) -> Element | None:
    nodes = [node for node in view.status.nodes if not node.is_here and _is_address(node.console)]
    links = [element("a", node.name, href=node.console, class_="button") for node in nodes]
    return element("p", view.words("pages.old-others"), " ", links, class_="choices") if links else None


def _is_address(address: str) -> bool:
    return address.startswith(("https://", "http://"))


def _footer(view: PageView) -> Child:
    words, status = view.words, view.status
    zone = time.strftime("%Z", time.localtime(status.at))
    leave = element("button", words("pages.leave"), type="submit", class_="button quiet")
    return [
        element("noscript", element("p", element("a", words("pages.again"), href=""))),
        element("form", hidden_fields(view.hidden), leave, method="post", action="/leave")
        if any(view.hidden.values())
        else None,
        element("p", words("pages.zone", zone=zone, version=status.version)),
    ]


def hidden_fields(fields: Mapping[str, str]) -> list[Element]:
    return [element("input", type="hidden", name=name, value=value) for name, value in fields.items()]


def _picture_of_quorate() -> Element:
    """Return the logo: three nodes, two of which agree."""
    return element(
        "svg",
        element("path", d="M12 5L5 18M12 5l7 13", class_="tie"),
        element("circle", cx=12, cy=5, r=3.5, class_="full"),
        element("circle", cx=5, cy=18, r=3.5, class_="full"),
        element("circle", cx=19, cy=18, r=2.75, class_="open"),
        class_="logo",
        viewBox="0 0 24 24",
        width=24,
        height=24,
        aria_hidden="true",
    )


def section(title: Child, *content: Child, name: str, class_: str = "") -> Element:
    return element("section", element("h2", title, id=name), *content, aria_labelledby=name, class_=class_ or None)


def row(mark: Mark, title: Child, *below: Child, href: str | None = None) -> Element:
    """Return a list item with an icon, a title and status lines in muted text below it. With `href`, the whole item is
    a link.
    """
    inside = (
        picture(mark),
        element(
            "span",
            element("strong", title),
            [element("span", each, class_="soft") for each in below if each is not None and each != ""],
            class_="what",
        ),
    )
    return element(
        "li", element("a", *inside, href=href, class_="row") if href else element("div", *inside, class_="row")
    )


def back(words: Words, href: str, name: Child = None) -> Element:
    return element(
        "nav",
        element("a", "\u2039 ", name or words("pages.overview"), href=href),
        class_="back",
        aria_label=words("pages.way"),
    )


def button(text: Child, href: str, kind: str = "") -> Element:
    return element("a", text, href=href, class_=f"button {kind}".strip())


# The error page, for a request that was refused or an object that does not exist.


_TITLES: Mapping[int, str] = {
    400: "pages.status-400",
    403: "pages.status-403",
    404: "pages.status-404",
    409: "pages.status-409",
    412: "pages.status-412",
    503: "pages.status-503",
    504: "pages.status-504",
}


def _remedy(words: Words, refused: Refused) -> Child:
    """Return the remedy. If the outcome is unknown (504), it is to resubmit the form, which carries the same
    idempotency key.
    """
    return words("pages.send-again") if refused.status == 504 else remedy(words.plain(refused.help))


def refusal(view: PageView, refused: Refused) -> Element:
    words = view.words
    return document(
        view,
        words(_TITLES.get(refused.status, "pages.status-400")),
        back(words, "/"),
        element(
            "section",
            picture("warning"),
            element("h1", words(_TITLES.get(refused.status, "pages.status-400"))),
            element("p", words.text(refused.text), class_="lead"),
            element("p", words("pages.remedy"), " ", _remedy(words, refused)) if refused.remedy else None,
            _other_consoles(view) if refused.status == 503 else None,
            class_="verdict plain",
        ),
        follows=False,
    )
