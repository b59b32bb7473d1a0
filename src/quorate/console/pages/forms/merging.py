"""Merges a refused form into the present definition, so that sending it again undoes nobody's change unnoticed.

Three states take part: what the form showed (`base`), what the user sent, and what the configuration has now. Nothing is
matched by its position. A member is known by its name, an operation by its name, interval and role, and a fencing level
by its target and number. Where both sides have changed the same thing, the user's value stays in the field, and a note
gives the other one.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Mapping, Sequence

import msgspec

from quorate.model.dates.time import parse_interval_ms
from quorate.model.masking.masks import HIDDEN
from quorate.model.sentences import Sentence, say

from .submission import (
    LEVEL,
    MEMBER,
    NEW_ROW,
    OPERATION,
    FormValues,
    changed_values,
    is_secret_field,
    member_names,
    row_names,
    shown_values,
)

_Row = dict[str, str]
_Rows = Mapping[str, _Row]
# The fields that identify a row. Clearing the first one removes the row.
_KEY_FIELDS: Mapping[str, tuple[str, ...]] = {OPERATION: ("name", "interval", "role"), LEVEL: ("target", "index")}


class MergedForm(msgspec.Struct, frozen=True):
    """The user's changes relative to the present values, and notes on the other side's changes. Both are by field."""

    changes: dict[str, str] = {}
    notes: dict[str, Sentence] = {}


def merge_form(submitted: FormValues, present: FormValues, *, is_outdated: bool, has_one_member: bool) -> MergedForm:
    """Return the merged form. `is_outdated` means that the configuration has changed since the form was shown."""
    base, changes, merged = shown_values(submitted), changed_values(submitted), MergedForm()
    for field, value in changes.items():
        if not field.startswith((MEMBER, *_KEY_FIELDS)):
            _merge_field(merged, field, base.get(field, ""), value, present.get(field, ""))
        if is_outdated and field in present:  # A mask does not show whether the secret behind it has changed.
            if is_secret_field(field) or (HIDDEN in present[field] and field not in merged.notes):
                merged.notes[field] = say("forms.other-secret")
    _merge_members(merged, member_names(base), member_names(submitted), member_names(present), has_one_member)
    for prefix in _KEY_FIELDS:
        _merge_rows(merged, prefix, _rows(base, prefix), _rows(changes, prefix), _rows(present, prefix))
    return merged


def _merge_field(merged: MergedForm, field: str, base: str, own: str, present: str) -> None:
    merged.changes[field] = own
    if present not in (base, own):
        merged.notes[field] = _describe_value(present)


def _describe_value(value: str) -> Sentence:
    return say("forms.other-value", value=value) if value else say("forms.other-cleared")


def _merge_members(
    merged: MergedForm, base: Sequence[str], own: Sequence[str], present: Sequence[str], has_one_member: bool
) -> None:
    if own == base:
        return
    names = own if present == base or has_one_member else _merge_lists(base, own, present)
    for number, (name, _) in enumerate(itertools.zip_longest(names, present, fillvalue="")):
        merged.changes[f"{MEMBER}{number}"] = name
    if present not in (base, own):
        note = _describe_value("".join(present)) if has_one_member else say("forms.other-members", names=tuple(present))
        merged.notes[f"{MEMBER}0"] = note


def _merge_lists(base: Sequence[str], own: Sequence[str], present: Sequence[str]) -> list[str]:
    """Return `present` with the removals, the new order and the additions that lead from `base` to `own`."""
    own = list(dict.fromkeys(own))
    names = [name for name in present if name in own or name not in base]
    kept = [name for name in own if name in base and name in names]
    if kept != [name for name in base if name in kept]:
        reordered = iter(kept)
        names = [next(reordered) if name in kept else name for name in names]
    for number, name in enumerate(own):
        if name not in base and name not in names:
            successors = (names.index(later) for later in own[number + 1 :] if later in names)
            names.insert(next(successors, len(names)), name)
    return names


def _rows(values: FormValues, prefix: str) -> dict[str, _Row]:
    rows: dict[str, _Row] = {name: {} for name in row_names(values, prefix)}
    for field, value in values.items():
        if field.startswith(prefix):
            name, _, column = field.removeprefix(prefix).rpartition(".")
            rows[name][column] = value
    return rows


def _merge_rows(merged: MergedForm, prefix: str, base: _Rows, changes: _Rows, present: _Rows) -> None:
    key_fields = _KEY_FIELDS[prefix]
    added = {name: row for name, row in changes.items() if name not in base}
    counterparts = _match_rows(base, added, present, prefix)
    free_names = (name for number in itertools.count() if (name := f"{NEW_ROW}{number}") not in added)
    for name, changed in changes.items():
        old = base.get(name, {})
        is_removal = changed.get(key_fields[0]) == ""
        if (counterpart := counterparts.get(name)) is not None:
            _merge_row(merged, f"{prefix}{counterpart}.", old, changed, present[counterpart], is_removal)
        elif not is_removal:
            new_name = name if name in added else next(free_names)
            merged.changes.update({f"{prefix}{new_name}.{column}": value for column, value in (old | changed).items()})
            if old:
                merged.notes[f"{prefix}{new_name}.{key_fields[0]}"] = say("forms.other-removed")


def _merge_row(merged: MergedForm, prefix: str, base: _Row, changed: _Row, present: _Row, is_removal: bool) -> None:
    for column in {**base, **changed, **present}:
        old, new = base.get(column, ""), present.get(column, "")
        if column in changed:
            _merge_field(merged, prefix + column, old, changed[column], new)
        elif is_removal and new != old:
            merged.notes[prefix + column] = _describe_value(new)


def _match_rows(base: _Rows, added: _Rows, present: _Rows, prefix: str) -> dict[str, str]:
    """Return the name that each row has in `present`, if it is there.

    A row's id is only the second choice, because the shell renumbers the fencing levels whenever it sets them, and
    names an operation after its interval.
    """
    key_fields, rows = _KEY_FIELDS[prefix], {**base, **added}
    matches: dict[str, str] = {}

    def match(names: Iterable[str], columns: Sequence[str], *, by_id: bool = False) -> None:
        for name in (name for name in names if name not in matches):
            free = (other for other in present if other not in matches.values() and (other == name or not by_id))
            equals = (other for other in free if _key(present[other], columns) == _key(rows[name], columns))
            if (other := next(equals, None)) is not None:
                matches[name] = other

    match(base, key_fields, by_id=True)
    match(rows, key_fields)
    match(base, key_fields[:1], by_id=True)
    if prefix == OPERATION:
        match(base, ("name", "role"))
    return matches


def _key(row: _Row, columns: Sequence[str]) -> list[str | int | None]:
    """Return the values of these columns. An interval has many spellings, and none means 0."""
    return [
        parse_interval_ms(row.get(column) or "0") if column == "interval" else row.get(column, "") for column in columns
    ]
