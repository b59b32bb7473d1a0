"""The types of the incident record. `core/incidents` builds it.

A *fact* is a single event, such as a failed action or a lost node. An *incident* is something that went wrong or moved
a service, with the facts from its first cause to the recovery. All times are wall-clock nanoseconds.
"""

from __future__ import annotations

import enum
from collections.abc import Sequence

import msgspec

from quorate.model import entries
from quorate.model.ids import SECOND, SELF_FENCING_DEVICE
from quorate.model.return_codes import OCF_NOT_RUNNING
from quorate.model.sentences import LocalizedText

ARRIVING_OPERATIONS = frozenset({"start", "promote", "migrate_from"})
AFTERMATH_NS = 600 * SECOND  # For this long after an outage, a failed fence device is the lesser news.
LEAVING_OPERATIONS = frozenset({"stop", "demote", "migrate_to"})


def primitive_name(resource: str) -> str:
    """Return the primitive's name without the instance number."""
    return resource.partition(":")[0]


class Placement(msgspec.Struct, frozen=True, order=True):
    """An instance of a resource on a node. `resource` is its name in the status section."""

    resource: str
    node: str
    is_promoted: bool = False


class ConfigurationSummary(msgspec.Struct, frozen=True, kw_only=True):
    """A summary of the configuration. Primitives are identified by name."""

    # Primitives that should run.
    enabled_primitives: frozenset[str] = msgspec.field(default=frozenset(), name="wanted")
    # Primitives that may run on only one node.
    single_instance: frozenset[str] = msgspec.field(default=frozenset(), name="lonely")
    harmless: frozenset[str] = frozenset()  # Those of them of which a second copy does no harm.
    promotable: frozenset[str] = frozenset()
    members: frozenset[tuple[str, str]] = frozenset()  # (primitive, the top-level resource that contains it)
    # (primitive, operation) pairs with on-fail=ignore.
    ignored_failures: frozenset[tuple[str, str]] = msgspec.field(default=frozenset(), name="ignored")
    # What runs where; None if that is to be derived from the facts.
    placements: frozenset[Placement] | None = msgspec.field(default=None, name="runs")

    def is_wanted(self, name: str, is_promoted: bool) -> bool:
        return name in self.enabled_primitives

    def ignores_failure(self, name: str, operation: str) -> bool:
        return (name, operation) in self.ignored_failures

    def is_single(self, name: str) -> bool:
        return name in self.single_instance

    def may_overlap(self, name: str) -> bool:
        return name in self.harmless

    def find_service(self, name: str) -> str:
        return next((service for member, service in self.members if member == name), "")


