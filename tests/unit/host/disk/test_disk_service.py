"""Tests of the quorum disk on a real file, with the real codec, thread, socket and driver.

Two nodes run in one process.
"""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner, Result

from quorate.base import frames
from quorate.cli import disk as disk_command
from quorate.core.arbitration import disk_format as form
from quorate.core.arbitration import disk_timing
from quorate.host import clock, places
from quorate.host.arbiters import Driver, open_driver
from quorate.host.disk import disks_being_added
from quorate.host.disk import setup as disk_setup
from quorate.host.disk.access import DiskError, DiskFile, DiskThread, open_disk
from quorate.host.disk.endpoint import socket_of
from quorate.host.disk.service import stamp_of
from quorate.host.shared_memory.shared_record import RecordWriter
from quorate.host.shared_memory.stamp import ARMED, StampReader, StampWriter, watchdog_stamp_of
from quorate.host.state.kept_settings import store_agreed_settings
from quorate.model.arbiters import COMING, ArbiterAnswer, Operation, Question, Verdict
from quorate.model.self_fencing.promises import FeederReport, FeederState
from quorate.model.settings.agreed import AgreedSettings
from tests import REPO_ROOT
from tests.messages import has_message
from tests.waiting import PATIENCE_SECONDS, until

from .houses import DISK_BYTES, LEASE_MS, NEW, OLD, SETTINGS, House, question
from .houses import house as house


def test_one_of_two_nodes_holds_the_lock_until_its_lease_expires(house: House) -> None:
    house.start_both()
    first = house.granted("n1")
    until(lambda: "n1 writes to quorum disk qd: it is alive" in house.log("n2"), house.logs)
    assert house.asked("n1", Operation.RENEW).verdict is Verdict.GRANTED
    refused = house.asked("n2", Operation.ACQUIRE)
    assert (refused.verdict, refused.holder) == (Verdict.HELD, "n1")
    assert "n1 lives on the disk although its heartbeats are gone; its manager is silent" in refused.detail
    renewed_at = clock.now()
    assert house.asked("n1", Operation.RENEW).verdict is Verdict.GRANTED
    second = house.granted("n2")
    assert clock.now() - renewed_at > LEASE_MS * 1_000_000
    assert second.token > first.token
    assert house.asked("n1", Operation.RENEW).verdict is Verdict.HELD
    assert house.asked("n2", Operation.RELEASE).verdict is Verdict.FREE
    assert house.asked("n1", Operation.LOOK).verdict is Verdict.FREE
    assert house.asked("n1", Operation.ACQUIRE).token > second.token


def test_two_takers_in_the_same_moment_are_not_both_granted(house: House) -> None:
    house.start_both()

    async def both() -> list[ArbiterAnswer]:
        return list(await asyncio.gather(*(house.ask(node, Operation.ACQUIRE) for node in ("n1", "n2"))))

    for _ in range(5):
        answers = asyncio.run(both())
        granted = [answer.token for answer in answers if answer.verdict is Verdict.GRANTED]
        assert len(granted) <= 1, answers
        for node in ("n1", "n2"):
            house.asked(node, Operation.RELEASE)


def test_a_node_that_is_added_while_the_others_run_is_heeded_by_them(house: House) -> None:
    text = SETTINGS.format(place=house.place, node="n3", cluster="c")
    text = text.replace("[[links]]", '[[nodes]]\nname = "n3"\nid = 3\n[[links]]')
    text = text.replace('n2 = "127.0.0.2"', 'n2 = "127.0.0.2", n3 = "127.0.0.3"')
    (house.place / "quorate-n3.toml").write_text(text)
    house.start("n1")
    house.granted("n1")
    house.asked("n1", Operation.RELEASE)
    disk_setup.add_slots(house.place / "disk", "c", (1, 2, 3), house.keys)
    house.start("n3")
    house.granted("n3")
    refused = house.asked("n1", Operation.ACQUIRE)
    assert refused.verdict is Verdict.HELD
    assert "node 3 holds it" in refused.detail


