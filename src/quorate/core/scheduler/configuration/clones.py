"""Reads the options of a clone, and adapts them to what its agents can do.

Source: Pacemaker Explained, "Clone Options"; docs/dev/scheduler/configuration.md, "Clones".
"""

from __future__ import annotations

from quorate.model.cib.bundles import INSTANCES_MAX
from quorate.model.cib.resolved import ResolvedResource
from quorate.model.sentences import say
from quorate.model.values import is_true, parse_score

from ..cluster import CloneInfo
from .reader import Reader


def read_clone(reader: Reader, clone: ResolvedResource, node_count: int) -> CloneInfo | None:
    """Return the settings of a valid clone. Its `meta` gets the effective values, which the instances inherit."""
    name, meta, is_promotable = clone.id, clone.meta, clone.is_promotable
    classes = {primitive.get("class", "ocf") for primitive in clone.xml.iter("primitive")}
    total, per_node, is_unique = _read_layout(reader, clone, node_count, classes <= {"ocf", "stonith"})
    child = next(clone.xml.iterchildren("primitive", "group"), None)
    if child is None:
        reader.warn("clone-empty", say("warnings.clone-empty", clone=name), name, "error")
        return None
    if is_promotable and classes - {"ocf"}:
        reader.warn("clone-promotable", say("warnings.clone-promotable", clone=name), name, "error")
        return None
    has_explicit_max = "clone-max" in meta
    effective = {
        "clone-max": total,
        "clone-node-max": per_node,
        "globally-unique": is_unique,
        "notify": is_true(meta.get("notify")),
    }
    meta.update((option, str(value).lower()) for option, value in effective.items())
    if clone.xml.tag == "master":
        meta["promotable"] = "true"
    for option in ("resource-stickiness", *(("promoted-max", "promoted-node-max") if is_promotable else ())):
        meta.setdefault(option, "1")
    return CloneInfo(
        clone_max=total,
        has_explicit_max=has_explicit_max,
        clone_node_max=per_node,
        clone_min=_read_count(reader, clone, "clone-min"),
        promoted_max=_read_count(reader, clone, "promoted-max") if is_promotable else 0,
        promoted_node_max=_read_count(reader, clone, "promoted-node-max") if is_promotable else 0,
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


def _read_layout(
    reader: Reader, clone: ResolvedResource, node_count: int, can_be_unique: bool
) -> tuple[int, int, bool]:
    """Return the number of instances, their limit per node, and whether they differ. Only then can they share a node."""
    name, is_unique = clone.id, clone.is_globally_unique
    total = limit_instance_count(reader, name, _read_count(reader, clone, "clone-max", node_count or 1), node_count)
    per_node = _read_count(reader, clone, "clone-node-max", 1)
    if is_unique and not can_be_unique:
        reader.warn("clone-unique", say("warnings.clone-unique", clone=name), name)
        return min(total, node_count), 1, False
    if per_node > 1 and not is_unique:
        reader.warn("clone-node-max", say("warnings.clone-node-max", clone=name), name)
        return total, 1, False
    return total, per_node, is_unique


def _read_count(reader: Reader, clone: ResolvedResource, option: str, default: int = 0) -> int:
    count = parse_score(clone.meta.get(option), default)
    if count is None:
        problem = say("warnings.meta-number", value=clone.meta[option], name=option, resource=clone.id)
        reader.warn("meta-value", problem, clone.id, "error")
    return max(0, count or 0)
