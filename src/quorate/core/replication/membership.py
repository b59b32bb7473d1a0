"""Keeps the nodes in the replicated state in line with the agreed cluster-wide settings.

- A node that was added and has never joined counts as cleanly shut down, so it is neither fenced nor waited for.
- A node that was removed is forgotten.
- An absent node that is not known to be off blocks a change of the settings, because it may still act under the former
  ones.

All of this depends only on the replicated state, so every member decides alike.
"""

from __future__ import annotations

from quorate.core.quorum.agreement import only_grants_votes, proposed_settings
from quorate.core.quorum.conditions import Presence, has_stopped_writing, is_present
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.messages.reply_codes import RC_UNSAFE
from quorate.model.sentences import LocalizedText, say
from quorate.model.settings.agreed import SETTINGS_SET_ID, AgreedSettings, AgreedSettingsError, agreed_settings

from .apply import ApplyContext, EntryOutcome, apply_entry, write_node_state
from .guard import INTERNAL_CLIENT_NAME
from .notices import on_node_lost
from .state import ReplicatedState


def settings_step_refusal(state: ReplicatedState, step: AgreedSettings) -> LocalizedText:
    """Return why the state of the nodes forbids this step of a settings change, or "" if it is allowed.

    `step` has the proposed settings. A change takes two steps. Between them, the old settings are kept in
    `previous_settings`, and both the old and the new settings apply.

    One kind of step is always allowed: giving an added node its vote when it first joins. This is safe even with absent
    nodes, because the old settings keep applying until every absent node is known to be stopped.
    """
    current_settings = agreed_settings(state.cib)
    if current_settings is None or only_grants_votes(step):
        return ""
    former_settings = step.previous_settings or current_settings.previous_settings or current_settings
    remaining_names = {node.name for node in step.nodes}
    for name in sorted({node.name for node in former_settings.nodes} | remaining_names):
        presence = state.presence(name)
        if name not in remaining_names and is_present(presence):
            return say("refusals.node-runs", node=name)
        if name not in remaining_names and presence is Presence.LEFT_WITH_SERVICES:
            return say("refusals.node-left-serving", node=name)
        # `IN_GRACE_PERIOD`: the node is up, but its manager process is gone
        if presence in (Presence.JOINING, Presence.IN_GRACE_PERIOD):
            return say("refusals.node-joins", node=name)
        # `awaited_nodes` lists the nodes that were added but have not joined yet
        is_new = name in step.awaited_nodes or name in former_settings.awaited_nodes
        if (
            not is_present(presence)
            and not has_stopped_writing(presence)
            and not (is_new and presence is Presence.UNSEEN)
        ):
            return say("refusals.node-may-act", node=name)
    return ""


def apply_with_membership(state: ReplicatedState, entry: entries.Entry, rules: ApplyContext) -> EntryOutcome:
    """Apply an entry with `apply_entry`. If it is a step of a settings change, check it first, and update the nodes
    afterwards.
    """
    if not isinstance(entry, entries.Change):
        return apply_entry(state, entry, rules)
    # `can_commit_configuration` is true if the current members may change the configuration
    if (
        rules.can_commit_configuration
        and entry.request_id not in state.request_outcomes
        and (refusal := _settings_change_refusal(state, entry))
    ):
        state.record_request_outcome(entry.request_id, RC_UNSAFE, refusal)
        return EntryOutcome(rc=RC_UNSAFE, message=refusal)
    previous_settings = agreed_settings(state.cib)
    outcome = apply_entry(state, entry, rules)
    if outcome.changes_configuration and (agreed := agreed_settings(state.cib)) != previous_settings:
        sync_nodes_with_settings(state, agreed)
    return outcome


def _settings_change_refusal(state: ReplicatedState, entry: entries.Change) -> LocalizedText:
    """Return why a configuration change is refused if it is a step of a settings change, or else ""."""
    if entry.client != INTERNAL_CLIENT_NAME or SETTINGS_SET_ID.encode() not in (entry.xml or b""):
        return ""
    try:
        step = proposed_settings(entry.xml)
    except AgreedSettingsError:
        return ""  # `guard` refuses it
    return settings_step_refusal(state, step) if step is not None else ""


def sync_nodes_with_settings(state: ReplicatedState, agreed: AgreedSettings | None) -> None:
    """Bring the nodes in the state in line with the agreed settings.

    Added nodes that have never joined count as cleanly shut down, and nodes that are no longer configured are
    forgotten. This is called after the settings have changed, and after each membership change.
    """
    if agreed is None:
        return
    node_ids = {
        node.name: node.id
        for settings in (agreed, agreed.previous_settings)
        if settings is not None
        for node in settings.nodes
    }
    for name in [name for name, record in state.nodes.items() if record.id and name not in node_ids]:
        is_renamed = state.presence(name) is Presence.IN_GRACE_PERIOD and state.record(name).id in node_ids.values()
        if is_renamed or not is_present(state.presence(name)):
            remove_node(state, name)
    for name, node_id in node_ids.items():
        state.record(name).id = node_id
    for name in agreed.awaited_nodes:
        if state.presence(name) is Presence.UNSEEN:
            state.record(name).presence = Presence.LEFT
            write_node_state(state, name)


def remove_node(state: ReplicatedState, name: str) -> None:
    """Remove a node from the state, as if it had never existed."""
    for key in [key for key, request in state.pending_actions.items() if name in (request.executor, request.node)]:
        del state.pending_actions[key]
    for key in [key for key, fence in state.fences.items() if fence.request.target == name]:
        del state.fences[key]
    on_node_lost(state.live_instances, state.owed_notices, name)
    state.nodes.pop(name, None)
    if (element := status.find_node_state(state.cib, name)) is not None:
        state.cib.status.remove(element)
