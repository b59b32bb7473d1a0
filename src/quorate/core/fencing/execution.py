"""The executor's side of fencing: one job for each request that this node was asked to carry out.

Decided here: when the next agent is run, what its end means, when the request is done or has failed. A job goes on only
while the request is open, this node has the right to fence, and the target has not booted since; this is asked again
before each agent is run, also after a delay. While this node is between views a job waits. An agent under way is
never cut short: half a reboot is worse than a whole one.

A device takes as many actions at once as it may (`pcmk_action_limit`); what comes beyond that waits here. The device's own
monitor is not counted: a check that hangs must not hold up a fencing. Virtual devices (`watchdog_fencing`) only let time pass.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.replication.refuted import doubted_for, ends_at_once
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import options_at
from quorate.model.fencing.devices import (
    CHECK_TIMEOUT_MS,
    UNKNOWN_AGENT,
    AgentFacts,
    Device,
    read_devices,
    too_late,
)
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.sentences import Said, say
from quorate.model.words import in_words

from .plan import (
    REASON_CHARS_MAX,
    FenceLevel,
    FenceStep,
    bounded,
    levels_for,
    may_end_itself,
    questions,
    reason_of,
    steps_of,
    together,
    why_nobody,
)
from .turns import Turns
from .wall import WallTime
from .watchdog_fencing import WATCHDOG_AGENT, Ways, ways

CONTROLLER = "quorate-controller"  # the client of the DC's own requests
STATUS_OFF = 2  # exit code of a fence agent's `status`
JOB_TIMER = "fencing-job:"
_STEPS = {"off": "reasons.step-off", "on": "reasons.step-on", "reboot": "reasons.step-reboot"}
METADATA_WAIT_NS = 5 * SECOND  # then the agent is taken to be as most are
LIST_VALID_NS = 60 * SECOND  # how long a device's list of hosts is believed, as Pacemaker
LEAVES_TOKENS, LEAVES_NS = 5, 5 * SECOND  # a member that is off has left the view after so many tokens and so long
LOOK_AGAIN_NS = 10 * SECOND  # while a further attempt waits for its turn, the device is asked so often whether the target is off
RETRY_SHARE = 0.7  # an action that has used more of its timeout is not tried again, as Pacemaker


class FenceJob(msgspec.Struct):
    """One request under way. `level`, `step`: where it stands. `agent_key`: of the agent that runs now, "" if none."""

    request: entries.FenceRequest
    deadline: int
    acts_at: int  # when its delay is over
    levels: tuple[FenceLevel, ...] = ()
    level: int = -1
    steps: list[FenceStep] = msgspec.field(default_factory=list)
    step: int = 0
    tries: int = 0
    runs: int = 0
    agent_key: str = ""
    began: int = 0  # the first try of the step or the question under way: all its tries share one timeout
    check: Device | None = None  # the agent that runs now only asks this device whether it knows the target
    questions: int = 0  # to it
    checked: set[str] = msgspec.field(default_factory=set)
    waits_until: int = 0
    waits_for: set[str] = msgspec.field(default_factory=set)  # agents whose metadata is awaited
    held: bool = False  # between views
    passes_at: int = 0  # when the wait of a virtual device is over
    queued: tuple[Device, str, int] | None = None  # device, action, timeout: waits until the device has room
    device: str = ""  # on which the agent runs
    action: str = ""  # which it was given last
    was_absent: bool = False  # the target, when this began
    was_off: bool = False  # the device said so before it was asked to switch it off
    acted: bool = False  # an agent has done something to the target
    off_by: str = ""  # the device that has just said that the target is off, while it was a member
    off_at: int = 0  # when it said so
    told: bool = False  # the result is in the log or on its way; what follows (`on` after `off`) is a courtesy
    reasons: list[Said] = msgspec.field(default_factory=list)
    looks: set[str] = msgspec.field(default_factory=set)  # keys of agents that say whether the target's power is off

    @property
    def acts(self) -> bool:
        """An agent is doing something to the target, or has done all. It cannot be called back."""
        return not self.told and (bool(self.agent_key) and self.check is None or bool(self.off_by))


class FenceExecution:
    """`results` are what this node has said and the log has not yet taken: said again when lost."""

    def __init__(self, node: str, facts: Mapping[str, AgentFacts], wall: WallTime, token_ms: int) -> None:
        self.node = node
        self._leaves_ns = LEAVES_NS + LEAVES_TOKENS * token_ms * MILLISECOND
        self.jobs: dict[str, FenceJob] = {}
        self.results: dict[str, entries.FenceResult] = {}
        self.turns: dict[str, Turns] = {}  # by target, of the races that this node has asked to fence in
        self._facts = facts
        self._wall = wall
        self._lists: dict[str, tuple[int, frozenset[str], Device]] = {}  # device -> read at, hosts, as it was configured
        self._listless: dict[str, Device] = {}  # have never given a list, as they are configured: asked for a node's status instead
        self._situation: ev.Situation | None = None
        self._effects: list[fx.Effect] = []

    def running(self) -> tuple[str, ...]:
        """Requests taken on and not yet answered in the log."""
        return tuple(sorted({key for key, job in self.jobs.items() if not job.told} | set(self.results)))

    def turns_against(self, target: str, boot_id: str) -> Turns | None:
        """Return this partition's turns if it races against this boot of the target."""
        turns = self.turns.get(target)
        return turns if turns is not None and turns.boot_id == boot_id else None

    # ---- inputs -----------------------------------------------------------------------------------------------------

    def begin(self, request: entries.FenceRequest, now: int, state: ReplicatedState) -> list[fx.Effect]:
        """The request is committed and names this node."""
        fence = state.fences.get(request.id)
        if request.id in self.jobs or fence is None or not fence.is_open:
            return []
        delay_ms = max(0, request.delay_ms)
        job = FenceJob(
            request=request,
            deadline=now + (request.timeout_ms + delay_ms) * MILLISECOND,
            acts_at=now + delay_ms * MILLISECOND,
            was_absent=not is_present(state.presence(request.target)),
        )
        self.jobs[request.id] = job
        if request.target == self.node and request.action != "on":
            if self._situation is not None and may_end_itself(self._situation, self.node) and not request.devices:
                self._report("critical", "self-fencing", job, cause=request.cause)
                how = "off" if request.action == "off" else "reboot"
                self._effects.append(
                    fx.StopNode(how=how, cause=f"no quorum, no-quorum-policy=suicide: {request.cause}")
                )
                return self._take()
            self._finish(job, now, reason=say("reasons.own-fencing"))
            return self._take()
        self._report("notice", "fencing-begun", job, devices=" ".join(request.devices), cause=request.cause)
        run = {device.agent for device in read_devices(state.cib) if device.id in request.devices}
        job.waits_for = run - set(self._facts) - {WATCHDOG_AGENT}
        if job.waits_for:
            self._effects += [fx.LoadMetadata(agent=f"stonith:{agent}") for agent in sorted(job.waits_for)]
            self._wait(job, now + METADATA_WAIT_NS)
        else:
            self._be_delayed(job, now, state)
        return self._take()

    def _be_delayed(self, job: FenceJob, now: int, state: ReplicatedState) -> None:
        """The agents' metadata is here, or was waited for long enough."""
        job.waits_for.clear()
        if now < job.acts_at:
            self._wait(job, min(job.acts_at, now + LOOK_AGAIN_NS) if job.request.attempt > 1 else job.acts_at)
            if not job.looks:
                self._look(job, now, state)
        else:
            self._next_level(job, now, state)

    def _look(self, job: FenceJob, now: int, state: ReplicatedState) -> None:
        """The target of a race has a head start. If its power is off, it shoots at nobody: then there is nothing to wait for. A delay
        that somebody has chosen is kept."""
        is_chosen = options_at(state.cib, self._wall.local).priority_fencing_delay_ms is not None
        is_race = self._situation is not None and not self._situation.exclusive and not is_chosen
        if not is_race or not job.was_absent or job.request.client != CONTROLLER:
            return
        levels = self._levels(job.request, state)
        devices = levels[0].devices if levels else ()
        facts = {device.id: self._facts.get(device.agent, UNKNOWN_AGENT) for device in devices}
        if any(device.wait_ms or not facts[device.id].supports("status") for device in devices):
            return
        for number, device in enumerate(devices):
            key = f"fence:{job.request.id}:look{number}-{(job.acts_at - now) // SECOND}"
            job.looks.add(key)
            timeout_ms = min(device.action_timeout_ms("status", CHECK_TIMEOUT_MS), (job.acts_at - now) // MILLISECOND)
            self._effects.append(self._run_of(key, device, "status", max(1, timeout_ms), job, state))

    def _looked(self, job: FenceJob, event: ev.AgentExited, now: int, state: ReplicatedState) -> None:
        job.looks.discard(event.key)
        if event.rc != STATUS_OFF or event.timed_out:
            job.looks.clear()  # what the others say does not matter any more
        elif not job.looks and job.level < 0 and not job.told and now < job.acts_at:
            self._report("notice", "fencing-at-once", job)
            job.was_off = True
            job.acts_at, job.waits_until = now, 0
            self._go_on(job, now, state)

    def metadata(self, agent: str, now: int, state: ReplicatedState) -> list[fx.Effect]:
        for job in list(self.jobs.values()):
            if agent in job.waits_for:
                job.waits_for.discard(agent)
                if not job.waits_for:
                    self._be_delayed(job, now, state)
        return self._take()

    def situation(self, situation: ev.Situation, now: int, state: ReplicatedState) -> list[fx.Effect]:
        self._situation = situation
        if not situation.synced:
            for job in self.jobs.values():
                job.passes_at = 0  # the target may be back meanwhile: what is counted on is counted from the start
            return []
        for key, result in sorted(self.results.items()):
            fence = state.fences.get(key)
            if fence is None or not fence.is_open:
                del self.results[key]
            else:
                self._effects.append(fx.Log(entry=result))
        for job in list(self.jobs.values()):
            if job.acts and self._is_forgotten(job, state):
                about = {"cause": job.request.cause, "attempt": str(job.request.attempt)}
                self._report("notice", "fencing-requested", job, executor=self.node, **about)
                self._effects.append(fx.Log(entry=job.request))
                continue
            if job.held:
                job.held = False
                self._go_on(job, now, state)
            elif job.off_by:
                self._believe(job, now, state)
            elif not job.agent_key and not job.told and (self._obstacle(job, now, state) or self._counts_anew(job)):
                self._go_on(job, now, state)
        self._make_room(now, state)
        return self._take()

    @staticmethod
    def _counts_anew(job: FenceJob) -> bool:
        """The wait of a virtual device was broken off by a change of view."""
        return (
            0 <= job.level
            and job.step < len(job.steps)
            and bool(job.steps[job.step].device.wait_ms)
            and not job.passes_at
        )

    def timer(self, name: str, now: int, state: ReplicatedState) -> list[fx.Effect]:
        job = self.jobs.get(name.removeprefix(JOB_TIMER))
        if job is None or job.agent_key or not job.waits_until or now < job.waits_until:
            return []
        job.waits_until = 0
        if job.waits_for or job.level < 0 and now < job.acts_at:
            self._be_delayed(job, now, state)
        else:
            self._go_on(job, now, state)
        return self._take()

    def settled(self, result: entries.FenceResult, now: int) -> list[fx.Effect]:
        """A result took its place in the log, ours or another's."""
        self.results.pop(result.id, None)
        job = self.jobs.get(result.id)
        if job is not None and not job.told:
            job.told = True  # nothing more to say; an agent under way comes to its end
            if not job.agent_key:
                self._drop(job)
        return self._take()

    def lost(self, result: entries.FenceResult, state: ReplicatedState) -> list[fx.Effect]:
        """Our result did not get into the log: it is said again, at the latest in the next view."""
        kept = self.results.get(result.id)
        fence = state.fences.get(result.id)
        if kept is None or fence is None or not fence.is_open:
            self.results.pop(result.id, None)
            return []
        if self._situation is not None and self._situation.synced:
            return [fx.Log(entry=kept)]
        return []

    def exited(self, event: ev.AgentExited, now: int, state: ReplicatedState) -> list[fx.Effect]:
        job = self.jobs.get(event.key.split(":")[1]) if event.key.count(":") == 2 else None
        if job is not None and event.key in job.looks:
            self._looked(job, event, now, state)
            return self._take()
        if job is None or event.key != job.agent_key:
            return []
        fine = event.rc == 0 and not event.timed_out
        about = {"device": job.device, "step": job.action, "target": job.request.target}
        self._effects += fx.agent_reports(event.errors, failed=not fine, **about)
        job.agent_key = job.device = ""
        device, job.check = job.check, None
        if device is not None:
            self._checked(job, device, event, now, state)
        else:
            self._stepped(job, event, now, state)
        self._make_room(now, state)
        return self._take()

    # ---- the way of a job -------------------------------------------------------------------------------------------

    def _go_on(self, job: FenceJob, now: int, state: ReplicatedState) -> None:
        if job.off_by:
            self._believe(job, now, state)
        elif job.queued is not None:
            if not self._stopped(job, now, state):
                self._make_room(now, state)
        elif job.level < 0:
            self._next_level(job, now, state)
        else:
            self._run(job, now, state)

    def _next_level(self, job: FenceJob, now: int, state: ReplicatedState) -> None:
        if self._stopped(job, now, state):
            return
        if job.level < 0:
            job.levels = self._levels(job.request, state)
        job.level += 1
        if job.level >= len(job.levels):
            self._finish(job, now, reason=together(job.reasons) or why_nobody(state, job.request.target))
            return
        request = job.request
        default_ms = self._step_timeout_ms(state, request)
        job.steps = steps_of(job.levels[job.level], request.action, request.target, request.id, default_ms, self._facts)
        job.step, job.tries, job.passes_at, job.began = 0, 0, 0, 0
        wait_ns = self._wait_for_turn_ns(job, now) if job.level and not job.steps[0].device.wait_ms else 0
        if not wait_ns:
            self._run(job, now, state)
            return
        self._report("info", "fencing-delayed", job, device=job.steps[0].device.id, delay_ms=str(wait_ns // MILLISECOND))
        job.acts_at += wait_ns  # this wait is not measured as the device's time
        self._wait(job, now + wait_ns)

    def _wait_for_turn_ns(self, job: FenceJob, now: int) -> int:
        """Return how long an order that follows a failed one must wait, so that it does not cross an order of the other partition."""
        request = job.request
        turns = self.turns_against(request.target, request.boot_id)
        is_race = job.was_absent and not job.was_off and request.client == CONTROLLER and request.action != "on"
        return turns.wait_ns(now) if turns is not None and is_race else 0

    def _ways(self, target: str, state: ReplicatedState) -> Ways:
        return ways(options_at(state.cib, self._wall.local), self._situation, state.presence(target), target)

    def _levels(self, request: entries.FenceRequest, state: ReplicatedState) -> tuple[FenceLevel, ...]:
        usable = self._ways(request.target, state)
        doubted = doubted_for(state, request.target)
        levels = levels_for(state.cib, request.target, self._facts, usable, action=request.action, doubted=doubted)
        return tuple(
            level
            for level in levels
            if all(device.id in request.devices and self.node not in device.banned for device in level.devices)
        )

    def _step_timeout_ms(self, state: ReplicatedState, request: entries.FenceRequest) -> int:
        return min(options_at(state.cib, self._wall.local).stonith_timeout_ms, request.timeout_ms)

    def _run(self, job: FenceJob, now: int, state: ReplicatedState) -> None:
        """Run the present step: first its device may have to be asked, then its delay must have passed."""
        if self._stopped(job, now, state):
            return
        step = job.steps[job.step]
        if step.device.wait_ms:
            self._let_pass(job, step, now, state)
            return
        if not self._knows(job, step.device, now, state):
            return
        if job.tries == 0 and step.delay_ms and job.request.delay_ms >= 0:
            job.tries = 1
            self._report("info", "fencing-delayed", job, device=step.device.id, delay_ms=str(step.delay_ms))
            self._wait(job, now + step.delay_ms * MILLISECOND)
            return
        job.tries = max(1, job.tries)
        self._start_agent(job, step.device, step.action, self._time_left(job, step.timeout_ms, now), now, state)

    @staticmethod
    def _time_left(job: FenceJob, timeout_ms: int, now: int) -> int:
        return max(1, timeout_ms - (now - job.began) // MILLISECOND) if job.began else timeout_ms

    def _let_pass(self, job: FenceJob, step: FenceStep, now: int, state: ReplicatedState) -> None:
        """Wait for a virtual device, until the target's promise has expired."""
        if state.presence(job.request.target) is Presence.JOINING:  # in a moment it is back, and spared
            job.passes_at = 0
            self._wait(job, now + SECOND)
            return
        usable = self._ways(job.request.target, state)
        wait_ms = usable.wait_ms(step.device)
        if not wait_ms:
            self._level_failed(job, say("reasons.device-gone", device=step.device.id), now, state)
            return
        over_at = usable.over_at(step.device)
        if not job.passes_at:
            self._report("notice", "fencing-waits", job, device=step.device.id, wait_ms=str(wait_ms))
        job.passes_at = over_at or now + SECOND  # a member first has to fence itself and leave the view
        if now >= job.passes_at:
            self._step_done(job, now, state)
        else:
            self._wait(job, job.passes_at)

    def _knows(self, job: FenceJob, device: Device, now: int, state: ReplicatedState) -> bool:
        """Whether the device can fence the target; if it must be asked, the answer continues the job."""
        question = self._question(device)
        target = job.request.target
        if not question or device.id in job.checked:
            return True
        known = self._last_list(device) if question == "list" else None
        if known is not None and now - known[0] < LIST_VALID_NS:
            if device.alias(target).lower() in known[1]:
                job.checked.add(device.id)
                return True
            self._level_failed(job, say("reasons.not-on-list", device=device.id, node=target), now, state)
            return False
        job.check = device
        job.questions += 1
        timeout_ms = device.action_timeout_ms(question, CHECK_TIMEOUT_MS)
        self._start_agent(job, device, question, self._time_left(job, timeout_ms, now), now, state)
        return False

    def _question(self, device: Device) -> str:
        """What it is asked to know whether it can fence a node; "" if that is known."""
        asked = questions(device, self._facts.get(device.agent, UNKNOWN_AGENT))
        return asked[-1 if self._listless.get(device.id) == device else 0] if asked else ""

    def _last_list(self, device: Device) -> tuple[int, frozenset[str], Device] | None:
        known = self._lists.get(device.id)
        return known if known is not None and known[2] == device else None

    def _without_list(self, job: FenceJob, device: Device, event: ev.AgentExited) -> bool | None:
        """Whether a device whose list has failed knows the target, by its last list. None: it has never given one, and may be asked for the
        status."""
        last = self._last_list(device)
        if last is not None:
            self._report("warning", "fencing-list-failed", job, device=device.id, reason=reason_of(event), instead="its last list")
            return device.alias(job.request.target).lower() in last[1]
        can_be_asked = len(questions(device, self._facts.get(device.agent, UNKNOWN_AGENT))) > 1
        if can_be_asked and not event.missing and not event.alive:
            self._report("warning", "fencing-list-failed", job, device=device.id, reason=reason_of(event), instead="status")
            self._listless[device.id] = device
            return None
        return False

    def _checked(self, job: FenceJob, device: Device, event: ev.AgentExited, now: int, state: ReplicatedState) -> None:
        target = job.request.target
        question = job.action
        if not self._question(device):  # its metadata came meanwhile: there was nothing to ask
            job.questions = job.began = 0
            self._drop(job) if job.told else self._run(job, now, state)
            return
        answered = not event.timed_out and event.rc in ((0,) if question == "list" else (0, 2))
        timeout_ms = device.action_timeout_ms(question, CHECK_TIMEOUT_MS)
        if not answered and not job.told and job.questions < device.tries(question) and self._has_time(job, timeout_ms, event, now):
            self._run(job, now, state)
            return
        job.questions = job.began = 0
        knows = answered
        if answered and question == "list":
            self._lists[device.id] = (now, parse_hosts(event.output), device)
            knows = device.alias(target).lower() in self._lists[device.id][1]
        elif question == "list" and not job.told:
            known = self._without_list(job, device, event)
            if known is None:
                self._run(job, now, state)
                return
            knows = known
        if job.told:
            self._drop(job)
        elif knows:
            job.checked.add(device.id)
            self._run(job, now, state)
        else:
            is_unknown = event.rc == 0
            reason = say("reasons.not-on-list", device=device.id, node=target) if is_unknown else (
                say("reasons.of-device", device=device.id, why=reason_of(event)))
            self._level_failed(job, reason, now, state)

    def _start_agent(
        self, job: FenceJob, device: Device, action: str, timeout_ms: int, now: int, state: ReplicatedState
    ) -> None:
        if not self._has_room(device):
            job.queued = (device, action, timeout_ms)
            self._report("info", "fencing-queued", job, device=device.id, limit=str(device.action_limit))
            return
        job.runs += 1
        job.agent_key = f"fence:{job.request.id}:{job.runs}"
        job.began = job.began or now
        job.device, job.action = device.id, action
        self._effects.append(self._run_of(job.agent_key, device, action, timeout_ms, job, state))

    def _run_of(
        self, key: str, device: Device, action: str, timeout_ms: int, job: FenceJob, state: ReplicatedState
    ) -> fx.RunFenceAgent:
        facts = self._facts.get(device.agent, UNKNOWN_AGENT)
        target = None if action == "list" else job.request.target
        record = state.nodes.get(job.request.target)
        node_id = record.id if record is not None else 0
        parameters = device.agent_parameters(facts, action, target, node_id, job.request.boot_id)
        return fx.RunFenceAgent(
            key=key,
            agent=device.agent,
            action=parameters["action"],
            timeout_ms=timeout_ms,
            parameters=parameters,
            device=device.id,
        )

    def _has_room(self, device: Device) -> bool:
        busy = sum(job.device == device.id for job in self.jobs.values())
        return not device.action_limit or busy < device.action_limit

    def _make_room(self, now: int, state: ReplicatedState) -> None:
        """What waits for a device, in the order in which it was asked for."""
        for job in list(self.jobs.values()):
            if job.queued is None or job.request.id not in self.jobs or not self._has_room(job.queued[0]):
                continue
            if self._stopped(job, now, state):
                continue
            (device, action, timeout_ms), job.queued = job.queued, None
            self._start_agent(job, device, action, timeout_ms, now, state)

    def _stepped(self, job: FenceJob, event: ev.AgentExited, now: int, state: ReplicatedState) -> None:
        step = job.steps[job.step]
        if event.rc == 0 and not event.timed_out and not event.alive:
            job.acted = True
            self._report("info", "fencing-step", job, device=step.device.id, step=step.action)
            self._step_done(job, now, state)
            return
        said = event.reason or event.errors
        why = too_late(step.action, step.timeout_ms, said) if event.timed_out else reason_of(event)
        reason = say(_STEPS[step.action], device=step.device.id, why=why)
        self._report("warning", "fencing-step-failed", job, device=step.device.id, step=step.action, reason=reason)
        if not step.essential:
            self._step_done(job, now, state)
            return
        if job.told:
            self._drop(job)
            return
        if job.tries < step.tries and self._has_time(job, step.timeout_ms, event, now) and not self._wait_for_turn_ns(job, now):
            job.tries += 1
            self._run(job, now, state)
            return
        self._level_failed(job, reason, now, state)

    @staticmethod
    def _has_time(job: FenceJob, timeout_ms: int, event: ev.AgentExited, now: int) -> bool:
        """Whether there is time for another try of what has failed."""
        used = (now - job.began) / MILLISECOND / max(1, timeout_ms)
        return used < RETRY_SHARE and not event.missing and not event.alive

    def _step_done(self, job: FenceJob, now: int, state: ReplicatedState) -> None:
        device = job.steps[job.step].device.id
        job.step += 1
        job.tries = job.began = 0
        left = job.steps[job.step :]
        if not any(step.essential for step in left) and not job.told:
            job.off_by, job.off_at = device, now
            self._believe(job, now, state)
            return
        if not left:
            self._drop(job)
            return
        self._run(job, now, state)

    def _believe(self, job: FenceJob, now: int, state: ReplicatedState) -> None:
        """The device says that the target is off. A node that is off leaves the view; one that stays proves the device wrong. A member
        hears that with the result, and ends itself; who does not hear it is not fenced."""
        fence = state.fences.get(job.request.id)
        if self._is_forgotten(job, state) and now < job.deadline:
            self._wait(job, now + SECOND)  # it is told again
            return
        if fence is None or not fence.is_open:
            self._drop(job)
            return
        is_here = self._is_heard(job, state)
        until = job.off_at + self._leaves_ns
        if is_here and (now < until or self._situation is None or not self._situation.synced):
            self._wait(job, max(until, now + SECOND))
            return
        device, job.off_by = job.off_by, ""
        if is_here and state.presence(job.request.target) is not Presence.ONLINE:
            self._level_failed(job, say("reasons.ran-on-device", device=device), now, state)
            return
        took_ms = 0 if job.was_off else max(1, (job.off_at - job.acts_at) // MILLISECOND)
        self._tell(job, job.off_at, confirmed=True, device=device, reason=say("reasons.ran-on") if is_here else "", took_ms=took_ms)
        if job.step < len(job.steps):
            self._run(job, now, state)
        else:
            self._drop(job)

    @staticmethod
    def _is_forgotten(job: FenceJob, state: ReplicatedState) -> bool:
        """Whether the state does not know of the job's request. This node has met others then, perhaps the target itself, and goes on with
        their state. The target will be switched off all the same, and who does not know why would have it fenced again."""
        request = job.request
        return request.id not in state.fences and state.boot_ids.get(request.target, "") == request.boot_id

    def _is_heard(self, job: FenceJob, state: ReplicatedState) -> bool:
        """Whether the boot that should be over still sends: its manager, or its engine alone. A virtual device has waited for its end, and
        what takes the disks away leaves it to the node."""
        request, situation = job.request, self._situation
        record = state.nodes.get(request.target)
        if request.action == "on" or record is None or record.boot_id != request.boot_id or job.steps[0].device.wait_ms:
            return False
        if not record.id or not ends_at_once(state.cib, job.off_by):
            return False  # a remote node is in no view, and its host hears of its end in its own time
        view = situation.view if situation is not None else None
        return record.presence is Presence.ONLINE or (view is not None and record.id in view.nodes)

    def _level_failed(self, job: FenceJob, reason: Said, now: int, state: ReplicatedState) -> None:
        job.reasons.append(reason)
        self._next_level(job, now, state)

    # ---- whether it may go on ---------------------------------------------------------------------------------------

    def _obstacle(self, job: FenceJob, now: int, state: ReplicatedState) -> str:
        """Why nothing more may be done for this request; "" if there is nothing in the way."""
        situation = self._situation
        fence = state.fences.get(job.request.id)
        if fence is None or not fence.is_open:
            return "settled"
        known = state.boot_ids.get(job.request.target, "")
        if job.request.action != "on" and known not in ("", job.request.boot_id):
            return "booted"
        if situation is not None and not situation.rights.fence:
            return "no-right"
        if job.was_absent and not job.acted and job.request.client == CONTROLLER:
            if situation is not None and job.request.target in situation.postponed:
                return "postponed"
            if state.presence(job.request.target) is Presence.ONLINE:
                return "back"
        return "timeout" if now > job.deadline else ""

    def _stopped(self, job: FenceJob, now: int, state: ReplicatedState) -> bool:
        """Stop or hold the job if it must not go on now."""
        if job.told:  # only what follows a fencing that is done: power on again
            return False
        if self._situation is None or not self._situation.synced:
            job.held = True
            return True
        obstacle = self._obstacle(job, now, state)
        match obstacle:
            case "":
                return False
            case "settled":
                self._drop(job)
            case "booted":
                self._finish(job, now, reason=say("reasons.booted-since", node=job.request.target), void=True)
            case "back":
                self._finish(job, now, reason=say("reasons.member-again", node=job.request.target), void=True)
            case "postponed":
                self._finish(job, now, reason=say("reasons.postponed", node=job.request.target), void=True)
            case "no-right":
                self._finish(job, now, reason=say("reasons.right-lost"))
            case _:
                self._finish(job, now, reason=together(job.reasons) or say("reasons.time-used"))
        return True

    # ---- the end ----------------------------------------------------------------------------------------------------

    def _finish(self, job: FenceJob, now: int, *, reason: Said, void: bool = False) -> None:
        self._tell(job, now, confirmed=False, device="", reason=reason, void=void)
        self._drop(job)

    def _tell(
        self, job: FenceJob, now: int, *, confirmed: bool, device: str, reason: Said = "", void: bool = False, took_ms: int = 0
    ) -> None:
        request = job.request
        result = entries.FenceResult(
            id=request.id,
            target=request.target,
            boot_id=request.boot_id,
            action=request.action,
            executor=self.node,
            device=device,
            confirmed=confirmed,
            reason=in_words(reason)[:REASON_CHARS_MAX],
            at=self._wall.seconds(now),
            void=void,
            took_ms=took_ms or msgspec.UNSET,
            said=entries.coded(bounded(reason)),
        )
        job.told = True
        self.results[request.id] = result
        self._effects.append(fx.Log(entry=result))

    def _drop(self, job: FenceJob) -> None:
        self.jobs.pop(job.request.id, None)

    def _wait(self, job: FenceJob, until: int) -> None:
        job.waits_until = until
        self._effects.append(fx.SetTimer(name=JOB_TIMER + job.request.id, at=until))

    def _report(self, severity: str, code: str, job: FenceJob, **fields: Said) -> None:
        request = job.request
        about = {"target": request.target, "action": request.action, "request": request.id}
        told = {name: in_words(field) for name, field in fields.items()}
        self._effects.append(fx.Report(severity=severity, code=code, fields=about | told))

    def _take(self) -> list[fx.Effect]:
        effects, self._effects = self._effects, []
        return effects


def parse_hosts(output: str) -> frozenset[str]:
    """The first field of each line of an agent's `list` (name,alias), and the aliases; in small letters."""
    found: set[str] = set()
    for line in set(output.lower().splitlines()):
        fields = [part.strip() for part in line.strip().replace("\t", ",").split(",", 2)]
        found.update(part for part in fields[:2] if part)
        found.update(fields[0].split()[:1])
    return frozenset(found)
