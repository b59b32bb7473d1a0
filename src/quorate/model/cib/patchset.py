"""Create a version 2 patch set from two documents, and apply one to a document.

`reconcile` turns one document into another with a small `Edit`, and the patch set is the record of that edit. Siblings
are matched by tag and ID; indistinguishable ones are removed and recreated together. A patch set can name a comment
only by its position, and only to delete it. So a comment is never moved: it stays where it is, or is deleted and
recreated.

Source: the output of `crm_diff`, and what `cibadmin --patch` does with it.
"""

from __future__ import annotations

import copy
from collections import Counter, deque

import msgspec
from lxml import etree

from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.values import whole

from .document import Cib, CibError, CibVersion, Element, attributes_of, is_comment, line_of, parse_fragment
from .edit import Edit, new_patchset
from .outcome import CibResult, failure
from .paths import Finder, displaced, displaced_attributes, keys_of

_VERSION_PARTS = ("admin_epoch", "epoch", "num_updates")


def diff(old: Cib, new: Cib, *, with_digest: bool = False, every_place: bool = False) -> bytes:
    """Return the patch set from `old` to `new`. Attributes keep their order from `old`, so the digest is valid only if
    the orders agree.

    With `all_moves`, the patch set is written as Pacemaker's crm_diff writes it, for human readers. It then lists both
    of two elements that swapped positions, and, without a digest, also reordered attributes. Applying it has the same
    effect.
    """
    work = old.copy()
    edit = Edit(work)
    if every_place:
        tell_places(edit, work.root, new.root, attributes=not with_digest)
    reconcile(edit, work.root, new.root)
    text = edit.patch(old.version)
    if not with_digest:
        return text
    element = etree.fromstring(text)
    element.set("digest", work.digest())
    signed: bytes = etree.tostring(element, encoding="utf-8", xml_declaration=False)
    return signed


class _Left(msgspec.Struct, frozen=True, eq=False):
    """The work that remains for an element after everything that `new` lacks has been removed from it."""

    old: Element
    new: Element
    matches: dict[int, Element]  # For each position among the new children, the old child that is kept for it.
    inner: list[_Left]


def tell_places(edit: Edit, old: Element, new: Element, *, attributes: bool) -> None:
    """Make the edit list all children, and optionally attributes, that have another position in `new`. Call this before
    `reconcile`.
    """
    if attributes and (names := displaced_attributes(attributes_of(old), attributes_of(new))):
        edit.arrange(old, attributes_of(new), names)
    matches = _matches(list(old), list(new))
    partners = {child: place for place, child in matches.items()}
    after = [matches[place] for place in sorted(matches)]
    before = [child for child in old if child in partners]
    edit.moved.update(dict.fromkeys(child for child in displaced(after, before, after) if not is_comment(child)))
    for child in before:
        if not is_comment(child):
            tell_places(edit, child, new[partners[child]], attributes=attributes)


def reconcile(edit: Edit, old: Element, new: Element) -> None:
    """Make `old` equal to `new` with few changes. `new` is not modified."""
    left = _take_away(edit, old, new)
    if left is not None:
        _complete(edit, left)


def _take_away(edit: Edit, old: Element, new: Element) -> _Left | None:
    """Remove everything that `new` lacks, and return the remaining work, or None if the elements are equal.

    All removals come first and in document order, so that their paths are valid when the patch set is applied.
    """
    if etree.tostring(old) == etree.tostring(new):
        return None
    before, wanted = list(old), list(new)
    matches = _matches(before, wanted)
    partners = {child: wanted[place] for place, child in matches.items()}
    inner = []
    for child in before:
        partner = partners.get(child)
        if partner is None:
            edit.remove(child)
        elif not is_comment(child) and (left := _take_away(edit, child, partner)) is not None:
            inner.append(left)
    return _Left(old, new, matches, inner)


