"""The HTTP/JSON interface through which nodes talk to the witness, a third party that decides which partition of a
split cluster continues.

The witness gives its *grant* (a lock with a lease) to one partition, and *cuts* the power of the other nodes. Each node
has its own token, and requests have the same checks and limits as those of the lock service.

| Request | Purpose |
|---|---|
| `POST /v1/clusters/NAME/state` | a node reports its state |
| `POST /v1/clusters/NAME/grant` | acquire, renew, release or query the grant for the node's partition |
| `POST /v1/clusters/NAME/power` | a node has another node powered off or on, or queries its power state |
| `GET /v1/clusters/NAME` | what the witness knows |
| `/metrics`, `/healthz` | |
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Annotated, Literal

import msgspec
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from quorate.arbiter_servers.lock_service import openapi
from quorate.arbiter_servers.lock_service.api import HANDLERS, HttpRefusal, Interface, json_response
from quorate.arbiter_servers.lock_service.config import TokenClient
from quorate.arbiter_servers.lock_service.openapi import SMALL, STATUS
from quorate.arbiter_servers.lock_service.service import LockService, Metrics
from quorate.core import locks
from quorate.core.locks import LockOutcome
from quorate.core.witness import NodeState, PowerOff, Side, Witness
from quorate.host import clock
from quorate.host.web.access import RateLimiter
from quorate.host.web.listed import listed_routes
from quorate.model.access.rules import Role
from quorate.model.access.table import WITNESS
from quorate.model.arbiters import Operation
from quorate.model.ids import MILLISECOND
from quorate.model.words import in_words

from . import power
from .config import ServedCluster, WitnessConfig, client_name
from .record import AuditLog

POLL_SECONDS = 0.02
REFUSALS_PER_S = (
    # The rate at which refusals are recorded per requester and target, so that a node that keeps asking cannot flood
    # the audit log.
    1 / 60
)
NAMES_MAX = 64

Name = Annotated[str, msgspec.Meta(max_length=64)]


class WrittenState(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The state that a node reports about itself (`core/witness/choice.NodeState`)."""

    boot_id: Name
    members: Annotated[tuple[Name, ...], msgspec.Meta(max_length=NAMES_MAX)]
    serves: Annotated[int, SMALL] = 0
    faulty_links: Annotated[int, SMALL] = 0
    leaving: bool = False


