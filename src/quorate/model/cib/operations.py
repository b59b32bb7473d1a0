"""Operations on a CIB with cibadmin's semantics. Each one is atomic.

This module decides which element an operation addresses, how an update is merged, and how the version is incremented.
`schema` decides what a configuration may contain.

The behaviour was measured on cibadmin of Pacemaker 2.1, with these deviations: a missing optional section (tags,
alerts, ...) is created when something is created in it; a whole replacement without a status section or schema keeps
the current one; and a malformed XPath is an error for every operation. See docs/reference/cib.md.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterator

import msgspec
from lxml import etree

from quorate.model.reports import Diagnostic, ExitCode, Location, Severity
from quorate.model.sentences import LocalizedText, say
from quorate.model.values import expand_score
from quorate.model.words import error_message

from . import acl, paths, schema
from .acl_changes import AclChangeChecker
from .document import (
    CONFIGURATION_SECTIONS,
    OPTIONAL_SECTIONS,
    REQUIRED_SECTIONS,
    VERSION_MAX,
    Cib,
    CibError,
    CibVersion,
    Element,
    attributes_of,
    element_xpath,
    is_comment,
    parse_fragment,
)
from .edit import Edit, element_path
from .outcome import CibResult, failure_result
from .patchset import apply_patchset_to_edit, reconcile_element
from .schema import upgrade_schema

OPERATION_KINDS = ("create", "modify", "replace", "delete", "delete-all", "patch", "bump", "erase", "upgrade")
_find_by_id = element_xpath("descendant-or-self::*[name() = $tag and @id = $id]")
_find_without_id = element_xpath("descendant-or-self::*[name() = $tag and not(@id)]")


class Operation(msgspec.Struct, frozen=True, kw_only=True):
    """One request to change the CIB."""

    kind: str
    section: str | None = None
    xpath: str | None = None  # Takes precedence over `section`.
    xml: bytes | None = None
    allow_create: bool = False
    force: bool = False
    user: str | None = None  # ACLs apply to this user and to `groups`.
    # `written_at`, `origin` and `client` are stored on the root if the configuration changes, as cib-last-written,
    # update-origin and update-client.
    written_at: str | None = None
    origin: str | None = None
    client: str | None = None
    groups: tuple[str, ...] = ()  # The groups that the user belongs to.
    acl_time: int = 0  # The wall-clock second at which `enable-acl` is evaluated.
    writer: str | None = None  # Stored as update-user; the default is `user`.
    # ACL rules that apply instead of the user's permissions in the CIB.
    within: tuple[acl.AclRule, ...] | None = None
    # The operation was checked when it was first made, and is only being replayed. ACLs and the schema are not checked
    # again.
    is_replay: bool = False


class _RefusedError(Exception):
    """Aborts an operation. `outcome` is the result that `apply` returns for it."""

    def __init__(self, rc: int, message: LocalizedText, *diagnostics: Diagnostic) -> None:
        """`rc` is the exit code, and `message` is a localized message (from `say`) or plain text."""
        self.outcome = failure_result(rc, message, *diagnostics)


def apply(
    cib: Cib, operation: Operation, *, validate: bool = True, with_patch: bool = True, attributes_max: int | None = None
) -> CibResult:
    """Run one operation. On any failure the document is unchanged.

    With `with_patch`, the result includes a patch set of the changes. `attributes_max` is as for `Edit`.
    """
    old_version = cib.version
    edit = Edit(cib, attributes_max=attributes_max)
    needs_acl_check = not operation.is_replay and (
        operation.within is not None or acl.is_restricted(cib, operation.user, operation.acl_time)
    )
    checker = (
        AclChangeChecker(cib, operation.user or "", operation.groups, operation.within) if needs_acl_check else None
    )
    try:
        _run_operation(edit, operation)
        if checker is not None:
            _check_access(checker, edit)
        _check_not_older(old_version, cib.version)
        if validate and not operation.is_replay:
            _check_schema(edit, operation)
        config_changed = _increment_version(edit, old_version, operation)
    except _RefusedError as refusal:
        edit.undo()
        return refusal.outcome
    except CibError as error:
        edit.undo()
        return failure_result(error.report.exit_code, error.report.localized_message, error.report)
    except ValueError as error:  # lxml raises this for characters that XML cannot hold.
        edit.undo()
        return failure_result(
            ExitCode.DATAERR, say("configuration.not-possible", kind=operation.kind, problem=error_message(error))
        )
    except BaseException:
        edit.undo()
        raise
    changed = edit.has_changes
    return CibResult(
        rc=ExitCode.OK,
        patch=edit.patch(old_version) if changed and with_patch else None,
        config_changed=config_changed,
        changed=changed,
    )


def _run_operation(edit: Edit, operation: Operation) -> None:
    action = _ACTIONS.get(operation.kind)
    if action is None:
        raise _RefusedError(ExitCode.USAGE, say("configuration.no-kind", kind=operation.kind, kinds=OPERATION_KINDS))
    action(edit, operation)


def _check_access(checker: AclChangeChecker, edit: Edit) -> None:
    diagnostics = checker.violations(edit)
    if diagnostics:
        raise _RefusedError(
            ExitCode.INSUFFICIENT_PRIV,
            say("configuration.denied", reason=diagnostics[0].localized_message),
            *diagnostics,
        )


def _check_not_older(old_version: CibVersion, new_version: CibVersion) -> None:
    if (new_version.admin_epoch, new_version.epoch) < (old_version.admin_epoch, old_version.epoch):
        raise _RefusedError(
            ExitCode.OLD, say("configuration.older", offered=str(new_version), present=str(old_version))
        )


def _increment_version(edit: Edit, old_version: CibVersion, operation: Operation) -> bool:
    """Increment the version, and return whether the change must be written to disk."""
    root = edit.cib.root
    current = edit.cib.version
    if edit.configuration_changed or edit.schema_changed:
        if current.epoch >= VERSION_MAX:
            raise _RefusedError(ExitCode.CONFIG, say("configuration.epoch-full", epoch=current.epoch))
        edit.set(root, "epoch", str(current.epoch + 1))
        edit.set(root, "num_updates", "0")
        _record_author(edit, operation)
        return True
    if edit.has_changes:
        edit.set(root, "num_updates", str(min(current.num_updates + 1, VERSION_MAX)))
    return edit.must_be_persisted(old_version)


def _record_author(edit: Edit, operation: Operation) -> None:
    attributes = (
        ("cib-last-written", operation.written_at),
        ("update-origin", operation.origin),
        ("update-client", operation.client),
        ("update-user", operation.writer or operation.user),
    )
    for name, value in attributes:
        if value is not None:
            edit.set(edit.cib.root, name, value)


def _check_schema(edit: Edit, operation: Operation) -> None:
    is_whole_document = operation.kind in ("replace", "patch", "erase", "upgrade") and operation.xpath is None
    diagnostics = schema.validate(edit.cib) if is_whole_document and edit.has_changes else schema.validate_edit(edit)
    errors = tuple(report for report in diagnostics if report.severity is Severity.ERROR)
    if errors:
        message = say("configuration.invalid", problem=errors[0].localized_message)
        if len(errors) > 1:
            message = say("configuration.invalid-and-more", problem=errors[0].localized_message, more=len(errors) - 1)
        raise _RefusedError(ExitCode.CONFIG, message, *errors)


def _parse_input(operation: Operation) -> Element:
    if not operation.xml:
        raise _RefusedError(ExitCode.USAGE, say("configuration.needs-xml", kind=operation.kind))
    return parse_fragment(operation.xml)


def _scope_element(edit: Edit, operation: Operation) -> Element | None:
    try:
        return edit.cib.section(operation.section)
    except ValueError as error:
        raise _RefusedError(ExitCode.USAGE, error_message(error)) from None


def xpath_elements(cib: Cib, xpath: str) -> list[Element]:
    """Return the matching elements in document order. An attribute or text stands for its element. Raises CibError for
    a malformed XPath.
    """
    if (quick_result := paths.quick_search(cib.root, xpath)) is not None:
        return quick_result
    try:
        result = etree.XPath(xpath)(cib.root)
    except etree.XPathError as error:
        raise CibError(
            Diagnostic(
                code="cib-xpath",
                problem=say("configuration.no-xpath", xpath=xpath, error=str(error)),
                remedy=say("configuration.check-xpath"),
                exit_code=ExitCode.NOSUCH,
            )
        ) from None
    if not isinstance(result, list):
        return []
    elements: dict[Element, None] = {}
    for entry in result:
        element = entry if isinstance(entry, etree._Element) else getattr(entry, "getparent", lambda: None)()
        if element is not None:
            elements[element] = None
    return list(elements)


def _xpath_matches(edit: Edit, operation: Operation) -> list[Element]:
    """Return the elements that the operation's XPath selects. Comments are included only for a deletion."""
    assert operation.xpath is not None
    elements = xpath_elements(edit.cib, operation.xpath)
    return (
        elements
        if operation.kind.startswith("delete")
        else [element for element in elements if not is_comment(element)]
    )


