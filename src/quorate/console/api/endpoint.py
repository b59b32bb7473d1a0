"""The types of the endpoint table of the web console's REST API: an endpoint, and the argument and result of its
handler.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

import msgspec
from starlette.requests import Request

from ..cluster import Cluster, Principal, Scope

API_ROOT = "/api/v1"


class ApiCall(msgspec.Struct, frozen=True, kw_only=True):
    """The argument of a handler: the HTTP request, the authenticated user and the cluster."""

    cluster: Cluster
    principal: Principal
    request: Request

    def path_parameter(self, name: str) -> str:
        """Return the value of a parameter in the URL path."""
        return str(self.request.path_params[name])


class ApiResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a handler."""

    value: object
    etag: str = ""  # If empty, the ETag is computed from `value`.
    status: int = 200  # The HTTP status code.
    location: str = ""


Handler = Callable[[ApiCall], Awaitable[ApiResult]]


class Endpoint(msgspec.Struct, frozen=True, kw_only=True):
    """One operation of the API."""

    method: str
    path: str
    summary: str
    handler: Handler
    response_type: Any = None  # The type of the JSON response. None means no body, or only one of type `media_type`.
    request_type: Any = None  # The type of the request body, which omits the field `path_field`.
    path_field: str = ""  # The action's field that is taken from the URL path.
    scope: Scope = "read"  # The scope that a token needs.
    is_action: bool = False  # Whether it accepts `dry_run`, `wait`, `If-Match` and `Idempotency-Key`.
    media_type: str = msgspec.field(default="application/json", name="media")
    status: int = 200


def parse_etags(header: str) -> list[str]:
    """Return the ETags in a conditional header. Weak and strong ETags are treated alike."""
    return [tag.strip().removeprefix("W/") for tag in header.split(",")]
