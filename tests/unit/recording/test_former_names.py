"""The table of former names leads the reader of checkpoints to classes that exist."""

from __future__ import annotations

import pickle

import pytest

from quorate.core.recording import former_names, restoring
from quorate.core.recording.reading import CheckpointError, PickleReader
from quorate.model.entries import Position


def naming(former: str) -> bytes:
    """A pickle that only names a class."""
    words = (pickle.SHORT_BINUNICODE + bytes([len(word)]) + word.encode() for word in former.rsplit(".", 1))
    return b"".join(words) + pickle.STACK_GLOBAL


def test_every_former_name_leads_to_a_class_that_the_reader_has_loaded() -> None:
    assert restoring.PickleReader is PickleReader  # `restoring` loads the manager with its classes
    for former in former_names.CLASSES:
        PickleReader(naming(former) + pickle.STOP, {}).read()


def test_the_table_is_sorted_and_has_no_chains() -> None:
    assert list(former_names.CLASSES) == sorted(former_names.CLASSES)
    assert not set(former_names.CLASSES) & set(former_names.CLASSES.values())


def test_a_value_is_made_of_the_class_that_has_the_name_today(monkeypatch: pytest.MonkeyPatch) -> None:
    data = naming("quorate.model.gone.Place") + b"K\x01K\x02" + pickle.TUPLE2 + pickle.REDUCE + pickle.STOP
    with pytest.raises(CheckpointError):
        PickleReader(data, {}).read()
    monkeypatch.setitem(former_names.CLASSES, "quorate.model.gone.Place", f"{Position.__module__}.{Position.__name__}")
    assert PickleReader(data, {}).read() == Position(1, 2)
