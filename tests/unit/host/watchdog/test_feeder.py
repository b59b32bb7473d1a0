"""The feeder keeps its node's self-fencing promise with whatever watchdog it gets, and reports what it cannot keep."""

import errno
import os
import struct

import msgspec
import pytest

from quorate.core.promises.feeding import URGENT_CHECK_INTERVAL_NS
from quorate.host.disk.service import stamp_of
from quorate.host.log import Log
from quorate.host.places import Places
from quorate.host.shared_memory.shared_record import RecordReader, RecordWriter
from quorate.host.shared_memory.stamp import ARMED, StampReader, StampWriter, watchdog_stamp_of
from quorate.host.watchdog import arming, device
from quorate.host.watchdog.device import KernelWatchdog, WatchdogError
from quorate.host.watchdog.disk_list import DiskListWriter
from quorate.host.watchdog.feeder import Feeder, WatchedProcess
from quorate.model.ids import SECOND
from quorate.model.self_fencing.promises import FeederState, FeederTerms, Promise, Renewals, VoteRule
from quorate.model.self_fencing.watchdog_driver import DriverLimits

SEVEN = Promise(off_ms=7_000, has_watchdog=True, grace_ms=3_000)
RULE = VoteRule(votes=((1, 1), (2, 1), (3, 1)), needed=2)
TERMS = FeederTerms(
    node_id=1,
    binding_promise=SEVEN,
    requested=SEVEN,
    needs_watchdog=False,
    fresh_ms=2_000,
    is_serving=True,
    rules=(RULE,),
    manager_pid=os.getpid(),
)


class Node:
    """A feeder, with the test's ends of everything that it reads and feeds. This object also acts as the watchdog."""

    name, nowayout_reason = "softdog", ""

    def __init__(self, place, monkeypatch):
        self.where = Places(run=place, state_dir=place)
        self.timeout_ms, self.least_ms, self.problem, self.failing_at = 15_000, 0, "", None
        self.second, self.fed, self.is_disarmed = 100, [], False
        self.manager, self.terms = StampWriter(self.where.liveness_file, 0), RecordWriter(self.where.feeder_terms_file)
        self.renewals = RecordWriter(self.where.lease_renewals_file)
        self.terms.write(TERMS)
        monkeypatch.setattr(arming, "open_watchdog", self._open)
        self.start_feeder()

    def _open(self, *_):
        if self.problem:
            raise WatchdogError(self.problem)
        return self

    def feed(self):
        if self.second == self.failing_at:
            raise OSError(errno.EIO, "Input/output error")
        self.fed.append(self.second)

    def set_timeout(self, timeout_ms):
        self.timeout_ms = max(timeout_ms, self.least_ms)

    def disarm(self):
        self.is_disarmed = True

    def start_feeder(self, *watched):
        log = Log("n1", "watchdog", str(self.where.run / "log"))
        self.feeder = Feeder(self.where.run / "watchdog", 15_000, list(watched), self.where, log, self.second * SECOND)

    def run(self, seconds, *, is_renewed=True, has_manager=True):
        """Run one tick per second. Return the second in which the node must self-fence, or None."""
        for self.second in range(self.second + 1, self.second + 1 + seconds):  # noqa: B020
            now = self.second * SECOND
            if has_manager:
                self.manager.write_timestamp(now)
            if is_renewed:
                self.renewals.write(Renewals(peers=((2, now),), manager_at=now))
            if self.feeder.tick(now):
                return self.second
        return None

    @property
    def report(self):
        return RecordReader(self.where.feeder_state_file, FeederState).read().report

    @property
    def log(self):
        return (self.where.run / "log").read_text()


@pytest.fixture
def node(tmp_path, monkeypatch):
    return Node(tmp_path, monkeypatch)


def test_a_node_that_is_not_renewed_is_off_when_it_has_promised(node):
    assert node.run(10) is None
    assert (node.timeout_ms, node.report.enforced) == (5_000, SEVEN)
    assert StampReader(watchdog_stamp_of(node.where.run)).read_all() == (os.getpid(), 110 * SECOND, ARMED)
    assert node.run(20, is_renewed=False) == 117
    assert node.fed == list(range(101, 113))


def test_a_node_without_services_is_not_reset(node):
    node.terms.write(msgspec.structs.replace(TERMS, is_serving=False))
    assert node.run(100, is_renewed=False) is None
    assert node.fed[-1] == 200


def test_a_node_that_was_paused_with_its_watchdog_self_fences_when_it_wakes(node):
    node.run(1)
    node.second = 700
    assert node.run(1) == 701
    assert node.fed == [101]


@pytest.mark.parametrize("change", [{"is_serving": False}, {"binding_promise": Promise(), "requested": Promise()}])
@pytest.mark.parametrize("has_disk", [False, True])
def test_a_paused_node_that_no_promise_binds_is_not_reset(node, change, has_disk):
    node.terms.write(msgspec.structs.replace(TERMS, **change))
    if has_disk:
        node.start_feeder(WatchedProcess("disk", StampReader(node.where.liveness_file), 2 * SECOND))
    node.run(1)
    node.second = 700
    assert (node.run(1), node.fed) == (None, [101, 701])


def test_the_terms_of_an_earlier_run_arm_nothing(node):
    assert node.run(30, is_renewed=False, has_manager=False) is None
    assert not node.feeder.is_armed


