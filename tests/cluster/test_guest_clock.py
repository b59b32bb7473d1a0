"""Test that a paused lab node can hide the pause from its monotonic clocks."""

import shutil
import sys
import time

import pytest

from quorate.lab import LabPlan
from quorate.lab.kernel import boottime_ns
from tests.machines import guest_clock

from .live import LiveLab

pytestmark = [pytest.mark.namespaces, pytest.mark.skipif(not shutil.which("gcc"), reason="gcc is not installed")]

SLEEPER = """import threading, time
began = time.monotonic()
time.sleep(0.05)
threading.Event().wait(0.05)
assert time.monotonic() - began >= 0.1
print(time.clock_gettime_ns(time.CLOCK_BOOTTIME))
"""


def test_only_a_pause_with_the_clock_is_hidden_from_the_node():
    lab = LiveLab(LabPlan(nodes=("n1",), boot=(("sleep", "999"),), keep_paths=(sys.prefix, sys.base_prefix)))
    guest_clock.install(lab)
    lab.power_on()

    def read_clock_after_pause(stops_clock):
        with guest_clock.pause(lab, "n1", stops_clock=stops_clock):
            time.sleep(0.5)
        return boottime_ns(), int(lab.run("n1", [sys.executable, "-ISc", SLEEPER]).stdout), boottime_ns()

    before, first_reading, after = read_clock_after_pause(stops_clock=False)
    assert before < first_reading < after
    _, second_reading, after = read_clock_after_pause(stops_clock=True)
    assert first_reading < second_reading < after - 0.5e9


@pytest.mark.parametrize("ahead_s", [7200, 60 - int(time.time())], ids=["ahead", "1970"])
def test_a_node_has_a_wall_clock_of_its_own(ahead_s):
    lab = LiveLab(LabPlan(nodes=("n1", "n2"), boot=(("sleep", "999"),), keep_paths=(sys.prefix, sys.base_prefix)))
    guest_clock.install(lab)
    lab.power_on()
    guest_clock.set_wall_clock(lab, "n1", ahead_s * 10**9)
    lab.run("n1", [sys.executable, "-ISc", SLEEPER])
    # These ask clock_gettime, gettimeofday and time.
    script = "date +%s; echo ${EPOCHREALTIME%.*}; perl -le 'print time'"
    for node, offset_s in (("n1", ahead_s), ("n2", 0)):
        before, readings, after = int(time.time()), lab.run(node, ["bash", "-c", script]).stdout.split(), time.time()
        assert [before <= int(reading) - offset_s <= after for reading in readings] == 3 * [True]
