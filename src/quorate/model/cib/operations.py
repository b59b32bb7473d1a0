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

from quorate.model.reports import ExitCode, Flaw, ReportPlace, Severity
from quorate.model.sentences import Said, say
from quorate.model.values import expand_score
from quorate.model.words import said_by

from . import acl, paths, schema
from .acl_changes import ChangeChecker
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
from .outcome import CibResult, failure
from .patchset import patch_edit, reconcile
from .schema import upgrade

KINDS = ("create", "modify", "replace", "delete", "delete-all", "patch", "bump", "erase", "upgrade")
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
    # `written`, `origin` and `client` are stored on the root if the configuration changes, as cib-last-written,
    # update-origin and update-client.
    written: str | None = None
    origin: str | None = None
    client: str | None = None
    groups: tuple[str, ...] = ()  # The groups that the user belongs to.
    at: int = 0  # The wall-clock second at which `enable-acl` is evaluated.
    writer: str | None = None  # Stored as update-user; the default is `user`.
    within: tuple[acl.AclRule, ...] | None = None  # Permissions that apply instead of the ACLs.
    accepted: bool = False  # The operation was checked when it was first made, and is only being replayed.


class _Refused(Exception):
    def __init__(self, rc: int, said: Said, *reports: Flaw) -> None:
        self.outcome = failure(rc, said, *reports)


def apply(
    cib: Cib, operation: Operation, *, validate: bool = True, with_patch: bool = True, attributes_max: int | None = None
) -> CibResult:
    """Run one operation. On any failure the document is unchanged.

    With `with_patch`, the result includes a patch set of the changes. `attributes_max` is as for `Edit`.
    """
    source = cib.version
    edit = Edit(cib, attributes_max=attributes_max)
    is_judged = not operation.accepted and (
        operation.within is not None or acl.is_restricted(cib, operation.user, operation.at)
    )
    judge = ChangeChecker(cib, operation.user or "", operation.groups, operation.within) if is_judged else None
    try:
        _run(edit, operation)
        if judge is not None:
            _check_access(judge, edit)
        _check_age(source, cib.version)
        if validate and not operation.accepted:
            _check_schema(edit, operation)
        config_changed = _count_up(edit, source, operation)
    except _Refused as refused:
        edit.undo()
        return refused.outcome
    except CibError as error:
        edit.undo()
        return failure(error.report.exit_code, error.report.said, error.report)
    except ValueError as error:  # lxml raises this for characters that XML cannot hold.
        edit.undo()
        return failure(ExitCode.DATAERR, say("configuration.not-possible", kind=operation.kind, problem=said_by(error)))
    except BaseException:
        edit.undo()
        raise
    changed = edit.changed
    return CibResult(
        rc=ExitCode.OK,
        patch=edit.patch(source) if changed and with_patch else None,
        config_changed=config_changed,
        changed=changed,
    )


def _run(edit: Edit, operation: Operation) -> None:
    action = _ACTIONS.get(operation.kind)
    if action is None:
        raise _Refused(ExitCode.USAGE, say("configuration.no-kind", kind=operation.kind, kinds=KINDS))
    action(edit, operation)


def _check_access(judge: ChangeChecker, edit: Edit) -> None:
    reports = judge.complaints(edit)
    if reports:
        raise _Refused(ExitCode.INSUFFICIENT_PRIV, say("configuration.denied", reason=reports[0].said), *reports)


def _check_age(source: CibVersion, now: CibVersion) -> None:
    if (now.admin_epoch, now.epoch) < (source.admin_epoch, source.epoch):
        raise _Refused(ExitCode.OLD, say("configuration.older", offered=str(now), present=str(source)))


def _count_up(edit: Edit, source: CibVersion, operation: Operation) -> bool:
    """Increment the version, and return whether the change must be written to disk."""
    root = edit.cib.root
    now = edit.cib.version
    if edit.configuration_changed or edit.schema_changed:
        if now.epoch >= VERSION_MAX:
            raise _Refused(ExitCode.CONFIG, say("configuration.epoch-full", epoch=now.epoch))
        edit.set(root, "epoch", str(now.epoch + 1))
        edit.set(root, "num_updates", "0")
        _stamp(edit, operation)
        return True
    if edit.changed:
        edit.set(root, "num_updates", str(min(now.num_updates + 1, VERSION_MAX)))
    return edit.is_durable(source)


