"""Check whether the ACLs allow a restricted user's change, by examining its effect on the document element by element.

An existing element needs write access both before and after the change, so that a user cannot gain access to an element
by making it look like a writable one. For a new element, the ACLs from before the change are evaluated against the
finished document.

No change may widen its author's permissions: not by editing the ACLs, not by changing a value that an ACL's XPath
tests, and not by changing `enable-acl` for any date. The exception is a user who may write all ACLs, and so could grant
any permission anyway.

Pacemaker checks existing elements in the same way, but lets authors widen their own permissions.
"""

from __future__ import annotations

from collections.abc import Collection

from lxml import etree

from quorate.model.options import CLUSTER_OPTIONS_BY_NAME
from quorate.model.options.reading import BOOTSTRAP_SET_ID
from quorate.model.reports import Diagnostic, ExitCode, Location
from quorate.model.rules import IdIndex, NvpairSets
from quorate.model.sentences import Sentence, say

from .acl import CODE, Access, AclRule, Permissions, permissions_of
from .document import Cib, Element, ancestors, attributes_of, is_comment
from .edit import Edit
from .schema import DIAGNOSTICS_MAX

_ACCESS_RANKS = {Access.READ: 1, Access.WRITE: 2}  # Denied access counts as no access.


class AclChangeChecker:
    """Checks one change. Create it before the change, call `violations` once afterwards, and undo the change if there
    are any.

    If `rules_override` is given, those rules apply instead of the user's permissions in the ACLs.
    """

    __slots__ = (
        "_permissions_before",
        "_may_write_acls",
        "_groups",
        "_rules",
        "_enable_acl_before",
        "_user",
        "_rules_override",
    )

    def __init__(
        self,
        cib: Cib,
        user: str,
        groups: Collection[str] = (),
        rules_override: Collection[AclRule] | None = None,
    ) -> None:
        self._user, self._groups, self._rules_override = user, groups, rules_override
        self._rules = self._rules_in(cib)
        self._permissions_before = Permissions(cib, self._rules)
        acls = cib.section("acls")
        self._may_write_acls = acls is not None and all(
            _may_write_fully(self._permissions_before, element) for element in acls.iter(etree.Element)
        )
        self._enable_acl_before = _enable_acl_settings(cib)

    def violations(self, edit: Edit) -> list[Diagnostic]:
        """Return an error for each part of the edit that the user may not do, or [] if all of it is allowed."""
        permissions_after = Permissions(edit.cib, self._rules, _ImpostorCheck(edit))
        errors = [
            *self._check_removals(edit),
            *self._check_creations(edit, permissions_after),
            *self._check_moves(edit, permissions_after),
            *self._check_modifications(edit, permissions_after),
        ]
        return errors or self._check_escalation(edit, permissions_after)

    def _rules_in(self, cib: Cib) -> list[AclRule]:
        if self._rules_override is not None:
            return list(self._rules_override)
        return permissions_of(cib, self._user, self._groups)

    def _check_removals(self, edit: Edit) -> list[Diagnostic]:
        """Return errors for the elements that the user may not remove."""
        return [
            self._refusal("configuration.acl-delete", removed)
            for _, _, removed in edit.removed
            if not self._may_remove(edit, removed)
        ]

    def _may_remove(self, edit: Edit, removed: Element) -> bool:
        if is_comment(removed):
            return self._permissions_before.may_write(removed, former_parents=edit.former_parents)
        for element in removed.iter(etree.Element):
            names = [None, *(name for name, _ in edit.modified.get(element, attributes_of(element)))]
            if not edit.is_new(element) and not all(
                self._permissions_before.may_write(element, name, edit.former_parents) for name in names
            ):
                return False
        return True

    def _check_creations(self, edit: Edit, permissions_after: Permissions) -> list[Diagnostic]:
        created = (element for element in edit.inserted if edit.cib.contains(element))
        return [
            self._refusal("configuration.acl-create", element)
            for element in created
            if not _may_create(permissions_after, element)
        ]

    def _check_moves(self, edit: Edit, permissions_after: Permissions) -> list[Diagnostic]:
        """Return errors for elements that the user may not move among their siblings. The order of siblings is
        significant.
        """
        parents = ((element, element.getparent()) for element in edit.moved if edit.cib.contains(element))
        return [
            self._refusal("configuration.acl-move", element)
            for element, parent in parents
            if parent is not None
            and not (self._permissions_before.may_write(parent) and permissions_after.may_write(parent))
        ]

    def _check_modifications(self, edit: Edit, permissions_after: Permissions) -> list[Diagnostic]:
        errors: list[Diagnostic] = []
        for element, old_attributes in edit.modified.items():
            if not edit.cib.contains(element) or edit.is_new(element):
                continue
            if len(errors) >= DIAGNOSTICS_MAX:
                break
            for name in sorted({name for name, _ in set(old_attributes) ^ set(attributes_of(element))}):
                if not (
                    self._permissions_before.may_write(element, name) and permissions_after.may_write(element, name)
                ):
                    errors.append(self._refusal("configuration.acl-set", element, name))
        return errors

    def _check_escalation(self, edit: Edit, permissions_after: Permissions) -> list[Diagnostic]:
        """Return an error if the change gives the user more permissions than before."""
        if self._may_write_acls:
            return []
        if _enable_acl_settings(edit.cib) != self._enable_acl_before:
            return [self._escalation_error("configuration.acl-restricts", edit.cib.configuration)]
        rules = self._rules_in(edit.cib)
        if rules != self._rules:
            permissions_after = Permissions(edit.cib, rules)
        escalated_element = next(
            (
                element
                for element in self._elements_with_changed_access(permissions_after)
                if self._has_gained_access(edit, permissions_after, element)
            ),
            None,
        )
        return (
            [] if escalated_element is None else [self._escalation_error("configuration.acl-more", escalated_element)]
        )

    def _elements_with_changed_access(self, permissions_after: Permissions) -> list[Element]:
        """Return the elements whose permissions differ from before. Their descendants inherit the difference."""
        permissions_before = self._permissions_before
        changed_elements = [
            element
            for element in {**permissions_before.elements, **permissions_after.elements}
            if permissions_before.elements.get(element) != permissions_after.elements.get(element)
        ]
        attribute_permissions = {**permissions_before.attributes, **permissions_after.attributes}
        return changed_elements + [
            element
            for element in attribute_permissions
            if permissions_before.attributes.get(element) != permissions_after.attributes.get(element)
        ]

    def _has_gained_access(self, edit: Edit, permissions_after: Permissions, element: Element) -> bool:
        if not edit.cib.contains(element) or edit.is_new(element):
            return False
        names = [
            None,
            *self._permissions_before.attributes.get(element, ()),
            *permissions_after.attributes.get(element, ()),
        ]
        return any(
            _access_rank(permissions_after, element, name) > _access_rank(self._permissions_before, element, name)
            for name in names
        )

    def _refusal(self, code: str, element: Element, name: str | None = None) -> Diagnostic:
        """Return the error for a change that the user may not make. `code` selects the localized message, and `name` is
        the attribute concerned.
        """
        message = say(code, user=self._user) if name is None else say(code, user=self._user, name=name)
        return _acl_diagnostic(message, element, say("configuration.acl-permit"))

    def _escalation_error(self, code: str, element: Element) -> Diagnostic:
        """Return the error for a change that widens the user's own permissions. `code` is that of the localized
        message.
        """
        return _acl_diagnostic(say(code, user=self._user), element, say("configuration.acl-governors"))