def test_a_device_that_was_removed_and_came_back_is_opened_again(house: House, tmp_path: Path) -> None:
    """The kernel treats it as a new device. If a different disk has taken its place, nothing is written to it."""
    service = house.start("n1")
    house.granted("n1")
    disk, away = house.place / "disk", house.place / "away"
    disk.rename(away)

    def remove() -> None:
        assert service._disk is not None
        gone = os.open(tmp_path, os.O_RDONLY)
        os.dup2(gone, service._disk.file._descriptor)
        os.close(gone)

    remove()
    until(lambda: "there is no such device" in house.asked("n1", Operation.ACQUIRE).detail, house.logs)
    disk.write_bytes(bytes(DISK_BYTES))
    until(
        lambda: "is not the quorum disk that was here before" in house.asked("n1", Operation.ACQUIRE).detail, house.logs
    )
    assert not any(disk.read_bytes())
    away.rename(disk)
    house.granted("n1")


def test_an_older_configuration_is_refused(house: House) -> None:
    house.start_both()
    house.granted("n1")
    assert house.asked("n1", Operation.RENEW, epoch=7, lineage=2).verdict is Verdict.GRANTED
    assert house.asked("n1", Operation.RELEASE, epoch=7, lineage=2).verdict is Verdict.FREE
    stale = house.asked("n2", Operation.ACQUIRE, epoch=9, lineage=1)
    assert stale.verdict is Verdict.STALE
    assert has_message(stale.detail, "disk.stale", asked_epoch="9", asked_lineage="1")
    assert house.asked("n2", Operation.ACQUIRE, epoch=7, lineage=2).verdict is Verdict.GRANTED


def test_a_restarted_holder_has_released_the_lock(house: House) -> None:
    house.start_both()
    house.granted("n1", lease_ms=90_000)
    granted = clock.now()
    house.stop("n1")
    assert house.asked("n2", Operation.ACQUIRE).verdict is Verdict.HELD
    house.start("n1", boot="2")
    assert house.granted("n2").holder == "n2"
    assert clock.now() - granted < 90 * 10**9, "the lease has not run out"


def test_no_disk_process_and_a_broken_disk_are_silence_with_the_cause(house: House) -> None:
    nobody = house.asked("n1", Operation.ACQUIRE)
    assert nobody.verdict is Verdict.SILENT
    assert "the disk process is not running" in nobody.detail
    house.start("n1")
    house.granted("n1")
    with open(house.place / "disk", "r+b") as file:
        file.truncate(0)
    until(lambda: "is not the quorum disk" in house.asked("n1", Operation.RENEW).detail, house.logs)
    assert house.asked("n1", Operation.ACQUIRE).verdict is Verdict.SILENT


def test_a_client_that_disconnects_while_its_request_is_superseded(
    house: House, monkeypatch: pytest.MonkeyPatch
) -> None:
    service = house.make("n1")
    while service.machine is None:
        service.run_once()
    with (
        socket.socket(socket.AF_UNIX) as newer,
        socket.socket(socket.AF_UNIX) as older,
        monkeypatch.context() as hanging,
    ):
        hanging.setattr(DiskThread, "put", lambda *_: None)
        for client in (newer, older):
            client.connect(str(socket_of(places.places(house.chosen("n1")).run, "qd")))
            service.run_once()
        request = frames.frame(msgspec.msgpack.encode(question("n1", Operation.LOOK)))
        older.sendall(request)
        service.run_once()
        older.close()
        newer.sendall(request)
        service.run_once()  # both are ready, `newer` first
        assert len(service._clients) == 1, "`newer` still waits for its answer"
    service.close()


def test_another_machine_in_the_same_slot_is_found_and_nothing_is_granted(house: House) -> None:
    house.start("n1")
    house.granted("n1")
    disk = open_disk(house.place / "disk", "c", house.keys)
    foreign = form.Record(node_id=1, boot=form.boot_digest("twin"), sequence=10**9)
    for copy in (0, 1):
        disk.write_record(0, copy, foreign)
    until(lambda: has_message(house.log("n1"), "disk.foreign"), house.logs)
    assert house.asked("n1", Operation.RENEW).verdict is Verdict.SILENT
    disk.file.close()


