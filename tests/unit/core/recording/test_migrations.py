"""Tests that a checkpoint still loads after classes and attributes were added, renamed and removed. The classes here
represent two releases.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import Any

import msgspec
import pytest

from quorate.core.recording import checkpoint, migrations, tags
from quorate.core.recording.reading import CheckpointError
from quorate.core.recording.restoring import restore_manager
from tests.messages import pattern_of

from .tags_helpers import STARTED, new_manager


class Obsolete:
    def __init__(self) -> None:
        self.items = [1]

    def callback(self) -> None:
        """Do nothing. Another part holds a reference to this method."""


class ObsoleteValue(msgspec.Struct, frozen=True):
    number: int = 1


class Before(msgspec.Struct):
    first: Any
    second: Any = None


class After(msgspec.Struct):
    renamed: Any
    inserted: str = "default"
    first: Any = "default"


def record(monkeypatch: pytest.MonkeyPatch, value: object) -> bytes:
    """Return a checkpoint of an earlier release whose manager holds the value."""
    manager = new_manager()
    manager.held = value
    with monkeypatch.context() as earlier:
        for cls, tag in {Obsolete: "obsolete", ObsoleteValue: "obsolete-value", Before: "changing"}.items():
            earlier.setitem(tags.CLASS_TAGS, cls, tag)
        earlier.setitem(tags.METHOD_TAGS, Obsolete.callback, "obsolete.callback")
        return checkpoint.take_checkpoint(manager)


@pytest.fixture
def retired(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setitem(tags.CLASSES, "changing", Before)
    migrations.RETIRED_TAGS.update(added := {"obsolete", "obsolete-value", "obsolete.callback"})
    yield
    migrations.RETIRED_TAGS.difference_update(added)


def test_an_unknown_tag_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(CheckpointError, match=pattern_of("recordings.unknown-class", name="obsolete")):
        restore_manager(record(monkeypatch, Obsolete()))


@pytest.mark.usefixtures("retired")
@pytest.mark.parametrize(
    "value", [Obsolete(), ObsoleteValue(), Obsolete().callback, (1, (ObsoleteValue(),)), Before(Obsolete())]
)
def test_an_attribute_with_a_retired_value_is_dropped(monkeypatch: pytest.MonkeyPatch, value: object) -> None:
    assert not hasattr(restore_manager(record(monkeypatch, value)), "held")


@pytest.mark.usefixtures("retired")
def test_a_retired_value_is_left_out_of_containers_and_optional_fields(monkeypatch: pytest.MonkeyPatch) -> None:
    gone = ObsoleteValue()
    held = [gone, deque([1, gone]), {1, gone}, frozenset({1, gone}), {"a": gone, gone: 2, "b": 1}, Before(1, gone)]
    assert restore_manager(record(monkeypatch, held)).held == [deque([1]), {1}, frozenset({1}), {"b": 1}, Before(1)]


def test_fields_may_be_reordered_renamed_added_and_removed(monkeypatch: pytest.MonkeyPatch) -> None:
    data = record(monkeypatch, Before(1, 2))
    monkeypatch.setitem(tags.CLASSES, "changing", After)
    monkeypatch.setitem(tags.CLASS_TAGS, After, "changing")
    with pytest.raises(CheckpointError):
        restore_manager(data)
    monkeypatch.setitem(migrations.RENAMED_ATTRIBUTES, "changing", {"second": "renamed"})
    assert restore_manager(data).held == After(renamed=2, first=1)
    monkeypatch.setitem(migrations.REMOVED_ATTRIBUTES, "changing", ("first",))
    assert restore_manager(data).held == After(renamed=2)


def test_a_removed_attribute_is_dropped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(migrations.REMOVED_ATTRIBUTES, "manager", ("held",))
    assert not hasattr(restore_manager(record(monkeypatch, 1)), "held")


def test_an_added_attribute_is_computed_only_if_it_is_missing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(
        migrations.ADDED_ATTRIBUTES,
        "effective-token",
        {"token_ms": lambda _, manager: manager.configuration.token_ms + 1},
    )
    manager = new_manager()
    token_ms = manager.effective_token.token_ms
    assert restore_manager(checkpoint.take_checkpoint(manager)).effective_token.token_ms == token_ms
    del manager.effective_token.token_ms
    assert restore_manager(checkpoint.take_checkpoint(manager)).effective_token.token_ms == token_ms + 1


def test_the_replica_gets_the_attributes_that_it_lacks() -> None:
    manager = new_manager()
    manager.handle(STARTED, 1)
    del manager.replication.has_seen_all_nodes, manager.replication.is_running_services
    restored = restore_manager(checkpoint.take_checkpoint(manager))
    assert restored.replication.has_seen_all_nodes is False
    assert restored.replication.is_running_services.__self__ is restored
