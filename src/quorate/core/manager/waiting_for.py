"""Explains to the operator what the cluster is waiting for, and which command ends each wait.

This module builds the messages and decides when they are reported. They appear at the top of the status immediately.
They go to the system log and to alerts only after they have lasted for `REPORT_AFTER_NS`, so that a normal start raises
no alert. The waits themselves are decided by quorum, arbitration, fencing and the controller.

A cluster that starts after a power cut waits for every node (`wait_for_all`), because a node that it has not seen may
be running services alone. It does not wait for a node that a fence device or an operator has confirmed as off.

An arbiter is a tie-breaker that is not a node. The engine is the membership and messaging process. A promise is a
node's guarantee to self-fence within a known time.

The placeholder `look` holds a hint about what to check.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Protocol

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.controller import scheduler_runs
from quorate.core.controller.interface import ControllerView
from quorate.core.effects import ManagerOutput
from quorate.core.lost_nodes.outlook import NEVER, Actor, Hold, HoldReason, Outlook, ProofKind
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.quorum.conditions import Presence, stop_evidence
from quorate.core.quorum.file_comparison import describe_conflict
from quorate.core.quorum.rights import Electorate
from quorate.core.remotes.offline import has_failed_start
from quorate.core.replication.remotes import is_unprobed, unreachable_remotes
from quorate.model.arbiters import Verdict
from quorate.model.cib.confirmed_nodes import read_confirmed_nodes
from quorate.model.cib.fencing_needs import PEER_WAIT_CODE, FencingNeeds, fencing_needs
from quorate.model.cib.holdings import connection_host, possibly_active_resources
from quorate.model.cib.remotes import is_connected, remote_names
from quorate.model.ids import SECOND
from quorate.model.self_fencing.promises import describe_promise
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

from .arbitration_inputs import ArbitrationInputsView
from .cluster import ClusterView
from .cluster_wait import ClusterWait, format_with_commas, format_with_spaces
from .cut_off import with_own_repair
from .fencing_hints import fencing_hint, safe_command_of
from .fencing_waits import (
    CONFIRM_COMMAND,
    LISTED_SERVICES_MAX,
    delay_left_s,
    except_harmless,
    lost_node_wait,
    member_fencing_waits,
    planning_wait,
    resources_active_on,
)
from .harmless_waits import format_absence, format_consequences, is_anonymous_instance
from .hold_waits import hold_wait, holds_for_client
from .outlooks import outlook_of
from .promise_waits import promise_wait
from .provisional_changes import may_write_provisionally
from .signs_of_life import SignOfLife, SignsOfLife
from .votequorum_wait import VotequorumWaitView

WAIT_REPORT_TIMER = "node-standstill"
REPORT_AFTER_NS = 10 * SECOND  # how long a wait lasts before it is logged and alerted
MAX_DIFFERENCES_SHOWN = 4  # the most differences between two settings files that a message lists
# The waits for a lost node that end by themselves or need its promise. `lost_node_wait` words the others.
_SELF_FENCING_WAIT_CODES = ("engine", "lapse", "unproven")
# `IN_GRACE_PERIOD`: the node is up, but its manager is gone and within its grace period
_PRESENT_STATES = (Presence.ONLINE, Presence.JOINING, Presence.IN_GRACE_PERIOD)


def are_all_voters_accounted_for(electorate: Electorate, presences: Mapping[str, Presence]) -> bool:
    """Return whether every voter is present or confirmed off by a device or an operator, so that no other node can be
    running services.
    """
    return all(presences.get(name) in (*_PRESENT_STATES, Presence.DOWN) for name in electorate.votes)


def lacks_votes(situation: ev.ClusterSituation) -> bool:
    """Return whether this partition has too few votes to fence. It then starts no services of absent nodes, even if an
    operator confirms that those nodes are off.
    """
    return dict(situation.rights.denial_reasons).get("fence") == "votes"


class WaitsView(Protocol):
    """What other parts may read of `WaitReporter`."""

    @property
    def reported_keys(self) -> Collection[str]: ...
    def current_waits(self, now: int) -> tuple[ClusterWait, ...]: ...
    def reported_waits(self, now: int) -> tuple[ClusterWait, ...]: ...
    def lost_remote_waits(self, now: int) -> Iterator[ClusterWait]: ...
    def format_expected_nodes(self, now: int) -> Iterator[Sentence]: ...


class WaitReporter(ManagerPart):
    """The part of the manager that finds what the cluster is waiting for.

    `current_waits` gives the list for the status. Waits that last are also reported to the system log and to alerts.
    """

    EVENTS = (ev.SituationChanged,)
    TIMERS = (WAIT_REPORT_TIMER,)

    def __init__(
        self,
        cluster: ClusterView,
        arbitration_inputs: ArbitrationInputsView,
        controller: ControllerView,
        signs_of_life: SignsOfLife,
        votequorum_wait: VotequorumWaitView,
    ) -> None:
        self._cluster = cluster
        self._arbitration_inputs = arbitration_inputs
        self._arbitration = arbitration_inputs.arbitration
        self._controller = controller
        self._fencer = controller.fencer
        self._signs_of_life = signs_of_life
        self._votequorum_wait = votequorum_wait
        self._began_at: dict[str, int] = {}  # when each wait began, in ns, by `_wait_key`
        self._reported_waits: dict[str, ClusterWait] = {}  # the waits that have been reported, by `_wait_key`

    def current_waits(self, now: int) -> tuple[ClusterWait, ...]:
        """Return everything that the cluster is waiting for now, for the status."""
        return tuple(self._complete(wait, now) for wait in self._find_waits(now))

    def _complete(self, wait: ClusterWait, now: int) -> ClusterWait:
        return with_own_repair(self._add_holds(wait, now), self._cluster.dead_ports)

    def _find_waits(self, now: int) -> tuple[ClusterWait, ...]:
        """Return the waits that are timed for the system log and for alerts.

        They omit the holds whose end no `SituationChanged` marks, so that such a hold does not delay the alert for a
        fencing that fails after it.
        """
        situation = self._cluster.situation
        if situation.synced and situation.rights.are_voters_disputed:
            return (self._differing_files_wait(),)
        # `is_decision_pending`: a decision is pending, such as an arbiter's
        if not situation.synced or situation.rights.is_decision_pending:
            return ()
        return (
            *self._scheduler_waits(),
            *self._absence_waits(now),
            *member_fencing_waits(self._cluster.state, self._fencer),
            *self._left_with_services_waits(),
            *self._unjoined_node_waits(),
        )

    def format_expected_nodes(self, now: int) -> Iterator[Sentence]:
        """Yield the countdown for each node that is not lost yet, and against which the cluster acts unless it returns.

        These are no `ClusterWait`s, because they belong to every normal start and reload, and need no operator.
        """
        state, situation = self._cluster.state, self._cluster.situation
        if not situation.synced or not situation.rights.may_fence or fencing_needs(state.cib).are_all_exempt:
            return
        for name in (*situation.nodes_in_grace_period, *situation.absent):
            if state.presence(name) is Presence.LOST or name in state.nodes_being_fenced:
                continue
            if state.presence(name) is not Presence.IN_GRACE_PERIOD and not self._will_act_against(name):
                continue
            outlook = self._outlook(name, now)
            for hold in outlook.holds:
                if hold.rule.is_node_expected and outlook.act_at < NEVER:
                    last_hold = msgspec.structs.replace(hold, ends_at=outlook.act_at)
                    yield hold_wait(last_hold, state, None, now).localized_message

    def _will_act_against(self, name: str) -> bool:
        """Return whether this node's own clock decides when an unseen node, or one that has left, is acted against."""
        cluster, options = self._cluster, self._cluster.options
        is_unseen = cluster.state.presence(name) is Presence.UNSEEN
        is_left_alone = options.maintenance_mode or (
            is_unseen and options.stonith_enabled and not options.startup_fencing
        )
        return (
            cluster.situation.dc == cluster.node
            and not is_left_alone
            and not self._fencer.last_failure(name, cluster.state)
        )

    def lost_remote_waits(self, now: int) -> Iterator[ClusterWait]:
        """Yield a wait for each lost remote node that no device fences.

        These waits are only for the status, because no `SituationChanged` marks their beginning or their end.
        """
        return (with_own_repair(wait, self._cluster.dead_ports) for wait in self._find_remote_waits(now))

    def _find_remote_waits(self, now: int) -> Iterator[ClusterWait]:
        state, situation, options = self._cluster.state, self._cluster.situation, self._cluster.options
        if not remote_names(state.cib) or not situation.synced or lacks_votes(situation):
            return
        for name in unreachable_remotes(state):
            if stop_evidence(state.presences.get(name, Presence.UNSEEN)) is not None:
                continue
            services = possibly_active_resources(state.cib, name)
            if not services and is_unprobed(state.cib, name):
                yield from self._unprobed_remote_waits(name)
            elif options.stonith_enabled:
                is_awaited = (services or connection_host(state.cib, name)) and self._fencer.last_failure(name, state)
                if is_awaited:
                    yield lost_node_wait(state, situation.online, self._fencer, name, None, now)
            elif options.have_watchdog and services and not is_connected(state.cib, name):
                command, names = f"{CONFIRM_COMMAND} {name}", format_with_spaces(services, LISTED_SERVICES_MAX)
                message = say("manager.unfenced", node=name, services=names, look="", command=command)
                yield ClusterWait(code="fencing", localized_message=message, command=command)

    def _unprobed_remote_waits(self, name: str) -> Iterator[ClusterWait]:
        """Yield the wait for a remote node that may run anything, once the cluster has failed to reach or fence it."""
        state, options = self._cluster.state, self._cluster.options
        last_failure = self._fencer.last_failure(name, state)
        if last_failure if options.stonith_enabled else options.have_watchdog and has_failed_start(state.cib, name):
            hint = fencing_hint(state, self._fencer, name, last_failure[1]) if last_failure else ""
            command = f"{CONFIRM_COMMAND} {name}"
            message = say("manager.unprobed-remote", node=name, look=hint, command=command)
            yield ClusterWait(code="fencing", localized_message=message, command=safe_command_of(hint) or command)

    @property
    def reported_keys(self) -> Collection[str]:
        """The keys of the waits that have lasted long enough to be reported."""
        return self._reported_waits.keys()

    def reported_waits(self, now: int) -> tuple[ClusterWait, ...]:
        """Return the current waits that have already been reported."""
        return (
            tuple(
                self._complete(wait, now) for wait in self._find_waits(now) if _wait_key(wait) in self._reported_waits
            )
            if self._reported_waits
            else ()
        )

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        return self._on_timer(moment.now) if isinstance(event, ev.TimerFired) else self._track_waits(moment.now)

    def _track_waits(self, now: int) -> list[fx.Effect]:
        """Record the current waits, report those that have ended, and set the timer for the next one that is due to be
        reported.
        """
        waits_by_key = {_wait_key(wait): wait for wait in self._find_waits(now)}
        self._began_at = {key: self._began_at.get(key, now) for key in waits_by_key}
        effects: list[fx.Effect] = []
        for key in [key for key in self._reported_waits if key not in waits_by_key]:
            code = self._reported_waits.pop(key).code
            if not any(wait.code == code for wait in waits_by_key.values()):
                effects.append(fx.Report(severity="notice", code="waiting-ended", fields={"what": code}))
        report_times = [
            since + REPORT_AFTER_NS for key, since in self._began_at.items() if key not in self._reported_waits
        ]
        return [*effects, fx.SetTimer(name=WAIT_REPORT_TIMER, at=min(report_times))] if report_times else effects

    def _on_timer(self, now: int) -> list[fx.Effect]:
        """Report the waits that have now lasted long enough."""
        effects: list[fx.Effect] = []
        for wait in self._find_waits(now):
            key = _wait_key(wait)
            if key not in self._reported_waits and now >= self._began_at.get(key, now) + REPORT_AFTER_NS:
                self._reported_waits[key] = wait
                shown = with_own_repair(wait, self._cluster.dead_ports)
                fields = {"what": wait.code, "text": in_words(shown.localized_message), "command": shown.command}
                # A wait for a single node gets a separate code, because the loss of that node has already raised an
                # alert.
                code = "waiting" if wait.blocks_all_starts else "waiting-for-one"
                effects.append(fx.Report(severity="warning", code=code, fields=fields))
        return [*effects, *self._track_waits(now)]

    def _scheduler_waits(self) -> Iterator[ClusterWait]:
        """Yield a wait if the scheduler is holding the cluster up."""
        if (
            message := scheduler_runs.scheduler_failure_message(self._cluster.state.cib, self._cluster.situation.dc)
        ) is not None:
            yield ClusterWait(
                code="scheduler", localized_message=message, command="quorate history", blocks_all_starts=True
            )

    def _differing_files_wait(self) -> ClusterWait:
        """Describe the wait that is caused by settings files that differ between the nodes."""
        cluster = self._cluster
        assert cluster.replica is not None
        node = cluster.node
        other_node, differences = describe_conflict(cluster.replica.differing_voting_settings, node)
        seems_off = other_node not in cluster.situation.online and self._signs_of_life.best_sign(other_node) is None
        remedy = (
            say("manager.if-off-for-good", node=other_node, command=f"{CONFIRM_COMMAND} {other_node}")
            if seems_off
            else ""
        )
        summary = format_with_commas(differences, MAX_DIFFERENCES_SHOWN)
        return ClusterWait(
            code="files",
            localized_message=say(
                "manager.files-differ", node=node, other=other_node, differences=summary, remedy=remedy
            ),
            command="quorate stop",
            blocks_all_starts=True,
        )

    def _absence_waits(self, now: int) -> Iterator[ClusterWait]:
        """Yield the waits for quorum and for lost nodes."""
        cluster = self._cluster
        is_settled = cluster.situation.rights.may_fence and Presence.LOST not in cluster.state.presences.values()
        if is_settled and not (cluster.situation.absent and self._nodes_without_startup_fencing()):
            return
        needs = fencing_needs(cluster.state.cib)
        if needs.are_all_exempt:
            yield from self._peer_waits(now)
            return
        for wait in self._quorum_waits(now):
            message = wait.localized_message
            if needs.exempt_ids and message.code == "manager.waiting-for-nodes":
                message = say("harmless.waiting-for-nodes", nodes=message.fields["nodes"], command=wait.command)
                yield msgspec.structs.replace(wait, localized_message=message)
            else:
                yield except_harmless(wait, needs)
        for wait in self._lost_node_waits(now, needs):
            yield except_harmless(wait, needs) if wait.code in _SELF_FENCING_WAIT_CODES else wait

    def _nodes_without_startup_fencing(self) -> list[str]:
        """Return the unseen nodes that block all starts, because `startup-fencing=false` keeps them from being fenced.

        A migration sets that option together with maintenance mode, while these nodes still run Pacemaker.
        """
        state, situation, options = self._cluster.state, self._cluster.situation, self._cluster.options
        if options.startup_fencing or not options.stonith_enabled or options.maintenance_mode:
            return []
        if situation.rights.may_take_over:
            return []
        return [name for name in situation.absent if state.presence(name) is Presence.UNSEEN]

    def _peer_waits(self, now: int) -> Iterator[ClusterWait]:
        """Yield a wait for each absent node of a cluster whose services are all harmless.

        Only a postponed failover holds such services up.
        """
        state, situation = self._cluster.state, self._cluster.situation
        running_elsewhere = resources_active_on(state, situation.online)
        for name in self._cluster.electorate.votes:
            presence = state.presence(name)
            if presence not in (Presence.LOST, Presence.UNSEEN):
                continue
            sign, last_failure = self._signs_of_life.best_sign(name), self._fencer.last_failure(name, state)
            if presence is Presence.LOST and (hold := self._last_postponing_hold(name, now)) is not None:
                wait = hold_wait(hold, state, sign, now)
                # This code tells clients that harmless services wait too.
                yield (
                    msgspec.structs.replace(wait, code="takeover") if hold.reason is HoldReason.ENGINE_RESTART else wait
                )
            elif last_failure is None and (devices := self._fencer.devices_in_use(name, state)):
                if seconds := delay_left_s(state, self._fencer, name, now):
                    message = say("harmless.fencing-delayed", node=name, devices=devices, seconds=seconds)
                else:
                    message = say("harmless.being-fenced", node=name, devices=devices)
                yield ClusterWait(code="device", localized_message=message)
            else:
                services = possibly_active_resources(state.cib, name)
                moved = [
                    service
                    for service in services
                    if service in running_elsewhere and not is_anonymous_instance(state.cib, service)
                ]
                pending = [service for service in services if service not in running_elsewhere]
                consequences = format_consequences(
                    format_with_commas(moved, LISTED_SERVICES_MAX) if moved else None,
                    format_with_commas(pending, LISTED_SERVICES_MAX) if pending else None,
                    may_write=situation.rights.may_write,
                    is_provisional=may_write_provisionally(self._cluster),
                )
                is_unheard = presence is Presence.UNSEEN and sign is None and last_failure is None
                if is_unheard and name in read_confirmed_nodes(state.cib) and may_write_provisionally(self._cluster):
                    message = say("provisional.was-confirmed", node=name)
                    yield ClusterWait(code=PEER_WAIT_CODE, localized_message=message)
                    continue
                hint = fencing_hint(state, self._fencer, name, last_failure[1]) if last_failure else ""
                command = f"{CONFIRM_COMMAND} {name}" if sign is None else ""
                message = format_absence(name, sign, consequences, hint, command, was_seen=presence is Presence.LOST)
                yield ClusterWait(code=PEER_WAIT_CODE, localized_message=message, command=command)

    def _quorum_waits(self, now: int) -> Iterator[ClusterWait]:
        """Yield the waits that explain why this partition may not fence, or does not fence an unseen node."""
        cluster = self._cluster
        rights = cluster.situation.rights
        reason = dict(rights.denial_reasons).get("fence", "")  # why this partition may not fence; "" if it may
        electorate, presences = cluster.electorate, cluster.state.presences
        is_vetoed = reason == "vetoed"
        if is_vetoed and not self._votequorum_wait.has_enough_votes():
            is_vetoed, reason = False, "votes"
        if is_vetoed and electorate.wait_for_all:
            reason, missing_nodes = "wait-for-all", list(self._votequorum_wait.unconfirmed_nodes())
        elif reason:
            missing_nodes = [
                name for name in electorate.votes if presences.get(name) not in (*_PRESENT_STATES, Presence.DOWN)
            ]
        else:
            reason, missing_nodes = "wait-for-all", self._nodes_without_startup_fencing()
        signs = {name: sign for name in missing_nodes if (sign := self._signs_of_life.best_sign(name)) is not None}
        silent_nodes = [name for name in missing_nodes if name not in signs]
        if reason in ("wait-for-all", "votes"):
            for name, sign in signs.items():
                # The sign "holds" means that the node has an arbiter's vote. The message about the arbiter covers that.
                if reason == "wait-for-all" or sign.kind != "holds":
                    message = say("manager.alive-awaited", node=name, sign=sign.description, remedy=sign.remedy)
                    yield ClusterWait(code="nodes", localized_message=message, blocks_all_starts=True)
        if reason == "wait-for-all" and missing_nodes:
            if silent_nodes:
                command = f"{CONFIRM_COMMAND} {silent_nodes[0]}"
                if is_vetoed and any(cluster.state.presence(name) is not Presence.UNSEEN for name in silent_nodes):
                    message = say("manager.corosync-waits", nodes=tuple(silent_nodes), command=command)
                else:
                    message = say("manager.waiting-for-nodes", nodes=tuple(silent_nodes), command=command)
                yield ClusterWait(code="nodes", localized_message=message, command=command, blocks_all_starts=True)
        elif reason == "engine" and missing_nodes:
            command = f"{CONFIRM_COMMAND} {silent_nodes[0]}" if silent_nodes else ""
            yield ClusterWait(
                code="nodes",
                localized_message=say("manager.seeking-nodes", nodes=tuple(missing_nodes)),
                command=command,
                blocks_all_starts=True,
            )
        elif reason == "votes":
            yield from self._vote_waits(now)

    def _vote_waits(self, now: int) -> Iterator[ClusterWait]:
        """Yield the wait for missing votes: those of an arbiter that is silent or has not granted its vote, or else
        those of absent nodes.
        """
        cluster = self._cluster
        electorate, presences = cluster.electorate, cluster.state.presences
        arbiter_verdicts = self._arbitration.status(now)
        # A settings change may be removing an arbiter. Its votes do not count under the new settings.
        leaving_votes = arbiter_verdicts.leaving_votes if electorate.former is not None else 0
        votes = self._arbitration.facts.votes + arbiter_verdicts.granted_votes - leaving_votes
        votes_message = say("manager.votes-here", votes=votes, needed=electorate.needed_votes)
        blocks_all_starts = cluster.situation.rights.policy not in ("ignore", "freeze")
        offline_nodes = tuple(name for name in electorate.votes if presences.get(name) not in _PRESENT_STATES)
        voting_arbiters = [
            arbiter_state
            for arbiter_state in self._arbitration.states
            if arbiter_state.is_voter and arbiter_state.last_answer is not None
        ]
        for arbiter_state in voting_arbiters:
            assert arbiter_state.last_answer is not None
            if arbiter_state.last_answer.verdict is Verdict.SILENT:
                start_hint = say("manager.or-start", nodes=offline_nodes) if offline_nodes else ""
                detail = arbiter_state.last_answer.detail or say("manager.no-answer")
                yield ClusterWait(
                    code="arbiter",
                    localized_message=say(
                        "manager.waiting-for-arbiter",
                        name=arbiter_state.arbiter.name,
                        count=votes_message,
                        start=start_hint,
                        detail=detail,
                    ),
                    command="quorate arbiters --try",
                    blocks_all_starts=blocks_all_starts,
                )
                return
            if arbiter_state.last_answer.verdict is Verdict.HELD:  # another node holds the arbiter's vote
                holder = arbiter_state.last_answer.holder
                if arbiter_state.last_answer.detail and (
                    not holder or holder == cluster.node or stop_evidence(presences.get(holder, Presence.UNSEEN))
                ):
                    message = say(
                        "manager.arbiter-not-yet",
                        name=arbiter_state.arbiter.name,
                        detail=arbiter_state.last_answer.detail,
                        count=votes_message,
                    )
                    yield ClusterWait(
                        code="arbiter",
                        localized_message=message,
                        command="quorate arbiters --try",
                        blocks_all_starts=blocks_all_starts,
                    )
                    return
                yield ClusterWait(
                    code="arbiter",
                    localized_message=say(
                        "manager.arbiter-decided",
                        name=arbiter_state.arbiter.name,
                        holder=holder or say("manager.other-side"),
                        count=votes_message,
                    ),
                    command="quorate links",
                    blocks_all_starts=blocks_all_starts,
                )
                return
        if not offline_nodes:
            return
        refusing_names = [
            arbiter_state.arbiter.name
            for arbiter_state in voting_arbiters
            if arbiter_state.last_answer is not None and arbiter_state.last_answer.verdict is Verdict.STALE
        ]
        if refusing_names:
            message = say(
                "manager.waiting-for-newer",
                count=votes_message,
                name=refusing_names[0],
                nodes=offline_nodes,
                first=offline_nodes[0],
            )
        else:
            message = say("manager.waiting-for-quorum", count=votes_message, nodes=offline_nodes)
        yield ClusterWait(
            code="votes", localized_message=message, command="quorate links", blocks_all_starts=blocks_all_starts
        )

    def _lost_node_waits(self, now: int, needs: FencingNeeds) -> Iterator[ClusterWait]:
        """Yield for each lost node the wait that keeps its services from failing over."""
        state, is_outvoted = self._cluster.state, lacks_votes(self._cluster.situation)
        for name, presence in state.presences.items():
            if presence is not Presence.LOST:
                continue
            outlook, sign = self._outlook(name, now), self._signs_of_life.best_sign(name)
            restarts = [hold for hold in outlook.holds if hold.reason is HoldReason.ENGINE_RESTART]
            # A node that is expected back needs no decision. Nor would one start anything without the votes.
            if restarts or is_outvoted:
                yield from (hold_wait(hold, state, sign, now) for hold in restarts)
            elif (hold := outlook.obeyed_by(Actor.EVERY_MEMBER).last_hold) is not None:
                # Harmless services fail over when this hold ends. All others wait for the last one.
                ends_at = hold.ends_at if needs.exempt_ids else outlook.act_at
                yield hold_wait(msgspec.structs.replace(hold, ends_at=ends_at), state, sign, now)
            else:
                yield msgspec.structs.replace(self._proof_wait(name, outlook, sign, now), node=name)

    def _proof_wait(self, name: str, outlook: Outlook, sign: SignOfLife | None, now: int) -> ClusterWait:
        """Describe the wait for a lost node's promise to expire, for its fencing, or for an operator's confirmation."""
        cluster, command = self._cluster, f"{CONFIRM_COMMAND} {name}"
        if (wait := promise_wait(cluster, self._arbitration, name, outlook, sign, now)) is not None:
            return wait
        if (
            # fencing is disabled, but no wait proves that the node has stopped
            name in cluster.situation.unproven_off_nodes
            and (record := cluster.promises.records.get(name)) is not None
            and not record.promise.off_ms
        ):
            message = say("promise.unproven", node=name, promise=describe_promise(record.promise), command=command)
            return ClusterWait(code="unproven", localized_message=message, command=command)
        return lost_node_wait(cluster.state, cluster.situation.online, self._fencer, name, sign, now)

    def _outlook(self, name: str, now: int) -> Outlook:
        return outlook_of(name, self._cluster, self._arbitration_inputs, self._controller, now)

    def _last_postponing_hold(self, name: str, now: int) -> Hold | None:
        return self._outlook(name, now).obeyed_by(Actor.EVERY_MEMBER).last_hold

    def _add_holds(self, wait: ClusterWait, now: int) -> ClusterWait:
        """Return a wait with the holds on its node.

        If it asks for a confirmation although the cluster will act by itself after a hold, that hold replaces it. So
        does the DC's unfinished work, of which the other members do not know.
        """
        if not wait.node:
            return wait
        state, outlook = self._cluster.state, self._outlook(wait.node, now)
        asks_operator = wait.code == "fencing" and wait.command
        is_dc = self._cluster.situation.dc == self._cluster.node
        is_planning = is_dc and not self._controller.is_idle and not self._cluster.options.maintenance_mode
        if asks_operator and (outlook.last_hold or is_planning) and self._can_prove_stop(wait.node, outlook):
            wait = hold_wait(outlook.last_hold, state, None, now) if outlook.last_hold else planning_wait(wait.node)
            wait = except_harmless(wait, fencing_needs(state.cib))
        return msgspec.structs.replace(wait, holds=holds_for_client(outlook, now))

    def _can_prove_stop(self, name: str, outlook: Outlook) -> bool:
        """Return whether the node has a proof, and it is no device that has failed or that no member may use."""
        state = self._cluster.state
        if not outlook.proofs or self._fencer.last_failure(name, state):
            return False
        needs_device = all(proof.kind is ProofKind.DEVICE for proof in outlook.proofs)
        return not (needs_device and fencing_hint(state, self._fencer, name, ""))

    def _left_with_services_waits(self) -> Iterator[ClusterWait]:
        """Yield a wait for each node that has left the cluster while services kept running on it."""
        state = self._cluster.state
        for name, presence in state.presences.items():
            if presence is not Presence.LEFT_WITH_SERVICES:
                continue
            services = format_with_spaces(possibly_active_resources(state.cib, name), LISTED_SERVICES_MAX)
            if self._signs_of_life.best_sign(name) is not None:
                yield ClusterWait(
                    code="left", localized_message=say("manager.alive-holding", node=name, services=services)
                )
                continue
            command = f"{CONFIRM_COMMAND} {name}"
            yield ClusterWait(
                code="left",
                localized_message=say("manager.left-holding", node=name, services=services, command=command),
                command=command,
            )

    def _unjoined_node_waits(self) -> Iterator[ClusterWait]:
        """Yield a wait for each node that has left or was fenced, and runs the cluster software again without having
        joined.
        """
        for name, presence in self._cluster.state.presences.items():
            # `stop_evidence` is None unless the node is known to be stopped
            if stop_evidence(presence) is not None and (sign := self._signs_of_life.best_sign(name)) is not None:
                yield ClusterWait(
                    code="outside",
                    localized_message=say(
                        "manager.alive-outside", node=name, sign=sign.description, remedy=sign.remedy
                    ),
                )


def _wait_key(wait: ClusterWait) -> str:
    """Return a key that identifies a wait, and stays the same while only the remaining time in its message changes."""
    return f"{wait.code} {wait.command or wait.localized_message.fields.get('node', '')}"
