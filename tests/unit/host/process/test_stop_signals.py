"""A stop signal is read with its sender, also when the supervisor passes it on."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from quorate.host.process.stop_signals import forward_to_manager
from quorate.model.entries import StopSignal
from tests.waiting import PATIENCE_SECONDS

RECEIVER = """
import msgspec, select, signal, sys
from quorate.host.process.stop_signals import STOP_SIGNALS, StopSignals
signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
signals = StopSignals(supervisor_pid=int(sys.argv[1]))
print(len(signals.read()), flush=True)
select.select([signals], [], [], 60)
print(msgspec.json.encode(signals.read()).decode())
"""
OWN = StopSignal(name="SIGINT", pid=os.getpid(), process=Path("/proc/self/comm").read_text().strip())


@pytest.mark.parametrize(
    ("is_supervisor", "passed_on", "expected"),
    [
        (False, None, OWN),
        (True, OWN, OWN),
        (True, None, StopSignal(name="SIGINT")),
        (True, msgspec.structs.replace(OWN, process="former"), StopSignal(name="SIGINT")),
    ],
    ids=["directly", "passed on", "by an earlier supervisor", "the PID was reused"],
)
def test_the_sender_is_named_if_it_is_known(
    is_supervisor: bool, passed_on: StopSignal | None, expected: StopSignal
) -> None:
    with subprocess.Popen(
        [sys.executable, "-c", RECEIVER, str(os.getpid() if is_supervisor else 0)], stdout=subprocess.PIPE
    ) as receiver:
        assert receiver.stdout.readline() == b"0\n"
        if passed_on is None:
            receiver.send_signal(signal.SIGINT)
        else:
            forward_to_manager(passed_on, receiver.pid)
        assert msgspec.json.decode(receiver.communicate(timeout=PATIENCE_SECONDS)[0], type=list[StopSignal]) == [
            expected
        ]
