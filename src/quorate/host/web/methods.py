"""The methods that an address of a server takes, for the header `Allow` of a refusal (RFC 9110, 15.5.6)."""

from __future__ import annotations

from starlette.requests import Request
from starlette.routing import Match, Route


def allowed(request: Request) -> str:
    """The header `Allow`, from all routes of the address: the framework knows only the first one that has another method."""
    routes = [
        route
        for route in request.app.routes
        if isinstance(route, Route) and route.matches(request.scope)[0] is not Match.NONE
    ]
    return ", ".join(sorted({method for route in routes for method in route.methods or ()}))