def _no_match_error(operation: Operation) -> _RefusedError:
    return _RefusedError(ExitCode.NOSUCH, say("configuration.no-match", xpath=operation.xpath or ""))


def _find_by_tag_and_id(cib: Cib, scope: Element, pattern: Element) -> Element | None:
    """Return the first element at or below `scope` with the tag and ID of `pattern`. A pattern without an ID matches
    only elements without one.
    """
    tag, id = str(pattern.tag), pattern.get("id")
    if scope.tag == tag and scope.get("id") == id:
        return scope
    if id is None:
        matches = _find_without_id(scope, tag=tag)
        return matches[0] if matches else None
    for element in cib.ids().get(id, ()):
        if element.tag == tag and _is_below(element, scope):
            return element
    for child in scope.iterchildren(tag):
        if child.get("id") == id:
            return child
    if scope.tag in CONFIGURATION_SECTIONS and tag not in _REFERENCE_TAGS:
        return None  # The index covers all IDs of this section.
    matches = _find_by_id(scope, tag=tag, id=id)
    return matches[0] if matches else None


# Elements whose `id` refers to another element.
_REFERENCE_TAGS = frozenset({"obj_ref", "resource_ref", "role", "role_ref"})


def _is_below(element: Element, top: Element) -> bool:
    current: Element | None = element
    while current is not None:
        if current is top:
            return True
        current = current.getparent()
    return False


