"""After `quorate reload`, the manager reads the service records that another release left in the run directory."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import msgspec

from quorate.base.process_stat import read_stat
from quorate.host.services.processes import Process, read_process
from quorate.host.services.records import RECORD_FORMAT, KeeperRecord, KeeperRecords
from tests.waiting import async_until

from .conftest import AgentRig, agent
from .watching_helpers import ALONE, Node, on_node

# Commit f90bde2e wrote this after starting a service. b1b848a and 8512d10f write no records.
FORMAT_1 = b'{"first":[[9499,4468631,"/usr/bin/sleep"]],"error":0}'


def test_a_record_of_format_1_is_read_whole(tmp_path: Path) -> None:
    (tmp_path / "r").write_bytes(FORMAT_1)
    assert KeeperRecords(tmp_path).load() == {"r": KeeperRecord((Process(9499, 4468631, "/usr/bin/sleep"),), format=1)}


def test_a_record_of_a_later_format_is_not_used(tmp_path: Path) -> None:
    (tmp_path / "r").write_bytes(msgspec.json.encode(msgspec.json.decode(FORMAT_1) | {"format": RECORD_FORMAT + 1}))
    assert KeeperRecords(tmp_path).load() == {}


def test_a_service_with_a_record_of_format_1_is_watched_and_gets_its_session(rig: AgentRig) -> None:
    """A stop finds the workers of a crashed main process by its session ID.

    That ID can only be read while the process lives.
    """
    rig.ocf(ALONE)
    assert rig.exited(agent("start")).rc == 0
    pid = int((rig.root / "above").read_text())
    records = KeeperRecords(rig.settings.run_directory / "services")

    async def act(node: Node) -> None:
        assert node.runner.services.is_watched("r")
        record = records.read("r")
        assert (record.format, record.sessions, record.definition_checksum) == (
            RECORD_FORMAT,
            {pid: read_stat(pid).session},
            0,
        )
        os.kill(pid, signal.SIGKILL)
        await async_until(lambda: node.news)

    records.path_of("r").write_bytes(FORMAT_1.replace(b"9499,4468631", b"%d,%d" % read_process(pid)[0].key))
    on_node(rig, act)
