"""What the console is made of."""

from __future__ import annotations

from typing import cast

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route

from quorate.host.places import Places
from quorate.model.cib import acl
from quorate.model.settings import Settings

from .access import alert_links
from .access.entry import Entry
from .actions.staged_store import StagedStore
from .api.routes import routes as api
from .cluster import Refused
from .live.workers import Workers
from .manager import LiveCluster
from .metrics.routes import routes as metrics
from .pages.routes import routes as pages


def parts(
    entry: Entry, chosen: Settings, where: Places, consoles: dict[str, str], shelf: StagedStore | None = None,
    workers: Workers | None = None,
) -> tuple[list[BaseRoute], list[BaseRoute]]:
    """The routes behind the door, and those for Prometheus. `consoles`: of the other nodes. `shelf`: for staged changes."""
    cluster = LiveCluster(where.console_socket, consoles=consoles, settings=chosen, shelf=shelf, workers=workers)
    measured = metrics(cluster, chosen)
    on_duty = alert_links.routes(entry, cluster, where.console_socket)
    return [*on_duty, *map(_for_root, measured), *api(cluster), *pages(cluster)], measured


def _for_root(route: BaseRoute) -> BaseRoute:
    """Metrics tell of the whole cluster, whatever the access lists say."""
    assert isinstance(route, Route)
    answer = route.endpoint

    async def guarded(request: Request) -> Response:
        if request.state.visitor.user not in acl.UNRESTRICTED:
            text = "The metrics show the whole cluster, so only root and hacluster see them here."
            raise Refused(403, "insufficient-priv", text, rc=4)
        return cast(Response, await answer(request))

    return Route(route.path, guarded)
