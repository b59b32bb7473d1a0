"""Tests of when the remaining processes of a service get which signal, using a fake clock."""

from __future__ import annotations

import signal
from collections.abc import Callable

import pytest

from quorate.base.process_stat import ProcessStat
from quorate.core.leftovers import ServiceProcess
from quorate.host import clock
from quorate.host.services.clearing import CleanupResult, ProcessCleanup
from quorate.host.services.processes import Process
from quorate.host.services.survey import LiveProcess
from quorate.model.ids import SECOND

SERVER = Process(10, 1, "/usr/sbin/server")
STAT = ProcessStat(b"10 (server) S 1 10 10" + b" 0" * 46)


@pytest.mark.parametrize("is_killable", [True, False])
def test_a_stop_fails_only_after_sigkill_even_if_a_poll_is_late(
    monkeypatch: pytest.MonkeyPatch, is_killable: bool
) -> None:
    seconds, sent, results = 0.0, list[signal.Signals](), list[CleanupResult]()
    polls: list[Callable[[], None]] = []
    monkeypatch.setattr(clock, "now", lambda: int(seconds * SECOND))
    monkeypatch.setattr(Process, "send_signal", lambda process, number: sent.append(number))
    ProcessCleanup(
        lambda pause, poll: polls.append(poll),
        lambda seen: {} if is_killable and signal.SIGKILL in sent else {10: LiveProcess(SERVER, STAT)},
        lambda living: [ServiceProcess(pid=10, program="server", is_main=True)],
        own_programs=(),
        worker_programs=(),
        time_limit_s=0.0,
        on_done=results.append,
    ).poll()
    for moment in (0.25, 0.6, 1.1, 1.15, 2.0):  # the manager is busy during the last third of the time
        seconds = moment
        if polls:
            polls.pop()()
    assert signal.SIGKILL in sent
    assert results == [CleanupResult(killed=(SERVER,)) if is_killable else CleanupResult(surviving=(SERVER,))]
