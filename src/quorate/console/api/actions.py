"""API endpoints for actions (standby, move, fence and so on), staged configuration changes and proofs (fault
simulations).

A *staged change* is an uploaded configuration that is not committed yet. The *effects* of an action or change are what
the cluster would do because of it. In a `RequestRefused`, `rc` is Pacemaker's exit code for the error.

The request body holds the fields of the action that are not in the path, and may be omitted if none is needed.
`?dry_run=true` returns the effects and an ETag, and `If-Match` makes the action conditional on that ETag. A request
that is sent twice with the same `Idempotency-Key` is executed once.
"""

from __future__ import annotations

import asyncio
import codecs
from collections.abc import Collection, Coroutine
from typing import Any, TypeVar

import msgspec

from quorate.console.live.actions import WAIT_SECONDS_MAX
from quorate.model.dates.time import parse_interval_ms
from quorate.model.encoding.decoding import decoded

from ..cluster import RequestRefused
from ..values import (
    Answer,
    Change,
    Cleanup,
    Clear,
    ConfirmOff,
    ConsoleAction,
    Done,
    Effects,
    Fence,
    Maintenance,
    Move,
    Proof,
    Restart,
    Run,
    Standby,
)
from .endpoint import ApiCall, ApiResult, Endpoint, Handler, parse_etags

IDEMPOTENCY_KEY_LENGTH_MAX = 200
DISCONNECT_POLL_SECONDS = 1.0  # How often to check whether the client is still connected.
T = TypeVar("T")
_JSON = msgspec.json.Decoder()
_TRUE_WORDS, _FALSE_WORDS = ("true", "1", "yes"), ("false", "0", "no", "")


def _action_handler(action_type: type[ConsoleAction], path_field: str = "") -> Handler:
    """Return the handler for one kind of action. `path_field` names the action's field that is taken from the URL path."""

    async def handler(call: ApiCall) -> ApiResult:
        action = _parse_action(call, action_type, await call.request.body(), path_field)
        if _query_flag(call, "dry_run"):
            effects = await _run_while_connected(call, call.cluster.effects(call.principal, action))
            return ApiResult(value=effects, etag=effects.etag)
        result = await call.cluster.run_action(
            call.principal,
            action,
            etag=required_etag(call),
            request=_idempotency_key(call),
            wait_s=requested_wait_s(call),
        )
        return ApiResult(value=result)

    return handler


def body_fields(action_type: type[ConsoleAction], path_field: str) -> tuple[str, ...]:
    """Return the names of the fields that the request body may contain."""
    # Maintenance takes a node or a resource, each with its own URL path.
    path_fields = ("node", "resource") if action_type is Maintenance else (path_field,)
    return tuple(name for name in action_type.__struct_fields__ if name not in path_fields)


def _parse_action(call: ApiCall, action_type: type[ConsoleAction], body: bytes, path_field: str) -> ConsoleAction:
    body = body.removeprefix(codecs.BOM_UTF8)  # RFC 8259, section 8.1: a reader may ignore it
    try:
        fields = decoded(_JSON, body) if body.strip() else {}
    except msgspec.DecodeError as error:
        raise RequestRefused(400, "no-json", f"The body is not JSON: {error}", rc=65) from None
    if not isinstance(fields, dict):
        raise RequestRefused(400, "no-object", "The body must be a JSON object, such as {}", rc=65)
    allowed_fields = body_fields(action_type, path_field)
    if unknown_fields := [name for name in fields if name not in allowed_fields]:
        remedy = f"It may have {', '.join(allowed_fields)}" if allowed_fields else "It needs no fields"
        raise RequestRefused(
            422,
            "unknown-field",
            f"The body has a field {str(unknown_fields[0])!r} that this action does not accept",
            remedy=remedy,
            rc=65,
        )
    defaults = {"confirm": ""} if "confirm" in allowed_fields else {}  # A dry run needs no typed confirmation.
    return _to_action(
        defaults | fields | ({path_field: call.path_parameter(path_field)} if path_field else {}), action_type
    )


