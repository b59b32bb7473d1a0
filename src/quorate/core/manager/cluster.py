"""The cluster as this node currently knows it, which all components (*parts*) of the manager share.

This module makes no decisions.
"""

from __future__ import annotations

from typing import Protocol, TypeVar

from quorate.core import events as ev
from quorate.core.promises.table import PromiseTable
from quorate.core.promises.times import PromiseTiming
from quorate.core.quorum.agreement import electorate_from_cib
from quorate.core.quorum.rights import NO_RIGHTS, Electorate
from quorate.core.replication.interface import ReplicaForRecords, ReplicaView
from quorate.core.replication.machine import ReplicationMachine
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import parsed_options_at
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.options import ClusterOptions
from quorate.model.self_fencing.promises import FeederReport

from .configuration import ManagerConfiguration
from .optional_parts import OptionalParts

_Replica = TypeVar("_Replica", bound=ReplicaView, covariant=True)


class InvariantError(Exception):
    """An internal error. The manager exits, so that fencing protects the data."""


class ClusterView(Protocol):
    """What other parts may read of `ClusterKnowledge`."""

    @property
    def node(self) -> str: ...
    @property
    def boot_id(self) -> str: ...
    @property
    def configuration(self) -> ManagerConfiguration: ...
    @property
    def state(self) -> ReplicatedState: ...
    @property
    def situation(self) -> ev.ClusterSituation: ...
    @property
    def replica(self) -> ReplicaView | None: ...
    @property
    def log(self) -> ReplicaView: ...
    @property
    def electorate(self) -> Electorate: ...
    @property
    def options(self) -> ClusterOptions: ...
    @property
    def wall_time(self) -> int: ...
    @property
    def local_time(self) -> LocalTime: ...
    @property
    def promises(self) -> PromiseTable: ...
    @property
    def timing(self) -> PromiseTiming: ...
    @property
    def unreleased_nodes(self) -> tuple[str, ...]: ...
    @property
    def unreleased_since_index(self) -> int: ...
    @property
    def feeder_report(self) -> FeederReport | None: ...
    @property
    def dead_ports(self) -> tuple[str, ...]: ...
    @property
    def optional_parts(self) -> OptionalParts: ...
    def configuration_cache_key(self) -> tuple[int, int, ClusterOptions]: ...


class ClusterWithLog(ClusterView, Protocol[_Replica]):
    """The cluster for a part that changes the replica. The type argument says what it may change."""

    @property
    def replica(self) -> _Replica | None: ...
    @property
    def log(self) -> _Replica: ...


class ClusterForSettings(ClusterView, Protocol):
    """The settings tracker puts agreed settings into effect."""

    configuration: ManagerConfiguration


class ClusterForOwnPromise(ClusterView, Protocol):
    """The part that makes this node's promise keeps the feeder's last report."""

    feeder_report: FeederReport | None


class ClusterForRecords(ClusterWithLog[ReplicaForRecords], Protocol):
    """The promise records keep the table of promises, and what follows from it."""

    promises: PromiseTable
    unreleased_nodes: tuple[str, ...]
    unreleased_since_index: int


class ClusterKnowledge:
    """The values that the parts of a manager share.

    The `settings` package keeps `configuration` in line with the most recently agreed settings. The manager and its
    parts update the rest.
    """

    def __init__(self, configuration: ManagerConfiguration, state: ReplicatedState) -> None:
        self.configuration = configuration
        self.state = state  # the replicated state: the CIB, node records, pending actions, fencings
        # A summary for the other parts: the members, the DC, and the permissions (`rights`) of this partition.
        self.situation = initial_situation(configuration.node, incarnation=0)
        # this node's replica of the log; None until the manager has started
        self.replica: ReplicationMachine | None = None
        self.boot_id = ""
        self.wall_time = 0  # in seconds
        self.local_time = LocalTime(0, UTC)  # the same time with its time zone, for date rules
        self.promises = PromiseTable()  # each node's promise to self-fence when it is cut off
        # Members that would still self-fence when cut off, although the cluster options no longer require it.
        self.unreleased_nodes: tuple[str, ...] = ()
        self.unreleased_since_index = 0  # the log index at which `unreleased_nodes` became non-empty
        # The last report of the feeder, the process that enforces the promise and feeds the watchdog.
        self.feeder_report: FeederReport | None = None
        self.dead_ports: tuple[str, ...] = ()  # This node's heartbeat ports, while it is cut off (see `cut_off`).
        self.optional_parts = OptionalParts()
        self._electorate = configuration.electorate

    @property
    def node(self) -> str:
        """The name of this node."""
        return self.configuration.node

    @property
    def log(self) -> ReplicationMachine:
        """The replica, for code that runs only after the manager has started."""
        if self.replica is None:
            raise InvariantError("an event before Started")
        return self.replica

    @property
    def electorate(self) -> Electorate:
        """The nodes that vote, according to the configuration that this node has applied."""
        return electorate_from_cib(self.state.cib, self._electorate)

    @property
    def options(self) -> ClusterOptions:
        """The cluster options that are in effect now, with date rules evaluated."""
        return parsed_options_at(self.state.cib, self.local_time).options

    @property
    def timing(self) -> PromiseTiming:
        """The settings from which the nodes' promises are computed."""
        return self.configuration.timing(shares_quorum=self.electorate.allows_dual_quorum)

    def configuration_cache_key(self) -> tuple[int, int, ClusterOptions]:
        """Return a cache key that changes whenever the configuration or the effective options change.

        The replica's counter is included because a snapshot can replace the CIB object. The options are included
        because a date rule can change them.
        """
        changes = self.replica.change_counter if self.replica is not None else 0
        return (changes, self.state.cib.configuration_changes, self.options)


def initial_situation(node: str, *, incarnation: int) -> ev.ClusterSituation:
    """Return the situation of a node that has no view (agreed membership) yet: no members are known, and nothing is
    permitted.
    """
    return ev.ClusterSituation(
        view=None,
        synced=False,
        node=node,
        dc=None,
        online=(),
        nodes_in_grace_period=(),
        absent=(),
        rights=NO_RIGHTS,
        boot_ids=(),
        incarnation=incarnation,
    )
