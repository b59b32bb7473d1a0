"""Mutants (deliberate bugs) in the handling of the cluster-wide settings. The lifecycle simulation must catch each of
them.

Each function returns the patches of one mutant, and its name, with hyphens, is the mutant's name on the command line.
Its decorator describes the bug and lists the scenarios that expose it. For example, `former-ignored` counts only the
new voters while the set of voters changes, and the scenarios "grow" and "votes" must detect that.

The *epoch* of the settings is their version number. A change takes two steps. Between them, `previous_settings` holds
the old settings, and both the old and the new *electorate* (the voters from which quorum is computed) count. An arbiter
is a third party that decides a split, and the engine is the membership and messaging layer.
"""

from __future__ import annotations

import functools
from typing import Any
from unittest import mock

import msgspec

from quorate.core.lost_nodes.engine_restarts import EngineRestarts
from quorate.core.manager import cluster, configuration, no_view
from quorate.core.manager.settings import clients, engine_search, steps
from quorate.core.manager.settings.clients import SettingsRequests
from quorate.core.quorum import agreement
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.last_man import current_electorate
from quorate.core.replication import establish, membership, replica
from quorate.core.replication.replica import Replica
from quorate.model.arbiters import Arbiter
from quorate.model.cib import status
from quorate.model.ids import SECOND
from quorate.model.messages.settings import SettingsChange
from quorate.model.sentences import LocalizedText, Sentence
from quorate.model.settings.agreed import AgreedSettings
from tests.campaigns.runner import ScenarioMutant, register_mutant

BUGS: dict[str, ScenarioMutant] = {}
mutant = functools.partial(register_mutant, BUGS)


@mutant("during a change, only the new electorate counts", "grow votes")
def former_ignored() -> list[Any]:
    original = agreement.electorate_of
    return [
        mock.patch.object(
            agreement, "electorate_of", lambda agreed: msgspec.structs.replace(original(agreed), former=None)
        )
    ]


@mutant("settings are changed while a node may still act on the old ones", "grow remove-the-lost")
def absent_unsettled() -> list[Any]:
    return [mock.patch.object(membership, "settings_step_refusal", lambda state, step: "")]


@mutant("the log accepts a change that is based on settings of an older epoch", "two-at-once")
def stale_epoch() -> list[Any]:
    original = agreement.change_refusal
    ignored_codes = ("refusals.settings-old", "refusals.settings-under-way")

    def change_refusal(current: Any, new_settings: Any) -> LocalizedText:
        reason = original(current, new_settings)
        return "" if isinstance(reason, Sentence) and reason.code in ignored_codes else reason

    return [mock.patch.object(agreement, "change_refusal", change_refusal)]


@mutant("a node does not check on which settings a client's change is based", "two-at-once")
def older_taken() -> list[Any]:
    original = SettingsRequests._refusal

    def refusal(
        self: SettingsRequests, change: SettingsChange, agreed: AgreedSettings | None, now: int
    ) -> tuple[int, LocalizedText]:
        epoch = agreed.epoch if agreed is not None else 0
        new_settings = msgspec.structs.replace(change.new_settings, epoch=epoch)
        return original(self, msgspec.structs.replace(change, new_settings=new_settings), agreed, now)

    return [mock.patch.object(SettingsRequests, "_refusal", refusal)]


@mutant("a newly added node is treated as if it had been a member before", "grow")
def added_is_fenced() -> list[Any]:
    original = membership.sync_nodes_with_settings

    def sync_nodes(state: Any, step: Any) -> None:
        original(state, step)
        for node in step.nodes if step is not None else ():
            nodes = state.cib.configuration.find("nodes")
            if node.name in step.awaited_nodes and all(element.get("uname") != node.name for element in nodes):
                nodes.append(nodes.makeelement("node", {"id": str(node.id), "uname": node.name}))
                state.cib.status.remove(status.find_node_state(state.cib, node.name))
                state.record(node.name).presence = Presence.UNSEEN
                state.cib.invalidate_caches()

    return [mock.patch.object(module, "sync_nodes_with_settings", sync_nodes) for module in (membership, establish)]


@mutant("each node computes quorum from its own settings file", "edited-somewhere")
def file_counts() -> list[Any]:
    return [
        mock.patch.object(module, "electorate_from_cib", lambda cib, local: current_electorate(local, cib))
        for module in (replica, cluster)
    ]


@mutant(
    "during an engine switch, the others do not wait until a node has stopped its services",
    "engine-without-fencing",
)
def owner_not_awaited() -> list[Any]:
    method_names = ("expect_engine_change", "record_sign")
    return [mock.patch.object(EngineRestarts, name, lambda self, node, at: None) for name in method_names]


@mutant("during an engine switch, a node keeps its services for longer than the others wait", "engine-without-fencing")
def kept_too_long() -> list[Any]:
    return [mock.patch.object(no_view, "NO_VIEW_STOP_NS", 60 * SECOND)]


@mutant("a node that returns with a different engine than the others keeps that engine", "engine-and-power")
def engine_not_sought() -> list[Any]:
    return [
        mock.patch.object(engine_search, "INITIAL_STAY_NS", 3_600 * SECOND),
        mock.patch.object(engine_search, "STAY_MAX_NS", 3_600 * SECOND),
    ]


@mutant("messages that a node queued while its link was slow are never sent", "two-at-once")
def unsaid_for_ever() -> list[Any]:
    return [mock.patch.object(Replica, "_send_queued", lambda self: None)]


@mutant(
    "during a change, only arbiters count that are identical in the old and the new settings",
    "arbiter-remove arbiter-change",
)
def leaving_arbiter_ignored() -> list[Any]:
    def arbiters_to_ask(agreed: AgreedSettings) -> tuple[Arbiter, ...]:
        former = agreed.previous_settings
        return (
            agreed.arbiters
            if former is None
            else tuple(arbiter for arbiter in agreed.arbiters if arbiter in former.arbiters)
        )

    return [mock.patch.object(module, "arbiters_to_ask", arbiters_to_ask) for module in (agreement, configuration)]


@mutant("a settings change is accepted that leaves the online nodes without quorum", "tie-breaker")
def quorum_given_away() -> list[Any]:
    return [
        mock.patch.object(module, "quorum_loss_refusal", lambda state, arbitration, step, now: "")
        for module in (clients, steps)
    ]


@mutant(
    "an arbiter is released before it knows of the change, so it votes for a node that has the old settings",
    "arbiter-remove",
)
def arbiter_not_told() -> list[Any]:
    return [mock.patch.object(steps.SettingsSteps, "_is_first_step_recorded", lambda self, now: True)]
