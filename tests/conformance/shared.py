"""Locate the conformance data, which is not part of the project. By default it is in `../shared`.

`QUORATE_SHARED` names another directory that contains `corpus`, `vectors` and `conformance`. `QUORATE_VECTORS`
overrides only the directory of the recorded answers.
"""

from __future__ import annotations

import importlib.util
import os
import sys
from pathlib import Path
from types import ModuleType


def shared() -> Path:
    return Path(os.environ.get("QUORATE_SHARED") or Path(__file__).resolve().parents[3] / "shared")


def recorded(name: str) -> Path | None:
    """Return the path of a file of recorded answers, or None if it is missing."""
    directories = (Path(os.environ.get("QUORATE_VECTORS") or "/nonexistent"), shared() / "vectors")
    return next((directory / name for directory in directories if (directory / name).is_file()), None)


def has_judge(name: str) -> bool:
    return (shared() / "conformance" / f"{name}.py").is_file()


def judge(name: str) -> ModuleType:
    """Import a comparison program from the shared data."""
    path = shared() / "conformance" / f"{name}.py"
    if str(path.parent) not in sys.path:
        sys.path.insert(0, str(path.parent))
    spec = importlib.util.spec_from_file_location(f"shared_{name}", path)
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module