def _complete(edit: Edit, left: _Left) -> None:
    old = left.old
    _take_attributes(edit, old, left.new)
    here = next(iter(old), None)  # The first child that is not in its final position yet.
    for place, child in enumerate(left.new):
        match = left.matches.get(place)
        if match is None:
            edit.put(old, here, copy.deepcopy(child))
            continue
        if is_comment(match):
            while (
                here is not None and here is not match
            ):  # Only elements are in between, because the comments that are kept stay in order.
                following = here.getnext()
                edit.move(here, None)
                here = following
        elif here is not match:
            edit.move(match, here)
            continue
        here = match.getnext()
    for each in left.inner:
        _complete(edit, each)


def _matches(before: list[Element], wanted: list[Element]) -> dict[int, Element]:
    """Return the existing children that are kept, keyed by their positions among the new children."""
    old_keys, new_keys = [(_key(child), child) for child in before], [(_key(child), child) for child in wanted]
    ambiguous = _ambiguous(old_keys) | _ambiguous(new_keys)
    if ambiguous:
        ambiguous -= _equal_groups(old_keys, new_keys, ambiguous)
    places: dict[tuple[str, str], deque[int]] = {}
    for place, (key, child) in enumerate(new_keys):
        if not is_comment(child) and key not in ambiguous:
            places.setdefault(key, deque()).append(place)
    found = {places[key].popleft(): child for key, child in old_keys if not is_comment(child) and places.get(key)}
    if any(is_comment(child) for child in before):
        found |= _staying_comments(before, wanted, found)
    return found


def _staying_comments(before: list[Element], wanted: list[Element], staying: dict[int, Element]) -> dict[int, Element]:
    """Return the comments that are kept, keyed by their new positions.

    A comment stays with the element that it precedes, or else at its position, as long as the kept comments stay in
    order.
    """
    places: dict[tuple[str, Element | None], deque[int]] = {}
    next_one: Element | None = None
    for place in range(len(wanted) - 1, -1, -1):
        if is_comment(wanted[place]):
            places.setdefault((wanted[place].text or "", next_one), deque()).appendleft(place)
        next_one = staying.get(place, next_one)
    kept = set(staying.values())
    owners: list[tuple[Element, Element | None]] = []
    next_one = None
    for child in reversed(before):
        if is_comment(child):
            owners.append((child, next_one))
        elif child in kept:
            next_one = child
    found: dict[int, Element] = {}
    stood = {child: place for place, child in enumerate(before)}
    last = -1
    for child, owner in reversed(owners):
        offered = places.get((child.text or "", owner), deque())
        while offered and offered[0] <= last:
            offered.popleft()
        place = offered.popleft() if offered else stood[child]
        if last < place < len(wanted) and is_comment(wanted[place]) and wanted[place].text == child.text:
            last = place
            found[last] = child
    return found


def _take_attributes(edit: Edit, target: Element, source: Element) -> None:
    for name, _ in attributes_of(target):
        if name not in source.attrib:
            edit.set(target, name, None)
    for name, value in attributes_of(source):
        edit.set(target, name, value)


def _key(child: Element) -> tuple[str, str]:
    if is_comment(child):
        return ("comment()", "")
    id = child.get("id")
    if id is None:
        id = child.get("id-ref")
        return (str(child.tag), "" if id is None else "&" + id)
    return (str(child.tag), "=" + id)


def _ambiguous(children: list[tuple[tuple[str, str], Element]]) -> set[tuple[str, str]]:
    return {key for key, count in Counter(key for key, _ in children).items() if count > 1}


def _equal_groups(
    before: list[tuple[tuple[str, str], Element]],
    wanted: list[tuple[tuple[str, str], Element]],
    keys: set[tuple[str, str]],
) -> set[tuple[str, str]]:
    """Return the keys of the groups of indistinguishable siblings that are equal in both documents, and so can be kept."""
    old, new = _texts(before, keys), _texts(wanted, keys)
    return {key for key in keys if old.get(key) == new.get(key)}


