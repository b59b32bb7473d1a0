# Derived from Pacemaker (pe_actions.c): _find_role_limit, _read_operation, _read_delay_ms.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Reads the parameters of a resource, and the settings of its operations."""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.cib.resolved import DEFAULT_TIMEOUT_MS, ResolvedResource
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
        op, configured = definition.find_operation(task, interval_ms), definition.operation_meta(task, interval_ms)
        timeout_ms = parse_interval_ms(configured.get("timeout"), None)
        if rsc.is_fencing_device and is_start_or_probe(task, interval_ms):
            timeout_ms = parse_interval_ms(self.parameters(node).get("pcmk_monitor_timeout"), timeout_ms)
        timeout_ms = timeout_ms if timeout_ms is not None and timeout_ms > 0 else DEFAULT_TIMEOUT_MS
        choice = choose_response(self._cluster, rsc, task, interval_ms, configured.get("on-fail"), self._has_container)
        delay_ms, messages = _read_delay_ms(configured, interval_ms, self._cluster.now)
        if choice.problem is not None:
            messages.append(Message("on-fail", choice.problem, definition.id))
        effective = {
            "timeout": timeout_ms,
            "interval": interval_ms or None,
            "start-delay": delay_ms,
            "on-fail": choice.text,
        }
        return OperationSettings(
            meta={name: str(value) for name, value in (configured | effective).items() if value is not None},
            timeout_ms=timeout_ms,
            on_fail=choice.response,
            has_explicit_on_fail=choice.is_explicit,
            role_after_failure=_find_role_limit(rsc, task, choice.response, configured.get("role_after_failure")),
            parameters={} if op is None else definition.operation_parameters(op, task),
            messages=messages,
        )


def _find_role_limit(rsc: ResourceSettings, task: str, response: OnFail, configured: str | None) -> Role:
    if response is OnFail.STOP or (response is OnFail.RESET_REMOTE and rsc.remote_reconnect_ms):
        return Role.STOPPED
    return parse_role(configured) or (Role.UNPROMOTED if task == "promote" else Role.STARTED)


def _read_delay_ms(meta: Mapping[str, str], interval_ms: int, now: int) -> tuple[int | None, list[Message]]:
    """Return the delay of the first call, which may follow from `interval-origin`, and any problem with that."""
    if "start-delay" in meta:
        return max(0, parse_interval_ms(meta["start-delay"], 0) or 0), []
    if interval_ms < 1000 or (origin := meta.get("interval-origin")) is None:
        return None, []
    try:
        return (parse_moment(origin, now) - now) % (interval_ms // 1000) * 1000, []
    except ValueError:
        return None, [Message("interval-origin", say("warnings.no-date", value=origin))]
