"""A helper for fetching and parsing console pages, shared by test_pages.py and other test files."""

from __future__ import annotations

from urllib.parse import unquote

from lxml import html

from quorate.console.cluster import Principal
from tests.console.standin import StandIn, application

from .asking import ask

CHINESE = {"accept-language": "zh-CN,zh;q=0.9,en;q=0.8"}


def page(
    cluster: StandIn,
    path: str,
    *,
    who: Principal | None = None,
    status: int = 200,
    headers: dict[str, str] | None = None,
) -> html.HtmlElement:
    app = application(cluster)
    app.who = who or app.who
    plain, _, query = path.partition("?")
    answer = ask(app, "GET", f"{unquote(plain)}?{query}", headers=headers)
    assert answer.status == status, answer.text
    return html.document_fromstring(answer.text)
