"""Puts the cluster-wide settings (nodes, links, timeouts and so on) into effect on this node once the cluster has
agreed on them.

Each node has these settings in its quorate.toml, but nodes that count votes differently could each find a majority. So
the settings that count are those agreed through the replicated log. A change takes two log entries, its *steps*. After
the first, quorum needs a majority under both the former and the new settings. The second finishes or undoes the change.

This module passes new settings to the engine and the driver when a change is finished and committed. From then on no
view change can undo it, and no node counts votes according to the former settings.

Terms:
- engine: the membership and messaging process (quorate's own, or Corosync). A view is one membership that it reports.
- driver: the program that runs the manager and does its I/O.
- situation: the manager's summary of the membership and of what this partition may do (its `rights`).
- epoch: the version number of the settings. It increases with each change.

The other modules of this package do the rest:
- `steps` has the changes that the DC logs on its own.
- `clients` handles clients' requests.
- `files` tracks the nodes' settings files.
- `switching` moves the cluster from one engine to the other.
- `engine_search` finds the other nodes after an unfinished change of the engine.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration.interface import ArbitrationView
from quorate.core.effects import ManagerOutput
from quorate.core.executor.interface import ExecutorView
from quorate.core.lost_nodes.engine_restarts import EngineRestartsForSettings
from quorate.core.manager.signs_of_life import SignsOfLife
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.sentences import Sentence, say
from quorate.model.settings.agreed import AgreedSettings, agreed_settings, describe_differences

from ..cluster import ClusterForSettings
from ..cluster_wait import format_with_commas
from ..promise_records import PromiseRecordsForSettings
from .clients import SettingsRequests
from .engine_search import EngineSearch
from .files import SettingsFiles
from .steps import SettingsSteps, finish_obstacle
from .switching import EngineSwitcher

MAX_DIFFERENCES_SHOWN = 4  # the most differences that a status banner lists


class SettingsTracker(ManagerPart):
    """The part of the manager that follows the agreed settings. The manager calls `refresh` before it recomputes the
    situation.
    """

    EVENTS = (
        ev.SettingsFileChanged,
        ev.EntryApplied,
        ev.EntryLost,
        ev.QueueDrained,
        group.NewerSettingsSeen,
        group.ReconfigureReply,
        group.ViewChanged,
        group.EngineDied,
    )
    TIMERS = ("settings-",)

    def __init__(
        self,
        cluster: ClusterForSettings,
        arbitration: ArbitrationView,
        engine_restarts: EngineRestartsForSettings,
        executor: ExecutorView,
        signs_of_life: SignsOfLife,
        # the table of the nodes' self-fencing promises; it can also tell what a majority has on disk
        promise_records: PromiseRecordsForSettings,
    ) -> None:
        self._cluster = cluster
        self._local_configuration = cluster.configuration  # the configuration from this node's own file
        self.agreed: AgreedSettings | None = None
        # the engine's reply to the last `ReconfigureRequest` request
        self.last_reconfigure_reply: group.ReconfigureReply | None = None
        self._published_settings: AgreedSettings | None = None  # the settings last passed to the engine and the driver
        self._files = SettingsFiles(cluster)
        self._engine_search = EngineSearch(cluster, executor, signs_of_life)
        self._engine_switcher = EngineSwitcher(cluster, engine_restarts, self._engine_search)
        self._steps = SettingsSteps(cluster, arbitration, self._files, self._engine_switcher, promise_records)
        self._clients = SettingsRequests(cluster, arbitration, self._files, self._engine_switcher)

    def start(self) -> None:
        """Load the agreed settings from the stored configuration, and compare this node's file with them."""
        self.refresh()
        self._files.start(self.agreed)

    @property
    def proposal(self) -> AgreedSettings | None:
        """The content of this node's file if it was edited and differs from the agreed settings, or else None."""
        return self._files.proposal(self.agreed)

    @property
    def engine_change_until(self) -> int:
        """The time until which this node may be without a membership because all nodes are changing their engine. It is
        0 if no such change is in progress.
        """
        return self._engine_switcher.engine_change_until

    @property
    def running_engine(self) -> str:
        """The engine that runs on this node. During an engine change it differs from the agreed one."""
        return self._engine_switcher.engine

    @property
    def is_searching_engines(self) -> bool:
        """Whether this node is still searching for the other nodes, which may be running on the other engine.

        Until it has tried both engines, it must not have quorum on its own.
        """
        return self._engine_search.withholds_quorum

    @property
    def is_engine_switch_pending(self) -> bool:
        """Whether all nodes are changing their engine, and this node's former engine has not exited yet."""
        return self._engine_switcher.is_switch_pending

    def refresh(self) -> bool:
        """Read the agreed settings from the CIB, and return whether they have changed. If so, update
        `ClusterKnowledge.configuration`.
        """
        agreed = agreed_settings(self._cluster.state.cib)
        if agreed is self.agreed or agreed == self.agreed:
            return False
        self.agreed = agreed
        self._cluster.configuration = (
            self._local_configuration if agreed is None else self._local_configuration.with_agreed(agreed)
        )
        return True

    def _advance(self, now: int) -> list[ManagerOutput]:
        """Advance the engine change, the DC's steps and the clients' requests."""
        engine_effects = (
            self._engine_switcher.advance(self.agreed, self.proposal is not None, now)
            if self.agreed is not None
            else []
        )
        # These effects come first. While an engine change is unfinished, each node keeps a record of it on disk. The
        # engine effects may delete that record, which is safe only after the agreed settings have been saved.
        publish_outputs = self._publish()
        return [
            *publish_outputs,
            *engine_effects,
            *self._steps.advance(self.agreed, now),
            *self._clients.advance(self.agreed, now),
        ]

    def _publish(self) -> list[ManagerOutput]:
        """Pass the agreed settings to the engine and the driver, once they can no longer be undone."""
        replica, agreed = self._cluster.replica, self.agreed
        if (
            agreed is None
            or agreed.previous_settings is not None
            or agreed == self._published_settings
            or replica is None
            or not replica.are_settings_committed
        ):
            return []
        self._published_settings = agreed
        self._files.on_committed(agreed)
        # If this node's file was edited, the engine uses the heartbeat links from that file, as it does when the node
        # starts.
        edited_file = self.proposal
        report = fx.Report(severity="notice", code="settings-agreed", fields={"epoch": str(agreed.epoch)})
        engine_settings = agreed if edited_file is None else agreed.with_links_of(edited_file)
        outputs: list[ManagerOutput] = [
            report,
            fx.SaveSettings(agreed_settings=agreed, obsolete_edit=self._files.obsolete_edit),
        ]
        is_unchanged = agreed.epoch == 1 and edited_file is None  # the first agreed settings are those of the file
        return (
            outputs
            if is_unchanged
            else [*outputs, fx.ToEngine(request=group.ReconfigureRequest(settings=engine_settings))]
        )

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        now = moment.now
        match event:
            case ev.QueueDrained():  # the manager has handled all queued events
                return self._advance(now)
            case ev.TimerFired():
                return [*self._clients.on_timer(now), *self._advance(now)]
            case ev.SettingsFileChanged():
                return self._files.on_file_changed(event.file_settings, self.agreed)
            # A `RequestOutcomeRecorded` log entry carries a notice to all nodes: a member's file has changed, or an engine change is
            # announced.
            case ev.EntryApplied(entry=entries.RequestOutcomeRecorded() as note):
                self._files.on_note(note)
                self._engine_switcher.on_note(note)
            case ev.EntryLost():
                self._clients.on_entry_lost(event.entry)
            case group.NewerSettingsSeen():
                return self._on_peer_settings(event.settings)
            case group.ReconfigureReply():
                return self._on_reconfigured(event)
            case group.ViewChanged():
                self._files.on_view_changed()
                self._engine_search.on_view_changed(event.view, now)
            case group.EngineDied():
                self._published_settings = None  # the next engine must get the settings again
                self._engine_switcher.on_engine_gone()
                self._engine_search.on_engine_gone()
        return ()

    def _on_peer_settings(self, agreed: AgreedSettings) -> list[ManagerOutput]:
        """Pass newer settings from peers to the engine, while this node shares no view with those peers.

        The engine may need the settings to know which nodes to contact. The manager itself gets them only with the
        replicated state.

        The peers' settings are passed on even if their epoch equals this node's, because the engine may still lack
        them. Both steps of a change have the same epoch, so this node may have received only the first. It may also
        have been cut off after the second step, before it could update its engine.
        """
        current_settings, rights = self.agreed, self._cluster.situation.rights
        is_same_cluster = agreed.cluster == self._cluster.configuration.cluster and (
            current_settings is None or current_settings.cluster_id == agreed.cluster_id
        )
        finished_epoch = (
            -1
            if current_settings is None
            else current_settings.epoch - (current_settings.previous_settings is not None)
        )
        if not is_same_cluster or rights.may_write or finished_epoch > agreed.epoch:
            return []
        return [fx.ToEngine(request=group.ReconfigureRequest(settings=agreed))]

    def _on_reconfigured(self, event: group.ReconfigureReply) -> list[ManagerOutput]:
        """Record the engine's answer to new settings, and warn once if it could not apply them."""
        previous, self.last_reconfigure_reply = self.last_reconfigure_reply, event
        if event.problem and (previous is None or previous.problem != event.problem):
            return [fx.Report(severity="warning", code="settings-not-active", fields={"problem": event.problem})]
        return []

    def on_request(self, event: ev.Asked, now: int) -> list[ManagerOutput]:
        return self._clients.on_request(event, self.agreed, now)

    def on_client_disconnected(self, client: int) -> None:
        self._clients.on_client_disconnected(client)

    def banners(self) -> list[Sentence]:
        """Return a status banner for each node whose file differs from the agreed settings, and one if a change cannot
        finish.
        """
        agreed = self.agreed
        if agreed is None:
            return []
        messages = []
        for node_settings in self._files.node_settings(agreed):
            if node_settings.file_settings is not None:
                summary = format_with_commas(
                    describe_differences(agreed, node_settings.file_settings), MAX_DIFFERENCES_SHOWN
                )
                messages.append(say("manager.file-differs", node=node_settings.node, differences=summary))
        if agreed.previous_settings is not None:
            obstacle = finish_obstacle(self._cluster.state, self._cluster.situation.view, agreed)
            messages += [say("manager.settings-open", why=obstacle)] if obstacle else []
        return messages
