"""A fresh manager and its start event, shared by test_tags.py and other test files."""

from __future__ import annotations

from quorate.core import events as ev
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.model.entries import Position

STARTED = ev.ManagerStarted(
    boot_id="b", incarnation=1, stored=ev.StoredState(promised_epoch=0, position=Position(0, 0), cib=None), wall_time=5
)


def new_manager() -> Manager:
    return Manager(ManagerConfiguration(cluster="c", node="n1", nodes=(("n1", 1, 1), ("n2", 2, 1))))
