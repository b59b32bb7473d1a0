from __future__ import annotations

import importlib
import sys
from pathlib import Path
from types import ModuleType

import pytest

from tests import REPO_ROOT
from tests.unit.agents.storage_shelf import Storage
from tests.unit.host.agents.conftest import rig  # noqa: F401 - a fixture


@pytest.fixture
def alerting(monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    """Return the module that the shipped alert agents share."""
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    monkeypatch.syspath_prepend(REPO_ROOT / "agents" / "alert")
    return importlib.import_module("alerting")


@pytest.fixture
def storage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Storage:
    """Return two simulated storage controllers with shared disks."""
    return Storage(tmp_path, monkeypatch, capsys)
