"""The console's pages and API on a loopback port, in front of the real peer RPC handler and the real manager core."""

from __future__ import annotations

import asyncio
import http.client
import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from lxml import etree, html
from starlette.applications import Starlette

from quorate.console.api.routes import routes as api
from quorate.console.cluster import Principal, RequestRefused, Scope
from quorate.console.manager import LiveCluster
from quorate.console.pages.routes import routes as pages
from quorate.console.web.guard import FORM_TYPE, SECURITY_HEADERS
from quorate.console.web.page import refusal_response
from quorate.host.web.access import token_hash
from quorate.model.entries import Position
from quorate.model.settings import Settings
from quorate.model.state import history
from quorate.model.state.console import ApiToken, Book
from tests.unit.console import standing
from tests.unit.console.asking import Answer
from tests.unit.console.visiting import Courier
from tests.waiting import PATIENCE_SECONDS

from .standin import Entrance, served

HOSTILE = "</textarea>\"'><script>document.title='run'</script><img src=x onerror=alert(1)>"
METADATA = """<resource-agent name="Dummy"><version>1.1</version><shortdesc>A &lt;b&gt;test&lt;/b&gt; agent</shortdesc><parameters>
<parameter name="state"><shortdesc>The &lt;script&gt;state&lt;/script&gt; file</shortdesc><longdesc>Where it is</longdesc>
<content type="string" default="/run/state"/></parameter>
<parameter name="passwd"><content type="string"/></parameter><parameter name="url"><content type="string"/></parameter>
<parameter name="verbose"><content type="boolean" default="false"/></parameter>REQUIRED</parameters>
<actions><action name="start" timeout="20s"/><action name="stop" timeout="20s"/><action name="promote" timeout="20s"/>
<action name="demote" timeout="20s"/><action name="monitor" timeout="20s" interval="10s"/>
<action name="monitor" timeout="20s" interval="10s" role="Promoted"/></actions></resource-agent>"""
REQUIRED = '<parameter name="ip" required="1"><content type="string"/></parameter>'
USERS, SCOPES = ("root", "guest", "mover", "webmaster"), ("read", "operate", "configure")


def install_agents(root: Path) -> None:
    directory = root / "resource.d" / "pacemaker"
    directory.mkdir(parents=True)
    for name, extra in (("Dummy", ""), ("Address", REQUIRED)):
        (directory / name).write_text(f"#!/bin/sh\ncat <<'E'\n{METADATA.replace('REQUIRED', extra)}\nE\n")
        (directory / name).chmod(0o755)


class Site:
    """A client of the console. `manager` is the cluster of `standing`, with ACLs on."""

    def __init__(self, url: str, entrance: Entrance, manager: standing.Standing) -> None:
        self.url, self._entrance, self.manager = url, entrance, manager
        self.log_in("root")

    def log_in(self, user: str, scope: Scope = "configure") -> None:
        self._entrance.who = Principal(user, scope, credential=f"token qc_{user}_{scope}")

    def request(self, method: str, path: str, body: str | None = None, **headers: str) -> Answer:
        connection = http.client.HTTPConnection(self.url.removeprefix("http://"), timeout=PATIENCE_SECONDS)
        try:
            connection.request(method, path, body, {name.replace("_", "-"): value for name, value in headers.items()})
            response = connection.getresponse()
            return Answer(
                response.status, {name.lower(): value for name, value in response.getheaders()}, response.read()
            )
        finally:
            connection.close()

    def page(self, path: str) -> html.HtmlElement:
        answer = self.request("GET", path)
        assert answer.status == 200, answer.text
        return html.document_fromstring(answer.text)

    def submit(self, page: html.HtmlElement, fields: dict[str, str]) -> Answer:
        """Send the page's form as a browser would, after typing `fields` into it."""
        form = page.forms[0]
        assert set(fields) <= {*form.inputs.keys(), "do"}
        return self.request("POST", form.action, urlencode(dict(form.form_values()) | fields), content_type=FORM_TYPE)

    def commit(self, staged: Answer) -> None:
        assert staged.status in (201, 303), staged.text
        answer = self.request("POST", f"/api/v1/changes/{staged.headers['location'].rpartition('/')[2]}/commit")
        assert answer.status == 200, answer.text

    def edit(self, *edits: dict[str, Any]) -> Answer:
        version = self.request("GET", "/api/v1/definitions").json["version"]
        return self.request("POST", "/api/v1/edits", json.dumps({"version": version, "edits": edits}))

    def record_history(self, state_dir: Path) -> str:
        """Append the present configuration to the node's history, and return its number."""
        cib = self.manager.nodes.managers["n1"].state.cib
        snapshot = history.HistorySnapshot(position=Position(1, cib.version.epoch), at=1_000, document=cib.serialize())
        (state_dir / history.DIRECTORY).mkdir(exist_ok=True)
        with (state_dir / history.DIRECTORY / "changes-00000001").open("ab") as file:
            file.write(history.encode_frame(snapshot))
        return str(cib.version.epoch)

    def stored(self, xpath: str) -> Any:
        return etree.fromstring(self.manager.nodes.managers["n1"].state.cib.serialize()).xpath(xpath)


@contextmanager
def running(directory: Path, manager: standing.Standing, settings: Settings | None = None) -> Iterator[Site]:
    courier = Courier(directory, lambda: 1_000)
    tokens = (
        ApiToken(
            name=f"{user}-{scope}",
            user=user,
            scope=scope,
            sha256=token_hash(f"qc_{user}_{scope}"),
            created_at=0,
            expires_at=9**12,
        )
        for user in USERS
        for scope in SCOPES
    )
    courier.say(Book(key="k" * 64, tokens=tuple(tokens)))
    is_listening, is_finished = threading.Event(), threading.Event()

    async def listen() -> None:
        servers = [
            await asyncio.start_unix_server(manager.client, str(courier.where.manager_socket)),
            await asyncio.start_unix_server(courier.porter.on_connection, str(courier.where.console_socket)),
        ]
        is_listening.set()
        await asyncio.to_thread(is_finished.wait)
        for server in servers:
            server.close()
        manager.hang_up()

    thread = threading.Thread(target=lambda: asyncio.run(listen()))
    thread.start()
    cluster = LiveCluster(courier.where.console_socket, settings=settings)
    entrance = Entrance(
        Starlette(routes=[*api(cluster), *pages(cluster)], exception_handlers={RequestRefused: refusal_response}),
        SECURITY_HEADERS,
    )
    try:
        assert is_listening.wait(PATIENCE_SECONDS)
        with served(entrance) as url:
            yield Site(url, entrance, manager)
    finally:
        is_finished.set()
        thread.join()
    assert courier.complaints == []
