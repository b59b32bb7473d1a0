"""Applies one edit from a form or the API to a copy of the CIB.

Objects are inserted, replaced and deleted by the crm shell's functions. An update changes the existing XML in place, so
rules, sets, comments and secrets that the edit does not name stay as they are.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping, Sequence

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.masking.masks import HIDDEN, masked_copy
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.tools.shell import insertion, structure
from quorate.tools.shell.agents import AgentRegistry
from quorate.tools.shell.language.kinds import (
    KIND_BY_KEYWORD,
    TOPOLOGY_ID,
    ConfigObject,
    Element,
    assign_ids,
    ids_in_use,
    members,
    unique_id,
)
from quorate.tools.shell.language.others import PROPERTY_SET_ID
from quorate.tools.shell.language.resources import MEMBER_PLACEHOLDER_TAG
from quorate.tools.shell.language.sets import normalize_score, nvpair

from ..cluster import CommandRefused
from ..configuration_values import Edit, Operation
from ..reading.definitions import (
    DEFAULTS_SET_IDS,
    OPERATION_ATTRIBUTES,
    editable_attributes,
    editable_kind,
    plain_pairs,
    plain_sets,
    plain_values,
)
from .fencing_levels import set_levels

VALUES_MAX = 5000  # In one edit.
_FIELDS_BY_KIND: Mapping[str, tuple[str, ...]] = {
    "primitive": ("parameters", "meta", "operations"),
    "group": ("parameters", "meta", "members"),
    "clone": ("parameters", "meta", "members"),
    "property": ("parameters",),
    "rsc_defaults": ("meta",),
    "op_defaults": ("meta",),
    "fencing_topology": ("levels",),
}
_SECTION_KINDS = {TOPOLOGY_ID: "fencing_topology", **{name: kind for kind, name in DEFAULTS_SET_IDS.items()}}


def require_few_values(edits: Sequence[Edit]) -> None:
    """Refuse an oversized request before any of it is applied. Raises CommandRefused."""
    for edit in edits:
        fields = (edit.parameters, edit.meta, edit.attributes, edit.operations, edit.members, edit.levels)
        if sum(len(values or ()) for values in fields) > VALUES_MAX:
            raise CommandRefused(ExitCode.DATAERR, say("forms.many-values", most=VALUES_MAX))


def apply_edit(cib: Cib, edit: Edit, registry: AgentRegistry) -> list[str]:
    """Apply an edit, and return the shell's notes on its side effects. Raises CommandRefused and LanguageError."""
    if edit.id == PROPERTY_SET_ID and edit.do == "update":
        _require_fields(edit, "property")
        section = structure.ensure_section(cib.configuration, "crm_config")
        set_values(cib, section, "cluster_property_set", edit.parameters)
        return []
    if edit.do == "create":
        return _create(cib, edit, registry)
    obj = next((match for match in insertion.objects_with_id(cib, edit.id) if editable_kind(match)), None)
    if obj is None and edit.do == "update" and edit.id in _SECTION_KINDS:
        _update_section(cib, _SECTION_KINDS[edit.id], edit)
        return []
    if obj is None or obj.keyword == "property":
        raise CommandRefused(ExitCode.NOSUCH, say("forms.no-object", name=edit.id))
    if edit.do == "delete":
        return structure.delete(cib.configuration, [edit.id])
    _require_fields(edit, editable_kind(obj))
    if edit.members is not None:
        container = copy.deepcopy(obj.element)
        for member in members(container):
            container.remove(member)
        _add_placeholders(container, edit.members)
        obj = insertion.replace(cib, obj, container, obj.kind)
    _update(cib, obj, edit)
    return []


def _update_section(cib: Cib, kind: str, edit: Edit) -> None:
    _require_fields(edit, kind)
    if edit.meta:
        set_values(cib, structure.ensure_section(cib.configuration, kind), "meta_attributes", edit.meta)
    if edit.levels is not None and kind == "fencing_topology":
        set_levels(cib, edit.levels)


def _require_fields(edit: Edit, kind: str) -> None:
    """Refuse a field that means nothing for this kind of object, so that it is not silently ignored."""
    allowed = _FIELDS_BY_KIND.get(kind, ("attributes",))
    if edit.do == "create" and kind == "primitive":
        allowed = (*allowed, "agent", "group")
    for field in ("agent", "group", "parameters", "meta", "attributes", "operations", "members", "levels"):
        if getattr(edit, field) and field not in allowed:
            raise CommandRefused(ExitCode.DATAERR, say("forms.no-field", name=edit.id, field=field))