def _texts(
    children: list[tuple[tuple[str, str], Element]], keys: set[tuple[str, str]]
) -> dict[tuple[str, str], list[bytes]]:
    found: dict[tuple[str, str], list[bytes]] = {}
    for key, child in children:
        if key in keys:
            found.setdefault(key, []).append(etree.tostring(child))
    return found


def patch(cib: Cib, patch_xml: bytes, *, versioned: bool = True, takes_version: bool = True) -> CibResult:
    """Apply a patch set atomically. Afterwards the document has the patch set's target version.

    If `versioned` is false, it applies to a document of any version. If `takes_version` is false, the version changes
    only as far as the patch set's own changes say.
    """
    edit = Edit(cib)
    source = cib.version
    problem = patch_edit(edit, patch_xml, versioned=versioned, takes_version=takes_version)
    if problem is not None:
        edit.undo()
        return problem
    return CibResult(
        rc=ExitCode.OK,
        patch=edit.patch(source),
        config_changed=edit.is_durable(source),
        changed=edit.changed,
    )


def for_any_version(patch_xml: bytes) -> bytes:
    """Remove the versions from the changes of a patch set that names no version (`crm_diff --no-version`).

    Such a patch set is meant for any version. But if an attribute of the root has changed, it repeats all root
    attributes, including the versions of the file that it was made from.
    """
    try:
        element = parse_fragment(patch_xml)
    except CibError:
        return patch_xml  # The code that applies the patch set reports the error.
    if element.tag != "diff" or element.find("version") is not None:
        return patch_xml
    for change in element.iterfind("change[@path='/cib']"):
        result = change.find("change-result")
        if result is not None and change.find("change-list") is not None:
            change.remove(result)
    text: bytes = etree.tostring(element, encoding="utf-8", xml_declaration=False)
    return text


def patch_edit(edit: Edit, patch_xml: bytes, *, versioned: bool = True, takes_version: bool = True) -> CibResult | None:
    """Apply a patch set through `edit`. Return the failure if there is one; the caller must then undo the edit."""
    try:
        element = parse_fragment(patch_xml)
    except CibError as error:
        return failure(ExitCode.CONFIG, error.report.what, error.report)
    if element.tag != "diff" or element.get("format") not in ("2", None):
        form = repr(element.get("format"))
        return failure(ExitCode.DATAERR, say("configuration.no-patch", element=str(element.tag), format=form))
    problem = _check_source(edit.cib, element) if versioned else None
    if problem is not None:
        return problem
    problem = _apply_changes(edit, element)
    if problem is not None:
        return problem
    target = element.find("version/target")
    if target is not None and versioned and takes_version:
        for part in _VERSION_PARTS:
            if (value := target.get(part)) is not None:
                edit.set(edit.cib.root, part, value)
    digest = element.get("digest")
    if digest is not None and edit.cib.digest() != digest:
        return failure(ExitCode.ERROR, say("configuration.patch-digest", digest=digest))
    return None


def _check_source(cib: Cib, element: Element) -> CibResult | None:
    """Check the patch set's source version. A part that it omits matches anything: without num_updates, the status may
    have changed.
    """
    source = element.find("version/source")
    if source is None:
        return None
    try:
        wanted = CibVersion(*(int(source.get(part, "0")) for part in _VERSION_PARTS))
    except ValueError:
        return failure(ExitCode.DATAERR, say("configuration.patch-version"))
    have = CibVersion(*(getattr(cib.version, part) if part in source.attrib else 0 for part in _VERSION_PARTS))
    if have > wanted:
        return failure(ExitCode.OLD, say("configuration.patch-older", start=str(wanted), present=str(have)))
    if have < wanted:
        return failure(ExitCode.ERROR, say("configuration.patch-ahead", start=str(wanted), present=str(have)))
    return None


