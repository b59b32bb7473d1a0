"""The OpenAPI 3.1 description of the API, generated from the endpoint table and the types of the values.

A copy is kept in docs/reference/console-api.json (`make docs`). A test compares the two, because changes within v1 must
be additions only.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from ..cluster import Scope
from ..live.acts import WAIT_SECONDS_MAX
from ..web.page import Problem
from .acts import fields_of
from .row import ROOT, Endpoint

Schema = dict[str, Any]
_REFERENCE = "#/components/schemas/{name}"
JSON = "application/json"
_IN_PATH = re.compile(r"\{(\w+)\}")
_SCOPES: dict[Scope, str] = {
    "read": "",
    "operate": "Needs the scope operate. ",
    "configure": "Needs the scope configure. ",
}
EVENTS = {
    "get": {
        "operationId": "events",
        "summary": "A stream of server-sent events: one at once, and one after each change",
        "description": "The event `changed` has the new ETag of the status. Read the status again after each event. The "
        "ETag is empty while the manager does not answer.",
        "responses": {
            "200": {"description": "The stream", "content": {"text/event-stream": {"schema": {"type": "string"}}}}
        },
    }
}


def description(rows: Sequence[Endpoint]) -> Schema:
    """Return the OpenAPI document for these endpoints."""
    kinds = {_name_of(row): row.gives for row in rows if row.gives is not None} | {"Problem": Problem}
    found, components = msgspec.json.schema_components(list(kinds.values()), ref_template=_REFERENCE)
    schemas = dict(zip(kinds, found, strict=True))
    bodies = {row.takes for row in rows if row.is_act}
    _, acts = msgspec.json.schema_components(sorted(bodies, key=lambda kind: kind.__name__), ref_template=_REFERENCE)
    paths: dict[str, Schema] = {}
    for row in rows:
        paths.setdefault(ROOT + row.path, {})[row.method.lower()] = _operation(row, schemas, acts)
    paths[f"{ROOT}/events"] = copy.deepcopy(EVENTS)
    return {
        "openapi": "3.1.0",
        "info": {
            "title": "quorate console",
            "version": "1",
            "license": {"name": "GPL-2.0-or-later", "identifier": "GPL-2.0-or-later"},
        },
        "paths": dict(sorted(paths.items())),
        "components": {
            "schemas": dict(sorted(components.items())),
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
        "security": [{"token": []}],
    }


def _name_of(row: Endpoint) -> str:
    return f"{row.method} {row.path}"


def _operation(row: Endpoint, schemas: dict[str, Schema], acts: dict[str, Schema]) -> Schema:
    found: Schema = {"operationId": _identifier(row), "summary": row.summary}
    if text := _SCOPES[row.scope]:
        found["description"] = text.strip()
    if parameters := [*_parameters(row)]:
        found["parameters"] = parameters
    if row.is_act:
        found["requestBody"] = {"content": {"application/json": {"schema": _body(row, acts[row.takes.__name__])}}}
    elif row.takes is bytes:
        found["requestBody"] = {"required": True, "content": {"application/xml": {"schema": {"type": "string"}}}}
    found["responses"] = {str(row.status): _answer(row, schemas), "default": _problem(schemas)}
    return found


def _identifier(row: Endpoint) -> str:
    words = [word for word in re.split(r"[/{}]+", row.path) if word]
    return "-".join((row.method.lower(), *words))


def _parameters(row: Endpoint) -> Iterable[Schema]:
    for name in _IN_PATH.findall(row.path):
        yield {"name": name, "in": "path", "required": True, "schema": {"type": "string"}}
    if row.is_act:
        told = "Change nothing, and only answer with the effects"
        yield {"name": "dry_run", "in": "query", "description": told, "schema": {"type": "boolean", "default": False}}
        told = "If a request is sent again with the same key, it is done only once"
        yield {"name": "Idempotency-Key", "in": "header", "description": told, "schema": _TEXT}
    if row.is_act or row.path.endswith("/commit"):
        told = f"How long to wait until the cluster has nothing left to do, such as 30s; at most {WAIT_SECONDS_MAX:g}s"
        yield {"name": "wait", "in": "query", "description": told, "schema": _TEXT}
        told = "The ETag of the effects. If the effects would be different now, the request is refused (412)"
        yield {"name": "If-Match", "in": "header", "description": told, "schema": _TEXT}


_TEXT = {"type": "string"}


def _body(row: Endpoint, whole: Schema) -> Schema:
    """Return the schema of the request body: the action's fields except those in the URL path."""
    names = fields_of(row.takes, row.of)
    found: Schema = {
        "type": "object",
        "properties": {name: whole["properties"][name] for name in names},
        "additionalProperties": False,
    }
    required = [
        name for name in whole.get("required", ()) if name in names and name != "confirm"
    ]  # A dry run needs no confirmation.
    return found | ({"required": required} if required else {})


def _answer(row: Endpoint, schemas: dict[str, Schema]) -> Schema:
    if row.gives is None and row.status == 204:
        return {"description": "Done"}
    content: Schema = {} if row.media == JSON else {row.media: {"schema": _TEXT}}
    if row.gives is not None:
        schema = schemas[_name_of(row)]
        content[JSON] = {
            "schema": {"anyOf": [schema, schemas["GET /changes/{change}/effects"]]} if row.is_act else schema
        }
    return {"description": "The answer", "headers": {"ETag": {"schema": _TEXT}}, "content": content}


def _problem(schemas: dict[str, Schema]) -> Schema:
    return {
        "description": "It was refused, and changed nothing",
        "content": {"application/problem+json": {"schema": schemas["Problem"]}},
    }
