"""Mutants (deliberate bugs) of self-fencing, which the simulation must catch. For example, `fed-without-renewal` keeps
feeding the watchdog of a node that is cut off.

Without a fence device, failover rests on a *promise*. Each node promises to reset itself within a set time (`off_ms`)
after it last heard from a majority. Each such contact is a *renewal*. It comes from heartbeats, or from the vote
(*grant*) of an arbiter, an external tie-breaker. The *feeder* process enforces the promise: it stops feeding the
watchdog when the renewals stop.

A node announces ("states") its promise, and the others record it. A promise with a shorter time is *stronger*.

Each mutant removes one part of a numbered rule of docs/decisions/0500-self-fencing-promises.md. Its decorator (see
`mutants`) describes the bug, and names the faults (`kinds`) and the cluster setups (`recipes`) that expose it. A recipe
whose name ends in "-lapse" has no fence device.

A lineage is a stretch of the replicated log, comparable to a Raft term.
"""

from __future__ import annotations

import functools
from typing import Any
from unittest import mock

import msgspec

from quorate.core.arbitration.continuity import QuorumContinuity
from quorate.core.arbitration.lineages import RequestLineages
from quorate.core.arbitration.machine import Arbitration
from quorate.core.fencing.job_runner import JobRunner
from quorate.core.fencing.turns import Turns
from quorate.core.lost_nodes import promise_expiry
from quorate.core.manager import feeder_terms, own_promise, watchdog_waits
from quorate.core.manager.own_promise import OwnPromise
from quorate.core.manager.promise_records import PromiseRecords
from quorate.core.promises import feeding
from quorate.core.promises.choice import desired_promise
from quorate.core.promises.feeding import FeederAction, PromiseEnforcer
from quorate.model.self_fencing.promises import USUAL_WATCHDOG_MS, FeederTerms, Promise, Renewals

from . import mutants

mutant = functools.partial(mutants.mutant, needs_self_fencing=True)
_NO_FENCE_DEVICE_RECIPES = (
    "lock-lapse majority-lapse"  # the defences that rely on self-fencing and have no fence device
)


@mutant("rule 1: the watchdog is fed although no renewal comes", kinds="slow-stop", recipes=_NO_FENCE_DEVICE_RECIPES)
def fed_without_renewal() -> list[Any]:
    return [
        mock.patch.object(PromiseEnforcer, "next_action", lambda self, now: FeederAction.FEED),
        mock.patch.object(PromiseEnforcer, "deadline", None),
    ]


@mutant("rule 1: a node is reset although heartbeats renew it", kinds="calm-cut", recipes="majority-lapse")
def renewals_ignored() -> list[Any]:
    original = PromiseEnforcer.choose_promise

    def choose(self: Any, terms: FeederTerms, renewals: Renewals, now: int) -> Promise:
        return original(self, terms, Renewals() if terms.is_serving else renewals, now)

    return [mock.patch.object(PromiseEnforcer, "choose_promise", choose)]


@mutant("rule 1: a grant does not renew the node that holds it", kinds="calm-cut", recipes="lock-lapse")
def grant_renews_nobody() -> list[Any]:
    return [mock.patch.object(Arbitration, "grant_times", lambda self: ([], []))]


@mutant("rule 2: a start is not checked against the last renewal", kinds="late-start", recipes=_NO_FENCE_DEVICE_RECIPES)
def start_unchecked() -> list[Any]:
    return [mock.patch.object(feeder_terms, "start_refusal", lambda terms, renewals, feeder, now: None)]


@mutant(
    "rule 2: a node without services is reset when it is not renewed",
    kinds="long-cut",
    recipes=_NO_FENCE_DEVICE_RECIPES,
)
def idle_node_starved() -> list[Any]:
    original = PromiseEnforcer.choose_promise

    def choose(self: Any, terms: FeederTerms, renewals: Renewals, now: int) -> Promise:
        return original(self, msgspec.structs.replace(terms, is_serving=True), renewals, now)

    return [mock.patch.object(PromiseEnforcer, "choose_promise", choose)]


@mutant("rule 3: heartbeats renew a node whose manager counts as lost", kinds="hung-manager", recipes="majority-lapse")
def lost_node_renewed() -> list[Any]:
    original = feeding.last_renewal_at

    def last_renewal(terms: FeederTerms, renewals: Renewals, now: int) -> int:
        return original(terms, msgspec.structs.replace(renewals, manager_at=now), now)

    return [mock.patch.object(feeding, "last_renewal_at", last_renewal)]


@mutant(
    "rule 4: the survivors wait by their own options, not by the lost node's promise",
    kinds="option-while-lost",
    recipes=_NO_FENCE_DEVICE_RECIPES,
)
def survivor_ignores_promise() -> list[Any]:
    def promise_of(self: Any, node: str) -> Promise:
        cluster = self._cluster
        record = cluster.promises.records.get(node)
        if record is None or record.is_assumed:
            return PromiseRecords.assumed_promise_of(self, node)
        return desired_promise(cluster.state.cib, cluster.options, cluster.timing, node)

    return [mock.patch.object(PromiseRecords, "promise_of", promise_of)]


@mutant(
    "rule 4: a node that has promised nothing is assumed to be off at once",
    kinds="option-while-lost",
    recipes=_NO_FENCE_DEVICE_RECIPES,
)
def no_promise_no_wait() -> list[Any]:
    return [mock.patch.object(watchdog_waits.WatchdogWaits, "unproven_nodes", lambda self, expiries: ())]