def test_the_old_disk_does_not_answer_for_its_replacement(house: House) -> None:
    """The new settings apply, but the process has not read them yet.

    Its grant would come from a different disk than the peer's.
    """
    house.start("n1")
    house.granted("n1")
    former = house.chosen("n1").arbiters[0]
    other = msgspec.structs.replace(former, options={**former.options, "device": str(house.place / "other")})
    for party, verdict in ((former, Verdict.GRANTED), (other, Verdict.SILENT)):
        request = msgspec.structs.replace(question("n1", Operation.ACQUIRE), party=party)
        driver = open_driver(former, house.surroundings("n1"))
        assert asyncio.run(_once(driver, request)).verdict is verdict


def agree_on_options(house: House, **options: str) -> None:
    chosen = house.chosen("n1")
    arbiter = msgspec.structs.replace(chosen.arbiters[0], options=chosen.arbiters[0].options | options)
    agreed = msgspec.structs.replace(AgreedSettings.from_settings(chosen), cluster_id="a", epoch=1, arbiters=(arbiter,))
    store_agreed_settings(places.places(chosen).state_dir, agreed)


def read_first_slot(house: House, device: str) -> form.Record | form.Fault:
    disk = open_disk(house.place / device, "c", house.keys)
    try:
        return disk.read_records()[0]
    finally:
        disk.file.close()


@pytest.mark.parametrize("device", ["disk", "by-id"])
def test_the_running_process_follows_the_settings_and_keeps_its_lease(house: House, device: str) -> None:
    (house.place / "by-id").symlink_to(house.place / "disk")
    house.start("n1")
    token = house.granted("n1").token
    agree_on_options(house, device=str(house.place / device), beat_ms="110")
    until(lambda: read_first_slot(house, device).interval_ms == 110, house.logs)
    assert house.asked("n1", Operation.RENEW, token=token).token == token


def test_a_device_is_replaced_while_it_hangs(house: House) -> None:
    service = house.start("n1")
    house.granted("n1")
    service._thread.put(0, house.is_over.wait)
    (house.place / "other").write_bytes(bytes(DISK_BYTES))
    disk_setup.create_disk(house.place / "other", "c", (1, 2), house.keys, sleep=lambda _: None)
    agree_on_options(house, device=str(house.place / "other"))
    house.granted("n1")
    assert read_first_slot(house, "other").renewal


async def _once(driver: Driver, asked: Question) -> ArbiterAnswer:
    try:
        return await driver.ask(asked)
    finally:
        await driver.close()


def test_one_process_at_a_time_writes_for_a_node(house: House) -> None:
    first = house.start("n1")
    house.granted("n1")
    second = house.make("n1")  # the second process now owns the socket
    thread = threading.Thread(target=second.run, daemon=True)
    thread.start()
    until(lambda: "has not exited yet" in house.asked("n1", Operation.ACQUIRE).detail, house.logs)
    house.stop("n1")
    assert first.machine is not None
    house.services["n1"], house.threads["n1"] = second, thread
    house.granted("n1")


def test_another_path_to_the_same_disk_makes_no_second_writer(house: House) -> None:
    """Each writer would find the other's records in its slot and stop permanently."""
    first = house.start("n1")
    house.granted("n1")
    (house.place / "by-id").symlink_to(house.place / "disk")
    present = house.chosen("n1").arbiters[0]
    other = msgspec.structs.replace(
        present, name=f"qd{COMING}", options={**present.options, "device": str(house.place / "by-id")}
    )
    second = house.make("n1", arbiter=other)
    while "has not exited yet" not in second._problem:
        second.run_once()
    assert second.machine is None and house.asked("n1", Operation.RENEW).verdict is Verdict.GRANTED
    house.stop("n1")
    while second.machine is None:
        second.run_once()
    second.close()
    assert first.machine is not None and first.machine.problem == ""


def test_a_request_for_an_incoming_disk_waits_for_its_process(house: House) -> None:
    new = msgspec.structs.replace(house.chosen("n1").arbiters[0], name=f"qd{COMING}", timeout_ms=20_000)
    run = house.surroundings("n1").run_dir
    run.mkdir(exist_ok=True)

    async def asked() -> ArbiterAnswer:
        answer = asyncio.create_task(
            _once(open_driver(new, house.surroundings("n1")), question("n1", Operation.ACQUIRE))
        )
        while not disks_being_added.read_pending_disks(run):
            assert not answer.done()
            await asyncio.sleep(0.05)
        house.start("n1", arbiter=new)
        return await answer

    assert asyncio.run(asked()).verdict is Verdict.GRANTED


