"""The mark of a last survivor outlasts restarts, but neither damage nor a release that does not know it."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from quorate.host.manager.storage import SURVIVOR_FILE, StateStorage
from quorate.model.entries import Position


def load_mark(directory: Path) -> int:
    with closing(StateStorage(directory)) as storage:
        return storage.load().lone_starts


def save_mark(directory: Path, epoch: int, lone_starts: int) -> None:
    with closing(StateStorage(directory)) as storage:
        storage.load()
        storage.save_promise(epoch, 1, lone_starts=lone_starts)


def test_the_mark_follows_the_epochs_until_it_is_erased(tmp_path: Path) -> None:
    save_mark(tmp_path, 5, 2)
    with closing(StateStorage(tmp_path)) as storage:
        storage.load()
        storage.save_state(6, Position(1, 0), b"<cib/>")
    assert load_mark(tmp_path) == 2
    save_mark(tmp_path, 6, 0)
    assert load_mark(tmp_path) == 0


def test_a_view_that_has_left_the_file_alone_ends_the_mark(tmp_path: Path) -> None:
    save_mark(tmp_path, 5, 3)
    data = (tmp_path / SURVIVOR_FILE).read_bytes()
    save_mark(tmp_path, 6, 0)
    (tmp_path / SURVIVOR_FILE).write_bytes(data)
    assert load_mark(tmp_path) == 0


@pytest.mark.parametrize("name", ["promise", SURVIVOR_FILE])
def test_damage_ends_the_mark(tmp_path: Path, name: str) -> None:
    save_mark(tmp_path, 5, 3)
    (tmp_path / name).write_bytes(b"\xff")
    assert [load_mark(tmp_path), load_mark(tmp_path)] == [0, 0]
