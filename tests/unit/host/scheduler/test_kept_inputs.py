"""A node keeps as many scheduler inputs for administrators as pe-input-series-max allows."""

from __future__ import annotations

import bz2
import os
import threading
from pathlib import Path

import pytest

from quorate.host.scheduler import worker
from tests.waiting import until


def test_as_many_inputs_are_kept_as_the_option_says(tmp_path: Path) -> None:
    inputs = worker.InputArchive(tmp_path)
    for _ in range(5):
        inputs.save(b"", -1)
    until(lambda: inputs.is_written)
    assert len(os.listdir(tmp_path)) == 6
    inputs.save(b"", 2)
    until(lambda: inputs.is_written)
    assert sorted(os.listdir(tmp_path)) == ["pe-input-0.bz2", "pe-input-1.bz2", "pe-input.last"]
    inputs.save(b"", 0)
    until(lambda: inputs.is_written)
    assert os.listdir(tmp_path) == ["pe-input.last"] and inputs.next_file_name(0) == ""


def test_the_next_run_does_not_wait_for_compression(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Compressing 5 MB takes several times as long as a scheduler run.

    The files get the names that were reported with the decisions.
    """
    may_pack = threading.Event()
    pack = bz2.compress
    monkeypatch.setattr("bz2.compress", lambda data, level: may_pack.wait(60) and pack(data, level))
    inputs = worker.InputArchive(tmp_path)
    names = []
    for number in range(3):
        names.append(Path(inputs.next_file_name()))
        inputs.save(b"%d" % number)
    assert not any(name.exists() for name in names)
    may_pack.set()
    until(lambda: inputs.is_written)
    assert [bz2.decompress(name.read_bytes()) for name in names] == [b"0", b"1", b"2"]
