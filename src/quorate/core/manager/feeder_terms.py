"""Tells the *feeder*, the real-time process that feeds the watchdog, when it must let the node be reset.

A node *promises* to run no services once it has had no answer from a majority of the votes for `off_ms`, so that the
other nodes can fail over after waiting that long. Each such answer is a *renewal*. An arbiter (an external tie-breaker)
answers by leasing its votes, which is called a *grant*. The feeder enforces the promise even if the manager hangs.

The feeder knows nothing about the cluster, so the manager sends it instructions, the *terms*. They say:
- whether services may be running here;
- whose answers count as a renewal, and with how many votes;
- the promise that the other nodes currently rely on (`binding_promise`);
- the promise that the feeder should enforce (`requested`), which is at least as strong.

The terms come first among the effects of an event, so the feeder knows of a start before the agent runs (rule 2 of
docs/decisions/0500-self-fencing-promises.md).

Renewals normally travel on quorate's own heartbeats. With Corosync there are none, so this module obtains renewals with
*pings*: log entries without content.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import takewhile
from typing import Protocol

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration.interface import ArbitrationView
from quorate.core.effects import ManagerOutput
from quorate.core.executor.activity import ACTIVATING_OPERATIONS
from quorate.core.executor.interface import ExecutorView
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.promises.choice import times_for
from quorate.core.promises.coverage import covered_services, needs_quorum
from quorate.core.promises.feeding import start_refusal
from quorate.core.promises.times import RENEWAL_FRESH_MS_MIN
from quorate.core.promises.unknown_services import is_exclusive, is_state_open, possibly_running_resources
from quorate.core.quorum.rights import Electorate
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND
from quorate.model.return_codes import OCF_REFUSED
from quorate.model.self_fencing.promises import FeederState, FeederTerms, Renewals, VoteRule

from .cluster import ClusterView
from .own_promise import OwnPromiseView
from .settings.interface import SettingsView

PING_TIMER = "renewal-ping"
PING_NS = 500 * MILLISECOND


def is_promise_covered_start(effect: fx.Effect) -> bool:
    """Return whether the effect starts or promotes a service that is covered by the promise."""
    return isinstance(effect, fx.RunAgent) and effect.operation in ACTIVATING_OPERATIONS and needs_quorum(effect.meta)


def start_refusal_event(
    key: str, terms: FeederTerms, renewals: Renewals, feeder: FeederState | None, now: int
) -> ev.AgentExited | None:
    """Check a resource start against the terms, and return None if it may run.

    Otherwise, return an exit event for the agent run `key`, which reports the start as refused.
    """
    reason = start_refusal(terms, renewals, feeder, now)
    return None if reason is None else ev.AgentExited(key=key, rc=OCF_REFUSED, localized_reason=reason, is_refused=True)


class FeederLinkView(Protocol):
    """What other parts may read of `FeederLink`."""

    @property
    def is_serving(self) -> bool: ...
    @property
    def had_quorum(self) -> bool: ...
    @property
    def arriving_services(self) -> tuple[str, ...]: ...
    @property
    def services_found_at(self) -> int | None: ...


class FeederLink(ManagerPart):
    """The part of the manager that builds the feeder's terms after each event, and sends the renewal pings with
    Corosync.
    """

    EVENTS = (ev.AgentExited, ev.EntryApplied, ev.EntryLost, ev.QueueDrained, group.ViewChanged, group.EngineDied)
    TIMERS = (PING_TIMER,)

    def __init__(
        self,
        cluster: ClusterView,
        own_promise: OwnPromiseView,
        arbitration: ArbitrationView,
        executor: ExecutorView,
        settings: SettingsView,
    ) -> None:
        self._cluster = cluster
        self._own_promise = own_promise
        self._arbitration = arbitration
        self._executor = executor
        self._settings = settings
        # Services may already be running when a promise takes effect, for example if a probe finds them. This is when
        # that happened, in BOOTTIME ns. It is 0 if the cluster started them under the promise, and None until the
        # feeder has been sent its first terms.
        self.services_found_at: int | None = None
        self.had_quorum = False  # this node has had quorum at least once
        # The services that another node is migrating to this one. No stop here can keep them from arriving.
        self.arriving_services: tuple[str, ...] = ()
        # The services whose state on this node was unknown to the last partition with quorum, oldest first.
        self._unprobed_services: dict[str, None] = {}
        self._was_quorate = False
        self._terms: FeederTerms | None = None  # the terms that were sent last
        self._has_services = False
        self._times_cache: tuple[object, tuple[int, int]] = (None, (0, 0))
        self._activity_cache_key: object = None  # the cache key for `_has_services`
        self._ping_in_flight: tuple[entries.RequestOutcomeRecorded, int] | None = None  # the ping, and when it was sent
        self._returned_ping_at = 0  # the send time of the last ping that came back in this view
        self._next_ping_at = 0
        self._peer_answers: tuple[tuple[int, int], ...] = ()  # (node id, send time of the last ping it answered)

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        match event:
            case ev.AgentExited():
                self._activity_cache_key = None
            case group.ViewChanged() | group.EngineDied():
                self._ping_in_flight, self._returned_ping_at, self._next_ping_at = None, 0, 0
            case ev.EntryApplied(is_own=True) if (
                self._ping_in_flight is not None and event.entry == self._ping_in_flight[0]
            ):
                self._on_ping_returned(self._ping_in_flight[1])
            case ev.EntryApplied(entry=entries.ActionRequest() as request) if request.migrates_to == self._cluster.node:
                self._expect_arrival(request)
            case ev.EntryApplied(entry=entries.ActionRequest(operation="monitor", interval_ms=0) as probe) if (
                self._was_quorate
            ):
                if probe.node == self._cluster.node and probe.agent_class != "stonith":
                    self._expect_probes([probe.resource])
            case ev.EntryApplied(entry=entries.ActionResult() as result, is_own=True) if self._unprobed_services:
                if result.node == self._cluster.node and result.rc != OCF_REFUSED:
                    self._unprobed_services.pop(result.resource, None)
            case ev.EntryLost() if self._ping_in_flight is not None and event.entry == self._ping_in_flight[0]:
                self._ping_in_flight = None
            case ev.QueueDrained():
                return self._send_ping(moment.now)
        return ()

    def terms_effects(self, effects: Sequence[fx.Effect], now: int) -> list[fx.Effect]:
        """Return the effect that sends the feeder its terms, if they have changed. `effects` are the other effects of
        the same event.
        """
        cluster, previous_terms = self._cluster, self._terms
        self.had_quorum = self.had_quorum or cluster.situation.rights.quorate
        cache_key = (self._executor.activity_change_count, cluster.configuration_cache_key(), self.had_quorum)
        if cache_key != self._activity_cache_key:
            self._activity_cache_key = cache_key
            for request in self._executor.activating_requests() if self._unprobed_services else ():
                self._unprobed_services.pop(request.resource, None)  # The executor answers for it from now on.
            self._has_services = (
                any(covered_services(cluster.state.cib, self._binding_requests())) or self._awaits_permit()
            )
        if cluster.situation.rights.quorate != self._was_quorate:
            self._was_quorate = cluster.situation.rights.quorate
            if self._was_quorate:
                self._expect_probes(possibly_running_resources(cluster.state.cib, cluster.node))
        if (self.arriving_services or self._unprobed_services) and self._knows_outcome_of_migrations():
            self.arriving_services = tuple(filter(self._is_state_open, self.arriving_services))
            for service in list(takewhile(lambda name: not self._is_state_open(name), self._unprobed_services)):
                del self._unprobed_services[service]
        owed_promise, requested_promise = cluster.promises.binding_promise, self._own_promise.requested_promise
        # with `stonith-watchdog-timeout`, a node is reset even if it runs no service
        is_serving = (
            self._has_services
            or bool(self.arriving_services or self._unprobed_services)
            or (requested_promise.resets_when_idle and self.had_quorum)
        )
        if self.services_found_at is None or (
            previous_terms is not None
            and owed_promise.off_ms
            and not previous_terms.binding_promise.off_ms
            and not previous_terms.requested.off_ms
        ):
            self.services_found_at = now
        if previous_terms is not None and is_serving and not previous_terms.is_serving:
            self.services_found_at = 0 if any(is_promise_covered_start(effect) for effect in effects) else now
        electorate, view = cluster.electorate, cluster.log.view
        old_grants, new_grants = self._arbitration.grant_times()
        rules = [
            self._vote_rule(electorate, new_grants),
            *([self._vote_rule(electorate.former, old_grants)] if electorate.former is not None else []),
        ]
        fresh_ms, watchdog_ms = self._feeding_times_ms()
        self._terms = FeederTerms(
            node_id=cluster.log.identity.node_id,
            binding_promise=owed_promise,
            requested=requested_promise,
            needs_watchdog=cluster.options.stonith_enabled,
            # A promise from before a change of the settings may leave less room.
            fresh_ms=min(fresh_ms, max(RENEWAL_FRESH_MS_MIN, owed_promise.off_ms - watchdog_ms))
            if owed_promise.off_ms
            else fresh_ms,
            watchdog_min_ms=watchdog_ms,
            is_serving=is_serving,
            services_found_at=self.services_found_at,
            rules=tuple(rules),
            view=view.id if view is not None and not self._uses_pings else None,
            peers=self._peer_answers,
        )
        return [] if self._terms == previous_terms else [fx.SetFeederTerms(terms=self._terms)]

    def _feeding_times_ms(self) -> tuple[int, int]:
        """Return how long a renewal is fresh, and the shortest timeout of the watchdog."""
        cluster = self._cluster
        key = (cluster.configuration, cluster.configuration_cache_key())
        if key != self._times_cache[0]:
            times = times_for(cluster.options, cluster.timing)
            self._times_cache = (key, (times.fresh_ms, times.watchdog_ms))
        return self._times_cache[1]

    def _binding_requests(self) -> Sequence[entries.ActionRequest]:
        """Return the requests that show a service on this node, for which it would have to be reset.

        What a node merely finds before its first quorum does not count. The other nodes have not waited for that probe,
        and the next boot would find the same.
        """
        requests = self._executor.activating_requests()
        if self.had_quorum:
            return requests
        return [request for request in requests if request.operation in ACTIVATING_OPERATIONS]

    def _awaits_permit(self) -> bool:
        """Return whether a service on this node is exempt from the promise only by an uncommitted change."""
        ids = self._cluster.log.pending_permits
        return bool(ids) and any(
            request.resource in ids or request.resource.rpartition(":")[0] in ids
            for request in self._binding_requests()
        )

    def _expect_arrival(self, migration: entries.ActionRequest) -> None:
        services = covered_services(self._cluster.state.cib, [migration])
        self.arriving_services = tuple(sorted({*self.arriving_services, *services}))

    def _expect_probes(self, resources: Iterable[str]) -> None:
        cib = self._cluster.state.cib
        self._unprobed_services |= {resource: None for resource in resources if is_exclusive(cib, resource)}
        self._activity_cache_key = None

    def _is_state_open(self, service: str) -> bool:
        state = self._cluster.state
        return is_state_open(state.cib, state.pending_actions.values(), self._cluster.node, service)

    def _knows_outcome_of_migrations(self) -> bool:
        """Return whether every source of a migration either writes to this node's log, or is known to be off."""
        return self._cluster.situation.synced and self._cluster.situation.rights.may_take_over

    def _vote_rule(self, electorate: Electorate, grants: Sequence[tuple[int, int, str]]) -> VoteRule:
        """Return the rule by which the feeder counts the votes of one electorate, with node ids instead of names."""
        ids = {name: record.id for name, record in self._cluster.state.nodes.items() if record.id}
        ids |= {name: node_id for name, node_id, _ in self._cluster.configuration.nodes}
        return VoteRule(
            votes=tuple((ids.get(name, -1), electorate.count_votes((name,))) for name in electorate.votes),
            needed=electorate.needed_votes,
            tie_breaker=ids.get(electorate.tie_breaker or "", 0),
            blocking=electorate.blocking_votes if self._own_promise.requested_promise.resets_when_idle else 0,
            grants=tuple((asked_at, votes, ids.get(holder, 0)) for asked_at, votes, holder in grants),
        )

    @property
    def is_serving(self) -> bool:
        """Whether the feeder's last terms have this node reset when its promise expires."""
        return self._terms is None or self._terms.is_serving

    @property
    def _uses_pings(self) -> bool:
        """Whether renewals come from pings through the log, which is the case with Corosync."""
        return self._settings.running_engine == "corosync"

    def _send_ping(self, now: int) -> list[ManagerOutput]:
        if not self._uses_pings or self._ping_in_flight is not None or now < self._next_ping_at:
            return []
        if not self._cluster.log.is_synced or not self._own_promise.requested_promise.off_ms:
            return []
        self._ping_in_flight = (entries.RequestOutcomeRecorded(request_id="", rc=0, message=f"renewal {now}"), now)
        self._next_ping_at = now + PING_NS if self._returned_ping_at else now
        return [fx.SubmitEntry(entry=self._ping_in_flight[0]), fx.SetTimer(name=PING_TIMER, at=now + PING_NS)]

    def _on_ping_returned(self, sent_at: int) -> None:
        """Count the previous ping as answered by every node of the current membership.

        A node can send only while it has Totem's token. So between two consecutive pings, the token has passed all
        other nodes.
        """
        view = self._cluster.log.view
        if self._returned_ping_at and view is not None:
            self._peer_answers = tuple((node, self._returned_ping_at) for node in view.nodes)
        self._ping_in_flight, self._returned_ping_at = None, sent_at