def test_the_next_feeder_keeps_the_promise_without_a_manager(node):
    node.run(10)
    node.start_feeder()
    assert node.run(20, is_renewed=False, has_manager=False) == 117


def test_a_clean_departure_disarms_the_watchdog_and_frees_the_next_feeder(node):
    node.run(10)
    node.feeder.close()
    node.second += 1
    node.start_feeder()
    assert node.is_disarmed and node.run(20, is_renewed=False, has_manager=False) is None


def test_a_missing_watchdog_is_reported_once_promises_less_and_is_tried_again(node):
    node.problem = "/dev/watchdog: No such file or directory"
    node.run(20)
    assert node.log.count(node.problem) == 1
    assert (node.report.problem, node.report.enforced.has_watchdog) == (node.problem, False)
    node.problem = ""
    node.run(6)
    assert (node.report.problem, node.report.enforced) == ("", SEVEN)


def test_a_watchdog_that_takes_a_longer_timeout_makes_the_promise_longer(node):
    node.least_ms = 10_000
    node.run(5)
    assert node.report.enforced.off_ms == 12_000
    assert "10000" in node.log


def test_a_watchdog_that_refuses_once_is_fed_again(node):
    node.failing_at = 102
    node.run(4)
    assert node.fed == [101, 103, 104] and node.feeder.is_armed
    assert node.log.count("Input/output error") == 1


def test_the_watchdog_waits_for_the_disk_process_and_starves_without_it(node):
    disk = StampWriter(node.where.run / "disk.stamp", 0)
    node.start_feeder(WatchedProcess("the disk process", StampReader(node.where.run / "disk.stamp"), SECOND))
    node.run(3)
    assert not node.feeder.is_armed
    disk.write_timestamp(104 * SECOND)
    node.run(5)
    assert node.fed == [104, 105]
    assert "No sign of life from the disk process" in node.log


def test_the_feeder_follows_disks_that_are_added_and_removed(node):
    StampWriter(stamp_of(node.where.run, "qd"), SECOND)  # left by an earlier disk of this name
    disk_list = DiskListWriter(node.where, ["manager"])
    node.start_feeder()
    disk_list.publish(["manager", "disk-qd", "disk-other (next)"])
    node.run(3)
    assert node.fed == [101, 102, 103]  # the disk process is still starting
    StampWriter(stamp_of(node.where.run, "qd"), 104 * SECOND)
    node.run(4)
    assert node.fed[3:] == [104, 105]  # it hangs
    disk_list.publish(["manager"])
    node.run(2)
    assert node.fed[5:] == [108, 109]


@pytest.mark.parametrize(("silent", "spare_disks", "is_fed"), [("a", 1, True), ("a", 0, False), ("ab", 1, False)])
def test_three_disks_count_by_majority(node, silent, spare_disks, is_fed):
    DiskListWriter(node.where, [f"disk-{name}" for name in "abc"])
    for name in "abc":
        stamp = StampWriter(stamp_of(node.where.run, name), 0)
        stamp.write_timestamp((101 if name in silent else 104) * SECOND, spare_disks)
    node.run(4)
    assert node.fed == ([101, 102, 103, 104] if is_fed else [101, 102])


def test_a_feeder_without_a_watchdog_watches_no_disk(node):
    DiskListWriter(node.where, ["disk-qd"])
    StampWriter(stamp_of(node.where.run, "qd"), SECOND)
    node.feeder = Feeder(None, 15_000, [], node.where, Log("n1", "watchdog", str(node.where.run / "log")), 100 * SECOND)
    node.run(1)
    assert node.feeder.tick_delay_ns(node.second * SECOND) > URGENT_CHECK_INTERVAL_NS


def test_a_watchdog_that_cannot_be_disarmed_is_reported_at_the_start_and_at_the_end(node):
    node.nowayout_reason = "cannot be disarmed (nowayout), so beware"
    node.run(1)
    assert "so beware" in node.log
    node.feeder.close()
    assert "this node is reset within 5000 ms" in node.log


@pytest.mark.parametrize("problem", ["", "missing"])
def test_a_feeder_without_its_supervisor_stays_unless_a_watchdog_does_its_work(node, problem):
    node.problem = problem
    node.run(3)
    node.feeder.is_orphaned = True
    assert node.feeder.is_needed(103 * SECOND) == bool(problem)
    assert node.feeder.is_needed(106 * SECOND)


def test_a_busy_watchdog_is_refused_with_a_remedy(tmp_path, monkeypatch):
    def refuse(*_):
        raise OSError(errno.EBUSY, "Device or resource busy")

    with monkeypatch.context() as patch, pytest.raises(WatchdogError, match="another program has it"):
        patch.setattr(device.os, "open", refuse)
        KernelWatchdog(tmp_path / "watchdog", 5_000, DriverLimits())


def test_a_softdog_that_would_not_reset_is_refused_and_disarmed(tmp_path, monkeypatch):
    (tmp_path / "watchdog").touch()
    monkeypatch.setattr(device.fcntl, "ioctl", lambda *_: struct.pack("=II32s", 0, 0, b"Software Watchdog"))
    monkeypatch.setattr(device.softdog, "ignores_expiry", lambda: True)
    with pytest.raises(WatchdogError, match="soft_noboot"):
        KernelWatchdog(tmp_path / "watchdog", 5_000, DriverLimits())
    assert (tmp_path / "watchdog").read_bytes() == b"V"