class Side(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The nodes that stayed together when contact with others was lost, and what a lone one knew about itself."""

    nodes: tuple[str, ...] = ()
    epoch: int = 0  # Of the view that the sides have shared; 0 if it is unknown.
    dead_ports: tuple[str, ...] = ()  # All its heartbeat NICs or links, if it could send on none of them.
    is_unplugged: bool = False  # The NICs that lead to its clients had no carrier either.
    paused_ns: int = 0  # It had just stood still for this long.
    has_watchdog: bool = False  # It had promised that its watchdog resets it without a majority.
    was_reset: bool = False  # With that promise, it went down before it had a majority again.
    started: tuple[str, ...] = ()  # The services of which it started a second copy, unknown to the recording side.

    @property
    def has_own_fault(self) -> bool:
        return bool(self.dead_ports or self.paused_ns)


class FactKind(enum.Enum):
    """The kinds of fact."""

    ACTION_FAILED = "failed"
    SERVICE_EVENT = "reported"  # the kernel or systemd reported an event; occurs only as the `onset` of a failure
    ACTION_COMPLETED = "done"
    ACTION_STARTED = "begun"
    MONITOR_RESULT = "seen"  # a monitor found that a resource runs, or that it does not
    MULTIPLE_ACTIVE = "twice"  # a resource that may run only once was found here and elsewhere
    NODE_LOST = "lost"
    NODE_REJOINED = "back"
    LINK_SILENT = "unheard"  # a node went silent on one link
    FENCING_REQUESTED = "fencing"
    FENCED = "fenced"
    FENCING_FAILED = "not-fenced"
    CONFIRMED_OFF = "confirmed"  # an operator confirmed that a node is off
    FAILOVER_DECISION = "word"  # an operator's decision about the failover from a lost node
    WAIT_EXPIRED = "lapsed"  # the wait for a lost node, or for its manager, expired
    SHUTDOWN_REQUESTED = "leaves"  # a node was asked to shut down
    COMMAND = "command"  # a user changed the configuration
    ATTRIBUTE = "attribute"  # an agent or a user changed a node attribute
    CONFIGURATION = "configured"  # what should run from now on, and what runs
    RECORDING_GAP = "unrecorded"  # the reporting node recorded nothing for a while
    QUORUM_LOST = "quorum-lost"  # the partition of `nodes` may not keep its services
    CLUSTER_RESTARTED = "restarted"  # all `nodes` have booted without a clean shutdown


class Fact(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One event in the cluster."""

    at: int  # Wall-clock time on the recording node, in ns.
    kind: FactKind
    node: str = ""
    resource: str = ""
    operation: str = ""
    reason_text: str = msgspec.field(default="", name="why")  # From the cluster or the agent.
    # The reason as a localized message, with its code.
    reason_message: LocalizedText = msgspec.field(default="", name="told")
    agent_output: str = msgspec.field(default="", name="said")  # The agent's output.
    # The user, node or fence device that acted. For a lost node, it is a member that still heard it.
    actor: str = msgspec.field(default="", name="by")
    duration_ns: int = msgspec.field(default=0, name="took")  # The duration of an action, in ns.
    key: str = ""  # The id that links an action or a fencing request to its result.
    is_device: bool = False  # The resource is a fence device, so it provides no service.
    rc: int = 0
    is_timed_out: bool = msgspec.field(default=False, name="is_cut_off")  # The action timed out.
    fencing_delay_ns: int = msgspec.field(default=0, name="delay")
    # The log entry behind a COMMAND or ATTRIBUTE fact.
    change: entries.Change | entries.AttributeUpdate | None = None
    interval_ns: int = msgspec.field(default=0, name="interval")  # The interval of a recurring monitor.
    # When the service or node was last known to be healthy; 0 if unknown.
    last_healthy_at: int = msgspec.field(default=0, name="well_at")
    # For a lost node: the engine gave no time of the last contact, so `last_healthy_at` is derived from the token.
    is_estimated: bool = False
    # For a lost node: only its cluster daemons have exited. The machine is up, and its services still run.
    is_alive: bool = False
    # The returning node has rebooted, so nothing runs on it.
    has_rebooted: bool = msgspec.field(default=False, name="is_booted")
    # The nodes on which a service that may run only once was found. For a lost node that `actor` still heard, these
    # are the members to which its path was broken.
    nodes: tuple[str, ...] = ()
    # Set in a fact of the kind `CONFIGURATION`.
    configuration: ConfigurationSummary | None = msgspec.field(default=None, name="configured")
    onset: Fact | None = None  # For a failure or a comeback: the earlier report by the kernel or systemd, if any.
    event: entries.ServiceEvent | None = None  # Set in a fact of the kind `SERVICE_EVENT`.
    signal: entries.StopSignal | None = None  # The signal that made a node leave.
    boot_id: str = ""  # The boot of the node that was lost or fenced.
    changes: tuple[str, ...] = ()  # What a command changed, such as "vip: ip=10.0.0.9 (was ip=10.0.0.8)".
    # For a lost node: the side that recorded the loss, and then those that have given their own account of it.
    sides: tuple[Side, ...] = ()

    @property
    def reason(self) -> LocalizedText:
        return self.reason_message or self.reason_text

    @property
    def failed_at(self) -> int:
        """Return the time from which the service of a failed monitor is known to have been down."""
        onset = self.onset
        return onset.at if onset is not None and onset.event is not None and onset.event.is_confirmed else self.at

    @property
    def is_comeback(self) -> bool:
        """Return whether a monitor has found its service running again, after a failure that was held back."""
        return self.kind is FactKind.MONITOR_RESULT and self.rc != OCF_NOT_RUNNING and self.last_healthy_at > 0

    @property
    def is_expiry(self) -> bool:
        """Return whether an address was gone for `duration_ns`. Only records written by 0.3.0 have such facts."""
        return self.kind is FactKind.ATTRIBUTE and self.duration_ns > 0

    @property
    def is_self_fencing_wait_over(self) -> bool:
        """Return whether a lost node counts as stopped because it must have self-fenced by now.

        This applies with or without fencing enabled.
        """
        # "lapse": the wait for the node to self-fence
        return (self.kind is FactKind.WAIT_EXPIRED and self.reason_text == "lapse") or (
            self.kind is FactKind.FENCED and self.actor == SELF_FENCING_DEVICE
        )


PROBLEM_KINDS = frozenset(
    {
        FactKind.ACTION_FAILED,
        FactKind.NODE_LOST,
        FactKind.FENCING_REQUESTED,
        FactKind.WAIT_EXPIRED,
        FactKind.MULTIPLE_ACTIVE,
        FactKind.RECORDING_GAP,
        FactKind.CLUSTER_RESTARTED,
    }
)


def is_problem(fact: Fact) -> bool:
    """Return whether a fact is a problem. A node whose daemons restart at once, as with `quorate reload`, is not one."""
    # `is_alive`: only the node's cluster daemons have exited.
    return (
        fact.is_expiry
        or fact.is_comeback
        or (fact.kind in PROBLEM_KINDS and not (fact.kind is FactKind.NODE_LOST and fact.is_alive))
    )


def is_failure(fact: Fact) -> bool:
    """Return whether a fact says that something broke, as opposed to what the cluster did about it."""
    is_reaction = fact.kind in (FactKind.FENCING_REQUESTED, FactKind.WAIT_EXPIRED)
    return fact.kind is FactKind.FENCING_FAILED or (is_problem(fact) and not is_reaction)


class Interruption(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A period in which no instance of `resource` ran, or no promoted instance if `is_promoted`."""

    resource: str
    is_promoted: bool = False
    since: int  # When it was last known to work.
    detected_at: int = msgspec.field(name="noticed")  # When it was first known to be down.
    until: int | None = None  # None if it is still down.
    node: str = ""  # Where it runs afterwards; "" if it was no longer meant to run.
    service: str = ""  # The top-level resource that contains `resource`, if there is one.
    # Earlier interruptions of a flapping service are joined into one. It ran for `uptime_ns` between them.
    count: int = 1
    uptime_ns: int = 0
    unconfirmed_node: str = ""  # It may still run on this node, which is lost or has failed to stop it.
    uncertain_ns: int = 0  # It may have served for this long after `detected_at`, as on a node that was only cut off.

    def downtime_ns(self, now: int) -> tuple[int, int]:
        """Return the shortest and the longest time for which the service can have been down."""
        end = (now if self.until is None else self.until) - self.uptime_ns
        uncertain_ns = 0 if self.until is None else self.uncertain_ns
        return max(0, end - self.detected_at - uncertain_ns), max(0, end - self.since)


def total_downtime_ns(gaps: Sequence[Interruption], now: int) -> tuple[int, int]:
    """Return the shortest and the longest time for which any of the interrupted resources can have been down."""
    totals: dict[str, tuple[int, int]] = {}
    spanned_ns = covered_until = 0
    for gap in sorted(gaps, key=lambda gap: gap.since):
        (low, high), (earlier_low, earlier_high) = gap.downtime_ns(now), totals.get(gap.resource, (0, 0))
        totals[gap.resource] = earlier_low + low, earlier_high + high
        end = now if gap.until is None else gap.until
        spanned_ns += max(0, end - max(gap.since, covered_until))
        covered_until = max(covered_until, end)
    lows, highs = zip((0, 0), *totals.values(), strict=True)
    return max(lows), max(*highs, min(spanned_ns, sum(highs)))


class IncidentCause(enum.Enum):
    """The kinds of first cause of an incident."""

    SERVICE_FAILED = "service-failed"  # a service failed by itself, and its monitor noticed
    MULTIPLE_ACTIVE = "found-twice"  # a service that may run only once was found on several nodes
    NODE_LOST = "node-lost"
    USER_REQUEST = "ordered"  # a user's request or a command
    NODE_REJOINED = "node-back"
    ATTRIBUTE_CHANGED = "attribute"  # a node attribute changed, regardless of who set it
    FENCING = "fenced"  # the reason is in the fencing request
    ACTION_FAILED = "action-failed"
    RECORDING_GAP = "unrecorded"  # the reporting node recorded nothing for a while
    QUORUM_LOST = "quorum-lost"
    CLUSTER_RESTARTED = "restarted"  # all nodes went down at once, as in a power failure
    UNKNOWN = "unknown"  # the cause left no trace, as with a date-based rule


class Incident(msgspec.Struct, frozen=True, kw_only=True):
    """Something that went wrong or moved a resource, from its first cause to the recovery."""

    cause: IncidentCause
    facts: tuple[Fact, ...]  # In time order, beginning with the first cause.
    # When the incident was noticed. If known, an earlier time is used: when the kernel or systemd reported that the
    # service exited, or when the lost node was last heard.
    started_at: int
    # None while it is not over. `open_interruptions`, `unfenced_nodes`, `has_work_in_flight` or a crash loop say why.
    ended_at: int | None
    interruptions: tuple[Interruption, ...] = ()
    unfenced_nodes: tuple[str, ...] = ()  # Lost nodes that still need fencing.
    has_work_in_flight: bool = False  # An action or a fencing is in flight.
    is_truncated: bool = False  # The reporting node went down before the incident was over.
    id: str = ""  # Eight hexadecimal digits, the same on all nodes. An incident from a recording has none.
    omitted_facts: int = 0  # How many facts were left out, for a summary or to bound the record.
    omitted_interruptions: int = 0
    is_planned: bool = False  # Services move on request or return to a node, and nothing has gone wrong so far.
    change: Fact | None = None  # The command that led to the incident, if one did.
    serial: int = 0  # This orders the record, whatever the clocks do.
    progress: int = 0  # The number of fencings and starts. Of two versions, the one with more has seen the recovery.
    failed_devices: tuple[str, ...] = ()  # The fence devices that keep it open.

    @property
    def first_failure(self) -> Fact | None:
        return next(filter(is_failure, self.facts), None)

    @property
    def latest_failure(self) -> Fact | None:
        return next(filter(is_failure, reversed(self.facts)), None)

    @property
    def independent_failures(self) -> list[Fact]:
        """The failures, without those that only follow from a fencing or that would distract from a service."""
        failures, fence_targets = [], set()
        for fact in self.facts:
            if fact.kind is FactKind.FENCING_REQUESTED:
                fence_targets.add(fact.node)
            elif is_failure(fact) and not (fact.kind is FactKind.NODE_LOST and fact.node in fence_targets):
                failures.append(fact)
        return [fact for fact in failures if not fact.is_device] or failures

    def downtime_ns(self, now: int) -> tuple[int, int]:
        """Return the shortest and the longest possible downtime of the service that was down for longest."""
        totals = (total_downtime_ns(gaps, now) for gaps in self.interruptions_by_service.values())
        lows, highs = zip((0, 0), *totals, strict=True)
        return max(lows), max(highs)

    @property
    def interruptions_by_service(self) -> dict[tuple[str, bool], list[Interruption]]:
        """The interruptions by top-level resource, and by whether only its promoted role was missing."""
        gaps: dict[tuple[str, bool], list[Interruption]] = {}
        for gap in self.interruptions:
            gaps.setdefault((gap.service or gap.resource, gap.is_promoted), []).append(gap)
        return gaps

    @property
    def is_ongoing(self) -> bool:
        return self.ended_at is None and not self.is_truncated

    @property
    def is_slow_start(self) -> bool:
        """Return whether it is only a planned start that has not ended, of a service that was stopped or new."""
        starts = [fact.at for fact in self.facts if fact.kind is FactKind.ACTION_STARTED and fact.operation == "start"]
        return self.is_planned and len(starts) == 1 and starts == [gap.since for gap in self.open_interruptions]

    @property
    def is_harmless(self) -> bool:
        """Return whether it is a finished move in which nothing went wrong: a switchover, or a return to normal."""
        if self.id:
            # A signal in the midst of a move may come from an agent. Those from PID 1 are `systemctl stop`.
            has_stray_signal = any(fact.signal is not None and fact.signal.pid > 1 for fact in self.facts[1:])
            return self.is_planned and self.ended_at is not None and not has_stray_signal
        if self.ended_at is None or any(
            is_problem(fact) or fact.kind is FactKind.NODE_LOST or fact.signal is not None for fact in self.facts
        ):
            return False
        if self.cause is IncidentCause.ATTRIBUTE_CHANGED:
            # An attribute may report a fault or its repair. Services leave a node for the first, and return for the second.
            node = self.cause_fact.node
            operations = {
                fact.operation
                for fact in self.facts
                if fact.kind is FactKind.ACTION_COMPLETED and fact.node == node and not fact.is_device
            }
            return bool(operations & ARRIVING_OPERATIONS) and not operations & LEAVING_OPERATIONS
        return self.cause in (IncidentCause.USER_REQUEST, IncidentCause.NODE_REJOINED)

    @property
    def cause_fact(self) -> Fact:
        """Return the fact that shows the cause."""
        return next((fact for fact in self.facts if fact.kind is not FactKind.LINK_SILENT), self.facts[0])

    @property
    def timeline(self) -> list[Fact]:
        """Return the facts, with the events that started the failures inserted among them."""
        timeline = list(self.facts)
        for onset in (fact.onset for fact in self.facts if fact.onset is not None):
            is_later = (fact.at > onset.at or fact.onset is onset for fact in timeline)
            timeline.insert(list(is_later).index(True), onset)
        return timeline

    @property
    def last_activity_at(self) -> int:
        return max(self.ended_at or 0, self.facts[-1].at)

    @property
    def open_interruptions(self) -> tuple[Interruption, ...]:
        """Return the interruptions that have not ended."""
        return tuple(interruption for interruption in self.interruptions if interruption.until is None)

    def involves_resource(self, resource: str) -> bool:
        return any(resource in (fact.resource, primitive_name(fact.resource)) for fact in self.facts) or any(
            resource in (interruption.resource, interruption.service) for interruption in self.interruptions
        )


def select_incident(candidates: Sequence[Incident], at: int | None) -> Incident | None:
    """Return the incident that is nearest to the time `at`. Without a time, return the last ongoing one, else the last
    one in which something went wrong, else the last one.
    """
    if not candidates:
        return None
    if at is None:
        return _select_latest(candidates)
    return min(
        candidates,
        key=lambda incident: (
            0
            if incident.started_at <= at <= incident.last_activity_at
            else min(abs(incident.started_at - at), abs(incident.last_activity_at - at))
        ),
    )


def _select_latest(candidates: Sequence[Incident]) -> Incident:
    """Return the incident that a person most likely asks about. A failure during an outage does not hide the outage."""
    if ongoing := [incident for incident in candidates if incident.is_ongoing]:
        return max(reversed(ongoing), key=lambda incident: (not incident.is_planned, bool(incident.open_interruptions)))
    *earlier, latest = [incident for incident in candidates if not incident.is_harmless] or candidates
    for incident in reversed(earlier):
        margin_ns = AFTERMATH_NS if latest.cause_fact.is_device and not latest.interruptions else 0
        ended_at = latest.ended_at or latest.last_activity_at
        if incident.interruptions and incident.started_at <= ended_at <= (incident.ended_at or 0) + margin_ns:
            latest = incident
    return latest
