"""Generates the reference documentation of the web console's REST API: the OpenAPI description, and the table of which
scope (permission level of a token) may use which route.

`python -m quorate.console.api.reference JSON PAGE` writes both (`make docs`). Tests check that they are up to date.
"""

from __future__ import annotations

import sys
from pathlib import Path

import msgspec

from .endpoint import Endpoint
from .openapi import description
from .routes import ROWS

BEGIN, END = "<!-- routes: written by `make docs` -->\n", "<!-- end of routes -->\n"
SCOPES = ("read", "operate", "configure")
_HEAD = ("Route", "What it does", *SCOPES)


def is_allowed(endpoint: Endpoint, scope: str) -> bool:
    return SCOPES.index(scope) >= SCOPES.index(endpoint.scope)


def format_table() -> str:
    lines = [_HEAD, ("---",) * len(_HEAD)]
    for endpoint in ROWS:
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
    before, _, rest = text.partition(BEGIN)
    _, _, after = rest.partition(END)
    return f"{before}{BEGIN}{format_table()}{END}{after}"


def openapi_json() -> bytes:
    return msgspec.json.format(msgspec.json.encode(description(ROWS)), indent=1) + b"\n"


if __name__ == "__main__":
    Path(sys.argv[1]).write_bytes(openapi_json())
    path = Path(sys.argv[2])
    path.write_text(updated_page(path.read_text(encoding="utf-8")), encoding="utf-8")