def _stamp(edit: Edit, operation: Operation) -> None:
    stamps = (
        ("cib-last-written", operation.written),
        ("update-origin", operation.origin),
        ("update-client", operation.client),
        ("update-user", operation.writer or operation.user),
    )
    for name, value in stamps:
        if value is not None:
            edit.set(edit.cib.root, name, value)


def _check_schema(edit: Edit, operation: Operation) -> None:
    whole = operation.kind in ("replace", "patch", "erase", "upgrade") and operation.xpath is None
    reports = schema.validate(edit.cib) if whole and edit.changed else schema.validate_edit(edit)
    errors = tuple(report for report in reports if report.severity is Severity.ERROR)
    if errors:
        said = say("configuration.invalid", problem=errors[0].said)
        if len(errors) > 1:
            said = say("configuration.invalid-and-more", problem=errors[0].said, more=len(errors) - 1)
        raise _Refused(ExitCode.CONFIG, said, *errors)


def _input(operation: Operation) -> Element:
    if not operation.xml:
        raise _Refused(ExitCode.USAGE, say("configuration.needs-xml", kind=operation.kind))
    return parse_fragment(operation.xml)


def _start(edit: Edit, operation: Operation) -> Element | None:
    try:
        return edit.cib.section(operation.section)
    except ValueError as error:
        raise _Refused(ExitCode.USAGE, said_by(error)) from None


def xpath_elements(cib: Cib, xpath: str) -> list[Element]:
    """Return the matching elements in document order. An attribute or text stands for its element. Raises CibError for
    a malformed XPath.
    """
    if (known := paths.quick(cib.root, xpath)) is not None:
        return known
    try:
        found = etree.XPath(xpath)(cib.root)
    except etree.XPathError as error:
        raise CibError(
            Flaw(
                code="cib-xpath",
                what=say("configuration.no-xpath", xpath=xpath, error=str(error)),
                remedy=say("configuration.check-xpath"),
                exit_code=ExitCode.NOSUCH,
            )
        ) from None
    if not isinstance(found, list):
        return []
    elements: dict[Element, None] = {}
    for entry in found:
        element = entry if isinstance(entry, etree._Element) else getattr(entry, "getparent", lambda: None)()
        if element is not None:
            elements[element] = None
    return list(elements)


def _matches(edit: Edit, operation: Operation) -> list[Element]:
    """Return the elements that the operation's XPath selects. Comments are included only for a deletion."""
    assert operation.xpath is not None
    found = xpath_elements(edit.cib, operation.xpath)
    return found if operation.kind.startswith("delete") else [each for each in found if not is_comment(each)]


def _no_match(operation: Operation) -> _Refused:
    return _Refused(ExitCode.NOSUCH, say("configuration.no-match", xpath=operation.xpath or ""))


def _find(cib: Cib, start: Element, wanted: Element) -> Element | None:
    """Return the first element at or below `start` with the tag and ID of `pattern`. A pattern without an ID matches
    only elements without one.
    """
    tag, id = str(wanted.tag), wanted.get("id")
    if start.tag == tag and start.get("id") == id:
        return start
    if id is None:
        found = _find_without_id(start, tag=tag)
        return found[0] if found else None
    for element in cib.ids().get(id, ()):
        if element.tag == tag and _is_below(element, start):
            return element
    for child in start.iterchildren(tag):
        if child.get("id") == id:
            return child
    if start.tag in CONFIGURATION_SECTIONS and tag not in _REFERENCES:
        return None  # The index covers all IDs of this section.
    found = _find_by_id(start, tag=tag, id=id)
    return found[0] if found else None


# Elements whose `id` refers to another element.
_REFERENCES = frozenset({"obj_ref", "resource_ref", "role", "role_ref"})


def _is_below(element: Element, top: Element) -> bool:
    current: Element | None = element
    while current is not None:
        if current is top:
            return True
        current = current.getparent()
    return False


