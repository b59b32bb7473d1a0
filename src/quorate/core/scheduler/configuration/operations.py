# Derived from Pacemaker (pe_actions.c): _read_operation, _role_after_failure.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Reads the parameters of a resource, and the settings of its operations."""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.cib.resolved import ResolvedResource, parse_timeout_ms
from quorate.model.dates.time import parse_interval_ms, parse_moment
from quorate.model.sentences import say

from ..cluster import (
    ClusterSettings,
    Message,
    NodeSettings,
    OnFail,
    OperationSettings,
    ResourceSettings,
    Role,
    parse_role,
)
from .responses import choose_response, is_start_or_probe


class AgentReader:
    """Implements `AgentSettings`. Most settings are never asked for, so each is read at its first use."""

    __slots__ = ("_cluster", "_definition", "_has_container", "_operations", "_parameters", "has_rules")

    def __init__(
        self, cluster: ClusterSettings, definition: ResolvedResource, has_rules: bool, has_container: bool
    ) -> None:
        self._cluster, self._definition = cluster, definition
        self.has_rules, self._has_container = has_rules, has_container
        self._parameters: dict[NodeSettings | None, Mapping[str, str]] = {}
        self._operations: dict[tuple[str, int], OperationSettings] = {}

    def parameters(self, node: NodeSettings | None) -> Mapping[str, str]:
        node = node if self.has_rules else None
        values = self._parameters.get(node)
        if values is None:
            values = self._parameters[node] = self._definition.parameters_for(node.attributes if node else None)
        return values

    def operation(
        self, rsc: ResourceSettings, node: NodeSettings | None, task: str, interval_ms: int
    ) -> OperationSettings:
        settings = self._operations.get((task, interval_ms))
        if settings is None:
            settings = self._read_operation(rsc, node, task, interval_ms)
            # A device's timeout may depend on the node, and a connection's response on whether it is still managed.
            if not (rsc.is_fencing_device and self.has_rules) and not rsc.is_remote_connection:
                self._operations[task, interval_ms] = settings
        return settings

    def _read_operation(
        self, rsc: ResourceSettings, node: NodeSettings | None, task: str, interval_ms: int
    ) -> OperationSettings:
        definition = self._definition
        op, options = definition.find_operation(task, interval_ms), definition.operation_meta(task, interval_ms)
        choice = choose_response(self._cluster, rsc, task, interval_ms, options.get("on-fail"), self._has_container)
        messages = [Message("on-fail", choice.problem, definition.id)] if choice.problem else []
        is_device_check = rsc.is_fencing_device and is_start_or_probe(task, interval_ms)
        timeout_ms = parse_timeout_ms((is_device_check and self._device_timeout(node)) or options.get("timeout"))
        effective = {
            "interval": interval_ms or None,
            "on-fail": "ignore" if task == "lrm_delete" else choice.text,  # No agent runs to delete a history.
            "start-delay": _start_delay_ms(options, interval_ms // 1000, self._cluster.now, messages),
            "timeout": timeout_ms,
        }
        return OperationSettings(
            meta={name: str(value) for name, value in (options | effective).items() if value is not None},
            timeout_ms=timeout_ms,
            on_fail=choice.response,
            has_explicit_on_fail=choice.is_explicit,
            role_after_failure=_role_after_failure(rsc, task, choice.response, options),
            parameters={} if op is None else definition.operation_parameters(op, task),
            messages=messages,
        )

    def _device_timeout(self, node: NodeSettings | None) -> str | None:
        text = self.parameters(node).get("pcmk_monitor_timeout")
        return None if parse_interval_ms(text) is None else text


def _start_delay_ms(options: Mapping[str, str], interval_s: int, now: int, messages: list[Message]) -> int | None:
    """Return the configured delay, or else the time until the next run that `interval-origin` asks for."""
    if "start-delay" in options:
        return max(0, parse_interval_ms(options["start-delay"]) or 0)
    if interval_s and (origin := options.get("interval-origin")) is not None:
        try:
            return (parse_moment(origin, now) - now) % interval_s * 1000
        except ValueError:
            messages.append(Message("interval-origin", say("warnings.no-date", value=origin)))
    return None


def _role_after_failure(rsc: ResourceSettings, task: str, response: OnFail, options: Mapping[str, str]) -> Role:
    """Return the highest role that the resource may have after the operation has failed."""
    if response is OnFail.STOP or (response is OnFail.RESET_REMOTE and rsc.remote_reconnect_ms):
        return Role.STOPPED
    return parse_role(options.get("role_after_failure")) or (Role.UNPROMOTED if task == "promote" else Role.STARTED)
