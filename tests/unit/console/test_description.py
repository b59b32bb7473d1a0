"""The OpenAPI description and the table of scopes match the code, and each route treats each role as the table says."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from generators.console_api import is_allowed, openapi_json, updated_page
from quorate.console.api.routes import ENDPOINTS
from quorate.console.cluster import Principal, Scope
from quorate.console.manager import LiveCluster
from quorate.model.messages import protocol
from tests import REPO_ROOT

from .asking import asked
from .reads_helpers import ROOT, app, get, run
from .standing import cluster

DOCS = REPO_ROOT / "docs"
# The peer RPC service answers these, not the manager. test_forms.py has their roles.
OF_THE_NODE = ("/history", "/agents", "/agents/{agent}", "/incidents/{incident}/log")
NAMES = {"node": "n2", "resource": "web", "question": "none", "incident": "none", "change": "none"}


def test_the_stored_description_is_current() -> None:
    """If this fails because something was added, run `make generate`. Nothing may be removed or renamed within v1."""
    stored = (DOCS / "reference/console-api.json").read_bytes()
    assert stored == openapi_json()


def test_the_page_has_the_current_table() -> None:
    text = (DOCS / "dev/console-api.md").read_text()
    assert text == updated_page(text)


def test_every_reference_leads_somewhere() -> None:
    whole = openapi_json().decode()
    known = json.loads(whole)["components"]["schemas"]
    references = re.findall(r'"#/components/schemas/([^"]+)"', whole)
    assert references and set(references) <= set(known)


def test_the_openapi_description_is_served(tmp_path: Path) -> None:
    assert get(cluster(2), tmp_path, "/openapi.json").json == json.loads(openapi_json())


@pytest.mark.parametrize(
    "who",
    [
        *(Principal(user="root", scope=scope) for scope in ("read", "operate", "configure")),
        Principal(user="guest", scope="configure"),
        Principal(user="stranger", scope="configure"),
        Principal(user="", scope="configure"),
    ],
    ids=lambda who: f"{who.user or 'nobody'}-{who.scope}",
)
def test_each_role_at_each_route(tmp_path: Path, who: Principal) -> None:
    """The roles are root with each scope, a user with read ACLs, a user without ACLs, and an anonymous client."""
    backend = cluster(2)

    async def work(found: LiveCluster) -> None:
        for row in ENDPOINTS:
            if row.path in OF_THE_NODE:
                continue
            path = "/api/v1" + row.path.format(**NAMES) + ("?dry_run=true" if row.is_action else "")
            body = (
                b'{"word": "now"}' if row.path.endswith("answer") else b"<cib/>" if row.request_type is bytes else b""
            )
            if row.path == "/edits":
                body = b'{"edits": [{"do": "create", "id": "web", "kind": "group"}]}'
            answer = await asked(app(found, who), row.method, path, body=body)
            assert (answer.status == 403) == (not _may(who, row.scope, row.path)), (row.method, row.path, answer.text)
            assert answer.status < 500

    run(backend, tmp_path, work)
    assert not any(isinstance(request, protocol.CibChange | protocol.FenceNodeRequest) for request in backend.asked)


def _may(who: Principal, scope: Scope, path: str) -> bool:
    if who.user == ROOT.user:
        row = next(row for row in ENDPOINTS if row.path == path and row.scope == scope)
        return is_allowed(row, who.scope)
    if who.user == "guest":  # this user may read everything; changes and actions are judged by what they would modify
        is_judged = path.startswith(("/changes", "/edits", "/proofs")) or path.endswith(
            ("/clear", "/resources/{resource}/cleanup", "/cleanup")
        )
        return scope == "read" or is_judged
    return False
