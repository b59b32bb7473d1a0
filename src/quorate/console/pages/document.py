"""The layout that all pages of the web console share, and small building blocks such as sections, rows and buttons.

The layout consists of the HTML head, a banner for when the page is out of date, the cluster's name, the navigation
bar, and the node and time of the status. Functions named after a page element return that element.
"""

from __future__ import annotations

import time
from collections.abc import Mapping

import msgspec
from starlette.responses import Response

from ..access.entry import SIGN_IN_COMMAND
from ..cluster import Principal, RequestRefused
from ..values import Level, Status
from ..web.elements import Child, Element, element, html, render_remedy
from ..web.page import LANGUAGE_TAGS
from . import files, paths
from .language import Localizer
from .marks import IconName, icon

EVENTS_URL = "/api/v1/events"
_TITLE_PREFIXES = {"error": "\u2715 ", "warning": "! "}  # These make a problem visible on a background tab.


class PageView(msgspec.Struct, frozen=True):
    """Everything needed to render a page: the user, their language and the cluster status."""

    principal: Principal
    i18n: Localizer
    status: Status
    hidden_fields: dict[str, str] = {}  # Hidden fields for every form: the session's CSRF token.
    confirmation: Child = None  # The confirmation of the action that the user has just executed.
    draft: str = ""  # The id of the staged change to which the forms add their edits.
    path: str = ""  # The path of the requested page.

    @property
    def may_act(self) -> bool:
        return self.principal.scope != "read"

    @property
    def may_configure(self) -> bool:
        return self.principal.scope == "configure"


def html_response(root: Element, status: int = 200) -> Response:
    return Response(html(root), status, {"Vary": "Accept-Language"}, "text/html")


def page_document(
    view: PageView, title: str, *content: Child, auto_update: bool = True, level: Level = "ok"
) -> Element:
    """Return a complete page around `content`.

    With `auto_update`, the browser merges in the new state whenever the cluster changes. Pages on which the user makes
    a decision turn this off.
    """
    i18n, status = view.i18n, view.status
    head = element(
        "head",
        element("meta", charset="utf-8"),
        element("meta", name="viewport", content="width=device-width, initial-scale=1"),
        element("meta", name="color-scheme", content="light dark"),
        element("title", f"{_TITLE_PREFIXES.get(level, '')}{title}"),
        element("link", rel="icon", href=files.url(files.ICON)),
        element("link", rel="stylesheet", href=files.url(files.STYLE)),
        element("script", src=files.url(files.MORPH_SCRIPT), defer=True),
        element("script", src=files.url(files.SCRIPT), defer=True),
    )
    body = element(
        "body",
        element("a", i18n("pages.skip"), href="#main", class_="skip"),
        _stale_banner(view) if auto_update else None,
        _ended_banner(view) if auto_update else None,
        _rate_limit_banner(view) if auto_update else None,
        element(
            "header",
            element("a", _logo(), element("span", status.cluster or "quorate"), href="/", class_="home"),
            None if view.principal.incident else _navigation_bar(view),
            element("p", i18n("pages.seen", node=status.node), " ", i18n.time(status.at), class_="soft")
            if status.node
            else None,
        ),
        element("main", view.confirmation, *content, id="main"),
        element("footer", _footer(view), class_="soft"),
        data_follow=EVENTS_URL if auto_update else None,
    )
    return element("html", head, body, lang=LANGUAGE_TAGS[i18n.language])


def _navigation_bar(view: PageView) -> Element:
    """Return the links to the main pages. The link to the configuration keeps the user's draft."""
    i18n = view.i18n
    labels = {
        "/": i18n("pages.overview"),
        paths.configuration(view.draft): i18n("forms.configuration"),
    }
    if not view.principal.is_subject_to_acls:
        labels |= {paths.history(): i18n("pages.history"), paths.DOCTOR: i18n("forms.doctor")}
    current_path = "/".join(view.path.split("/")[:2])
    links = [
        element("a", label, href=href, aria_current="true" if href.partition("?")[0] == current_path else None)
        for href, label in labels.items()
    ]
    return element("nav", links, aria_label=i18n("pages.navigation"))


def _rate_limit_banner(view: PageView) -> Element:
    """Return the hidden banner that the script shows when the page has been fetched too often."""
    text = element("p", view.i18n("pages.busy"))
    return element("div", icon("warning"), text, id="busy", class_="old mild", role="status", hidden=True)


def _stale_banner(view: PageView) -> Element:
    """Return the hidden banner that the script shows when the node that serves the page does not answer."""
    return _frozen_page_banner(view, "old", view.i18n("pages.old", node=view.status.node), _other_consoles(view))


