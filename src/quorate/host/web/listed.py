"""Restricts an HTTP server to the URL paths that the authorization table (`model/access`) lists for it.

That table says what each role may request from each of a node's sockets (a `Listener`). A route that is missing from it
is not served, even if the server's code defines it.
"""

from __future__ import annotations

from collections.abc import Iterable

from starlette.routing import BaseRoute, Route

from quorate.model.access.rules import Listener, Role


def allowed_routes(listener: Listener, role: Role, routes: Iterable[BaseRoute]) -> list[BaseRoute]:
    """Return the routes that the table grants to a role. The others are not served."""
    return [route for route in routes if isinstance(route, Route) and listener.allows(role, route.path)]
