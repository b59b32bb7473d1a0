"""What waits for a fencing that does not come: which resources, why it fails, what to look at, and how to confirm it by hand.

Decided here: the sentences. A node is told of that is lost, and a member that must be fenced for a resource which could not be stopped
there, as long as its history says so.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from quorate.core.fencing import Fencer
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model.agents.words import shortened
from quorate.model.cib.failures import failed_resource, failure_on
from quorate.model.cib.holdings import held
from quorate.model.cib.private import known_attribute
from quorate.model.sentences import Said, say
from quorate.model.store import won
from quorate.model.words import in_words

from .awaited import Awaited, shown
from .signs import Sign

CONFIRM = "stonith_admin --confirm"
HELD_MAX = 5  # names shown of what a node holds
_REASON_CHARACTERS_MAX = 200


def of_lost(state: ReplicatedState, online: Collection[str], fencer: Fencer, name: str, sign: Sign | None) -> Awaited:
    """What waits for the fencing of a lost node. `sign` is a sign that it is alive. Then no word of a person helps, and what keeps it out
    is to be mended."""
    elsewhere = {resource for other in online for resource in held(state.cib, other)}
    names = tuple(resource for resource in held(state.cib, name) if resource not in elsewhere)
    failed = fencer.failed(name, state)
    if failed is None and (devices := fencer.attempt(name, state)):  # a person is asked when none of them has helped
        return Awaited(code="device", said=say("manager.being-fenced", node=name, devices=devices))
    look = _look(state, fencer, name, failed[1] if failed else "")
    if sign is not None:
        services = say("manager.alive-serving", services=shown(names, HELD_MAX)) if names else ""
        said = say("manager.alive-lost", node=name, sign=sign.said, services=services, look=look, remedy=sign.remedy)
        return Awaited(code="fencing", said=said)
    has_won = won.read(known_attribute(state.cib, name, won.ATTRIBUTE))
    if has_won.keys:
        look = say("manager.primary-by-store", node=name, look=look)
    elif has_won.claims:
        look = say("manager.claims-by-store", node=name, look=look)
    command = f"{CONFIRM} {name}"
    if names:
        said = say("manager.unfenced", node=name, services=shown(names, HELD_MAX), look=look, command=command)
    else:
        said = say("manager.unfenced-idle", node=name, look=look, command=command)
    return Awaited(code="fencing", said=said, command=command)


def of_members(state: ReplicatedState, fencer: Fencer) -> Iterator[Awaited]:
    for name, presence in state.presences.items():
        failed = fencer.failed(name, state) if presence is Presence.ONLINE else None
        resource = failed_resource(failed[0]) if failed else ""
        cause = failure_on(state.cib, name, resource) if resource and resource in held(state.cib, name) else ""
        if failed is None or not cause:
            continue
        command = f"{CONFIRM} {name}"
        look = _look(state, fencer, name, failed[1])
        said = say("manager.unfenced-member", node=name, resource=resource, cause=cause, look=look, command=command)
        yield Awaited(code="fencing", said=said, command=command)


def _look(state: ReplicatedState, fencer: Fencer, name: str, reason: Said) -> Said:
    """What is wrong with the fencing, and with which device to begin."""
    devices = fencer.devices(state)
    usable = [device for device in fencer.devices(state, name) if device in devices]
    if not usable:
        return say("manager.no-device")
    if not reason:
        return ""
    return say("manager.fencing-fails", reason=_shortened(reason), device=usable[0])


def _shortened(reason: Said) -> Said:
    """One that would be too long is told as text, without its middle."""
    text = in_words(reason)
    return reason if len(text) <= _REASON_CHARACTERS_MAX else shortened(text, _REASON_CHARACTERS_MAX)
