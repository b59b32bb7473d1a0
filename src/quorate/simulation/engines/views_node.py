"""Simulated nodes whose engine (the membership and messaging layer) is the fast model in `views`, which sends no
packets.

`python -m tests.campaigns --daily` and `--life`, `quorate prove` and most runs of `quorate what-if` use them.
"""

from __future__ import annotations

from lxml import etree

from quorate.core import effects as fx
from quorate.core.manager import ManagerConfiguration
from quorate.core.messaging import interface as engine_ev
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND
from quorate.model.self_fencing.promises import Renewals
from quorate.simulation.ground_truth import SimulatedMachine, SimulatedProcess
from quorate.simulation.network import Network
from quorate.simulation.node import NodeEnvironment, SimulatedNode
from quorate.simulation.world import World

from . import reject_packet
from .views import ViewModel


class ViewsEngines(ViewModel):
    """The fast model as the engine of a simulated cluster."""

    def __init__(self, world: World, network: Network, settings: ManagerConfiguration) -> None:
        super().__init__(world, network, settings.token_ms * MILLISECOND)

    def node(
        self, machine: SimulatedMachine, environment: NodeEnvironment, settings: ManagerConfiguration
    ) -> SimulatedNode:
        self.network.attach(machine.id, reject_packet)
        return ViewsNode(machine, environment, settings, self)


class ViewsNode(SimulatedNode):
    """A node that notifies the model when its engine starts, stalls and exits. Its manager is its main cluster process.

    For speed, it passes requests to the engine without a delay, and does not copy the CIB for the scheduler.
    """

    def __init__(
        self, machine: SimulatedMachine, environment: NodeEnvironment, manager: ManagerConfiguration, views: ViewModel
    ) -> None:
        super().__init__(machine, environment, manager)
        self._views = views
        self._last_renewals = Renewals()
        views.add(self)

    def renewals(self) -> Renewals:
        """Return when each peer last confirmed its contact with this node. The watchdog is fed on this basis."""
        previous_renewals = self._last_renewals
        current_renewals = self._views.renewals(self.id, self.now) if self.engine_name == "heartbeat" else None
        if current_renewals is not None:
            peers = tuple(dict((*previous_renewals.peers, *current_renewals.peers)).items())
            self._last_renewals = Renewals(
                view=current_renewals.view,
                peers=peers,
                manager_at=current_renewals.manager_at or previous_renewals.manager_at,
            )
        return self._last_renewals

    def _on_engine_power_lost(self) -> None:
        self._last_renewals = Renewals()
        self._views.on_exited(self.id)

    def stop_process(self, process_name: str, duration: int, is_killable: bool = True) -> None:
        super().stop_process(process_name, duration, is_killable)
        if process_name in ("engine", "both") and self.engine_process.is_alive:
            self._views.on_stalled(self.id)

    def _wake(self, process: SimulatedProcess, run: int) -> None:
        if (
            process is self.engine_process
            and process.run_id == run
            and process.stopped_until <= self.environment.world.now
        ):
            self._views.on_resumed(self.id)
        super()._wake(process, run)

    def _terminate_process(self, process: SimulatedProcess) -> None:
        super()._terminate_process(process)
        if process is self.engine_process:
            self._views.on_exited(self.id)

    def _start_engine(self) -> None:
        super()._start_engine()
        agreed, configuration = self.machine.disk.settings, self.manager_configuration
        if configuration.file_settings is not None:
            node_ids = (
                [node.id for node in agreed.nodes]
                if agreed is not None
                else [number for _, number, _ in configuration.nodes]
            )
            self.environment.network.set_known_peers(self.id, node_ids, self.engine_name)
        self._views.on_started(self.id, agreed)

    def _send_to_engine(self, event: engine_ev.Event) -> None:
        match event:
            case engine_ev.ManagerRequest(request=request):
                self._run_in_process(self.engine_process, lambda: self._views.on_request(self.id, request))
            case engine_ev.ManagerGone():
                self._run_in_process(self.engine_process, lambda: self._views.on_manager_gone(self.id))
            case engine_ev.ManagerRevived() if self.manager is not None:
                join = group.JoinRequest(incarnation=self._manager_incarnation)
                self._run_in_process(self.engine_process, lambda: self._views.on_request(self.id, join))
            case engine_ev.StopRequested():
                self._views.on_exited(self.id, is_clean=True)
            case _:
                pass

    def _execute_effects(self, effects: list[fx.Effect]) -> None:
        """Execute the manager's effects. Requests reach the engine without the delay of a socket."""
        for effect in effects:
            if isinstance(effect, fx.ToEngine):
                self._send_to_engine(engine_ev.ManagerRequest(request=effect.request))
            else:
                self.environment.observe(self.name, effect)
                self._execute_effect(effect)
            if not self.manager_process.is_alive:
                return

    def _scheduler_input(self, effect: fx.RunScheduler) -> etree._Element:
        """Return the manager's own CIB rather than a copy. The scheduler does not modify it, and its result keeps no
        reference to it.
        """
        return effect.cib.root
