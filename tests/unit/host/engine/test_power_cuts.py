"""The view counter and corosync.conf survive a power cut."""

from __future__ import annotations

from unittest.mock import Mock

from quorate.host.engine import corosync_process
from quorate.host.engine.counter_file import ViewCounterFile
from tests.power_cuts import assert_durable, read_file
from tests.waiting import until


def test_a_confirmed_limit(tmp_path):
    def write(root):
        (root / "counter").write_text("500")
        yield 500
        file = ViewCounterFile(root / "counter", Mock())
        for limit in (1500, 2500):
            file.request_write(limit)
            assert until(lambda: file.advance(0)) == limit
            yield limit

    assert_durable(
        "host/engine/counter_file.py", tmp_path, write, lambda root: ViewCounterFile(root / "counter", Mock()).load()
    )


def test_the_configuration_of_corosync(tmp_path):
    def write(root):
        (root / "conf").write_text("old")
        yield b"old"
        corosync_process._write_conf(root / "conf", "new")
        yield b"new"

    assert_durable("host/engine/corosync_process.py", tmp_path, write, lambda root: read_file(root / "conf"))