def _create(cib: Cib, edit: Edit, registry: AgentRegistry) -> list[str]:
    if edit.kind is None or edit.kind == "property":
        raise CommandRefused(ExitCode.DATAERR, say("forms.no-kind", name=edit.id))
    _require_fields(edit, edit.kind)
    if insertion.objects_with_id(cib, edit.id) or cib.find_configured(edit.id) is not None:
        raise CommandRefused(ExitCode.EXISTS, say("forms.exists", name=edit.id))
    kind = KIND_BY_KEYWORD[edit.kind]
    element = etree.Element(kind.tag, id=edit.id)
    if edit.kind == "primitive":
        for name, value in zip(("class", "provider", "type"), registry.resolve_agent_name(edit.agent), strict=True):
            if value is not None:
                element.set(name, value)
    elif edit.kind in ("group", "clone"):
        _add_placeholders(element, edit.members or ())
    obj, notes = insertion.insert(cib, kind, element)
    _update(cib, obj, edit)
    if edit.group and insertion.objects_with_id(cib, edit.group):
        structure.add_group_member(cib.configuration, edit.group, edit.id, before=None, after=None)
    elif edit.group:
        notes += _create(cib, Edit(do="create", kind="group", id=edit.group, members=(edit.id,)), registry)
    return notes


def _add_placeholders(container: Element, names: Sequence[str]) -> None:
    if not names or len(set(names)) < len(names) or (container.tag != "group" and len(names) > 1):
        raise CommandRefused(ExitCode.DATAERR, say("forms.bad-members", name=container.get("id", "")))
    for name in names:
        etree.SubElement(container, MEMBER_PLACEHOLDER_TAG, id=name)


def _update(cib: Cib, obj: ConfigObject, edit: Edit) -> None:
    element = obj.element
    set_values(cib, element, "instance_attributes", edit.parameters)
    set_values(cib, element, "meta_attributes", edit.meta)
    if edit.operations is not None:
        _set_operations(element, edit.operations)
    for name, value in edit.attributes.items():
        if name not in editable_attributes(obj.keyword, element):
            raise CommandRefused(ExitCode.DATAERR, say("forms.no-field", name=obj.id, field=name))
        _set_attribute(element, name, (normalize_score(value) or value) if name == "score" else value)
        if name == "kind" and value:  # An order's score is the older way to give its kind.
            _set_attribute(element, "score", "")
    assign_ids(element, ids_in_use(cib.configuration))


def set_values(cib: Cib, owner: Element, tag: str, values: Mapping[str, str]) -> None:
    """Set or remove plain name-value pairs. A value that equals its masked form stays unchanged."""
    shown_values = plain_values(masked_copy(owner), tag) if values else {}
    pairs_by_name: dict[str | None, list[Element]] = {}
    for pair in plain_pairs(owner, tag):
        pairs_by_name.setdefault(pair.get("name"), []).append(pair)
    new_pairs = []
    for name, value in values.items():
        if value and value == shown_values.get(name) and HIDDEN in value:
            continue
        pairs = pairs_by_name.get(name, [])
        for pair in pairs:
            if value:
                pair.set("value", value)
            else:
                structure.detach(pair)
        if value and not pairs:
            new_pairs.append(nvpair(name, value))
    if new_pairs:
        pair_set = _set_for_new_pairs(owner, tag)
        if owner.tag in DEFAULTS_SET_IDS and pair_set.get("id") is None:  # The shell writes into this set too.
            pair_set.set("id", unique_id(DEFAULTS_SET_IDS[owner.tag], ids_in_use(cib.configuration)))
        pair_set.extend(new_pairs)
        assign_ids(owner, ids_in_use(cib.configuration))


def _set_for_new_pairs(owner: Element, tag: str) -> Element:
    sets = plain_sets(owner, tag)
    if tag == "cluster_property_set":
        if not sets or sets[0].get("id") != PROPERTY_SET_ID:
            return etree.SubElement(owner, tag, id=PROPERTY_SET_ID)
    elif not sets:
        # The new set precedes those with rules, which therefore still override it. Members must come last.
        pair_set, successors = etree.Element(tag), [*owner.iterchildren(tag), *members(owner)]
        owner.insert(owner.index(successors[0]) if successors else len(owner), pair_set)
        return pair_set
    return sets[0]


def _set_operations(primitive: Element, operations: Sequence[Operation]) -> None:
    """Replace the list of operations. One that keeps its id also keeps its other attributes and its sets."""
    section = primitive.find("operations")
    if section is None:
        if not operations:
            return
        section = etree.SubElement(primitive, "operations")
    old_elements = {element.get("id"): element for element in section.iterchildren("op")}
    for operation in operations:
        if not operation.name:
            raise CommandRefused(ExitCode.DATAERR, say("forms.unnamed-operation", name=primitive.get("id", "")))
        element = old_elements.pop(operation.id, None) if operation.id else etree.SubElement(section, "op")
        if element is None:
            raise CommandRefused(ExitCode.NOSUCH, say("forms.no-object", name=operation.id))
        for field, name in OPERATION_ATTRIBUTES.items():
            _set_attribute(element, name, getattr(operation, field) or ("0s" if name == "interval" else ""))
    for element in old_elements.values():
        section.remove(element)


def _set_attribute(element: Element, name: str, value: str) -> None:
    if value:
        element.set(name, value)
    else:
        element.attrib.pop(name, "")
