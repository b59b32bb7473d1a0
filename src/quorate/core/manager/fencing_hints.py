"""Says why a node is not fenced, and which safe step lets the cluster fence it.

The hint is inserted as `look` into the messages of `waiting_for`, before the manual confirmation, which loses data if it
is wrong.
"""

from __future__ import annotations

from quorate.core.fencing.interface import FencerView
from quorate.core.fencing.plan import no_device_reason
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model.agents.error_output import shorten
from quorate.model.fencing.configuration import disabled_devices_for, read_devices
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import in_words
from quorate.model.words.reports import explain_fencing_failure

_REASON_CHARACTERS_MAX = 200


def fencing_hint(state: ReplicatedState, fencer: FencerView, node: str, reason: LocalizedText) -> LocalizedText:
    """Return what is wrong with the node's fencing, and what to do first.

    `reason` is why the last attempt failed.
    """
    enabled_devices = {device.id: device for device in read_devices(state.cib)}
    devices = [enabled_devices[name] for name in fencer.device_ids(state, node) if name in enabled_devices]
    executors = {name for name, presence in state.presences.items() if presence is Presence.ONLINE and name != node}
    runnable_devices = [device for device in devices if not executors or executors - device.banned_nodes]
    if runnable_devices and not reason:
        return ""
    hint: LocalizedText = ""
    if runnable_devices:
        reason = explain_fencing_failure(_shorten_reason(reason))
        hint = say("manager.fencing-fails", reason=reason, device=runnable_devices[0].id)
    elif devices:
        hint = say("unknown.device-banned", device=devices[0].id)
    if disabled_ids := disabled_devices_for(state.cib, node):
        command = f"crm resource start {' '.join(disabled_ids)}"
        return say("unknown.device-disabled", devices=disabled_ids, command=command, look=hint)
    return hint or _missing_device_hint(state, node, tuple(enabled_devices))


def _missing_device_hint(state: ReplicatedState, node: str, enabled_ids: tuple[str, ...]) -> Sentence:
    """Return why none of the enabled devices is meant for the node, or is fit to fence it."""
    if not enabled_ids:
        return say("manager.no-device")
    problem = no_device_reason(state, node)
    if isinstance(problem, Sentence) and problem.code == "reasons.no-device-for":
        return say("unknown.device-for-others", devices=enabled_ids)
    return say("unknown.device-unfit", reason=problem)


def safe_command_of(hint: LocalizedText) -> str:
    """Return the command of a hint that ends the wait without risk, or "" if it has none."""
    return str(hint.fields.get("command", "")) if isinstance(hint, Sentence) else ""


def _shorten_reason(reason: LocalizedText) -> LocalizedText:
    """Return the reason unchanged, or as plain text with its middle cut out if it is too long."""
    text = in_words(reason)
    return reason if len(text) <= _REASON_CHARACTERS_MAX else shorten(text, _REASON_CHARACTERS_MAX)