class _ChildIndex:
    """An index of an element's children by tag and ID, so that many children can be merged in one pass."""

    __slots__ = ("_first_by_key",)

    def __init__(self, parent: Element) -> None:
        self._first_by_key: dict[tuple[object, str | None], Element] = {}
        for child in parent:
            self.add(child)

    def add(self, child: Element) -> None:
        if is_comment(child):
            self._first_by_key.setdefault((etree.Comment, child.text), child)
            return
        # A pattern without an ID matches any child with the tag.
        self._first_by_key.setdefault((child.tag, None), child)
        self._first_by_key.setdefault((child.tag, child.get("id")), child)

    def find_match(self, pattern: Element) -> Element | None:
        return self._first_by_key.get(
            (etree.Comment, pattern.text) if is_comment(pattern) else (pattern.tag, pattern.get("id"))
        )


def _format_element(element: Element) -> str:
    id = element.get("id")
    return f"<{element.tag} id={id!r}>" if id is not None else f"<{element.tag}>"


def _create(edit: Edit, operation: Operation) -> None:
    new_element = _parse_input(operation)
    if operation.xpath is not None:
        matches = _xpath_matches(edit, operation)
        if not matches:
            raise _no_match_error(operation)
        _add_child(edit, matches[0], new_element, _ChildIndex(matches[0]))
        return
    if operation.section in (None, "all", "cib") or new_element.tag == "cib":
        _modify(edit, operation)
        return
    parent = (
        _scope_element(edit, operation)
        if operation.section not in OPTIONAL_SECTIONS
        else _ensure_section(edit, operation.section)
    )
    if parent is None:
        parent = _ensure_section(edit, str(operation.section))
    children = _ChildIndex(parent)
    for child in list(new_element) if new_element.tag == operation.section else [new_element]:
        _add_child(edit, parent, child, children)


def _ensure_section(edit: Edit, section: str | None) -> Element:
    """Return a section of the configuration, creating it if it is missing."""
    assert section is not None
    element = edit.cib.configuration.find(section)
    if element is None:
        element = etree.Element(section)
        edit.insert(edit.cib.configuration, None, element)
    return element


