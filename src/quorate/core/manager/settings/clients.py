"""Handles clients' requests to read or change the cluster-wide settings.

This module decides which changes are refused at once, when a change is submitted to the replicated log, and when the
client gets its reply: once every member uses the new settings, or once that has become impossible.

A change is logged in two steps: the first begins it, and the second finishes or undoes it. The epoch of the settings
increases with each change. The engine is the membership and messaging layer (quorate's own, or Corosync).

In every method, `agreed` is the settings currently in effect, or None if the nodes have not agreed on any. While a
change is in progress, `agreed.previous_settings` holds the previous settings. `LocalizedText` is the type of a message
for the user.
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration.interface import ArbitrationView
from quorate.core.effects import ManagerOutput
from quorate.core.quorum import agreement
from quorate.core.quorum.conditions import Presence, has_stopped_writing, is_present
from quorate.core.replication import membership
from quorate.core.replication.guard import INTERNAL_CLIENT_NAME
from quorate.model import entries
from quorate.model.cib.remotes import remote_names
from quorate.model.ids import SECOND
from quorate.model.messages.reply_codes import (
    RC_CONFIGURATION,
    RC_DISCONNECTED,
    RC_INDETERMINATE,
    RC_OK,
    RC_QUORUM,
    RC_UNSAFE,
)
from quorate.model.messages.settings import SettingsChange, SettingsQuery, SettingsReply
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.shared_settings import SHARED_KEYS, non_default_values
from quorate.model.words import in_words

from .. import lockspaces
from ..cluster import ClusterView
from ..degraded_nodes import format_write_failure
from ..provisional_changes import is_cluster_without_data
from .files import SettingsFiles
from .forced_removal import forced_removal_refusal
from .steps import finish_obstacle, quorum_loss_refusal, removed_nodes_in_ring_refusal
from .switching import ENGINE_CHANGE_PREFIX, EngineSwitcher

CHANGE_TIMEOUT_NS = 20 * SECOND  # how long a client's change may take before it is answered with a timeout
MAX_PENDING_CHANGES = 100  # the most changes that may wait for a reply at the same time
CLIENTS_TIMER = "settings-clients"


class _PendingChange(msgspec.Struct):
    """A client's change of the settings that has no reply yet."""

    client: int
    serial: int  # the client's number for the request, which the reply repeats
    change: SettingsChange
    user: str
    deadline: int  # in ns
    is_submitted: bool = msgspec.field(default=False, name="logged")  # the change has been submitted to the log
    target_engine: str = msgspec.field(
        default="", name="engine"
    )  # the engine that all nodes are to change to, if that is the change


