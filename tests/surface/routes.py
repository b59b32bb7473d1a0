"""Lists the HTTP routes, and the JSON keys of the HTTP APIs."""

from __future__ import annotations

import ast
import json
import re
from collections.abc import Iterator
from typing import Any

from generators import console_api

from .source import PACKAGE, find_calls, find_object, parse_file, parse_files_with, string_literals

_SERVERS = {"console": "console", "lock_service": "lock-service", "witness": "witness"}


def list_routes() -> Iterator[str]:
    gateway = string_literals(parse_file(PACKAGE / "store/etcd/application.py"))
    yield from (f"route etcd-gateway {text}" for text in gateway if re.fullmatch("/v3/[a-z/]+|/version", text))
    for operation in find_object("arbiter_servers.core.plain_locks:PlainOperation"):
        yield f"route plain-lock-service /{operation.value}"
    for path, tree in parse_files_with("Route("):
        for server in (_SERVERS[part] for part in path.parts if part in _SERVERS):
            yield from _list_declared_routes(server, ".".join(path.with_suffix("").parts), tree)
    document = console_api.openapi_json()
    yield from _list_api("console-api", json.loads(document))
    describe = find_object("arbiter_servers.lock_service.openapi:openapi_document")
    yield from _list_api("lock-service", describe(find_object("arbiter_servers.lock_service.config:ArbiterConfig")()))


def _list_declared_routes(server: str, module: str, tree: ast.Module) -> Iterator[str]:
    for call in find_calls(tree, "Route"):
        target = call.args[0]
        try:
            path = (
                target.value
                if isinstance(target, ast.Constant)
                else eval(ast.unparse(target), vars(find_object(module)))
            )
        except NameError:  # The path comes from a table, which `list_routes` reads itself.
            continue
        methods = next((string_literals(word) for word in call.keywords if word.arg == "methods"), ["GET"])
        yield from (f"route {server} {_normalize(path)} {method}" for method in methods)


def _normalize(path: str) -> str:
    return re.sub(r"\{[^}]*\}", "{}", path)


def _list_api(server: str, document: dict[str, Any]) -> Iterator[str]:
    schemas = document["components"]["schemas"]
    for path, operations in document["paths"].items():
        for method in operations.keys() - {"parameters"}:
            route, operation = f"{server} {_normalize(path)} {method.upper()}", operations[method]
            yield f"route {route}"
            parameters = operation.get("parameters", ())
            yield from (f"route {route} ?{item['name']}" for item in parameters if item.get("in") == "query")
            yield from (f"json {route} request: {key}" for key in _schema_keys(operation.get("requestBody"), schemas))
            for status, response in operation["responses"].items():
                subject = route if status.startswith("2") else f"{server} error"
                yield from (f"json {subject}: {key}" for key in _schema_keys(response, schemas))


def _schema_keys(node: Any, schemas: dict[str, Any], outer: tuple[str, ...] = ()) -> Iterator[str]:
    if isinstance(node, list):
        yield from (key for item in node for key in _schema_keys(item, schemas, outer))
    elif isinstance(node, dict):
        if (name := node.get("$ref", "").rpartition("/")[2]) in schemas and name not in outer:
            yield from _schema_keys(schemas[name], schemas, (*outer, name))
        for name, schema in node.get("properties", {}).items():
            yield name
            yield from (f"{name}.{key}" for key in _schema_keys(schema, schemas, outer))
        yield from _schema_keys([value for word, value in node.items() if word != "properties"], schemas, outer)
