"""Three quorum disks on real files: the commands, the disk process, and what it tells the feeder."""

import os
import time
from contextlib import closing
from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate.cli import disk as disk_command
from quorate.core.arbitration import disk_format, disk_timing
from quorate.host import clock, places
from quorate.host.disk import service, setup
from quorate.host.disk.access import open_disk
from quorate.host.log import Log
from quorate.host.shared_memory.stamp import StampReader, StampWriter
from quorate.host.watchdog.disk_list import DiskListWriter
from quorate.model.files import authkey
from tests.waiting import PATIENCE_SECONDS, until

NAMES = ("a", "b", "c")
pytestmark = pytest.mark.filterwarnings("ignore:.*multi-threaded.*fork:DeprecationWarning")


class Disks:
    """The disks as n1 sees them. n2 had an armed watchdog, and is silent."""

    def __init__(self, place):
        self.place, self.config = place, place / "quorate.toml"
        self.config.write_text(
            f'cluster = "c"\nnode = "n1"\nkey_file = "{place}/key"\nstate_dir = "{place}"\nrun_dir = "{place}"\n'
            'nodes = [{ name = "n1", id = 1, votes = 2 }, { name = "n2", id = 2, votes = 2 }]\nquorum.two_node = false\n'
            'links = [{ name = "l", kind = "udp", addresses = { n1 = "127.0.0.1", n2 = "127.0.0.2" } }]\n'
            + "".join(f'[[arbiters]]\nname = "{n}"\nkind = "disk"\noptions.device = "{place}/{n}"\n' for n in NAMES)
        )
        (place / "key").touch(0o600)
        (place / "key").write_text(authkey.format_key_file([authkey.AuthKey(epoch=1, secret=b"s" * 32)]))
        self.keys = service.disk_keys(place / "key")
        record = disk_format.Record(node_id=2, boot=b"b" * 16, sequence=9, death_ms=10, spare_disks=1)
        for name in NAMES:
            (place / name).write_bytes(bytes(1 << 20))
            setup.create_disk(place / name, "c", (1, 2), self.keys, sleep=lambda _: None)
            with closing((disk := self.open(name)).file):
                disk.write_record(1, 0, record)

    def open(self, name):
        return open_disk(self.place / name, "c", self.keys)

    def run(self, *arguments):
        arguments = [*arguments, "--config", str(self.config)]
        return CliRunner().invoke(disk_command.disk, arguments, standalone_mode=False, catch_exceptions=False)

    def start_process(self):
        settings = places.load_settings(self.config)
        paths = places.places(settings)
        DiskListWriter(paths, [f"disk-{name}" for name in NAMES])
        return service.DiskService(
            settings,
            paths,
            settings.arbiters[0],
            service.disk_keys(Path(settings.key_file)),
            Log("n1", "disk", str(self.place / "log")),
        )

    @property
    def spares_for_feeder(self):
        return StampReader(service.stamp_of(self.place, "a")).read_all()[2]


@pytest.fixture
def disks(tmp_path, monkeypatch):
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    monkeypatch.setattr(disk_timing, "QUIET_MS", 10)
    monkeypatch.setattr(disk_timing, "MARGIN_MS", 10)
    monkeypatch.setattr(setup, "_SAMPLE_SECONDS", 0.01)
    monkeypatch.setattr(service.DiskService, "_self_fence", lambda *_: None)
    return Disks(tmp_path)


both_commands = pytest.mark.parametrize("command", [("evict", "--node", "n2"), ("show", "--majority")])


@both_commands
def test_a_disk_that_hangs_is_not_waited_for(disks, monkeypatch, command):
    def open_or_hang(path, *arguments, **options):
        return time.sleep(PATIENCE_SECONDS) if path.name == "a" else open_disk(path, *arguments, **options)

    monkeypatch.setattr(disk_command, "open_disk", open_or_hang)
    began = clock.now()
    assert disks.run(*command).return_value == 0
    assert clock.now() - began < PATIENCE_SECONDS * 1e9


@both_commands
def test_one_disk_is_not_enough(disks, command):
    (disks.place / "a").unlink()
    os.truncate(disks.place / "b", 0)
    result = disks.run(*command)
    assert result.return_value != 0
    assert f"{disks.place}/a: " in result.output and f"{disks.place}/b: " in result.output


def test_a_device_that_names_a_lost_disk_fences_through_the_others(disks):
    (disks.place / "a").unlink()
    result = disks.run("evict", "--node", "n2", "--arbiter", "a")
    assert result.return_value == 0, result.output


def test_silence_on_a_single_named_device_proves_nothing(disks):
    result = disks.run("evict", "--node", "n2", "--device", str(disks.place / "a"))
    assert result.return_value == 1 and "only on 2 disks" in result.output


def test_the_fields_of_earlier_releases_promise_no_reset(disks):
    with closing((disk := disks.open("a")).file):
        block = disk_format.encode_record(disk.read_records()[1], 1, disk.header)
    assert disk_format._RECORD.unpack_from(block, disk_format._ENVELOPE.size)[5] == 0  # `death_ms`


def test_a_disk_that_is_missing_since_the_boot_is_spare(disks):
    (disks.place / "a").unlink()
    for _ in range(2):
        with closing(disks.start_process()) as process:
            process.run_once()
            assert disks.spares_for_feeder == 1


def test_a_disk_is_spare_only_after_its_slot_says_so_and_until_a_pill_arrives(disks):
    StampWriter(service.stamp_of(disks.place, "a"), clock.now())  # as an earlier release leaves it
    with closing(disks.start_process()) as process, closing((disk := disks.open("a")).file):
        assert disks.spares_for_feeder == 0
        until(lambda: process.run_once() or disks.spares_for_feeder == 1)
        record = disk.read_records()[0]
        assert record.spare_disks == 1
        disk.write_letter(0, disk_format.Letter(boot=record.boot, number=1, how="off", by=2, wall_ms=0))
        until(lambda: process.run_once() or disk.read_records()[0].sequence > record.sequence + 3)
        assert disks.spares_for_feeder == 0