class SettingsRequests:
    """Tracks the settings requests of this node's clients until they are answered."""

    def __init__(
        self, cluster: ClusterView, arbitration: ArbitrationView, files: SettingsFiles, engine_switcher: EngineSwitcher
    ) -> None:
        self._cluster = cluster
        self._arbitration = arbitration
        self._files = files
        self._engine_switcher = engine_switcher
        self._pending_changes: dict[str, _PendingChange] = {}

    def on_request(self, event: ev.Asked, agreed: AgreedSettings | None, now: int) -> list[ManagerOutput]:
        """Answer a query, or accept or refuse a change."""
        request = event.request
        if isinstance(request, SettingsQuery):
            return [self._reply(event.client, request.serial, agreed)]
        assert isinstance(request, SettingsChange)
        pending = _PendingChange(event.client, request.serial, request, event.user, now + CHANGE_TIMEOUT_NS)
        # `request_outcomes` has the (exit code, message) of each request that the log has decided
        recorded_outcome = self._cluster.state.request_outcomes.get(request.request)
        if recorded_outcome is None:
            if len(self._pending_changes) >= MAX_PENDING_CHANGES:
                return [self._reply(event.client, request.serial, agreed, RC_UNSAFE, say("refusals.too-many-changes"))]
            rc, message = self._refusal(request, agreed, now)
            # RC_DISCONNECTED means a temporary obstacle, such as a membership change, so the request waits.
            if rc not in (RC_OK, RC_DISCONNECTED):
                return [self._reply(event.client, request.serial, agreed, rc, message)]
            if not rc and agreed is not None and request.new_settings.is_equivalent(agreed):
                return [self._reply(event.client, request.serial, agreed)]
        duplicate = self._pending_changes.get(request.request)
        self._pending_changes[request.request] = pending
        outputs: list[ManagerOutput] = [fx.SetTimer(name=CLIENTS_TIMER, at=now + SECOND)]
        if duplicate is not None:
            superseded_message = say("refusals.asked-again")
            return [
                *outputs,
                self._reply(duplicate.client, duplicate.serial, agreed, RC_INDETERMINATE, superseded_message),
            ]
        return outputs  # `advance` submits the change to the log

    def on_client_disconnected(self, client: int) -> None:
        self._pending_changes = {
            key: pending for key, pending in self._pending_changes.items() if pending.client != client
        }

    def on_entry_lost(self, entry: entries.Entry) -> None:
        """Mark a change whose entry the log has lost, so that it is submitted again if it is still allowed."""
        if (
            pending := self._pending_changes.get(getattr(entry, "request_id", "").removeprefix(ENGINE_CHANGE_PREFIX))
        ) is not None:
            pending.is_submitted = False

    def on_timer(self, now: int) -> list[ManagerOutput]:
        """Set the timer again while any change is pending."""
        return [fx.SetTimer(name=CLIENTS_TIMER, at=now + SECOND)] if self._pending_changes else []

    def advance(self, agreed: AgreedSettings | None, now: int) -> list[ManagerOutput]:
        """Reply to the changes that have finished or timed out, and submit those that can be logged now."""
        outputs: list[ManagerOutput] = []
        for key, pending in list(self._pending_changes.items()):
            rc, message, is_final = self._outcome(pending, agreed, now)
            if not is_final and now >= pending.deadline:
                is_final = True
                if not rc:
                    rc, message = (
                        RC_INDETERMINATE,
                        self._timeout_message(agreed, key in self._cluster.state.request_outcomes),
                    )
            if is_final:
                del self._pending_changes[key]
                outputs.append(self._reply(pending.client, pending.serial, agreed, rc, message))
            elif not rc and not pending.is_submitted and key not in self._cluster.state.request_outcomes:
                assert agreed is not None
                outputs.append(self._submit(pending, agreed))
        return outputs

    def _refusal(self, request: SettingsChange, agreed: AgreedSettings | None, now: int) -> tuple[int, LocalizedText]:
        """Return the exit code and the reason if the change must not be tried now, or else `(RC_OK, "")`.

        `RC_DISCONNECTED` marks a temporary obstacle, for which the change waits.
        """
        state, situation = self._cluster.state, self._cluster.situation
        if not situation.synced:
            return RC_DISCONNECTED, say("refusals.not-joined-wait")
        if agreed is None:
            return RC_CONFIGURATION, self._no_agreement_reason()
        if (
            degraded := self._cluster.log.degraded_members
        ):  # After a reboot, a node counts votes by what is on its disk.
            return RC_UNSAFE, format_write_failure(degraded, is_refused=True)
        is_same_place = request.replaced_node and request.new_settings.is_equivalent(agreed)
        if is_same_place and is_cluster_without_data(self._cluster):  # Nothing is written, so no quorum is needed.
            problem = self._replacement_refusal(request.replaced_node, needs_proof=False)
            return (RC_UNSAFE if problem else RC_OK), problem
        if not (situation.rights.quorate and situation.rights.may_write):
            # The obstacle is temporary if an arbiter (an external tie-breaker) or a disk has just not answered yet.
            if situation.rights.quorate or situation.rights.is_decision_pending:
                return RC_DISCONNECTED, say("refusals.settings-no-quorum")
            if problem := forced_removal_refusal(self._cluster, agreed, request.new_settings, is_forced=request.force):
                return RC_QUORUM, problem
            if not self._cluster.log.writable:
                return RC_DISCONNECTED, say("refusals.settings-no-quorum")
        if request.new_settings.epoch != agreed.epoch:
            return RC_UNSAFE, say("refusals.settings-old", epoch=agreed.epoch)
        if request.replaced_node:
            problem = self._replacement_refusal(request.replaced_node)
            if problem or request.new_settings.is_equivalent(agreed):
                return (RC_UNSAFE if problem else RC_OK), problem
        if request.new_settings.cluster != agreed.cluster:
            return RC_CONFIGURATION, say("refusals.name-for-life", name=agreed.cluster)
        if problem := lockspaces.settings_refusal(self._cluster, agreed, request.new_settings):
            return RC_UNSAFE, problem
        if request.new_settings.engine != agreed.engine:
            return self._engine_change_refusal(agreed, request.new_settings)
        if problem := self._compatibility_refusal(request.new_settings):
            return RC_CONFIGURATION, problem
        step = agreement.begin_change(agreed, request.new_settings)
        if problem := agreement.change_refusal(agreed, step) or membership.settings_step_refusal(state, step):
            return RC_UNSAFE, problem
        if problem := removed_nodes_in_ring_refusal(situation.view, agreed, step):
            return RC_DISCONNECTED, problem  # the removed node's Corosync may be about to exit
        quorum_problem = "" if request.force else quorum_loss_refusal(state, self._arbitration, step, now)
        return (RC_QUORUM, quorum_problem) if quorum_problem else (RC_OK, "")

    def _replacement_refusal(self, node: str, *, needs_proof: bool = True) -> LocalizedText:
        """Return why another machine cannot replace this node yet, or "" if it can.

        The first boot of the new machine would count as proof that the old one has stopped, and cancel any fencing that
        is still due.
        """
        presence = self._cluster.state.presence(node)
        if is_present(presence):
            return say("refusals.node-runs", node=node)
        if presence is Presence.LEFT_WITH_SERVICES:  # it has left the cluster while its resources kept running
            return say("refusals.node-left-serving", node=node)
        return "" if has_stopped_writing(presence) or not needs_proof else say("refusals.node-may-act", node=node)

    def _compatibility_refusal(self, proposed: AgreedSettings) -> LocalizedText:
        """Return why these settings cannot be used, or "" if they can.

        They are refused if a cluster node would have the same name as a remote node, or if a member's release is too
        old.
        """
        state, replica = self._cluster.state, self._cluster.replica
        if duplicate := next((node.name for node in proposed.nodes if node.name in remote_names(state.cib)), ""):
            return say("refusals.remote-has-name", node=duplicate)
        # the oldest version of the replicated log's rules that supports all of these settings
        rules = max((SHARED_KEYS[name].rules for name in non_default_values(proposed)), default=0)
        older_members = replica.members_older_than(rules) if replica is not None else ()
        return say("refusals.old-release", nodes=older_members) if older_members else ""

    def _engine_change_refusal(self, agreed: AgreedSettings, proposed: AgreedSettings) -> tuple[int, LocalizedText]:
        """Return the exit code and the reason if the engine (the membership layer) cannot be changed now, or else
        `(RC_OK, "")`.
        """
        if not msgspec.structs.replace(proposed, engine=agreed.engine).is_equivalent(agreed):
            return RC_CONFIGURATION, say("refusals.engine-alone", engine=proposed.engine)
        if agreed.previous_settings is not None:
            return RC_UNSAFE, say("refusals.settings-under-way")
        problem = self._engine_switcher.refusal_reason()
        return (RC_UNSAFE, problem) if problem else (RC_OK, "")

    def _no_agreement_reason(self) -> LocalizedText:
        """Return why the nodes have not agreed on any settings yet."""
        replica, digest = self._cluster.replica, self._cluster.configuration.settings_digest
        hellos = dict(sorted(replica.hellos.items())) if replica is not None else {}
        if differing_members := [name for name, hello in hellos.items() if hello.settings_digest != digest]:
            return say("refusals.files-differ", nodes=tuple(differing_members))
        return say("refusals.settings-none")

    def _submit(self, pending: _PendingChange, agreed: AgreedSettings) -> fx.SubmitEntry:
        """Mark the change as submitted, and return the effect that logs its first step."""
        cluster = self._cluster
        if pending.change.new_settings.engine != agreed.engine:
            pending.is_submitted, pending.target_engine = True, pending.change.new_settings.engine
            return self._engine_switcher.announce(pending.change.request, pending.target_engine)
        step = agreement.begin_change(agreed, pending.change.new_settings)
        change = agreement.settings_change_entry(
            step,
            request=pending.change.request,
            node=cluster.node,
            at=cluster.wall_time,
            client=INTERNAL_CLIENT_NAME,
            user=pending.user,
        )
        pending.is_submitted = True
        return fx.SubmitEntry(entry=change)

    def _outcome(
        self, pending: _PendingChange, agreed: AgreedSettings | None, now: int
    ) -> tuple[int, LocalizedText, bool]:
        """Return the exit code and message for a change, and whether they are final."""
        replica, recorded_outcome = (
            self._cluster.replica,
            self._cluster.state.request_outcomes.get(pending.change.request),
        )
        if recorded_outcome is not None:
            is_final = bool(recorded_outcome[0]) or (
                self._is_in_effect(agreed) and replica is not None and replica.are_settings_applied_everywhere
            )
            if (
                is_final
                and not recorded_outcome[0]
                and agreed is not None
                and not agreed.is_equivalent(pending.change.new_settings)
            ):
                return RC_UNSAFE, say("refusals.settings-undone"), True
            if not is_final and replica is not None and (degraded := replica.degraded_members):
                return RC_INDETERMINATE, format_write_failure(degraded, is_refused=False), True
            return (RC_UNSAFE if recorded_outcome[0] else RC_OK), recorded_outcome[1], is_final
        if pending.is_submitted and pending.target_engine:
            problem = self._engine_switcher.revert_reason
            is_agreed = agreed is not None and agreed.engine == pending.target_engine
            return (RC_UNSAFE, problem, True) if problem else (RC_OK, "", is_agreed and self._is_in_effect(agreed))
        if pending.is_submitted:
            return RC_OK, "", False
        rc, message = self._refusal(pending.change, agreed, now)
        if rc == RC_OK:  # A request that changes nothing is only a check, and is not logged.
            return rc, message, agreed is not None and pending.change.new_settings.is_equivalent(agreed)
        return rc, message, rc != RC_DISCONNECTED

    def _is_in_effect(self, agreed: AgreedSettings | None) -> bool:
        """Return whether the settings are committed and no change is in progress."""
        replica = self._cluster.replica
        return (
            agreed is not None
            and agreed.previous_settings is None
            and replica is not None
            and replica.are_settings_committed
        )

    def _timeout_message(self, agreed: AgreedSettings | None, is_applied: bool) -> LocalizedText:
        """Return the message for a change that has timed out."""
        if not is_applied:
            return say("refusals.not-confirmed")
        problem = (
            finish_obstacle(self._cluster.state, self._cluster.situation.view, agreed) if agreed is not None else ""
        )
        return say("refusals.settings-unfinished", problem=say("refusals.because", problem=problem) if problem else "")

    def _reply(
        self, client: int, serial: int, agreed: AgreedSettings | None, rc: int = 0, message: LocalizedText = ""
    ) -> ManagerOutput:
        answer = SettingsReply(
            serial=serial,
            rc=rc,
            message=in_words(message),
            agreed=agreed,
            nodes=self._files.node_settings(agreed),
            localized_message=message if isinstance(message, Sentence) else None,  # `message` in localized form
        )
        return fx.AnswerClient(client=client, answer=answer)