def _apply_changes(edit: Edit, element: Element) -> CibResult | None:
    placing: list[tuple[int, int, Element, Element]] = []
    finder = Finder(edit.cib.root)
    for order, change in enumerate(element.iterchildren("change")):
        operation, path = change.get("operation"), change.get("path")
        if operation is None:
            continue
        if path is None:
            return failure(
                ExitCode.DATAERR, say("configuration.patch-path", line=line_of(change) or 0, operation=operation)
            )
        position = _position(change)
        target = finder.find(path, position if operation == "delete" else None)
        if operation == "delete":
            if target is not None and target is not edit.cib.root:
                finder.leaves(target)
                edit.remove(target)
            continue
        if target is None:
            return failure(ExitCode.ERROR, say("configuration.patch-nothing", path=path))
        if operation == "modify":
            before = keys_of(target)
            _apply_attributes(edit, target, change)
            finder.renamed(target, before)
        elif operation in ("create", "move"):
            placing.append((position if position is not None else 1 << 30, order, change, target))
        else:
            return failure(
                ExitCode.DATAERR, say("configuration.patch-operation", line=line_of(change) or 0, operation=operation)
            )
    _place(edit, [entry[2:] for entry in sorted(placing, key=lambda entry: entry[:2])])
    return None


def _place(edit: Edit, placing: list[tuple[Element, Element]]) -> None:
    """Apply the creations and moves, which are sorted by position.

    All elements that will move are first parked at the end, because the positions refer to the finished document.
    """
    rows: dict[Element, _Row] = {}
    placed: set[Element] = set()
    for change, target in placing:
        parent = target.getparent()
        if change.get("operation") == "move" and parent is not None:
            edit.move(target, None)
            _row(rows, parent).aside += 1
    for change, target in placing:
        position = _position(change)
        moving = change.get("operation") == "move"
        parent = target.getparent() if moving else target
        if parent is None:
            continue
        row = _row(rows, parent)
        place = row.settled if position is None else min(position, row.settled)
        if moving:
            row.aside -= 1
            if (
                target in placed or place < 0
            ):  # This happens only if an element is named twice. The outcome must be the same in every release.
                others = [each for each in parent if each is not target]
                edit.move(target, others[place] if -len(others) <= place < len(others) else None, always=place < 0)
                row.note(None, 0)
            else:
                edit.move(target, row.at(place))
                row.note(target, place)
            placed.add(target)
        else:
            for child in list(change)[:1]:
                made = copy.deepcopy(child)
                edit.put(parent, row.at(place), made)
                row.count += 1
                row.note(made, place)


def _row(rows: dict[Element, _Row], parent: Element) -> _Row:
    if parent not in rows:
        rows[parent] = _Row(parent)
    return rows[parent]


class _Row:
    """The children of an element, for insertions at ascending positions. Each lookup continues from the previous one."""

    __slots__ = ("_last", "_parent", "_place", "aside", "count")

    def __init__(self, parent: Element) -> None:
        self._parent = parent
        self._last: Element | None = None
        self._place = 0
        self.count = len(parent)
        self.aside = 0  # The number of children that are parked at the end.

    @property
    def settled(self) -> int:
        return self.count - self.aside

    def at(self, place: int) -> Element | None:
        if not -self.count <= place < self.count:
            return None
        if self._last is None or place < self._place:
            return self._parent[place]
        found: Element | None = self._last
        for _ in range(place - self._place):
            found = found.getnext() if found is not None else None
        return found

    def note(self, element: Element | None, place: int) -> None:
        self._last, self._place = element, place


def _position(change: Element) -> int | None:
    text = change.get("position")
    return whole(text) if text is not None and text.isdecimal() else None


def _apply_attributes(edit: Edit, target: Element, change: Element) -> None:
    result = change.find("change-result")
    if result is not None and len(result):
        _take_attributes(edit, target, result[0])
        return
    for entry in change.iterfind("change-list/change-attr"):
        name = entry.get("name")
        if name is not None:
            edit.set(target, name, None if entry.get("operation") == "unset" else entry.get("value", ""))


__all__ = ["diff", "for_any_version", "new_patchset", "patch", "patch_edit", "reconcile"]