def _add_child(edit: Edit, parent: Element, new: Element, children: _ChildIndex) -> None:
    if not is_comment(new) and children.find_match(new) is not None:
        report = Diagnostic(
            code="cib-exists",
            problem=say("configuration.exists", element=_format_element(new)),
            exit_code=ExitCode.EXISTS,
            location=Location(element=str(new.tag), id=new.get("id")),
            remedy=say("configuration.modify-it"),
        )
        raise _RefusedError(ExitCode.EXISTS, say("configuration.file-exists", element=_format_element(new)), report)
    new_element = copy.deepcopy(new)
    edit.insert(parent, None, new_element)
    children.add(new_element)


def _modify(edit: Edit, operation: Operation) -> None:
    update = _parse_input(operation)
    if operation.xpath is not None:
        matches = _xpath_matches(edit, operation)
        if not matches:
            raise _no_match_error(operation)
        start = matches[0]
    elif (scope := _scope_element(edit, operation)) is not None:
        start = scope
    elif operation.allow_create or update.tag == operation.section:
        start = _ensure_section(edit, operation.section)
    else:
        raise _RefusedError(ExitCode.NOSUCH, say("configuration.section-absent", section=operation.section or ""))
    target = _find_by_tag_and_id(edit.cib, start, update)
    if target is not None:
        _merge(edit, target, update, {})
    elif operation.allow_create and operation.xpath is None and operation.kind == "modify":
        edit.insert(start, None, copy.deepcopy(update))
    else:
        raise _RefusedError(ExitCode.NOSUCH, say("configuration.absent", element=_format_element(update)))


def _merge(edit: Edit, target: Element, update: Element, child_indexes: dict[Element, _ChildIndex]) -> None:
    """Merge an update into `target`: set its attributes, merge children with the same tag and ID, and append the
    others.

    `child_indexes` caches the child index of each merged element, because an update may name one element a thousand
    times.
    """
    for name, value in attributes_of(update):
        edit.set(target, name, expand_score(target.get(name), name, value))
    if len(update) and target not in child_indexes:
        child_indexes[target] = _ChildIndex(target)
    for child in update:
        match = child_indexes[target].find_match(child)
        if match is None:
            new_element = copy.deepcopy(child)
            edit.insert(target, None, new_element)
            child_indexes[target].add(new_element)
        elif not is_comment(child):
            _merge(edit, match, child, child_indexes)


def _replace(edit: Edit, operation: Operation) -> None:
    replacement = _parse_input(operation)
    if operation.xpath is not None:
        matches = _xpath_matches(edit, operation)
        if not matches:
            raise _no_match_error(operation)
        _replace_element(edit, matches[0], replacement)
        return
    if replacement.tag == "cib":
        _replace_from_cib(edit, operation, replacement)
        return
    start = edit.cib.root if replacement.tag == operation.section else _scope_element(edit, operation)
    target = None if start is None else _find_by_tag_and_id(edit.cib, start, replacement)
    if (
        target is None
        and replacement.tag in OPTIONAL_SECTIONS
        and replacement.tag == (operation.section or replacement.tag)
    ):
        target = _ensure_section(edit, str(replacement.tag))
    if target is None:
        raise _RefusedError(ExitCode.NOSUCH, say("configuration.absent", element=_format_element(replacement)))
    _replace_element(edit, target, replacement)


def _replace_element(edit: Edit, old: Element, new: Element) -> None:
    if old.tag == new.tag and old.get("id") == new.get("id"):
        reconcile_element(edit, old, new)
        return
    parent = old.getparent()
    if parent is None:
        raise _RefusedError(ExitCode.CONFIG, say("configuration.root-replaced", element=_format_element(new)))
    position = parent.index(old)
    edit.remove(old)
    edit.insert(parent, position, copy.deepcopy(new))


