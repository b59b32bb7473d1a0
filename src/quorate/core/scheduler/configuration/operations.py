"""Reads the parameters of a resource, and the settings of its operations.

Source: docs/dev/scheduler/state.md, "Responses".
"""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.cib.resolved import DEFAULT_TIMEOUT_MS, ResolvedOperation, ResolvedResource
from quorate.model.dates.time import parse_interval_ms, parse_moment
from quorate.model.sentences import LocalizedText, say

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

_ON_FAIL = {
    "ignore": OnFail.IGNORE,
    "nothing": OnFail.IGNORE,
    "demote": OnFail.DEMOTE,
    "restart": OnFail.RESTART,
    "restart-container": OnFail.RESTART_CONTAINER,
    "migrate": OnFail.BAN,
    "block": OnFail.BLOCK,
    "stop": OnFail.STOP,
    "standby": OnFail.STANDBY,
    "fence": OnFail.FENCE,
}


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
        op, meta = definition.find_operation(task, interval_ms), definition.operation_meta(task, interval_ms)
        is_start_or_probe = task == "start" or (task == "monitor" and not interval_ms)
        timeout_ms = parse_interval_ms(meta.get("timeout"), None)
        if rsc.is_fencing_device and is_start_or_probe:
            timeout_ms = parse_interval_ms(self.parameters(node).get("pcmk_monitor_timeout"), timeout_ms)
        timeout_ms = timeout_ms if timeout_ms is not None and timeout_ms > 0 else DEFAULT_TIMEOUT_MS
        meta["timeout"] = str(timeout_ms)
        messages = _normalize_schedule(meta, interval_ms, self._cluster.now)
        chosen, problem = self._read_on_fail(meta, task, op)
        if problem is not None:
            messages.append(Message("on-fail", problem, definition.id))
        loses_node = rsc.is_remote_connection and not self._has_container and not is_start_or_probe
        on_fail = self._default_on_fail(rsc, task, loses_node) if chosen is None else chosen
        if loses_node and not rsc.managed:
            on_fail = OnFail.STOP
        role = parse_role(meta.get("role_after_failure")) or (Role.UNPROMOTED if task == "promote" else Role.STARTED)
        if on_fail is OnFail.STOP or (on_fail is OnFail.RESET_REMOTE and rsc.remote_reconnect_ms):
            role = Role.STOPPED
        parameters = {} if op is None else definition.operation_parameters(op, task)
        return OperationSettings(meta, timeout_ms, on_fail, chosen is not None, role, parameters, messages)

    def _read_on_fail(
        self, meta: dict[str, str], task: str, op: ResolvedOperation | None
    ) -> tuple[OnFail | None, LocalizedText | None]:
        """Return the configured response and what is wrong with it. `meta` gets an implied one, and loses an unfit one."""
        name = self._definition.id
        if task == "lrm_delete":
            meta["on-fail"] = "ignore"  # A failed history deletion needs no recovery.
        elif task == "demote" and "on-fail" not in meta:
            for monitor in self._definition.monitors:
                if (
                    monitor.role == "Promoted"
                    and (inherited := monitor.xml.get("on-fail", "demote")).lower() != "demote"
                ):
                    meta["on-fail"] = inherited
        if (text := meta.get("on-fail")) is None:
            return None, None
        match _ON_FAIL.get(text.lower()):
            case None:
                return None, say("warnings.on-fail", value=text, resource=name, operation=task)
            case OnFail.STANDBY | OnFail.DEMOTE | OnFail.STOP if task == "stop":
                return None, say("warnings.on-fail-stop", value=meta.pop("on-fail"), resource=name)
            case OnFail.DEMOTE if op is None or not _concerns_promoted_role(op):
                del meta["on-fail"]
                return None, say("warnings.on-fail-demote", resource=name, operation=task)
            case OnFail.FENCE if not self._cluster.fencing_enabled:
                return OnFail.STOP, say("warnings.on-fail-fence", resource=name)
            case OnFail.RESTART_CONTAINER if not self._has_container:
                return None, None
            case response:
                return response, None

    def _default_on_fail(self, rsc: ResourceSettings, task: str, loses_node: bool) -> OnFail:
        if self._has_container:
            return OnFail.RESTART_CONTAINER
        if loses_node:
            return OnFail.RESET_REMOTE
        if task != "stop":
            return OnFail.RESTART
        is_fenceable = self._cluster.fencing_enabled and (self._cluster.have_fencing_device or not rsc.skips_fencing)
        return OnFail.FENCE if is_fenceable else OnFail.BLOCK


def _concerns_promoted_role(op: ResolvedOperation) -> bool:
    return op.name == "promote" or (op.name == "monitor" and op.interval_ms > 0 and op.role == "Promoted")


def _normalize_schedule(meta: dict[str, str], interval_ms: int, now: int) -> list[Message]:
    """Write `interval` and `start-delay` in milliseconds. The delay may follow from `interval-origin`."""
    if interval_ms > 0:
        meta["interval"] = str(interval_ms)
    else:
        meta.pop("interval", None)
    if "start-delay" in meta:
        meta["start-delay"] = str(max(0, parse_interval_ms(meta["start-delay"], 0) or 0))
    elif interval_ms >= 1000 and (origin := meta.get("interval-origin")) is not None:
        try:
            meta["start-delay"] = str((parse_moment(origin, now) - now) % (interval_ms // 1000) * 1000)
        except ValueError:
            return [Message("interval-origin", say("warnings.no-date", value=origin))]
    return []
