"""Reads the configured settings of operations for the scheduler (timeout, on-fail, role after a failure, interval), and
compares their parameter digests.
"""

from __future__ import annotations

import enum
from typing import TYPE_CHECKING

from quorate.model.cib.digests import parameters_digest
from quorate.model.cib.resolved import ResolvedOperation
from quorate.model.dates.time import parse_interval_ms, parse_moment
from quorate.model.secrets import MASKED
from quorate.model.sentences import say

from ..working_set import (
    DEFAULT_TIMEOUT_MS,
    Action,
    ConfiguredOperation,
    Node,
    OnFail,
    OperationSettings,
    Resource,
    Role,
    WorkingSet,
)
from ..working_set.parts import current_node
from .resource_options import parameters, parse_role

if TYPE_CHECKING:
    from lxml import etree


_ON_FAIL = {
    "block": OnFail.BLOCK,
    "fence": OnFail.FENCE,
    "standby": OnFail.STANDBY,
    "ignore": OnFail.IGNORE,
    "nothing": OnFail.IGNORE,
    "migrate": OnFail.BAN,
    "stop": OnFail.STOP,
    "restart": OnFail.RESTART,
    "restart-container": OnFail.RESTART_CONTAINER,
    "demote": OnFail.DEMOTE,
}


def read_operation(op: ResolvedOperation) -> ConfiguredOperation:
    return ConfiguredOperation(op.xml, op.name or None, op.interval_ms, op.is_enabled, parse_role(op.xml.get("role")))


def find_configured_operation(
    rsc: Resource, task: str, interval_ms: int, include_disabled: bool = False
) -> ConfiguredOperation | None:
    """Return the configured operation with this task and interval, or None."""
    for op in rsc.configured_operations:
        if op.name == task and op.interval_ms == interval_ms and (include_disabled or op.enabled):
            return op
    return None


def operation_settings(
    ws: WorkingSet, rsc: Resource, node: Node | None, task: str, interval_ms: int
) -> OperationSettings:
    """Return the settings of an operation of `rsc`, on `node` if rules depend on it. The result is cached and shared,
    so do not modify it.
    """
    cache: dict[object, OperationSettings] = ws.stage_cache.setdefault("op_settings", {})
    key = (rsc.index, task, interval_ms)
    settings = cache.get(key)
    if settings is None:
        if _has_default_settings(ws, rsc, task, interval_ms):
            settings = cache.get(task)
            if settings is None:
                settings = cache[task] = _read_settings(ws, rsc, node, task, interval_ms)
        else:
            settings = _read_settings(ws, rsc, node, task, interval_ms)
        cache[key] = settings
    return settings


def _has_default_settings(ws: WorkingSet, rsc: Resource, task: str, interval_ms: int) -> bool:
    """Return whether no configuration affects the operation, in which case all such resources share the same settings
    for the task.
    """
    return (
        task in ("start", "stop", "promote")
        and interval_ms == 0
        and not ws.has_op_defaults
        and find_configured_operation(rsc, task, 0, True) is None
        and rsc.container is None
        and not rsc.is_fencing_device
        and not rsc.is_remote_connection
    )


def _read_settings(ws: WorkingSet, rsc: Resource, node: Node | None, task: str, interval_ms: int) -> OperationSettings:
    configured = rsc.definition.find_operation(task, interval_ms)
    is_probe = task == "monitor" and interval_ms == 0
    meta = rsc.definition.operation_meta(task, interval_ms)
    if interval_ms > 0:
        meta["interval"] = str(interval_ms)
    else:
        meta.pop("interval", None)
    settings = OperationSettings(meta=meta)
    if configured is not None:
        settings.parameters = rsc.definition.operation_parameters(configured, task)
    timeout = parse_interval_ms(meta.get("timeout"), None)
    if rsc.is_fencing_device and (task in ("start",) or is_probe):
        device_timeout = parameters(ws, rsc, node).get("pcmk_monitor_timeout")
        if device_timeout is not None:
            timeout = parse_interval_ms(device_timeout, timeout)
    settings.timeout_ms = timeout if timeout is not None and timeout > 0 else DEFAULT_TIMEOUT_MS
    meta["timeout"] = str(settings.timeout_ms)
    _set_start_delay(ws, meta, interval_ms)
    _set_on_fail(ws, rsc, task, interval_ms, meta, settings, configured)
    return settings


