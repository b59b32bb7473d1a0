"""One operation of the API, as a row of its table, and what its handler gets and gives."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

import msgspec
from starlette.requests import Request

from ..cluster import Cluster, Scope, Visitor

ROOT = "/api/v1"


class ApiCall(msgspec.Struct, frozen=True, kw_only=True):
    """What a handler is given."""

    cluster: Cluster
    visitor: Visitor
    request: Request

    def name(self, of: str) -> str:
        """The value of a parameter of the path."""
        return str(self.request.path_params[of])


class Given(msgspec.Struct, frozen=True, kw_only=True):
    """What a handler gives. `etag` "": made of the value. `status`: of HTTP."""

    value: object
    etag: str = ""
    status: int = 200
    location: str = ""


Handler = Callable[[ApiCall], Awaitable[Given]]


class Endpoint(msgspec.Struct, frozen=True, kw_only=True):
    """One operation of the API. `gives`: the type of the answer as JSON; None: nothing, or only what `media` says. `takes`: of the body,
    without the field `of`, which stands in the path. `scope`: that a token needs. `is_act`: it understands `dry_run`, `wait`, `If-Match`
    and `Idempotency-Key`."""

    method: str
    path: str
    summary: str
    handler: Handler
    gives: Any = None
    takes: Any = None
    of: str = ""
    scope: Scope = "read"
    is_act: bool = False
    media: str = "application/json"
    status: int = 200


def tags_of(header: str) -> list[str]:
    """The ETags of a condition; whether they are called weak does not matter here."""
    return [tag.strip().removeprefix("W/") for tag in header.split(",")]
