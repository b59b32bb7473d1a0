"""What a node does when the replicated log names it as the target of a fencing."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.replication.apply import SELF_FENCING_DEVICE
from quorate.core.replication.refuted import own_fencing_report
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries

from . import race
from .watchdog_fencing import relies_on_self_fencing


def is_ordered_to_reset(request: entries.FenceRequest, node: str, state: ReplicatedState) -> bool:
    """Return whether the other nodes rely on `node` to self-fence because of this request."""
    return request.target == node and request.action != "on" and relies_on_self_fencing(state.cib, request.devices)


def obey_reset_order(request: entries.FenceRequest, state: ReplicatedState) -> list[fx.Effect]:
    """Self-fence, unless an earlier request prevails or the order concerns an earlier boot."""
    if race.yields_to_earlier_request(request, state) or request.boot_id != state.boot_ids.get(request.target, ""):
        return []
    stop_mode = "off" if request.action == "off" else "reboot"
    return [
        fx.Report(severity="critical", code="self-fencing", fields={"cause": request.cause, "by": request.executor}),
        fx.StopNode(mode=stop_mode, cause=f"ordered to self-fence: {request.cause}"),
    ]


def self_fence_if_declared_fenced(result: entries.FenceResult, node: str, state: ReplicatedState) -> list[fx.Effect]:
    """Self-fence if a result says that this node has been fenced: the device, or the operator who confirmed it, was
    wrong.

    The other nodes rely on this node being down, so it goes down at once. `fence-reaction` offers no milder option,
    because merely stopping the cluster stack would leave the services running while they are started elsewhere.
    """
    if result.target != node or not result.confirmed or result.is_obsolete or result.action == "on":
        return []
    if result.boot_id != state.boot_ids.get(node, "") or result.device == SELF_FENCING_DEVICE:
        # Nothing is wrong: the result concerns an earlier boot, or only says that this node's services stopped.
        return []
    stop_mode = "off" if result.action == "off" and not result.by_hand else "reboot"
    return [
        own_fencing_report(state.cib, result.device, result.executor),
        fx.StopNode(mode=stop_mode, cause=f"fenced according to {result.device}, and still alive"),
    ]
