"""The meta attribute `overlap`, by which a service declares that two running copies of it do no harm.

A *harmless* service starts without a fence device, and fails over without proof that its old node is off. This module
decides which primitives are harmless. The scheduler, the manager and the tools all ask here.

A primitive inherits the value from its template, its group or its clone. The value is refused, and the primitive then
waits for fencing like any other, if the primitive is known to hold data. It is also refused in `rsc_defaults` and in a
set with a rule, so that it can never spread to a service that somebody adds later, or depend on a clock.

Source: docs/decisions/0630-harmless-overlap.md.
"""

from __future__ import annotations

import msgspec

from quorate.model.agents.kinds import holds_data
from quorate.model.rules import NvpairSets
from quorate.model.sentences import Sentence, say
from quorate.model.values import is_true

from .document import CONFIGURATION_SECTIONS, Cib, Element, element_xpath
from .resolved import META, ResolvedResource, Resolver
from .uncommitted_overlaps import read_suspended_ids

OVERLAP_META = "overlap"
HARMLESS = "harmless"
# A transient attribute of the node that started a harmless service while another node was absent. Of two copies, the
# one with the greater value was started later.
FAILOVER_ATTRIBUTE_PREFIX = "#failed-over-"
HARMLESS_META = "harmless"  # A meta attribute of every action of a harmless service that does not wait for fencing.
# A meta attribute of the stop that removes a second copy. Its value is the node whose copy stays.
SURVIVOR_META = "overlap_survivor"
# An attribute of a lost node's node_state in the scheduler's input. Even harmless services wait for that node.
POSTPONED_ATTRIBUTE = "failover-postponed"

_META_SECTIONS = ("resources", "rsc_defaults")
_overlap_pairs = element_xpath(f"descendant::nvpair[@name='{OVERLAP_META}']")
_meta_references = element_xpath("(resources | rsc_defaults)/descendant::*[@id-ref]")


class OverlapRefusal(msgspec.Struct, frozen=True):
    """An `overlap=harmless` that has no effect."""

    object_id: str
    message: Sentence


class OverlapDeclarations(msgspec.Struct, frozen=True):
    """What a configuration says about overlaps."""

    harmless_ids: frozenset[str] = frozenset()  # the IDs of primitives, without instance numbers
    refusals: tuple[OverlapRefusal, ...] = ()
    restricted_ids: frozenset[str] = frozenset()  # the harmless ones for which a `requires` may ask for more

    def is_harmless(self, resource: str) -> bool:
        """Return whether a primitive, or a clone instance of one, is harmless."""
        return resource in self.harmless_ids or resource.rpartition(":")[0] in self.harmless_ids


def cached_overlap_declarations(cib: Cib) -> OverlapDeclarations:
    """Return `overlap_declarations`, cached until a section changes on which they depend."""
    return cib.derived(_read_declarations, *overlap_sections(cib))


def overlap_sections(cib: Cib) -> tuple[str, ...]:
    """Return the sections on which the declarations depend. An `id-ref` may lead into any section."""
    return CONFIGURATION_SECTIONS if cib.derived(_has_meta_references, *_META_SECTIONS) else _META_SECTIONS


def _read_declarations(cib: Cib) -> OverlapDeclarations:
    return overlap_declarations(cib.root)


def _has_meta_references(cib: Cib) -> bool:
    return bool(_meta_references(cib.configuration))


def overlap_declarations(root: Element) -> OverlapDeclarations:
    """Return the harmless primitives of a CIB, and the declarations that are refused."""
    configuration = root.find("configuration")
    if configuration is None or not _overlap_pairs(configuration):
        return OverlapDeclarations()
    resolver = Resolver(root)
    default_pairs = _meta_pairs([resolver.defaults("rsc_defaults")])
    refusals = []
    if any(name == OVERLAP_META and value.lower() == HARMLESS for name, value, _ in default_pairs):
        refusals.append(OverlapRefusal("rsc_defaults", say("overlap.in-defaults")))
    harmless_ids, restricted_ids = set(), set()
    suspended_ids = read_suspended_ids(root)
    for primitive in resolver.primitives():
        pairs = _meta_pairs([owner.own_sets(META) for owner in primitive.lineage])
        if not _is_declared_harmless(pairs):
            continue
        refusal = _refusal_message(primitive, pairs)
        if refusal is None and primitive.id in suspended_ids:
            refusal = say("overlap.uncommitted", resource=primitive.id)
        if refusal is None:
            harmless_ids.add(primitive.id)
            if _is_restricted(pairs + default_pairs):
                restricted_ids.add(primitive.id)
        else:
            refusals.append(OverlapRefusal(primitive.id, refusal))
    return OverlapDeclarations(frozenset(harmless_ids), tuple(refusals), frozenset(restricted_ids))


def has_only_harmless_services(root: Element) -> bool:
    """Return whether a CIB has services, and all of them are harmless. Fence devices are not services."""
    return bool(overlap_declarations(root).harmless_ids) and not has_services_with_data(root)


def has_services_with_data(root: Element) -> bool:
    """Return whether a CIB has a service that may hold data, which is any that is not harmless."""
    if root.find("configuration/resources/bundle") is not None:
        return True
    harmless_ids = overlap_declarations(root).harmless_ids
    return not all(
        primitive.id in harmless_ids or primitive.is_fence_device for primitive in Resolver(root).primitives()
    )


def _meta_pairs(sources: list[NvpairSets]) -> list[tuple[str, str, bool]]:
    """Return (name, value, whether its set has a rule) for the meta attributes in `sources`, in order of precedence."""
    return [(name, value, bool(rules)) for sets in sources for *_, rules, pairs in sets.sets for name, value in pairs]


def _is_declared_harmless(pairs: list[tuple[str, str, bool]]) -> bool:
    """Return whether `overlap=harmless` is in effect, or would be at some time."""
    for name, value, has_rule in pairs:
        if name == OVERLAP_META and (value.lower() == HARMLESS or not has_rule):
            return value.lower() == HARMLESS
    return False


def _is_restricted(pairs: list[tuple[str, str, bool]]) -> bool:
    """Return whether a `requires` other than `nothing` is in effect, or would be at some time."""
    for name, value, has_rule in pairs:
        if name == "requires" and (value.lower() != "nothing" or not has_rule):
            return value.lower() != "nothing"
    return False


def _refusal_message(primitive: ResolvedResource, pairs: list[tuple[str, str, bool]]) -> Sentence | None:
    resource, agent_type = primitive.id, primitive.agent_type
    parent_tags = {owner.xml.tag for owner in primitive.lineage}
    if "master" in parent_tags or any(name == "promotable" and is_true(value) for name, value, _ in pairs):
        return say("overlap.promotable", resource=resource)
    if "bundle" in parent_tags or any(name == "remote-node" for name, _, _ in pairs):
        return say("overlap.guest", resource=resource)
    if primitive.is_fence_device:
        return say("overlap.fence-device", resource=resource)
    if holds_data(agent_type):
        return say("overlap.holds-data", resource=resource, agent=agent_type)
    if any(name == OVERLAP_META and has_rule for name, _, has_rule in pairs):
        return say("overlap.has-rule", resource=resource)
    return None
