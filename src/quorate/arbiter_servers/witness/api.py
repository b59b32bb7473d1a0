"""The witness's HTTP/JSON interface for nodes. It has one token per node, and the same checks and limits as the lock
service.

The witness decides a split: it gives its grant (a lock) to one partition, and "cuts" the power of the other nodes.

| Request | Purpose |
|---|---|
| `POST /v1/clusters/NAME/state` | a node reports its state |
| `POST /v1/clusters/NAME/grant` | acquire, renew, release or look at the grant for the node's partition |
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
from quorate.core.witness import Cut, NodeState, Side, Witness
from quorate.host import clock
from quorate.host.web.access import Rates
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
)  # that are recorded of one node about another: who asks again and again takes no room from the rest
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


class _Court:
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
        self.asked: dict[tuple[str, str], asyncio.Task[power.PowerResult]] = {}

    async def act(self, target: str, action: str) -> power.PowerResult:
        return await self._switches.act(self.cluster.name, self.nodes[target], action)

    async def problems(self) -> str:
        return "; ".join(
            filter(None, [await self._switches.problems(self.cluster.name, each) for each in self.nodes.values()])
        )

    async def ask(self, target: str, action: str) -> power.PowerResult:
        """Run a fence device action. Concurrent requests share one run, because each run starts programs."""
        found = self.asked.get((target, action))
        if found is None:
            found = self.asked[target, action] = asyncio.create_task(self.act(target, action))
            found.add_done_callback(lambda _: self.asked.pop((target, action)))
        return await asyncio.shield(found)


class WitnessInterface(Interface):
    """The witness's HTTP endpoints, built on the lock service's authentication and validation."""

    def __init__(
        self,
        configuration: WitnessConfig,
        service: LockService,
        counted: Metrics,
        record: AuditLog,
        say: Callable[[str, str], None],
        switches: power.Switches,
    ) -> None:
        super().__init__(configuration.as_lock_service(), service, counted)
        self._record = record
        self._say = say
        self._refusals = Rates()
        self._courts = {cluster.name: _Court(cluster, switches) for cluster in configuration.clusters}
        self._names = {
            client_name(cluster.name, node.name): node.name
            for cluster in configuration.clusters
            for node in cluster.nodes
        }

    def application(self) -> Starlette:
        guarded = [
            Route("/v1/clusters/{name}/state", self._guarded(self._state), methods=["POST"]),
            Route("/v1/clusters/{name}/grant", self._guarded(self._grant), methods=["POST"]),
            Route("/v1/clusters/{name}/power", self._guarded(self._power), methods=["POST"]),
            Route("/v1/clusters/{name}", self._guarded(self._show), methods=["GET"]),
        ]
        routes = listed_routes(WITNESS, Role.AUTHENTICATED, guarded) + listed_routes(
            WITNESS, Role.OTHER, self._open_pages()
        )
        return Starlette(routes=routes, exception_handlers=HANDLERS)

    async def close(self) -> None:
        """Kill the running agents. Their outcome is unknown."""
        tasks = [task for court in self._courts.values() for task in (*court.cuts.values(), *court.asked.values())]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _state(self, request: Request, client: TokenClient) -> Response:
        court, node = self._of(request, client)
        told = await self._decoded(request, WrittenState)
        state = NodeState(
            node=node,
            boot_id=told.boot_id,
            members=self._members(court, node, told.members),
            serves=told.serves,
            faulty_links=told.faulty_links,
            leaving=told.leaving,
        )
        court.witness.report(state, clock.now())
        return json_response({"outcome": "written"})

    async def _grant(self, request: Request, client: TokenClient) -> Response:
        court, node = self._of(request, client)
        ask = await self._decoded(request, WitnessRequest)
        operation = Operation(ask.operation)
        self._check_ttl(operation, ask.ttl_ms)
        wanted = locks.LockRequest(
            lock=court.cluster.name,
            operation=operation,
            owner=node,
            ttl_ms=ask.ttl_ms,
            token=ask.token,
            epoch=ask.epoch,
            lineage=ask.lineage,
        )
        side = Side(holder=node, members=self._members(court, node, ask.members))
        if operation is Operation.ACQUIRE:
            refusal = await self._contest(court, side, wanted)
            if refusal:
                return self._told(wanted, LockOutcome.HELD, locks.Lock(name=wanted.lock), 0, refusal)
        former = self._service.table.lock(wanted.lock)
        reply = await self._service.ask(wanted)
        if reply.outcome is LockOutcome.GRANTED:
            if former.token != reply.lock.token:
                self._note_if_possible(
                    "granted", court, side=" ".join(side.members), holder=node, token=reply.lock.token
                )
            for cut in court.witness.granted(side, reply.lock.expires_at, clock.now()):
                self._start(court, cut, court.nodes[cut.node].power[0].action if court.nodes[cut.node].power else "off")
        elif reply.outcome is LockOutcome.RELEASED:
            court.witness.released(node)
        return self._told(wanted, reply.outcome, reply.lock, reply.wait_ms, openapi.MESSAGES[reply.outcome])

    async def _contest(self, court: _Court, side: Side, wanted: locks.LockRequest) -> str:
        """Return why the partition may not take a free grant. Return "" if it may, or if the lock itself will decide."""
        lock = self._service.table.lock(wanted.lock)
        if lock.is_out(clock.now()) or locks.is_stale(lock, wanted) or self._service.settling_ms():
            return ""
        court.witness.enter(side, clock.now())
        while (outcome := court.witness.outcome(side.holder, clock.now())).wins is None:
            await asyncio.sleep(POLL_SECONDS)
        return "" if outcome.wins else in_words(outcome.why)

    def _told(
        self, wanted: locks.LockRequest, outcome: LockOutcome, lock: locks.Lock, wait_ms: int, message: str
    ) -> Response:
        self._metrics.requests.labels("witness", wanted.operation.value, outcome.value).inc()
        left_ms = max(0, (lock.expires_at - clock.now()) // MILLISECOND) if lock.lease_ms else 0
        told = openapi.Told(
            outcome=outcome.value,
            lock=wanted.lock,
            owner=lock.owner,
            token=lock.token,
            epoch=lock.epoch,
            lineage=lock.lineage,
            expires_in_ms=left_ms,
            wait_ms=wait_ms,
            message=message,
        )
        return json_response(told, 200 if wanted.operation is Operation.LOOK else STATUS[outcome])

    async def _show(self, request: Request, client: TokenClient) -> Response:
        court, _ = self._of(request, client)
        now = clock.now()
        lock = self._service.table.lock(court.cluster.name)
        fresh = court.witness.fresh(now)
        side = court.witness.side
        return json_response(
            {
                "cluster": court.cluster.name,
                "holder": lock.owner if lock.is_out(now) else "",
                "side": list(side.members) if side is not None and lock.is_out(now) else [],
                "settling_ms": self._service.settling_ms(),
                "nodes": [
                    {
                        "node": name,
                        "heard": name in fresh,
                        "sees": list(fresh[name].members) if name in fresh else [],
                        "serves": fresh[name].serves if name in fresh else 0,
                        "cut": court.witness.is_cut(name, now),
                    }
                    for name in court.nodes
                ],
            }
        )

    async def _power(self, request: Request, client: TokenClient) -> Response:
        court, node = self._of(request, client)
        ask = await self._decoded(request, PowerAsk)
        if ask.action in ("list", "monitor"):
            names = tuple(name for name, each in court.nodes.items() if each.power)
            broken = await court.problems()
            return json_response(
                PowerTold(is_done=not broken, message=broken or "the switches can be used", nodes=names)
            )
        if ask.target not in court.nodes:
            raise HttpRefusal(404, "no-such-node", f"there is no node {ask.target!r} in {court.cluster.name}")
        if ask.action == "status":
            done = await court.ask(ask.target, "status")
            return json_response(PowerTold(is_done=done.is_done, message=done.what, state=done.state))
        permission = court.witness.may_cut(node, ask.target, clock.now(), is_settled=self._service.settling_ms() == 0)
        if not permission.may:
            if self._refusals.allows(f"{client.name} {ask.target}", REFUSALS_PER_S, clock.now()):
                self._note_if_possible("refused", court, node=ask.target, by=node, why=in_words(permission.why))
            raise HttpRefusal(409, "refused", in_words(permission.why))
        if permission.done and ask.action != "on":
            return json_response(PowerTold(is_done=True, message=in_words(permission.why)))
        if ask.action == "on":
            done = await court.ask(ask.target, "on")
            return json_response(PowerTold(is_done=done.is_done, message=done.what))
        task = court.cuts.get(ask.target)
        if task is None:
            cut = Cut(node=ask.target, boot_id=court.witness.boot_of(ask.target), why=permission.why)
            court.witness.begin_cut(ask.target)
            task = self._start(court, cut, ask.action)
        done = await asyncio.shield(task)
        return json_response(PowerTold(is_done=done.is_done, message=done.what), 200 if done.is_done else 502)

    def _start(self, court: _Court, cut: Cut, action: str) -> asyncio.Task[power.PowerResult]:
        task = asyncio.get_running_loop().create_task(self._cut(court, cut, action))
        court.cuts[cut.node] = task
        return task

    async def _cut(self, court: _Court, cut: Cut, action: str) -> power.PowerResult:
        is_off = False
        try:
            self._note("cutting", court, node=cut.node, boot=cut.boot_id, action=action, why=in_words(cut.why))
            done = await court.act(cut.node, action)
            is_off = done.is_done
            self._note_if_possible(
                "cut" if is_off else "cut-failed", court, node=cut.node, action=action, result=done.what
            )
            return done
        except OSError as error:
            return power.PowerResult(
                is_done=False, what=f"the record cannot be written: {error.strerror}; nothing was cut"
            )
        finally:
            court.cuts.pop(cut.node, None)
            court.witness.cut_ended(cut.node, cut.boot_id, is_off, clock.now())

    def _of(self, request: Request, client: TokenClient) -> tuple[_Court, str]:
        """Return the cluster that a request names, and the client's node name. The token must belong to that cluster."""
        name = str(request.path_params["name"])
        court = self._courts.get(name)
        node = self._names[client.name]
        if court is None or client.name != client_name(name, node):
            raise HttpRefusal(403, "forbidden", "this token is of a node of another cluster")
        return court, node

    def _members(self, court: _Court, node: str, members: tuple[str, ...]) -> tuple[str, ...]:
        for name in members:
            if name not in court.nodes:
                raise HttpRefusal(
                    400,
                    "no-such-node",
                    f"there is no node {name!r} in {court.cluster.name} here: add it to witness.toml",
                )
        return tuple(sorted({node, *members}))

    def _note(self, what: str, court: _Court, **fields: str | int) -> None:
        """Write an event to the log and the audit log. Raises OSError if it could not be recorded."""
        self._say("notice", f"{court.cluster.name}: {what} " + " ".join(f"{k}={v}" for k, v in fields.items()))
        self._record.write(what, court.cluster.name, **fields)

    def _note_if_possible(self, what: str, court: _Court, **fields: str | int) -> None:
        """Record an event that has already happened. A failure is only logged."""
        try:
            self._note(what, court, **fields)
        except OSError as error:
            self._say("error", f"the record cannot be written: {error.strerror}")