def _set_start_delay(ws: WorkingSet, meta: dict[str, str], interval_ms: int) -> None:
    """Normalize `start-delay` to milliseconds, or derive it from `interval-origin`."""
    delay = meta.get("start-delay")
    if delay is not None:
        value = parse_interval_ms(delay, 0) or 0
        meta["start-delay"] = str(max(0, value))
        return
    origin_text = meta.get("interval-origin")
    if origin_text is not None and interval_ms > 0:
        try:
            origin = parse_moment(origin_text, ws.now)
        except ValueError:
            ws.warn("interval-origin", say("warnings.no-date", value=origin_text))
            return
        seconds = interval_ms // 1000
        if seconds > 0:
            remainder = (ws.now - origin) % seconds if ws.now >= origin else -(origin - ws.now) % seconds
            meta["start-delay"] = str((seconds - remainder) % seconds * 1000 if remainder else 0)


def _set_on_fail(
    ws: WorkingSet,
    rsc: Resource,
    task: str,
    interval_ms: int,
    meta: dict[str, str],
    settings: OperationSettings,
    config: ResolvedOperation | None,
) -> None:
    _check_on_fail(ws, rsc, task, meta, config)
    text = meta.get("on-fail")
    value = _ON_FAIL.get(text.lower()) if text is not None else None
    if text is not None and value is None:
        ws.warn("on-fail", say("warnings.on-fail", value=text, resource=rsc.id, operation=task), rsc.id)
    elif value is OnFail.FENCE and not ws.fencing_enabled:
        ws.warn("on-fail", say("warnings.on-fail-fence", resource=rsc.id), rsc.id)
        value = OnFail.STOP
    elif value is OnFail.RESTART_CONTAINER and rsc.container is None:
        value = None  # The resource has no container.
    settings.has_explicit_on_fail = value is not None
    # Losing the connection to a remote node is more serious than a resource failure.
    loses_node = (
        rsc.is_remote_connection
        and rsc.container is None
        and task != "start"
        and not (task == "monitor" and interval_ms == 0)
    )
    if loses_node and not rsc.managed:
        value = OnFail.STOP
    elif value is None:
        value = _default_on_fail(ws, rsc, task, loses_node)
    settings.on_fail = value
    role = parse_role(meta.get("role_after_failure"))
    if value is OnFail.STOP or (value is OnFail.RESET_REMOTE and rsc.remote_reconnect_ms):
        role = Role.STOPPED
    if role is Role.UNKNOWN:
        role = Role.UNPROMOTED if task == "promote" else Role.STARTED
    settings.role_after_failure = role


def _default_on_fail(ws: WorkingSet, rsc: Resource, task: str, loses_node: bool) -> OnFail:
    if rsc.container is not None:
        return OnFail.RESTART_CONTAINER
    if loses_node:
        return OnFail.RESET_REMOTE
    if task == "stop":
        is_fenceable = ws.fencing_enabled and (ws.have_fencing_device or not rsc.skips_fencing)
        return OnFail.FENCE if is_fenceable else OnFail.BLOCK
    return OnFail.RESTART


