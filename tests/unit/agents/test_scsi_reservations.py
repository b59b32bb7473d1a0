"""Tests of the raw SCSI persistent reservation commands: what is sent, and how the replies are interpreted."""

from __future__ import annotations

import struct
from collections.abc import Callable
from pathlib import Path
from types import ModuleType

import pytest

from .storage_shelf import Storage

BECOMING_READY, WRITE_PROTECTED = (2, 4, 1), (7, 0x27, 0)


@pytest.fixture
def scsi(storage: Storage) -> ModuleType:
    storage.on(storage.c1)
    return storage.modules["scsi_reservations"]


def test_the_commands_are_those_of_the_standard(
    storage: Storage, scsi: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The commands match those of the Linux driver byte for byte."""
    sent: list[str] = []
    send = scsi.Disk._send

    def note(disk: object, command: bytes, data: bytes, direction: int) -> object:
        sent.append(f"{command.hex()} {data.hex() if direction == -2 else len(data)}")
        return send(disk, command, data, direction)

    with scsi.Disk(storage.c1.disk(0)) as disk:
        disk.keys()  # consume the power-on unit attention
        monkeypatch.setattr(scsi.Disk, "_send", note)
        disk.claim(0x1122334455667788)
        disk.give_up(0x1122334455667788)
    key, none = "1122334455667788", "0" * 16
    assert sent == [
        f"5f060000000000001800 {none}{key}{none}",  # register and ignore existing key
        "5e010000000000001800 24",  # read reservation
        f"5f010500000000001800 {key}{none}{none}",  # reserve, write exclusive for registrants only
        "5e000000000000040800 1032",  # read keys
        "5e010000000000001800 24",
        "5e000000000000040800 1032",
        "5e000000000000040800 1032",
        f"5f000000000000001800 {key}{none}{none}",  # unregister
    ]


def test_two_resources_of_one_controller_take_a_dead_ones_disk(
    storage: Storage, scsi: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The claim and the set preempt concurrently, and the later one finds the work already done."""
    storage.shelf.disks[0].change(keys={"c2": 2}, holder="c2", type=5)
    with scsi.Disk(storage.c1.disk(0)) as disk, scsi.Disk(storage.c1.disk(0)) as same:
        read_holder = disk.holder
        answers = iter([read_holder()])
        same.claim(1, {2})
        monkeypatch.setattr(disk, "holder", lambda: next(answers, None) or read_holder())
        disk.claim(1, {2})
        assert read_holder() == 1
    assert storage.shelf.disks[0].load()["keys"] == {"c1": 1}


def test_unit_attentions_are_skipped(storage: Storage, scsi: ModuleType) -> None:
    """The disk reports each event since the last command in place of a reply."""
    storage.shelf.disks[0].change(told={"c1": [(6, 0x29, 0), (6, 0x2A, 3), (6, 0x2A, 5), BECOMING_READY]})
    with scsi.Disk(storage.c1.disk(0)) as disk:
        assert disk.holder() is None


def says(sense: tuple[int, int, int]) -> Callable[[Storage], None]:
    return lambda storage: storage.shelf.disks[0].change(told={"c1": [sense] * 20})


@pytest.mark.parametrize(
    "spoil, kind, text",
    [
        (says((6, 0x29, 0)), "Silent", "sense 06/29/00"),
        (says(WRITE_PROTECTED), "Silent", "sense 07/27/00"),
        (says((5, 0x20, 0)), "Unfit", "does not know persistent reservations"),
        (lambda storage: storage.shelf.disks[0].change(dead=True), "Silent", "transport error 0x1"),
    ],
)
def test_disk_errors_raise_the_matching_exception(
    storage: Storage, scsi: ModuleType, spoil: Callable[[Storage], None], kind: str, text: str
) -> None:
    spoil(storage)
    with pytest.raises(getattr(scsi, kind), match=text), scsi.Disk(storage.c1.disk(0)) as disk:
        disk.holder()


def test_non_scsi_and_missing_devices_raise_errors(storage: Storage, scsi: ModuleType, tmp_path: Path) -> None:
    (tmp_path / "vda").touch()
    with pytest.raises(scsi.Unfit, match="is no SCSI disk"), scsi.Disk(str(tmp_path / "vda")) as disk:
        disk.holder()
    with pytest.raises(scsi.Silent, match="cannot be opened"):
        scsi.Disk(str(tmp_path / "vdb"))


def test_both_formats_of_sense_data(scsi: ModuleType) -> None:
    assert scsi._sense(bytes([0x70, 0, 0x06, *bytes(9), 0x29, 0x01])) == (6, 0x29, 1)
    assert scsi._sense(bytes([0x72, 0x06, 0x29, 0x01, *bytes(10)])) == (6, 0x29, 1)


def test_a_key_identifies_its_cluster_and_controller(scsi: ModuleType) -> None:
    keys = {scsi.key_of(cluster, node) for cluster in ("a", "b", "") for node in ("c1", "c2")}
    assert len(keys) == 6 and all(len(struct.pack(">Q", key)) == 8 and key >> 56 == 0x51 for key in keys)
    assert scsi.is_of_cluster(scsi.key_of("a", "c1"), "a") and not scsi.is_of_cluster(scsi.key_of("b", "c1"), "a")


def test_the_cluster_name_is_read_from_either_configuration_file(
    storage: Storage, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    storage.on(storage.c1)
    controllers = storage.modules["controllers"]
    assert controllers.cluster_name() == "storage"
    monkeypatch.delenv("QUORATE_CONFIG")
    corosync = tmp_path / "corosync.conf"
    corosync.write_text("totem {\n  version: 2\n  cluster_name: old\n}\n")
    monkeypatch.setattr(
        controllers, "NAME_FILES", ((str(tmp_path / "none"), "cluster", "="), (str(corosync), "cluster_name", ":"))
    )
    assert controllers.cluster_name() == "old"
