"""Test that every CIB operation is atomic, leaves a valid CIB, gives an accurate patch set, and updates the index."""

from __future__ import annotations

import hypothesis.strategies as st
from hypothesis import event, given
from lxml import etree

from quorate.model.cib import Cib, CibError, Edit, Operation, apply, apply_patchset, create_patchset, validate
from quorate.model.cib.document import Index, id_and_references
from quorate.model.cib.patchset import reconcile_element
from tests.examples import at_least
from tests.property.cib_operations_helpers import plain
from tests.property.cib_strategies import documents, operations


def fresh_index(cib: Cib) -> tuple[Index, Index]:
    ids: Index = {}
    references: Index = {}
    for element in cib.configuration.iter(etree.Element):
        id, targets = id_and_references(element)
        if id is not None:
            ids.setdefault(id, {})[element] = None
        for target in targets:
            references.setdefault(target, {})[element] = None
    return ids, references


@given(documents())
def test_a_cib_is_the_same_after_writing_and_reading(cib: Cib) -> None:
    for pretty in (False, True):
        again = Cib.parse(cib.serialize(pretty=pretty))
        assert again.serialize() == cib.serialize()
        assert again.digest() == cib.digest()
        assert again.config_digest() == cib.config_digest()
    assert not validate(cib)


@at_least(120)
@given(documents(), st.lists(operations(), max_size=6))
def test_any_operations_leave_a_valid_cib_with_the_right_version(cib: Cib, todo: list[Operation]) -> None:
    cib.ids()
    for operation in todo:
        before = cib.copy()
        text, version, digest = cib.serialize(), cib.version, cib.config_digest()
        outcome = apply(cib, operation)
        after = cib.serialize()
        event(f"{operation.kind} {int(outcome.rc)}{' changed' if outcome.changed else ''}")
        assert not validate(cib), operation
        assert cib.ids() == fresh_index(cib)[0]
        assert cib.references() == fresh_index(cib)[1]
        assert outcome.changed == (after != text)
        assert (outcome.patch is not None) == outcome.changed
        if outcome.rc:
            assert outcome.message
            assert not outcome.changed
        if outcome.changed:
            assert cib.version > version
            assert outcome.patch is not None
            replica = before.copy()
            result = apply_patchset(replica, outcome.patch)
            assert result.rc == 0, (operation, result, outcome.patch)
            assert plain(replica) == plain(cib), (operation, outcome.patch)
            assert not outcome.config_changed or result.config_changed
        configuration_same = etree.tostring(before.configuration) == etree.tostring(cib.configuration)
        assert (cib.config_digest() == digest) == configuration_same
        if not configuration_same:
            assert outcome.config_changed
            assert cib.version.num_updates == 0


@at_least(100)
@given(documents(), documents())
def test_a_diff_applied_as_a_patch_gives_the_new_cib(old: Cib, new: Cib) -> None:
    text = old.serialize()
    changes = create_patchset(old, new)
    assert old.serialize() == text
    outcome = apply_patchset(old, changes)
    assert outcome.rc == 0, outcome
    assert plain(old) == plain(new), changes


@given(documents(), documents())
def test_undo_restores_the_document_and_its_index(cib: Cib, other: Cib) -> None:
    text = cib.serialize()
    cib.ids()
    edit = Edit(cib)
    reconcile_element(edit, cib.root, other.root)
    edit.undo()
    assert cib.serialize() == text
    assert cib.ids() == fresh_index(cib)[0]
    assert cib.references() == fresh_index(cib)[1]


@given(st.binary(max_size=200) | st.text(max_size=60).map(lambda text: f"<cib>{text}</cib>".encode()))
def test_garbage_is_refused_with_a_message_and_a_remedy(data: bytes) -> None:
    try:
        Cib.parse(data)
    except CibError as error:
        assert error.report.message
        assert error.report.remedy


@given(documents(), st.data())
def test_a_damaged_cib_gives_reports_and_no_crash(cib: Cib, data: st.DataObject) -> None:
    text = bytearray(cib.serialize())
    for _ in range(data.draw(st.integers(1, 4))):
        text[data.draw(st.integers(0, len(text) - 1))] = data.draw(st.integers(0, 255))
    try:
        damaged = Cib.parse(bytes(text))
    except CibError as error:
        assert error.report.message
    else:
        for report in validate(damaged):
            assert report.message and report.remedy and report.location.element


@given(
    documents(),
    st.binary(max_size=100) | st.sampled_from((b"<diff/>", b'<diff format="2"><change operation="x"/></diff>')),
)
def test_a_refused_patch_changes_nothing(cib: Cib, data: bytes) -> None:
    text = cib.serialize()
    outcome = apply_patchset(cib, data)
    assert outcome.rc == 0 or cib.serialize() == text
