"""Lists the names and arguments of the public Python modules.

`f(x)` means that `x` can be passed by keyword, `f(x=)` that it is optional, and `f(2: x)` that it is the second
positional argument.
"""

from __future__ import annotations

import ast
import dis
import inspect
from collections.abc import Iterator
from types import ModuleType
from typing import Any, TypeVar

from .source import find_object, parse_file

MODULES = ("group", "claims")
_PROTOCOLS = ("__enter__", "__aenter__", "__iter__", "__aiter__")


def list_python_names() -> Iterator[str]:
    for location in MODULES:
        module = find_object(location)
        for name in _public_names(module):
            path, value = f"python quorate.{location}.{name}", getattr(module, name)
            yield path
            if inspect.isroutine(value):
                yield from _list_arguments(path, value)
            elif isinstance(value, type):
                yield from _list_class(path, value)


def _public_names(module: ModuleType) -> list[str]:
    if hasattr(module, "__all__"):
        return module.__all__
    imports = (node for node in parse_file(module.__file__).body if isinstance(node, ast.Import | ast.ImportFrom))
    imported = {alias.asname or alias.name for node in imports for alias in node.names if alias.asname != alias.name}
    return [
        name
        for name, value in vars(module).items()
        if not name.startswith("_") and name not in imported and not isinstance(value, TypeVar | ModuleType)
    ]


def _list_class(path: str, kind: type) -> Iterator[str]:
    bases = [base for base in kind.__mro__ if base.__module__.startswith("quorate")]
    names = {name for base in bases for name in vars(base)}
    if inspect.isfunction(kind.__init__):
        yield from _list_arguments(path, kind.__init__)
        instructions = dis.get_instructions(inspect.unwrap(kind.__init__))
        names |= {instruction.argval for instruction in instructions if instruction.opname == "STORE_ATTR"}
    elif hasattr(kind, "__struct_fields__"):
        yield from _list_arguments(path, kind)
    for name in names:
        if not name.startswith("_") or name in _PROTOCOLS:
            yield f"{path}.{name}"
            if inspect.isroutine(member := getattr(kind, name, None)):
                yield from _list_arguments(f"{path}.{name}", member)


def _list_arguments(path: str, function: Any) -> Iterator[str]:
    parameters = [item for item in inspect.signature(function).parameters.values() if item.name != "self"]
    for position, parameter in enumerate(parameters, 1):
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            yield f"{path}({'*' if parameter.kind is parameter.VAR_POSITIONAL else '**'})"
            continue
        if parameter.kind is not parameter.POSITIONAL_ONLY:
            yield f"{path}({parameter.name})"
        if parameter.kind is not parameter.KEYWORD_ONLY:
            yield f"{path}({position}: {parameter.name})"
        if parameter.default is not parameter.empty:
            yield f"{path}({parameter.name}=)"