def _ended_banner(view: PageView) -> Element:
    """Return the hidden banner that the script shows when the node answers that the session has ended."""
    remedy = element("p", view.i18n("entry.open-again"), " ", element("code", SIGN_IN_COMMAND), class_="choices")
    return _frozen_page_banner(view, "ended", view.i18n("forms.session-ended"), remedy)


def _frozen_page_banner(view: PageView, name: str, reason: str, remedy: Child) -> Element:
    i18n = view.i18n
    text = element("p", element("strong", reason), " ", i18n("pages.old-since"), " ", i18n.time(view.status.at))
    return element("div", icon("error"), text, remedy, id=name, class_="old", role="alert", hidden=True)


def _other_consoles(view: PageView) -> Element | None:
    nodes = [node for node in view.status.nodes if not node.is_here and _is_url(node.console)]
    links = [element("a", node.name, href=node.console, class_="button") for node in nodes]
    return element("p", view.i18n("pages.old-others"), " ", links, class_="choices") if links else None


def _is_url(address: str) -> bool:
    return address.startswith(("https://", "http://"))


def _footer(view: PageView) -> Child:
    i18n, status = view.i18n, view.status
    zone = time.strftime("%Z", time.localtime(status.at))
    logout_button = element("button", i18n("pages.leave"), type="submit", class_="button quiet")
    return [
        element("noscript", element("p", element("a", i18n("pages.again"), href=""))),
        element("p", _format_visitor(view), id="visitor"),
        element("form", hidden_fields(view.hidden_fields), logout_button, method="post", action="/leave")
        if any(view.hidden_fields.values())
        else None,
        element("p", i18n("pages.zone", zone=zone, version=status.version)),
    ]


def _format_visitor(view: PageView) -> str:
    principal = view.principal
    if principal.incident:
        return view.i18n("forms.through-alert")
    return view.i18n("forms.logged-in", user=principal.user, scope=principal.scope)


def hidden_fields(fields: Mapping[str, str]) -> list[Element]:
    return [element("input", type="hidden", name=name, value=value) for name, value in fields.items()]


def _logo() -> Element:
    """Return the logo: three circles, two of them filled."""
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


def status_row(icon_name: IconName, title: Child, *status_lines: Child, href: str | None = None) -> Element:
    """Return a list item with an icon, a title and status lines in muted text below it. With `href`, the whole item is
    a link.
    """
    content = (
        icon(icon_name),
        element(
            "span",
            element("strong", title),
            [element("span", line, class_="soft") for line in status_lines if line is not None and line != ""],
            class_="what",
        ),
    )
    return element(
        "li", element("a", *content, href=href, class_="row") if href else element("div", *content, class_="row")
    )


def back_link(i18n: Localizer, href: str, name: Child) -> Element:
    return element(
        "nav",
        element("a", "\u2039 ", name, href=href),
        class_="back",
        aria_label=i18n("pages.way"),
    )


def button(text: Child, href: str, kind: str = "") -> Element:
    return element("a", text, href=href, class_=f"button {kind}".strip())


# The error page, for a request that was refused or an object that does not exist.


_TITLES_BY_STATUS: Mapping[int, str] = {
    400: "pages.status-400",
    403: "pages.status-403",
    404: "pages.status-404",
    409: "pages.status-409",
    412: "pages.status-412",
    503: "pages.status-503",
    504: "pages.status-504",
}


def _remedy(i18n: Localizer, refusal: RequestRefused) -> Child:
    """Return the remedy for a refusal.

    If the outcome is unknown (504), the remedy is to resubmit the form. That is safe, because the form carries the same
    idempotency key.
    """
    return i18n("pages.send-again") if refusal.status == 504 else render_remedy(i18n.plain(refusal.help))


def refusal_page(view: PageView, refusal: RequestRefused) -> Element:
    i18n = view.i18n
    return page_document(
        view,
        i18n(_TITLES_BY_STATUS.get(refusal.status, "pages.status-400")),
        element(
            "section",
            icon("warning"),
            element("h1", i18n(_TITLES_BY_STATUS.get(refusal.status, "pages.status-400"))),
            element("p", i18n.text(refusal.text), class_="lead"),
            element("p", i18n("pages.remedy"), " ", _remedy(i18n, refusal)) if refusal.remedy else None,
            _other_consoles(view) if refusal.status == 503 else None,
            class_="verdict plain",
        ),
        auto_update=False,
    )
