"""Decodes a resource's meta attributes into its fields, and caches its parameters. `model.cib.resolved` reads both."""

from __future__ import annotations

from quorate.model.dates.time import parse_interval_ms
from quorate.model.options import resource_option_value
from quorate.model.sentences import say
from quorate.model.values import INFINITY, is_true, parse_score

from ..working_set import MultipleActive, Node, QuorumPolicy, Requires, Resource, ResourceVariant, Role, WorkingSet

_REQUIRES = {requires.name.lower(): requires for requires in Requires}
ROLE_BY_NAME = {
    "stopped": Role.STOPPED,
    "started": Role.STARTED,
    "unpromoted": Role.UNPROMOTED,
    "slave": Role.UNPROMOTED,
    "promoted": Role.PROMOTED,
    "master": Role.PROMOTED,
}


def parse_role(text: str | None) -> Role:
    if text is None:
        return Role.UNKNOWN
    return ROLE_BY_NAME.get(text.lower(), Role.UNKNOWN)


def apply_meta(ws: WorkingSet, rsc: Resource) -> None:
    """Set the resource's fields from its meta attributes."""
    meta = rsc.meta
    resource_id = rsc.id

    def meta_score(name: str, default: int) -> int:
        value = parse_score(meta.get(name), default)
        if value is None:
            ws.warn(
                "meta-value", say("warnings.meta-value", value=meta[name], name=name, resource=resource_id), resource_id
            )
            return default
        return value

    rsc.priority = meta_score("priority", 0)
    rsc.critical = resource_option_value("critical", meta.get("critical")) is True
    rsc.notify = is_true(meta.get("notify"))
    rsc.is_remote_connection = rsc.definition.is_remote_connection
    if rsc.is_remote_connection and "container" not in meta:
        rsc.migratable = is_true(meta.get("allow-migrate", "true"))
    else:
        rsc.migratable = is_true(meta.get("allow-migrate"))
    rsc.managed = resource_option_value("is-managed", meta.get("is-managed")) is True
    rsc.maintenance = is_true(meta.get("maintenance"))
    if rsc.maintenance or ws.maintenance_mode:
        rsc.managed = False
        rsc.maintenance = True
    top = rsc.top
    if top.kind is ResourceVariant.CLONE:
        rsc.unique = is_true(top.meta.get("globally-unique"))
    else:
        rsc.unique = True
    rsc.multiple_active = MultipleActive(resource_option_value("multiple-active", meta.get("multiple-active")))
    rsc.is_harmless = rsc.kind is ResourceVariant.PRIMITIVE and ws.overlaps.is_harmless(rsc.id)
    # Without any stickiness, a node that returns could take a harmless service back, only to balance the load.
    rsc.stickiness = meta_score("resource-stickiness", int(rsc.is_harmless))
    threshold = meta_score("migration-threshold", INFINITY)
    if threshold < 0:
        ws.warn("meta-value", say("warnings.threshold", resource=resource_id), resource_id)
        threshold = INFINITY
    rsc.migration_threshold = threshold
    if rsc.agent_class == "stonith":
        ws.have_fencing_device = True
        rsc.is_fencing_device = True
    _decode_requires(ws, rsc)
    rsc.failure_timeout_ms = max(0, parse_interval_ms(meta.get("failure-timeout"), 0) or 0)
    if rsc.is_remote_connection:
        reconnect = parameters(ws, rsc, None).get("reconnect_interval")
        rsc.remote_reconnect_ms = max(0, parse_interval_ms(reconnect, 0) or 0)
        if reconnect is not None:
            # The failure prevents a new start until the reconnect interval has passed.
            rsc.failure_timeout_ms = rsc.remote_reconnect_ms
        ws.have_remote_nodes = True
    target_role_text = meta.get("target-role")
    if target_role_text is not None and target_role_text.lower() not in ("started", "default"):
        role = parse_role(target_role_text)
        if role is Role.UNKNOWN:
            ws.warn(
                "meta-value",
                say("warnings.meta-value", value=target_role_text, name="target-role", resource=resource_id),
                resource_id,
                "error",
            )
        rsc.target_role = role
    requested_role = target_role(rsc)
    if requested_role is not None:
        rsc.next_role = requested_role
        rsc.next_role_reason = "target-role"
    for name, text in rsc.definition.own_values("utilization").items():
        rsc.utilization[name] = int(parse_score(text, 0) or 0)


def target_role(rsc: Resource) -> Role | None:
    """Return the role that target-role requests, or None if it does not restrict the resource."""
    text = rsc.meta.get("target-role")
    if text is None or text.lower() in ("started", "default"):
        return None
    role = parse_role(text)
    if role is Role.UNKNOWN:
        return None
    if role > Role.STARTED and (not rsc.top.promotable or role > Role.UNPROMOTED):
        return None
    return role


def _decode_requires(ws: WorkingSet, rsc: Resource) -> None:
    """Set what the resource requires before it can start. An impossible requirement is lowered to a possible one."""
    if rsc.is_fencing_device and (rsc.meta.get("provides") or "").lower() == "unfencing":
        rsc.is_unfencing_device = True
    text = rsc.meta.get("requires")
    requires = _REQUIRES.get(text.lower()) if text is not None else None
    if requires is not None and requires < Requires.FENCING and _is_suspended(ws, rsc):
        rsc.is_requires_suspended = True
        text = requires = None
    if requires is None:
        requires = _default_requires(ws, rsc)
        if text is not None:
            ws.warn(
                "meta-value",
                say("warnings.requires", value=text, resource=rsc.id, instead=requires.name.lower()),
                rsc.id,
                "error",
            )
    if requires is Requires.UNFENCING and (rsc.is_fencing_device or not ws.fencing_enabled):
        if text is not None:
            code = "warnings.unfencing-of-device" if rsc.is_fencing_device else "warnings.unfencing-disabled"
            ws.warn("meta-value", say(code, resource=rsc.id), rsc.id)
        requires = Requires.QUORUM
    elif requires is Requires.FENCING and not ws.fencing_enabled:
        ws.warn("meta-value", say("warnings.requires-fencing", resource=rsc.id), rsc.id)
    rsc.requires = requires


def _is_suspended(ws: WorkingSet, rsc: Resource) -> bool:
    """Return whether other nodes may lack the resource's `requires`. The parts of a bundle share its mark."""
    bundle_ids = [owner.id for owner in rsc.definition.lineage if owner.xml.tag == "bundle"]
    return not ws.suspended_ids.isdisjoint([rsc.definition.id, *bundle_ids])


def _default_requires(ws: WorkingSet, rsc: Resource) -> Requires:
    if rsc.is_fencing_device or rsc.is_remote_connection:
        return Requires.QUORUM
    if rsc.is_harmless:
        return Requires.NOTHING
    if ws.enable_unfencing:
        return Requires.UNFENCING
    if ws.fencing_enabled:
        return Requires.FENCING
    return Requires.NOTHING if ws.quorum_policy is QuorumPolicy.IGNORE else Requires.QUORUM


def parameters(ws: WorkingSet, rsc: Resource, node: Node | None) -> dict[str, str]:
    """Return the resource's instance attributes, evaluated for `node`."""
    key = -1 if node is None or not rsc.parameters_vary else node.index
    cached = rsc.parameter_cache.get(key)
    if cached is not None:
        return cached
    values = rsc.definition.parameters_for(node.attributes if node is not None else None)
    if not rsc.definition.has_parameter_rules:
        rsc.parameters_vary = False
        key = -1
    rsc.parameter_cache[key] = values
    return values
