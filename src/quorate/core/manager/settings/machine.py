"""This node's part in the cluster's settings: it follows what was agreed, and tells engine and driver.

Decided here: when they work by new settings. They are told when a change is over and committed: then no view can undo it, and nobody
counts by the former any more. What the DC puts into the log is in `steps`, what clients ask for in `clients`, what files say in `files`,
the change of the group layer in `switching`.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration.machine import Arbitration
from quorate.core.effects import Output
from quorate.core.executor import Executor
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.sentences import Sentence, say
from quorate.model.settings.agreed import Agreed, agreed_in, differences

from ..cluster import KnownCluster
from ..engine_restarts import EngineRestarts
from ..promise_records import PromiseRecords
from ..signs import Signs
from ..waiting_for import row
from .clients import SettingsRequests
from .files import SettingsFiles
from .steps import Steps, to_ending
from .switching import Search, Switching

SHOWN_MAX = 4


class AgreedSettings(ManagerPart):
    """Follows the settings that the cluster has agreed on. The manager calls `follow` before each look at the situation."""

    EVENTS = (
        ev.FileRead,
        ev.Applied,
        ev.EntryLost,
        ev.Drained,
        group.SettingsHeard,
        group.Reconfigured,
        group.ViewChanged,
        group.EngineGone,
    )
    TIMERS = ("settings-",)

    def __init__(
        self,
        cluster: KnownCluster,
        arbitration: Arbitration,
        engine_restarts: EngineRestarts,
        executor: Executor,
        signs: Signs,
        records: PromiseRecords,
    ) -> None:
        self._cluster = cluster
        self._local = cluster.configuration
        self.agreed: Agreed | None = None
        self.engine: group.Reconfigured | None = None
        self._told: Agreed | None = None  # engine and driver
        self._files = SettingsFiles(cluster)
        self._search = Search(cluster, executor, signs)
        self._switching = Switching(cluster, engine_restarts, self._search)
        self._steps = Steps(cluster, arbitration, self._files, self._switching, records)
        self._clients = SettingsRequests(cluster, arbitration, self._files, self._switching)

    def start(self) -> None:
        """Begin to follow the settings in the configuration from the disk."""
        self.follow()
        self._files.start(self.agreed)

    @property
    def proposal(self) -> Agreed | None:
        """What this node's file says, where something else was agreed."""
        return self._files.proposal(self.agreed)

    @property
    def away_until(self) -> int:
        """The time until which this node may be without a group, because all change their engine; 0 if they do not."""
        return self._switching.away_until

    @property
    def running_engine(self) -> str:
        """The engine that runs on this node. While it is being changed, it is not the agreed one."""
        return self._switching.engine

    @property
    def seeks_engine(self) -> bool:
        """Whether the others may serve on another engine than this node's, so that it has to look there before it has quorum alone."""
        return self._search.waits

    @property
    def awaits_engine(self) -> bool:
        """Whether all change their engine and this node's has not ended yet."""
        return self._switching.is_awaited

    def follow(self) -> bool:
        """Whether the settings that this node has applied are others than before; then all that is counted by them is."""
        agreed = agreed_in(self._cluster.state.cib)
        if agreed is self.agreed or agreed == self.agreed:
            return False
        self.agreed = agreed
        self._cluster.configuration = self._local if agreed is None else self._local.under(agreed)
        return True

    def _settle(self, now: int) -> list[Output]:
        engines = self._switching.settle(self.agreed, self.proposal is not None, now) if self.agreed is not None else []
        told = self._tell()  # first: that a change of the engine is open is forgotten when the disk has what was agreed
        return [*told, *engines, *self._steps.lead(self.agreed, now), *self._clients.settle(self.agreed, now)]

    def _tell(self) -> list[Output]:
        """Engine and driver: what holds now, once it cannot be undone."""
        replica, agreed = self._cluster.replica, self.agreed
        if (
            agreed is None
            or agreed.former is not None
            or agreed == self._told
            or replica is None
            or not replica.settings_stand
        ):
            return []
        self._told = agreed
        self._files.follow(agreed)
        wanted = self.proposal  # an edited file has its links, as at the start
        told = fx.Report(severity="notice", code="settings-agreed", fields={"epoch": str(agreed.epoch)})
        for_engine = agreed if wanted is None else agreed.with_links_of(wanted)
        out: list[Output] = [told, fx.SaveSettings(agreed=agreed, passed=self._files.passed)]
        is_as_begun = agreed.epoch == 1 and wanted is None  # the first settings are those of the file
        return out if is_as_begun else [*out, fx.ToEngine(request=group.Reconfigure(agreed=for_engine))]

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        now = moment.now
        match event:
            case ev.Drained():
                return self._settle(now)
            case ev.TimerFired():
                return [*self._clients.timer(now), *self._settle(now)]
            case ev.FileRead():
                return self._files.read(event.file, self.agreed)
            case ev.Applied(entry=entries.Noted() as note):  # a member's file has changed, or the engine is to be
                self._files.told(note)
                self._switching.told(note)
            case ev.EntryLost():
                self._clients.lost(event.entry)
            case group.SettingsHeard():
                return self._heard(event.agreed)
            case group.Reconfigured():
                return self._reconfigured(event)
            case group.ViewChanged():
                self._files.view_changed()
                self._search.view_changed(event.view, now)
            case group.EngineGone():
                self._told = None  # the next engine must be told anew
                self._switching.engine_left()
                self._search.engine_left()
        return ()

    def _heard(self, agreed: Agreed) -> list[Output]:
        """Peers have newer settings and this node is in no view with them. Its engine may know by them whom to talk to; what counts here
        comes with the cluster's state. Both steps of a change have one epoch: who has only the first is behind. Who has the last may
        have lost the others before it told its engine."""
        own, rights = self.agreed, self._cluster.situation.rights
        is_ours = agreed.cluster == self._cluster.configuration.cluster and (
            own is None or own.identity == agreed.identity
        )
        known = -1 if own is None else own.epoch - (own.former is not None)
        if not is_ours or rights.write or known > agreed.epoch:
            return []
        return [fx.ToEngine(request=group.Reconfigure(agreed=agreed))]

    def _reconfigured(self, event: group.Reconfigured) -> list[Output]:
        known, self.engine = self.engine, event
        if event.problem and (known is None or known.problem != event.problem):
            return [fx.Report(severity="warning", code="settings-not-active", fields={"problem": event.problem})]
        return []

    def asked(self, event: ev.Asked, now: int) -> list[Output]:
        return self._clients.asked(event, self.agreed, now)

    def client_gone(self, client: int) -> None:
        self._clients.client_gone(client)

    def banners(self) -> list[Sentence]:
        """Whose file says something else than holds."""
        agreed = self.agreed
        if agreed is None:
            return []
        found = []
        for each in self._files.of_nodes(agreed):
            if each.file is not None:
                told = row(differences(agreed, each.file), SHOWN_MAX)
                found.append(say("manager.file-differs", node=each.node, differences=told))
        if agreed.former is not None:
            why = to_ending(self._cluster.state, self._cluster.situation.view, agreed)
            found += [say("manager.settings-open", why=why)] if why else []
        return found
