"""Executes the web console's actions and staged changes (uploaded configurations) on the live cluster.

An action is first planned against the current state, which gives its *effects*: what the cluster would do because of
it. If they have the same ETag as the effects that the user previewed, the action is submitted to the manager, the
node's main daemon. An idempotency key can be used for only one action.

A `Principal` is the authenticated sender of a request. If its `incident` is set, it came through the signed link in an
alert, and may only answer the question of that incident. A *view* is the cluster status, both complete and as one user
may see it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

import msgspec

from quorate.console.reading.snapshot import parse_cib
from quorate.host import clock
from quorate.model.messages import protocol
from quorate.model.node_names import is_same_name
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.model.words import error_message
from quorate.tools.client import request_id
from quorate.tools.failure import CommandFailed

from ..actions.changes import (
    StagedChange,
    StagedChanges,
    StagedStore,
    change_value,
    cib_with_change,
    epoch_of,
    new_change_value,
    stage_configuration,
)
from ..actions.changes import staged_effects as effects_of
from ..actions.plan import ActionPlan, PlanContext, plan_action
from ..actions.trial import command_of
from ..cluster import ANSWERS_BY_LINK, Principal, Refused
from ..proving.task import Task
from ..reading.incidents import incident_of
from ..reading.status import digest
from ..reading.texts import effect_text
from ..values import Answer, Change, ConsoleAction, Done, Effects, Proof
from .connection import (
    CLIENT,
    CONSOLE_USER,
    ManagerConnection,
    ManagerUnavailable,
    refusal_for_answer,
    refusal_for_code,
)
from .visible_status import (
    StatusViewer,
    VisibleStatus,
    incident_only_error,
    local_now,
    monotonic_seconds,
    queue_key_of,
    require_scope,
)
from .workers import ProofRunner, Workers, WorkQueue

# Each planned request is executed by the manager at most once. Its id is derived from the user and the idempotency key.
# If the reply is lost, the manager is asked for the outcome, and the request is sent again only if the manager does not
# know it.


CHANGE_TIMEOUT_SECONDS = 40.0  # The manager itself answers sooner than this.
FENCING_TIMEOUT_SECONDS = 150.0
RECONNECT_SECONDS = 10.0  # How long to wait for a manager that has exited to come back.
COMMAND_LENGTH_MAX = 1_000


class Submitter:
    """Submits requests to the manager, and finds out their outcome if a reply is lost."""

    def __init__(self, connection: ManagerConnection) -> None:
        self._connection = connection

    async def apply_patch(self, id: str, patch: bytes, command_line: str, view: VisibleStatus) -> None:
        """Apply a patch to the configuration atomically. Raises Refused."""
        await self.send(
            id,
            protocol.CibChange(
                serial=0, request=id, kind="patch", xml=patch, command=command_line[:COMMAND_LENGTH_MAX]
            ),
            view,
        )

    async def send(self, id: str, request: protocol.Request, view: VisibleStatus) -> None:
        request = msgspec.structs.replace(request, request=id, user=view.user, groups=view.groups, client=CLIENT)
        timeout_s = FENCING_TIMEOUT_SECONDS if isinstance(request, protocol.FenceAsked) else CHANGE_TIMEOUT_SECONDS
        deadline = asyncio.get_running_loop().time() + RECONNECT_SECONDS
        while True:
            try:
                answer = await self._connection.ask(request, timeout_s, view.proof)
                break
            except ManagerUnavailable as error:
                if await self.was_executed(id, view.proof, deadline):
                    return
                if asyncio.get_running_loop().time() > deadline:
                    raise _outcome_unknown_error(error) from None
        if not isinstance(answer, protocol.Reply) or answer.rc:
            raise refusal_for_answer(answer)

    async def was_executed(self, id: str, proof: str, deadline: float = 0.0) -> bool:
        """Ask the manager whether it has executed the request with this id.

        Raises Refused if the request was refused, or if the manager does not answer by `deadline`.
        """
        while True:
            try:
                answer = await self._connection.ask(
                    # `Fate` asks for the outcome of an earlier request
                    protocol.Fate(serial=0, request=id, user=CONSOLE_USER, client=CLIENT),
                    CHANGE_TIMEOUT_SECONDS,
                    proof,
                )
            except ManagerUnavailable as error:
                if asyncio.get_running_loop().time() > deadline:
                    raise _outcome_unknown_error(error) from None
                await asyncio.sleep(0.2)
                continue
            outcome: dict[str, Any] = (
                answer.data if isinstance(answer, protocol.Reply) and isinstance(answer.data, dict) else {}
            )
            if outcome.get("known") and outcome.get("rc"):
                raise refusal_for_code(int(outcome["rc"]), str(outcome.get("message", "")))
            return bool(outcome.get("known"))

    async def wait_idle(self, wait_s: float, proof: str) -> bool:
        """Wait up to `wait_s` seconds for the cluster to become idle, and return whether it did."""
        try:
            wait = protocol.WaitIdle(serial=0, timeout_ms=int(wait_s * 1000), user=CONSOLE_USER, client=CLIENT)
            answer = await self._connection.ask(wait, wait_s + 5, proof)
        except ManagerUnavailable:
            return False  # The action has been executed regardless.
        return isinstance(answer, protocol.Reply) and answer.rc == 0


def _outcome_unknown_error(error: ManagerUnavailable) -> Refused:
    reason = say("reasons.not-known", why=error_message(error))
    return Refused(504, "indeterminate", reason, remedy=say("reasons.same-key"), rc=ExitCode.INDETERMINATE)


T = TypeVar("T")
Work = Callable[[], Coroutine[Any, Any, None]]
IDEMPOTENCY_KEYS_MAX = 1_000
WAIT_SECONDS_MAX = 300.0
PRECONDITION_FAILED = 412
# How often an action is tried if the configuration changes concurrently but its effects stay the same.
ATTEMPTS_MAX = 4


class ActionService:
    """Previews and executes actions, staged changes and proofs (fault simulations) on behalf of console users."""

    def __init__(
        self,
        viewer: StatusViewer,
        submitter: Submitter,
        settings: Settings | None,
        store: StagedStore,
        workers: Workers,
    ) -> None:
        self._viewer = viewer
        self._submitter = submitter
        self._workers = workers
        self._settings = settings
        self._changes = StagedChanges(store)
        self._proofs = ProofRunner(clock.wall)
        # Request id -> (what it is about, the task that executes it).
        self._requests: dict[str, tuple[str, asyncio.Task[Done]]] = {}

    async def close(self) -> None:
        await self._proofs.close()

    async def effects(self, principal: Principal, action: ConsoleAction) -> Effects:
        _require_permission(principal, action)
        context = self._plan_context(await self._fresh_view(principal))
        return (await self._run_in_worker(principal, self._queue_for(action), plan_action, context, action)).effects

    async def run_action(
        self, principal: Principal, action: ConsoleAction, *, etag: str, request: str, wait_s: float
    ) -> Done:
        """Execute an action. Once started, it runs to completion even if the caller disconnects."""
        _require_permission(principal, action)
        id = digest((principal.user, principal.incident, request or request_id()))
        return await self._run_once(
            id,
            digest(repr(action)),
            lambda: self._execute(principal, action, etag, id, may_be_retry=bool(request)),
            wait_s,
            principal,
        )

    async def _execute(
        self, principal: Principal, action: ConsoleAction, etag: str, id: str, *, may_be_retry: bool
    ) -> None:
        view = await self._fresh_view(principal)  # If the manager is down, this reports it as such.
        if may_be_retry and await self._is_done(id, principal.proof):
            return
        for attempt_id in _attempt_ids(id):
            context = self._plan_context(view)
            action_plan = await self._run_in_worker(principal, self._queue_for(action), plan_action, context, action)
            if action_plan.confirmation_text and not is_same_name(
                getattr(action, "confirm", ""), action_plan.confirmation_text
            ):
                raise refusal_for_code(107, say("reasons.type-name", node=action_plan.confirmation_text))
            if not (
                may_be_retry and any(fence.id == id for fence in view.full_status.fences)
            ):  # If this fencing has already begun, the manager reports its outcome.
                _check_etag(etag, action_plan.effects)
            try:
                return await self._submit_plan(
                    action_plan, view, attempt_id, by=f"the link of {principal.incident}" if principal.incident else ""
                )
            except Refused as refusal:
                if refusal.status != PRECONDITION_FAILED or attempt_id == _attempt_ids(id)[-1]:
                    raise
            view = await self._fresh_view(principal)

    async def _is_done(self, id: str, proof: str) -> bool:
        """Return whether any attempt of this request was executed. Raises Refused."""
        for attempt_id in _attempt_ids(id):
            try:
                return await self._submitter.was_executed(attempt_id, proof)
            except Refused as refusal:
                if refusal.status != PRECONDITION_FAILED:
                    raise
        return False

    async def _submit_plan(self, action_plan: ActionPlan, view: VisibleStatus, id: str, by: str) -> None:
        """Send the requests of a plan. The last one gets `id` itself, so if the manager knows that id, the whole plan
        was executed.
        """
        remaining_count = len(action_plan.extra_requests)
        if action_plan.patch:
            await self._submitter.apply_patch(
                f"{id}-{remaining_count}" if remaining_count else id, action_plan.patch, action_plan.command_line, view
            )
        for request in action_plan.extra_requests:
            remaining_count -= 1
            step_id = f"{id}-{remaining_count}" if remaining_count else id
            if isinstance(request, protocol.TakeoverAsked) and by:
                request = msgspec.structs.replace(request, decided_by=by)
            await self._submitter.send(step_id, request, view)

    async def _run_once(self, id: str, subject: str, work: Work, wait_s: float, principal: Principal) -> Done:
        """Run `work` unless it has already been started under this id, and return its result. Optionally wait for the
        cluster to be idle.
        """
        entry = self._requests.get(id)
        if entry is not None and entry[0] != subject:
            raise Refused(
                422,
                "key-used",
                "This Idempotency-Key was used for something else already: use a new one for each action",
                rc=64,
            )
        if entry is None:
            while len(self._requests) >= IDEMPOTENCY_KEYS_MAX:
                del self._requests[next(iter(self._requests))]
            entry = self._requests[id] = (subject, asyncio.create_task(self._run_work(id, work, principal)))
        result = await asyncio.shield(entry[1])
        if not wait_s:
            return result
        is_idle = await self._submitter.wait_idle(min(wait_s, WAIT_SECONDS_MAX), principal.proof)
        text = effect_text("ok", "done-idle") if is_idle else effect_text("notice", "done-busy")
        return msgspec.structs.replace(result, is_idle=is_idle, text=text)

    async def _run_work(self, id: str, work: Work, principal: Principal) -> Done:
        try:
            await work()
        except BaseException:
            self._requests.pop(id, None)  # The next request with this key tries again.
            raise
        version = parse_cib((await self._fresh_view(principal)).full_status).version
        return Done(
            request=id,
            text=effect_text("ok", "done"),
            version=f"{version.admin_epoch}.{version.epoch}.{version.num_updates}",
        )

    async def stage(self, principal: Principal, configuration: bytes) -> Change:
        require_scope(principal, "configure")
        context = self._plan_context(await self._fresh_view(principal))
        change = await self._run_in_worker(
            principal, self._workers.documents, stage_configuration, context, configuration
        )
        self._changes.add(change)
        return new_change_value(change)

    async def change(self, principal: Principal, name: str) -> Change:
        require_scope(principal, "configure")
        context = self._plan_context(await self._fresh_view(principal))
        return await self._run_in_worker(
            principal, self._workers.documents, change_value, self._find_change(context, name), context
        )

    def _find_change(self, context: PlanContext, name: str) -> StagedChange:
        """Return the staged change with this id. Raises Refused."""
        try:
            return self._changes.find(context, name)
        except CommandFailed as failure:
            raise refusal_for_code(failure.code, error_message(failure)) from None

    async def commit(self, principal: Principal, name: str, *, etag: str, wait_s: float) -> Done:
        require_scope(principal, "configure")

        id = digest(("change", name))

        async def work() -> None:
            view = await self._fresh_view(principal)
            context = self._plan_context(view)
            change = self._find_change(context, name)
            if not await self._submitter.was_executed(id, principal.proof):
                if etag:
                    _check_etag(
                        etag, await self._run_in_worker(principal, self._workers.documents, effects_of, change, context)
                    )
                await self._submitter.apply_patch(id, change.patch, f"staged change {name}", view)
            self._changes.drop(name)

        return await self._run_once(id, name, work, wait_s, principal)

    async def drop(self, principal: Principal, name: str) -> None:
        require_scope(principal, "configure")
        context = self._plan_context(await self._fresh_view(principal))
        self._find_change(context, name)
        self._changes.drop(name)

    async def proofs(self, principal: Principal) -> tuple[Proof, ...]:
        """Return the known proofs. A proof of a staged change is included only if the user may see that change."""
        require_scope(principal, "read")
        context = await self._unrestricted_context(principal)
        epoch = _epoch(context)
        return tuple(
            msgspec.structs.replace(proof, is_stale=proof.version != epoch)
            for proof in self._proofs.all_proofs()
            if not proof.change or (principal.scope == "configure" and self._changes.is_visible(context, proof.change))
        )

    async def prove(self, principal: Principal, name: str) -> Proof:
        require_scope(principal, "configure" if name else "operate")
        context = await self._unrestricted_context(principal)
        if context.settings is None:
            raise Refused(409, "no-settings", say("reasons.no-settings"), rc=78)
        current_cib = context.full_status.cib or b""
        cib = current_cib
        if name:
            cib = await self._run_in_worker(
                principal, self._workers.documents, cib_with_change, self._find_change(context, name), context
            )
        # `present` is the CIB to compare with
        task = Task(settings=context.settings, cib=cib, present=current_cib if name else b"")
        return self._proofs.start_proof(task, name, _epoch(context), queue_key_of(principal))

    async def _unrestricted_context(self, principal: Principal) -> PlanContext:
        """Return the planning context. Raises Refused if ACLs hide any node or resource from the user."""
        context = self._plan_context(await self._viewer.visible_status(principal))
        if await asyncio.to_thread(context.hidden_names):
            raise Refused(403, "insufficient-priv", say("reasons.sees-no-proof"), rc=4)
        return context

    def _queue_for(self, action: ConsoleAction) -> WorkQueue:
        return self._workers.decisions if command_of(action) is None else self._workers.actions

    async def _run_in_worker(self, principal: Principal, queue: WorkQueue, work: Callable[..., T], *args: object) -> T:
        try:
            return await self._workers.run_job(queue, queue_key_of(principal), work, *args)
        except CommandFailed as failure:
            raise refusal_for_code(failure.code, error_message(failure)) from None

    async def _fresh_view(self, principal: Principal) -> VisibleStatus:
        """Return the cluster as the user sees it, from a status that is no older than this call."""
        return await self._viewer.visible_status(principal, since=monotonic_seconds(), allow_alert_link=True)

    def _plan_context(self, view: VisibleStatus) -> PlanContext:
        return PlanContext(
            full_status=view.full_status,
            visible_status=view.visible_status,
            user=view.user,
            groups=view.groups,
            now=local_now(),
            settings=self._settings,
        )


def _epoch(context: PlanContext) -> str:
    """Return the version of the configuration, in the form ADMIN_EPOCH.EPOCH."""
    return ".".join(map(str, epoch_of(parse_cib(context.full_status))))


def _attempt_ids(id: str) -> list[str]:
    """Return a distinct request id for each attempt, because the manager remembers the ids that it has refused."""
    return [id, *(f"{id}+{number}" for number in range(1, ATTEMPTS_MAX))]


def _require_permission(principal: Principal, action: ConsoleAction) -> None:
    """Raise Refused unless the user may execute this action. The signed link in an alert may only answer the question
    about its node.
    """
    if not principal.incident:
        require_scope(principal, "operate")
    elif (
        not isinstance(action, Answer)
        or action.word not in ANSWERS_BY_LINK
        or principal.incident != incident_of(action.question)
    ):
        raise incident_only_error(principal)


def _check_etag(etag: str, effects: Effects) -> None:
    if etag and etag != effects.etag:
        raise Refused(412, "old", say("reasons.overtaken"), remedy=say("reasons.look-again"), rc=103)