@mutant(
    "rule 4: the survivors wait two seconds less than the promised time", kinds="slow-stop", recipes="majority-lapse"
)
def wait_too_short() -> list[Any]:
    return [
        mock.patch.object(module, "wait_ms", lambda off_ms, drift_ppm=0: off_ms - 2_000)
        for module in (promise_expiry, watchdog_waits)
    ]


@mutant(
    "rule 5: a stronger promise is stated before it is enforced and on disk",
    kinds="option-at-cut",
    recipes=_NO_FENCE_DEVICE_RECIPES,
)
def stated_before_armed() -> list[Any]:
    return [
        mock.patch.object(own_promise, "strongest", lambda first, second: second if first.covers(second) else first),
        mock.patch.object(OwnPromise, "_enforceable_promise", lambda self, desired: desired),
    ]


@mutant(
    "rule 5: after a boot a promise counts as enforced without its watchdog",
    kinds="watchdog-missing",
    recipes=_NO_FENCE_DEVICE_RECIPES,
)
def not_armed_after_boot() -> list[Any]:
    original = PromiseEnforcer.enforce

    def enforce(self: Any, promise: Promise, reset_ms: int, problem: str = "", *, is_pending: bool = False) -> None:
        original(self, promise, reset_ms or USUAL_WATCHDOG_MS, problem, is_pending=is_pending)

    return [mock.patch.object(PromiseEnforcer, "enforce", enforce)]


@mutant(
    "rule 6: a weaker promise takes effect before any node has recorded it", kinds="option-alone", recipes="lock-lapse"
)
def weakened_unrecorded() -> list[Any]:
    return [mock.patch.object(PromiseRecords, "is_recorded", lambda self, node, now: True)]


@mutant(
    "rule 6: a node weakens its promise to an older statement while a stronger one is in flight",
    kinds="option-at-cut",
    recipes=_NO_FENCE_DEVICE_RECIPES,
)
def weakened_by_older_entry() -> list[Any]:
    original = OwnPromise._step_towards_desired_promise

    def negotiate(self: Any, now: int) -> Any:
        outputs = original(self, now)
        node, table = self._cluster.node, self._cluster.promises
        if self._records.is_recorded(node, now):
            table.binding_promise = table.records[node].promise
        return outputs

    return [mock.patch.object(OwnPromise, "_step_towards_desired_promise", negotiate)]


@mutant("rule 6: any grant counts as the arbiter's record of a promise", kinds="option-alone", recipes="lock-lapse")
def grant_is_record() -> list[Any]:
    def is_known_to_majority(self: Any, nodes: Any, now: int) -> bool:
        return bool(self._have_quorum(nodes, now, lineage=None))

    return [mock.patch.object(PromiseRecords, "is_known_to_majority", is_known_to_majority)]


@mutant(
    "rule 6: a node that leaves with running services drops its promise at once",
    kinds="leave-serving",
    recipes="lock-lapse",
)
def leaves_unreleased() -> list[Any]:
    return [mock.patch.object(OwnPromise, "is_bound", lambda self: False)]


@mutant(
    "rule 7: a grant is acquired with a lineage that nobody has confirmed", kinds="rival-lineages", recipes="lock-lapse"
)
def unconfirmed_lineage_wins() -> list[Any]:
    return [
        mock.patch.object(
            RequestLineages, "lineage_for", lambda self, arbiter_state, operation, now: self.epoch_and_lineage()[1]
        )
    ]


@mutant(
    "rule 8: a node still counts as safely down although it may have had the grant since",
    kinds="grant-swings",
    recipes="lock-lapse",
)
def settled_across_grants() -> list[Any]:
    return [mock.patch.object(QuorumContinuity, "may_have_had_rival_quorum", lambda self, lease_ns, now: False)]


@mutant(
    "rule 9: a node that wakes beyond its promised time leaves the reset to its watchdog",
    kinds="pause",
    recipes=_NO_FENCE_DEVICE_RECIPES,
)
def wakes_and_goes_on() -> list[Any]:
    original = PromiseEnforcer.next_action

    def verdict(self: Any, now: int) -> FeederAction:
        result = original(self, now)
        return FeederAction.STARVE if result is FeederAction.SELF_FENCE else result

    return [mock.patch.object(PromiseEnforcer, "next_action", verdict)]


@mutant(
    "rule 9: a node keeps running after it learns that it was assumed to be off",
    kinds="pause-and-reboots",
    recipes=_NO_FENCE_DEVICE_RECIPES,
)
def taken_for_off_and_stays() -> list[Any]:
    return [mock.patch.object(PromiseRecords, "_self_fence", lambda self: [])]


@mutant(
    "rule 9: a boot forgets which nodes were assumed to be off",
    kinds="pause-and-reboots",
    recipes=_NO_FENCE_DEVICE_RECIPES,
)
def expiry_not_on_disk() -> list[Any]:
    original = PromiseRecords._load

    def load(self: Any, stored: Any, now: int) -> Any:
        outputs = original(self, stored, now)
        self._cluster.promises.expired_in_term.clear()
        return outputs

    return [mock.patch.object(PromiseRecords, "_load", load)]


@mutant("the serving node does not use its fencing delay for another attempt", kinds="calm-cut", recipes="fencing")
def fencing_not_retried() -> list[Any]:
    return [
        mock.patch.object(JobRunner, "_may_retry_in_turn", lambda *facts: False),
        mock.patch.object(Turns, "backoff_ns", lambda self, *facts: self.begins_at(1) - self.began_at),
    ]