def _to_action(fields: dict[str, Any], action_type: type[ConsoleAction]) -> ConsoleAction:
    try:
        action = msgspec.convert(fields | {"act": action_type.__struct_config__.tag}, action_type)
    except msgspec.ValidationError as error:
        raise RequestRefused(422, "invalid", f"The body does not fit: {error}", rc=65) from None
    if isinstance(action, Move) and action.minutes < 0:
        raise RequestRefused(422, "invalid", "minutes cannot be negative", rc=65)
    return action


def required_etag(call: ApiCall) -> str:
    """Return the ETag from `If-Match` that the action is conditional on, or "" if there is none."""
    tags = [tag for tag in parse_etags(call.request.headers.get("if-match", "")) if tag]
    if len(tags) > 1:
        raise RequestRefused(400, "one-etag", "If-Match must contain exactly one ETag, from the dry run", rc=64)
    return "" if not tags or tags[0] == "*" else tags[0].strip('"')


def _idempotency_key(call: ApiCall) -> str:
    key = call.request.headers.get("idempotency-key", "")
    if len(key) > IDEMPOTENCY_KEY_LENGTH_MAX:
        raise RequestRefused(
            400, "long-key", f"An Idempotency-Key has at most {IDEMPOTENCY_KEY_LENGTH_MAX} characters", rc=64
        )
    return key


def requested_wait_s(call: ApiCall) -> float:
    """Return the `wait` query parameter in seconds, or 0 if it is absent."""
    text = call.request.query_params.get("wait", "")
    wait_ms = parse_interval_ms(text, -1) if text else 0
    if wait_ms is None or not 0 <= wait_ms <= WAIT_SECONDS_MAX * 1000:
        raise RequestRefused(
            400, "bad-wait", f"wait={text} is not a duration up to {WAIT_SECONDS_MAX:g}s, such as 30s", rc=64
        )
    return wait_ms / 1000


def _query_flag(call: ApiCall, name: str) -> bool:
    text = call.request.query_params.get(name, "").lower()
    if text not in (*_TRUE_WORDS, *_FALSE_WORDS):
        raise RequestRefused(400, "bad-option", f"{name}={text} is neither true nor false", rc=64)
    return text in _TRUE_WORDS


async def _run_while_connected(call: ApiCall, work: Coroutine[Any, Any, T]) -> T:
    """Await `work`, which must have no side effects, and cancel it if the client disconnects."""
    task = asyncio.ensure_future(work)
    try:
        while not (await asyncio.wait([task], timeout=DISCONNECT_POLL_SECONDS))[0]:
            if await call.request.is_disconnected():
                raise RequestRefused(503, "gone", "The client has disconnected")
        return task.result()
    finally:
        task.cancel()


async def _on_stage(call: ApiCall) -> ApiResult:
    body = await call.request.body()
    if not body.strip():
        raise RequestRefused(
            400, "no-body", "The body must be the new configuration: XML, as GET configuration gives it", rc=65
        )
    change = await _run_while_connected(call, call.cluster.stage_change(call.principal, body))
    return ApiResult(
        value=change, etag=change.effects.etag, status=201, location=f"{call.request.url.path.rstrip('/')}/{change.id}"
    )


async def _on_get_change(call: ApiCall) -> ApiResult:
    change = await _run_while_connected(call, call.cluster.staged_change(call.principal, call.path_parameter("change")))
    return ApiResult(value=change, etag=change.effects.etag)


async def _on_get_effects(call: ApiCall) -> ApiResult:
    effects = (await call.cluster.staged_change(call.principal, call.path_parameter("change"))).effects
    return ApiResult(value=effects, etag=effects.etag)


async def _on_commit(call: ApiCall) -> ApiResult:
    return ApiResult(
        value=await call.cluster.commit_change(
            call.principal, call.path_parameter("change"), etag=required_etag(call), wait_s=requested_wait_s(call)
        )
    )


async def _on_drop(call: ApiCall) -> ApiResult:
    await call.cluster.drop_change(call.principal, call.path_parameter("change"))
    return ApiResult(value=None)


