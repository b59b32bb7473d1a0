"""The start commands of the old and the new release, shared by test_mixed_versions.py and other test files."""

from __future__ import annotations

from pathlib import Path

from quorate.lab.stacks.quorate import BIN

from .daily_cluster import SETTINGS

TOP = Path(__file__).parents[2]
START = "/etc/quorate/start"
NEW_START = f'exec {BIN}/quorate run --config {SETTINGS} "$@"\n'
OLD_START = f'PYTHONPATH={{old}}/src exec {BIN}/python -Pm quorate.command run --config {SETTINGS} "$@"\n'
