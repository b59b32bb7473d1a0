"""Staged changes outlive the console's process."""

from __future__ import annotations

import asyncio
import errno
import os
from pathlib import Path

import pytest

from quorate.console.actions.changes import StagedChangeFile

from .reads_helpers import ROOT
from .standing import cluster, live

# as commit 5b4a6787 writes it; the last line was cut off
FORMAT_1 = b"""quorate-staged 1
{"staged":{"id":"a1","by":"anna","created_at":1700000000,"patch":"PGRpZmYvPg==","lines":["+ x"],"epoch":[0,7],"shown":{"etag":"e","text":\
{"text":"Done","code":"effects.done","said":{"code":"effects.done","fields":{}}}}}}
{"staged":{"id":"b2","by":"root","created_at":1700000001,"patch":"","lines":[],"epoch":[0,7]}}
{"dropped":"b2"}
{"staged":{"id":"c3","by":"ro""".replace(b"\\\n", b"")


def test_a_staged_change_is_there_after_a_restart(tmp_path: Path) -> None:
    backend, path = cluster(2), tmp_path / "staged"

    async def work() -> None:
        async with live(backend, tmp_path, store=StagedChangeFile(path)) as live_cluster:
            document = await live_cluster.configuration(ROOT)
            kept, dropped = [
                await live_cluster.stage_change(
                    ROOT, document.replace(b'id="db" class', b'id="db" description="%s" class' % text)
                )
                for text in (b"x", b"y")
            ]
            await live_cluster.drop_change(ROOT, dropped.id)
        (tmp_path / "again").mkdir()
        async with live(backend, tmp_path / "again", store=StagedChangeFile(path)) as again:
            assert await again.staged_change(ROOT, kept.id) == kept
            assert (await again.commit_change(ROOT, kept.id, etag=kept.effects.etag)).text.code == "effects.done"

    asyncio.run(work())
    assert path.stat().st_mode & 0o777 == 0o600 and StagedChangeFile(path).loaded_changes == {}
    db = backend.nodes.managers["n1"].state.cib.find_id("db")
    assert db is not None and db.get("description") == "x"


def test_the_file_of_an_earlier_version_is_read(tmp_path: Path) -> None:
    path = tmp_path / "staged"
    path.write_bytes(FORMAT_1)
    (change,) = StagedChangeFile(path).loaded_changes.values()
    assert (change.id, change.author, change.patch, change.epoch) == ("a1", "anna", b"<diff/>", (0, 7))
    assert change.staged_effects is not None and change.staged_effects.text.text == "Done"


@pytest.mark.parametrize("text", [b"quorate-staged 2\n{}\n", b"something else\n"])
def test_the_file_of_a_later_version_stays_as_it_is(tmp_path: Path, text: bytes) -> None:
    path, messages = tmp_path / "staged", list[str]()
    path.write_bytes(text)
    store = StagedChangeFile(path, messages.append)
    store.drop("a")
    assert store.loaded_changes == {} and path.read_bytes() == text and "reads format 1" in messages[0]


def test_a_full_disk_loses_no_stored_change(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path, messages, write = tmp_path / "staged", list[str](), os.write
    path.write_bytes(FORMAT_1)

    def full(file: int, data: bytes) -> int:
        if bytes(data).startswith(begins):
            raise OSError(errno.ENOSPC, "No space left on device")
        return write(file, data)

    monkeypatch.setattr(os, "write", full)
    begins = b"{"  # there is room for the first line only
    assert [*StagedChangeFile(path, messages.append).loaded_changes] == ["a1"] and path.read_bytes() == FORMAT_1
    begins = b"nothing"
    store = StagedChangeFile(path, messages.append)
    begins = b"quorate-staged"
    store.rewrite(store.loaded_changes.values())
    assert len(messages) == 2 and all("No space left" in text for text in messages)
