"""Builds the URL paths of the web console's pages. Each function returns the path of the page that it is named after.

A *change* is a staged configuration change, and a *proof* is a simulation of every single fault.
"""

from __future__ import annotations

from urllib.parse import quote, urlencode

import msgspec

from ..values import ConsoleAction

CONFIGURATION = "/configuration"
DOCTOR = "/doctor"
RESTORE = "/history/restore"


def resource(name: str) -> str:
    return f"/resources/{quote(name, safe='')}"


def node(name: str) -> str:
    return f"/nodes/{quote(name, safe='')}"


def incident(name: str) -> str:
    return f"/incidents/{quote(name, safe='')}"


def change(name: str) -> str:
    return f"/changes/{quote(name, safe='')}"


def configuration(draft: str = "") -> str:
    return _with_query(CONFIGURATION, {"draft": draft})


def new_object(kind: str, **query: str) -> str:
    return _with_query(f"{CONFIGURATION}/new/{kind}", query)


def edit_object(name: str, draft: str = "") -> str:
    return _with_query(f"{CONFIGURATION}/edit/{quote(name, safe='')}", {"draft": draft})


def history(resource_id: str = "") -> str:
    return _with_query("/history", {"resource": resource_id})


def log(incident_id: str) -> str:
    return f"/log/{quote(incident_id, safe='')}"


def _with_query(path: str, query: dict[str, str]) -> str:
    text = urlencode({name: value for name, value in query.items() if value})
    return f"{path}?{text}" if text else path


def proof(change_id: str = "") -> str:
    """Return the path of a proof's page. `change_id` is the id of a staged change, or "" for the current configuration."""
    return f"/proof?{urlencode({'change': change_id})}" if change_id else "/proof"


def action_preview(action: ConsoleAction) -> str:
    """Return the path of the page that previews an action."""
    fields = action_form_fields(action)
    return f"/act/{fields.pop('act')}?{urlencode(fields)}"


def action_form_fields(action: ConsoleAction) -> dict[str, str]:
    return {name: _format_value(value) for name, value in msgspec.to_builtins(action).items() if value != ""}


def _format_value(value: str | int | bool) -> str:
    return ("false", "true")[value] if isinstance(value, bool) else str(value)
