# Derived from Pacemaker (clone.c, complex.c): read_clone, _read_requires, _default_requires.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Decodes the meta attributes of one element into `ResourceSettings`. `model.cib.resolved` decides which apply."""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.cib.bundles import INSTANCES_MAX
from quorate.model.cib.resolved import ResolvedResource
from quorate.model.dates.time import parse_interval_ms
from quorate.model.options import resource_option_value
from quorate.model.sentences import say
from quorate.model.values import INFINITY, is_true, parse_score

from ..cluster import (
    BUNDLE,
    CLONE,
    GROUP,
    PRIMITIVE,
    CloneInfo,
    ClusterSettings,
    ConfiguredOperation,
    MultipleActive,
    QuorumPolicy,
    Requires,
    ResourceSettings,
    Role,
    parse_role,
)
from .operations import AgentReader
from .reader import Reader

if TYPE_CHECKING:
    from lxml import etree

KIND_OF_TAG = {"primitive": PRIMITIVE, "group": GROUP, "clone": CLONE, "master": CLONE, "bundle": BUNDLE}
_REQUIRES = {requires.name.lower(): requires for requires in Requires}


def read_resource_settings(
    reader: Reader,
    cluster: ClusterSettings,
    definition: ResolvedResource,
    xml: etree._Element,
    *,
    is_unique: bool,
    has_container: bool,
    clone: CloneInfo | None = None,
) -> ResourceSettings:
    kind, meta = KIND_OF_TAG[str(xml.tag)], definition.meta
    is_connection, is_device = definition.is_remote_connection, definition.is_fence_device
    is_harmless = kind is PRIMITIVE and cluster.overlaps.is_harmless(definition.id)
    is_in_maintenance = cluster.maintenance_mode or is_true(meta.get("maintenance"))
    agent = AgentReader(cluster, definition, reader.may_vary and definition.has_parameter_rules, has_container)
    reconnect_interval = agent.parameters(None).get("reconnect_interval") if is_connection else None
    # The failure of a connection prevents a new start until the reconnect interval has passed.
    failure_timeout = meta.get("failure-timeout") if reconnect_interval is None else reconnect_interval
    failure_timeout_ms = max(0, parse_interval_ms(failure_timeout, 0) or 0) if failure_timeout else 0
    is_suspended = bool(cluster.suspended_ids) and _is_requires_suspended(cluster, definition)
    amounts = definition.own_values("utilization") if reader.has_utilization else {}
    return ResourceSettings(
        kind=kind,
        xml=xml,
        definition=definition,
        agent_settings=agent,
        agent_class=definition.agent_class,
        agent_provider=definition.provider,
        agent_type=definition.agent_type,
        meta=meta,
        configured_operations=[
            ConfiguredOperation(op.xml, op.name or None, op.interval_ms, op.is_enabled, parse_role(op.xml.get("role")))
            for op in definition.operations
        ],
        utilization={name: parse_score(text, 0) or 0 for name, text in amounts.items()},
        parameters_vary=agent.has_rules,
        clone=clone,
        priority=_read_score(reader, definition, "priority", 0),
        # Without any stickiness, a node that returns could take a harmless service back, only to balance the load.
        stickiness=_read_score(reader, definition, "resource-stickiness", int(is_harmless)),
        migration_threshold=_read_threshold(reader, definition),
        failure_timeout_ms=failure_timeout_ms,
        remote_reconnect_ms=failure_timeout_ms if reconnect_interval else 0,
        multiple_active=MultipleActive(resource_option_value("multiple-active", meta["multiple-active"]))
        if "multiple-active" in meta
        else MultipleActive.STOP_START,
        requires=_read_requires(
            reader, cluster, definition, None if is_suspended else meta.get("requires"), is_harmless
        ),
        is_requires_suspended=is_suspended,
        target_role=_read_target_role(reader, definition),
        critical=_is_left_on(meta, "critical"),
        unique=is_unique,
        promotable=clone is not None and definition.is_promotable,
        notify=is_true(meta.get("notify")),
        is_fencing_device=is_device,
        is_unfencing_device=is_device and meta.get("provides", "").lower() == "unfencing",
        is_remote_connection=is_connection,
        is_harmless=is_harmless,
        managed=not is_in_maintenance and _is_left_on(meta, "is-managed"),
        maintenance=is_in_maintenance,
        migratable=is_true(meta["allow-migrate"])
        if "allow-migrate" in meta
        else is_connection and "container" not in meta,
    )


