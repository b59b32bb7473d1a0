"""The web console's routes for the links in alerts, for an on-call operator who has no session.

`/duty` opens the incident that an alert is about. `/answer` accepts the answer to an alert's question:
`host.alerts.answering` decides what the request does, and this module shows the result as a console page.

In these links, the query parameter `t` is the link's token, and `s` is its signature.
"""

from __future__ import annotations

from pathlib import Path
from urllib.parse import parse_qs, quote

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import BaseRoute, Route

from quorate.host.alerts import answering
from quorate.host.alerts.alert_links import DUTY_PATH
from quorate.host.alerts.alert_links import PATH as ANSWER_PATH
from quorate.model.sentences import say
from quorate.model.state.console import Duty

from ..cluster import Cluster, RequestRefused
from ..values import Incident
from ..web.elements import element
from ..web.page import button, localize, page
from .entry import SessionAuthenticator

_CLOCK_SKEW_SECONDS = 300  # the clock difference between nodes that is tolerated when matching alerts to incidents


def routes(authenticator: SessionAuthenticator, cluster: Cluster, manager_socket: Path) -> list[BaseRoute]:
    """Return the routes `/duty` and `/answer`."""

    async def on_duty_link(request: Request) -> Response:
        link_token = request.query_params.get("t", "")
        alert = await authenticator.alert_subject(link_token)
        incident = _incident_for_alert(alert, await cluster.incidents())
        if incident is None:
            raise RequestRefused(404, "nosuch", say("entry.no-incident"), rc=105)
        incident_path = f"/incidents/{quote(incident.id, safe='')}"
        # Not an HTTP redirect: a browser that follows a link from an email would not send the new cookie with it.
        refresh = element("meta", http_equiv="refresh", content=f"0; url={incident_path}")
        headers = {"Set-Cookie": await authenticator.start_alert_session(link_token, incident.id)}
        return page(
            request,
            incident.text.text,
            refresh,
            element("p", element("a", incident_path, href=incident_path)),
            headers=headers,
        )

    async def on_answer(request: Request) -> Response:
        http_request = answering.HttpRequest(
            method=request.method,
            path=request.url.path,
            query=parse_qs(request.url.query),
            headers=dict(request.headers),
            body=await request.body(),
        )
        try:
            response = await answering.respond(manager_socket, http_request, "console")
        except answering.ManagerUnavailable as error:
            raise RequestRefused(error.status, "no-manager", error.localized_message, remedy="quorate answer") from None
        except answering.Refused as refusal:
            raise RequestRefused(refusal.status, "malformed", refusal.localized_message) from None
        if http_request.wants_json:
            return JSONResponse(response.as_json(localize(request, response.localized_message)), response.status)
        return _answer_page(request, response)

    return [
        Route(DUTY_PATH, on_duty_link),
        Route(ANSWER_PATH, on_answer),
        Route(ANSWER_PATH, on_answer, methods=["POST"]),
    ]


def _incident_for_alert(alert: Duty, incidents: tuple[Incident, ...]) -> Incident | None:
    """Return the incident that was in progress when the alert was sent, or None. `incidents` is sorted newest first.

    If an alert names only a node, an incident of the node itself is preferred to that of a service on it.
    """
    candidates = [
        incident for incident in incidents if alert.node in incident.nodes and _was_in_progress(incident, alert.at)
    ]
    node_incidents = [incident for incident in candidates if f"{incident.id}-".startswith(f"{alert.node}-")]
    if alert.resource:
        candidates = [
            incident for incident in candidates if alert.resource in incident.resources or incident in node_incidents
        ]
    return next(iter(candidates if alert.resource else node_incidents or candidates), None)


def _was_in_progress(incident: Incident, alert_time: int) -> bool:
    return incident.began_at <= alert_time + _CLOCK_SKEW_SECONDS and (
        incident.ended_at is None or incident.ended_at >= alert_time - _CLOCK_SKEW_SECONDS
    )


def _answer_page(request: Request, response: answering.Response) -> Response:
    text = localize(request, response.localized_message)
    if not response.button:
        return page(request, text, status=response.status)
    form_fields = {"t": response.token, "s": request.query_params.get("s", "")}
    hidden_inputs = (
        element("input", type="hidden", name=name, value=value) for name, value in form_fields.items() if value
    )
    form = element("form", *hidden_inputs, button(response.button), method="post", action=ANSWER_PATH)
    return page(request, text, form, status=response.status)
