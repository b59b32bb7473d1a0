"""Validate a CIB or an edit against the schema in `grammar`, and upgrade a CIB to the newest schema.

IDs must be unique, and references must resolve. Every error names the element, ID and line, and gives a remedy. The
status section is not validated, nor is a document whose `validate-with` is "none".
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

from lxml import etree

from quorate.model.options import CLUSTER_OPTIONS_BY_NAME
from quorate.model.reports import Diagnostic, ExitCode, Location
from quorate.model.sentences import Sentence, say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import parse_digits

from .document import SCHEMA_DEFAULT, Cib, Element, attributes_of, id_and_references, line_of
from .edit import Edit
from .grammar import GRAMMAR_BY_TAG, NON_UNIQUE_ID_TAGS, ROOT_GRAMMAR, SCHEMA_NAME_PATTERN, TEXT, ElementGrammar

DIAGNOSTICS_MAX = 200
_REFERENCES_BY_TAG = {
    tag: [name for name, kind in grammar.attributes.items() if kind.is_reference]
    for tag, grammar in GRAMMAR_BY_TAG.items()
}


def validate(cib: Cib) -> list[Diagnostic]:
    """Return the errors of the document in document order, at most `DIAGNOSTICS_MAX`."""
    if _is_validation_disabled(cib):
        return []
    diagnostics, id_owners = _check_root(cib), _IdOwners(cib)
    for element in cib.configuration.iter(etree.Element):
        diagnostics += _check_element(id_owners, element)
        if len(diagnostics) >= DIAGNOSTICS_MAX:
            break
    return diagnostics[:DIAGNOSTICS_MAX]


def validate_edit(edit: Edit) -> list[Diagnostic]:
    """Return the errors in the parts that an edit touched. If the document was valid before and there are none, it is
    still valid.
    """
    cib = edit.cib
    if _is_validation_disabled(cib):
        return []
    diagnostics: list[Diagnostic] = []
    parents, id_owners = dict(edit.changed_parents), _IdOwners(cib)
    if cib.root in edit.modified or cib.root in parents:
        diagnostics += _check_root(cib)
    for element in edit.inserted:
        if _in_configuration(cib, element):
            for descendant in element.iter(etree.Element):
                diagnostics += _check_element(id_owners, descendant, is_new=True)
    for element in edit.modified:
        if element is not cib.root and _in_configuration(cib, element):
            diagnostics += _check_element(id_owners, element)
            parents.pop(element, None)
    for element in parents:
        if element is not cib.root and _in_configuration(cib, element):
            diagnostics += _check_element(id_owners, element)
    diagnostics += _check_dangling(id_owners, edit)
    return diagnostics[:DIAGNOSTICS_MAX]


class _IdOwners:
    """Caches the owners of each ID for one validation. Thousands of elements may share an ID, and each of them looks it
    up.
    """

    __slots__ = ("_index", "_cache")

    def __init__(self, cib: Cib) -> None:
        self._index = cib.ids()
        self._cache: dict[str, tuple[Element, ...]] = {}

    def owners(self, id: str) -> tuple[Element, ...]:
        """Return the first two elements that define an ID. Elements in `NON_UNIQUE_ID_TAGS` do not count, because their
        IDs need not be unique.
        """
        cached = self._cache.get(id)
        if cached is None:
            owners = (element for element in self._index.get(id, ()) if element.tag not in NON_UNIQUE_ID_TAGS)
            cached = self._cache[id] = tuple(islice(owners, 2))
        return cached

    def is_only_element_with(self, id: str, element: Element) -> bool:
        """Return whether no other element has this ID, which is the usual case and needs no list of owners."""
        elements = self._index.get(id, ())
        return len(elements) == 1 and element in elements


def _is_validation_disabled(cib: Cib) -> bool:
    return cib.root.get("validate-with") == "none"


def _in_configuration(cib: Cib, element: Element) -> bool:
    current: Element | None = element
    while current is not None:
        if current.tag == "configuration" and current.getparent() is cib.root:
            return True
        current = current.getparent()
    return False


def _schema_error(element: Element, code: str, message: Sentence, remedy: Sentence) -> Diagnostic:
    location = Location(element=str(element.tag), id=element.get("id"), line=line_of(element))
    return Diagnostic(code=code, problem=message, location=location, remedy=remedy, exit_code=ExitCode.CONFIG)


def _check_root(cib: Cib) -> list[Diagnostic]:
    root = cib.root
    diagnostics = _check_grammar(root, ROOT_GRAMMAR)
    schema = root.get("validate-with")
    if schema is None or SCHEMA_NAME_PATTERN.fullmatch(schema) is None:
        message = (
            say("configuration.schema-missing")
            if schema is None
            else say("configuration.schema-unknown", schema=schema)
        )
        diagnostics.append(_schema_error(root, "cib-schema", message, say("configuration.set-schema")))
    return diagnostics


def _check_element(id_owners: _IdOwners, element: Element, *, is_new: bool = False) -> list[Diagnostic]:
    tag = str(element.tag)
    grammar = GRAMMAR_BY_TAG.get(tag)
    if grammar is None:
        return []  # The check of its parent reports the unknown element.
    diagnostics = _check_grammar(element, grammar)
    id = element.get("id")
    if id is not None and not id_owners.is_only_element_with(id, element):
        diagnostics += _check_id(id_owners, element, id, is_new=is_new)
    for name in _REFERENCES_BY_TAG[tag]:
        if (target := element.get(name)) is not None and not id_owners.owners(target):
            message, remedy = (
                say("configuration.reference", name=name, id=target),
                say("configuration.define-first", id=target),
            )
            diagnostics.append(_schema_error(element, "cib-reference", message, remedy))
    return diagnostics


def _check_grammar(element: Element, grammar: ElementGrammar) -> list[Diagnostic]:
    diagnostics: list[Diagnostic] = []
    attributes = dict(attributes_of(element))
    for name, value in attributes.items():
        if len(diagnostics) >= DIAGNOSTICS_MAX:
            break
        attribute_type = grammar.attributes.get(name)
        if attribute_type is None:
            remedy = say("configuration.known-none")
            if grammar.attributes:
                remedy = say("configuration.known-attributes", names=tuple(sorted(grammar.attributes)))
            diagnostics.append(
                _schema_error(element, "cib-attribute", say("configuration.attribute", name=name, value=value), remedy)
            )
        elif attribute_type is not TEXT and not attribute_type.matches(value):
            remedy = say("configuration.must-be", name=name, kind=attribute_type.display_name)
            diagnostics.append(
                _schema_error(element, "cib-value", say("configuration.value", name=name, value=value), remedy)
            )
    for name in grammar.required:
        if name not in attributes:
            message = say("configuration.attribute-missing", name=name)
            diagnostics.append(
                _schema_error(element, "cib-missing", message, say("configuration.add-attribute", name=name))
            )
    if grammar.children or len(element):
        diagnostics += _check_children(element, grammar)
    if grammar.check is not None and (problem := grammar.check(element)) is not None:
        diagnostics.append(_schema_error(element, "cib-condition", problem, say("configuration.correct-element")))
    return diagnostics


def _check_children(element: Element, grammar: ElementGrammar) -> list[Diagnostic]:
    diagnostics = []
    counts: dict[str, int] = {}
    for child in element.iterchildren(etree.Element) if len(element) else ():
        tag = str(child.tag)
        if tag not in grammar.children:
            parent_text = (
                f"<{element.tag} id={element.get('id')!r}>" if element.get("id") is not None else f"<{element.tag}>"
            )
            remedy = say("configuration.allowed-none")
            if grammar.children:
                remedy = say("configuration.allowed", elements=tuple(grammar.children))
            diagnostics.append(
                _schema_error(child, "cib-element", say("configuration.misplaced", element=parent_text), remedy)
            )
        counts[tag] = counts.get(tag, 0) + 1
    for tag, (minimum, maximum) in grammar.children.items():
        count = counts.get(tag, 0)
        if count < minimum:
            message, remedy = (
                say("configuration.child-missing", element=tag),
                say("configuration.add-child", element=tag),
            )
            diagnostics.append(_schema_error(element, "cib-missing", message, remedy))
        elif count > maximum:
            message = say("configuration.too-many", count=count, element=tag, most=maximum)
            diagnostics.append(_schema_error(element, "cib-element", message, say("configuration.merge")))
    return diagnostics


def _check_id(id_owners: _IdOwners, element: Element, id: str, *, is_new: bool) -> Iterable[Diagnostic]:
    """Report an ID that two elements define. The error is reported for the later one, or, with `is_new`, always for
    this element.
    """
    if element.tag in NON_UNIQUE_ID_TAGS:
        return
    owners = id_owners.owners(id)
    other_owner = next((other for other in owners if other is not element), None)
    if other_owner is not None and (is_new or owners[0] is not element):
        message, line = say("configuration.id-twice", element=str(other_owner.tag)), line_of(other_owner)
        if line:
            message = say("configuration.id-twice-at", element=str(other_owner.tag), line=line)
        yield _schema_error(element, "cib-id-twice", message, say("configuration.other-id"))


def _check_dangling(id_owners: _IdOwners, edit: Edit) -> Iterable[Diagnostic]:
    """Report the references to IDs that the edit has removed or renamed."""
    removed_ids: dict[str, None] = {}
    for path, _, top in edit.removed:
        if path.startswith("/cib/configuration"):
            for element in top.iter(etree.Element):
                id, _targets = id_and_references(element)
                if id is not None:
                    removed_ids[id] = None
    for element, old_attributes in edit.modified.items():
        old_id = dict(old_attributes).get("id")
        if old_id is not None and old_id != element.get("id"):
            removed_ids[old_id] = None
    for id in removed_ids:
        if not id_owners.owners(id):
            yield from (
                _dangling_reference_error(referrer, id)
                for referrer in edit.cib.references().get(id, ())
                if referrer.tag not in _MAY_DANGLE
            )


def _dangling_reference_error(referrer: Element, id: str) -> Diagnostic:
    return _schema_error(
        referrer, "cib-reference", say("configuration.dangling", id=id), say("configuration.keep-it", id=id)
    )


_MAY_DANGLE = frozenset({"obj_ref"})  # Elements that may refer to an ID that no longer exists.


# The rest of this file upgrades a configuration to the newest schema that quorate writes. Old spellings that the
# grammar still accepts (master, and the roles Master and Slave) stay, because they mean the same. Only what newer
# schemas refuse is changed: ACLs in the original syntax, old names of cluster options, and `requires` on operations.
# Source: Pacemaker Explained, "Upgrading the configuration", and what `cibadmin --upgrade` makes of such documents.

_SCHEMA_VERSION_PATTERN = lazy_pattern(r"pacemaker-(\d+)\.(\d+)")


def schema_version(schema: str | None) -> tuple[int, int] | None:
    """Return the version of a schema, such as (3, 9) for pacemaker-3.9, or None if it has no number (none,
    pacemaker-next).
    """
    match = _SCHEMA_VERSION_PATTERN.fullmatch(schema or "")
    return None if match is None else (parse_digits(match[1]), parse_digits(match[2]))


def upgrade_schema(edit: Edit) -> None:
    """Upgrade the document to the newest schema. Do nothing if it is already that new, or if its schema has no version."""
    root = edit.cib.root
    current, newest = schema_version(root.get("validate-with")), schema_version(SCHEMA_DEFAULT)
    if current is None or newest is None or current >= newest:
        return
    if current < (2, 0):
        _upgrade_acls(edit)
    _rename_options(edit)
    for operation in list(edit.cib.configuration.iter("op")):
        _move_requirement(edit, operation)
    edit.set(root, "validate-with", SCHEMA_DEFAULT)


def _rename_options(edit: Edit) -> None:
    for pair in edit.cib.configuration.iterfind("crm_config/cluster_property_set/nvpair"):
        option = CLUSTER_OPTIONS_BY_NAME.get(pair.get("name", ""))
        if option is not None and pair.get("name") in option.older_names:
            edit.set(pair, "name", option.name)


def _move_requirement(edit: Edit, operation: Element) -> None:
    """Turn `requires` on an operation into a meta attribute of the resource, unless the resource already has one."""
    requirement = operation.get("requires")
    if requirement is None:
        return
    edit.set(operation, "requires", None)
    resource = next(operation.iterancestors("primitive", "template"), None)
    if resource is None or resource.find("meta_attributes/nvpair[@name='requires']") is not None:
        return
    set_id = f"{resource.get('id')}-meta_attributes"
    meta_set = next(
        (pair_set for pair_set in resource.iterchildren("meta_attributes") if pair_set.get("id") == set_id), None
    )
    if meta_set is None:
        meta_set = etree.Element("meta_attributes", id=set_id)
        edit.insert(resource, None, meta_set)
    pair = etree.Element("nvpair", id=f"{set_id}-requires", name="requires", value=requirement)
    edit.insert(meta_set, None, pair)


def _upgrade_acls(edit: Edit) -> None:
    acls = edit.cib.section("acls")
    if acls is None:
        return
    for role in list(acls.iterchildren("acl_role")):
        for rule in list(role.iterchildren("read", "write", "deny")):
            permission = _convert_permission(rule)
            position = role.index(rule)
            edit.remove(rule)
            if permission is not None:
                edit.insert(role, position, permission)
    for user in list(acls.iterchildren("acl_user")):
        name = user.get("id", "")
        target = etree.Element("acl_target", id=name)
        permissions = [
            permission
            for rule in user.iterchildren("read", "write", "deny")
            if (permission := _convert_permission(rule)) is not None
        ]
        edit.remove(user)  # The IDs of its rules move to the role.
        if permissions:
            role = etree.Element("acl_role", id=f"auto-{name}")
            role.extend(permissions)
            etree.SubElement(target, "role", id=f"auto-{name}")
            edit.insert(acls, None, role)
        for reference in user.iterchildren("role_ref"):
            etree.SubElement(target, "role", id=reference.get("id", ""))
        edit.insert(acls, None, target)


def _convert_permission(rule: Element) -> Element | None:
    """Return an acl_permission for a <read>, <write> or <deny>, or None if the rule must be dropped.

    Newer schemas allow a single attribute only together with an element type. In other cases a denial is widened to the
    whole element and a grant is dropped, so that no user gains permissions.
    """
    permission = etree.Element("acl_permission", id=rule.get("id", ""), kind=str(rule.tag))
    xpath, reference, tag, attribute = (rule.get(name) for name in ("xpath", "ref", "tag", "attribute"))
    if attribute is not None and (xpath, reference) != (None, None) and rule.tag != "deny":
        return None
    if xpath is not None:
        permission.set("xpath", xpath)
    elif reference is not None and tag is not None:
        permission.set("xpath", f"//{tag}[@id='{reference}']")
    elif reference is not None:
        permission.set("reference", reference)
    else:
        permission.set("object-type", tag or "*")
        if attribute is not None:
            permission.set("attribute", attribute)
    return permission
