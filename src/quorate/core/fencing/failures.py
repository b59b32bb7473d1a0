"""Why a fencing has failed, in words."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import events as ev
from quorate.core.replication.refuted import doubted_for
from quorate.core.replication.state import ReplicatedState
from quorate.model.fencing.agents import lack_of, told
from quorate.model.fencing.devices import last_words, read_devices
from quorate.model.sentences import Said, Sentence, say, with_texts

REASON_CHARS_MAX = 300
REASONS_MAX = 10  # of as many levels it is said why they have failed


def together(reasons: Sequence[Said]) -> Said:
    return reasons[0] if len(reasons) == 1 else say("reasons.several", reasons=tuple(reasons[:REASONS_MAX])) if reasons else ""


def bounded(said: Said) -> Said:
    return with_texts(said, lambda text: text[:REASON_CHARS_MAX]) if isinstance(said, Sentence) else said


def why_nobody(state: ReplicatedState, target: str) -> Said:
    """Why no device was used for the target: one that would not end it comes first, since people rely on that."""
    for device, node in sorted(doubted_for(state, target).items()):
        return say("reasons.not-trusted", device=device, node=node)
    lacks = ((device, lack_of(device, state.cib, target)) for device in read_devices(state.cib))
    said = (told(device, lack) for device, lack in lacks if lack is not None)
    return next(said, say("reasons.no-device-for", node=target))


def reason_of(event: ev.AgentExited) -> Sentence:
    why = event.said or last_words(event.reason or event.errors)
    if event.timed_out:
        return say("reasons.late-why", why=why) if why else say("reasons.late")
    if event.missing:
        return say("reasons.no-agent")
    if event.alive:
        return say("reasons.agent-alive")
    return say("reasons.said-code", why=why, code=event.rc) if why else say("reasons.exit-code", code=event.rc)
