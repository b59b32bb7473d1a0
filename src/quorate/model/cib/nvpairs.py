"""Name-value pairs of a CIB: reading them plainly, and the operation that sets one.

The ids are those that crm_attribute and crm_resource generate: the set's, a dash, the name. What is written is read here, and a set with
a rule passed over, never when writing. The cluster's options, with their rules and typed, are in `options`.
"""

from __future__ import annotations

import re

import msgspec
from lxml import etree

from quorate.model.reports import ExitCode, Flaw, ReportPlace
from quorate.model.sentences import say
from quorate.model.values import score

from .document import Cib, CibError, Element
from .operations import Operation

BOOTSTRAP = "cib-bootstrap-options"


class PairPlace(msgspec.Struct, frozen=True, kw_only=True):
    """Where sets of pairs stand: the section for operations, the resource in it as (tag, id) if they belong to one, the set's tag and the
    id that a new set gets."""

    section: str
    resource: tuple[str, str] | None = None
    set_tag: str
    set_id: str


def cluster_options_place() -> PairPlace:
    return PairPlace(section="crm_config", set_tag="cluster_property_set", set_id=BOOTSTRAP)


def defaults_place(section: str) -> PairPlace:
    """Where the defaults of resources or operations stand. `section`: rsc_defaults or op_defaults."""
    return PairPlace(section=section, set_tag="meta_attributes", set_id=f"{section}-options")


def resource_place(cib: Cib, resource: str, set_tag: str) -> PairPlace:
    """Where the pairs of a resource stand. `set_tag`: meta_attributes, instance_attributes or utilization. CibError when there is no such
    resource."""
    element = cib.find_id(resource)
    if element is None or element.tag not in ("primitive", "template", "group", "clone", "master", "bundle"):
        raise CibError(
            Flaw(
                code="cib-no-resource",
                what=say("configuration.no-resource", resource=resource),
                exit_code=ExitCode.NOSUCH,
                place=ReportPlace(id=resource),
                remedy=say("configuration.list-resources"),
            )
        )
    return PairPlace(
        section="resources", resource=(str(element.tag), resource), set_tag=set_tag, set_id=f"{resource}-{set_tag}"
    )


def ordered_sets(holder: Element, set_tag: str, first: str | None = None) -> list[Element]:
    """Sets without rules, in the order in which they decide: `first`, then by falling score, then as they stand."""
    sets = [each for each in holder.iterchildren(set_tag) if each.find("rule") is None]
    return sorted(sets, key=lambda each: (each.get("id") != first, -score(each.get("score") or "0")))


def pair_value(sets: list[Element], name: str) -> str | None:
    for each in sets:
        for pair in each.iterchildren("nvpair"):
            if pair.get("name") == name:
                return pair.get("value")
    return None


def own_set_value(cib: Cib, set_id: str, name: str) -> str:
    """A value that the cluster keeps in a property set of its own, whatever other sets say; "" if there is none."""
    options = cib.section("crm_config")
    for each in options.iterchildren("cluster_property_set") if options is not None else ():
        if each.get("id") == set_id:
            return pair_value([each], name) or ""
    return ""


def written_parameters(primitive: Element, template: Element | None = None) -> dict[str, str]:
    """What is written, without rules; the resource's own value counts before its template's."""
    found: dict[str, str] = {}
    for holder in (primitive, template):
        sets = ordered_sets(holder, "instance_attributes") if holder is not None else []
        names = {pair.get("name") or "" for each in sets for pair in each.iterchildren("nvpair")}
        found = {name: pair_value(sets, name) or "" for name in sorted(names)} | found
    return found


def find_pairs(
    cib: Cib, place: PairPlace, name: str | None, *, set_id: str | None = None, pair_id: str | None = None
) -> list[Element]:
    """Every pair at that place with this name (any, if None), or narrowed to a set or to one id."""
    holder = _holder(cib, place)
    return [] if holder is None else pairs_in(holder, name, place.set_tag, set_id, pair_id)


def pairs_in(holder: Element, name: str | None, set_tag: str, set_id: str | None, pair_id: str | None) -> list[Element]:
    """The same for the sets of one element."""
    return [
        pair
        for each in holder.iterchildren(set_tag)
        if set_id is None or each.get("id") == set_id
        for pair in each.iterchildren("nvpair")
        if (name is None or pair.get("name") == name) and (pair_id is None or pair.get("id") == pair_id)
    ]


def values(cib: Cib, place: PairPlace) -> dict[str, str]:
    """All pairs of the place; of those with one name the first counts."""
    return {name: value or "" for name, value in _first_of_each(cib, place).items()}


def _first_of_each(cib: Cib, place: PairPlace) -> dict[str, str | None]:
    found: dict[str, str | None] = {}
    holder = _holder(cib, place)
    if holder is not None:
        for each in ordered_sets(holder, place.set_tag, BOOTSTRAP):
            for pair in each.iterchildren("nvpair"):
                found.setdefault(pair.get("name", ""), pair.get("value"))
    return found


def _holder(cib: Cib, place: PairPlace) -> Element | None:
    holder = cib.section(place.section)
    return holder if holder is None or place.resource is None else cib.find_id(place.resource[1])


def set_pair(
    cib: Cib, place: PairPlace, name: str, value: str, *, set_id: str | None = None, pair_id: str | None = None
) -> Operation:
    """The operation that gives `name` this value: at its present place, else in the set `set_id` or the usual one.

    CibError (exit code 109) when several pairs have that name and neither id tells which is meant.
    """
    matches = find_pairs(cib, place, name, set_id=set_id, pair_id=pair_id)
    if len(matches) > 1:
        raise _several(name, matches)
    if matches:
        parent = matches[0].getparent()
        assert parent is not None
        chosen_set, chosen_id = parent.get("id", ""), matches[0].get("id", "")
    else:
        chosen_set = set_id or place.set_id
        chosen_id = pair_id or sanitize_id(f"{chosen_set}-{name}")
    top = pairs = etree.Element(place.set_tag, id=chosen_set)
    if place.resource is not None:
        top = etree.Element(place.resource[0], id=place.resource[1])
        top.append(pairs)
    pair = etree.SubElement(pairs, "nvpair", id=chosen_id)
    pair.set("name", name)
    pair.set("value", value)
    return Operation(kind="modify", section=place.section, xml=etree.tostring(top, encoding="utf-8"), allow_create=True)


def sanitize_id(text: str) -> str:
    """An id that XML accepts: whatever may not stand in one becomes a dot."""
    safe = re.sub(r"[^\w.-]", ".", text)
    return safe if re.match(r"[^\W\d]", safe) else f"_{safe}"


def _several(name: str, matches: list[Element]) -> CibError:
    ids = tuple(pair.get("id", "?") for pair in matches)
    return CibError(
        Flaw(
            code="cib-several-pairs",
            what=say("configuration.several-pairs", name=name, ids=ids),
            exit_code=ExitCode.MULTIPLE,
            place=ReportPlace(element="nvpair"),
            remedy=say("configuration.tell-which"),
        )
    )
