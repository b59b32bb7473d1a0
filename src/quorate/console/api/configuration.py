"""API endpoints that describe and edit single objects of the configuration, and that read the history and the log."""

from __future__ import annotations

import codecs

import msgspec

from quorate.model.encoding.decoding import decoded
from quorate.model.messages.console_logins import HistoryChange, LogExcerpt

from ..cluster import RequestRefused
from ..configuration_values import Agent, Definitions, Edits
from ..reading.texts import mask_secrets
from ..values import Change
from .endpoint import API_ROOT, ApiCall, ApiResult, Endpoint

_EDITS = msgspec.json.Decoder(Edits)


async def _on_get_definitions(call: ApiCall) -> ApiResult:
    resource = call.request.path_params.get("resource", "")
    definitions = await call.cluster.definitions(call.principal, resource)
    if not definitions.definitions:
        raise RequestRefused(404, "nosuch", f"There is no resource {resource}", rc=105)
    return ApiResult(value=definitions)


async def _on_get_agents(call: ApiCall) -> ApiResult:
    return ApiResult(value=await call.cluster.agents(call.principal))


async def _on_get_agent(call: ApiCall) -> ApiResult:
    return ApiResult(value=await call.cluster.agent(call.principal, call.path_parameter("agent")))


async def _on_get_history(call: ApiCall) -> ApiResult:
    return ApiResult(value=await call.cluster.history(call.principal))


async def _on_get_log(call: ApiCall) -> ApiResult:
    return ApiResult(value=await call.cluster.incident_log(call.principal, call.path_parameter("incident")))


async def _on_stage_edits(call: ApiCall) -> ApiResult:
    try:
        edits = decoded(_EDITS, (await call.request.body()).removeprefix(codecs.BOM_UTF8))
    except msgspec.DecodeError as error:
        raise RequestRefused(422, "invalid", f"The body does not fit: {mask_secrets(str(error))}", rc=65) from None
    change = await call.cluster.stage_edits(call.principal, edits)
    return ApiResult(value=change, etag=change.effects.etag, status=201, location=f"{API_ROOT}/changes/{change.id}")


ENDPOINTS = (
    Endpoint(
        method="GET",
        path="/definitions",
        summary="The definitions of all resources, constraints, fencing levels, defaults and cluster properties",
        response_type=Definitions,
        handler=_on_get_definitions,
    ),
    Endpoint(
        method="GET",
        path="/resources/{resource}/definitions",
        summary="The definitions of one resource and its constraints",
        response_type=Definitions,
        handler=_on_get_definitions,
    ),
    Endpoint(
        method="GET",
        path="/history",
        summary="The latest changes of the configuration, the newest first",
        response_type=tuple[HistoryChange, ...],
        handler=_on_get_history,
    ),
    Endpoint(
        method="GET",
        path="/incidents/{incident}/log",
        summary="The log of the node that answers, around an incident",
        response_type=LogExcerpt,
        scope="operate",
        handler=_on_get_log,
    ),
    Endpoint(
        method="GET",
        path="/agents",
        summary="The agents that are installed on the node that answers",
        response_type=tuple[str, ...],
        scope="configure",
        handler=_on_get_agents,
    ),
    Endpoint(
        method="GET",
        path="/agents/{agent}",
        summary="The parameters and recommended operations of an agent",
        response_type=Agent,
        scope="configure",
        handler=_on_get_agent,
    ),
    Endpoint(
        method="POST",
        path="/edits",
        summary="Stage a change that creates, updates or deletes single objects",
        request_type=Edits,
        response_type=Change,
        scope="configure",
        handler=_on_stage_edits,
        status=201,
    ),
)
