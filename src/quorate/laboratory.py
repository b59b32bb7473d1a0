"""The former name of `quorate.lab`, for scripts that were written for an earlier release. Both names give the same modules."""

from __future__ import annotations

import importlib
import importlib.util
import sys
from collections.abc import Mapping
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType


class FormerNames(MetaPathFinder, Loader):
    """An import hook for packages that have moved. `moved` has the present name for each former one; the first that fits counts."""

    def __init__(self, moved: Mapping[str, str]) -> None:
        self._moved = moved

    def _present(self, name: str) -> str | None:
        return next(
            (new + name[len(old) :] for old, new in self._moved.items() if f"{name}.".startswith(f"{old}.")), None
        )

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:
        present = self._present(fullname)
        return (
            ModuleSpec(fullname, self, loader_state=present) if present and importlib.util.find_spec(present) else None
        )

    def exec_module(self, module: ModuleType) -> None:
        assert module.__spec__ is not None
        sys.modules[module.__name__] = importlib.import_module(module.__spec__.loader_state)


def __getattr__(name: str) -> object:
    return getattr(importlib.import_module("quorate.lab"), name)


__path__: list[str] = []  # so Python looks for modules below this one
sys.meta_path.insert(0, FormerNames({__name__: "quorate.lab"}))
