"""A refused form is merged into the present definition by identity, and never by position."""

from __future__ import annotations

import json

import pytest

from quorate.console.configuration_values import Definition, FencingLevel
from quorate.console.pages.forms.merging import MergedForm, merge_form
from quorate.console.pages.forms.submission import SHOWN, edit_of, form_values, member_names
from quorate.model.masking.masks import HIDDEN


def merged(base: dict[str, str], sent: dict[str, str], present: dict[str, str], **options: bool) -> MergedForm:
    submitted = {**dict.fromkeys(base, ""), **sent, SHOWN: json.dumps(base)}
    return merge_form(submitted, present, is_outdated=True, **{"has_one_member": False, **options})


def members(names: str) -> dict[str, str]:
    return {f"member.{number}": name for number, name in enumerate(names)}


def levels(*rows: str) -> dict[str, str]:
    """Return the fields of fencing levels that are numbered by their position, as the shell does."""
    parts = (dict(zip(("target", "index", "devices"), row.split(), strict=True)) for row in rows)
    definition = Definition(
        id="",
        kind="",
        text="",
        levels=tuple(FencingLevel(id=f"f-{number}", **part) for number, part in enumerate(parts)),
    )
    return form_values(definition)


@pytest.mark.parametrize(
    ("base", "own", "present", "expected"),
    [
        ("ab", "abx", "aby", "abyx"),
        ("ab", "axb", "yab", "yaxb"),
        ("ab", "abx", "abx", "abx"),
        ("ab", "ab", "bya", "bya"),
        ("abc", "ac", "yabc", "yac"),
        ("abc", "abcx", "bc", "bcx"),
        ("abc", "ab", "bc", "b"),
        ("abc", "cba", "aybc", "cyba"),
        ("abc", "abxc", "cab", "xcab"),
    ],
)
def test_members_are_merged_by_name(base: str, own: str, present: str, expected: str) -> None:
    form = merged(members(base), members(own), members(present))
    assert "".join(member_names(members(present) | form.changes)) == expected
    assert bool(form.notes) == (own not in (base, present))


def test_a_clone_keeps_one_member_and_shows_the_other() -> None:
    form = merged(members("a"), members("x"), members("y"), has_one_member=True)
    assert member_names(form.changes) == ["x"] and form.notes["member.0"].fields == {"value": "y"}


def test_an_edit_follows_its_level_when_the_shell_numbers_them_anew() -> None:
    base, present = levels("n1 1 a", "n1 2 b"), levels("n2 1 c", "n1 1 a", "n1 2 b")
    form = merged(base, levels("n1 1 x", "n1 2 b"), present)
    edit = edit_of(present | form.changes | {SHOWN: json.dumps(present)}, "fencing_topology", None)
    assert [level.devices for level in edit.levels or ()] == ["c", "x", "b"] and not form.notes


def test_removing_a_row_that_the_other_side_has_changed_shows_that_change() -> None:
    base = {"op.m.name": "monitor", "op.m.interval": "10s", "op.m.timeout": "20s"}
    form = merged(base, base | {"op.m.name": ""}, base | {"op.m.timeout": "90s"})
    assert form.changes["op.m.name"] == "" and form.notes["op.m.timeout"].fields == {"value": "90s"}


def test_a_field_that_the_other_side_has_cleared_says_so() -> None:
    form = merged({"a.score": "1"}, {"a.score": "2"}, {})
    assert form.changes["a.score"] == "2" and form.notes["a.score"].code == "forms.other-cleared"


def operation(row: str, **columns: str) -> dict[str, str]:
    return {f"op.{row}.{column}": value for column, value in columns.items()}


@pytest.mark.parametrize(("name", "typed", "stored"), [("start", "", "0s"), ("monitor", "60", "1min")])
def test_both_sides_add_one_operation_in_different_spellings(name: str, typed: str, stored: str) -> None:
    sent = operation("+0", name=name, interval=typed, timeout="40s")
    form = merged({}, sent, operation("theirs", name=name, interval=stored, timeout="90s"))
    assert form.changes["op.theirs.timeout"] == "40s" and "op.+0.name" not in form.changes
    assert form.notes["op.theirs.timeout"].fields == {"value": "90s"}


@pytest.mark.parametrize(("column", "value"), [("timeout", "40s"), ("name", "")])
def test_an_edit_follows_an_operation_that_got_a_new_id_with_its_interval(column: str, value: str) -> None:
    base = operation("m-10", name="monitor", interval="10s")
    form = merged(base, base | {f"op.m-10.{column}": value}, operation("m-15", name="monitor", interval="15s"))
    assert {field: text for field, text in form.changes.items() if "." in field} == {f"op.m-15.{column}": value}


def test_an_edit_does_not_pass_to_the_monitor_of_another_role() -> None:
    base = operation("m-10", name="monitor", interval="10s", role="Promoted")
    form = merged(base, base | {"op.m-10.timeout": "40s"}, operation("m-15", name="monitor", interval="15s"))
    assert form.changes["op.+0.role"] == "Promoted" and form.notes["op.+0.name"].code == "forms.other-removed"


def test_a_password_inside_a_value_may_have_changed_too() -> None:
    shown = {"p.url": f"https://anna:{HIDDEN}@db/"}
    assert merged(shown, {"p.url": "https://anna:old@db2/"}, shown).notes["p.url"].code == "forms.other-secret"
