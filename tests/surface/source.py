"""Finds objects and syntax trees in the quorate that is on Python's path."""

from __future__ import annotations

import ast
import functools
import importlib
import pkgutil
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

import quorate

PACKAGE = Path(quorate.__file__).parent


def find_object(location: str) -> Any:
    """Return the "module" or "module:name" below `quorate`."""
    return pkgutil.resolve_name(f"quorate.{location}")


def import_submodules(package: ModuleType) -> list[ModuleType]:
    names = (module.name for module in pkgutil.iter_modules(package.__path__) if module.name != "__main__")
    return [importlib.import_module(f"{package.__name__}.{name}") for name in names]


@functools.cache
def parse_file(path: str | Path) -> ast.Module:
    return ast.parse(Path(path).read_text())


def parse_files_with(text: str, directory: str = "") -> Iterator[tuple[Path, ast.Module]]:
    """Yield the relative path and the tree of each source file that contains `text`."""
    for path in sorted((PACKAGE / directory).rglob("*.py")):
        if text.encode() in path.read_bytes():
            yield path.relative_to(PACKAGE), parse_file(path)


def called_name(call: ast.Call) -> str:
    return getattr(call.func, "attr", None) or getattr(call.func, "id", "")


def find_calls(tree: ast.AST, *names: str) -> list[ast.Call]:
    return [node for node in ast.walk(tree) if isinstance(node, ast.Call) and called_name(node) in names]


def string_literals(tree: ast.AST) -> list[str]:
    return [node.value for node in ast.walk(tree) if isinstance(node, ast.Constant) and isinstance(node.value, str)]
