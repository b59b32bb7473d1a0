"""Options in the working set: the cluster's, those of resources, and attribute sets. How the cluster's are read is decided in
`model.options.reading`.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING

from quorate.model.options import read_options, resource_value
from quorate.model.rules import IdIndex, PairSets, RuleInput
from quorate.model.sentences import Said, say
from quorate.model.time import parse_interval_ms
from quorate.model.values import INFINITY, clamp, is_true, parse_score

from ..working_set import MultipleActive, Node, QuorumPolicy, Requires, Resource, ResourceVariant, Role, WorkingSet

if TYPE_CHECKING:
    from lxml import etree


def seconds(span_ms: int) -> int:
    """A span in the whole seconds in which the status section counts: rounded, but never to nothing."""
    return max(1, (span_ms + 500) // 1000) if span_ms else 0


def decode_cluster_options(ws: WorkingSet) -> None:
    """Fill the working set's options from the configuration, as of its time."""
    reading = read_options(ws.cib, ws.now)
    ws.recheck(reading.next_change)
    _tell_problems(ws, reading.problems)
    for doubt in reading.doubts:
        if doubt.default is None:
            said = say("warnings.option", problem=doubt.text)
        else:
            said = say("warnings.option-default", problem=doubt.text, default=doubt.default)
        ws.warn("option-value", said, doubt.name, "error")
    options = ws.options = reading.options
    ws.options_set = reading.given
    ws.undefended = options.undefended
    ws.fencing_enabled = options.stonith_enabled
    ws.fencing_action = options.stonith_action
    ws.fencing_timeout_ms = options.stonith_timeout_ms
    ws.startup_fencing = options.startup_fencing
    ws.concurrent_fencing = options.concurrent_fencing
    ws.priority_fencing_delay_ms = options.priority_fencing_delay_ms or 0
    ws.symmetric = options.symmetric_cluster
    ws.maintenance_mode = options.maintenance_mode
    ws.stop_all = options.stop_all_resources
    ws.stop_removed_resources = options.stop_orphan_resources
    ws.cancel_removed_actions = options.stop_orphan_actions
    ws.start_failure_is_fatal = options.start_failure_is_fatal
    ws.enable_startup_probes = options.enable_startup_probes
    ws.remove_after_stop = options.remove_after_stop
    ws.shutdown_lock = options.shutdown_lock
    ws.shutdown_lock_ms = options.shutdown_lock_limit_ms if options.shutdown_lock else 0
    ws.node_pending_timeout_ms = options.node_pending_timeout_ms
    ws.cluster_delay_ms = options.cluster_delay_ms
    ws.placement_strategy = options.placement_strategy
    ws.have_fencing_device = options.have_watchdog
    ws.quorum_policy = QuorumPolicy("fence" if options.policy == "suicide" else options.policy)


def _health_score(ws: WorkingSet, text: str) -> int:
    """Score of a health attribute's value (a colour or a number)."""
    options = ws.options
    if text in ("red", "yellow", "green"):
        if options.node_health_strategy == "migrate-on-red":
            return -INFINITY if text == "red" else 0
        if options.node_health_strategy == "only-green":
            return 0 if text == "green" else -INFINITY
        scores = {"red": options.node_health_red, "yellow": options.node_health_yellow, "green": options.node_health_green}
        return scores[text]
    return parse_score(text) or 0


def health_scores(ws: WorkingSet) -> None:
    """Sum of the health attributes of every node."""
    base = ws.options.node_health_base
    for node in ws.nodes:
        total = base
        for name, value in node.attributes.items():
            if name.startswith("#health"):
                part = _health_score(ws, value)
                if part <= -INFINITY or total <= -INFINITY:
                    total = -INFINITY
                else:
                    total = clamp(total + part)
        node.health = total


# ---- attribute sets --------------------------------------------------------------------------------------------------
# Attribute sets in the working set: references are looked up and problems told there, and the time of the next change kept.