class _Children:
    """An index of an element's children by tag and ID, so that many children can be merged in one pass."""

    __slots__ = ("_first",)

    def __init__(self, parent: Element) -> None:
        self._first: dict[tuple[object, str | None], Element] = {}
        for child in parent:
            self.note(child)

    def note(self, child: Element) -> None:
        if is_comment(child):
            self._first.setdefault((etree.Comment, child.text), child)
            return
        # A pattern without an ID matches any child with the tag.
        self._first.setdefault((child.tag, None), child)
        self._first.setdefault((child.tag, child.get("id")), child)

    def like(self, wanted: Element) -> Element | None:
        return self._first.get((etree.Comment, wanted.text) if is_comment(wanted) else (wanted.tag, wanted.get("id")))


def _describe(element: Element) -> str:
    id = element.get("id")
    return f"<{element.tag} id={id!r}>" if id is not None else f"<{element.tag}>"


def _create(edit: Edit, operation: Operation) -> None:
    new = _input(operation)
    if operation.xpath is not None:
        matches = _matches(edit, operation)
        if not matches:
            raise _no_match(operation)
        _add(edit, matches[0], new, _Children(matches[0]))
        return
    if operation.section in (None, "all", "cib") or new.tag == "cib":
        _modify(edit, operation)
        return
    parent = _start(edit, operation) if operation.section not in OPTIONAL_SECTIONS else _made(edit, operation.section)
    if parent is None:
        parent = _made(edit, str(operation.section))
    known = _Children(parent)
    for child in list(new) if new.tag == operation.section else [new]:
        _add(edit, parent, child, known)


def _made(edit: Edit, section: str | None) -> Element:
    """Return a section of the configuration, creating it if it is missing."""
    assert section is not None
    found = edit.cib.configuration.find(section)
    if found is None:
        found = etree.Element(section)
        edit.insert(edit.cib.configuration, None, found)
    return found


def _add(edit: Edit, parent: Element, new: Element, known: _Children) -> None:
    if not is_comment(new) and known.like(new) is not None:
        report = Flaw(
            code="cib-exists",
            what=say("configuration.exists", element=_describe(new)),
            exit_code=ExitCode.EXISTS,
            place=ReportPlace(element=str(new.tag), id=new.get("id")),
            remedy=say("configuration.modify-it"),
        )
        raise _Refused(ExitCode.EXISTS, say("configuration.file-exists", element=_describe(new)), report)
    made = copy.deepcopy(new)
    edit.insert(parent, None, made)
    known.note(made)


def _modify(edit: Edit, operation: Operation) -> None:
    update = _input(operation)
    if operation.xpath is not None:
        matches = _matches(edit, operation)
        if not matches:
            raise _no_match(operation)
        start = matches[0]
    elif (found := _start(edit, operation)) is not None:
        start = found
    elif operation.allow_create or update.tag == operation.section:
        start = _made(edit, operation.section)
    else:
        raise _Refused(ExitCode.NOSUCH, say("configuration.section-absent", section=operation.section or ""))
    target = _find(edit.cib, start, update)
    if target is not None:
        _merge(edit, target, update, {})
    elif operation.allow_create and operation.xpath is None and operation.kind == "modify":
        edit.insert(start, None, copy.deepcopy(update))
    else:
        raise _Refused(ExitCode.NOSUCH, say("configuration.absent", element=_describe(update)))


def _merge(edit: Edit, target: Element, update: Element, known: dict[Element, _Children]) -> None:
    """Merge an update into `target`: set its attributes, merge children with the same tag and ID, and append the
    others.

    `child_indexes` caches the child index of each merged element, because an update may name one element a thousand
    times.
    """
    for name, value in attributes_of(update):
        edit.set(target, name, expand_score(target.get(name), name, value))
    if len(update) and target not in known:
        known[target] = _Children(target)
    for child in update:
        match = known[target].like(child)
        if match is None:
            made = copy.deepcopy(child)
            edit.insert(target, None, made)
            known[target].note(made)
        elif not is_comment(child):
            _merge(edit, match, child, known)


