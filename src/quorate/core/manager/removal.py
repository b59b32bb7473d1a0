"""Stops this node for good when a peer reports that it was removed from the cluster while it was absent.

The node does not ask its own partition, whose members may all have been removed and still have their former quorum.
`core/messaging/removal_notices` has already checked that the notice is fresh.

Source: docs/decisions/0965-removed-nodes-are-told.md.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.executor.interface import ExecutorForStops
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.model.engine import group
from quorate.model.settings.agreed import AgreedSettings, agreed_settings

from .cluster import ClusterView
from .departure import DepartureView
from .restart_facts import RestartFactsForSaving

REMOVAL_CAUSE = "this node was removed from the cluster"


def proves_removal(
    notice: group.RemovalNoticeReceived,
    node_id: int,
    agreed: AgreedSettings | None,
    file_settings: AgreedSettings | None,
) -> bool:
    """Return whether the notice comes from newer settings of this cluster that have no place for this machine.

    IDs and names are reused, so a machine is recognized by its ID together with any one of its addresses.
    """
    if agreed is None or agreed.cluster_id != notice.cluster_id:
        return False
    # Both steps of a change have the same epoch, and a node may have seen a step of its own removal.
    is_newer = notice.epoch > agreed.epoch or (notice.epoch == agreed.epoch and agreed.name_of(node_id) is None)
    own_endpoints = {*agreed.endpoints_of(node_id), *(file_settings or agreed).endpoints_of(node_id)}
    return is_newer and own_endpoints.isdisjoint(notice.endpoints)


class NodeRemoval(ManagerPart):
    """The part of the manager that obeys a removal. Once `is_removed` is set, the manager has no view any more."""

    EVENTS = (group.RemovalNoticeReceived,)

    def __init__(
        self,
        cluster: ClusterView,
        departure: DepartureView,
        executor: ExecutorForStops,
        restart_facts: RestartFactsForSaving,
    ) -> None:
        self._cluster = cluster
        self._departure = departure
        self._executor = executor
        self._restart_facts = restart_facts
        self.is_removed = False

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        configuration = self._cluster.configuration
        if not isinstance(event, group.RemovalNoticeReceived) or not proves_removal(
            event, configuration.node_id, agreed_settings(moment.state.cib), configuration.file_settings
        ):
            return ()
        self.is_removed = True
        return [
            fx.Report(severity="critical", code="node-removed", fields={"peer": moment.name_of(event.peer)}),
            fx.SaveRemovalMark(),
            fx.ToEngine(request=group.LeaveRequest()),
            *self._stop_node(moment.now),
        ]

    def _stop_node(self, now: int) -> Sequence[ManagerOutput]:
        """Stop the managed services and exit. After a failed stop, the next manager gets the notice and tries again."""
        unmanaged_services = self._departure.unmanaged_services()
        return self._executor.stop_all(
            now,
            on_success=(
                self._restart_facts.save_at_exit(is_expected=True, spared_services=unmanaged_services),
                fx.StopNode(mode="left", cause=REMOVAL_CAUSE, is_drained=not unmanaged_services),
            ),
            on_failure=(fx.StopNode(mode="exit", cause=f"{REMOVAL_CAUSE}, and a service did not stop"),),
            spared=unmanaged_services,
        )
