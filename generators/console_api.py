"""Generates the reference documentation of the web console's REST API: the OpenAPI description, and the table of which
scope (permission level of a token) may use which route.
"""

from __future__ import annotations

import msgspec

from quorate.console.api.endpoint import Endpoint
from quorate.console.api.openapi import openapi_document
from quorate.console.api.routes import ENDPOINTS

BEGIN_MARKER, END_MARKER = "<!-- routes: written by `make generate` -->\n", "<!-- end of routes -->\n"
SCOPES = ("read", "operate", "configure")
_COLUMN_TITLES = ("Route", "What it does", *SCOPES)


def is_allowed(endpoint: Endpoint, scope: str) -> bool:
    return SCOPES.index(scope) >= SCOPES.index(endpoint.scope)


def format_table() -> str:
    lines = [_COLUMN_TITLES, ("---",) * len(_COLUMN_TITLES)]
    for endpoint in ENDPOINTS:
        lines.append(
            (
                f"`{endpoint.method} {endpoint.path}`",
                endpoint.summary,
                *("yes" if is_allowed(endpoint, scope) else "no" for scope in SCOPES),
            )
        )
    lines.append(("`GET /events`", "A stream of events, one after each change", *("yes",) * len(SCOPES)))
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)


def updated_page(text: str) -> str:
    """Return the text of the documentation page with its route table regenerated."""
    before, _, rest = text.partition(BEGIN_MARKER)
    _, _, after = rest.partition(END_MARKER)
    return f"{before}{BEGIN_MARKER}{format_table()}{END_MARKER}{after}"


def openapi_json() -> bytes:
    return msgspec.json.format(msgspec.json.encode(openapi_document(ENDPOINTS)), indent=1) + b"\n"
