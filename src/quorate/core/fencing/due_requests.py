"""Fencings that are to be asked for, and the operator's word that a node is off."""

from __future__ import annotations

import msgspec

from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.replication.refuted import is_refuted
from quorate.core.replication.state import FenceState, ReplicatedState
from quorate.model import entries
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import Said, say
from quorate.model.state.fencings import MANUAL
from quorate.model.words import in_words

BACKOFF_NS_MAX = 60 * SECOND
Need = tuple[str, str]  # target; on, down or off


class DueRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A fencing that is to be asked for. `boot_id`: of the target when the need arose; another one settles it."""

    target: str
    action: str
    boot_id: str
    cause: Said
    client: str
    delay_ms: int
    timeout_ms: int
    not_before: int = 0
    by_operator: bool = False
    id: str = ""

    @property
    def need(self) -> Need:
        return need_of(self.target, self.action, self.by_operator)

    def serves(self, need: Need) -> bool:
        return serves(self.target, self.action, need)


def need_of(target: str, action: str, by_operator: bool) -> Need:
    """The cluster needs a node that has been off, by reboot or off; an operator who says off wants one that stays so."""
    if action == "on":
        return target, "on"
    return target, "off" if by_operator and action == "off" else "down"


def serves(target: str, action: str, need: Need) -> bool:
    """Whether a fencing that is under way does for a need."""
    return target == need[0] and need[1] in {"on": ("on",), "off": ("down", "off")}.get(action, ("down",))


def pause_ns(failures: int) -> int:
    """The pause before the next attempt to fence: 1 s after the first failure, doubled by each further one up to a minute."""
    return min(BACKOFF_NS_MAX, SECOND << min(failures - 1, 10)) if failures else 0


def confirmation(
    request: protocol.FenceConfirmed, client: str, executor: str, wall: int, state: ReplicatedState, serves: str
) -> entries.FenceResult:
    """The operator's word that a node is off; not taken for one that is here. `serves`: id of the open request that it
    answers, "" if there is none."""
    target = request.target
    presence = state.presence(target)
    refused: Said = ""
    if target not in state.nodes:
        refused = say("refusals.no-node", node=target)
    elif is_present(presence) and presence is not Presence.GRACED:
        refused = say("refusals.alive-fence-it", node=target)
    reason = refused or say("reasons.confirmed-by", user=client)
    return entries.FenceResult(
        id=serves if serves and not refused else request.request,
        target=target,
        boot_id=state.boot_ids.get(target, ""),
        action="off",
        executor=executor,
        device=MANUAL,
        confirmed=not refused,
        by_hand=True,
        reason=in_words(reason),
        at=wall,
        said=entries.coded(reason),
    )


def just_done(request: protocol.FenceAsked, wall: int, state: ReplicatedState) -> FenceState | None:
    """An equal fencing of the same boot that succeeded within the request's tolerance: it need not be done twice."""
    if request.tolerance_ms <= 0:
        return None
    for fence in reversed(state.fences.values()):
        result = fence.result
        if result is None or not result.confirmed or is_refuted(result) or result.target != request.target:
            continue
        if fence.request.action == request.action and result.at >= wall - -(-request.tolerance_ms // 1000):
            return fence
    return None
