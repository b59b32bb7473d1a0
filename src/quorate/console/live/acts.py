"""Acts and staged changes: worked out on the present cluster, compared with what the visitor has seen, and done.

Decided here: what an ETag binds to, and that a key of a request stands for one act only.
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

# What was decided is given to the manager, once.
# A request has an id that is made of the user and his key. When its answer is lost, the manager is asked what became of it, and only what
# it does not know is sent again.


CHANGE_SECONDS = 40.0  # the manager itself answers sooner
FENCING_SECONDS = 150.0
LOST_SECONDS = 10.0  # for so long a manager that has ended is waited for
COMMAND_MAX = 1_000


class Submitter:
    def __init__(self, connection: ManagerConnection) -> None:
        self._connection = connection

    async def patch(self, id: str, patch: bytes, words: str, who: VisibleStatus) -> None:
        """Apply a patch to the configuration, as a whole or not at all. Raises Refused."""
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
        """Whether it is known to be done. Raises Refused for one that was refused, or when nobody knows."""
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
        """Whether the cluster has nothing left to do within that time."""
        try:
            wait = protocol.WaitIdle(serial=0, timeout_ms=int(wait_s * 1000), user=OWN, client=CLIENT)
            answer = await self._connection.ask(wait, wait_s + 5, proof)
        except ManagerSilent:
            return False  # the act is done all the same
        return isinstance(answer, protocol.Reply) and answer.rc == 0


def _unknown(silence: ManagerSilent) -> Refused:
    why = say("reasons.not-known", why=said_by(silence))
    return Refused(504, "indeterminate", why, remedy=say("reasons.same-key"), rc=ExitCode.INDETERMINATE)


T = TypeVar("T")
Work = Callable[[], Coroutine[Any, Any, None]]
KEYS_MAX = 1_000
WAIT_SECONDS_MAX = 300.0
OVERTAKEN = 412
ATTEMPTS = 4  # of an act whose effects are still the same while others change the configuration


class Acts:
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
        self._asked: dict[str, tuple[str, asyncio.Task[Done]]] = {}  # id of a request -> what it is about, and its work

    async def close(self) -> None:
        await self._proofs.close()

    async def effects(self, who: Visitor, act: Act) -> Effects:
        _may_act(who, act)
        setting = self._setting(await self._sight(who))
        return (await self._worked_out(who, self._bench(act), plan, setting, act)).effects

    async def do(self, who: Visitor, act: Act, *, etag: str, request: str, wait_s: float) -> Done:
        """One that was begun is done to its end, whatever becomes of who has asked."""
        _may_act(who, act)
        id = digest((who.user, who.incident, request or request_id()))
        return await self._once(
            id, digest(repr(act)), lambda: self._do(who, act, etag, id, is_again=bool(request)), wait_s, who
        )

    async def _do(self, who: Visitor, act: Act, etag: str, id: str, *, is_again: bool) -> None:
        sight = await self._sight(who)  # a manager that is down is told as such
        if is_again and await self._is_done(id, who.proof):
            return
        for attempt in _attempts(id):
            setting = self._setting(sight)
            found = await self._worked_out(who, self._bench(act), plan, setting, act)
            if found.confirm and not same(getattr(act, "confirm", ""), found.confirm):
                raise refused_with(107, say("reasons.type-name", node=found.confirm))
            if not (
                is_again and any(fence.id == id for fence in sight.whole.fences)
            ):  # else the manager says what became of it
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
        """Whether any attempt of this request was carried out. Raises Refused."""
        for attempt in _attempts(id):
            try:
                return await self._submitter.fate(attempt, proof)
            except Refused as refused:
                if refused.status != OVERTAKEN:
                    raise
        return False

    async def _carry_out(self, found: ActPlan, sight: VisibleStatus, id: str, by: str) -> None:
        """Send the requests of a plan. The last request has the id itself: who knows it knows that all is done."""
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
            self._asked.pop(id, None)  # the next one with this key tries anew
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
        """The staged change of this name. Raises Refused."""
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
        """The known proofs. Those of staged changes are shown only to a visitor who may see these."""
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
        """The cluster as the visitor sees it, not older than the question."""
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
    """The ids of their requests: the manager remembers what it has refused."""
    return [id, *(f"{id}+{number}" for number in range(1, ATTEMPTS))]


def _may_act(who: Visitor, act: Act) -> None:
    """Raise Refused unless the visitor may do this act. The link of an alert may give the one answer about its node."""
    if not who.incident:
        require(who, "operate")
    elif not isinstance(act, Answer) or act.word not in ANSWERS_BY_LINK or who.incident != incident_of(act.question):
        raise only_its_incident(who)


def _compare(etag: str, effects: Effects) -> None:
    if etag and etag != effects.etag:
        raise Refused(412, "old", say("reasons.overtaken"), remedy=say("reasons.look-again"), rc=103)