def _replace_from_cib(edit: Edit, operation: Operation, new_root: Element) -> None:
    """Replace the whole CIB or, if the operation names a section, only that section of it."""
    if operation.section not in (None, "all", "cib"):
        path = (
            operation.section
            if operation.section in ("configuration", "status")
            else f"configuration/{operation.section}"
        )
        part = new_root.find(str(path))
        if part is None or operation.section not in (*CONFIGURATION_SECTIONS, "configuration", "status"):
            raise _RefusedError(ExitCode.NOSUCH, say("configuration.section-not-given", section=str(operation.section)))
        target = edit.cib.section(operation.section)
        reconcile_element(edit, target if target is not None else _ensure_section(edit, operation.section), part)
        return
    new_version = Cib(new_root).version
    current_version = edit.cib.version
    if new_version < current_version:
        raise _RefusedError(
            ExitCode.OLD, say("configuration.older", offered=str(new_version), present=str(current_version))
        )
    if new_root.find("configuration") is None:
        # the new CIB has no configuration section
        raise _RefusedError(ExitCode.CONFIG, say("configuration.bare"))
    if new_root.find("status") is None:
        new_root.append(copy.deepcopy(edit.cib.status))
    for name in ("crm_feature_set", "validate-with"):
        value = edit.cib.root.get(name)
        if new_root.get(name) is None and value is not None:
            new_root.set(name, value)
    reconcile_element(edit, edit.cib.root, new_root)


def _delete(edit: Edit, operation: Operation) -> None:
    if operation.xpath is not None:
        for element in _xpath_matches(edit, operation)[: None if operation.kind == "delete-all" else 1]:
            if edit.cib.contains(element):
                _delete_element(edit, element)
        return
    criteria = _parse_input(operation)
    start = _scope_element(edit, operation)
    if start is None:
        return
    targets = list(criteria) if criteria.tag == operation.section else [criteria]
    finder = _DeletionFinder(edit.cib, start, has_single_pattern=len(targets) == 1)
    for pattern in targets:
        if is_comment(pattern):
            continue
        while (match := finder.find_next(pattern)) is not None:
            _delete_element(edit, match)
            # The status section is emptied, not removed.
            if operation.kind != "delete-all" or match is edit.cib.status:
                break


def _delete_element(edit: Edit, element: Element) -> None:
    if element is edit.cib.root:
        raise _RefusedError(ExitCode.CONFIG, say("configuration.root-deleted"))
    if element is edit.cib.status:
        for child in reversed(list(element)):
            edit.remove(child)
        return
    edit.remove(element)


class _DeletionFinder:
    """Finds, one at a time, the remaining elements that have a given tag and attributes.

    A deletion may name thousands of elements. The document is traversed once, and a repeated pattern continues where it
    left off.
    """

    __slots__ = ("_cib", "_has_single_pattern", "_remaining", "_by_attribute", "_scope")

    def __init__(self, cib: Cib, scope: Element, *, has_single_pattern: bool) -> None:
        self._cib, self._scope, self._has_single_pattern = cib, scope, has_single_pattern
        self._remaining: dict[tuple[str, frozenset[tuple[str, str]]], Iterator[Element]] = {}
        # tag -> (attribute, value) -> elements. The inner key None lists all elements with the tag.
        self._by_attribute: dict[str, dict[tuple[str, str] | None, list[Element]]] = {}

    def find_next(self, pattern: Element) -> Element | None:
        attributes = attributes_of(pattern)
        if (
            self._is_scope_deleted
            and pattern.tag == self._scope.tag
            and "id" not in pattern.attrib
            and _has_attributes(self._scope, attributes)
        ):
            # A quirk: the request names the section again after deleting it. Returning the deleted section makes the
            # operation fail. This must not change, because nodes with different quorate versions apply the same
            # operation and must get the same result.
            return self._scope
        key = (str(pattern.tag), frozenset(attributes))
        if key not in self._remaining:
            self._remaining[key] = self._matching_elements(str(pattern.tag), attributes, pattern.get("id"))
        return next((element for element in self._remaining[key] if _is_below(element, self._scope)), None)

    @property
    def _is_scope_deleted(self) -> bool:
        """Return whether a deletion within a section has deleted the section itself."""
        return self._scope is not self._cib.root and self._scope.getparent() is None

    def _matching_elements(self, tag: str, attributes: list[tuple[str, str]], id: str | None) -> Iterator[Element]:
        if id is not None:
            yield from [
                candidate
                for candidate in self._cib.ids().get(id, ())
                if candidate.tag == tag and _has_attributes(candidate, attributes)
            ]
            if self._scope.tag in CONFIGURATION_SECTIONS and tag not in _REFERENCE_TAGS:
                return
        for element in list(self._scope.iter(tag)) if self._has_single_pattern else self._candidates(tag, attributes):
            if _has_attributes(element, attributes):
                yield element

    def _candidates(self, tag: str, attributes: list[tuple[str, str]]) -> list[Element]:
        """Return the elements with this tag that have the rarest of these attributes."""
        if tag not in self._by_attribute:
            new_index = self._by_attribute[tag] = {None: list(self._scope.iter(tag))}
            for element in new_index[None]:
                for attribute in attributes_of(element):
                    new_index.setdefault(attribute, []).append(element)
        index = self._by_attribute[tag]
        return min((index.get(attribute, []) for attribute in attributes), key=len, default=index[None])