def read_clone(reader: Reader, definition: ResolvedResource, node_count: int) -> CloneInfo | None:
    """Return the settings of a valid clone. Its meta attributes get the values in effect, which the instances inherit."""
    name, meta, is_promotable = definition.id, definition.meta, definition.is_promotable
    child = next(definition.xml.iterchildren("primitive", "group"), None)
    if child is None:
        reader.warn("clone-empty", say("warnings.clone-empty", clone=name), name, "error")
        return None
    other_classes = {primitive.get("class", "ocf") for primitive in child.iter("primitive")} - {"ocf"}
    if is_promotable and other_classes:
        reader.warn("clone-promotable", say("warnings.clone-promotable", clone=name), name, "error")
        return None

    def read_count(option: str, default: int) -> int:
        count = parse_score(meta.get(option), default)
        if count is None:
            text = say("warnings.meta-number", value=meta[option], name=option, resource=name)
            reader.warn("meta-value", text, name, "error")
        return max(0, count or 0)

    per_node, is_unique = read_count("clone-node-max", 1), definition.is_globally_unique
    total = limit_instance_count(reader, name, read_count("clone-max", max(1, node_count)), node_count)
    if is_unique and other_classes - {"stonith"}:
        reader.warn("clone-unique", say("warnings.clone-unique", clone=name), name)
        is_unique, per_node, total = False, 1, min(total, node_count)
    if not is_unique and per_node > 1:
        reader.warn("clone-node-max", say("warnings.clone-node-max", clone=name), name)
        per_node = 1
    if definition.xml.tag == "master":
        meta["promotable"] = "true"
    for option in ("resource-stickiness", *(("promoted-max", "promoted-node-max") if is_promotable else ())):
        meta.setdefault(option, "1")
    meta["clone-max"], meta["clone-node-max"] = str(total), str(per_node)
    meta["globally-unique"], meta["notify"] = str(is_unique).lower(), str(is_true(meta.get("notify"))).lower()
    return CloneInfo(
        clone_max=total,
        clone_node_max=per_node,
        clone_min=read_count("clone-min", 0),
        promoted_max=read_count("promoted-max", 1) if is_promotable else 0,
        promoted_node_max=read_count("promoted-node-max", 1) if is_promotable else 0,
        ordered=is_true(meta.get("ordered")),
        child_xml=child,
    )


def limit_instance_count(reader: Reader, name: str, requested_count: int, node_count: int) -> int:
    """Limit the instances of a clone or bundle. Each costs time in every run, whether or not it can ever start."""
    limit = max(INSTANCES_MAX, node_count)
    if requested_count > limit:
        text = say("warnings.instances-max", resource=name, wanted=requested_count, most=limit)
        reader.warn("instances-max", text, name)
    return min(requested_count, limit)


def _is_left_on(meta: dict[str, str], option: str) -> bool:
    return option not in meta or resource_option_value(option, meta[option]) is True


def _read_score(reader: Reader, definition: ResolvedResource, option: str, default: int) -> int:
    text, name = definition.meta.get(option), definition.id
    if text is None:
        return default
    score = parse_score(text, default)
    if score is None:
        reader.warn("meta-value", say("warnings.meta-value", value=text, name=option, resource=name), name)
    return default if score is None else score


def _read_threshold(reader: Reader, definition: ResolvedResource) -> int:
    threshold = _read_score(reader, definition, "migration-threshold", INFINITY)
    if threshold < 0:
        reader.warn("meta-value", say("warnings.threshold", resource=definition.id), definition.id)
    return INFINITY if threshold < 0 else threshold


def _read_target_role(reader: Reader, definition: ResolvedResource) -> Role:
    text, name = definition.meta.get("target-role"), definition.id
    if text is None or text.lower() in ("started", "default"):
        return Role.UNKNOWN
    if not (role := parse_role(text)):
        problem = say("warnings.meta-value", value=text, name="target-role", resource=name)
        reader.warn("meta-value", problem, name, "error")
    return role


def _read_requires(
    reader: Reader, cluster: ClusterSettings, definition: ResolvedResource, text: str | None, is_harmless: bool
) -> Requires:
    """Return what the resource requires before it can start. An impossible requirement is lowered to a possible one."""
    if text is None:
        return _default_requires(cluster, definition, is_harmless)
    name, requires = definition.id, _REQUIRES.get(text.lower())
    if requires is None:
        requires = _default_requires(cluster, definition, is_harmless)
        problem = say("warnings.requires", value=text, resource=name, instead=requires.name.lower())
        reader.warn("meta-value", problem, name, "error")
    elif requires is Requires.UNFENCING and (definition.is_fence_device or not cluster.fencing_enabled):
        code = "warnings.unfencing-of-device" if definition.is_fence_device else "warnings.unfencing-disabled"
        reader.warn("meta-value", say(code, resource=name), name)
        requires = Requires.QUORUM
    elif requires is Requires.FENCING and not cluster.fencing_enabled:
        reader.warn("meta-value", say("warnings.requires-fencing", resource=name), name)
    return requires


def _default_requires(cluster: ClusterSettings, definition: ResolvedResource, is_harmless: bool) -> Requires:
    if definition.is_fence_device or definition.is_remote_connection:
        return Requires.QUORUM
    if is_harmless:
        return Requires.NOTHING
    if cluster.fencing_enabled:
        return Requires.UNFENCING if cluster.enable_unfencing else Requires.FENCING
    needs_quorum = cluster.enable_unfencing or cluster.quorum_policy is not QuorumPolicy.IGNORE
    return Requires.QUORUM if needs_quorum else Requires.NOTHING


def _is_requires_suspended(cluster: ClusterSettings, definition: ResolvedResource) -> bool:
    """Return whether other nodes may lack the resource's relaxed `requires`. The parts of a bundle share its mark."""
    names = [definition.id, *(owner.id for owner in definition.lineage if owner.xml.tag == "bundle")]
    is_relaxed = definition.meta.get("requires", "").lower() in ("nothing", "quorum")
    return is_relaxed and not cluster.suspended_ids.isdisjoint(names)
