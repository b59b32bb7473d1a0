"""Generates the OpenAPI 3.1 description of the web console's REST API from its endpoint table.

The *effects* of an action are its predicted result: what the cluster would start, stop or move.

A copy is kept in docs/reference/console-api.json (`make generate`). A test compares that copy with the generated
description, because v1 may change only by additions.
"""

from __future__ import annotations

import copy
import inspect
import re
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from quorate.console.live.actions import WAIT_SECONDS_MAX

from ..cluster import Scope
from ..web.page import Problem
from .actions import body_fields
from .endpoint import API_ROOT, Endpoint

Schema = dict[str, Any]
_REF_TEMPLATE = "#/components/schemas/{name}"
JSON = "application/json"
_PATH_PARAMETER = re.compile(r"\{(\w+)\}")
_SCOPE_DESCRIPTIONS: dict[Scope, str] = {
    "read": "",
    "operate": "Needs the scope operate. ",
    "configure": "Needs the scope configure. ",
}
EVENTS_PATH_ITEM = {
    "get": {
        "operationId": "events",
        "summary": "A stream of server-sent events: one at once, and one after each change",
        # The manager is the node's main daemon.
        "description": "The event `changed` has the new ETag of the status. Read the status again after each event. The "
        "ETag is empty while the manager does not answer.",
        "responses": {
            "200": {"description": "The stream", "content": {"text/event-stream": {"schema": {"type": "string"}}}}
        },
    }
}


def openapi_document(endpoints: Sequence[Endpoint]) -> Schema:
    """Return the OpenAPI document for these endpoints."""
    response_types = {
        _endpoint_key(endpoint): endpoint.response_type for endpoint in endpoints if endpoint.response_type is not None
    } | {"Problem": Problem}
    response_types |= {
        f"body of {_endpoint_key(endpoint)}": endpoint.request_type
        for endpoint in endpoints
        if not endpoint.is_action and endpoint.request_type not in (None, bytes)
    }
    references, components = msgspec.json.schema_components(list(response_types.values()), ref_template=_REF_TEMPLATE)
    schemas = dict(zip(response_types, references, strict=True))
    request_types = {endpoint.request_type for endpoint in endpoints if endpoint.is_action}
    _, action_schemas = msgspec.json.schema_components(
        sorted(request_types, key=lambda kind: kind.__name__), ref_template=_REF_TEMPLATE
    )
    for schema in (*components.values(), *action_schemas.values()):
        if "description" in schema:  # Python before 3.13 keeps the indentation of docstrings.
            schema["description"] = inspect.cleandoc(schema["description"]).strip()
    paths: dict[str, Schema] = {}
    for endpoint in endpoints:
        paths.setdefault(API_ROOT + endpoint.path, {})[endpoint.method.lower()] = _operation(
            endpoint, schemas, action_schemas
        )
    paths[f"{API_ROOT}/events"] = copy.deepcopy(EVENTS_PATH_ITEM)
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


def _endpoint_key(endpoint: Endpoint) -> str:
    return f"{endpoint.method} {endpoint.path}"


def _operation(endpoint: Endpoint, schemas: dict[str, Schema], action_schemas: dict[str, Schema]) -> Schema:
    operation: Schema = {"operationId": _operation_id(endpoint), "summary": endpoint.summary}
    if text := _SCOPE_DESCRIPTIONS[endpoint.scope]:
        operation["description"] = text.strip()
    if parameters := [*_parameters(endpoint)]:
        operation["parameters"] = parameters
    if endpoint.is_action:
        operation["requestBody"] = {
            "content": {
                "application/json": {"schema": _body_schema(endpoint, action_schemas[endpoint.request_type.__name__])}
            }
        }
    elif endpoint.request_type is bytes:
        operation["requestBody"] = {"required": True, "content": {"application/xml": {"schema": {"type": "string"}}}}
    elif endpoint.request_type is not None:
        body = {JSON: {"schema": schemas[f"body of {_endpoint_key(endpoint)}"]}}
        operation["requestBody"] = {"required": True, "content": body}
    operation["responses"] = {
        str(endpoint.status): _success_response(endpoint, schemas),
        "default": _error_response(schemas),
    }
    return operation


def _operation_id(endpoint: Endpoint) -> str:
    segments = [segment for segment in re.split(r"[/{}]+", endpoint.path) if segment]
    return "-".join((endpoint.method.lower(), *segments))


def _parameters(endpoint: Endpoint) -> Iterable[Schema]:
    for name in _PATH_PARAMETER.findall(endpoint.path):
        yield {"name": name, "in": "path", "required": True, "schema": {"type": "string"}}
    if endpoint.is_action:
        help_text = "Change nothing, and only answer with the effects"
        yield {
            "name": "dry_run",
            "in": "query",
            "description": help_text,
            "schema": {"type": "boolean", "default": False},
        }
        help_text = "If a request is sent again with the same key, it is done only once"
        yield {"name": "Idempotency-Key", "in": "header", "description": help_text, "schema": _STRING_SCHEMA}
    if endpoint.is_action or endpoint.path.endswith("/commit"):
        help_text = (
            f"How long to wait until the cluster has nothing left to do, such as 30s; at most {WAIT_SECONDS_MAX:g}s"
        )
        yield {"name": "wait", "in": "query", "description": help_text, "schema": _STRING_SCHEMA}
        help_text = "The ETag of the effects. If the effects would be different now, the request is refused (412)"
        yield {"name": "If-Match", "in": "header", "description": help_text, "schema": _STRING_SCHEMA}


_STRING_SCHEMA = {"type": "string"}


def _body_schema(endpoint: Endpoint, action_schema: Schema) -> Schema:
    """Return the schema of the request body: the action's fields except those in the URL path."""
    names = body_fields(endpoint.request_type, endpoint.path_field)
    schema: Schema = {
        "type": "object",
        "properties": {name: action_schema["properties"][name] for name in names},
        "additionalProperties": False,
    }
    # A dry run needs no confirmation.
    required = [name for name in action_schema.get("required", ()) if name in names and name != "confirm"]
    return schema | ({"required": required} if required else {})


def _success_response(endpoint: Endpoint, schemas: dict[str, Schema]) -> Schema:
    if endpoint.response_type is None and endpoint.status == 204:
        return {"description": "Done"}
    content: Schema = {} if endpoint.media_type == JSON else {endpoint.media_type: {"schema": _STRING_SCHEMA}}
    if endpoint.response_type is not None:
        schema = schemas[_endpoint_key(endpoint)]
        content[JSON] = {
            "schema": {"anyOf": [schema, schemas["GET /changes/{change}/effects"]]} if endpoint.is_action else schema
        }
    return {"description": "The answer", "headers": {"ETag": {"schema": _STRING_SCHEMA}}, "content": content}


def _error_response(schemas: dict[str, Schema]) -> Schema:
    return {
        "description": "It was refused, and changed nothing",
        "content": {"application/problem+json": {"schema": schemas["Problem"]}},
    }