def resolve(ws: WorkingSet, element: etree._Element) -> etree._Element | None:
    """The element that an id-ref stands for, or the element itself."""
    reference = element.get("id-ref")
    if reference is None:
        return element
    index: IdIndex | None = ws.extra.get("ids")
    if index is None:
        index = ws.extra["ids"] = IdIndex(ws.cib)
    found = index.find(reference, str(element.tag))
    if found is None:
        ws.warn("id-ref", say("warnings.id-ref", reference=reference, element=str(element.tag)), element.get("id"))
    return found


class AttributeSets(PairSets):
    __slots__ = ()

    def __init__(self, ws: WorkingSet, blocks: Iterable[etree._Element], first_id: str | None = None) -> None:
        super().__init__(blocks, partial(resolve, ws), first_id)

    def merge(self, into: dict[str, str], given: RuleInput | None, ws: WorkingSet, overwrite: bool = False) -> None:
        """Put the values into `into`, as `apply` does. What the rules say of time and of themselves is kept in the working set."""
        self.apply(into, given, overwrite)
        if self.has_rules and given is not None:
            ws.recheck(given.next_change)
            _tell_problems(ws, given.problems)


def _tell_problems(ws: WorkingSet, problems: Iterable[Said]) -> None:
    """Conditions that cannot be understood count as not met; each is told once however often it is asked."""
    told: set[Said] = ws.extra.setdefault("rule_problems", set())
    for problem in problems:
        if problem not in told:
            told.add(problem)
            ws.warn("rule", say("warnings.rule", problem=problem), level="error")


def sets_of(ws: WorkingSet, element: etree._Element, tag: str, first_id: str | None = None) -> AttributeSets:
    return AttributeSets(ws, (child for child in element if child.tag == tag), first_id)


# ---- options of resources --------------------------------------------------------------------------------------------
# A resource's meta attributes are read by precedence (own, parent's, defaults), and then decoded into its fields.

META_RENAMED = {
    "master-max": "promoted-max",
    "master-node-max": "promoted-node-max",
}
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


def read_meta(ws: WorkingSet, rsc: Resource) -> None:
    """Own meta attributes, then the parent's, then the defaults."""
    meta: dict[str, str] = {}
    given = RuleInput(
        now=ws.now,
        resource_class=rsc.agent_class or None if rsc.kind is ResourceVariant.PRIMITIVE else None,
        resource_provider=rsc.agent_provider,
        resource_type=rsc.agent_type or None,
    )
    sets_of(ws, rsc.xml, "meta_attributes").merge(meta, given, ws)
    if rsc.parent is not None:
        for name, value in rsc.parent.meta.items():
            meta.setdefault(name, value)
    if ws.resource_defaults:
        defaults = ws.extra.get("rsc_defaults")
        if defaults is None:
            defaults = ws.extra["rsc_defaults"] = AttributeSets(ws, ws.resource_defaults)
        defaults.merge(meta, given, ws)
    for old, new in META_RENAMED.items():
        if old in meta and new not in meta:
            meta[new] = meta[old]
    rsc.meta = meta


