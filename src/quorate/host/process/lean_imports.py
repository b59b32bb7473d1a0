"""Makes the modules that a daemon imports take less memory.

`python -m quorate.host.process.lean_imports MODULE ARGUMENTS` runs a module like `python -m`, with these savings.
"""

from __future__ import annotations

import contextlib
import importlib
import opcode
import runpy
import sys
from collections.abc import Iterator, Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType

_CO_OPTIMIZED = 1  # This flag marks the code of a function, as opposed to that of a class or a module.
_USES_OF_FIRST_CONSTANT = tuple(bytes((operation, 0)) for operation in opcode.hasconst)


def _strip_docstrings(code: CodeType) -> CodeType:
    """Return the code with empty docstrings in all functions that it defines."""
    constants = [_strip_docstrings(value) if type(value) is CodeType else value for value in code.co_consts]
    if _has_docstring(code):
        constants[0] = ""
    elif CodeType not in map(type, constants):
        return code
    return code.replace(co_consts=tuple(constants))


def _has_docstring(code: CodeType) -> bool:
    """Return whether this is a function whose first constant is a string that no instruction uses.

    A match across two instructions merely keeps a docstring.
    """
    if not (code.co_flags & _CO_OPTIMIZED and code.co_consts and type(code.co_consts[0]) is str):
        return False
    return not any(map(code.co_code.__contains__, _USES_OF_FIRST_CONSTANT))


class _Loader(SourceFileLoader):
    def get_code(self, fullname: str) -> CodeType | None:
        code = super().get_code(fullname)
        return None if code is None else _strip_docstrings(code)

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        module.__doc__ = None


class _Finder:
    """Finds the modules of quorate and of the standard library. Other libraries may depend on their docstrings."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        package = name.partition(".")[0]
        if package != "quorate" and package not in sys.stdlib_module_names:
            return None
        spec = PathFinder.find_spec(name, path, target)
        if spec is not None and type(spec.loader) is SourceFileLoader:
            spec.loader = _Loader(name, spec.loader.path)
        return spec


@contextlib.contextmanager
def without_docstrings() -> Iterator[None]:
    """Drop the docstrings of the modules that are imported meanwhile, and those of their functions.

    Classes keep theirs, because the console's API description quotes them. Python's `-OO` would drop those and the
    assertions too, and needs bytecode files of its own.
    """
    finder = _Finder()
    sys.meta_path.insert(sys.meta_path.index(PathFinder), finder)
    try:
        yield
    finally:
        sys.meta_path.remove(finder)


def main() -> None:
    with without_docstrings():
        importlib.import_module("quorate.base.lean_msgspec")
        runpy.run_module(sys.argv.pop(1), run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main()
