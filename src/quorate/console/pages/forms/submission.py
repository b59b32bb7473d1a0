"""Converts a definition into the values of a form's fields, and a submitted form into an edit.

A form carries the values that it first showed, in the hidden field `SHOWN`. Only fields that differ from them become
part of the edit. The field of a secret is always shown empty, and leaving it empty keeps the secret.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

import msgspec

from quorate.model.encoding.untrusted import decode_json
from quorate.model.secrets import names_a_secret

from ...cluster import RequestRefused
from ...configuration_values import Definition, Edit, EditableKind, FencingLevel, Operation
from ...reading.definitions import OPERATION_ATTRIBUTES
from ...web.elements import sanitize

FormValues = Mapping[str, str]
SHOWN = "shown"
# The prefixes of the field names. An operation's fields are named `op.ROW.FIELD`, where ROW is its id, or else `NEW_ROW`
# and a number.
PARAMETER, META, ATTRIBUTE, OPERATION, MEMBER, UNSET = "p.", "m.", "a.", "op.", "member.", "unset."
LEVEL = "level."  # The fields of a fencing level are named like those of an operation.
NEW_ROW = "+"
_LEVEL_FIELDS = ("target", "index", "devices")


def form_values(definition: Definition) -> dict[str, str]:
    """Return the values of the fields as a browser would send them back unchanged."""
    groups = ((PARAMETER, definition.parameters), (META, definition.meta), (ATTRIBUTE, definition.attributes))
    values = {prefix + name: value for prefix, pairs in groups for name, value in pairs.items()}
    values |= {f"{MEMBER}{number}": name for number, name in enumerate(definition.members)}
    for number, operation in enumerate(definition.operations):
        row = operation.id or f"{NEW_ROW}{number}"
        values |= {f"{OPERATION}{row}.{field}": getattr(operation, field) for field in OPERATION_ATTRIBUTES}
    for level in definition.levels:
        values |= {f"{LEVEL}{level.id}.{field}": getattr(level, field) for field in _LEVEL_FIELDS}
    return {name: sanitize(_with_plain_line_ends(value)) for name, value in values.items() if value}


def _with_plain_line_ends(text: str) -> str:
    return text.replace("\r\n", "\n").replace("\r", "\n")


def is_secret_field(field: str) -> bool:
    return field.startswith((PARAMETER, META)) and names_a_secret(field.partition(".")[2])


def shown_values(submitted: FormValues) -> dict[str, str]:
    """Return the values that the form has shown. Raises RequestRefused if the form is not one of the console's."""
    try:
        return decode_json(submitted.get(SHOWN, "").encode(), dict[str, str])
    except msgspec.MsgspecError:
        raise RequestRefused(400, "bad-form", "The form lacks the values that it has shown.") from None


def member_names(values: FormValues) -> list[str]:
    return [name for name in _without_prefix(values, MEMBER).values() if name]


def changed_values(submitted: FormValues) -> dict[str, str]:
    """Return the fields that the user has changed. Raises RequestRefused."""
    shown, changes = shown_values(submitted), {}
    for field, text in submitted.items():
        value = _with_plain_line_ends(text)
        if value != shown.get(field, "") and (value or not is_secret_field(field)):
            changes[field] = value
    return changes | dict.fromkeys(_without_prefix(submitted, UNSET), "")


def edit_of(submitted: FormValues, name: str, new_kind: EditableKind | None) -> Edit:
    """Return the edit that a submitted form asks for. It creates an object if `new_kind` is given."""
    changes = changed_values(submitted)
    return Edit(
        do="create" if new_kind else "update",
        id=name,
        kind=new_kind,
        agent=submitted.get("agent", "") if new_kind else "",
        group=submitted.get("group", "").strip(),
        parameters=_without_prefix(changes, PARAMETER),
        meta=_without_prefix(changes, META),
        attributes={name: value.strip() for name, value in _without_prefix(changes, ATTRIBUTE).items()},
        operations=tuple(_operations(submitted, is_new=bool(new_kind)))
        if _without_prefix(changes, OPERATION)
        else None,
        members=tuple(member_names(submitted)) if _without_prefix(changes, MEMBER) else None,
        levels=tuple(_levels(submitted)) if _without_prefix(changes, LEVEL) else None,
    )


def _without_prefix(values: FormValues, prefix: str) -> dict[str, str]:
    return {field.removeprefix(prefix): value for field, value in values.items() if field.startswith(prefix)}


def row_names(fields: Iterable[str], prefix: str) -> list[str]:
    rows = (field.removeprefix(prefix).rpartition(".")[0] for field in fields if field.startswith(prefix))
    return list(dict.fromkeys(rows))


def _operations(submitted: FormValues, *, is_new: bool) -> Iterator[Operation]:
    """Yield the operations. Clearing a name removes one, but an added row without a name is passed on, to be refused."""
    for row in row_names(submitted, OPERATION):
        fields = {field: submitted.get(f"{OPERATION}{row}.{field}", "").strip() for field in OPERATION_ATTRIBUTES}
        if fields["name"] or (not is_new and row.startswith(NEW_ROW) and any(fields.values())):
            yield Operation(id="" if row.startswith(NEW_ROW) else row, **fields)


def _levels(submitted: FormValues) -> Iterator[FencingLevel]:
    """Yield the fencing levels. A row without a target and devices is none."""
    for row in row_names(submitted, LEVEL):
        fields = {field: submitted.get(f"{LEVEL}{row}.{field}", "").strip() for field in _LEVEL_FIELDS}
        if fields["target"] or fields["devices"]:
            yield FencingLevel(id="" if row.startswith(NEW_ROW) else row, **fields)
