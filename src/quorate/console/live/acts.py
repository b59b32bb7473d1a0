"""Executes console actions and staged changes on the live cluster.

An action is planned against the current state, compared by ETag with the effects that the user previewed, and then
submitted to the manager. This module decides what an ETag guarantees, and ensures that an idempotency key is used for
only one action.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

import msgspec

from quorate.host import clock
from quorate.model.messages import protocol
from quorate.model.node_names import same
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.model.words import said_by
from quorate.tools.client import request_id
from quorate.tools.failure import CommandFailed

from ..actions.changes import Changes, StagedChange, StagedStore, applied, as_value, epoch_of, fresh, staged
from ..actions.changes import effects as effects_of
from ..actions.plan import ActPlan, Setting, plan
from ..actions.trial import command_of
from ..cluster import ANSWERS_BY_LINK, Refused, Visitor
from ..proving.task import Task
from ..reading.incidents import incident_of
from ..reading.look import document
from ..reading.status import digest
from ..reading.texts import effect
from ..values import Act, Answer, Change, Done, Effects, Proof
from .connection import CLIENT, OWN, ManagerConnection, ManagerSilent, refused, refused_with
from .visible_status import StatusViewer, VisibleStatus, local_now, only_its_incident, person, require, seconds
from .workers import Bench, Proofs, Workers

# Each planned request is executed by the manager at most once. Its id is derived from the user and the idempotency key.
# If the reply is lost, the manager is asked for the outcome, and the request is sent again only if the manager does not
# know it.


CHANGE_SECONDS = 40.0  # The manager itself answers sooner than this.
FENCING_SECONDS = 150.0
LOST_SECONDS = 10.0  # How long to wait for a manager that has exited to come back.
COMMAND_MAX = 1_000


class Submitter:
    """Submits requests to the manager, and finds out their outcome if a reply is lost."""

    def __init__(self, connection: ManagerConnection) -> None:
        self._connection = connection

    async def patch(self, id: str, patch: bytes, words: str, who: VisibleStatus) -> None:
        """Apply a patch to the configuration atomically. Raises Refused."""
        await self.send(
            id, protocol.CibChange(serial=0, request=id, kind="patch", xml=patch, command=words[:COMMAND_MAX]), who
        )

    async def send(self, id: str, request: protocol.Request, who: VisibleStatus) -> None:
        request = msgspec.structs.replace(request, request=id, user=who.user, groups=who.groups, client=CLIENT)
        seconds = FENCING_SECONDS if isinstance(request, protocol.FenceAsked) else CHANGE_SECONDS
        deadline = asyncio.get_running_loop().time() + LOST_SECONDS
        while True:
            try:
                answer = await self._connection.ask(request, seconds, who.proof)
                break
            except ManagerSilent as silence:
                if await self.fate(id, who.proof, deadline):
                    return
                if asyncio.get_running_loop().time() > deadline:
                    raise _unknown(silence) from None
        if not isinstance(answer, protocol.Reply) or answer.rc:
            raise refused(answer)

    async def fate(self, id: str, proof: str, deadline: float = 0.0) -> bool:
        """Ask the manager whether it has executed the request with this id.

        Raises Refused if the request was refused, or if the manager does not answer by `deadline`.
        """
        while True:
            try:
                answer = await self._connection.ask(
                    protocol.Fate(serial=0, request=id, user=OWN, client=CLIENT), CHANGE_SECONDS, proof
                )
            except ManagerSilent as silence:
                if asyncio.get_running_loop().time() > deadline:
                    raise _unknown(silence) from None
                await asyncio.sleep(0.2)
                continue
            found: dict[str, Any] = (
                answer.data if isinstance(answer, protocol.Reply) and isinstance(answer.data, dict) else {}
            )
            if found.get("known") and found.get("rc"):
                raise refused_with(int(found["rc"]), str(found.get("message", "")))
            return bool(found.get("known"))

    async def idle(self, wait_s: float, proof: str) -> bool:
        """Wait up to `wait_s` seconds for the cluster to become idle, and return whether it did."""
        try:
            wait = protocol.WaitIdle(serial=0, timeout_ms=int(wait_s * 1000), user=OWN, client=CLIENT)
            answer = await self._connection.ask(wait, wait_s + 5, proof)
        except ManagerSilent:
            return False  # The action has been executed regardless.
        return isinstance(answer, protocol.Reply) and answer.rc == 0


def _unknown(silence: ManagerSilent) -> Refused:
    why = say("reasons.not-known", why=said_by(silence))
    return Refused(504, "indeterminate", why, remedy=say("reasons.same-key"), rc=ExitCode.INDETERMINATE)


T = TypeVar("T")
Work = Callable[[], Coroutine[Any, Any, None]]
KEYS_MAX = 1_000
WAIT_SECONDS_MAX = 300.0
OVERTAKEN = 412
# How often an action is tried if the configuration changes concurrently but its effects stay the same.
ATTEMPTS = 4


class Acts:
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
        self._changes = Changes(store)
        self._proofs = Proofs(clock.wall)
        # Request id -> (what it is about, the task that executes it).
        self._asked: dict[str, tuple[str, asyncio.Task[Done]]] = {}

    async def close(self) -> None:
        await self._proofs.close()

    async def effects(self, who: Visitor, act: Act) -> Effects:
        _may_act(who, act)
        setting = self._setting(await self._sight(who))
        return (await self._worked_out(who, self._bench(act), plan, setting, act)).effects

    async def do(self, who: Visitor, act: Act, *, etag: str, request: str, wait_s: float) -> Done:
        """Execute an action. Once started, it runs to completion even if the caller disconnects."""
        _may_act(who, act)
        id = digest((who.user, who.incident, request or request_id()))
        return await self._once(
            id, digest(repr(act)), lambda: self._do(who, act, etag, id, is_again=bool(request)), wait_s, who
        )

    async def _do(self, who: Visitor, act: Act, etag: str, id: str, *, is_again: bool) -> None:
        sight = await self._sight(who)  # If the manager is down, this reports it as such.
        if is_again and await self._is_done(id, who.proof):
            return
        for attempt in _attempts(id):
            setting = self._setting(sight)
            found = await self._worked_out(who, self._bench(act), plan, setting, act)
            if found.confirm and not same(getattr(act, "confirm", ""), found.confirm):
                raise refused_with(107, say("reasons.type-name", node=found.confirm))
            if not (
                is_again and any(fence.id == id for fence in sight.whole.fences)
            ):  # If this fencing has already begun, the manager reports its outcome.
                _compare(etag, found.effects)
            try:
                return await self._carry_out(
                    found, sight, attempt, by=f"the link of {who.incident}" if who.incident else ""
                )
            except Refused as refused:
                if refused.status != OVERTAKEN or attempt == _attempts(id)[-1]:
                    raise
            sight = await self._sight(who)

    async def _is_done(self, id: str, proof: str) -> bool:
        """Return whether any attempt of this request was executed. Raises Refused."""
        for attempt in _attempts(id):
            try:
                return await self._submitter.fate(attempt, proof)
            except Refused as refused:
                if refused.status != OVERTAKEN:
                    raise
        return False

    async def _carry_out(self, found: ActPlan, sight: VisibleStatus, id: str, by: str) -> None:
        """Send the requests of a plan. The last one gets `id` itself, so if the manager knows that id, the whole plan
        was executed.
        """
        left = len(found.beside)
        if found.patch:
            await self._submitter.patch(f"{id}-{left}" if left else id, found.patch, found.words, sight)
        for each in found.beside:
            left -= 1
            own = f"{id}-{left}" if left else id
            if isinstance(each, protocol.TakeoverAsked) and by:
                each = msgspec.structs.replace(each, by=by)
            await self._submitter.send(own, each, sight)

    async def _once(self, id: str, subject: str, work: Work, wait_s: float, who: Visitor) -> Done:
        """Run `work` unless it has already been started under this id, and return its result. Optionally wait for the
        cluster to be idle.
        """
        known = self._asked.get(id)
        if known is not None and known[0] != subject:
            raise Refused(
                422,
                "key-used",
                "This Idempotency-Key was used for something else already: take a new one for each act",
                rc=64,
            )
        if known is None:
            while len(self._asked) >= KEYS_MAX:
                del self._asked[next(iter(self._asked))]
            known = self._asked[id] = (subject, asyncio.create_task(self._worked(id, work, who)))
        done = await asyncio.shield(known[1])
        if not wait_s:
            return done
        is_idle = await self._submitter.idle(min(wait_s, WAIT_SECONDS_MAX), who.proof)
        text = effect("ok", "done-idle") if is_idle else effect("notice", "done-busy")
        return msgspec.structs.replace(done, is_idle=is_idle, text=text)

    async def _worked(self, id: str, work: Work, who: Visitor) -> Done:
        try:
            await work()
        except BaseException:
            self._asked.pop(id, None)  # The next request with this key tries again.
            raise
        version = document((await self._sight(who)).whole).version
        return Done(
            request=id,
            text=effect("ok", "done"),
            version=f"{version.admin_epoch}.{version.epoch}.{version.num_updates}",
        )

    async def stage(self, who: Visitor, configuration: bytes) -> Change:
        require(who, "configure")
        setting = self._setting(await self._sight(who))
        change = await self._worked_out(who, self._workers.documents, staged, setting, configuration)
        self._changes.keep(change)
        return fresh(change)

    async def change(self, who: Visitor, name: str) -> Change:
        require(who, "configure")
        setting = self._setting(await self._sight(who))
        return await self._worked_out(who, self._workers.documents, as_value, self._found(setting, name), setting)

    def _found(self, setting: Setting, name: str) -> StagedChange:
        """Return the staged change with this id. Raises Refused."""
        try:
            return self._changes.find(setting, name)
        except CommandFailed as failure:
            raise refused_with(failure.code, said_by(failure)) from None

    async def commit(self, who: Visitor, name: str, *, etag: str, wait_s: float) -> Done:
        require(who, "configure")

        id = digest(("change", name))

        async def work() -> None:
            sight = await self._sight(who)
            setting = self._setting(sight)
            found = self._found(setting, name)
            if not await self._submitter.fate(id, who.proof):
                if etag:
                    _compare(etag, await self._worked_out(who, self._workers.documents, effects_of, found, setting))
                await self._submitter.patch(id, found.patch, f"staged change {name}", sight)
            self._changes.drop(name)

        return await self._once(id, name, work, wait_s, who)

    async def drop(self, who: Visitor, name: str) -> None:
        require(who, "configure")
        setting = self._setting(await self._sight(who))
        self._found(setting, name)
        self._changes.drop(name)

    async def proofs(self, who: Visitor) -> tuple[Proof, ...]:
        """Return the known proofs. A proof of a staged change is included only if the user may see that change."""
        require(who, "read")
        setting = await self._seeing_all(who)
        epoch = _epoch(setting)
        return tuple(
            msgspec.structs.replace(proof, is_stale=proof.version != epoch)
            for proof in self._proofs.known()
            if not proof.change or (who.scope == "configure" and self._changes.is_open(setting, proof.change))
        )

    async def prove(self, who: Visitor, name: str) -> Proof:
        require(who, "configure" if name else "operate")
        setting = await self._seeing_all(who)
        if setting.settings is None:
            raise Refused(409, "no-settings", say("reasons.no-settings"), rc=78)
        present = setting.whole.cib or b""
        cib = present
        if name:
            cib = await self._worked_out(who, self._workers.documents, applied, self._found(setting, name), setting)
        task = Task(settings=setting.settings, cib=cib, present=present if name else b"")
        return self._proofs.begin(task, name, _epoch(setting), person(who))

    async def _seeing_all(self, who: Visitor) -> Setting:
        """Return the planning context. Raises Refused if ACLs hide any node or resource from the user."""
        setting = self._setting(await self._viewer.sight(who))
        if await asyncio.to_thread(setting.hidden):
            raise Refused(403, "insufficient-priv", say("reasons.sees-no-proof"), rc=4)
        return setting

    def _bench(self, act: Act) -> Bench:
        return self._workers.words if command_of(act) is None else self._workers.acts

    async def _worked_out(self, who: Visitor, bench: Bench, work: Callable[..., T], *given: object) -> T:
        try:
            return await self._workers.do(bench, person(who), work, *given)
        except CommandFailed as failure:
            raise refused_with(failure.code, said_by(failure)) from None

    async def _sight(self, who: Visitor) -> VisibleStatus:
        """Return the cluster as the user sees it, from a status that is no older than this call."""
        return await self._viewer.sight(who, since=seconds(), of_incident=True)

    def _setting(self, sight: VisibleStatus) -> Setting:
        return Setting(
            whole=sight.whole,
            seen=sight.seen,
            user=sight.user,
            groups=sight.groups,
            now=local_now(),
            settings=self._settings,
        )


def _epoch(setting: Setting) -> str:
    return ".".join(map(str, epoch_of(document(setting.whole))))


def _attempts(id: str) -> list[str]:
    """Return a distinct request id for each attempt, because the manager remembers the ids that it has refused."""
    return [id, *(f"{id}+{number}" for number in range(1, ATTEMPTS))]


def _may_act(who: Visitor, act: Act) -> None:
    """Raise Refused unless the user may execute this action. The signed link in an alert may only answer the question
    about its node.
    """
    if not who.incident:
        require(who, "operate")
    elif not isinstance(act, Answer) or act.word not in ANSWERS_BY_LINK or who.incident != incident_of(act.question):
        raise only_its_incident(who)


def _compare(etag: str, effects: Effects) -> None:
    if etag and etag != effects.etag:
        raise Refused(412, "old", say("reasons.overtaken"), remedy=say("reasons.look-again"), rc=103)
