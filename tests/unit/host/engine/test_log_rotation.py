"""A log rotation makes all engines reload their keys at once, often while the disks are busiest."""

import threading
from unittest import mock

from quorate.host import clock, keys
from quorate.host.event_loop import disk_threads
from quorate.model.files.authkey import AuthKeyError
from tests.unit.host.engine.process_helpers import process as process
from tests.waiting import until


def test_the_engine_does_not_wait_for_its_key_file(process, monkeypatch, tmp_path):
    has_disk_answered, loop_thread = threading.Event(), threading.get_ident()

    def load_slowly(path):
        assert threading.get_ident() != loop_thread
        has_disk_answered.wait()
        raise AuthKeyError(str(path), "is damaged")

    monkeypatch.setattr(keys, "load_keys", load_slowly)
    monkeypatch.setattr(disk_threads, "WAIT_SECONDS", 0.02)
    with mock.patch.object(process, "_process_events"):
        process.on_sighup()
        has_disk_answered.set()
        until(
            lambda: process._run_due_work(clock.now()) or "keys-refused" in (tmp_path / "log").read_text(), "it is read"
        )
