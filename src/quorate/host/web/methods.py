"""Build the `Allow` header of a 405 response, which lists the methods that a URL accepts (RFC 9110, 15.5.6)."""

from __future__ import annotations

from starlette.requests import Request
from starlette.routing import Match, Route


def allow_header(request: Request) -> str:
    """Return the `Allow` header for all routes of the request's URL. Starlette's own header lists only the methods of
    the first matching route.
    """
    routes = [
        route
        for route in request.app.routes
        if isinstance(route, Route) and route.matches(request.scope)[0] is not Match.NONE
    ]
    return ", ".join(sorted({method for route in routes for method in route.methods or ()}))