def _acl_diagnostic(message: Sentence, element: Element, remedy: Sentence) -> Diagnostic:
    location = Location(element=str(element.tag) if not is_comment(element) else "comment", id=element.get("id"))
    return Diagnostic(
        code=CODE, problem=message, exit_code=ExitCode.INSUFFICIENT_PRIV, location=location, remedy=remedy
    )


def _access_rank(permissions: Permissions, element: Element, attribute: str | None) -> int:
    return _ACCESS_RANKS.get(permissions.access(element, attribute), 0)


def _may_write_fully(permissions: Permissions, element: Element) -> bool:
    """Return whether the user may write the element and each of its attributes."""
    return permissions.may_write(element) and all(
        permissions.may_write(element, name) for name, _ in attributes_of(element)
    )


def may_remove(permissions: Permissions, element: Element) -> bool:
    """Return whether the user may remove the element with everything in it."""
    return all(_may_write_fully(permissions, descendant) for descendant in element.iter(etree.Element))


def _may_create(permissions: Permissions, element: Element) -> bool:
    """Return whether the user may create the element.

    As in Pacemaker, a new wrapper element needs no permission if it has only an ID. So a user who may set a target role
    can do so for a resource that has no meta attributes yet. This does not apply inside the ACLs, nor where access is
    denied.
    """
    children = list(element.iterchildren(etree.Element))
    if permissions.may_write(element):
        return _may_write_fully(permissions, element) and all(_may_create(permissions, child) for child in children)
    if not children or set(element.attrib) - {"id"} or permissions.access(element) is Access.DENY:
        return False
    return all(ancestor.tag != "acls" for ancestor in ancestors(element)) and all(
        _may_create(permissions, child) for child in children
    )


class _ImpostorCheck:
    """Identifies new elements that merely reuse an ID that a permission names.

    A grant by ID applies to the element that has the ID, and to a replacement in the same position. Otherwise a user
    who may write one name-value pair could delete it and create a resource with its ID.
    """

    __slots__ = ("_edit", "_removed_positions")

    def __init__(self, edit: Edit) -> None:
        self._edit = edit
        self._removed_positions = {
            (
                edit.former_parents.get(removed),
                removed.tag,
                dict(edit.modified.get(removed, attributes_of(removed))).get("id"),
            )
            for _, _, removed in edit.removed
            if not is_comment(removed)
        }

    def __call__(self, element: Element) -> bool:
        return (
            self._edit.is_new(element)
            and (element.getparent(), element.tag, element.get("id")) not in self._removed_positions
        )


def _enable_acl_settings(cib: Cib) -> list[tuple[object, ...]]:
    """Return everything that decides, for any date, whether ACLs are on: the values of `enable-acl` in order, with
    their rules.
    """
    options = cib.section("crm_config")
    if options is None:
        return []
    names = CLUSTER_OPTIONS_BY_NAME["enable-acl"].names
    sets = NvpairSets(options.iterchildren("cluster_property_set"), IdIndex(cib.root).resolve, BOOTSTRAP_SET_ID).sets
    settings = [
        (
            special,
            score,
            [etree.tostring(rule, with_tail=False) for rule in rules],
            [pair for pair in pairs if pair[0] in names],
        )
        for special, score, _, rules, pairs in sets
    ]
    return [setting for setting in settings if setting[-1]]
