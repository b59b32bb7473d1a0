"""A value in shared memory stays readable whatever happens to its writer."""

import pytest

from quorate.host.shared_memory.shared_record import SLOT_BYTES, RecordReader, RecordWriter
from quorate.model.self_fencing.promises import FeederReport, Renewals


def test_a_reader_follows_one_writer_after_the_other(tmp_path):
    reader = RecordReader(tmp_path / "record", Renewals)
    assert reader.read() is None
    first, second = RecordWriter(tmp_path / "record"), RecordWriter(tmp_path / "record")
    assert reader.read() is None
    for at, writer in enumerate((first, first, first, second, second)):
        writer.write(Renewals(manager_at=at))
        assert reader.read() == Renewals(manager_at=at)


def test_a_half_written_value_leaves_the_one_before(tmp_path):
    writer = RecordWriter(tmp_path / "record")
    writer.write(FeederReport(problem="first"))
    writer.write(FeederReport(problem="second"))
    data = (tmp_path / "record").read_bytes()
    with open(tmp_path / "record", "r+b") as file:
        file.write(data.replace(b"second", b"sec\0\0\0"))
    assert RecordReader(tmp_path / "record", FeederReport).read().problem == "first"


def test_a_value_that_is_too_large_is_refused(tmp_path):
    with pytest.raises(ValueError, match="does not fit"):
        RecordWriter(tmp_path / "record").write(FeederReport(problem="x" * SLOT_BYTES))
