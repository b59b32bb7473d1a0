"""Find the classes that a recording can hold, by reading the source: all that a manager, an event or an effect can refer to.

A class refers to the classes in the annotations of its fields, and to those whose instances its methods assign to `self`.
"""

from __future__ import annotations

import ast
import enum
import functools
import importlib
import importlib.util
import inspect
import sys
import typing
from collections.abc import Iterable, Iterator
from types import FunctionType

from quorate.model.cib import Cib

PACKAGES = ("quorate.core.", "quorate.model.")


def reachable_classes(roots: Iterable[object]) -> set[type]:
    """Return the classes of `core` and `model` that are reachable from the roots (classes or unions).

    A `Cib` is stored as XML, so it is not followed.
    """
    classes: set[type] = set()
    pending = [cls for root in roots for cls in _classes_in(root, __name__)]
    while pending:
        cls = pending.pop()
        if cls in classes or cls is Cib or not cls.__module__.startswith(PACKAGES) or issubclass(cls, BaseException):
            continue
        classes.add(cls)
        pending += cls.__subclasses__()
        pending += [
            held for base in cls.__mro__ if base.__module__.startswith(PACKAGES) for held in _held_classes(base)
        ]
    return {cls for cls in classes if not getattr(cls, "_is_protocol", False)}


def _held_classes(cls: type) -> Iterator[type]:
    module = cls.__module__
    yield from (
        value for value in _namespace(module).values() if isinstance(value, enum.EnumMeta)
    )  # They pass for `int` or `str`.
    definition = _definitions(module).get(cls.__name__)
    for statement in definition.body if definition is not None else ():
        if isinstance(statement, ast.AnnAssign) and "ClassVar" not in ast.unparse(statement.annotation):
            yield from _named_classes(statement.annotation, module)
        elif isinstance(statement, ast.FunctionDef):
            for node in ast.walk(statement):
                if isinstance(node, ast.AnnAssign) and _is_attribute_of_self(node.target):
                    yield from _named_classes(node.annotation, module)
                elif isinstance(node, ast.Assign) and any(map(_is_attribute_of_self, _targets(node))):
                    yield from _assigned_classes(node.value, statement, module)


def _targets(assignment: ast.Assign) -> list[ast.expr]:
    return [
        element
        for target in assignment.targets
        for element in (target.elts if isinstance(target, ast.Tuple) else [target])
    ]


def _assigned_classes(value: ast.expr, method: ast.FunctionDef, module: str) -> Iterator[type]:
    """Yield the classes that an expression names, directly or through the method's parameters and variables, or a method's result."""
    names = {node.id for node in ast.walk(value) if isinstance(node, ast.Name)}
    sources = [
        value,
        *(node.annotation for node in ast.walk(method.args) if isinstance(node, ast.arg) and node.arg in names),
    ]
    sources += [
        node.value
        for node in ast.walk(method)
        if isinstance(node, ast.Assign) and names & set(map(ast.unparse, _targets(node)))
    ]
    for source in filter(None, sources):
        yield from _named_classes(source, module)
        for member in (source, *(node.func for node in ast.walk(source) if isinstance(node, ast.Call))):
            if isinstance(member, ast.Attribute):
                yield from _method_results(member.attr, module)


def _method_results(name: str, module: str) -> Iterator[type]:
    """Yield what the methods and properties of this name return, in all classes that the module knows."""
    for owner in _namespace(module).values():
        if isinstance(owner, type):
            method = inspect.getattr_static(owner, name, None)
            if isinstance(method := getattr(method, "fget", method), FunctionType):
                yield from _classes_in(method, module)


def _is_attribute_of_self(node: ast.expr) -> bool:
    return isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id == "self"


def _named_classes(expression: ast.expr, module: str) -> Iterator[type]:
    for node in ast.walk(expression):
        yield from _classes_in(_resolve(node, module), module)


def _resolve(node: ast.AST, module: str) -> object:
    if isinstance(node, ast.Name):
        return _namespace(module).get(node.id)
    if isinstance(node, ast.Attribute) and inspect.ismodule(owner := _resolve(node.value, module)):
        return getattr(owner, node.attr, None)
    return None


def _classes_in(value: object, module: str) -> Iterator[type]:
    """Yield the classes that a name stands for: a class, the members of an alias, what a function returns, or the class of a constant."""
    if isinstance(value, typing.ForwardRef):
        yield from _named_classes(ast.parse(value.__forward_arg__, mode="eval").body, module)
    elif typing.get_origin(value) is not None:
        for argument in (typing.get_origin(value), *typing.get_args(value)):
            yield from _classes_in(argument, module)
    elif isinstance(value, FunctionType):
        if value.__module__.startswith(PACKAGES) and isinstance(returned := value.__annotations__.get("return"), str):
            yield from _named_classes(ast.parse(returned, mode="eval").body, value.__module__)
    else:
        yield value if isinstance(value, type) else type(value)


@functools.cache
def _tree(module: str) -> ast.Module:
    return ast.parse(inspect.getsource(sys.modules[module]))


@functools.cache
def _definitions(module: str) -> dict[str, ast.ClassDef]:
    return {node.name: node for node in _tree(module).body if isinstance(node, ast.ClassDef)}


@functools.cache
def _namespace(module: str) -> dict[str, object]:
    """Return the globals of a module, with those that it imports only for the type checker."""
    namespace = dict(vars(sys.modules[module]))
    blocks = [
        node for node in _tree(module).body if isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING"
    ]
    for statement in (
        statement for block in blocks for statement in block.body if isinstance(statement, ast.ImportFrom)
    ):
        source = importlib.util.resolve_name(
            "." * statement.level + (statement.module or ""), sys.modules[module].__package__
        )
        namespace |= {
            alias.asname or alias.name: getattr(importlib.import_module(source), alias.name, None)
            for alias in statement.names
        }
    return namespace
