"""An event in the witness's audit log survives a power cut, also in a new file."""

from __future__ import annotations

import json

from quorate.arbiter_servers.witness import record
from tests.power_cuts import assert_durable


def test_events_before_and_after_a_rotation(tmp_path, monkeypatch):
    monkeypatch.setattr(record, "ROTATION_BYTES", 80)

    def write(root):
        yield []
        log = record.AuditLog(root)
        for number in range(3):
            log.write("grant", "c", number=number)
            yield list(range(number + 1))
        assert len(record.last_lines(root)) == 1

    def read(root):
        return sorted(json.loads(line)["number"] for path in root.iterdir() for line in path.read_text().splitlines())

    assert_durable("arbiter_servers/witness/record.py", tmp_path, write, read)
