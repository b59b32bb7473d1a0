"""Tests of the metrics for DRBD 8.4, which has no JSON output."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.base import drbd

TOLD = """version: 8.4.11 (api:1/proto:86-101)
srcversion: 0
 0: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----
    ns:10 nr:20 dw:30 dr:40 al:5 bm:6 lo:1 pe:2 ua:3 ap:4 ep:1 wo:f oos:0
 1: cs:SyncSource ro:Primary/Secondary ds:UpToDate/Inconsistent C r-----
    ns:10 nr:0 dw:0 dr:40 al:0 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:250
\t[=====>..............] sync'ed: 75.0% (250/1000)K
 2: cs:Unconfigured
11: cs:WFConnection ro:Secondary/Unknown ds:UpToDate/DUnknown C r-----
    ns:0 nr:0 dw:0 dr:0 al:0 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0
"""


@pytest.fixture
def machine(tmp_path: Path) -> Path:
    for folder in ("proc", "dev/drbd/by-res/data", "sys/class/block/drbd1"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "proc/drbd").write_text(TOLD)
    for volume in (0, 1):
        (tmp_path / f"dev/drbd/by-res/data/{volume}").symlink_to(f"../../../drbd{volume}")
    (tmp_path / "dev/drbd/by-res/log").symlink_to("../../drbd11")
    (tmp_path / "sys/class/block/drbd1/size").write_text("2000\n")
    return tmp_path


def test_each_copy_has_its_state(machine: Path) -> None:
    resources = drbd.drbd8_resources(machine)
    assert resources is not None
    data, log = resources
    assert (data.name, data.role, [item.volume for item in data.devices]) == ("data", "Primary", [0, 1])
    assert (data.devices[0].written, data.devices[0].upper_pending, data.devices[0].lower_pending) == (30, 4, 1)
    peers = data.connections[0].peer_devices
    assert [(item.peer_disk_state, item.percent_in_sync) for item in peers] == [("UpToDate", 100), ("Inconsistent", 75)]
    assert (log.name, log.connections[0].peer_role, log.connections[0].peer_devices[0].peer_disk_state) == (
        "log",
        "Unknown",
        "DUnknown",
    )


def test_drbd_9_has_no_devices_there(machine: Path) -> None:
    (machine / "proc/drbd").write_text("version: 9.1.4 (api:2/proto:86-121)\n")
    assert drbd.drbd8_resources(machine) is None
    (machine / "proc/drbd").unlink()
    assert drbd.drbd8_resources(machine) is None
