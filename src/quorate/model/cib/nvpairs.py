"""Read the name-value pairs (nvpairs) of a CIB without evaluating rules, and build the operation that sets one.

New IDs are those that crm_attribute and crm_resource generate: the set's ID, a dash, and the name. Reading returns the
literal values and skips sets that have a rule; writing never skips them. `options` reads the cluster options with their
rules and types, and `resolved` reads what applies to a resource.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec
from lxml import etree

from quorate.model.reports import Diagnostic, ExitCode, Location
from quorate.model.sentences import say
from quorate.model.values import score_or_zero

from .document import Cib, CibError, Element
from .id_characters import is_valid_id, replace_invalid_characters

if TYPE_CHECKING:
    from .operations import Operation

BOOTSTRAP_SET_ID = "cib-bootstrap-options"


class PairLocation(msgspec.Struct, frozen=True, kw_only=True):
    """The location of a group of nvpair sets."""

    section: str  # The CIB section that operations address.
    resource: tuple[str, str] | None = None  # The (tag, ID) of the resource, if the sets belong to one.
    set_tag: str
    set_id: str  # The ID for a new set.


def cluster_options_location() -> PairLocation:
    return PairLocation(section="crm_config", set_tag="cluster_property_set", set_id=BOOTSTRAP_SET_ID)


def defaults_location(section: str) -> PairLocation:
    """Return the location of the resource or operation defaults. `section` is rsc_defaults or op_defaults."""
    return PairLocation(section=section, set_tag="meta_attributes", set_id=f"{section}-options")


def resource_location(cib: Cib, resource: str, set_tag: str) -> PairLocation:
    """Return the location of a resource's pairs. Raises CibError if there is no such resource.

    `set_tag` is meta_attributes, instance_attributes or utilization.
    """
    element = cib.find_id(resource)
    if element is None or element.tag not in ("primitive", "template", "group", "clone", "master", "bundle"):
        raise CibError(
            Diagnostic(
                code="cib-no-resource",
                problem=say("configuration.no-resource", resource=resource),
                exit_code=ExitCode.NOSUCH,
                location=Location(id=resource),
                remedy=say("configuration.list-resources"),
            )
        )
    return PairLocation(
        section="resources", resource=(str(element.tag), resource), set_tag=set_tag, set_id=f"{resource}-{set_tag}"
    )


def _ordered_sets(parent: Element, set_tag: str, first_set_id: str | None = None) -> list[Element]:
    """Return the sets without rules in order of precedence: the one with the ID `first_set_id`, then by descending
    score, then in document order.
    """
    sets = [pair_set for pair_set in parent.iterchildren(set_tag) if pair_set.find("rule") is None]
    return sorted(
        sets, key=lambda pair_set: (pair_set.get("id") != first_set_id, -score_or_zero(pair_set.get("score") or "0"))
    )


def pair_value(sets: list[Element], name: str) -> str | None:
    for pair_set in sets:
        for pair in pair_set.iterchildren("nvpair"):
            if pair.get("name") == name:
                return pair.get("value")
    return None


def internal_property_value(cib: Cib, set_id: str, name: str) -> str:
    """Return a value from a property set that the cluster maintains itself, ignoring all other sets. Return "" if there
    is none.
    """
    options = cib.section("crm_config")
    for pair_set in options.iterchildren("cluster_property_set") if options is not None else ():
        if pair_set.get("id") == set_id:
            return pair_value([pair_set], name) or ""
    return ""


def find_pairs(
    cib: Cib, location: PairLocation, name: str | None, *, set_id: str | None = None, pair_id: str | None = None
) -> list[Element]:
    """Return the pairs at a location that have this name (any name if None), optionally only from one set or with one
    ID.
    """
    parent = _parent_of_sets(cib, location)
    return [] if parent is None else pairs_in(parent, name, location.set_tag, set_id, pair_id)


def pairs_in(parent: Element, name: str | None, set_tag: str, set_id: str | None, pair_id: str | None) -> list[Element]:
    """Return the matching pairs in the sets of one element, as `find_pairs` does for a location."""
    return [
        pair
        for pair_set in parent.iterchildren(set_tag)
        if set_id is None or pair_set.get("id") == set_id
        for pair in pair_set.iterchildren("nvpair")
        if (name is None or pair.get("name") == name) and (pair_id is None or pair.get("id") == pair_id)
    ]


def values_at(cib: Cib, location: PairLocation) -> dict[str, str]:
    """Return all values at a location. If several pairs have one name, the first counts."""
    return {name: value or "" for name, value in _first_value_by_name(cib, location).items()}


def _first_value_by_name(cib: Cib, location: PairLocation) -> dict[str, str | None]:
    by_name: dict[str, str | None] = {}
    parent = _parent_of_sets(cib, location)
    if parent is not None:
        for pair_set in _ordered_sets(parent, location.set_tag, BOOTSTRAP_SET_ID):
            for pair in pair_set.iterchildren("nvpair"):
                by_name.setdefault(pair.get("name", ""), pair.get("value"))
    return by_name


def _parent_of_sets(cib: Cib, location: PairLocation) -> Element | None:
    section = cib.section(location.section)
    return section if section is None or location.resource is None else cib.find_id(location.resource[1])


def set_pair(
    cib: Cib, location: PairLocation, name: str, value: str, *, set_id: str | None = None, pair_id: str | None = None
) -> Operation:
    """Return the operation that sets `name` to this value: in the existing pair, or else in the set `set_id` or the
    default set.

    Raises CibError (exit code 109) if several pairs have that name and neither ID selects one.
    """
    from .operations import Operation  # It is imported late, because most commands only read.

    matches = find_pairs(cib, location, name, set_id=set_id, pair_id=pair_id)
    if len(matches) > 1:
        raise _ambiguous_pair_error(name, matches)
    if matches:
        parent = matches[0].getparent()
        assert parent is not None
        target_set_id, target_pair_id = parent.get("id", ""), matches[0].get("id", "")
    else:
        target_set_id = set_id or location.set_id
        target_pair_id = pair_id or sanitize_id(f"{target_set_id}-{name}")
    top = pair_set = etree.Element(location.set_tag, id=target_set_id)
    if location.resource is not None:
        top = etree.Element(location.resource[0], id=location.resource[1])
        top.append(pair_set)
    pair = etree.SubElement(pair_set, "nvpair", id=target_pair_id)
    pair.set("name", name)
    pair.set("value", value)
    return Operation(
        kind="modify", section=location.section, xml=etree.tostring(top, encoding="utf-8"), allow_create=True
    )


def sanitize_id(text: str) -> str:
    """Return a valid XML ID, in which each character that is not allowed is replaced by a dot."""
    sanitized_id = replace_invalid_characters(text)
    return sanitized_id if is_valid_id(sanitized_id) else f"_{sanitized_id}"


def _ambiguous_pair_error(name: str, matches: list[Element]) -> CibError:
    ids = tuple(pair.get("id", "?") for pair in matches)
    return CibError(
        Diagnostic(
            code="cib-several-pairs",
            problem=say("configuration.several-pairs", name=name, ids=ids),
            exit_code=ExitCode.MULTIPLE,
            location=Location(element="nvpair"),
            remedy=say("configuration.tell-which"),  # "tell-which": select one of the pairs by its ID
        )
    )