def record_with_armed_watchdog(house: House, name: str, reset_ms: int) -> form.Record:
    """Start n1's disk process under this name, and return what it writes into its slot."""
    where = places.places(house.chosen("n1"))
    places.make_places(where)
    StampWriter(where.liveness_file, clock.now())
    StampWriter(watchdog_stamp_of(where.run), 0).write_timestamp(clock.now(), ARMED)
    RecordWriter(where.feeder_state_file).write(
        FeederState(report=FeederReport(reset_ms=reset_ms), checked_at=1, renewed_at=1)
    )
    house.start("n1", arbiter=msgspec.structs.replace(house.chosen("n1").arbiters[0], name=name))
    disk = open_disk(house.place / "disk", "c", house.keys)
    until(lambda: getattr(disk.read_all(0)[0][0], "sequence", 0) > 1, house.logs)
    house.stop("n1")
    record = disk.read_all(0)[0][0]
    disk.file.close()
    assert isinstance(record, form.Record)
    return record


@pytest.mark.parametrize(("reset_ms", "counted_ms"), [(5_000, 15_000), (30_000, 30_000)])
def test_the_slot_counts_with_a_watchdog_that_is_slower_than_the_settings_say(
    house: House, reset_ms: int, counted_ms: int
) -> None:
    """The device may have to expire twice, or quorate.toml was edited after the feeder's start."""
    times = disk_timing.DiskTimeouts(token_ms=house.chosen("n1").token_ms, watchdog_ms=counted_ms)
    record = record_with_armed_watchdog(house, "qd", reset_ms)
    assert (record.watchdog_ms, record.death_ms) == (counted_ms, disk_timing.death_ms(times))


def test_silence_on_a_disk_that_is_being_added_proves_nothing(house: House) -> None:
    """The feeder does not watch this process."""
    assert record_with_armed_watchdog(house, f"qd{COMING}", 15_000).death_ms == 0


def evict(house: House, *more: str) -> Result:
    """Evict n2 from n1, and power n2 off when it self-fences."""

    def power_off() -> None:
        until((house.place / "ended-n2").exists, house.logs)
        house.stop("n2")

    switch = threading.Thread(target=power_off)
    switch.start()
    arguments = ["evict", "--config", str(house.place / "quorate-n1.toml"), "--node", "n2", "--how", "off", *more]
    done = CliRunner().invoke(disk_command.disk, arguments, standalone_mode=False)
    switch.join()
    return done


def test_a_poison_pill_fences_the_node_and_the_sender_gets_confirmation(house: House) -> None:
    house.start_both()
    until(lambda: house.asked("n2", Operation.LOOK).verdict is Verdict.FREE, house.logs)
    done = evict(house, "--cause", "a test")
    assert done.return_value == 0, done.output
    assert has_message(done.output, "disk.answered", node="n2")
    ended = house.place / "ended-n2"
    assert ended.read_text() == "off\n"
    assert "a poison pill on the quorum disk, written by node 1: a test" in house.log("n2")
    house.start("n2", boot="2")  # the poison pill was for the previous boot
    until(lambda: house.asked("n2", Operation.LOOK).verdict is Verdict.FREE, house.logs)
    assert ended.read_text() == "off\n"


def test_a_node_that_reaches_the_disk_late_is_not_assumed_off(house: House) -> None:
    """The node has rebooted and runs services, but its slot still shows the previous boot when the pill is written."""
    house.start("n2", boot="1")
    until(lambda: house.asked("n2", Operation.LOOK).verdict is Verdict.FREE, house.logs)
    house.stop("n2")

    def come_late() -> None:
        disk = open_disk(house.place / "disk", "c", house.keys)
        until(lambda: disk.read_letter(1) is not None, house.logs)
        disk.file.close()
        house.start("n2", boot="2")

    late = threading.Thread(target=come_late)
    late.start()
    done = evict(house, "--boot", "n2-2")
    late.join()
    assert done.return_value == 0, done.output
    assert has_message(done.output, "disk.answered", node="n2")


