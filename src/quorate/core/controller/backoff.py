"""Exponential backoff for actions that repeat in quick succession, whatever the reason.

Some problems lead to the same transition again and again: a service that dies as soon as it starts, an agent that does
not do what it reports, a node that refuses an action. Such an action is tried a few times at full speed, and then with
pauses that grow up to a limit. Attempts are counted by node, resource and operation, so that nothing else has to wait.
Actions that stop something are never delayed, and a notification only if its node has refused it.

A resource that runs on only one node is also counted across all nodes, because it would otherwise move from node to
node at full speed. Its first attempt on each node is still not delayed. A numbered clone instance (`ip:0`) gets fewer
attempts across all nodes than other resources. The reason is that each scheduler run assigns the instance numbers
again, so such an instance can move without having failed.

A configuration change may have fixed anything, so each action is then tried once immediately, and the count continues.
This does not apply to a resource whose agent was running at the time, because that agent may have made the change
itself. Each action is also tried once immediately after a node has gone, so that no failover waits for a pause. A
cleanup resets the counts of the resources and nodes that it names.

Every node counts the attempts from the entries of the replicated log, so that a new DC continues the pauses and any
node can show what is delayed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping

import msgspec

from quorate.core.executor.activity import DEACTIVATING_OPERATIONS
from quorate.model.bounded import put_bounded
from quorate.model.entries import ActionRequest, ActionResult, HistoryCleared
from quorate.model.graph import Action, ActionKind
from quorate.model.ids import SECOND
from quorate.model.sentences import Sentence, say

from .transition import parse_int

UNDELAYED_ATTEMPTS = 4  # attempts without a pause on one node; also a numbered clone instance's limit on all nodes
UNDELAYED_CLUSTER_ATTEMPTS = 16  # the limit on all nodes together for any other resource that runs on only one node
FIRST_PAUSE_NS = SECOND  # each further attempt doubles the pause
PAUSE_NS_MAX = 60 * SECOND
QUIET_NS = 10 * SECOND  # the count restarts if an action is not requested for this long after its pause
RECORDS_MAX = 10_000
PRUNING_STEP = 256  # at each multiple of this many records, those of resources that have come to rest are dropped

BackoffKey = tuple[str, str, str, int]  # node, resource, operation, interval in ms
ALL_NODES = ""  # the node in a key that counts across all nodes
_FREELY_REPEATED_OPERATIONS = DEACTIVATING_OPERATIONS | {"notify", "cancel"}
# these bring a resource to a node; probes, in contrast, run on all nodes at once
_PLACING_OPERATIONS = ("start", "migrate_to")


class AttemptRecord(msgspec.Struct):
    """The record of an action that repeats, and of the pause before its next attempt."""

    count: int = msgspec.field(default=0, name="times")  # consecutive attempts
    first_at: int = msgspec.field(default=0, name="first")  # time of the first attempt, in ns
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
                if cleanup.applies_to(key[1]) and key[0] in (ALL_NODES, cleanup.node or key[0]):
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
        if action.operation in _FREELY_REPEATED_OPERATIONS:
            return 0
        paused_records = [attempts for attempts in self._records_for(key) if attempts.is_paused(now)]
        if not paused_records:
            return 0
        longest_pause = max(paused_records, key=lambda attempts: attempts.paused_until)
        if not longest_pause.is_reported:
            longest_pause.is_reported = True
            self._report(action, longest_pause.count)
        return longest_pause.paused_until

    def _records_for(self, key: BackoffKey) -> Iterator[AttemptRecord]:
        """Yield the records that can delay the action with this key."""
        node_record, cluster_record = self._attempts.get(key), self._attempts.get((ALL_NODES, *key[1:]))
        if node_record is not None:
            yield node_record
            if cluster_record is not None and node_record.last_at >= cluster_record.first_at:
                yield cluster_record

    def on_action_request(self, request: ActionRequest, now: int) -> None:
        key = (request.node, request.resource, request.operation, request.interval_ms)
        self.count_attempt(key, now)
        if request.operation in _PLACING_OPERATIONS and _runs_on_one_node(request.meta):
            self.count_attempt((ALL_NODES, *key[1:]), now)

    def count_attempt(self, key: BackoffKey, now: int) -> None:
        """Count an attempt, and set the pause before the next one."""
        attempts = self._attempts.get(key)
        if attempts is None or now > max(attempts.last_at, attempts.paused_until) + QUIET_NS:
            if len(self._attempts) >= RECORDS_MAX:
                self._attempts.clear()
            elif attempts is None and len(self._attempts) % PRUNING_STEP == 0:
                self._forget_quiet_resources(now)
            attempts = self._attempts[key] = AttemptRecord(first_at=now)
        attempts.count += 1
        attempts.last_at = now
        attempts.skips_pause = False
        if attempts.count >= _undelayed_attempts(key):
            attempts.paused_until = now + _pause_ns(attempts.count - _undelayed_attempts(key))

    def _forget_quiet_resources(self, now: int) -> None:
        busy_resources = {
            key[1]
            for key, attempts in self._attempts.items()
            if now <= max(attempts.last_at, attempts.paused_until) + QUIET_NS
        }
        self._attempts = {key: attempts for key, attempts in self._attempts.items() if key[1] in busy_resources}

    def delay_messages(self, now: int) -> list[Sentence]:
        """Return a localized message for each delayed action, for the cluster status."""
        delayed_counts = {
            key: attempts.count
            for key, attempts in sorted(self._attempts.items())
            if attempts.count > _undelayed_attempts(key)
            and not attempts.skips_pause
            and now <= max(attempts.last_at, attempts.paused_until) + QUIET_NS
        }
        delayed_on_a_node = {key[1:] for key in delayed_counts if key[0] != ALL_NODES}
        return [
            say(
                "manager.slowed-down",
                operation=key[2],
                resource=key[1],
                place=key[0] or say("manager.node-after-node"),
                times=times,
            )
            for key, times in delayed_counts.items()
            if key[2] not in _FREELY_REPEATED_OPERATIONS and (key[0] != ALL_NODES or key[1:] not in delayed_on_a_node)
        ]

    def on_refused(self, result: ActionResult, now: int) -> None:
        """Record that a node refused to run an action.

        It would probably refuse again, so the pauses begin at once, without any attempts at full speed.
        """
        key = (result.node, result.resource, result.operation, result.interval_ms)
        self._attempts.pop(key, None)
        if (cluster_record := self._attempts.get((ALL_NODES, *key[1:]))) is not None:
            cluster_record.count, cluster_record.paused_until = cluster_record.count - 1, 0
        attempts = self._refused_attempts.get(key) or AttemptRecord()
        put_bounded(self._refused_attempts, key, attempts, RECORDS_MAX)
        attempts.count += 1
        attempts.paused_until = now + _pause_ns(attempts.count - 1)
        attempts.skips_pause = False


def _runs_on_one_node(meta: Mapping[str, str]) -> bool:
    """Return whether the resource runs on only one node at a time.

    That is false only for an anonymous clone, whose instances run on many nodes under one name.
    """
    return "clone" not in meta or meta.get("globally_unique") == "true"


def _undelayed_attempts(key: BackoffKey) -> int:
    return UNDELAYED_ATTEMPTS if key[0] != ALL_NODES or ":" in key[1] else UNDELAYED_CLUSTER_ATTEMPTS


def _pause_ns(doublings: int) -> int:
    return min(PAUSE_NS_MAX, FIRST_PAUSE_NS << min(doublings, 10))
