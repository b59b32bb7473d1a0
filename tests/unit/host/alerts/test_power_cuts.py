"""The alert journal in the state directory survives a power cut."""

from __future__ import annotations

from unittest.mock import Mock

from quorate.host.alerts.journal import AlertJournal
from quorate.model.alerts import LastReported
from tests.power_cuts import assert_durable


def test_appended_and_compacted_records(tmp_path):
    def write(root):
        records = ()
        yield records
        journal = AlertJournal(tmp_path, root, Mock())
        for number, replaces_earlier in enumerate((False, False, True, False)):
            record = LastReported(subject="n1", state="lost", wall_seconds=number)
            journal.store(record, replaces_earlier)
            journal.close()
            records = (record,) if replaces_earlier else (*records, record)
            yield records

    assert_durable(
        "host/alerts/journal.py", tmp_path, write, lambda root: AlertJournal(root / "run", root, Mock()).load()
    )
