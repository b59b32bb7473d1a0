"""The fencing state machine of one node: it requests fencing (as DC or for an operator), tracks the requests, and
executes those assigned to it.

This module decides when a request is put into the replicated log, when an open request makes a new one unnecessary, how
long to wait before a retry, and when a request whose executor is gone has an unknown outcome. The scheduler and the
operator decide which node is fenced and why. `plan` chooses the devices and steps, and `execution` runs them.

A command to a fence device cannot be revoked, so it may hit a target that has rebooted in the meantime. That node boots
again and need not be fenced for this (`race`).

A needed fencing is never given up. Each failure doubles the backoff (1 s to 60 s), and only success, a newer boot of
the target or an operator's confirmation ends the retries. A request names the target's boot id, so that a node that has
since rebooted is not fenced because of its earlier boot.

Source: the project's rules of the log 4 and 8.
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

LOST_RETRY_NS = 200 * MILLISECOND  # The delay before resubmitting an entry that the log lost.
GUARD_MARGIN_NS = 30 * SECOND  # A request's outcome counts as unknown this long after its own timeout.
WANTS_MAX = 1_000
WORD_NS = 20 * SECOND  # An operator's confirmation that the log lost is resubmitted for this long.

WANT_TIMER = "fencing-want"
GUARD_TIMER = "fencing-guard"
WORD_TIMER = "fencing-word"


class Fencer(ManagerPart):
    """Requests and executes fencing. Every node has one.

    The DC's controller calls `request_fencing`, `retain_only` and `drop_cluster_requests`. `on_operator_request` is
    called on any node.

    The keys of its agent runs begin with "fence:"; it ignores the exits of other agents.
    """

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
        self._facts: dict[str, AgentFacts] = {}  # By agent name.
        self._metadata_asked: set[str] = set()
        self._wall = WallTime()
        self._execution = FenceExecution(node, self._facts, self._wall, token_ms)
        self._situation: ev.Situation | None = None
        self._incarnation = 0
        self._number = 0
        # Fencings that are needed and have not been submitted to the log.
        self._wants: dict[Need, DueRequest] = {}
        self._sent: dict[str, DueRequest] = {}  # By request id: submitted to the log, but not applied yet.
        # Operators' requests that have no result yet, by the id of the logged request that satisfies them.
        self._asked: dict[str, DueRequest] = {}
        self._absent: tuple[str, ...] = ()  # The absent nodes in the last synchronized situation.
        # (target, boot id, whether the action is `on`) -> (number of failures, time of the last one in ns).
        self._failures: dict[tuple[str, str, bool], tuple[int, int]] = {}
        self._open_since: dict[str, int] = {}
        self._late = LateOrders(token_ms)
        self._given_up: set[str] = set()  # Requests for which this node has submitted an unknown outcome.
        # Operators' confirmations in flight, each with its retry deadline.
        self._words: dict[str, tuple[entries.FenceResult, int]] = {}
        # (target, boot id) pairs whose postponement has been logged.
        self._postponed: set[tuple[str, str]] = set()
        self._links = OwnLinks(node, token_ms)
        self.takeovers = Takeovers(node)
        self._liars: dict[str, str] = {}  # The distrusted devices, as last reported.
        self._configuration_at = -1
        self._agents: frozenset[str] = frozenset()  # The devices' agents as of `_configuration_at`.
        self._effects: list[fx.Effect] = []

    def running(self) -> tuple[str, ...]:
        """Return the ids of the requests that this node has accepted and whose result is not in the log yet."""
        return self._execution.running()

    def devices(self, state: ReplicatedState, target: str | None = None) -> tuple[str, ...]:
        """Return the ids of the enabled devices. With `target`, return those that may fence it, in the order in which
        they are tried.
        """
        if target is None:
            return tuple(device.id for device in read_devices(state.cib))
        found = [device.id for level in self._levels(target, state) for device in level.devices]
        return tuple(dict.fromkeys(found))

    def attempt(self, target: str, state: ReplicatedState) -> tuple[str, ...]:
        """Return the devices of the open request to fence a lost node, in the order in which they are tried."""
        fence = self._open((target, "down"), state)
        return () if fence is None else fence.request.devices

    def failed(self, target: str, state: ReplicatedState) -> tuple[Said, Said] | None:
        """Return (cause, reason) of the last attempt to fence the target's current boot, or None if that did not fail.

        If no node could be asked to make the attempt, only the DC knows of the failure.
        """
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
        """Return whether an operator's request will still lead to a result in the log, or to another attempt from this
        node.
        """
        need = need_of(target, action, True)
        if need in self._wants or self._open(need, state) is not None:
            return True
        boot_id = state.boot_ids.get(target, "")
        wants = (*self._sent.values(), *self._asked.values())
        return any(want.serves(need) and (want.action == "on" or want.boot_id == boot_id) for want in wants)

    def withdraw(self, target: str, action: str) -> bool:
        """Withdraw an operator's request that no client waits for any more.

        Return True if it had not been submitted yet; it then never will be. The cluster's own request for the same
        target stays.
        """
        need = need_of(target, action, True)
        is_operators = need in self._wants and self._wants[need].by_operator
        if is_operators:
            del self._wants[need]
        return is_operators

    def is_final(self, result: entries.FenceResult) -> bool:
        """Return whether a failed result is final for the operator who asked. Only a request that never began is tried
        again.
        """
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
                # A rejected confirmation changes nothing.
                if not (event.rc and isinstance(event.entry, entries.FenceResult)):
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
        # If a returned node is lost again, its fencing starts over without backoff.
        returned = {*self._absent} & {*situation.online}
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
            # The other nodes rely on this node to self-fence.
            if request.boot_id == state.boot_ids.get(self.node, ""):
                self._report("critical", "self-fencing", cause=request.cause, by=request.executor)
                how = "off" if request.action == "off" else "reboot"
                self._effects.append(fx.StopNode(how=how, cause=f"to be fenced, by its own end: {request.cause}"))

    def _obey(self, result: entries.FenceResult, state: ReplicatedState) -> None:
        """Self-fence if a result says that this node has been fenced: the device, or the operator who confirmed it, was
        wrong.

        The other nodes rely on this node being down, so it goes down at once. `fence-reaction` offers no milder option,
        because merely stopping the cluster stack would leave the services running while they are started elsewhere.
        """
        if result.target != self.node or not result.confirmed or result.void or result.action == "on":
            return
        if result.boot_id != state.boot_ids.get(self.node, "") or result.device == LAPSE:
            # The result is true: it concerns an earlier boot, or only says that this node's services have stopped.
            return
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
            # Nothing was done, and the target has not rebooted.
            self._keep(msgspec.structs.replace(asked, id=""), now)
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
        """Report the devices whose success report has newly been refuted.

        Every node does this, because each keeps its own record of how well fencing works.
        """
        known, self._liars = self._liars, liars(state)
        for device, target in sorted(self._liars.items()):
            if known.get(device) != target:
                self._report("error", "fencing-refuted", device=device, target=target)

    def _lost(self, event: ev.EntryLost, now: int, state: ReplicatedState) -> None:
        entry = event.entry
        if isinstance(entry, entries.FenceRequest):
            want = self._sent.pop(entry.id, None)
            self._asked.pop(entry.id, None)  # It is tracked again under the id of the request that replaces it.
            if want is not None and want.need not in self._wants:
                self._keep(want, now + LOST_RETRY_NS)
        elif isinstance(entry, entries.FenceResult):
            if entry.unknown:
                self._given_up.discard(entry.id)
                self._set_guard(now, state, at=now + LOST_RETRY_NS)
            elif entry.by_hand:
                if event.cause not in NO_ROOM:  # It was in flight. The log queues it until it can be sent.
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
        """Resubmit lost operator confirmations, unless their deadline has passed or the node has rebooted since."""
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
        """Request a fencing for the DC's transition graph.

        The request is submitted at once, or after the backoff for earlier failures. It is not submitted if an open
        request satisfies the same need. The outcome arrives as an `Applied(FenceResult)` for the target.
        """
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
        """Drop the cluster's due requests that a new transition graph does not contain. Requests that are already open
        run to completion.
        """
        kept = {need_of(target, action, False) for target, action in needs}
        self._wants = {need: want for need, want in self._wants.items() if want.by_operator or need in kept}
        return []

    def release(self) -> None:
        """Drop the due requests that do not come from an operator, because this node is no longer the DC."""
        self._wants = {need: want for need, want in self._wants.items() if want.by_operator}

    def asked(
        self,
        request: protocol.FenceAsked | protocol.FenceConfirmed,
        user: str,
        now: int,
        state: ReplicatedState,
        wall: int,
    ) -> list[fx.Effect]:
        """Handle an operator's request or confirmation. The reply is the `FenceResult` for its target that reaches the
        log.
        """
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
        """Submit the requests that are due to the log, and set the timer for the rest."""
        situation = self._situation
        if situation is None or not situation.synced:
            return
        later: list[int] = []
        for need, want in sorted(self._wants.items()):
            if self._open(need, state) is not None or any(sent.serves(need) for sent in self._sent.values()):
                del self._wants[need]  # The other request satisfies this need too.
                continue
            if need[1] == "off" and self._open((want.target, "down"), state) is not None:
                continue  # Let the open request finish first: it would power the node on again.
            if want.action != "on" and state.boot_ids.get(want.target, "") != want.boot_id:
                del self._wants[need]  # The target has rebooted, so no fencing is needed.
                continue
            if now < want.not_before:
                later.append(want.not_before)
                continue
            if may_end_itself(situation, want.target):
                self._put(want, want.target, (), 1, now)
                continue
            if not situation.rights.fence and not want.by_operator:
                continue  # This is checked again when the situation changes.
            if waits.holds_back_request(want.target, situation.postponed, by_operator=want.by_operator):
                self._tell_postponed(want)
                continue  # This is checked again when the postponement ends.
            if not want.by_operator and want.action != "on":
                until = struck_by(want.target, want.boot_id, state, self._open_since, now)
                until = until or self._late.back_by(want.target, want.boot_id, now)
                if now < until:
                    self._tell_postponed(want)
                    later.append(until)  # It is also checked again when the late order ends.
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
            # The only possible executor is about to be fenced itself, so wait for that.
            self._keep(want, now + SECOND)
            return
        if executor is None and want.by_operator:
            # Execution will fail here, which gives a history entry and a reply.
            executor, levels = self.node, ()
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
        """Return the request with its fencing delay: if the other partition may be about to fence this one, the one
        that should lose waits.

        This replaces the delay from the transition graph. The graph computes `priority-fencing-delay` from a different
        sum, so both partitions might wait and then fence each other.
        """
        # A remote node fences no one.
        if want.by_operator or want.action == "on" or want.target in remote_names(state.cib):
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
            # If this is a retry, another node has had the first turn.
            delay_ms = position.first_delay_ms + (2 * position.delay_ms if attempt > 1 else 0)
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
        # Each further level may have to wait for a turn.
        turns_ms = 2 * turns.delay_ns // MILLISECOND * len(levels[1:]) if turns else 0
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
        """Return an open request that satisfies the need, or None."""
        for fence in state.fences.values():
            request = fence.request
            if not fence.is_open or not serves(request.target, request.action, need):
                continue
            if need[1] == "on" or state.boot_ids.get(request.target, "") == request.boot_id:
                return fence
        return None

    def _ask_again(self, now: int, state: ReplicatedState) -> None:
        """Retry the operators' requests that a membership change voided before they began."""
        for key, want in sorted(self._asked.items()):
            fence = state.fences.get(key)
            if key in self._sent or (fence is not None and fence.result is None):
                continue  # It is still in flight.
            del self._asked[key]
            if fence is None or fence.result is None:
                # It was lost in a merge with another partition. Its outcome is unknown, so it is not repeated.
                continue
            if fence.result.void and state.boot_ids.get(want.target, "") == want.boot_id:
                self._keep(msgspec.structs.replace(want, id=""), now)

    def _guard(self, now: int, state: ReplicatedState) -> None:
        """On the DC, submit an unknown outcome for each request whose executor is gone or whose deadline has passed.

        Such a request must not be relied on, and the fencing is still needed.
        """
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
        """Load the metadata of the devices' agents once per configuration, long before it is needed."""
        at = state.cib.configuration_changes
        if at == self._configuration_at:
            return
        self._configuration_at = at
        known, self._agents = self._agents, agents(state.cib)
        # An agent whose metadata fails to load is asked again when it is needed.
        for agent in sorted(self._agents - known):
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
