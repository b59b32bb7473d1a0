"""The cluster as this node knows it at present: the values that the parts of its manager have in common.

Beside them stand the outputs of the event that is being handled. Nothing is decided or done here.
Who decides something is given this, and of the other machines those that it needs.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import Output
from quorate.core.promises.choice import Timing
from quorate.core.promises.table import PromiseTable
from quorate.core.quorum.agreement import electorate_in
from quorate.core.quorum.rights import NO_RIGHTS, Electorate
from quorate.core.replication.machine import Replication
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import reading_at
from quorate.model.options import ClusterOptions
from quorate.model.promises import FeederReport
from quorate.model.zones import UTC, LocalTime

from .configuration import ManagerConfiguration
from .optional_parts import OptionalParts


class InvariantError(Exception):
    """Our own mistake. The manager ends, so that fencing protects the data."""


class KnownCluster:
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
        self.promises = PromiseTable()
        self.still_bound: tuple[
            str, ...
        ] = ()  # members that should promise nothing by the options, and are not released yet
        self.still_bound_since = 0  # the place in the view's log from which that is so
        self.feeder_report: FeederReport | None = None
        self.optional_parts = OptionalParts()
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
        return reading_at(self.state.cib, self.local).options

    @property
    def timing(self) -> Timing:
        """The settings from which the nodes' promises follow."""
        return self.configuration.timing(shares_quorum=self.electorate.shares_quorum)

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


class Outputs:
    """Collects what the manager has to do because of one event. `effects` are for the driver, in this order. `inner` is what the manager
    gives to the log and the machines, or to the driver, when what was there before is done."""

    def __init__(self) -> None:
        self.effects: list[fx.Effect] = []
        self.inner: deque[Output] = deque()

    def do(self, *effects: fx.Effect) -> None:
        self.effects.extend(effects)

    def pass_on(self, outputs: Iterable[Output]) -> None:
        self.inner.extend(outputs)

    def report(self, severity: str, code: str, **fields: str) -> None:
        self.effects.append(fx.Report(severity=severity, code=code, fields=fields))

    def take(self) -> list[fx.Effect]:
        """Hand out the effects for the driver. The next event begins with none."""
        effects, self.effects = self.effects, []
        return effects