def _check_on_fail(
    ws: WorkingSet,
    rsc: Resource,
    task: str,
    meta: dict[str, str],
    config: ResolvedOperation | None,
) -> None:
    """Remove an on-fail value that is invalid for the operation, so that the default applies, and fill in implied
    values.
    """
    text = meta.get("on-fail")
    if task == "lrm_delete":
        meta["on-fail"] = "ignore"  # A failed history deletion needs no recovery.
    elif task == "stop" and text is not None and text.lower() in ("standby", "demote", "stop"):
        ws.warn("on-fail", say("warnings.on-fail-stop", value=text, resource=rsc.id), rsc.id)
        del meta["on-fail"]
    elif task == "demote" and text is None:
        # A demote inherits on-fail from the recurring monitor of the promoted role; from the last one if there are
        # several.
        for op in rsc.definition.operations:
            policy = op.xml.get("on-fail")
            if policy is not None and policy.lower() != "demote" and _is_promoted_monitor(op) and op.is_enabled:
                meta["on-fail"] = policy
    elif (
        text is not None
        and text.lower() == "demote"
        and not (config is not None and (config.name == "promote" or _is_promoted_monitor(config)))
    ):
        ws.warn("on-fail", say("warnings.on-fail-demote", resource=rsc.id, operation=task), rsc.id)
        del meta["on-fail"]


def _is_promoted_monitor(op: ResolvedOperation) -> bool:
    return op.name == "monitor" and op.interval_ms > 0 and op.role == "Promoted"


# History entries carry digests of the operation's parameters. They show whether the configuration has changed since it
# ran.


_EXCLUDED_FROM_DIGEST = frozenset(("id", "crm_feature_set", "op-digest", "on_node", "on_node_uuid", "pcmk_external_ip"))

_SECRET_PARAMETERS = frozenset(("passwd", "password", "user"))


class DigestMatch(enum.Enum):
    """The result of comparing a history entry's digests with the configuration."""

    MATCH = 0
    RESTART_PARAMETER_CHANGED = 1  # A parameter that requires a restart has changed.
    ANY_PARAMETER_CHANGED = 2
    UNKNOWN = 3  # The entry has no digest.


def operation_parameters(
    ws: WorkingSet, rsc: Resource, node: Node | None, task: str, interval_ms: int
) -> dict[str, str]:
    """Return the values that go into an operation's digest: the agent's parameters, and the timeout of a recurring
    operation.
    """
    settings = operation_settings(ws, rsc, node, task, interval_ms)
    pairs = {
        name: value
        for name, value in parameters(ws, rsc, node).items()
        if name not in _EXCLUDED_FROM_DIGEST and not name.startswith("CRM_meta_")
    }
    if rsc.is_remote_connection and pairs.get("addr") == "#uname" and rsc.container is not None:
        host = rsc.container.assigned_node or current_node(rsc.container)
        if host is not None:
            pairs["addr"] = host.name
    for name, value in settings.parameters.items():
        pairs.setdefault(name, value)
    if interval_ms:
        pairs["CRM_meta_timeout"] = str(settings.timeout_ms)
    return pairs


def compare_digests(
    ws: WorkingSet, rsc: Resource, node: Node, entry: etree._Element, task: str, interval_ms: int
) -> DigestMatch:
    """Compare a history entry's digests with the current configuration."""
    secure_digest = entry.get("op-secure-digest")
    if (
        secure_digest is not None
        and _has_masked_secrets(ws, rsc, node, entry)
        and _is_secure_digest_equal(ws, rsc, node, entry, task, interval_ms)
    ):
        return DigestMatch.MATCH
    recorded_digest = entry.get("op-digest")
    restart_digest = entry.get("op-restart-digest")
    pairs: dict[str, str] | None = None
    if restart_digest is not None:
        pairs = operation_parameters(ws, rsc, node, task, interval_ms)
        names = entry.get("op-force-restart")
        restart_pairs = (
            pairs if names is None else {name: value for name, value in pairs.items() if f" {name} " in names}
        )
        if parameters_digest(restart_pairs) != restart_digest:
            return DigestMatch.RESTART_PARAMETER_CHANGED
    if recorded_digest is None:
        return DigestMatch.UNKNOWN
    parameters(ws, rsc, node)  # Called for its side effect of setting `rsc.parameters_vary`.
    # The instances of a clone share one definition.
    key = (rsc.parameters_vary, rsc.xml, node.index if rsc.parameters_vary else -1, task, interval_ms)
    cache: dict[object, str] = ws.stage_cache.setdefault("digests", {})
    current_digest = cache.get(key)
    if current_digest is None:
        current_digest = parameters_digest(
            pairs if pairs is not None else operation_parameters(ws, rsc, node, task, interval_ms)
        )
        cache[key] = current_digest
    if current_digest == recorded_digest:
        return DigestMatch.MATCH
    if (
        secure_digest is not None
        and rsc.parameters_vary
        and _is_secure_digest_equal(ws, rsc, node, entry, task, interval_ms)
    ):
        return DigestMatch.MATCH
    if interval_ms == 0 and operation_settings(ws, rsc, node, task, interval_ms).parameters:
        return DigestMatch.RESTART_PARAMETER_CHANGED
    return DigestMatch.ANY_PARAMETER_CHANGED