def test_silence_of_a_node_without_an_armed_watchdog_proves_nothing(
    house: House, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate.core.arbitration.disk_timing.NO_WATCHDOG_WAIT_MS", 300)
    house.start("n2")
    until(lambda: house.asked("n2", Operation.LOOK).verdict is Verdict.FREE, house.logs)
    house.stop("n2")
    arguments = ["evict", "--config", str(house.place / "quorate-n1.toml"), "--node", "n2"]
    done = CliRunner().invoke(disk_command.disk, arguments, standalone_mode=False)
    assert done.return_value == 1
    assert has_message(done.output, "disk.writes-on")


@pytest.mark.parametrize(("disk_votes", "may_feed"), [(1, True), (2, False)])
def test_two_of_three_nodes_need_the_disk_if_it_gives_the_third_quorum(
    house: House, disk_votes: int, may_feed: bool
) -> None:
    """The third node would take their silence after a poison pill for their reset."""
    path = house.place / "quorate-n1.toml"
    text = (
        path.read_text()
        .replace("lease_ms", f"votes = {disk_votes}\nlease_ms")
        .replace("n2 =", 'n3 = "127.0.0.3", n2 =')
    )
    path.write_text(text + '[[nodes]]\nname = "n3"\nid = 3\n')
    (house.place / "disk").unlink()
    service, paths = house.make("n1"), places.places(house.chosen("n1"))
    StampWriter(paths.liveness_file, 0).write_timestamp(clock.now(), 0b011)
    service.run_once()
    service.close()
    assert bool(StampReader(stamp_of(paths.run, "qd")).read()[1]) is may_feed


def test_liveness_is_stamped_while_the_mailbox_is_readable_or_a_majority_is_present(house: House) -> None:
    where = places.places(house.chosen("n1"))
    service = house.start("n1")
    reader = StampReader(stamp_of(where.run, "qd"))

    def age_ms() -> int:
        read = reader.read()
        return (clock.now() - (read[1] if read else 0)) // 1_000_000

    def is_stamped_on() -> None:
        now = clock.now()
        until(lambda: (reader.read() or (0, 0))[1] > now, house.logs)

    is_stamped_on()
    view = [0b11]
    manager, watchdog = (
        StampWriter(where.liveness_file, clock.now()),
        StampWriter(watchdog_stamp_of(where.run), clock.now()),
    )
    done = threading.Event()

    def live() -> None:
        while not done.wait(0.1):
            manager.write_timestamp(clock.now(), view[0])
            watchdog.write_timestamp(clock.now(), ARMED)

    living = threading.Thread(target=live)
    living.start()
    try:
        until(lambda: "sees n1 n2" in shown(house), house.logs)
        assert "watchdog 15000 ms" in shown(house)
        with open(house.place / "disk", "r+b") as file:
            file.truncate(0)
        assert service.machine is not None
        until(lambda: service.machine is not None and service.machine.problem != "", house.logs)
        time.sleep(3.5)  # longer than the mailbox may go unread
        is_stamped_on()
        view[0] = 0b01  # alone, and the disk is gone
        until(lambda: age_ms() > disk_timing.LIVENESS_STALE_MS, house.logs)
    finally:
        done.set()
        living.join()


def shown(house: House) -> str:
    done = CliRunner().invoke(
        disk_command.disk, ["show", "--config", str(house.place / "quorate-n1.toml")], standalone_mode=False
    )
    return done.output


def test_show_lists_the_slots_and_check_names_short_timeouts(house: House) -> None:
    house.start("n1")
    house.granted("n1")
    text = shown(house)
    assert "lock: n1, held (term " in text
    assert "slot 0: n1 (id 1), lives, sequence " in text
    assert "slot 1: n2 (id 2), never written" in text
    arguments = ["check", "--config", str(house.place / "quorate-n1.toml")]
    done = CliRunner().invoke(disk_command.disk, arguments, standalone_mode=False)
    assert (done.return_value, done.output) == (0, f"{house.place}/disk: nothing is wrong\n")
    done = CliRunner().invoke(disk_command.disk, [*arguments, "--json"], standalone_mode=False)
    assert (done.return_value, json.loads(done.output)) == (0, {"device": f"{house.place}/disk", "problems": []})
    toml = house.place / "quorate-n1.toml"
    toml.write_text(
        toml.read_text()
        .replace("lease_ms = 3000", "lease_ms = 1000")
        .replace("timeout_ms = 1200", "timeout_ms = 300")
        .replace("interval_ms = 100", "interval_ms = 300")
    )
    done = CliRunner().invoke(disk_command.disk, arguments, standalone_mode=False)
    assert done.return_value == 1
    assert has_message(done.output, "disk.longer-lease", least_ms="1200")
    assert has_message(done.output, "disk.timeout-short", timeout_ms="300")


def test_the_fence_agent_keeps_its_contract(house: House) -> None:
    agent = REPO_ROOT / "agents/fence/fence_quorate_disk"
    house.start("n1")
    house.granted("n1")
    environment = {**os.environ, "QUORATE_CONFIG": str(house.place / "quorate-n1.toml")}
    environment["PATH"] = f"{REPO_ROOT}/.venv/bin:{environment['PATH']}"

    def call(text: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [str(agent)],
            input=text,
            capture_output=True,
            text=True,
            env=environment,
            timeout=PATIENCE_SECONDS,
            check=False,
        )

    assert 'name="reboot"' in call("action=metadata\n").stdout
    if shutil.which("quorate", path=environment["PATH"]) is None:
        pytest.skip("the command quorate is not installed here: make test does it")
    assert call("action=monitor\n").returncode == 0
    assert call("action=list\n").stdout.splitlines() == ["n1,lives", "n2,never written"]
    refused = call("action=off\nport=n2\n")
    assert refused.returncode == 1
    assert has_message(refused.stderr, "disk.never-written", node="n2")


def test_init_refuses_what_is_not_its_own(house: House) -> None:
    path = house.place / "other"
    with open(path, "wb") as file:
        file.write(b"a file system" * 1000)
        file.truncate(DISK_BYTES)
    with pytest.raises(DiskError, match="something else has written here.*--force"):
        disk_setup.create_disk(path, "c", (1,), house.keys)
    disk_setup.create_disk(path, "other", (1,), house.keys, force=True, sleep=lambda _: None)
    with pytest.raises(DiskError, match=r"belongs to another cluster \(other\)"):
        disk_setup.create_disk(path, "c", (1,), house.keys)
    with open(path, "r+b") as file:
        file.truncate(4096)
    with pytest.raises(DiskError, match="is too small: 4096 bytes"):
        disk_setup.create_disk(path, "c", (1,), house.keys, force=True, sleep=lambda _: None)
    with pytest.raises(DiskError, match="there is no such device"):
        disk_setup.create_disk(house.place / "none", "c", (1,), house.keys)
    house.start("n1")
    house.granted("n1")
    with pytest.raises(DiskError, match="node 1 writes to it; stop quorate there first"):
        disk_setup.create_disk(
            house.place / "disk", "c", (1, 2), house.keys, force=True, sleep=lambda _: time.sleep(0.5)
        )


@pytest.mark.parametrize("at", [64 * 1024, 1020 * 1024])
def test_init_refuses_a_file_system_that_begins_late(house: House, at: int) -> None:
    """GFS2 and btrfs leave their first 64 KiB empty."""
    path = house.place / "late"
    with open(path, "wb") as file:
        file.seek(at)
        file.write(b"a superblock")
        file.truncate(2 * DISK_BYTES)
    before = path.read_bytes()
    with pytest.raises(DiskError, match=f"something at byte {at}; .*--force"):
        disk_setup.create_disk(path, "c", (1,), house.keys)
    assert path.read_bytes() == before


def test_init_refuses_what_another_machine_writes_even_with_force(house: House) -> None:
    """It could be another cluster's disk, whose key is unknown here, or a file system that is mounted elsewhere."""
    path = house.place / "other"
    path.write_bytes(bytes(DISK_BYTES))
    disk_setup.create_disk(path, "other", (1,), (form.derive_key(b"o" * 32),))

    def beat(_: float) -> None:
        with open(path, "r+b") as file:
            file.seek(form.record_at(4096, 0, 1))
            file.write(b"a beat")

    with pytest.raises(DiskError, match="another machine writes to it"):
        disk_setup.create_disk(path, "c", (1,), house.keys, force=True, sleep=beat)


def test_a_recreated_disk_repeats_no_token_and_slots_can_be_added_and_renewed(house: House) -> None:
    house.start("n1")
    first = house.granted("n1").token
    house.stop("n1")
    time.sleep(1.1)  # tokens follow the wall clock's seconds
    disk_setup.create_disk(house.place / "disk", "c", (1,), house.keys, force=True, sleep=lambda _: None)
    house.start("n2")
    until(lambda: "has no slot for n2 (id 2)" in house.log("n2"), house.logs)
    assert disk_setup.add_slots(house.place / "disk", "c", (1, 2), house.keys) == [2]
    second = house.granted("n2").token
    assert second > first
    with open(house.place / "disk", "r+b") as file:
        file.seek(form.record_at(4096, 0, 0))
        file.write(b"\x01" * 8192)
    until(
        lambda: "the slot of n1 is no block of a quorum disk" in house.asked("n2", Operation.RENEW).detail, house.logs
    )
    assert house.asked("n2", Operation.RENEW).verdict is Verdict.SILENT
    disk_setup.reset_slot(house.place / "disk", "c", 1, house.keys, sleep=lambda _: None)
    until(lambda: house.asked("n2", Operation.RENEW).verdict is Verdict.GRANTED, house.logs)


def test_the_disk_follows_a_cluster_key_rotation_by_itself(house: House) -> None:
    """This also works while a node is off, and with a poison pill in a mailbox."""
    disk = open_disk(house.place / "disk", "c", house.keys)
    disk.write_letter(0, form.Letter(boot=b"f" * 16, number=5, how="off", by=2, wall_ms=1, cause="long ago"))
    disk.file.close()
    house.start_both()
    house.granted("n2")
    house.stop("n2")
    house.granted("n1")
    house.write_keys(NEW, OLD)
    until(lambda: house.opens_with(NEW), house.logs)
    assert house.opens_with(OLD)
    house.write_keys(NEW)
    until(lambda: not house.opens_with(OLD), house.logs)
    assert house.asked("n1", Operation.RENEW).verdict is Verdict.GRANTED
    house.stop("n1")
    house.start_both()
    house.granted("n1")
    assert house.asked("n2", Operation.ACQUIRE).verdict is Verdict.HELD
    assert "disk-fails" not in house.log("n1") + house.log("n2")


def test_a_wrong_key_file_on_one_node_shuts_nobody_else_out(house: House) -> None:
    service = house.start("n1")
    house.granted("n1")
    house.write_keys(NEW)
    until(lambda: service._keys == (form.derive_key(NEW.secret),), house.logs)
    for _ in range(2):
        assert house.asked("n1", Operation.RENEW).verdict is Verdict.GRANTED
    assert house.opens_with(OLD)


@pytest.fixture
def loop_device(tmp_path: Path) -> Iterator[Path]:
    if os.geteuid() != 0 or shutil.which("losetup") is None:
        pytest.skip("loop devices need root and losetup: apt-get install util-linux")
    image = tmp_path / "image"
    with open(image, "wb") as file:
        file.truncate(DISK_BYTES)
    done = subprocess.run(["losetup", "-f", "--show", str(image)], capture_output=True, text=True, check=False)
    if done.returncode:
        pytest.skip(f"no loop device can be had here: {done.stderr.strip()}")
    device = Path(done.stdout.strip())
    yield device
    subprocess.run(["losetup", "-d", str(device)], check=False)


def test_a_loop_device_is_made_a_quorum_disk_only_once(loop_device: Path) -> None:
    keys = (form.derive_key(b"s" * 32),)
    header = disk_setup.create_disk(loop_device, "c", (1, 2), keys)
    assert header.block_bytes == 512
    disk = open_disk(loop_device, "c", keys)
    record = form.Record(node_id=2, boot=form.boot_digest("x"), sequence=5)
    disk.write_record(1, 1, record)
    assert disk.read_records()[1] == record
    assert disk.file.is_device
    disk.file.close()
    with pytest.raises(DiskError, match="already; --force"):
        disk_setup.create_disk(loop_device, "c", (1, 2), keys, sleep=lambda _: None)


def test_only_disks_and_files_are_opened(tmp_path: Path) -> None:
    with pytest.raises(DiskError, match="neither a block device nor a file"):
        DiskFile(Path("/dev/null"))
