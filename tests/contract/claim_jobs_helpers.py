"""Helpers that test_claim_jobs.py shares with other test files."""

from __future__ import annotations

import re
import sys
from pathlib import Path

QUORATE = str(Path(sys.executable).parent / "quorate")
PAGE = Path(__file__).resolve().parents[2] / "docs" / "recipes/claims.md"
WORKER = "echo $$ >pid.new; mv pid.new pid; while [ -e alive ]; do sleep 0.05; done\n"  # it runs until the test deletes `alive`


def crontab_command() -> str:
    """Return the command of the manual's crontab line."""
    (command,) = re.findall(r"^0 3 \* \* \* (.*)$", PAGE.read_text(), re.MULTILINE)
    assert "%" not in command, "cron would make a line break of it"
    return str(command)
