"""Fencing on one node: asks for it (as the DC, or for an operator), sees it through, and carries out what it is asked
to.

Decided here: when a request is put into the log, when one that is open anyway serves as well, how long to wait before
the next attempt, when a request whose executor is gone counts as of unknown outcome. Who is fenced and why is decided
by the scheduler and the operator; devices and steps are in `plan`, their execution in `execution`.

An order to a power switch cannot be called back. It may strike a target that has booted meanwhile: that one boots again, and need not be
fenced for it (`race`).

What is owed is never given up: each failure doubles the pause (1 s to 60 s), and only success, a newer boot of the
target or the operator's word ends it. A request names the target's boot id, so that a node that has booted since is
not shot for what it owed before. Source: the project's rules of the log 4 and 8.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration import lost_node_waits as waits
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import LAPSE
from quorate.core.replication.outbox import NO_ROOM
from quorate.core.replication.refuted import doubted_for, liars, why_of
from quorate.core.replication.state import FenceState, ReplicatedState
from quorate.model import entries
from quorate.model.agents import AgentError
from quorate.model.cib import options_at
from quorate.model.cib.remotes import remote_names
from quorate.model.engine import group
from quorate.model.fencing.devices import AgentFacts, agents, parse_agent, read_devices
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.options import ClusterOptions
from quorate.model.sentences import Said, say
from quorate.model.words import in_words

from . import race
from .due_requests import DueRequest, Need, confirmation, need_of, pause_ns, serves
from .execution import CONTROLLER, JOB_TIMER, FenceExecution
from .last_owners import LastOwners
from .plan import FenceLevel, choose_executor, levels_for, may_end_itself, total_timeout_ms
from .race import TIMER as LINKS_TIMER
from .race import LateOrders, OwnLinks, occupied, struck_by
from .takeover import Takeovers
from .wall import WallTime
from .watchdog_fencing import counts_on_target, ways

LOST_RETRY_NS = 200 * MILLISECOND
GUARD_MARGIN_NS = 30 * SECOND  # beyond a request's own time, before its outcome counts as unknown
WANTS_MAX = 1_000
WORD_NS = 20 * SECOND  # for so long an operator's word that was lost is said again

WANT_TIMER = "fencing-want"
GUARD_TIMER = "fencing-guard"
WORD_TIMER = "fencing-word"


class Fencer(ManagerPart):
    """Asks for fencings and carries them out, on every node. `want`, `want_only` and `release` are for the controller of the DC, `asked`
    for an operator's request on any node. The keys of its agents' runs begin with "fence:"; it passes over the ends of other agents."""

    EVENTS = (
        ev.Started,
        ev.WallClock,
        ev.Situation,
        ev.Applied,
        ev.Committed,
        ev.EntryLost,
        ev.AgentExited,
        ev.MetadataLoaded,
        group.LinkChanged,
        group.Diagnosis,
    )
    TIMERS = ("fencing-",)

    def __init__(self, node: str, *, token_ms: int = 1_000) -> None:
        self.node = node
        self.token_ms = token_ms
        self.last_owners = LastOwners()
        self._facts: dict[str, AgentFacts] = {}  # by agent
        self._metadata_asked: set[str] = set()
        self._wall = WallTime()
        self._execution = FenceExecution(node, self._facts, self._wall, token_ms)
        self._situation: ev.Situation | None = None
        self._incarnation = 0
        self._number = 0
        self._wants: dict[Need, DueRequest] = {}
        self._sent: dict[str, DueRequest] = {}  # request id -> want, given to the log and not yet applied
        self._asked: dict[
            str, DueRequest
        ] = {}  # what operators asked for, by the request that serves it, until answered
        self._absent: tuple[str, ...] = ()  # as the last synchronised situation told
        self._failures: dict[
            tuple[str, str, bool], tuple[int, int]
        ] = {}  # target, boot id, is `on` -> failures, ns of the last
        self._open_since: dict[str, int] = {}
        self._late = LateOrders(token_ms)
        self._given_up: set[str] = set()  # requests whose unknown outcome this node has put into the log
        self._words: dict[str, tuple[entries.FenceResult, int]] = {}  # operators' words on their way, and until when
        self._postponed: set[tuple[str, str]] = set()  # (target, boot id) whose postponement has been told
        self._links = OwnLinks(node, token_ms)
        self.takeovers = Takeovers(node)
        self._liars: dict[str, str] = {}  # as they were last told
        self._configuration_at = -1
        self._agents: frozenset[str] = frozenset()  # of the devices, as of then
        self._effects: list[fx.Effect] = []

    def running(self) -> tuple[str, ...]:
        """Ids of the requests that this node has taken on and not yet answered in the log."""
        return self._execution.running()

    def devices(self, state: ReplicatedState, target: str | None = None) -> tuple[str, ...]:
        """Ids of the enabled devices; with `target` those that may fence it, in the order in which they are tried."""
        if target is None:
            return tuple(device.id for device in read_devices(state.cib))
        found = [device.id for level in self._levels(target, state) for device in level.devices]
        return tuple(dict.fromkeys(found))

    def attempt(self, target: str, state: ReplicatedState) -> tuple[str, ...]:
        """The devices of a fencing of a lost node that is under way, in the order in which they are tried."""
        fence = self._open((target, "down"), state)
        return () if fence is None else fence.request.devices

    def failed(self, target: str, state: ReplicatedState) -> tuple[Said, Said] | None:
        """(cause, reason) of the last try to fence the target in this boot of it, if that has failed. Where nobody could be asked to try,
        only the DC knows."""
        boot_id = state.boot_ids.get(target, "")
        for fence in reversed(state.fences.values()):
            request, result = fence.request, fence.result
            if request.target != target or request.boot_id != boot_id or request.action == "on" or result is None:
                continue
            if result.confirmed:
                return None
            if not result.void and not result.by_hand:
                return request.why, why_of(result) or say("reasons.unknown-reason")
        want = self._wants.get(need_of(target, "reboot", False))
        if want is None or (target, boot_id, False) not in self._failures:
            return None
        return want.cause, say("reasons.nobody")

    def _options(self, state: ReplicatedState) -> ClusterOptions:
        return options_at(state.cib, self._wall.local)

    def _levels(self, target: str, state: ReplicatedState, action: str = "off") -> tuple[FenceLevel, ...]:
        usable = ways(self._options(state), self._situation, state.presence(target), target)
        return levels_for(state.cib, target, self._facts, usable, action=action, doubted=doubted_for(state, target))

    def pursues(self, target: str, action: str, state: ReplicatedState) -> bool:
        """Whether what an operator asked for will still come to a result in the log, or to another attempt from here."""
        need = need_of(target, action, True)
        if need in self._wants or self._open(need, state) is not None:
            return True
        boot_id = state.boot_ids.get(target, "")
        wants = (*self._sent.values(), *self._asked.values())
        return any(want.serves(need) and (want.action == "on" or want.boot_id == boot_id) for want in wants)

    def withdraw(self, target: str, action: str) -> bool:
        """Nobody waits any more for what an operator has asked for. Whether it had not been begun: then it never will be. What the cluster
        itself wants of the same target stays."""
        need = need_of(target, action, True)
        is_operators = need in self._wants and self._wants[need].by_operator
        if is_operators:
            del self._wants[need]
        return is_operators

    def is_final(self, result: entries.FenceResult) -> bool:
        """Whether a failed result is the last word for the operator who asked: all but one that was never begun."""
        return result.id not in self._asked or not result.void

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> list[fx.Effect]:
        now, state = moment.now, moment.state
        match event:
            case ev.Started():
                self._incarnation = event.incarnation
                self._wall.set(event.wall, now, event.zone)
            case ev.WallClock():
                self._wall.set(event.wall, now, event.zone)
            case ev.Situation():
                self._situation_changed(event, now, state)
            case ev.Applied():
                if isinstance(event.entry, entries.FenceResult):
                    self._words.pop(event.entry.id, None)
                if not (event.rc and isinstance(event.entry, entries.FenceResult)):  # a refused word settles nothing
                    self._applied(event.entry, now, state)
            case ev.Committed():
                if isinstance(event.entry, entries.FenceRequest):
                    self._committed(event.entry, now, state)
            case ev.EntryLost():
                self._lost(event, now, state)
            case ev.AgentExited():
                self._effects += self._execution.exited(event, now, state)
            case ev.MetadataLoaded():
                self._metadata(event, now, state)
            case ev.TimerFired():
                self._timer(event.name, now, state)
            case group.LinkChanged():
                self.takeovers.link(moment.name_of(event.peer), event.link, event.up, now)
                if event.up:
                    self._links.works(event.link)
                self._effects += self._links.settle(self._situation, now, state)
            case group.Diagnosis():
                if event.code == "send-error" and event.link is not None:
                    self._links.could_not_send(event.link, now)
                self._effects += self._links.settle(self._situation, now, state)
            case _:
                pass
        self._effects += self.takeovers.handle(event, now, state)
        effects, self._effects = self._effects, []
        return effects

    def _situation_changed(self, situation: ev.Situation, now: int, state: ReplicatedState) -> None:
        self._situation = situation
        self._incarnation = situation.incarnation
        self._effects += self._execution.situation(situation, now, state)
        if not situation.synced:
            return
        boot_ids = dict(situation.boot_ids)
        returned = {*self._absent} & {
            *situation.online
        }  # if it is lost again, its fencing begins anew, without a pause
        self._absent = situation.absent
        for owed in [key for key in self._failures if key[0] in returned or boot_ids.get(key[0], key[1]) != key[1]]:
            del self._failures[owed]
        self._postponed = {owed for owed in self._postponed if owed[0] in situation.postponed}
        self._learn_agents(state)
        self._tell_liars(state)
        self._ask_again(now, state)
        self._given_up.clear()
        open_ids = [fence.request.id for fence in state.fences.values() if fence.is_open]
        self._open_since = {key: self._open_since.get(key, now) for key in open_ids}
        self._guard(now, state)
        self._effects += self._links.settle(situation, now, state)
        self._pursue(now, state)

    def _applied(self, entry: entries.Entry, now: int, state: ReplicatedState) -> None:
        match entry:
            case entries.Change():
                self._learn_agents(state)
            case entries.FenceRequest():
                self._sent.pop(entry.id, None)
                self._open_since[entry.id] = now
                self._set_guard(now, state)
            case entries.FenceResult():
                self._result(entry, now, state)
                self._obey(entry, state)
            case entries.AttributeUpdate():
                self._links.applied(entry, now)
            case _:
                pass

    def _committed(self, request: entries.FenceRequest, now: int, state: ReplicatedState) -> None:
        if request.executor == self.node:
            self._effects += self._execution.begin(request, now, state)
        elif request.target == self.node and request.action != "on" and counts_on_target(state.cib, request.devices):
            if request.boot_id == state.boot_ids.get(self.node, ""):  # the others count on our end
                self._report("critical", "self-fencing", cause=request.cause, by=request.executor)
                how = "off" if request.action == "off" else "reboot"
                self._effects.append(fx.StopNode(how=how, cause=f"to be fenced, by its own end: {request.cause}"))

    def _obey(self, result: entries.FenceResult, state: ReplicatedState) -> None:
        """Take this node down if it hears that it has been fenced: its device, or the person who confirmed it, was wrong. The others count
        on its being down, so it goes down at once. (`fence-reaction` knows no milder way: a stack that merely stops would leave the
        services beside those that are being started elsewhere.)"""
        if result.target != self.node or not result.confirmed or result.void or result.action == "on":
            return
        if result.boot_id != state.boot_ids.get(self.node, "") or result.device == LAPSE:
            return  # of an earlier boot: it is true; or it was said only that this node has stopped
        how = "off" if result.action == "off" and not result.by_hand else "reboot"
        self._report(
            "critical",
            "fenced-and-alive",
            device=result.device,
            executor=result.executor,
            remedy="the node goes down by itself; test the device: it confirmed what did not happen",
        )
        self._effects.append(fx.StopNode(how=how, cause=f"fenced according to {result.device}, and still alive"))

    def _result(self, result: entries.FenceResult, now: int, state: ReplicatedState) -> None:
        self._effects += self._execution.settled(result, now)
        began = self._open_since.pop(result.id, now)
        if (
            result.confirmed
            and not result.by_hand
            and result.action != "on"
            and result.boot_id != state.boot_ids.get(result.target, "")
        ):
            self._late.ended(result.target, began, now)
        self._given_up.discard(result.id)
        asked = self._asked.pop(result.id, None)
        if asked is not None and result.void and state.boot_ids.get(asked.target, "") == asked.boot_id:
            self._keep(msgspec.structs.replace(asked, id=""), now)  # nothing was done, and its target is what it was
        owed = (result.target, result.boot_id, result.action == "on")
        if result.confirmed:
            self._failures.pop(owed, None)
        elif not result.void:
            count, _ = self._failures.get(owed, (0, 0))
            self._failures[owed] = (count + 1, now)
        severity, code = ("notice", "fenced") if result.confirmed else ("error", "fencing-failed")
        if result.void:
            severity, code = "notice", "fencing-void"
        fence = state.fences.get(result.id)
        took_s = (
            max(0, result.at - fence.request.at - max(0, fence.request.delay_ms) // 1000) if fence is not None else 0
        )
        self._report(
            severity,
            code,
            target=result.target,
            action=result.action,
            executor=result.executor,
            device=result.device,
            reason=result.reason,
            by_hand=str(result.by_hand).lower(),
            took_s=str(took_s),
            request=result.id,
        )
        self._tell_liars(state)
        if any(target == result.target for target, _ in self._wants):
            self._effects.append(fx.SetTimer(name=WANT_TIMER, at=now))

    def _tell_liars(self, state: ReplicatedState) -> None:
        """Report the devices whose confirmation has newly been refuted. Every node does so: each keeps a record of its own of what fencing
        can do."""
        known, self._liars = self._liars, liars(state)
        for device, target in sorted(self._liars.items()):
            if known.get(device) != target:
                self._report("error", "fencing-refuted", device=device, target=target)

    def _lost(self, event: ev.EntryLost, now: int, state: ReplicatedState) -> None:
        entry = event.entry
        if isinstance(entry, entries.FenceRequest):
            want = self._sent.pop(entry.id, None)
            self._asked.pop(entry.id, None)  # known again by the request that serves it then
            if want is not None and want.need not in self._wants:
                self._keep(want, now + LOST_RETRY_NS)
        elif isinstance(entry, entries.FenceResult):
            if entry.unknown:
                self._given_up.discard(entry.id)
                self._set_guard(now, state, at=now + LOST_RETRY_NS)
            elif entry.by_hand:
                if event.cause not in NO_ROOM:  # it was on its way: the log keeps it until it may be sent
                    self._effects.append(fx.Log(entry=entry))
                elif entry.id in self._words:
                    self._effects.append(fx.SetTimer(name=WORD_TIMER, at=now + LOST_RETRY_NS))
            else:
                self._effects += self._execution.lost(entry, state)

    def _timer(self, name: str, now: int, state: ReplicatedState) -> None:
        if name.startswith(JOB_TIMER):
            self._effects += self._execution.timer(name, now, state)
        elif name == WANT_TIMER:
            self._pursue(now, state)
        elif name == GUARD_TIMER:
            self._guard(now, state)
        elif name == WORD_TIMER:
            self._say_again(now, state)
        elif name == LINKS_TIMER:
            self._effects += self._links.settle(self._situation, now, state)

    def _say_again(self, now: int, state: ReplicatedState) -> None:
        """Operators' words that were lost: again, not for ever, and not for a node that has booted since."""
        for key, (word, until) in sorted(self._words.items()):
            if now >= until or state.boot_ids.get(word.target, "") != word.boot_id:
                del self._words[key]
            elif self._situation is not None and self._situation.synced:
                self._effects.append(fx.Log(entry=word))
            else:
                self._effects.append(fx.SetTimer(name=WORD_TIMER, at=now + LOST_RETRY_NS))

    def want(
        self, target: str, action: str, *, cause: Said, delay_ms: int, timeout_ms: int, now: int, state: ReplicatedState
    ) -> list[fx.Effect]:
        """The DC's graph asks for it: at once, after the pause that earlier failures demand, or not anew when a
        request for the same need is open. Its end is an `Applied(FenceResult)` for the target."""
        boot_id = state.boot_ids.get(target, "")
        count, last = self._failures.get((target, boot_id, action == "on"), (0, 0))
        turns = self._execution.turns_against(target, boot_id) if action != "on" else None
        want = DueRequest(
            target=target,
            action=action,
            boot_id=boot_id,
            cause=cause,
            client=CONTROLLER,
            delay_ms=delay_ms,
            timeout_ms=timeout_ms,
            not_before=last + (turns.pause_ns(count, last) if turns else pause_ns(count)) if count else now,
        )
        self._wants[want.need] = want
        self._pursue(now, state)
        effects, self._effects = self._effects, []
        return effects

    def want_only(self, needs: Sequence[tuple[str, str]]) -> list[fx.Effect]:
        """A new graph: what it does not ask for is wanted no longer (requests that are open come to their end)."""
        kept = {need_of(target, action, False) for target, action in needs}
        self._wants = {need: want for need, want in self._wants.items() if want.by_operator or need in kept}
        return []

    def release(self) -> None:
        """Drop the wanted fencings that no operator has asked for, because this node is not the DC any more."""
        self._wants = {need: want for need, want in self._wants.items() if want.by_operator}

    def asked(
        self,
        request: protocol.FenceAsked | protocol.FenceConfirmed,
        user: str,
        now: int,
        state: ReplicatedState,
        wall: int,
    ) -> list[fx.Effect]:
        """An operator's request. The answer is the `FenceResult` for its target that gets into the log."""
        self._wall.set(wall, now)
        client = request.client or user or "operator"
        if isinstance(request, protocol.FenceConfirmed):
            answered = self._open((request.target, "down"), state)
            key = "" if answered is None else answered.request.id
            word = confirmation(request, client, self.node, self._wall.seconds(now), state, key)
            self._words[word.id] = (word, now + WORD_NS)
            return [fx.Log(entry=word)]
        want = DueRequest(
            target=request.target,
            action=request.action,
            boot_id=state.boot_ids.get(request.target, ""),
            cause=say("reasons.asked", user=client),
            client=client,
            delay_ms=request.delay_ms,
            timeout_ms=self._options(state).stonith_timeout_ms,
            not_before=now,
            by_operator=True,
            id=request.request,
        )
        same = self._open(want.need, state)
        if same is not None:
            self._asked.setdefault(same.request.id, want)
        else:
            self._wants[want.need] = want
            self._pursue(now, state)
        effects, self._effects = self._effects, []
        return effects

    def _keep(self, want: DueRequest, not_before: int) -> None:
        if len(self._wants) < WANTS_MAX:
            self._wants[want.need] = msgspec.structs.replace(want, not_before=not_before)
            self._effects.append(fx.SetTimer(name=WANT_TIMER, at=not_before))

    def _pursue(self, now: int, state: ReplicatedState) -> None:
        """Put into the log what is due."""
        situation = self._situation
        if situation is None or not situation.synced:
            return
        later: list[int] = []
        for need, want in sorted(self._wants.items()):
            if self._open(need, state) is not None or any(sent.serves(need) for sent in self._sent.values()):
                del self._wants[need]  # that one serves as well
                continue
            if need[1] == "off" and self._open((want.target, "down"), state) is not None:
                continue  # what would power it on again comes to its end first
            if want.action != "on" and state.boot_ids.get(want.target, "") != want.boot_id:
                del self._wants[need]  # it has booted since: nothing is owed
                continue
            if now < want.not_before:
                later.append(want.not_before)
                continue
            if may_end_itself(situation, want.target):
                self._put(want, want.target, (), 1, now)
                continue
            if not situation.rights.fence and not want.by_operator:
                continue  # a change of the situation brings us here again
            if waits.holds_back_request(want.target, situation.postponed, by_operator=want.by_operator):
                self._tell_postponed(want)
                continue  # and so does the end of the postponement
            if not want.by_operator and want.action != "on":
                until = struck_by(want.target, want.boot_id, state, self._open_since, now)
                until = until or self._late.back_by(want.target, want.boot_id, now)
                if now < until:
                    self._tell_postponed(want)
                    later.append(until)  # or the end of that order brings us here again
                    continue
            self._request(want, now, state, situation)
            if need in self._wants:
                later.append(self._wants[need].not_before)
        if later:
            self._effects.append(fx.SetTimer(name=WANT_TIMER, at=min(later)))

    def _tell_postponed(self, want: DueRequest) -> None:
        if (want.target, want.boot_id) not in self._postponed:
            self._postponed.add((want.target, want.boot_id))
            self._report("warning", "fencing-postponed", target=want.target, cause=want.cause)

    def _request(self, want: DueRequest, now: int, state: ReplicatedState, situation: ev.Situation) -> None:
        levels = self._levels(want.target, state, want.action)
        owed = (want.target, want.boot_id, want.action == "on")
        attempt = self._failures.get(owed, (0, 0))[0] + 1
        sent = {
            each.target
            for each in self._sent.values()
            if each.action != "on" and each.boot_id == state.boot_ids.get(each.target, "")
        }
        going = sent | state.being_fenced
        spared = [name for name in situation.online if name not in going]

        def executor_of(online: Sequence[str]) -> str | None:
            return choose_executor(state, online, want.target, want.action, levels, self._facts, attempt, self.node)

        busy = occupied(want.target, want.boot_id, state)
        executor = executor_of([name for name in spared if name not in busy]) or executor_of(spared)
        if executor is None and executor_of(situation.online) is not None:
            self._keep(want, now + SECOND)  # who could do it is about to be fenced itself: one after the other
            return
        if executor is None and want.by_operator:
            executor, levels = self.node, ()  # to be refused there, for the record and the answer
        if executor is None:
            self._failures[owed] = (attempt, now)
            self._keep(want, now + pause_ns(attempt))
            about = {"target": want.target, "action": want.action, "cause": want.cause}
            if devices := dict.fromkeys(device.id for level in levels for device in level.devices):
                self._report("error", "fencing-devices-unusable", **about, devices=", ".join(devices))
            else:
                self._report("error", "fencing-no-executor", **about)
            return
        want = self._with_head_start(want, attempt, now, state, situation)
        self._put(want, executor, levels, attempt, now)

    def _with_head_start(
        self, want: DueRequest, attempt: int, now: int, state: ReplicatedState, situation: ev.Situation
    ) -> DueRequest:
        """Where the other side may be about to fence us, the one that should not win waits. This alone decides then: a graph gives
        `priority-fencing-delay` by another sum, so both might wait, and both shoot."""
        if want.by_operator or want.action == "on" or want.target in remote_names(state.cib):  # those shoot at nobody
            return want
        faulty, options = self._links.faulty(now, state), self._options(state)
        devices = read_devices(state.cib)
        position = race.position(
            state, situation, want.target, devices, faulty, options, self.token_ms, self.last_owners
        )
        if position is None:
            self._execution.turns.pop(want.target, None)
            return want
        turns = self._execution.turns_against(want.target, want.boot_id)
        if attempt > 1 and turns is not None:
            delay_ms = turns.retry_delay_ms(now, is_faulty=position.is_faulty)
        else:
            self._execution.turns[want.target] = position.turns(want.boot_id, now, is_first_attempt=attempt == 1)
            delay_ms = position.first_delay_ms + (
                2 * position.delay_ms if attempt > 1 else 0
            )  # another node has had the first turn
        if delay_ms == want.delay_ms:
            return want
        if delay_ms:
            self._report("notice", "fencing-head-start", target=want.target, delay_ms=str(delay_ms))
        return msgspec.structs.replace(want, delay_ms=delay_ms)

    def _put(self, want: DueRequest, executor: str, levels: Sequence[FenceLevel], attempt: int, now: int) -> None:
        del self._wants[want.need]
        self._number += 1
        turns = (
            self._execution.turns_against(want.target, want.boot_id)
            if want.action != "on" and not want.by_operator
            else None
        )
        turns_ms = (
            2 * turns.delay_ns // MILLISECOND * len(levels[1:]) if turns else 0
        )  # each further level may wait for a turn
        request = entries.FenceRequest(
            id=want.id or self._new_id(),
            target=want.target,
            boot_id=want.boot_id,
            action=want.action,
            origin=self.node,
            client=want.client,
            executor=executor,
            devices=tuple(dict.fromkeys(device.id for level in levels for device in level.devices)),
            timeout_ms=total_timeout_ms(levels, want.action, want.target, want.id, want.timeout_ms, self._facts)
            + turns_ms,
            delay_ms=want.delay_ms,
            cause=in_words(want.cause),
            at=self._wall.seconds(now),
            attempt=attempt,
            said=entries.coded(want.cause),
        )
        self._sent[request.id] = want
        if want.by_operator:
            self._asked[request.id] = want
        self._report(
            "notice",
            "fencing-requested",
            target=want.target,
            action=want.action,
            executor=executor,
            cause=want.cause,
            attempt=str(attempt),
            request=request.id,
        )
        self._effects.append(fx.Log(entry=request))

    def _new_id(self) -> str:
        digest = hashlib.sha256(f"fence:{self.node}:{self._incarnation}:{self._number}".encode()).hexdigest()
        return f"{digest[:8]}-{digest[8:12]}-{digest[12:16]}-{digest[16:20]}-{digest[20:32]}"

    @staticmethod
    def _open(need: Need, state: ReplicatedState) -> FenceState | None:
        """An open request that serves the need."""
        for fence in state.fences.values():
            request = fence.request
            if not fence.is_open or not serves(request.target, request.action, need):
                continue
            if need[1] == "on" or state.boot_ids.get(request.target, "") == request.boot_id:
                return fence
        return None

    def _ask_again(self, now: int, state: ReplicatedState) -> None:
        """An operator's request that a change of view made void before it was begun is asked for anew."""
        for key, want in sorted(self._asked.items()):
            fence = state.fences.get(key)
            if key in self._sent or (fence is not None and fence.result is None):
                continue  # on its way
            del self._asked[key]
            if fence is None or fence.result is None:
                continue  # forgotten with the state of another partition: what was done is not known, so not done twice
            if fence.result.void and state.boot_ids.get(want.target, "") == want.boot_id:
                self._keep(msgspec.structs.replace(want, id=""), now)

    def _guard(self, now: int, state: ReplicatedState) -> None:
        """A request whose executor is gone, or that never came to its end, has an unknown outcome: it must not be
        counted on, and the need stays."""
        situation = self._situation
        if situation is None or not situation.synced or situation.dc != self.node:
            return
        for fence in list(state.fences.values()):
            request = fence.request
            if not fence.is_open or request.id in self._given_up:
                continue
            reason: Said = ""
            if state.presence(request.executor) not in (Presence.ONLINE, Presence.JOINING):
                reason = say("reasons.executor-gone", node=request.executor)
            elif now >= self._deadline(request, now):
                reason = say("reasons.executor-silent", node=request.executor)
            if reason:
                self._given_up.add(request.id)
                self._effects.append(fx.Log(entry=self._unknown(request, reason, now)))
        self._set_guard(now, state)

    def _deadline(self, request: entries.FenceRequest, now: int) -> int:
        since = self._open_since.setdefault(request.id, now)
        return since + (request.timeout_ms + max(0, request.delay_ms)) * MILLISECOND + GUARD_MARGIN_NS

    def _set_guard(self, now: int, state: ReplicatedState, at: int | None = None) -> None:
        times = [
            self._deadline(fence.request, now)
            for fence in state.fences.values()
            if fence.is_open and fence.request.id not in self._given_up
        ]
        if at is not None:
            times.append(at)
        if times:
            self._effects.append(fx.SetTimer(name=GUARD_TIMER, at=min(times)))

    def _unknown(self, request: entries.FenceRequest, reason: Said, now: int) -> entries.FenceResult:
        return entries.FenceResult(
            id=request.id,
            target=request.target,
            boot_id=request.boot_id,
            action=request.action,
            executor=request.executor,
            device="",
            confirmed=False,
            unknown=True,
            reason=in_words(reason),
            at=self._wall.seconds(now),
            said=entries.coded(reason),
        )

    def _learn_agents(self, state: ReplicatedState) -> None:
        """Metadata of the devices' agents, once for each configuration, long before it is needed."""
        at = state.cib.configuration_changes
        if at == self._configuration_at:
            return
        self._configuration_at = at
        known, self._agents = self._agents, agents(state.cib)
        for agent in sorted(self._agents - known):  # one that cannot tell is asked again when it is needed
            if agent not in self._facts and agent not in self._metadata_asked:
                self._metadata_asked.add(agent)
                self._effects.append(fx.LoadMetadata(agent=f"stonith:{agent}"))

    def _metadata(self, event: ev.MetadataLoaded, now: int, state: ReplicatedState) -> None:
        if not event.agent.startswith("stonith:"):
            return
        agent = event.agent.removeprefix("stonith:")
        self._metadata_asked.discard(agent)
        try:
            if event.xml is None:
                raise ValueError(event.error or "no metadata")
            self._facts[agent] = parse_agent(event.xml, event.agent)
        except (AgentError, ValueError) as error:
            self._report("warning", "fence-agent-metadata", agent=agent, error=str(error))
        self._effects += self._execution.metadata(agent, now, state)

    def _report(self, severity: str, code: str, **fields: Said) -> None:
        told = {name: in_words(field) for name, field in fields.items()}
        self._effects.append(fx.Report(severity=severity, code=code, fields=told))
