"""Apply the authorization table, which says what each role may request from each of a node's listeners, to the routes
of an HTTP server.
"""

from __future__ import annotations

from collections.abc import Iterable

from starlette.routing import BaseRoute, Route

from quorate.model.access.rules import Listener, Role


def allowed_routes(listener: Listener, role: Role, routes: Iterable[BaseRoute]) -> list[BaseRoute]:
    """Return the routes that the table grants to a role. The others are not served."""
    return [route for route in routes if isinstance(route, Route) and listener.allows(role, route.path)]
