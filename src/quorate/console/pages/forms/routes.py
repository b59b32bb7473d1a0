"""The request handlers of the forms. A form that is refused comes back with the user's input and the reason."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import cast

import msgspec
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from quorate.model.sentences import say

from ...cluster import Cluster, Principal, RequestRefused
from ...configuration_values import Definition, Definitions, Edit, EditableKind, Edits, Inheritance
from ...live.visible_status import require_scope
from ...reading.agents import FENCE_PREFIX
from ...reading.definitions import CONSTRAINT_ATTRIBUTES
from ...web.guard import read_form
from .. import paths
from ..configuration import NEW_TITLES, SECTION_TITLES
from ..document import PageView, html_response
from .merging import MergedForm, merge_form
from .page import DELETE_BUTTON_VALUE, Form, agent_choice_page, form_page
from .submission import ATTRIBUTE, MEMBER, FormValues, changed_values, edit_of, form_values

_AGENT_KINDS = ("resource", "fence-device")
_SUGGESTED_SCORES = {"location": "100", "colocation": "INFINITY"}
_NO_METADATA_STATUSES = _UNUSABLE_DRAFT_STATUSES = (404, 409)


class FormHandlers:
    """Shows forms on GET, and stages their edits on POST. `view_for` returns what any page needs."""

    def __init__(self, cluster: Cluster, view_for: Callable[[Request, Principal], Awaitable[PageView]]) -> None:
        self._cluster, self._view_for = cluster, view_for

    async def on_new(self, request: Request, principal: Principal) -> Response:
        require_scope(principal, "configure")
        page_kind = request.path_params["kind"]
        if page_kind not in NEW_TITLES:
            raise RequestRefused(404, "no-such-page", say("entry.no-page"), rc=105)
        kind = cast(EditableKind, "primitive" if page_kind in _AGENT_KINDS else page_kind)
        submitted = await read_form(request) if request.method == "POST" else None
        refusal = None
        if submitted is not None:
            edit = edit_of(submitted, submitted.get("id", "").strip(), kind)
            try:
                return await self._stage(request, principal, Edits(edits=(edit,)))
            except RequestRefused as error:
                refusal = error
        view, configuration, refusal = await self._read_configuration(request, principal, refusal)
        agent = None
        if page_kind in _AGENT_KINDS:
            typed = (request.query_params if submitted is None else submitted).get("agent", "").strip()
            names = await self._cluster.agents(principal) if typed.count(":") == 0 else ()
            try:
                agent = await self._cluster.agent(principal, _full_name(typed, page_kind, names)) if typed else None
            except RequestRefused as error:
                if error.status not in _NO_METADATA_STATUSES:
                    raise
                refusal = error
            if agent is None:
                page = agent_choice_page(
                    view, page_kind, names or await self._cluster.agents(principal), typed, refusal
                )
                return html_response(page, refusal.status if refusal else 200)
        definition = Definition(
            id="",
            kind=kind,
            text="",
            agent=agent.name if agent else "",
            operations=agent.operations if agent else (),
            attributes=dict.fromkeys(CONSTRAINT_ATTRIBUTES.get(kind, ()), ""),
        )
        form = Form(
            definition=definition,
            configuration=configuration,
            inheritance=await self._inheritance(view, definition),
            agent=agent,
            shown={},
            changes=_suggestions(definition, request) if submitted is None else changed_values(submitted),
            url=paths.new_object(page_kind, draft=view.draft),
            title=view.i18n(NEW_TITLES[page_kind]),
        )
        return html_response(form_page(view, form, refusal), refusal.status if refusal else 200)

    async def on_edit(self, request: Request, principal: Principal) -> Response:
        """Show or submit the form of an existing object.

        After a refusal, the form has the present configuration with the user's changes merged into it.
        """
        require_scope(principal, "configure")
        name, refusal, submitted = request.path_params["name"], None, None
        if request.method == "POST":
            submitted = await read_form(request)
            is_deletion = submitted.get("do") == DELETE_BUTTON_VALUE
            edit = Edit(do="delete", id=name) if is_deletion else edit_of(submitted, name, None)
            try:
                return await self._stage(request, principal, Edits(edits=(edit,), version=submitted.get("version", "")))
            except RequestRefused as error:
                refusal = error
        view, configuration, refusal = await self._read_configuration(request, principal, refusal)
        definition = next(
            (other for other in configuration.definitions if other.id == name and other.is_editable), None
        )
        if definition is None:
            raise RequestRefused(404, "nosuch", say("forms.no-object", name=name), rc=105)
        shown, merged = form_values(definition), MergedForm()
        if submitted is not None:
            is_outdated = submitted.get("version") != configuration.version
            merged = merge_form(submitted, shown, is_outdated=is_outdated, has_one_member=definition.kind != "group")
        form = Form(
            definition=definition,
            configuration=configuration,
            inheritance=await self._inheritance(view, definition),
            shown=shown,
            changes=merged.changes,
            notes=merged.notes,
            url=paths.edit_object(name, view.draft),
            title=view.i18n(SECTION_TITLES[definition.kind])
            if definition.kind in SECTION_TITLES
            else view.i18n("forms.edit-title", name=name),
        )
        if definition.agent:
            try:
                form = msgspec.structs.replace(form, agent=await self._cluster.agent(principal, definition.agent))
            except RequestRefused as error:
                if error.status not in _NO_METADATA_STATUSES:
                    raise
                form = msgspec.structs.replace(form, agent_problem=view.i18n.text(error.text))
        return html_response(form_page(view, form, refusal), refusal.status if refusal else 200)

    async def _read_configuration(
        self, request: Request, principal: Principal, refusal: RequestRefused | None
    ) -> tuple[PageView, Definitions, RequestRefused | None]:
        """Return what a form is built from, and the refusal to show in it.

        If the draft of a refused form can no longer be used, the form continues without it, and so keeps the user's input.
        """
        view = await self._view_for(request, principal)
        try:
            return view, await self._cluster.definitions(principal, draft=view.draft), refusal
        except RequestRefused as error:
            if refusal is None or not view.draft or error.status not in _UNUSABLE_DRAFT_STATUSES:
                raise
            refusal = RequestRefused(error.status, error.code, say("forms.draft-gone"), rc=error.rc)
        return msgspec.structs.replace(view, draft=""), await self._cluster.definitions(principal), refusal

    async def _inheritance(self, view: PageView, definition: Definition) -> Inheritance:
        if definition.kind in SECTION_TITLES or definition.kind in CONSTRAINT_ATTRIBUTES:
            return Inheritance()
        return await self._cluster.inheritance(view.principal, definition, view.draft)

    async def _stage(self, request: Request, principal: Principal, edits: Edits) -> Response:
        change = await self._cluster.stage_edits(principal, edits, request.query_params.get("draft", ""))
        return RedirectResponse(paths.change(change.id), 303)


def _full_name(typed: str, page_kind: str, installed: tuple[str, ...]) -> str:
    """Return the full name of an agent that was typed without its class. As in the shell, ocf:heartbeat comes first."""
    matches = [
        name
        for name in installed
        if name.rpartition(":")[2].lower() == typed.lower()
        and name.startswith(FENCE_PREFIX) == (page_kind == "fence-device")
    ]
    return min(matches, key=lambda name: not name.startswith("ocf:heartbeat:"), default=typed)


def _suggestions(definition: Definition, request: Request) -> FormValues:
    """Return the values with which the form of a new object begins. A resource's page passes that resource."""
    values = form_values(definition)
    if definition.kind in _SUGGESTED_SCORES:
        values[f"{ATTRIBUTE}score"] = _SUGGESTED_SCORES[definition.kind]
    if resource := request.query_params.get("resource", ""):
        values[ATTRIBUTE + next(iter(definition.attributes)) if definition.attributes else f"{MEMBER}0"] = resource
    return values