class WitnessRequest(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A node's request for the grant. `members` is the partition for which the node asks."""

    operation: Literal["acquire", "renew", "release", "look"]
    members: Annotated[tuple[Name, ...], msgspec.Meta(max_length=NAMES_MAX)] = ()
    ttl_ms: Annotated[int, SMALL] = 0
    token: Annotated[int, SMALL] = 0
    epoch: Annotated[int, SMALL] = 0
    lineage: Annotated[int, SMALL] = 0


class PowerAsk(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A node's request for an action of a fence device."""

    action: Literal["off", "on", "reboot", "status", "monitor", "list"]
    target: Name = ""


class PowerTold(msgspec.Struct, frozen=True, kw_only=True):
    """The witness's response to a power request."""

    is_done: bool
    message: str
    state: str = ""  # for `status`: "on", "off" or "unknown"
    nodes: tuple[str, ...] = ()  # for `list`: the nodes that have a fence device


class _ClusterState:
    """The state of one served cluster: its configuration, its `Witness` state machine, and its running fence actions."""

    def __init__(self, cluster: ServedCluster, switches: power.Switches) -> None:
        self.cluster = cluster
        self._switches = switches
        self.nodes = {node.name: node for node in cluster.nodes}
        self.witness = Witness(
            tuple(self.nodes),
            settle_ns=cluster.settle_ms * MILLISECOND,
            silent_ns=cluster.silent_ms * MILLISECOND,
            cuts=cluster.cut,
        )
        self.cuts: dict[str, asyncio.Task[power.PowerResult]] = {}  # power cuts in flight, by target
        # other actions in flight, by (target, action)
        self.pending: dict[tuple[str, str], asyncio.Task[power.PowerResult]] = {}

    async def act(self, target: str, action: str) -> power.PowerResult:
        return await self._switches.act(self.cluster.name, self.nodes[target], action)

    async def problems(self) -> str:
        return "; ".join(
            filter(None, [await self._switches.problems(self.cluster.name, node) for node in self.nodes.values()])
        )

    async def act_shared(self, target: str, action: str) -> power.PowerResult:
        """Run a fence device action. Concurrent requests share one run, because each run starts programs."""
        task = self.pending.get((target, action))
        if task is None:
            task = self.pending[target, action] = asyncio.create_task(self.act(target, action))
            task.add_done_callback(lambda _: self.pending.pop((target, action)))
        return await asyncio.shield(task)


class WitnessInterface(Interface):
    """The witness's HTTP endpoints, built on the lock service's authentication and validation."""

    def __init__(
        self,
        configuration: WitnessConfig,
        service: LockService,
        metrics: Metrics,
        record: AuditLog,
        log: Callable[[str, str], None],
        switches: power.Switches,
    ) -> None:
        super().__init__(configuration.as_lock_service(), service, metrics)
        self._record = record
        self._log = log
        self._refusals = RateLimiter()
        self._clusters = {cluster.name: _ClusterState(cluster, switches) for cluster in configuration.clusters}
        self._names = {
            client_name(cluster.name, node.name): node.name
            for cluster in configuration.clusters
            for node in cluster.nodes
        }

    def application(self) -> Starlette:
        guarded = [
            Route("/v1/clusters/{name}/state", self._require_token(self._state), methods=["POST"]),
            Route("/v1/clusters/{name}/grant", self._require_token(self._grant), methods=["POST"]),
            Route("/v1/clusters/{name}/power", self._require_token(self._power), methods=["POST"]),
            Route("/v1/clusters/{name}", self._require_token(self._show), methods=["GET"]),
        ]
        routes = listed_routes(WITNESS, Role.AUTHENTICATED, guarded) + listed_routes(
            WITNESS, Role.OTHER, self._public_routes()
        )
        return Starlette(routes=routes, exception_handlers=HANDLERS)

    async def close(self) -> None:
        """Kill the running agents. Their outcome is unknown."""
        tasks = [
            task for served in self._clusters.values() for task in (*served.cuts.values(), *served.pending.values())
        ]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _state(self, request: Request, client: TokenClient) -> Response:
        served, node = self._resolve_client(request, client)
        body = await self._decode_body(request, WrittenState)
        state = NodeState(
            node=node,
            boot_id=body.boot_id,
            members=self._members(served, node, body.members),
            serves=body.serves,
            faulty_links=body.faulty_links,
            leaving=body.leaving,
        )
        served.witness.report(state, clock.now())
        return json_response({"outcome": "written"})

    async def _grant(self, request: Request, client: TokenClient) -> Response:
        served, node = self._resolve_client(request, client)
        ask = await self._decode_body(request, WitnessRequest)
        operation = Operation(ask.operation)
        self._check_ttl(operation, ask.ttl_ms)
        lock_request = locks.LockRequest(
            lock=served.cluster.name,
            operation=operation,
            owner=node,
            ttl_ms=ask.ttl_ms,
            token=ask.token,
            epoch=ask.epoch,
            lineage=ask.lineage,
        )
        partition = Side(holder=node, members=self._members(served, node, ask.members))
        if operation is Operation.ACQUIRE:
            refusal = await self._contest(served, partition, lock_request)
            if refusal:
                return self._lock_response(
                    lock_request, LockOutcome.HELD, locks.Lock(name=lock_request.lock), 0, refusal
                )
        former = self._service.table.lock(lock_request.lock)
        reply = await self._service.ask(lock_request)
        if reply.outcome is LockOutcome.GRANTED:
            if former.token != reply.lock.token:
                self._try_record_event(
                    "granted", served, side=" ".join(partition.members), holder=node, token=reply.lock.token
                )
            for cut in served.witness.on_granted(partition, reply.lock.expires_at, clock.now()):
                self._start_cut(
                    served, cut, served.nodes[cut.node].power[0].action if served.nodes[cut.node].power else "off"
                )
        elif reply.outcome is LockOutcome.RELEASED:
            served.witness.on_released(node)
        return self._lock_response(
            lock_request, reply.outcome, reply.lock, reply.wait_ms, openapi.MESSAGES[reply.outcome]
        )

    async def _contest(self, served: _ClusterState, partition: Side, lock_request: locks.LockRequest) -> str:
        """Return why the partition may not take a free grant. Return "" if it may, or if the lock itself will decide."""
        lock = self._service.table.lock(lock_request.lock)
        if lock.is_leased(clock.now()) or locks.is_stale(lock, lock_request) or self._service.settling_ms():
            return ""
        served.witness.enter_contest(partition, clock.now())
        while (outcome := served.witness.outcome(partition.holder, clock.now())).wins is None:
            await asyncio.sleep(POLL_SECONDS)
        return "" if outcome.wins else in_words(outcome.why)

    def _lock_response(
        self, lock_request: locks.LockRequest, outcome: LockOutcome, lock: locks.Lock, wait_ms: int, message: str
    ) -> Response:
        self._metrics.requests.labels("witness", lock_request.operation.value, outcome.value).inc()
        left_ms = max(0, (lock.expires_at - clock.now()) // MILLISECOND) if lock.lease_ms else 0
        body = openapi.Told(
            outcome=outcome.value,
            lock=lock_request.lock,
            owner=lock.owner,
            token=lock.token,
            epoch=lock.epoch,
            lineage=lock.lineage,
            expires_in_ms=left_ms,
            wait_ms=wait_ms,
            message=message,
        )
        return json_response(body, 200 if lock_request.operation is Operation.LOOK else STATUS[outcome])

    async def _show(self, request: Request, client: TokenClient) -> Response:
        served, _ = self._resolve_client(request, client)
        now = clock.now()
        lock = self._service.table.lock(served.cluster.name)
        fresh = served.witness.fresh_states(now)
        partition = served.witness.side
        return json_response(
            {
                "cluster": served.cluster.name,
                "holder": lock.owner if lock.is_leased(now) else "",
                "side": list(partition.members) if partition is not None and lock.is_leased(now) else [],
                "settling_ms": self._service.settling_ms(),
                "nodes": [
                    {
                        "node": name,
                        "heard": name in fresh,
                        "sees": list(fresh[name].members) if name in fresh else [],
                        "serves": fresh[name].serves if name in fresh else 0,
                        "cut": served.witness.is_cut(name, now),
                    }
                    for name in served.nodes
                ],
            }
        )

    async def _power(self, request: Request, client: TokenClient) -> Response:
        served, node = self._resolve_client(request, client)
        ask = await self._decode_body(request, PowerAsk)
        if ask.action in ("list", "monitor"):
            names = tuple(name for name, entry in served.nodes.items() if entry.power)
            broken = await served.problems()
            return json_response(
                PowerTold(is_done=not broken, message=broken or "the switches can be used", nodes=names)
            )
        if ask.target not in served.nodes:
            raise HttpRefusal(404, "no-such-node", f"there is no node {ask.target!r} in {served.cluster.name}")
        if ask.action == "status":
            result = await served.act_shared(ask.target, "status")
            return json_response(PowerTold(is_done=result.is_done, message=result.what, state=result.state))
        permission = served.witness.may_cut(node, ask.target, clock.now(), is_settled=self._service.settling_ms() == 0)
        if not permission.may:
            if self._refusals.allows(f"{client.name} {ask.target}", REFUSALS_PER_S, clock.now()):
                self._try_record_event("refused", served, node=ask.target, by=node, why=in_words(permission.why))
            raise HttpRefusal(409, "refused", in_words(permission.why))
        if permission.done and ask.action != "on":
            return json_response(PowerTold(is_done=True, message=in_words(permission.why)))
        if ask.action == "on":
            result = await served.act_shared(ask.target, "on")
            return json_response(PowerTold(is_done=result.is_done, message=result.what))
        task = served.cuts.get(ask.target)
        if task is None:
            cut = PowerOff(node=ask.target, boot_id=served.witness.boot_of(ask.target), why=permission.why)
            served.witness.begin_cut(ask.target)
            task = self._start_cut(served, cut, ask.action)
        result = await asyncio.shield(task)
        return json_response(PowerTold(is_done=result.is_done, message=result.what), 200 if result.is_done else 502)

    def _start_cut(self, served: _ClusterState, cut: PowerOff, action: str) -> asyncio.Task[power.PowerResult]:
        task = asyncio.get_running_loop().create_task(self._cut(served, cut, action))
        served.cuts[cut.node] = task
        return task

    async def _cut(self, served: _ClusterState, cut: PowerOff, action: str) -> power.PowerResult:
        is_off = False
        try:
            self._record_event("cutting", served, node=cut.node, boot=cut.boot_id, action=action, why=in_words(cut.why))
            result = await served.act(cut.node, action)
            is_off = result.is_done
            self._try_record_event(
                "cut" if is_off else "cut-failed", served, node=cut.node, action=action, result=result.what
            )
            return result
        except OSError as error:
            return power.PowerResult(
                is_done=False, what=f"the record cannot be written: {error.strerror}; nothing was cut"
            )
        finally:
            served.cuts.pop(cut.node, None)
            served.witness.on_cut_finished(cut.node, cut.boot_id, is_off, clock.now())

    def _resolve_client(self, request: Request, client: TokenClient) -> tuple[_ClusterState, str]:
        """Return the cluster that a request names, and the client's node name. The token must belong to that cluster."""
        name = str(request.path_params["name"])
        served = self._clusters.get(name)
        node = self._names[client.name]
        if served is None or client.name != client_name(name, node):
            raise HttpRefusal(403, "forbidden", "this token belongs to a node of another cluster")
        return served, node

    def _members(self, served: _ClusterState, node: str, members: tuple[str, ...]) -> tuple[str, ...]:
        """Return the sorted members of a partition, including `node`. Raises HttpRefusal for an unknown name."""
        for name in members:
            if name not in served.nodes:
                raise HttpRefusal(
                    400,
                    "no-such-node",
                    f"there is no node {name!r} in {served.cluster.name} here: add it to witness.toml",
                )
        return tuple(sorted({node, *members}))

    def _record_event(self, event: str, served: _ClusterState, **fields: str | int) -> None:
        """Write an event to the log and the audit log. Raises OSError if it could not be recorded."""
        self._log("notice", f"{served.cluster.name}: {event} " + " ".join(f"{k}={v}" for k, v in fields.items()))
        self._record.write(event, served.cluster.name, **fields)

    def _try_record_event(self, event: str, served: _ClusterState, **fields: str | int) -> None:
        """Record an event that has already happened. A failure is only logged."""
        try:
            self._record_event(event, served, **fields)
        except OSError as error:
            self._log("error", f"the record cannot be written: {error.strerror}")
