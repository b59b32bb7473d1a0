# Derived from Pacemaker (patchset.c): _apply_changes, _place_arrivals.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Create a version 2 patch set from two documents, and apply one to a document.

`reconcile_element` turns one document into another with a small `Edit`, and the patch set is the record of that edit.
Siblings are matched by tag and ID; indistinguishable ones are removed and recreated together. A patch set can name a
comment only by its position, and only to delete it. So a comment is never moved: it stays where it is, or is deleted
and recreated.

Source: the output of `crm_diff`, and what `cibadmin --patch` does with it.
"""

from __future__ import annotations

import copy
from collections import Counter, deque
from itertools import chain, islice
from typing import NamedTuple

import msgspec
from lxml import etree

from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.values import parse_digits

from .document import Cib, CibError, CibVersion, Element, attributes_of, is_comment, line_of, parse_fragment
from .edit import Edit, new_patchset
from .outcome import CibResult, failure_result
from .patch_paths import PathFinder, displaced_attributes, displaced_siblings, index_keys

_VERSION_PARTS = ("admin_epoch", "epoch", "num_updates")
_END_POSITION = 1 << 30  # The position of a change that names none.


def create_patchset(old: Cib, new: Cib, *, with_digest: bool = False, all_moves: bool = False) -> bytes:
    """Return the patch set from `old` to `new`. Attributes keep their order from `old`, so the digest is valid only if
    the orders agree.

    With `all_moves`, the patch set is written as Pacemaker's crm_diff writes it. If two elements swapped positions,
    both are then listed as moved. Reordered attributes are listed too, unless `with_digest` is set. The effect of the
    patch set is the same.
    """
    working_copy = old.copy()
    edit = Edit(working_copy)
    if all_moves:
        record_moves(edit, working_copy.root, new.root, include_attributes=not with_digest)
    reconcile_element(edit, working_copy.root, new.root)
    text = edit.patch(old.version)
    if not with_digest:
        return text
    element = etree.fromstring(text)
    element.set("digest", working_copy.digest())
    text_with_digest: bytes = etree.tostring(element, encoding="utf-8", xml_declaration=False)
    return text_with_digest


class _PendingWork(msgspec.Struct, frozen=True, eq=False):
    """The work that remains for an element after everything that `new` lacks has been removed from it."""

    old: Element
    new: Element
    matches: dict[int, Element]  # For each position among the new children, the old child that is kept for it.
    child_work: list[_PendingWork]


def record_moves(edit: Edit, old: Element, new: Element, *, include_attributes: bool) -> None:
    """Make the edit list all children, and optionally attributes, that have another position in `new`. Call this before
    `reconcile_element`.
    """
    if include_attributes and (names := displaced_attributes(attributes_of(old), attributes_of(new))):
        edit.set_ordered_attributes(old, attributes_of(new), names)
    matches = _match_children(list(old), list(new))
    partners = {child: position for position, child in matches.items()}
    after = [matches[position] for position in sorted(matches)]
    before = [child for child in old if child in partners]
    edit.moved.update(
        dict.fromkeys(child for child in displaced_siblings(after, before, after) if not is_comment(child))
    )
    for child in before:
        if not is_comment(child):
            record_moves(edit, child, new[partners[child]], include_attributes=include_attributes)


def reconcile_element(edit: Edit, old: Element, new: Element) -> None:
    """Make `old` equal to `new` with few changes. `new` is not modified."""
    pending = _remove_obsolete(edit, old, new)
    if pending is not None:
        _apply_pending_work(edit, pending)


def _remove_obsolete(edit: Edit, old: Element, new: Element) -> _PendingWork | None:
    """Remove everything that `new` lacks, and return the remaining work, or None if the elements are equal.

    All removals come first and in document order, so that their paths are valid when the patch set is applied.
    """
    if etree.tostring(old) == etree.tostring(new):
        return None
    old_children, new_children = list(old), list(new)
    matches = _match_children(old_children, new_children)
    partners = {child: new_children[position] for position, child in matches.items()}
    child_work = []
    for child in old_children:
        partner = partners.get(child)
        if partner is None:
            edit.remove(child)
        elif not is_comment(child) and (pending := _remove_obsolete(edit, child, partner)) is not None:
            child_work.append(pending)
    return _PendingWork(old, new, matches, child_work)


def _apply_pending_work(edit: Edit, pending: _PendingWork) -> None:
    old = pending.old
    _copy_attributes(edit, old, pending.new)
    cursor = next(iter(old), None)  # The first child that is not in its final position yet.
    for position, child in enumerate(pending.new):
        match = pending.matches.get(position)
        if match is None:
            edit.insert_before(old, cursor, copy.deepcopy(child))
            continue
        if is_comment(match):
            # Move the elements before this comment out of the way. No comment is among them, because kept comments stay
            # in order.
            while cursor is not None and cursor is not match:
                next_sibling = cursor.getnext()
                edit.move(cursor, None)
                cursor = next_sibling
        elif cursor is not match:
            edit.move(match, cursor)
            continue
        cursor = match.getnext()
    for child_work in pending.child_work:
        _apply_pending_work(edit, child_work)


def _match_children(old_children: list[Element], new_children: list[Element]) -> dict[int, Element]:
    """Return the existing children that are kept, keyed by their positions among the new children."""
    old_keys, new_keys = (
        [(_sibling_key(child), child) for child in old_children],
        [(_sibling_key(child), child) for child in new_children],
    )
    ambiguous_keys = _duplicate_keys(old_keys) | _duplicate_keys(new_keys)
    if ambiguous_keys:
        ambiguous_keys -= _equal_groups(old_keys, new_keys, ambiguous_keys)
    positions: dict[tuple[str, str], deque[int]] = {}
    for position, (key, child) in enumerate(new_keys):
        if not is_comment(child) and key not in ambiguous_keys:
            positions.setdefault(key, deque()).append(position)
    matches = {
        positions[key].popleft(): child for key, child in old_keys if not is_comment(child) and positions.get(key)
    }
    if any(is_comment(child) for child in old_children):
        matches |= _match_comments(old_children, new_children, matches)
    return matches


def _match_comments(
    old_children: list[Element], new_children: list[Element], kept_elements: dict[int, Element]
) -> dict[int, Element]:
    """Return the comments that are kept, keyed by their new positions.

    A comment stays with the element that it precedes, or else at its position, as long as the kept comments stay in
    order.
    """
    positions: dict[tuple[str, Element | None], deque[int]] = {}
    next_kept: Element | None = None
    for position in range(len(new_children) - 1, -1, -1):
        if is_comment(new_children[position]):
            positions.setdefault((new_children[position].text or "", next_kept), deque()).appendleft(position)
        next_kept = kept_elements.get(position, next_kept)
    kept_children = set(kept_elements.values())
    # Each old comment, with the kept element that it precedes.
    comment_anchors: list[tuple[Element, Element | None]] = []
    next_kept = None
    for child in reversed(old_children):
        if is_comment(child):
            comment_anchors.append((child, next_kept))
        elif child in kept_children:
            next_kept = child
    kept_comments: dict[int, Element] = {}
    old_positions = {child: position for position, child in enumerate(old_children)}
    last_position = -1
    for child, anchor in reversed(comment_anchors):
        candidates = positions.get((child.text or "", anchor), deque())
        while candidates and candidates[0] <= last_position:
            candidates.popleft()
        position = candidates.popleft() if candidates else old_positions[child]
        if (
            last_position < position < len(new_children)
            and is_comment(new_children[position])
            and new_children[position].text == child.text
        ):
            last_position = position
            kept_comments[last_position] = child
    return kept_comments


def _copy_attributes(edit: Edit, target: Element, source: Element) -> None:
    for name, _ in attributes_of(target):
        if name not in source.attrib:
            edit.set(target, name, None)
    for name, value in attributes_of(source):
        edit.set(target, name, value)


def _sibling_key(child: Element) -> tuple[str, str]:
    """Return the key by which a child is matched: its tag, and "=" plus its ID, "&" plus its id-ref, or ""."""
    if is_comment(child):
        return ("comment()", "")
    id = child.get("id")
    if id is None:
        id = child.get("id-ref")
        return (str(child.tag), "" if id is None else "&" + id)
    return (str(child.tag), "=" + id)


def _duplicate_keys(children: list[tuple[tuple[str, str], Element]]) -> set[tuple[str, str]]:
    return {key for key, count in Counter(key for key, _ in children).items() if count > 1}


def _equal_groups(
    old_children: list[tuple[tuple[str, str], Element]],
    new_children: list[tuple[tuple[str, str], Element]],
    keys: set[tuple[str, str]],
) -> set[tuple[str, str]]:
    """Return the keys of the groups of indistinguishable siblings that are equal in both documents, and so can be kept."""
    old, new = _serialize_by_key(old_children, keys), _serialize_by_key(new_children, keys)
    return {key for key in keys if old.get(key) == new.get(key)}


def _serialize_by_key(
    children: list[tuple[tuple[str, str], Element]], keys: set[tuple[str, str]]
) -> dict[tuple[str, str], list[bytes]]:
    texts: dict[tuple[str, str], list[bytes]] = {}
    for key, child in children:
        if key in keys:
            texts.setdefault(key, []).append(etree.tostring(child))
    return texts


def apply_patchset(
    cib: Cib, patch_xml: bytes, *, check_version: bool = True, adopt_target_version: bool = True
) -> CibResult:
    """Apply a patch set atomically. Afterwards the document has the patch set's target version.

    If `check_version` is false, it applies to a document of any version. If `adopt_target_version` is false, the
    version changes only as far as the patch set's own changes say.
    """
    edit = Edit(cib)
    source = cib.version
    problem = apply_patchset_to_edit(
        edit, patch_xml, check_version=check_version, adopt_target_version=adopt_target_version
    )
    if problem is not None:
        edit.undo()
        return problem
    return CibResult(
        rc=ExitCode.OK,
        patch=edit.patch(source),
        config_changed=edit.must_be_persisted(source),
        changed=edit.has_changes,
    )


def strip_root_versions(patch_xml: bytes) -> bytes:
    """Remove the versions from the changes of a patch set that names no version (`crm_diff --no-version`).

    Such a patch set is meant for any version. But if an attribute of the root has changed, it repeats all root
    attributes, including the versions of the file that it was made from.
    """
    try:
        patchset = parse_fragment(patch_xml)
    except CibError:
        return patch_xml  # The code that applies the patch set reports the error.
    if patchset.tag != "diff" or patchset.find("version") is not None:
        return patch_xml
    for change in patchset.iterfind("change[@path='/cib']"):
        result = change.find("change-result")
        if result is not None and change.find("change-list") is not None:
            change.remove(result)
    text: bytes = etree.tostring(patchset, encoding="utf-8", xml_declaration=False)
    return text


def apply_patchset_to_edit(
    edit: Edit, patch_xml: bytes, *, check_version: bool = True, adopt_target_version: bool = True
) -> CibResult | None:
    """Apply a patch set through `edit`. Return the failure if there is one; the caller must then undo the edit."""
    try:
        patchset = parse_fragment(patch_xml)
    except CibError as error:
        return failure_result(ExitCode.CONFIG, error.report.problem, error.report)
    if patchset.tag != "diff" or patchset.get("format") not in ("2", None):
        patch_format = repr(patchset.get("format"))
        return failure_result(
            ExitCode.DATAERR, say("configuration.no-patch", element=str(patchset.tag), format=patch_format)
        )
    problem = _check_source_version(edit.cib, patchset) if check_version else None
    if problem is not None:
        return problem
    problem = _apply_changes(edit, patchset)
    if problem is not None:
        return problem
    target = patchset.find("version/target")
    if target is not None and check_version and adopt_target_version:
        for part in _VERSION_PARTS:
            if (value := target.get(part)) is not None:
                edit.set(edit.cib.root, part, value)
    digest = patchset.get("digest")
    if digest is not None and edit.cib.digest() != digest:
        return failure_result(ExitCode.ERROR, say("configuration.patch-digest", digest=digest))
    return None


def _check_source_version(cib: Cib, patchset: Element) -> CibResult | None:
    """Check the patch set's source version. A part that it omits matches anything: without num_updates, the status may
    have changed.
    """
    source = patchset.find("version/source")
    if source is None:
        return None
    try:
        expected = CibVersion(*(int(source.get(part, "0")) for part in _VERSION_PARTS))
    except ValueError:
        return failure_result(ExitCode.DATAERR, say("configuration.patch-version"))
    current = CibVersion(*(getattr(cib.version, part) if part in source.attrib else 0 for part in _VERSION_PARTS))
    if current > expected:
        return failure_result(ExitCode.OLD, say("configuration.patch-older", start=str(expected), present=str(current)))
    if current < expected:
        return failure_result(
            ExitCode.ERROR, say("configuration.patch-ahead", start=str(expected), present=str(current))
        )
    return None


class _Arrival(NamedTuple):
    """A child that a patch set creates or moves, and its index in the finished parent."""

    position: int
    parent: Element
    child: Element
    is_move: bool


def _apply_changes(edit: Edit, patchset: Element) -> CibResult | None:
    """Apply the changes, or return the failure of the first faulty one. No path sees a creation or a move.

    Nodes of different releases apply the same patch set, so no result may change, even for one that no tool writes.
    """
    finder = PathFinder(edit.cib.root)
    arrivals: list[_Arrival] = []
    for change in patchset.iterfind("change[@operation]"):
        operation, path, line = change.get("operation", ""), change.get("path"), line_of(change) or 0
        if path is None:
            return failure_result(ExitCode.DATAERR, say("configuration.patch-path", line=line, operation=operation))
        position = _position(change)
        target = finder.find(path, position if operation == "delete" else None)
        if operation == "delete":
            if target is not None and target is not edit.cib.root:
                finder.on_remove(target)
                edit.remove(target)
        elif target is None:
            return failure_result(ExitCode.ERROR, say("configuration.patch-nothing", path=path))
        elif operation == "modify":
            old_keys = index_keys(target)
            _apply_attributes(edit, target, change)
            finder.on_attributes_changed(target, old_keys)
        elif operation == "create":
            arrivals += [_Arrival(position, target, copy.deepcopy(child), is_move=False) for child in list(change)[:1]]
        elif operation != "move":
            return failure_result(
                ExitCode.DATAERR, say("configuration.patch-operation", line=line, operation=operation)
            )
        elif (parent := target.getparent()) is not None:
            arrivals.append(_Arrival(position, parent, target, is_move=True))
    surviving = [arrival for arrival in arrivals if not arrival.is_move or arrival.child.getparent() is not None]
    _place_arrivals(edit, sorted(surviving, key=lambda arrival: arrival.position))
    return None


def _place_arrivals(edit: Edit, arrivals: list[_Arrival]) -> None:
    """Put each child at its position, lowest first. Children to be moved queue at the end, where no position counts."""
    queued = Counter(arrival.parent for arrival in arrivals if arrival.is_move)
    sizes = {parent: len(parent) for parent in dict.fromkeys(arrival.parent for arrival in arrivals)}
    for arrival in arrivals:
        if arrival.is_move:
            edit.move(arrival.child, None)
    placed: set[Element] = set()
    latest: dict[Element, tuple[int, Element]] = {}  # Counting on from a parent's latest arrival keeps the time linear.
    for position, parent, child, is_move in arrivals:
        index = min(position, sizes[parent] - queued[parent])  # It is negative if there are more moves than children.
        is_from_end = is_move and index < 0
        start = latest.pop(parent, None)
        if index == sizes[parent]:
            successor = None
        elif start is None or is_from_end or child in placed:
            others = [sibling for sibling in parent if sibling is not child]
            successor = others[index] if -len(others) <= index < len(others) else None
        else:
            successor = next(islice(chain([start[1]], start[1].itersiblings()), index - start[0], None), None)
        if is_move:
            edit.move(child, successor, always_record=is_from_end)
            queued[parent] -= 1
        else:
            edit.insert_before(parent, successor, child)
            sizes[parent] += 1
        placed.add(child)
        if not is_from_end:
            latest[parent] = index, child


def _position(change: Element) -> int:
    text = change.get("position")
    return parse_digits(text) if text is not None and text.isdecimal() else _END_POSITION


def _apply_attributes(edit: Edit, target: Element, change: Element) -> None:
    result = change.find("change-result")
    if result is not None and len(result):
        _copy_attributes(edit, target, result[0])
        return
    for entry in change.iterfind("change-list/change-attr"):
        name = entry.get("name")
        if name is not None:
            edit.set(target, name, None if entry.get("operation") == "unset" else entry.get("value", ""))


__all__ = [
    "create_patchset",
    "new_patchset",
    "apply_patchset",
    "apply_patchset_to_edit",
    "reconcile_element",
    "strip_root_versions",
]
