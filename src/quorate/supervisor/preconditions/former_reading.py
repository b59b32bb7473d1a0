"""How 0.2.0 read fence devices, levels and alerts. The preconditions compare this with today's reading."""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.node_names import canonical_name
from quorate.model.values import parse_integer, score_or_zero


def former_values(tag: str, *owners: Element | None) -> dict[str, str]:
    """Return the pairs of these elements. Rules and references are ignored, and the first of two equal sets wins."""
    values: dict[str, str] = {}
    for owner in owners:
        sets = [] if owner is None else [pairs for pairs in owner.iterchildren(tag) if pairs.find("rule") is None]
        for pairs in sorted(sets, key=lambda pairs: -score_or_zero(pairs.get("score") or "0")):
            for pair in pairs.iterchildren("nvpair"):
                if (name := pair.get("name")) and (value := pair.get("value")) is not None:
                    values.setdefault(name, value)
    return values


def former_bans(cib: Cib, device: str, nodes: list[str]) -> frozenset[str]:
    """Return the nodes that could not use a device. Only a constraint that names both counted."""
    return frozenset(
        canonical_name(location.get("node", ""), nodes)
        for location in cib.configuration.iterfind("constraints/rsc_location[@node]")
        if location.get("rsc") == device and location.get("score", "").upper() == "-INFINITY"
    )


def with_former_levels(cib: Cib) -> Cib:
    """Return a copy of the CIB with only the first fencing level of each target and index."""
    former = cib.copy()
    seen_keys = set()
    for topology in former.configuration.iterchildren("fencing-topology"):
        for level in topology.findall("fencing-level"):
            selectors = (level.get(f"target-{name}") for name in ("pattern", "attribute", "value"))
            key = (level.get("target", "").lower(), *selectors, parse_integer(level.get("index", "")))
            if key in seen_keys:
                topology.remove(level)
            seen_keys.add(key)
    return former
