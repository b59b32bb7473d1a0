"""The routes of the web console's HTML pages, and their request handlers.

The pages show the cluster's state, and let the user execute an action (such as standby) or commit a *change* (an
uploaded configuration). Both are first previewed with their *effects*: what the cluster would start, stop or move. A
*proof* is a simulation of every single fault.

A `Principal` is the authenticated user. If its `incident` is set, the user came through the link in an alert, and may
see only that incident.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from urllib.parse import urlencode

import msgspec
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import BaseRoute, Route

from quorate._version import FULL_VERSION
from quorate.host.clock import wall
from quorate.model.messages.console_logins import HistoryChange

from ..cluster import Cluster, Principal, RequestRefused
from ..configuration_values import Edits
from ..values import Done, Proof, Status, Text
from ..web.elements import Element, element
from ..web.guard import FORM_TOKEN, form_token, read_form
from ..web.page import language_of, refusal_response
from . import files, language, paths
from .actions import (
    COMMIT_BUTTON_VALUE,
    DROP_BUTTON_VALUE,
    REBASE_BUTTON_VALUE,
    applied_change_page,
    change_page,
    confirmation_page,
    parse_action,
    target_page_url,
)
from .configuration import configuration_page, definition_sections, history_page, log_page
from .doctor import doctor_page
from .document import PageView, html_response, page_document, refusal_page
from .forms.routes import FormHandlers
from .incident import incident_page
from .language import Localizer
from .marks import icon
from .node import node_page
from .overview import overview_page
from .proof import proof_page, proof_paragraph
from .resource import resource_page

# After an action the browser is redirected, so that reloading the page does not repeat it. The action's result is kept
# here until the target page displays it.


RESULTS_MAX = 256


class RecentActionResults:
    """The results of the most recent actions."""

    def __init__(self) -> None:
        self._by_request: dict[str, tuple[Principal, Done]] = {}

    def store(self, principal: Principal, result: Done) -> str:
        """Store a result and return its id. Only the same user can retrieve it."""
        self._by_request.pop(result.request_id, None)
        self._by_request[result.request_id] = principal, result
        while len(self._by_request) > RESULTS_MAX:
            del self._by_request[next(iter(self._by_request))]
        return result.request_id

    def find(self, principal: Principal, request_id: str) -> Done | None:
        owner, result = self._by_request.get(request_id, (None, None))
        return result if owner == principal else None


Handler = Callable[[Request, Principal], Awaitable[Response]]
RETRYABLE_STATUSES = (400, 409, 412)  # Nothing was done, and the user can decide again.
HISTORY_WAIT_SECONDS = 3.0  # A resource's page does not wait longer for its last change.


def routes(cluster: Cluster) -> list[BaseRoute]:
    files.preload_files()
    language.preload_tables()
    pages = _PageHandlers(cluster)
    return [
        Route("/", pages.with_error_page(pages.on_overview)),
        Route("/resources/{name:path}", pages.with_error_page(pages.on_resource)),
        Route("/nodes/{name:path}", pages.with_error_page(pages.on_node)),
        Route("/incidents/{name:path}", pages.with_error_page(pages.on_incident)),
        Route("/changes/{name:path}", pages.with_error_page(pages.on_change), methods=["GET"]),
        Route("/changes/{name:path}", pages.with_error_page(pages.on_commit_or_drop), methods=["POST"]),
        Route("/configuration", pages.with_error_page(pages.on_configuration)),
        Route("/configuration/new/{kind}", pages.with_error_page(pages.forms.on_new), methods=["GET", "POST"]),
        Route("/configuration/edit/{name:path}", pages.with_error_page(pages.forms.on_edit), methods=["GET", "POST"]),
        Route("/history", pages.with_error_page(pages.on_history)),
        Route("/history/restore", pages.with_error_page(pages.on_restore), methods=["POST"]),
        Route("/doctor", pages.with_error_page(pages.on_doctor), methods=["GET"]),
        Route("/doctor", pages.with_error_page(pages.on_check_now), methods=["POST"]),
        Route("/log/{name:path}", pages.with_error_page(pages.on_log)),
        Route("/proof", pages.with_error_page(pages.on_proof), methods=["GET"]),
        Route("/proof", pages.with_error_page(pages.on_start_proof), methods=["POST"]),
        Route("/act/{act}", pages.with_error_page(pages.on_preview_action), methods=["GET"]),
        Route("/act/{act}", pages.with_error_page(pages.on_execute_action), methods=["POST"]),
        Route("/static/{name}", files.on_static),
    ]


class _PageHandlers:
    """The request handlers of the pages."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.forms = FormHandlers(cluster, self._view)
        self._action_results = RecentActionResults()
        # The last user and status, to render the error page while the local cluster daemon is down.
        self._last_status: tuple[str, Status] | None = None

    def with_error_page(self, handler: Handler) -> Callable[[Request], Awaitable[Response]]:
        """Wrap a handler so that a refusal is rendered as a regular page, provided that some cluster status is
        available.
        """

        async def endpoint(request: Request) -> Response:
            principal: Principal = request.state.visitor
            try:
                return await handler(request, principal)
            except RequestRefused as refusal:
                return await self._error_response(request, principal, refusal)

        return endpoint

    async def _error_response(self, request: Request, principal: Principal, refusal: RequestRefused) -> Response:
        try:
            view = await self._view(request, principal)
        except RequestRefused:
            if self._last_status is None or self._last_status[0] != principal.user:
                return refusal_response(request, refusal)
            view = _build_page_view(request, principal, self._last_status[1])
        return html_response(refusal_page(view, refusal), refusal.status)

    async def _view(self, request: Request, principal: Principal) -> PageView:
        if principal.incident:
            status = await self._incident_only_status(principal)
        else:
            status = await self._cluster.status(principal)
            self._last_status = principal.user, status
        return _build_page_view(
            request, principal, status, self._action_results.find(principal, request.query_params.get("done", ""))
        )

    async def _incident_only_status(self, principal: Principal) -> Status:
        """Return the minimal status that a client with an alert link may see. The incident may no longer exist, because
        the operator's answer can end it.
        """
        try:
            questions = (await self._cluster.incident_timeline(principal, principal.incident)).questions
        except RequestRefused as refusal:
            if refusal.status != 404:
                raise
            questions = ()
        return Status(
            cluster="",
            node="",
            version=FULL_VERSION,
            at=wall(),
            etag="",
            verdict=Text(text=""),
            is_quorate=False,
            votes=0,
            expected_votes=0,
            questions=questions,
        )

    async def on_overview(self, request: Request, principal: Principal) -> Response:
        if principal.incident:
            return RedirectResponse(paths.incident(principal.incident), 303)
        view = await self._view(request, principal)
        try:
            report = self._cluster.known_findings(principal, view.status)
        except RequestRefused:  # ACLs restrict this user.
            return html_response(overview_page(view, None, may_see_doctor=False))
        return html_response(overview_page(view, report, may_see_doctor=True))

    async def on_doctor(self, request: Request, principal: Principal) -> Response:
        view = await self._view(request, principal)
        return html_response(doctor_page(view, await self._cluster.fresh_findings(principal, view.status)))

    async def on_check_now(self, request: Request, principal: Principal) -> Response:
        await self._cluster.check_now(principal, await self._cluster.status(principal))
        return RedirectResponse(paths.DOCTOR, 303)

    async def on_resource(self, request: Request, principal: Principal) -> Response:
        view, name = await self._view(request, principal), request.path_params["name"]
        explanation = await self._cluster.explain_placement(principal, name)
        # The instances of a clone, such as `web:0`, share one definition.
        definitions = await self._cluster.definitions(principal, name.partition(":")[0])
        sections = definition_sections(view, definitions, await self._history_if_available(principal))
        return html_response(resource_page(view, name, explanation, sections))

    async def _history_if_available(self, principal: Principal) -> tuple[HistoryChange, ...] | None:
        """Return the history, or None if it is slow or refused. The page of the history gives the reason."""
        try:
            return await asyncio.wait_for(self._cluster.history(principal), HISTORY_WAIT_SECONDS)
        except (RequestRefused, TimeoutError):
            return None

    async def on_configuration(self, request: Request, principal: Principal) -> Response:
        view = await self._view(request, principal)
        definitions = await self._cluster.definitions(principal, draft=view.draft)
        drafts = await self._cluster.drafts(principal) if view.may_configure and not view.draft else ()
        return html_response(configuration_page(view, definitions, drafts))

    async def on_restore(self, request: Request, principal: Principal) -> Response:
        change = await self._cluster.stage_restore(principal, (await read_form(request)).get("number", ""))
        return RedirectResponse(paths.change(change.id), 303)

    async def on_history(self, request: Request, principal: Principal) -> Response:
        view, resource = await self._view(request, principal), request.query_params.get("resource", "")
        return html_response(history_page(view, await self._cluster.history(principal), resource))

    async def on_log(self, request: Request, principal: Principal) -> Response:
        view, name = await self._view(request, principal), request.path_params["name"]
        return html_response(log_page(view, name, await self._cluster.incident_log(principal, name)))

    async def on_node(self, request: Request, principal: Principal) -> Response:
        return html_response(node_page(await self._view(request, principal), request.path_params["name"]))

    async def on_incident(self, request: Request, principal: Principal) -> Response:
        view = await self._view(request, principal)
        try:
            return html_response(
                incident_page(view, await self._cluster.incident_timeline(principal, request.path_params["name"]))
            )
        except RequestRefused as refusal:
            if refusal.status != 404 or view.confirmation is None:
                raise
            return html_response(
                page_document(
                    view, view.i18n("pages.incident"), element("p", view.i18n("pages.forgotten")), auto_update=False
                )
            )

    async def on_preview_action(self, request: Request, principal: Principal) -> Response:
        action = parse_action(request.path_params["act"], request.query_params)
        view = await self._view(request, principal)
        return html_response(confirmation_page(view, action, await self._cluster.effects(principal, action)))

    async def on_execute_action(self, request: Request, principal: Principal) -> Response:
        fields = await read_form(request)
        action = parse_action(request.path_params["act"], fields)
        try:
            result = await self._cluster.run_action(
                principal, action, etag=_required_etag(fields), request=fields.get("request", "")
            )
        except RequestRefused as refusal:
            if refusal.status not in RETRYABLE_STATUSES:
                raise
            view = await self._view(request, principal)
            return html_response(
                confirmation_page(view, action, await self._cluster.effects(principal, action), refusal), refusal.status
            )
        return self._redirect_with_result(
            principal, result, paths.incident(principal.incident) if principal.incident else target_page_url(action)
        )

    async def on_change(self, request: Request, principal: Principal) -> Response:
        view, change_id = await self._view(request, principal), request.path_params["name"]
        if self._action_results.find(principal, change_id) is not None:
            return html_response(applied_change_page(view))
        staged_change = await self._cluster.staged_change(principal, change_id)
        return html_response(
            change_page(
                view,
                staged_change,
                proof_paragraph=None if staged_change.is_stale else await self._proof_of_change(view, change_id),
            )
        )

    async def on_commit_or_drop(self, request: Request, principal: Principal) -> Response:
        change_id, fields = request.path_params["name"], await read_form(request)
        if fields.get("do") == DROP_BUTTON_VALUE:
            await self._cluster.drop_change(principal, change_id)
            return RedirectResponse("/", 303)
        if fields.get("do") not in (COMMIT_BUTTON_VALUE, REBASE_BUTTON_VALUE):
            raise RequestRefused(400, "bad-form", "The form must either commit or drop the change.")
        try:
            if fields["do"] == REBASE_BUTTON_VALUE:
                change = await self._cluster.stage_edits(principal, Edits(edits=()), change_id)
                return RedirectResponse(paths.change(change.id), 303)
            result = await self._cluster.commit_change(principal, change_id, etag=_required_etag(fields))
        except RequestRefused as refusal:
            if refusal.status not in RETRYABLE_STATUSES:
                raise
            view = await self._view(request, principal)
            return html_response(
                change_page(view, await self._cluster.staged_change(principal, change_id), refusal), refusal.status
            )
        # With the change's id, the result is found again when the browser goes back to the change.
        return self._redirect_with_result(principal, msgspec.structs.replace(result, request_id=change_id), "/")

    async def on_proof(self, request: Request, principal: Principal) -> Response:
        change_id = request.query_params.get("change", "")
        if change_id:
            # Checks that the change exists and that the user may see it.
            await self._cluster.staged_change(principal, change_id)
        return html_response(
            proof_page(await self._view(request, principal), change_id, await self._find_proof(principal, change_id))
        )

    async def on_start_proof(self, request: Request, principal: Principal) -> Response:
        change_id = (await read_form(request)).get("change", "")
        await self._cluster.prove(principal, change_id)
        return RedirectResponse(paths.proof(change_id), 303)

    async def _find_proof(self, principal: Principal, change_id: str) -> Proof | None:
        return next(
            (candidate for candidate in await self._cluster.proofs(principal) if candidate.change == change_id), None
        )

    async def _proof_of_change(self, view: PageView, change_id: str) -> Element | None:
        """Return the paragraph about the proof of a staged change, or None if the user may not see the whole cluster."""
        try:
            return proof_paragraph(view, change_id, await self._find_proof(view.principal, change_id))
        except RequestRefused as refusal:
            if refusal.status != 403:
                raise
            return None

    def _redirect_with_result(self, principal: Principal, result: Done, url: str) -> Response:
        return RedirectResponse(f"{url}?{urlencode({'done': self._action_results.store(principal, result)})}", 303)


def _required_etag(fields: dict[str, str]) -> str:
    """Return the ETag of the effects that the form displayed. Without it, the action could run with other effects than
    the user saw.
    """
    if not fields.get("etag"):
        raise RequestRefused(400, "bad-form", "The form lacks the ETag of the previewed effects.")
    return fields["etag"]


def _build_page_view(request: Request, principal: Principal, status: Status, result: Done | None = None) -> PageView:
    i18n = Localizer(language_of(request.headers.get("accept-language", "")), status.at)
    return PageView(
        principal,
        i18n,
        status,
        {FORM_TOKEN: form_token(request)},
        _result_note(i18n, result) if result else None,
        request.query_params.get("draft", ""),
        request.url.path,
    )


def _result_note(i18n: Localizer, result: Done) -> Element:
    return element("p", icon("ok"), element("span", i18n.text(result.text)), class_="note ok", role="status")
