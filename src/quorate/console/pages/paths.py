"""Builds the URL paths of the console's pages."""

from __future__ import annotations

from urllib.parse import quote, urlencode

import msgspec

from ..values import Act


def resource(name: str) -> str:
    return f"/resources/{quote(name, safe='')}"


def node(name: str) -> str:
    return f"/nodes/{quote(name, safe='')}"


def incident(name: str) -> str:
    return f"/incidents/{quote(name, safe='')}"


def change(name: str) -> str:
    return f"/changes/{quote(name, safe='')}"


def proof(change: str = "") -> str:
    """Return the path of a proof's page. `change` is the id of a staged change, or "" for the current configuration."""
    return f"/proof?{urlencode({'change': change})}" if change else "/proof"


def act(wanted: Act) -> str:
    """Return the path of the page that previews an action."""
    fields = fields_of(wanted)
    return f"/act/{fields.pop('act')}?{urlencode(fields)}"


def fields_of(wanted: Act) -> dict[str, str]:
    return {name: _text(value) for name, value in msgspec.to_builtins(wanted).items() if value != ""}


def _text(value: str | int | bool) -> str:
    return ("false", "true")[value] if isinstance(value, bool) else str(value)