async def _on_get_proofs(call: ApiCall) -> ApiResult:
    return ApiResult(value=await call.cluster.proofs(call.principal))


async def _on_prove(call: ApiCall) -> ApiResult:
    proof = await call.cluster.prove(call.principal, call.request.path_params.get("change", ""))
    return ApiResult(value=proof, status=202)


def _action_endpoint(path: str, summary: str, action_type: type[ConsoleAction], path_field: str = "") -> Endpoint:
    return Endpoint(
        method="POST",
        path=path,
        summary=summary,
        response_type=Done,
        request_type=action_type,
        path_field=path_field,
        scope="operate",
        is_action=True,
        handler=_action_handler(action_type, path_field),
    )


ENDPOINTS: Collection[Endpoint] = (
    _action_endpoint(
        "/nodes/{node}/standby",
        "Put a node into standby, so that its services move away, or end standby",
        Standby,
        "node",
    ),
    _action_endpoint("/nodes/{node}/maintenance", "Begin or end the maintenance of a node", Maintenance, "node"),
    _action_endpoint("/nodes/{node}/fence", "Switch a node off, or restart it", Fence, "node"),
    _action_endpoint("/nodes/{node}/confirm", "Confirm that a node is off", ConfirmOff, "node"),
    _action_endpoint(
        "/resources/{resource}/move", "Move a resource to a node, or away from its present node", Move, "resource"
    ),
    _action_endpoint(
        "/resources/{resource}/clear", "Delete the constraints that earlier moves have left", Clear, "resource"
    ),
    _action_endpoint("/resources/{resource}/cleanup", "Clean up the failures of a resource", Cleanup, "resource"),
    _action_endpoint(
        "/resources/{resource}/maintenance", "Begin or end the maintenance of a resource", Maintenance, "resource"
    ),
    _action_endpoint("/resources/{resource}/run", "Start a resource, or stop it", Run, "resource"),
    _action_endpoint("/resources/{resource}/restart", "Stop a resource, and start it again", Restart, "resource"),
    _action_endpoint("/cleanup", "Clean up the failures of all resources", Cleanup),
    _action_endpoint("/maintenance", "Begin or end the maintenance of the whole cluster", Maintenance),
    # A question is a decision that the cluster leaves to an operator, such as whether a lost node is off.
    _action_endpoint("/questions/{question}/answer", "Answer a question", Answer, "question"),
    Endpoint(
        method="POST",
        path="/changes",
        summary="Stage a new configuration, given as XML",
        response_type=Change,
        request_type=bytes,
        scope="configure",
        handler=_on_stage,
        status=201,
    ),
    Endpoint(
        method="GET",
        path="/changes/{change}",
        summary="A staged change",
        response_type=Change,
        scope="configure",
        handler=_on_get_change,
    ),
    Endpoint(
        method="GET",
        path="/changes/{change}/effects",
        summary="What a staged change would do now",
        response_type=Effects,
        scope="configure",
        handler=_on_get_effects,
    ),
    Endpoint(
        method="POST",
        path="/changes/{change}/commit",
        summary="Commit a staged change",
        response_type=Done,
        scope="configure",
        handler=_on_commit,
    ),
    Endpoint(
        method="POST",
        path="/changes/{change}/proof",
        summary="Simulate every single fault with a staged change, and compare",
        response_type=Proof,
        scope="configure",
        handler=_on_prove,
        status=202,
    ),
    Endpoint(
        method="DELETE",
        path="/changes/{change}",
        summary="Delete a staged change",
        scope="configure",
        handler=_on_drop,
        status=204,
    ),
    Endpoint(
        method="GET",
        path="/proofs",
        summary="The results of the simulated faults",
        response_type=tuple[Proof, ...],
        handler=_on_get_proofs,
    ),
    Endpoint(
        method="POST",
        path="/proofs",
        summary="Simulate every single fault with the present configuration",
        response_type=Proof,
        scope="operate",
        handler=_on_prove,
        status=202,
    ),
)
