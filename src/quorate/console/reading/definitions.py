"""Reads the objects of the configuration for the web console's pages and forms. All values are masked first.

A form shows only the *plain* name-value pairs of an object: those in sets without rules or references.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import get_args

from lxml import etree

from quorate.core.access.visible import resource_ids_in
from quorate.core.replication.stored import is_internal_set
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolve_resource
from quorate.model.fencing.configuration import LEVEL_INDEX_MAX
from quorate.model.masking.masks import masked_copy
from quorate.model.options import CLUSTER_OPTIONS_BY_NAME
from quorate.model.values import score_or_zero
from quorate.tools.shell.agents import agent_spec_of
from quorate.tools.shell.language.kinds import (
    RESOURCE_TAGS,
    TOPOLOGY_ID,
    ConfigObject,
    Element,
    members,
    object_of,
    objects,
)
from quorate.tools.shell.language.others import OP_DEFAULTS_SET_ID, PROPERTY_SET_ID, RSC_DEFAULTS_SET_ID
from quorate.tools.shell.language.render import format_level_target, render
from quorate.tools.shell.language.render_sets import RenderOptions
from quorate.tools.shell.structure import constraints, refers_to

from ..configuration_values import Definition, Definitions, EditableKind, FencingLevel, Operation
from .constraint_sentences import describe_constraint

CONSTRAINT_ATTRIBUTES: Mapping[str, tuple[str, ...]] = {
    "location": ("rsc", "node", "score", "role"),
    "colocation": ("rsc", "with-rsc", "score", "rsc-role", "with-rsc-role"),
    "order": ("first", "then", "kind", "first-action", "then-action", "symmetrical"),
}
_ATTRIBUTES_BESIDE_SETS = ("node", "score", "kind", "symmetrical")
_ATTRIBUTES_IN_RULES = ("node", "score", "role")
OPERATION_ATTRIBUTES = {
    "name": "name",
    "interval": "interval",
    "timeout": "timeout",
    "role": "role",
    "on_fail": "on-fail",
}
DEFAULTS_SET_IDS: Mapping[str, str] = {"rsc_defaults": RSC_DEFAULTS_SET_ID, "op_defaults": OP_DEFAULTS_SET_ID}
LEVEL_INDEXES = tuple(map(str, range(1, LEVEL_INDEX_MAX + 1)))
_LISTED_KINDS = ("primitive", "group", "clone", "ms", "bundle", "rsc_template", "rsc_ticket", *CONSTRAINT_ATTRIBUTES)
_UNSHOWN_PARTS = (
    "self::rsc_order/@score | rule | resource_set | utilization | lifetime"
    " | */rule | */@id-ref | */nvpair/@id-ref | operations/op/*"
)


def configuration_version(cib: Cib) -> str:
    """Return the version of the configuration, in the form ADMIN_EPOCH.EPOCH."""
    return f"{cib.version.admin_epoch}.{cib.version.epoch}"


def definitions_of(cib: Cib, resource: str = "") -> Definitions:
    """Return all resources, constraints, fencing levels, defaults and cluster properties, or only what concerns one
    resource: itself, and the constraints on it, its members and its containers.
    """
    if resource:
        selection = list(_objects_about(cib, resource))
    else:
        selection = [obj for obj in objects(cib.configuration) if obj.keyword in _LISTED_KINDS]
    resource_ids = resource_ids_in(cib)
    definitions = [_definition(obj, resource_ids) for obj in selection]
    if not resource:
        definitions += [_fencing_levels(cib), *(_defaults(cib, kind) for kind in DEFAULTS_SET_IDS), _properties(cib)]
    return Definitions(version=configuration_version(cib), definitions=tuple(definitions))


def _objects_about(cib: Cib, resource: str) -> Iterator[ConfigObject]:
    element = cib.find_configured(resource)
    if element is None or element.tag not in RESOURCE_TAGS:
        return
    names = [part.get("id", "") for part in (*element.iter(*RESOURCE_TAGS), *element.iterancestors(*RESOURCE_TAGS))]
    related = (rule for rule in constraints(cib.configuration) if any(refers_to(rule, name) for name in names))
    yield from filter(None, map(object_of, (element, *related)))


def editable_kind(obj: ConfigObject) -> str:
    """Return the kind of form that edits an object, or "" if there is none."""
    kind = "clone" if obj.keyword == "ms" else obj.keyword
    return kind if kind in get_args(EditableKind) else ""


def _format_object(element: Element) -> str:
    obj = object_of(element)
    assert obj is not None
    return render(obj, RenderOptions(checks_round_trip=False)).expandtabs(4)


def _definition(obj: ConfigObject, resource_ids: Collection[str]) -> Definition:
    element, parent = masked_copy(obj.element), obj.element.getparent()
    template = resolve_resource(obj.element).template
    return Definition(
        id=obj.id,
        kind=obj.keyword,
        text=_format_object(element),
        is_editable=bool(editable_kind(obj)),
        has_more=bool(element.xpath(_UNSHOWN_PARTS)) or not editable_kind(obj) or "template" in element.attrib,
        agent=agent_spec_of(element if template is None else template),
        template="" if template is None else template.get("id", ""),
        parent=parent.get("id", "") if parent is not None and parent.tag in RESOURCE_TAGS else "",
        members=tuple(member.get("id", "") for member in members(element)),
        parameters=plain_values(element, "instance_attributes"),
        meta=plain_values(element, "meta_attributes"),
        operations=tuple(
            Operation(id=op.get("id", ""), **{field: op.get(name, "") for field, name in OPERATION_ATTRIBUTES.items()})
            for op in element.iterfind("operations/op")
        ),
        attributes={name: element.get(name, "") for name in editable_attributes(obj.keyword, element)},
        sentence=describe_constraint(element, resource_ids),
    )


def _properties(cib: Cib) -> Definition:
    """Return the cluster properties of all sets as one object. What the cluster and agents maintain is left out."""
    section = cib.configuration.find("crm_config")
    section = etree.Element("crm_config") if section is None else masked_copy(section)
    for pairs in list(section.iterchildren(etree.Element)):
        has_option = any(pair.get("name") in CLUSTER_OPTIONS_BY_NAME for pair in pairs.iter("nvpair"))
        if is_internal_set(pairs) or not (has_option or pairs.get("id") == PROPERTY_SET_ID):
            section.remove(pairs)
    generated_names = {name for name, option in CLUSTER_OPTIONS_BY_NAME.items() if option.generated}
    values = plain_values(section, "cluster_property_set")
    return Definition(
        id=PROPERTY_SET_ID,
        kind="property",
        text="\n".join(map(_format_object, section.iterchildren("cluster_property_set"))),
        is_editable=True,
        has_more=bool(section.xpath(_UNSHOWN_PARTS)),
        parameters={name: value for name, value in values.items() if name not in generated_names},
    )


def _defaults(cib: Cib, kind: str) -> Definition:
    """Return all sets of `rsc_defaults` or `op_defaults` as one object."""
    section = cib.configuration.find(kind)
    section = etree.Element(kind) if section is None else masked_copy(section)
    return Definition(
        id=DEFAULTS_SET_IDS[kind],
        kind=kind,
        text="\n".join(map(_format_object, section.iterchildren("meta_attributes"))),
        is_editable=True,
        has_more=bool(section.xpath(_UNSHOWN_PARTS)),
        meta=plain_values(section, "meta_attributes"),
    )


def _fencing_levels(cib: Cib) -> Definition:
    section = cib.configuration.find("fencing-topology")
    section = etree.Element("fencing-topology") if section is None else masked_copy(section)
    levels = tuple(
        FencingLevel(
            id=level.get("id", ""),
            target=level.get("target") or format_level_target(level),
            index=level.get("index", ""),
            devices=level.get("devices", ""),
        )
        for level in section.iterchildren("fencing-level")
    )
    text = _format_object(section) if levels else ""
    return Definition(id=TOPOLOGY_ID, kind="fencing_topology", text=text, is_editable=True, levels=levels)


def editable_attributes(kind: str, element: Element) -> tuple[str, ...]:
    """Return the attributes of a constraint that its sets, rules or pattern do not replace."""
    names = CONSTRAINT_ATTRIBUTES.get(kind, ())
    if element.find("resource_set") is not None:
        names = tuple(name for name in names if name in _ATTRIBUTES_BESIDE_SETS)
    if element.find("rule") is not None:
        names = tuple(name for name in names if name not in _ATTRIBUTES_IN_RULES)
    return tuple(name for name in names if name != "rsc" or element.get("rsc-pattern") is None)


def plain_sets(owner: Element, tag: str) -> list[Element]:
    """Return the owner's sets without rules or references. One that overrides another comes before it."""
    sets = (
        pairs
        for pairs in owner.iterchildren(tag, reversed=True)  # With equal scores, the later set takes precedence.
        if pairs.get("id-ref") is None and pairs.find("rule") is None and not is_internal_set(pairs)
    )
    return sorted(
        sets, key=lambda pairs: (pairs.get("id") != PROPERTY_SET_ID, -score_or_zero(pairs.get("score") or "0"))
    )


def plain_pairs(owner: Element, tag: str) -> list[Element]:
    return [
        pair for pairs in plain_sets(owner, tag) for pair in pairs.iterchildren("nvpair") if "id-ref" not in pair.attrib
    ]


def plain_values(owner: Element, tag: str) -> dict[str, str]:
    values: dict[str, str] = {}
    for pair in plain_pairs(owner, tag):
        values.setdefault(pair.get("name", ""), pair.get("value", ""))
    return values
