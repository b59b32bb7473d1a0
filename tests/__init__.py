"""The tests. docs/dev/testing.md describes the directories."""

from pathlib import Path

REPO_ROOT = Path(__file__).resolve().parents[1]
