# Derived from Pacemaker (pe_actions.c): FailureRules.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Says which values of `on-fail` an action accepts, and what happens after its failure if it has none.

Source: Pacemaker Explained, "Operation Properties"; docs/dev/scheduler/configuration.md, "The choice of a response".
"""

from __future__ import annotations

import msgspec

from quorate.model.sentences import LocalizedText, say

from ..cluster import ClusterSettings, OnFail, ResourceSettings, Role

# A value of `on-fail` is the name of its response. Two undocumented ones are released too, and a reset has none.
_RESPONSES = {
    response.name.lower().replace("_", "-"): response
    for response in OnFail
    if response not in (OnFail.BAN, OnFail.RESET_REMOTE)
} | {"nothing": OnFail.IGNORE, "migrate": OnFail.BAN}


class FailureRules(msgspec.Struct, frozen=True):
    """The rules for the failure of one action of a resource."""

    cluster: ClusterSettings
    rsc: ResourceSettings
    task: str
    interval_ms: int
    has_container: bool

    @property
    def is_first_contact(self) -> bool:
        """Whether the action is a start or a probe. Nothing is known to run before these."""
        return self.task == "start" or (self.task == "monitor" and not self.interval_ms)

    @property
    def default(self) -> OnFail:
        """The response without an `on-fail`."""
        if self.has_container:
            return OnFail.RESTART_CONTAINER
        if self._loses_remote_node:
            return OnFail.RESET_REMOTE
        if self.task != "stop":
            return OnFail.RESTART
        is_fenced = self.cluster.fencing_enabled and (self.cluster.have_fencing_device or not self.rsc.skips_fencing)
        return OnFail.FENCE if is_fenced else OnFail.BLOCK

    @property
    def imposed(self) -> OnFail | None:
        """The response that no `on-fail` changes. The node behind an unmanaged connection must be left alone."""
        return OnFail.STOP if self._loses_remote_node and not self.rsc.managed else None

    @property
    def inherited_value(self) -> str | None:
        """The `on-fail` that a demotion takes from the monitor of the Promoted role. Other actions inherit none."""
        monitors = self.rsc.definition.monitors if self.task == "demote" else ()
        values = [op.xml.get("on-fail") or "demote" for op in monitors if op.role == "Promoted"]
        return next((value for value in reversed(values) if value.lower() != "demote"), None)

    def refuses(self, value: str) -> bool:
        """Return whether the value asks for something that cannot follow a failure of this action."""
        response = _RESPONSES.get(value.lower())
        if response is not OnFail.DEMOTE:
            return self.task == "stop" and response in (OnFail.STOP, OnFail.STANDBY)
        op = self.rsc.definition.find_operation(self.task, self.interval_ms)
        return op is None or not (
            op.name == "promote" or (op.name == "monitor" and op.interval_ms and op.role == "Promoted")
        )

    def interpret(self, value: str) -> OnFail | None:
        """Return the response to which the value leads, or None if the default applies in spite of it."""
        response = _RESPONSES.get(value.lower())
        if self.refuses(value) or (response is OnFail.RESTART_CONTAINER and not self.has_container):
            return None
        return OnFail.STOP if response is OnFail.FENCE and not self.cluster.fencing_enabled else response

    def describe_problem(self, value: str) -> LocalizedText | None:
        """Return the warning that the value deserves, if any."""
        name, task = self.rsc.definition.id, self.task
        if value.lower() not in _RESPONSES:
            return say("warnings.on-fail", value=value, resource=name, operation=task)
        if self.refuses(value):
            if task == "stop":
                return say("warnings.on-fail-stop", value=value, resource=name)
            return say("warnings.on-fail-demote", resource=name, operation=task)
        if value.lower() == "fence" and not self.cluster.fencing_enabled:
            return say("warnings.on-fail-fence", resource=name)
        return None

    def role_limit(self, response: OnFail, configured: Role) -> Role:
        """Return the highest role that the resource may have after the failure has got this response."""
        if response is OnFail.STOP or (response is OnFail.RESET_REMOTE and self.rsc.remote_reconnect_ms):
            return Role.STOPPED
        return configured or (Role.UNPROMOTED if self.task == "promote" else Role.STARTED)

    @property
    def _loses_remote_node(self) -> bool:
        """Whether the failure leaves a remote node out of reach, with whatever runs on it."""
        return self.rsc.is_remote_connection and not self.has_container and not self.is_first_contact
