"""Refuses operator requests that treat a node as dead while it shows signs of life.

These requests are checked: confirming that a node is off, allowing the failover of its services, removing it, replacing
its machine, and renaming it. A forced request is not checked.

A request is held for a few seconds before it is refused, and the signs of life are checked again meanwhile. So an
operator who has just cut the power does not have to repeat the command.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core import events as ev
from quorate.core.manager.signs_of_life import SignsOfLife
from quorate.core.quorum.conditions import stop_evidence
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.messages.settings import SettingsChange
from quorate.model.sentences import Sentence, say

from ..cluster import ClusterView
from ..settings.interface import SettingsView

# How long a request is held. This is enough to check the absent node twice (`host/manager/absent_nodes`) and to share
# the results with the cluster.
HOLD_NS = 6 * SECOND
HELD_REQUESTS_MAX = 100  # if more requests are held, the oldest is refused


class _HeldRequest(msgspec.Struct, frozen=True):
    """A request that is held because its target shows signs of life."""

    event: ev.Asked
    refuse_at: int = msgspec.field(name="until")  # in ns


class LivenessChecks:
    """Holds the requests whose target shows signs of life, until the signs disappear or the time is up."""

    def __init__(self, cluster: ClusterView, signs: SignsOfLife, settings: SettingsView) -> None:
        self._cluster = cluster
        self._signs = signs
        self._settings = settings
        self._held_requests: list[_HeldRequest] = []

    def __len__(self) -> int:
        return len(self._held_requests)

    def hold_if_alive(self, event: ev.Asked, now: int) -> bool:
        """Hold the request if its target shows signs of life, and return whether it is held. `take_due` returns it
        later.
        """
        if self.refusal_if_alive(event) is None:
            return False
        self._held_requests.append(_HeldRequest(event, now + HOLD_NS))
        return True

    def on_client_gone(self, client: int) -> None:
        self._held_requests = [
            held_request for held_request in self._held_requests if held_request.event.client != client
        ]

    def take_due(self, now: int) -> Iterator[tuple[ev.Asked, Sentence | None]]:
        """Release the requests that need not wait any longer.

        Yield each with the reason to refuse it, or with None if it may be executed.
        """
        held_requests, self._held_requests = self._held_requests, []
        for remaining_count, held_request in zip(range(len(held_requests), 0, -1), held_requests, strict=True):
            objection = self.refusal_if_alive(held_request.event)
            if objection is None or now >= held_request.refuse_at or remaining_count > HELD_REQUESTS_MAX:
                yield held_request.event, objection
            else:
                self._held_requests.append(held_request)

    def refusal_if_alive(self, event: ev.Asked) -> Sentence | None:
        """Return the reason to refuse the request because its target is alive, or None."""
        match event.request:
            case protocol.ConfirmFencingRequest(forced=False, target=name):
                return self._message_if_alive("refusals.alive-not-off", name)
            case protocol.FailoverDecisionRequest(forced=False, decision="now", node=name):
                return self._message_if_alive("refusals.alive-no-takeover", name)
            case protocol.NodeRemovalRequest(forced=False, node=name):
                return self._removal_objection(name)
            case SettingsChange(force=False) as change if (current_settings := self._settings.agreed) is not None:
                remaining_ids = {node.id for node in change.new_settings.nodes}
                remaining_names = {node.name for node in change.new_settings.nodes} - {change.replaced_node}
                objections = (
                    self._removal_objection(node.name)
                    if node.id not in remaining_ids
                    else self._replacement_objection(node.name)
                    for node in current_settings.nodes
                    if node.id not in remaining_ids or node.name not in remaining_names
                )
                return next((objection for objection in objections if objection is not None), None)
        return None

    def _removal_objection(self, name: str) -> Sentence | None:
        """Return the reason not to remove a node that is alive, or None.

        If the node's services may still run, the message says to fence it first, because even a forced removal would be
        refused.
        """
        return self._message_if_alive(
            "refusals.alive-no-removal" if self._has_stopped(name) else "refusals.alive-fence-first", name
        )

    def _replacement_objection(self, name: str) -> Sentence | None:
        """Return the reason not to replace or rename a node that is alive, or None.

        Like a removal, either change makes the cluster assume that the node's services are stopped.
        """
        return self._message_if_alive(
            "answers.alive-unless-forced" if self._has_stopped(name) else "answers.alive-unless-fenced", name
        )

    def _has_stopped(self, name: str) -> bool:
        """Return whether the node is known to run no services."""
        return stop_evidence(self._cluster.state.presence(name)) is not None

    def _message_if_alive(self, code: str, name: str) -> Sentence | None:
        """Return the message `code`, filled in with the node's sign of life, or None if it shows none."""
        sign = self._signs.best_sign(name)
        return None if sign is None else say(code, node=name, sign=sign.description, remedy=sign.remedy)