def decode(ws: WorkingSet, rsc: Resource) -> None:
    """Meta attributes into fields."""
    meta = rsc.meta
    place = rsc.id

    def score(name: str, default: int) -> int:
        value = parse_score(meta.get(name), default)
        if value is None:
            ws.warn("meta-value", say("warnings.meta-value", value=meta[name], name=name, resource=place), place)
            return default
        return value

    rsc.priority = score("priority", 0)
    rsc.critical = resource_value("critical", meta.get("critical")) is True
    rsc.notify = is_true(meta.get("notify"))
    rsc.is_remote_connection = (
        rsc.kind is ResourceVariant.PRIMITIVE and rsc.agent_class == "ocf" and rsc.agent_provider == "pacemaker"
        and rsc.agent_type == "remote"
    )
    if rsc.is_remote_connection and "container" not in meta:
        rsc.migratable = is_true(meta.get("allow-migrate", "true"))
    else:
        rsc.migratable = is_true(meta.get("allow-migrate"))
    rsc.managed = resource_value("is-managed", meta.get("is-managed")) is True
    rsc.maintenance = is_true(meta.get("maintenance"))
    if rsc.maintenance or ws.maintenance_mode:
        rsc.managed = False
        rsc.maintenance = True
    top = rsc.top
    if top.kind is ResourceVariant.CLONE:
        rsc.unique = is_true(top.meta.get("globally-unique"))
    else:
        rsc.unique = True
    rsc.multiple_active = MultipleActive(resource_value("multiple-active", meta.get("multiple-active")))
    rsc.stickiness = score("resource-stickiness", 0)
    threshold = score("migration-threshold", INFINITY)
    if threshold < 0:
        ws.warn("meta-value", say("warnings.threshold", resource=place), place)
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
            rsc.failure_timeout_ms = rsc.remote_reconnect_ms  # the failure keeps it from starting until then
        ws.have_remote_nodes = True
    target = meta.get("target-role")
    if target is not None and target.lower() not in ("started", "default"):
        role = parse_role(target)
        if role is Role.UNKNOWN:
            ws.warn("meta-value", say("warnings.meta-value", value=target, name="target-role", resource=place), place, "error")
        rsc.target_role = role
    wanted = target_role(rsc)
    if wanted is not None:
        rsc.next_role = wanted
        rsc.next_role_reason = "target-role"
    sets = sets_of(ws, rsc.xml, "utilization")
    if sets.sets:
        pairs: dict[str, str] = {}
        sets.merge(pairs, RuleInput(now=ws.now), ws)
        for name, text in pairs.items():
            rsc.utilization[name] = int(parse_score(text, 0) or 0)


def target_role(rsc: Resource) -> Role | None:
    """The role that target-role asks for, None when it asks for nothing."""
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
    """What must be before a start. What cannot be had is taken down to what can."""
    if rsc.is_fencing_device and (rsc.meta.get("provides") or "").lower() == "unfencing":
        rsc.is_unfencing_device = True
    text = rsc.meta.get("requires")
    wanted = _REQUIRES.get(text.lower()) if text is not None else None
    if wanted is None:
        wanted = _default_requires(ws, rsc)
        if text is not None:
            ws.warn("meta-value", say("warnings.requires", value=text, resource=rsc.id, instead=wanted.name.lower()), rsc.id, "error")
    if wanted is Requires.UNFENCING and (rsc.is_fencing_device or not ws.fencing_enabled):
        if text is not None:
            code = "warnings.unfencing-of-device" if rsc.is_fencing_device else "warnings.unfencing-disabled"
            ws.warn("meta-value", say(code, resource=rsc.id), rsc.id)
        wanted = Requires.QUORUM
    elif wanted is Requires.FENCING and not ws.fencing_enabled:
        ws.warn("meta-value", say("warnings.requires-fencing", resource=rsc.id), rsc.id)
    rsc.requires = wanted


def _default_requires(ws: WorkingSet, rsc: Resource) -> Requires:
    if rsc.is_fencing_device or rsc.is_remote_connection:
        return Requires.QUORUM
    if ws.enable_unfencing:
        return Requires.UNFENCING
    if ws.fencing_enabled:
        return Requires.FENCING
    return Requires.NOTHING if ws.quorum_policy is QuorumPolicy.IGNORE else Requires.QUORUM


def parameters(ws: WorkingSet, rsc: Resource, node: Node | None) -> dict[str, str]:
    """Instance attributes as they are for `node`."""
    key = -1 if node is None or not rsc.parameters_vary else node.index
    cached = rsc.parameter_cache.get(key)
    if cached is not None:
        return cached
    found: dict[str, str] = {}
    vary = False
    given = RuleInput(
        now=ws.now, node_attributes=node.attributes if node is not None else None,
        resource_class=rsc.agent_class or None, resource_provider=rsc.agent_provider,
        resource_type=rsc.agent_type or None,
    )
    holder: Resource | None = rsc
    while holder is not None:
        sets = sets_of(ws, holder.xml, "instance_attributes")
        vary = vary or sets.has_rules
        sets.merge(found, given, ws)
        holder = holder.parent
    if not vary:
        rsc.parameters_vary = False
        key = -1
    rsc.parameter_cache[key] = found
    return found
