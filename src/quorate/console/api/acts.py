"""API endpoints for actions (standby, move, fence and so on), staged configuration changes and proofs (fault
simulations).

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

from quorate.model.decoding import decoded
from quorate.model.time import parse_interval_ms

from ..cluster import Refused
from ..live.acts import WAIT_SECONDS_MAX
from ..values import (
    Act,
    Answer,
    Change,
    Cleanup,
    Clear,
    ConfirmOff,
    Done,
    Effects,
    Fence,
    Maintenance,
    Move,
    Proof,
    Run,
    Standby,
)
from .row import ApiCall, Endpoint, Given, Handler, tags_of

KEY_CHARACTERS_MAX = 200
LOOK_SECONDS = 1.0  # How often to check whether the client is still connected.
T = TypeVar("T")
_JSON = msgspec.json.Decoder()
_TRUE, _FALSE = ("true", "1", "yes"), ("false", "0", "no", "")


def _act(kind: type[Act], of: str = "") -> Handler:
    """Return the handler for one kind of action. `path_field` names the action's field that is taken from the URL path."""

    async def handler(call: ApiCall) -> Given:
        act = _read(call, kind, await call.request.body(), of)
        if _flag(call, "dry_run"):
            effects = await _while_there(call, call.cluster.effects(call.visitor, act))
            return Given(value=effects, etag=effects.etag)
        done = await call.cluster.do(call.visitor, act, etag=condition(call), request=_key(call), wait_s=wait_s(call))
        return Given(value=done)

    return handler


def fields_of(kind: type[Act], of: str) -> tuple[str, ...]:
    """Return the names of the fields that the request body may contain."""
    # Maintenance takes a node or a resource, each with its own URL path.
    elsewhere = ("node", "resource") if kind is Maintenance else (of,)
    return tuple(name for name in kind.__struct_fields__ if name not in elsewhere)


def _read(call: ApiCall, kind: type[Act], body: bytes, of: str) -> Act:
    body = body.removeprefix(codecs.BOM_UTF8)  # RFC 8259, section 8.1: a reader may ignore it
    try:
        given = decoded(_JSON, body) if body.strip() else {}
    except msgspec.DecodeError as error:
        raise Refused(400, "no-json", f"The body is no JSON: {error}", rc=65) from None
    if not isinstance(given, dict):
        raise Refused(400, "no-object", "The body must be a JSON object, such as {}", rc=65)
    known = fields_of(kind, of)
    if unknown := [name for name in given if name not in known]:
        remedy = f"It may have {', '.join(known)}" if known else "It needs no fields"
        raise Refused(
            422,
            "unknown-field",
            f"The body has a field {str(unknown[0])!r} that this does not know",
            remedy=remedy,
            rc=65,
        )
    blank = {"confirm": ""} if "confirm" in known else {}  # A dry run needs no typed confirmation.
    return _converted(blank | given | ({of: call.name(of)} if of else {}), kind)


def _converted(given: dict[str, Any], kind: type[Act]) -> Act:
    try:
        act = msgspec.convert(given | {"act": kind.__struct_config__.tag}, kind)
    except msgspec.ValidationError as error:
        raise Refused(422, "invalid", f"The body does not fit: {error}", rc=65) from None
    if isinstance(act, Move) and act.minutes < 0:
        raise Refused(422, "invalid", "minutes cannot be negative", rc=65)
    return act


def condition(call: ApiCall) -> str:
    """Return the ETag from `If-Match` that the action is conditional on, or "" if there is none."""
    tags = [tag for tag in tags_of(call.request.headers.get("if-match", "")) if tag]
    if len(tags) > 1:
        raise Refused(400, "one-etag", "Give one ETag in If-Match: that of the effects", rc=64)
    return "" if not tags or tags[0] == "*" else tags[0].strip('"')


def _key(call: ApiCall) -> str:
    key = call.request.headers.get("idempotency-key", "")
    if len(key) > KEY_CHARACTERS_MAX:
        raise Refused(400, "long-key", f"An Idempotency-Key has at most {KEY_CHARACTERS_MAX} characters", rc=64)
    return key


def wait_s(call: ApiCall) -> float:
    """Return the `wait` query parameter in seconds, or 0 if it is absent."""
    text = call.request.query_params.get("wait", "")
    found = parse_interval_ms(text, -1) if text else 0
    if found is None or not 0 <= found <= WAIT_SECONDS_MAX * 1000:
        raise Refused(400, "bad-wait", f"wait={text} is no time up to {WAIT_SECONDS_MAX:g}s, such as 30s", rc=64)
    return found / 1000


def _flag(call: ApiCall, name: str) -> bool:
    text = call.request.query_params.get(name, "").lower()
    if text not in (*_TRUE, *_FALSE):
        raise Refused(400, "bad-option", f"{name}={text} is neither true nor false", rc=64)
    return text in _TRUE