def _has_attributes(element: Element, attributes: list[tuple[str, str]]) -> bool:
    return all(element.get(name) == value for name, value in attributes)


def _patch(edit: Edit, operation: Operation) -> None:
    if not operation.xml:
        raise _RefusedError(ExitCode.USAGE, say("configuration.needs-xml", kind=operation.kind))
    problem = apply_patchset_to_edit(edit, operation.xml)
    if problem is not None:
        refusal = _RefusedError(problem.rc, problem.localized_message)
        refusal.outcome = problem
        raise refusal


def _bump(edit: Edit, operation: Operation) -> None:
    edit.set(edit.cib.root, "epoch", str(edit.cib.version.epoch + 1))


def _erase(edit: Edit, operation: Operation) -> None:
    if not operation.force:
        raise _RefusedError(ExitCode.UNSAFE, say("configuration.erase-by-force"))
    configuration = edit.cib.configuration
    for section in reversed(list(configuration)):
        if section.tag not in REQUIRED_SECTIONS:
            edit.remove(section)
        else:
            for child in reversed(list(section)):
                edit.remove(child)
    for child in reversed(list(edit.cib.status)):
        edit.remove(child)
    edit.set(edit.cib.root, "admin_epoch", str(edit.cib.version.admin_epoch + 1))


def _upgrade(edit: Edit, operation: Operation) -> None:

    upgrade_schema(edit)


_ACTIONS: dict[str, Callable[[Edit, Operation], None]] = {
    "create": _create,
    "modify": _modify,
    "replace": _replace,
    "delete": _delete,
    "delete-all": _delete,
    "patch": _patch,
    "bump": _bump,
    "erase": _erase,
    "upgrade": _upgrade,
}


def query(
    cib: Cib, *, section: str | None = None, xpath: str | None = None, no_children: bool = False, pretty: bool = False
) -> bytes | None:
    """Return the requested XML, or None if nothing matches. Several matches are wrapped in <xpath-query>.

    Raises CibError for a malformed XPath and ValueError for an unknown section.
    """
    if xpath is None:
        element = cib.section(section)
        return None if element is None else _serialize(element, no_children, pretty)
    matches = xpath_elements(cib, xpath)
    if not matches:
        return None
    if len(matches) == 1:
        return _serialize(matches[0], no_children, pretty)
    # The daemon's replies take this path. Copying thousands of matches into one document would take three times as
    # long.
    if not pretty:
        return (
            b"<xpath-query>" + b"".join(_serialize(match, no_children, False) for match in matches) + b"</xpath-query>"
        )
    answer = etree.Element("xpath-query")
    for match in matches:
        answer.append(_copy_without_children(match) if no_children else copy.deepcopy(match))
    return _serialize(answer, False, pretty)


def query_paths(cib: Cib, xpath: str) -> list[str]:
    """Return the paths of all matches, as `cibadmin --query --node-path` prints them."""
    return [element_path(element) for element in xpath_elements(cib, xpath)]


def _copy_without_children(element: Element) -> Element:
    element_copy = etree.Element(element.tag)
    for name, value in element.attrib.items():
        element_copy.set(name, value)
    return element_copy


def _serialize(element: Element, no_children: bool, pretty: bool) -> bytes:
    if no_children:
        element = _copy_without_children(element)
    text: bytes = etree.tostring(element, encoding="utf-8", xml_declaration=False, pretty_print=pretty, with_tail=False)
    return text
