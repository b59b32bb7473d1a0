"""The facts that `quorate doctor`, the cluster's health check, examines, and a summary of the split-brain protection.

Anything that could not be inspected keeps its default, and causes no finding. A "promise" is a node's guarantee to
self-fence within a known time. An arbiter is a tie-breaker outside the cluster.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.core.promises.choice import desired_promise, limit_of, no_promise_reason
from quorate.core.promises.times import PromiseTiming
from quorate.diagnosis.prediction import LiveState
from quorate.model.arbiters import Nature
from quorate.model.boot import BootFacts
from quorate.model.cib import Cib, options_at
from quorate.model.fencing.configuration import read_devices
from quorate.model.fencing.devices import AgentCapabilities, FenceDevice
from quorate.model.messages import protocol
from quorate.model.messages.peer_requests import MachineProblem as MachineProblem
from quorate.model.options import DEFAULT_CLUSTER_OPTIONS, ClusterOptions
from quorate.model.self_fencing.promises import has_feeder
from quorate.model.sentences import Sentence
from quorate.model.settings import Settings
from quorate.model.settings.token_beyond_pace import pace_limit_ms
from quorate.model.state.drills import DrillRecord, ReadinessProblem
from quorate.model.state.durations import DurationsByAction
from quorate.model.state.fencings import FencingAttempts
from quorate.model.storage.drbd import DrbdReport


class NetworkInterface(msgspec.Struct, frozen=True, kw_only=True):
    """The network interface that has an address."""

    interface: str
    network: str
    underlying_nic: str = msgspec.field(name="carrier")  # the interface itself or, for a VLAN, its parent


class MachineFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the doctor knows about this node's machine."""

    problems: tuple[MachineProblem, ...] = ()
    # network interfaces, by the node's own addresses
    interfaces: Mapping[str, NetworkInterface] = msgspec.field(name="cards", default_factory=dict)
    zone: str = ""  # the name of the time zone
    # the time zone's offsets from UTC over the coming year
    utc_offsets: tuple[int, ...] = msgspec.field(default=(), name="offsets")
    is_virtual: bool = False
    watchdog_identity: str = ""  # the name that the watchdog's driver reports
    drbd: tuple[DrbdReport, ...] | None = None  # None if DRBD was not inspected


class PeerFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What another node reports about itself."""

    version: str = ""
    remote_versions: dict[str, str] = {}  # the versions of the remote nodes to which it is connected
    settings_digest: str = ""
    clock_ahead_ms: int = 0  # how far its clock is ahead of this node's
    clock_error_ms: int = 0  # the possible error of that measurement
    problems: tuple[MachineProblem, ...] = ()
    zone: str = ""
    utc_offsets: tuple[int, ...] = ()
    is_virtual: bool = False
    watchdog_identity: str = ""
    # A node that runs services self-fences unless a majority of the votes keeps confirming it. This is the longest gap
    # between two such confirmations (renewals) since the node's watchdog-feeding process started.
    renewal_gap_ms: int = 0
    drbd: tuple[DrbdReport, ...] | None = None  # None if unknown, and empty if the node does not have DRBD


class RunningClusterFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the doctor knows about a running cluster."""

    status: protocol.StatusReply
    # recent network problems that the manager saw and that are not known to be over
    network_problems: tuple[protocol.NetworkProblem, ...] = ()
    peers: Mapping[str, PeerFacts] = msgspec.field(default_factory=dict)


class SkippedCheck(msgspec.Struct, frozen=True, kw_only=True):
    """Something that a comparison of the nodes could not inspect."""

    node: str
    services: tuple[str, ...]
    text: str


class NodeComparison(msgspec.Struct, frozen=True, kw_only=True):
    """How far the nodes were compared."""

    at: int = 0  # the time of its oldest part, in wall-clock seconds
    nodes: tuple[str, ...] = ()  # the nodes that took part
    skipped_checks: tuple[SkippedCheck, ...] = ()
    obstacle: str = ""  # why there was no comparison
    coverage: Sentence | None = None  # what was compared


