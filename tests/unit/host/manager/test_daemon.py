"""What the manager process takes from its machine."""

from __future__ import annotations

import os
import re
from pathlib import Path

import pytest

from quorate.host.manager.daemon import manager_configuration
from quorate.model.settings import Settings
from tests import build


def test_a_pinned_manager_counts_all_cores_of_the_machine() -> None:
    online_count = len(re.findall(r"(?m)^cpu\d", Path("/proc/stat").read_text()))
    if online_count < 2:
        pytest.skip("this machine has one core")
    settings = Settings.parse(build.settings_toml(""), "quorate.toml")
    allowed_cpus = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {min(allowed_cpus)})
    try:
        assert manager_configuration(settings).cores == online_count
    finally:
        os.sched_setaffinity(0, allowed_cpus)
