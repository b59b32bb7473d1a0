"""How long a drill will interrupt a service: the simulator plays the same move or power cut, with the recorded times of the agents."""

from __future__ import annotations

from collections.abc import Callable

from lxml import etree

from quorate.analysis.proof.cases import Case
from quorate.analysis.proof.inputs import Inputs
from quorate.analysis.proof.proof import formed
from quorate.analysis.proof.proved_cluster import ProvedCluster
from quorate.analysis.proof.runs import play
from quorate.model.messages import protocol
from quorate.model.sentences import say

from .services import DrilledService
from .trial import DOWN

SEEDS = (1,)  # a move and a power cut that is asked for have no races


def predicted_ms(
    inputs: Inputs, service: DrilledService, begin: Callable[[ProvedCluster], None], hits: tuple[str, ...] = ()
) -> int:
    """The longest time without one of the service's parts. -1: it cannot be played. `DOWN`: one of them stays down."""
    found = []
    for seed in SEEDS:
        cluster, is_formed = formed(inputs.settings, inputs.cib, inputs.recorded)
        if not is_formed:
            return -1
        run = play(cluster, Case(said=say("proving.nothing-fails"), kind="planned", begin=begin, hits=hits), seed)
        if run.problem:
            return -1
        if set(run.down) & set(service.parts):
            return DOWN
        found.append(max((run.away_ms.get(part, 0) for part in service.parts), default=0))
    return max(found)


def by_move(service: DrilledService, home: str, target: str) -> Callable[[ProvedCluster], None]:
    """The step that moves a service in the simulator: somebody on `home` prefers `target`."""
    constraint = etree.Element("rsc_location", id="drill", rsc=service.id, node=target, score="INFINITY")
    if service.is_promotable:
        constraint.set("role", "Promoted")

    def begin(cluster: ProvedCluster) -> None:
        cluster.watch.begin()
        serial, request = cluster.new_request("drill")
        data = etree.tostring(constraint)
        cluster.ask(
            home, protocol.CibChange(serial=serial, request=request, kind="create", section="constraints", xml=data)
        )

    return begin


def by_power(home: str, asker: str) -> Callable[[ProvedCluster], None]:
    """The fence device cuts the power of `home`; `asker` asks for it."""

    def begin(cluster: ProvedCluster) -> None:
        cluster.watch.begin()
        serial, request = cluster.new_request("drill")
        cluster.ask(asker, protocol.FenceAsked(serial=serial, request=request, target=home, action="reboot"))

    return begin
