"""The Corosync engine warns once about a node that has not joined the ring, and never about one that has."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.core.corosync.interface import CorosyncFound, CorosyncLost, RingId, TotemChanged
from quorate.host.engine.corosync import CorosyncEngine
from quorate.host.log import Log
from quorate.host.shared_memory.stamp import StampReader
from quorate.host.sockets import listen
from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from tests import build

TEXT = build.settings_toml('engine = "corosync"\n', nodes=3)
WAIT = 31 * SECOND


class One:
    """The engine of node 1, with Corosync events supplied by the test. No manager has joined."""

    def __init__(self, directory: Path) -> None:
        self.log = directory / "log"
        log = Log("n1", "engine", str(self.log))
        listener = listen(directory / "engine.sock")
        self.engine = CorosyncEngine(Settings.parse(TEXT, "f"), listener, StampReader(directory / "stamp"), log)
        self.now = self.rings = 0
        self.engine._state_machine.handle(CorosyncFound(), 0)

    def ring(self, *nodes: int) -> None:
        self.rings += 4
        self.engine._state_machine.handle(TotemChanged(ring=RingId(self.rings, 1), nodes=nodes), self.now)

    def look(self, after: int = 0) -> list[str]:
        """Advance the clock, run the check, and return the new log lines about missing nodes."""
        self.now += after
        before = len(self.said())
        self.engine._check_missing_peers(self.now)
        return self.said()[before:]

    def said(self) -> list[str]:
        return (
            [line for line in self.log.read_text().splitlines() if "peer-missing" in line] if self.log.exists() else []
        )


@pytest.fixture
def one(tmp_path: Path) -> Iterator[One]:
    instance = One(tmp_path)
    yield instance
    instance.engine.close()


def test_a_node_that_never_comes_is_named_once_with_the_remedy(one: One) -> None:
    one.ring(1, 3)
    assert one.look() == [] and one.look(29 * SECOND) == []
    (line,) = one.look(2 * SECOND)
    assert "n2 has not been in Corosync's ring for 30 s" in line and "`engine`" in line
    assert one.look(WAIT) == []
    one.ring(1, 2, 3)
    assert one.look() == []
    one.ring(1, 2)
    assert one.look() == []
    (line,) = one.look(WAIT)
    assert "n3 has not been" in line


def test_ring_members_are_not_reported_missing_without_a_manager(one: One) -> None:
    one.ring(1, 2, 3)
    assert one.look() == [] and one.look(WAIT) == []


def test_nobody_is_reported_missing_while_corosync_is_down(one: One) -> None:
    one.ring(1, 2)
    one.look()
    one.engine._state_machine.handle(CorosyncLost(cause="killed"), one.now)
    assert one.look(WAIT) == []
    one.engine._state_machine.handle(CorosyncFound(), one.now)
    one.ring(1, 2)
    assert one.look(WAIT) == []  # the wait starts now
    assert len(one.look(WAIT)) == 1