def _replace(edit: Edit, operation: Operation) -> None:
    new = _input(operation)
    if operation.xpath is not None:
        matches = _matches(edit, operation)
        if not matches:
            raise _no_match(operation)
        _exchange(edit, matches[0], new)
        return
    if new.tag == "cib":
        _replace_from_cib(edit, operation, new)
        return
    start = edit.cib.root if new.tag == operation.section else _start(edit, operation)
    target = None if start is None else _find(edit.cib, start, new)
    if target is None and new.tag in OPTIONAL_SECTIONS and new.tag == (operation.section or new.tag):
        target = _made(edit, str(new.tag))
    if target is None:
        raise _Refused(ExitCode.NOSUCH, say("configuration.absent", element=_describe(new)))
    _exchange(edit, target, new)


def _exchange(edit: Edit, old: Element, new: Element) -> None:
    if old.tag == new.tag and old.get("id") == new.get("id"):
        reconcile(edit, old, new)
        return
    parent = old.getparent()
    if parent is None:
        raise _Refused(ExitCode.CONFIG, say("configuration.root-replaced", element=_describe(new)))
    place = parent.index(old)
    edit.remove(old)
    edit.insert(parent, place, copy.deepcopy(new))


def _replace_from_cib(edit: Edit, operation: Operation, new: Element) -> None:
    """Replace the whole CIB or, if the operation names a section, only that section of it."""
    if operation.section not in (None, "all", "cib"):
        path = (
            operation.section
            if operation.section in ("configuration", "status")
            else f"configuration/{operation.section}"
        )
        part = new.find(str(path))
        if part is None or operation.section not in (*CONFIGURATION_SECTIONS, "configuration", "status"):
            raise _Refused(ExitCode.NOSUCH, say("configuration.section-not-given", section=str(operation.section)))
        target = edit.cib.section(operation.section)
        reconcile(edit, target if target is not None else _made(edit, operation.section), part)
        return
    offered = Cib(new).version
    have = edit.cib.version
    if offered < have:
        raise _Refused(ExitCode.OLD, say("configuration.older", offered=str(offered), present=str(have)))
    if new.find("configuration") is None:
        raise _Refused(ExitCode.CONFIG, say("configuration.bare"))
    if new.find("status") is None:
        new.append(copy.deepcopy(edit.cib.status))
    for name in ("crm_feature_set", "validate-with"):
        value = edit.cib.root.get(name)
        if new.get(name) is None and value is not None:
            new.set(name, value)
    reconcile(edit, edit.cib.root, new)


def _delete(edit: Edit, operation: Operation) -> None:
    if operation.xpath is not None:
        for element in _matches(edit, operation)[: None if operation.kind == "delete-all" else 1]:
            if edit.cib.contains(element):
                _take_out(edit, element)
        return
    criteria = _input(operation)
    start = _start(edit, operation)
    if start is None:
        return
    targets = list(criteria) if criteria.tag == operation.section else [criteria]
    sought = _Sought(edit.cib, start, is_one=len(targets) == 1)
    for wanted in targets:
        if is_comment(wanted):
            continue
        while (found := sought.next(wanted)) is not None:
            _take_out(edit, found)
            # The status section is emptied, not removed.
            if operation.kind != "delete-all" or found is edit.cib.status:
                break


def _take_out(edit: Edit, element: Element) -> None:
    if element is edit.cib.root:
        raise _Refused(ExitCode.CONFIG, say("configuration.root-deleted"))
    if element is edit.cib.status:
        for child in reversed(list(element)):
            edit.remove(child)
        return
    edit.remove(element)