def _has_masked_secrets(ws: WorkingSet, rsc: Resource, node: Node, entry: etree._Element) -> bool:
    """Return whether this is a saved CIB whose secrets were masked, so that only the other parameters can be compared."""
    pairs = parameters(ws, rsc, node)
    return any(pairs.get(name) in ("****", MASKED) for name in (entry.get("op-secure-params") or "").split())


def _is_secure_digest_equal(
    ws: WorkingSet, rsc: Resource, node: Node, entry: etree._Element, task: str, interval_ms: int
) -> bool:
    """Return whether the parameters that are not secret match the entry's op-secure-digest."""
    names = entry.get("op-secure-params") or ""
    pairs = operation_parameters(ws, rsc, node, task, interval_ms)
    pairs.pop("CRM_meta_timeout", None)
    public_pairs = {name: value for name, value in pairs.items() if f" {name} " not in names}
    agent_pairs = {name: value for name, value in public_pairs.items() if not name.startswith("pcmk_")}
    return entry.get("op-secure-digest") in (parameters_digest(public_pairs), parameters_digest(agent_pairs))


def add_fencing_digests(ws: WorkingSet, action: Action, node: Node) -> None:
    """Add the parameter digests of the unfencing devices to a fencing action. Changed parameters require a new
    unfencing.
    """
    from quorate.model.fencing.devices import is_cluster_parameter  # imported late, because only unfencing needs it

    all_digests, secure_digests = "", ""
    recorded_all = (node.attributes.get("#digests-all") or "").split(",")
    recorded_secure = (node.attributes.get("#digests-secure") or "").split(",")
    for rsc in ws.all_resources:
        if not rsc.is_unfencing_device:
            continue
        pairs = parameters(ws, rsc, node)
        public_pairs = {
            name: value
            for name, value in pairs.items()
            if name not in _SECRET_PARAMETERS and not is_cluster_parameter(name)
        }
        all_entry = f"{rsc.id}:{rsc.agent_type}:{parameters_digest(pairs)}"
        secure_entry = f"{rsc.id}:{rsc.agent_type}:{parameters_digest(public_pairs)}"
        all_digests += all_entry + ","
        secure_digests += secure_entry + ","
        if (
            node.is_remote
            and action.meta.get("stonith_action") == "on"
            and all_entry not in recorded_all
            and secure_entry not in recorded_secure
        ):
            action.require(f"the definition of {rsc.id} changed")
    action.meta["digests_all"] = all_digests
    action.meta["digests_secure"] = secure_digests


def needs_container_host_address(ws: WorkingSet, rsc: Resource) -> bool:
    """Return whether the address of a remote connection is that of the container's host, which is not assigned yet."""
    return rsc.is_remote_connection and rsc.container is not None and parameters(ws, rsc, None).get("addr") == "#uname"
