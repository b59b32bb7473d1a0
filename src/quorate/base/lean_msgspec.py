"""Importing this module loads msgspec without typing_extensions, which is optional for it and slow to import."""

from __future__ import annotations

import importlib
import sys

if "typing_extensions" not in sys.modules:
    sys.modules["typing_extensions"] = None  # type: ignore[assignment]  # This makes its import fail.
    try:
        importlib.import_module("msgspec")
    finally:
        del sys.modules["typing_extensions"]
