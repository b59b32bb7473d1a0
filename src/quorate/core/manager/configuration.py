"""The subset of the node's settings (quorate.toml) that the manager needs.

An arbiter is a tie-breaker that is not a node, and a promise is a node's guarantee to self-fence within a known time.
"""

from __future__ import annotations

import msgspec

from quorate import __version__
from quorate.core.promises.times import PromiseTiming
from quorate.core.quorum.agreement import arbiters_to_ask, incoming_arbiters, leaving_arbiters
from quorate.core.quorum.rights import Electorate
from quorate.model.arbiters import Arbiter
from quorate.model.self_fencing.promises import has_feeder
from quorate.model.settings import Settings
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.token_beyond_pace import PACE_MS_MAX, pace_limit_ms


class ManagerConfiguration(msgspec.Struct, frozen=True, kw_only=True):
    """The settings that a manager uses. Times are in milliseconds.

    Most values come from the settings that all nodes have agreed on. The cluster changes those in two steps. Between
    the steps, both the old and the new settings apply.

    Recorded runs, which are replayed for debugging, store these fields by name. So no field can be removed, and a new
    one needs a default.
    """

    cluster: str
    node: str
    nodes: tuple[tuple[str, int, int], ...]  # (name, id, votes) of each node, in the file's order
    two_node: bool = False
    wait_for_all: bool = False
    settings_digest: str = ""  # the digest of the settings that must be equal on all nodes
    grace_ms: int = 10_000  # how long a node still counts as online while its manager restarts
    stall_ms: int = 10_000  # how long the manager may be unresponsive before it counts as hung
    watchdog_ms: int = 0  # the watchdog timeout; 0 if the nodes have no watchdog
    arbiters: tuple[Arbiter, ...] = ()  # witnesses, quorum disks and other tie-breakers that are not nodes
    # During a change of the settings: the arbiters that count only for the former settings.
    leaving_arbiters: frozenset[str] = frozenset()
    # During a change of the settings: the arbiters that count only for the next settings. They are polled in addition
    # to `arbiters`.
    incoming_arbiters: tuple[Arbiter, ...] = msgspec.field(default=(), name="coming_arbiters")
    tie_breakers: tuple[str, ...] = ()  # node names, in order of precedence
    last_man_standing_ms: int = -1  # as Corosync's last_man_standing_window; -1 disables the feature
    token_ms: int = 1_000  # the silence after which a node is declared lost, as in Corosync
    feature_set: str = "3.16.1"
    version: str = __version__  # the release, and after a "+" the commit if it is known
    engine: str = "heartbeat"  # the membership and messaging layer: "heartbeat" or "corosync"
    # The cluster-wide settings as this node's file has them. None turns off the cluster-wide agreement on settings.
    file_settings: AgreedSettings | None = msgspec.field(default=None, name="file")
    # Whether the cluster wrote the file. If so, it may lag behind the agreed settings, but nobody has edited it.
    is_file_generated: bool = msgspec.field(default=False, name="is_file_written")
    # The content of an edited file that a later cluster-wide change has superseded.
    obsolete_edit: AgreedSettings | None = msgspec.field(default=None, name="passed")
    # The former and the next engine, if an engine change may not have finished on all nodes.
    engine_change: tuple[str, ...] = msgspec.field(default=(), name="between")
    network_links: tuple[str, ...] = ()  # the names of the heartbeat links that use a NIC
    pace_limit_ms: int = PACE_MS_MAX  # a slow serial line raises it
    has_store: bool = False  # The cluster has a key-value store, whose leader keys and claims need a single owner.
    cores: int = 0  # The online CPU cores of this machine, or 0 if that is unknown.
    machine_kind: str = ""  # This machine is "physical" or "virtual", or that is unknown.

    @classmethod
    def from_settings(
        cls, settings: Settings, version: str, cores: int = 0, machine_kind: str = ""
    ) -> ManagerConfiguration:
        """Return the configuration for the node with these settings from quorate.toml."""
        file_settings = AgreedSettings.from_settings(settings)
        local_configuration = cls(
            cluster=settings.cluster,
            node=settings.node,
            nodes=(),
            settings_digest=settings.digest(),
            grace_ms=settings.manager_grace_ms,
            stall_ms=settings.manager_stall_ms,
            version=version,
            file_settings=file_settings,
            has_store=bool(settings.store.nodes),
            cores=cores,
            machine_kind=machine_kind,
        )
        return local_configuration.with_agreed(file_settings)

    def with_agreed(self, agreed: AgreedSettings) -> ManagerConfiguration:
        """Return a copy in which the agreed settings replace those of the file.

        While a change is in progress, the longer value of each timeout counts. The arbiters are then the former ones,
        plus those that the next settings need.
        """
        versions = (agreed,) if agreed.previous_settings is None else (agreed, agreed.previous_settings)
        timeout_settings = agreed.with_longer_timeouts(agreed.previous_settings or agreed)
        windows = [
            settings.quorum.last_man_standing_window_ms for settings in versions if settings.quorum.last_man_standing
        ]
        return msgspec.structs.replace(
            self,
            cluster=agreed.cluster,
            nodes=tuple((node.name, node.id, node.votes) for node in agreed.nodes),
            two_node=agreed.quorum.two_node,
            wait_for_all=agreed.quorum.wait_for_all,
            watchdog_ms=timeout_settings.watchdog_ms,
            arbiters=arbiters_to_ask(agreed),
            leaving_arbiters=leaving_arbiters(agreed),
            incoming_arbiters=incoming_arbiters(agreed),
            tie_breakers=agreed.quorum.tie_breakers(agreed.nodes),
            last_man_standing_ms=max(windows) if len(windows) == len(versions) else -1,
            token_ms=timeout_settings.token_ms,
            engine=agreed.engine,
            network_links=tuple(link.name for link in agreed.links if link.kind != "serial"),
            pace_limit_ms=max(pace_limit_ms(settings.links) for settings in versions),
        )

    @property
    def node_id(self) -> int:
        """The id of this node, or 0 if it no longer belongs to the cluster."""
        return next((node_id for name, node_id, _ in self.nodes if name == self.node), 0)

    @property
    def electorate(self) -> Electorate:
        return Electorate(
            votes={name: votes for name, _, votes in self.nodes},
            two_node=self.two_node,
            wait_for_all=self.wait_for_all,
            arbiter_votes=sum(arbiter.quorum_votes for arbiter in self.arbiters),
            tie_breakers=self.tie_breakers,
            last_man_standing=self.last_man_standing_ms >= 0,
        )

    @property
    def can_self_fence(self) -> bool:
        """Whether the nodes can promise to self-fence. That needs the feeder process, which resets a node that is cut
        off.
        """
        if not self.watchdog_ms and not self.arbiters and not self.incoming_arbiters:
            return False  # This is asked several times for every event.
        return has_feeder(self.watchdog_ms, (*self.arbiters, *self.incoming_arbiters))

    def timing(self, *, shares_quorum: bool) -> PromiseTiming:
        """Return the settings from which promises are computed. `shares_quorum` says whether two partitions can be
        quorate at once.
        """
        return PromiseTiming(
            token_ms=self.token_ms,
            watchdog_ms=self.watchdog_ms,
            arbiters=(*self.arbiters, *self.incoming_arbiters),
            stall_ms=self.stall_ms,
            grace_ms=self.grace_ms,
            engine=self.engine,
            node_count=len(self.nodes),
            shares_quorum=shares_quorum,
            pace_limit_ms=self.pace_limit_ms,
        )

    def name_of(self, node_id: int) -> str:
        """Return the name of a node, or its id as text if it is not configured."""
        return next((name for name, known_id, _ in self.nodes if known_id == node_id), str(node_id))
