"""Test the file of the incident record, with a queue whose writes the test runs."""

from __future__ import annotations

from pathlib import Path
from unittest import mock

from quorate.host.manager.incident_file import IncidentFile, WriteQueue
from quorate.model.state.incidents import FILE_NAME, StoredRecord, encode_record
from quorate.tools.history.stored_incidents import load_incidents


def test_a_bad_disk_is_reported_once_and_then_gets_the_newest_record(tmp_path: Path) -> None:
    directory, codes = tmp_path / "state", []
    file = IncidentFile(directory, lambda severity, code, fields: codes.append(code))
    assert file.load() == b"" and load_incidents(directory) is None
    with mock.patch.object(WriteQueue, "put") as put:
        for _ in range(2):
            file.save(b"lost")
            put.call_args.args[0]()
        directory.mkdir()
        file.save(b"overtaken")
        file.save(encode_record(StoredRecord()))
    for call in put.call_args_list[2:]:
        assert call.kwargs == {"waits": False}
        call.args[0]()
    assert codes == ["incidents-unsaved"] and load_incidents(directory) == ()
    assert (directory / FILE_NAME).stat().st_mode & 0o777 == 0o600
