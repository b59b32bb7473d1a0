"""Exponential backoff for actions that repeat in quick succession, whatever the reason.

Some problems lead to the same transition again and again: a service that dies as soon as it starts, an agent that does
not do what it reports, a node that refuses an action. Such an action is tried a few times at full speed, and then with
pauses that grow up to a limit. Attempts are counted by node, resource and operation, so that nothing else has to wait.
Actions that stop something are never delayed, and a notification only if its node has refused it.

The limit is short, because the service is down during a pause, and nothing announces that its problem has ended. The
failures that lead up to a `migration-threshold` are not delayed, because the failover waits for them.

A configuration change may have fixed anything, so each action is then tried once immediately, and the count continues.
This does not apply to a resource whose agent was running at the time, because that agent may have made the change
itself. Each action is also tried once immediately after a node has gone, so that no failover waits for a pause. A
cleanup resets the counts of the resources and nodes that it names.

Every node counts the attempts from the entries of the replicated log, so that a new DC continues the pauses and any
node can show what is delayed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

import msgspec

from quorate.core.executor.activity import DEACTIVATING_OPERATIONS
from quorate.model.bounded import put_bounded
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolved
from quorate.model.entries import ActionRequest, ActionResult, HistoryCleared
from quorate.model.graph import Action, ActionKind
from quorate.model.ids import SECOND
from quorate.model.sentences import Sentence, say
from quorate.model.values import score_or_zero

from .transition import parse_int

UNDELAYED_ATTEMPTS = 4  # attempts without a pause on one node
THRESHOLD_MAX = 100  # A higher `migration-threshold` means "never move".
FIRST_PAUSE_NS = SECOND  # each further attempt doubles the pause
PAUSE_NS_MAX = 5 * SECOND
QUIET_NS = 10 * SECOND  # the count restarts if an action is not requested for this long after its pause
RECORDS_MAX = 10_000
PRUNING_STEP = 256  # at each multiple of this many records, those of resources that have come to rest are dropped

BackoffKey = tuple[str, str, str, int]  # node, resource, operation, interval in ms
_FREELY_REPEATED_OPERATIONS = DEACTIVATING_OPERATIONS | {"notify", "cancel"}


class AttemptRecord(msgspec.Struct):
    """The record of an action that repeats, and of the pause before its next attempt."""

    count: int = msgspec.field(default=0, name="times")  # consecutive attempts
    last_at: int = msgspec.field(default=0, name="last")  # time of the last attempt, in ns
    paused_until: int = msgspec.field(default=0, name="until")  # in ns
    is_reported: bool = msgspec.field(default=False, name="told")  # whether the repetition has been reported
    skips_pause: bool = msgspec.field(default=False, name="spared")  # whether the next attempt skips the pause

    def is_paused(self, now: int) -> bool:
        return self.paused_until > now and not self.skips_pause


def backoff_key(action: Action) -> BackoffKey:
    interval = parse_int(action.attributes.get("CRM_meta_interval"), 0) if action.kind is ActionKind.RESOURCE else 0
    return action.node or "", action.resource or "", action.operation, interval


class ActionBackoff:
    """The attempt counts and pauses of all actions. `report` is called once for each series of attempts that causes a
    pause.
    """

    def __init__(self, report: Callable[[Action, int], None]) -> None:
        self._report = report
        self._attempts: dict[BackoffKey, AttemptRecord] = {}
        self._refused_attempts: dict[BackoffKey, AttemptRecord] = {}

    def skip_next_pauses(self, excluded_resources: Collection[str] = ()) -> None:
        """Let each action be tried once immediately, because the configuration has changed or a node has gone.

        This does not apply to the resources in `excluded_resources`, because their agents may have made the change
        themselves.
        """
        for records in (self._attempts, self._refused_attempts):
            for key, attempts in records.items():
                attempts.skips_pause = attempts.skips_pause or key[1] not in excluded_resources

    def reset_counts(self, cleanup: HistoryCleared) -> None:
        """Reset the counts that a cleanup names, because the operator wants those actions tried again."""
        for records in (self._attempts, self._refused_attempts):
            for key in list(records):
                if cleanup.applies_to(key[1]) and key[0] == (cleanup.node or key[0]):
                    del records[key]

    def forget_refusals(self) -> None:
        """Forget the refused actions, because the membership or the partition's permissions have changed."""
        self._refused_attempts.clear()

    def paused_until(self, action: Action, now: int) -> int:
        """Return the time at which the action may start, or 0 if it may start now."""
        if (
            action.operation in DEACTIVATING_OPERATIONS
            or action.kind is not ActionKind.RESOURCE
            and action.operation != "clear_failcount"
        ):
            return 0
        key = backoff_key(action)
        refusal_record = self._refused_attempts.get(key)
        if refusal_record is not None and refusal_record.is_paused(now):
            return refusal_record.paused_until
        attempts = self._attempts.get(key)
        if action.operation in _FREELY_REPEATED_OPERATIONS or attempts is None or not attempts.is_paused(now):
            return 0
        if not attempts.is_reported:
            attempts.is_reported = True
            self._report(action, attempts.count)
        return attempts.paused_until

    def on_action_request(self, request: ActionRequest, now: int, cib: Cib) -> None:
        key = (request.node, request.resource, request.operation, request.interval_ms)
        self.count_attempt(key, now)
        attempts = self._attempts[key]
        if attempts.is_paused(now) and (resource := resolved(cib).find(request.resource)):
            attempts.skips_pause = (
                attempts.count < score_or_zero(resource.meta.get("migration-threshold", "")) <= THRESHOLD_MAX
            )

    def count_attempt(self, key: BackoffKey, now: int) -> None:
        """Count an attempt, and set the pause before the next one."""
        attempts = self._attempts.get(key)
        if attempts is None or now > max(attempts.last_at, attempts.paused_until) + QUIET_NS:
            if len(self._attempts) >= RECORDS_MAX:
                self._attempts.clear()
            elif attempts is None and len(self._attempts) % PRUNING_STEP == 0:
                self._forget_quiet_resources(now)
            attempts = self._attempts[key] = AttemptRecord()
        attempts.count += 1
        attempts.last_at = now
        attempts.skips_pause = False
        if attempts.count >= UNDELAYED_ATTEMPTS:
            attempts.paused_until = now + _pause_ns(attempts.count - UNDELAYED_ATTEMPTS)

    def _forget_quiet_resources(self, now: int) -> None:
        busy_resources = {
            key[1]
            for key, attempts in self._attempts.items()
            if now <= max(attempts.last_at, attempts.paused_until) + QUIET_NS
        }
        self._attempts = {key: attempts for key, attempts in self._attempts.items() if key[1] in busy_resources}

    def delay_messages(self, now: int) -> list[Sentence]:
        """Return a localized message for each delayed action, for the cluster status."""
        return [
            say("manager.slowed-down", operation=operation, resource=resource, place=node, times=attempts.count)
            for (node, resource, operation, _), attempts in sorted(self._attempts.items())
            if attempts.count > UNDELAYED_ATTEMPTS
            and operation not in _FREELY_REPEATED_OPERATIONS
            and not attempts.skips_pause
            and now <= max(attempts.last_at, attempts.paused_until) + QUIET_NS
        ]

    def on_refused(self, result: ActionResult, now: int) -> None:
        """Record that a node refused to run an action.

        It would probably refuse again, so the pauses begin at once, without any attempts at full speed.
        """
        key = (result.node, result.resource, result.operation, result.interval_ms)
        self._attempts.pop(key, None)
        attempts = self._refused_attempts.get(key) or AttemptRecord()
        put_bounded(self._refused_attempts, key, attempts, RECORDS_MAX)
        attempts.count += 1
        attempts.paused_until = now + _pause_ns(attempts.count - 1)
        attempts.skips_pause = False


def _pause_ns(doublings: int) -> int:
    return min(PAUSE_NS_MAX, FIRST_PAUSE_NS << min(doublings, 10))