class _Sought:
    """Finds, one at a time, the remaining elements that have a given tag and attributes.

    A deletion may name thousands of elements. The document is traversed once, and a repeated pattern continues where it
    left off.
    """

    __slots__ = ("_cib", "_is_one", "_left", "_sorted", "_start")

    def __init__(self, cib: Cib, start: Element, *, is_one: bool) -> None:
        self._cib, self._start, self._is_one = cib, start, is_one
        self._left: dict[tuple[str, frozenset[tuple[str, str]]], Iterator[Element]] = {}
        self._sorted: dict[
            str, dict[tuple[str, str] | None, list[Element]]
        ] = {}  # By tag, and then by attribute. The key None lists all elements with the tag.

    def next(self, wanted: Element) -> Element | None:
        attributes = attributes_of(wanted)
        if (
            self._is_start_gone
            and wanted.tag == self._start.tag
            and "id" not in wanted.attrib
            and _has(self._start, attributes)
        ):
            return self._start  # Deleting it again is refused. The outcome must be the same in every release.
        key = (str(wanted.tag), frozenset(attributes))
        if key not in self._left:
            self._left[key] = self._having(str(wanted.tag), attributes, wanted.get("id"))
        return next((each for each in self._left[key] if _is_below(each, self._start)), None)

    @property
    def _is_start_gone(self) -> bool:
        """Return whether a deletion within a section has deleted the section itself."""
        return self._start is not self._cib.root and self._start.getparent() is None

    def _having(self, tag: str, attributes: list[tuple[str, str]], id: str | None) -> Iterator[Element]:
        if id is not None:
            yield from [each for each in self._cib.ids().get(id, ()) if each.tag == tag and _has(each, attributes)]
            if self._start.tag in CONFIGURATION_SECTIONS and tag not in _REFERENCES:
                return
        for each in list(self._start.iter(tag)) if self._is_one else self._fewest(tag, attributes):
            if _has(each, attributes):
                yield each

    def _fewest(self, tag: str, attributes: list[tuple[str, str]]) -> list[Element]:
        """Return the elements with this tag that have the rarest of these attributes."""
        if tag not in self._sorted:
            found = self._sorted[tag] = {None: list(self._start.iter(tag))}
            for each in found[None]:
                for attribute in attributes_of(each):
                    found.setdefault(attribute, []).append(each)
        known = self._sorted[tag]
        return min((known.get(attribute, []) for attribute in attributes), key=len, default=known[None])


def _has(element: Element, attributes: list[tuple[str, str]]) -> bool:
    return all(element.get(name) == value for name, value in attributes)


def _patch(edit: Edit, operation: Operation) -> None:
    if not operation.xml:
        raise _Refused(ExitCode.USAGE, say("configuration.needs-xml", kind=operation.kind))
    problem = patch_edit(edit, operation.xml)
    if problem is not None:
        refused = _Refused(problem.rc, problem.said)
        refused.outcome = problem
        raise refused


def _bump(edit: Edit, operation: Operation) -> None:
    edit.set(edit.cib.root, "epoch", str(edit.cib.version.epoch + 1))


def _erase(edit: Edit, operation: Operation) -> None:
    if not operation.force:
        raise _Refused(ExitCode.UNSAFE, say("configuration.erase-by-force"))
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

    upgrade(edit)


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
        return None if element is None else _dump(element, no_children, pretty)
    matches = xpath_elements(cib, xpath)
    if not matches:
        return None
    if len(matches) == 1:
        return _dump(matches[0], no_children, pretty)
    # This is the manager's reply. Copying thousands of matches into one document would take three times as long.
    if not pretty:
        return b"<xpath-query>" + b"".join(_dump(match, no_children, False) for match in matches) + b"</xpath-query>"
    answer = etree.Element("xpath-query")
    for match in matches:
        answer.append(_shallow(match) if no_children else copy.deepcopy(match))
    return _dump(answer, False, pretty)


def query_paths(cib: Cib, xpath: str) -> list[str]:
    """Return the paths of all matches, as `cibadmin --query --node-path` prints them."""
    return [element_path(element) for element in xpath_elements(cib, xpath)]


def _shallow(element: Element) -> Element:
    alone = etree.Element(element.tag)
    for name, value in element.attrib.items():
        alone.set(name, value)
    return alone


def _dump(element: Element, no_children: bool, pretty: bool) -> bytes:
    if no_children:
        element = _shallow(element)
    text: bytes = etree.tostring(element, encoding="utf-8", xml_declaration=False, pretty_print=pretty, with_tail=False)
    return text
