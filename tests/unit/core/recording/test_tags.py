"""Tests that every class that a recording can hold has one fixed tag, so that recordings do not depend on class
names.
"""

from __future__ import annotations

import ast
import inspect
import pickletools
import re
from collections import Counter

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager import Manager
from quorate.core.recording import checkpoint, format_1, migrations, moments, tags
from quorate.core.recording.restoring import restore_manager
from quorate.model.reports import ExitCode
from quorate.model.settings import Settings

from .recordable import reachable_classes
from .tags_helpers import STARTED, new_manager


def pickle_of(data: bytes) -> bytes:
    return msgspec.msgpack.decode(data, type=checkpoint.Checkpoint).manager


def test_every_recordable_class_has_a_tag() -> None:
    classes = reachable_classes([Manager, ev.Outer, fx.Effect, Settings, ExitCode])  # An exit code is held as an `int`.
    untagged = sorted(f"{cls.__module__}.{cls.__name__}" for cls in classes - tags.CLASS_TAGS.keys())
    assert untagged == [], "add these to core/recording/tags.py"
    assert len(classes) > 300


def test_no_tag_is_used_twice() -> None:
    """A dict would keep the last of two equal keys silently, so the source is read."""
    tables = [node for node in ast.walk(ast.parse(inspect.getsource(tags))) if isinstance(node, ast.Dict)]
    uses = Counter(
        [
            *(key.value for table in tables for key in table.keys if isinstance(key, ast.Constant)),
            *migrations.RETIRED_TAGS,
        ]
    )
    assert uses.keys() >= tags.CLASSES.keys() | tags.METHODS.keys()
    assert [tag for tag, count in uses.items() if count > 1] == []


def test_no_class_or_method_has_two_tags() -> None:
    assert len(tags.CLASS_TAGS) == len(tags.CLASSES)
    assert len(tags.METHOD_TAGS) == len(tags.METHODS)


def test_tags_are_lowercase_words_and_a_method_names_its_owner() -> None:
    assert [tag for tag in tags.CLASSES if not re.fullmatch(r"[a-z]+(-[a-z]+)*", tag)] == []
    for tag, function in tags.METHODS.items():
        assert getattr(tags.CLASSES[tag.partition(".")[0]], function.__name__) is function


def test_every_released_tag_is_in_use_or_retired() -> None:
    released = {tag for module in format_1.CLASS_TAGS.values() for tag in module.values()} | set(
        format_1.METHOD_TAGS.values()
    )
    assert released - tags.CLASSES.keys() - tags.METHODS.keys() - migrations.RETIRED_TAGS == set()


def test_every_released_field_exists_or_is_migrated() -> None:
    for tag in format_1.FIELDS.keys() - migrations.RETIRED_TAGS:
        fields = migrations.migrate_names(tag, dict.fromkeys(format_1.FIELDS[tag]))
        assert fields.keys() <= set(tags.CLASSES[tag].__struct_encode_fields__), tag


def test_migrations_name_classes_that_exist() -> None:
    assert {
        *migrations.ADDED_ATTRIBUTES,
        *migrations.REMOVED_ATTRIBUTES,
        *migrations.RENAMED_ATTRIBUTES,
    } <= tags.CLASSES.keys()


def test_a_checkpoint_names_no_module_of_quorate() -> None:
    manager = new_manager()
    manager.handle(STARTED, 1)
    pickled = pickle_of(checkpoint.take_checkpoint(manager))
    strings = [argument for _, argument, _ in pickletools.genops(pickled) if isinstance(argument, str)]
    assert "manager" in strings
    assert [string for string in strings if string.startswith("quorate.")] == []


def test_a_recording_is_replayed_exactly_after_all_classes_are_renamed() -> None:
    manager = new_manager()
    start = checkpoint.take_checkpoint(manager)
    (recorded,) = moments.decode_events(moments.encode_events([(1, STARTED, manager.handle(STARTED, 1))]))
    names = {cls: cls.__name__ for cls in tags.CLASSES.values()}
    try:
        for number, cls in enumerate(names):
            cls.__name__ = cls.__qualname__ = f"Renamed{number}"
        assert (
            moments.digest_effects(restore_manager(start).handle(moments.unpack_event(recorded), 1))
            == recorded.effects_digest
        )
        assert pickle_of(checkpoint.take_checkpoint(new_manager())) == pickle_of(start)
    finally:
        for cls, name in names.items():
            cls.__name__ = cls.__qualname__ = name
