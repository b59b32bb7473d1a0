"""What the manager needs to know from the settings."""

from __future__ import annotations

import msgspec

from quorate.core.promises.choice import Timing
from quorate.core.quorum.agreement import arbiters_of, coming_arbiters, leaving_arbiters
from quorate.core.quorum.rights import Electorate
from quorate.model.arbiters import Arbiter
from quorate.model.promises import has_feeder
from quorate.model.settings import Settings
from quorate.model.settings.agreed import Agreed


class ManagerConfiguration(msgspec.Struct, frozen=True, kw_only=True):
    """The settings that a manager works by. `nodes`: (name, id, votes) of every configured node, in the file's order. `settings_digest`:
    the digest of what must be equal on all nodes. `watchdog_ms` is 0 if the nodes have no watchdog. `tie_breakers` count in this order.
    `file`: the settings that all nodes agree on, as this node's file has them; None: nothing is agreed on. Times are in milliseconds.

    Recordings hold these fields by name: none can be removed, and a new one needs a default."""

    cluster: str
    node: str
    nodes: tuple[tuple[str, int, int], ...]
    two_node: bool = False
    wait_for_all: bool = False
    settings_digest: str = ""
    grace_ms: int = 10_000
    stall_ms: int = 10_000
    watchdog_ms: int = 0
    arbiters: tuple[Arbiter, ...] = ()
    leaving_arbiters: frozenset[str] = (
        frozenset()
    )  # while a change of the settings is not over: they count for the former only
    coming_arbiters: tuple[Arbiter, ...] = ()  # and these, which are asked beside `arbiters`, for the next only
    tie_breakers: tuple[str, ...] = ()
    last_man_standing_ms: int = -1  # -1: nobody leaves the electorate
    token_ms: int = 1_000
    feature_set: str = "3.16.1"
    version: str = "0.1.0"
    engine: str = "heartbeat"
    file: Agreed | None = None
    is_file_written: bool = False  # by the cluster: it may be behind what was agreed, and nobody has edited it
    passed: Agreed | None = None  # what an edited file said when something else was agreed
    between: tuple[str, ...] = ()  # the former and the next engine, if a change of it may not have ended on all nodes

    @classmethod
    def of(cls, chosen: Settings, version: str) -> ManagerConfiguration:
        """The configuration of the node whose quorate.toml `chosen` is."""
        file = Agreed.of(chosen)
        own = cls(
            cluster=chosen.cluster,
            node=chosen.node,
            nodes=(),
            settings_digest=chosen.digest(),
            grace_ms=chosen.manager_grace_ms,
            stall_ms=chosen.manager_stall_ms,
            version=version,
            file=file,
        )
        return own.under(file)

    def under(self, agreed: Agreed) -> ManagerConfiguration:
        """What was agreed in place of the file's. While a change is not over the longer of both times counts, and the arbiters are those of
        before, and beside them those that the next settings need."""
        both = (agreed,) if agreed.former is None else (agreed, agreed.former)
        times = agreed.with_times_of(agreed.former or agreed)
        windows = [each.quorum.last_man_standing_window_ms for each in both if each.quorum.last_man_standing]
        return msgspec.structs.replace(
            self,
            cluster=agreed.cluster,
            nodes=tuple((node.name, node.id, node.votes) for node in agreed.nodes),
            two_node=agreed.quorum.two_node,
            wait_for_all=agreed.quorum.wait_for_all,
            watchdog_ms=times.watchdog_ms,
            arbiters=arbiters_of(agreed),
            leaving_arbiters=leaving_arbiters(agreed),
            coming_arbiters=coming_arbiters(agreed),
            tie_breakers=agreed.quorum.tie_breakers(agreed.nodes),
            last_man_standing_ms=max(windows) if len(windows) == len(both) else -1,
            token_ms=times.token_ms,
            engine=agreed.engine,
        )

    @property
    def node_id(self) -> int:
        """The id of this node, or 0 if it is not a node of the cluster any more."""
        return next((node_id for name, node_id, _ in self.nodes if name == self.node), 0)

    @property
    def electorate(self) -> Electorate:
        return Electorate(
            votes={name: votes for name, _, votes in self.nodes},
            two_node=self.two_node,
            wait_for_all=self.wait_for_all,
            arbiter_votes=sum(arbiter.weight for arbiter in self.arbiters),
            tie_breakers=self.tie_breakers,
            last_man_standing=self.last_man_standing_ms >= 0,
        )

    @property
    def self_fences(self) -> bool:
        """Whether the nodes have a feeder, and so can make promises."""
        return has_feeder(self.watchdog_ms, (*self.arbiters, *self.coming_arbiters))

    def timing(self, *, shares_quorum: bool) -> Timing:
        return Timing(
            token_ms=self.token_ms,
            watchdog_ms=self.watchdog_ms,
            arbiters=(*self.arbiters, *self.coming_arbiters),
            stall_ms=self.stall_ms,
            grace_ms=self.grace_ms,
            engine=self.engine,
            shares_quorum=shares_quorum,
        )

    def name_of(self, node_id: int) -> str:
        return next((name for name, known, _ in self.nodes if known == node_id), str(node_id))
