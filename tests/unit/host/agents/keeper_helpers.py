"""What test_keeper.py shares with other test files."""

from __future__ import annotations

import os

import pytest

from quorate.host.services.groups import NoGroups, own_group
from quorate.host.services.processes import read_process


def has_groups() -> bool:
    try:
        return os.access(own_group() / "cgroup.procs", os.W_OK)
    except NoGroups:
        return False


needs_groups = pytest.mark.skipif(not has_groups(), reason="no control groups can be made here")


def is_gone(pid: int) -> bool:
    return read_process(pid) is None
