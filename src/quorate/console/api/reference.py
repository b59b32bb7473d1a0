"""Generates the API's reference documentation: the OpenAPI description, and the table of which scope may use which
route.

`python -m quorate.console.api.reference JSON PAGE` writes both (`make docs`). Tests check that they are up to date.
"""

from __future__ import annotations

import sys
from pathlib import Path

import msgspec

from .openapi import description
from .routes import ROWS
from .row import Endpoint

BEGIN, END = "<!-- routes: written by `make docs` -->\n", "<!-- end of routes -->\n"
SCOPES = ("read", "operate", "configure")
_HEAD = ("Route", "What it does", *SCOPES)


def is_open(row: Endpoint, scope: str) -> bool:
    return SCOPES.index(scope) >= SCOPES.index(row.scope)


def table() -> str:
    lines = [_HEAD, ("---",) * len(_HEAD)]
    for row in ROWS:
        lines.append(
            (f"`{row.method} {row.path}`", row.summary, *("yes" if is_open(row, scope) else "no" for scope in SCOPES))
        )
    lines.append(("`GET /events`", "A stream of events, one after each change", *("yes",) * len(SCOPES)))
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)


def page(text: str) -> str:
    """Return the text of the documentation page with its route table regenerated."""
    before, _, rest = text.partition(BEGIN)
    _, _, after = rest.partition(END)
    return f"{before}{BEGIN}{table()}{END}{after}"


def document() -> bytes:
    return msgspec.json.format(msgspec.json.encode(description(ROWS)), indent=1) + b"\n"


if __name__ == "__main__":
    Path(sys.argv[1]).write_bytes(document())
    path = Path(sys.argv[2])
    path.write_text(page(path.read_text(encoding="utf-8")), encoding="utf-8")
