"""The cluster as this node knows it at present: the values that the parts of its manager have in common.

Nothing is decided or done here. Who decides something is given this, and of the other machines those that it needs.
"""

from __future__ import annotations

from quorate.core import events as ev
from quorate.core.quorum.agreement import electorate_in
from quorate.core.quorum.rights import NO_RIGHTS, Electorate
from quorate.core.replication.machine import Replication
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import options_at
from quorate.model.options import ClusterOptions
from quorate.model.zones import UTC, LocalTime

from .configuration import ManagerConfiguration


class InvariantError(Exception):
    """Our own mistake. The manager ends, so that fencing protects the data."""


class Cluster:
    """The values that the parts of a manager have in common. `configuration` follows the settings that were agreed last; `settings` puts it
    here. The manager sees to the rest. `replica` is this node's part in the log, and None until the manager has started. `wall` is in
    seconds; `local` is the same, for dates."""

    def __init__(self, configuration: ManagerConfiguration, state: ReplicatedState) -> None:
        self.configuration = configuration
        self.state = state
        self.situation = before_any_view(configuration.node, incarnation=0)
        self.replica: Replication | None = None
        self.boot_id = ""
        self.wall = 0
        self.local = LocalTime(0, UTC)
        self._electorate = configuration.electorate

    @property
    def node(self) -> str:
        """The name of this node."""
        return self.configuration.node

    @property
    def log(self) -> Replication:
        """The replica, for what only happens after the start."""
        if self.replica is None:
            raise InvariantError("an event before Started")
        return self.replica

    @property
    def electorate(self) -> Electorate:
        """Who votes, by the configuration that this node has applied."""
        return electorate_in(self.state.cib, self._electorate)

    @property
    def options(self) -> ClusterOptions:
        """The cluster's, as they hold at this second."""
        return options_at(self.state.cib, self.local)

    def policy_key(self) -> tuple[int, int, ClusterOptions]:
        """Changes with the configuration (the document may be another one after a snapshot: the replica counts that) and with the
        options that a date switches."""
        changes = self.replica.changes if self.replica is not None else 0
        return (changes, self.state.cib.configuration_changes, self.options)


def before_any_view(node: str, *, incarnation: int) -> ev.Situation:
    """Nobody is known to be here, and nothing may be done."""
    return ev.Situation(
        view=None,
        synced=False,
        node=node,
        dc=None,
        online=(),
        graced=(),
        absent=(),
        rights=NO_RIGHTS,
        boot_ids=(),
        incarnation=incarnation,
    )