class DoctorFacts(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that the doctor examines."""

    settings: Settings
    cib: Cib | None = None  # None if nothing is configured yet, or if it could not be read
    is_cib_readable: bool = True  # False if the CIB could not be read
    now: int = 0  # wall-clock seconds
    machine: MachineFacts = msgspec.field(default_factory=MachineFacts)
    running_cluster: RunningClusterFacts | None = None  # None if no manager answers on this node
    is_planned: bool = False  # the configuration is a proposed one, not the running one
    fencing_attempts: Mapping[str, FencingAttempts] | None = None  # the last fencing attempts, by node; None if unknown
    # results of failover checks and drills (trial failovers); None if unknown
    drills: DrillRecord | None = None
    durations: DurationsByAction = {}  # how long agent operations have taken
    readiness_problems: tuple[ReadinessProblem, ...] = ()  # what a comparison of the nodes has just found
    comparison: NodeComparison = NodeComparison()
    boot_by_node: Mapping[str, BootFacts] = {}  # what the nodes that answered start at boot
    advised_stop_ms: Mapping[str, int] = {}  # the stop timeout that each agent advises, by its full name
    fence_agents: Mapping[str, AgentCapabilities] = {}  # by name; read only if the cluster has a store
    unasked_nodes: tuple[str, ...] = ()  # the nodes whose facts and records are missing

    @property
    def live_state(self) -> LiveState | None:
        """The state from which predictions start, or None without a CIB."""
        status = self.running_cluster.status if self.running_cluster is not None else None
        return (
            None if self.cib is None else LiveState(cib=self.cib, now=self.now, status=status, settings=self.settings)
        )

    @property
    def present_status(self) -> protocol.StatusReply | None:
        """The status of the running cluster, or None if there is none or the configuration is a proposed one."""
        return None if self.running_cluster is None or self.is_planned else self.running_cluster.status

    @property
    def options(self) -> ClusterOptions:
        return DEFAULT_CLUSTER_OPTIONS if self.cib is None else options_at(self.cib, self.now)


def timing_of(settings: Settings) -> PromiseTiming:
    """Return the settings from which the nodes' promises follow."""
    return PromiseTiming(
        token_ms=settings.token_ms,
        watchdog_ms=settings.watchdog.timeout_ms if settings.watchdog.device else 0,
        arbiters=settings.arbiters,
        stall_ms=settings.manager_stall_ms,
        grace_ms=settings.manager_grace_ms,
        engine=settings.engine,
        node_count=len(settings.nodes),
        shares_quorum=settings.quorum.two_node and len(settings.nodes) == 2,
        pace_limit_ms=pace_limit_ms(settings.links),
    )


def planned_promises(settings: Settings, cib: Cib, options: ClusterOptions) -> tuple[protocol.NodePromise, ...]:
    """Return the promises that the nodes would make with this configuration, as the status would show them."""
    timing = timing_of(settings)
    # the feeder is the process that feeds the watchdog and enforces a promise
    if not has_feeder(timing.watchdog_ms, timing.arbiters):
        return ()
    promises = ((node.name, desired_promise(cib, options, timing, node.name)) for node in settings.nodes)
    return tuple(
        protocol.NodePromise(
            node=name,
            promise=promise,
            failover_ms=timing.failover_ms(promise.off_ms, is_assumed=False) if promise.off_ms else 0,
            is_assumed=False,
            limit=limit_of(promise, options, timing),
        )
        for name, promise in promises
    )


def node_promises(facts: DoctorFacts) -> tuple[protocol.NodePromise, ...]:
    """Return the promises that the nodes have stated, or else those that they would make."""
    if (status := facts.present_status) is not None and status.promises:
        return status.promises
    return () if facts.cib is None else planned_promises(facts.settings, facts.cib, facts.options)


# The fencing and quorum rules use the following summary of what keeps two partitions from both running services.


class SplitBrainProtection(msgspec.Struct, frozen=True, kw_only=True):
    """The configured protection against split brain."""

    is_fencing_enabled: bool  # stonith-enabled is true
    devices: tuple[FenceDevice, ...]
    # the time after which a lost node's watchdog is assumed to have fired; 0 if the cluster does not rely on it
    watchdog_wait_ms: int
    no_quorum_policy: str
    has_voting_arbiter: bool  # a voting arbiter decides between the partitions
    has_promises: bool  # the nodes promise to self-fence, so a failover needs no fence device
    both_may_continue: bool  # after a split, both partitions may keep running (two_node, or policy "ignore")
    has_watchdogs: bool = False  # watchdogs enforce the promises, and so can stand in for a fence device

    @property
    def can_fence(self) -> bool:
        return self.is_fencing_enabled and bool(self.devices or self.watchdog_wait_ms or self.has_watchdogs)


def split_brain_protection(facts: DoctorFacts) -> SplitBrainProtection:
    settings, cib, options = facts.settings, facts.cib, facts.options
    timing = timing_of(settings)
    has_voting_arbiter = any(arbiter.nature is Nature.VOTE for arbiter in settings.arbiters)
    both_may_continue = timing.shares_quorum or (
        options.effective_no_quorum_policy == "ignore" and not has_voting_arbiter
    )
    obstacle = no_promise_reason(cib if cib is not None else Cib.empty(), options, timing, settings.node)
    return SplitBrainProtection(
        is_fencing_enabled=options.stonith_enabled,
        devices=read_devices(cib) if cib is not None else (),
        watchdog_wait_ms=0 if both_may_continue or not timing.watchdog_ms else options.watchdog_wait_ms,
        no_quorum_policy=options.effective_no_quorum_policy,
        has_voting_arbiter=has_voting_arbiter,
        has_promises=obstacle in ("", "maintenance"),  # maintenance is temporary
        both_may_continue=both_may_continue,
        has_watchdogs=obstacle in ("", "maintenance") and timing.watchdog_ms > 0,
    )