async def _while_there(call: ApiCall, work: Coroutine[Any, Any, T]) -> T:
    """Await `work`, which must have no side effects, and cancel it if the client disconnects."""
    task = asyncio.ensure_future(work)
    try:
        while not (await asyncio.wait([task], timeout=LOOK_SECONDS))[0]:
            if await call.request.is_disconnected():
                raise Refused(503, "gone", "Nobody waits for this any more")
        return task.result()
    finally:
        task.cancel()


async def _stage(call: ApiCall) -> Given:
    body = await call.request.body()
    if not body.strip():
        raise Refused(
            400, "no-body", "The body must be the new configuration: XML, as GET configuration gives it", rc=65
        )
    change = await _while_there(call, call.cluster.stage(call.visitor, body))
    return Given(
        value=change, etag=change.effects.etag, status=201, location=f"{call.request.url.path.rstrip('/')}/{change.id}"
    )


async def _change(call: ApiCall) -> Given:
    change = await _while_there(call, call.cluster.change(call.visitor, call.name("change")))
    return Given(value=change, etag=change.effects.etag)


async def _effects(call: ApiCall) -> Given:
    effects = (await call.cluster.change(call.visitor, call.name("change"))).effects
    return Given(value=effects, etag=effects.etag)


async def _commit(call: ApiCall) -> Given:
    return Given(
        value=await call.cluster.commit(call.visitor, call.name("change"), etag=condition(call), wait_s=wait_s(call))
    )


async def _drop(call: ApiCall) -> Given:
    await call.cluster.drop(call.visitor, call.name("change"))
    return Given(value=None)


async def _proofs(call: ApiCall) -> Given:
    return Given(value=await call.cluster.proofs(call.visitor))


async def _prove(call: ApiCall) -> Given:
    proof = await call.cluster.prove(call.visitor, call.request.path_params.get("change", ""))
    return Given(value=proof, status=202)


def _post(path: str, summary: str, kind: type[Act], of: str = "") -> Endpoint:
    return Endpoint(
        method="POST",
        path=path,
        summary=summary,
        gives=Done,
        takes=kind,
        of=of,
        scope="operate",
        is_act=True,
        handler=_act(kind, of),
    )


ROWS: Collection[Endpoint] = (
    _post(
        "/nodes/{node}/standby", "Put a node into standby, so that its services move away, or end this", Standby, "node"
    ),
    _post("/nodes/{node}/maintenance", "Begin or end the maintenance of a node", Maintenance, "node"),
    _post("/nodes/{node}/fence", "Switch a node off, or restart it", Fence, "node"),
    _post("/nodes/{node}/confirm", "Confirm that a node is off", ConfirmOff, "node"),
    _post("/resources/{resource}/move", "Move a resource to a node, or away from its present node", Move, "resource"),
    _post("/resources/{resource}/clear", "Delete the constraints that earlier moves have left", Clear, "resource"),
    _post("/resources/{resource}/cleanup", "Clean up the failures of a resource", Cleanup, "resource"),
    _post("/resources/{resource}/maintenance", "Begin or end the maintenance of a resource", Maintenance, "resource"),
    _post("/resources/{resource}/run", "Start a resource, or stop it", Run, "resource"),
    _post("/cleanup", "Clean up the failures of all resources", Cleanup),
    _post("/maintenance", "Begin or end the maintenance of the whole cluster", Maintenance),
    _post("/questions/{question}/answer", "Answer a question", Answer, "question"),
    Endpoint(
        method="POST",
        path="/changes",
        summary="Stage a new configuration, given as XML",
        gives=Change,
        takes=bytes,
        scope="configure",
        handler=_stage,
        status=201,
    ),
    Endpoint(
        method="GET",
        path="/changes/{change}",
        summary="A staged change",
        gives=Change,
        scope="configure",
        handler=_change,
    ),
    Endpoint(
        method="GET",
        path="/changes/{change}/effects",
        summary="What a staged change would do now",
        gives=Effects,
        scope="configure",
        handler=_effects,
    ),
    Endpoint(
        method="POST",
        path="/changes/{change}/commit",
        summary="Carry out a staged change",
        gives=Done,
        scope="configure",
        handler=_commit,
    ),
    Endpoint(
        method="POST",
        path="/changes/{change}/proof",
        summary="Simulate every single fault with a staged change, and compare",
        gives=Proof,
        scope="configure",
        handler=_prove,
        status=202,
    ),
    Endpoint(
        method="DELETE",
        path="/changes/{change}",
        summary="Delete a staged change",
        scope="configure",
        handler=_drop,
        status=204,
    ),
    Endpoint(
        method="GET",
        path="/proofs",
        summary="The results of the simulated faults",
        gives=tuple[Proof, ...],
        handler=_proofs,
    ),
    Endpoint(
        method="POST",
        path="/proofs",
        summary="Simulate every single fault with the present configuration",
        gives=Proof,
        scope="operate",
        handler=_prove,
        status=202,
    ),
)
