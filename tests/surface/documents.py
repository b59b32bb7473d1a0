"""Finds the keys of JSON documents in the code that builds them, because most need a cluster to be printed.

A key is a path such as `links.peer`. Lists add nothing to a path, and `*` stands for a key that is data. The search
follows local variables, calls and type annotations.
"""

from __future__ import annotations

import ast
import dataclasses
import functools
import importlib
import inspect
import re
import types
import typing
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from .source import called_name, find_calls, string_literals

_PRINTERS = re.compile(r"json\.dumps|msgspec\.json\.format|print_json|format_json|show_table")
_CONVERTERS = ("to_builtins", "asdict", "encode")
_JSON_WORDS = re.compile("json|as_data")
_DOCUMENT_TYPES = re.compile(r"\b(dict|Mapping|Any|object|Row|Raw)\b")


def struct_keys(annotation: Any, outer: tuple[type, ...] = ()) -> set[str]:
    """Return the keys that a value of this type has when msgspec encodes it."""
    if arguments := typing.get_args(annotation):
        keys = {key for argument in arguments for key in struct_keys(argument, outer)}
        return {f"*.{key}" for key in keys} if typing.get_origin(annotation) in (dict, Mapping) else keys
    if not isinstance(annotation, type) or annotation in outer:
        return set()
    if issubclass(annotation, msgspec.Struct) and not annotation.__struct_config__.array_like:
        fields = {field.encode_name: field.type for field in msgspec.structs.fields(annotation)}
    else:
        fields = typing.get_type_hints(annotation) if dataclasses.is_dataclass(annotation) else {}
    return {key for name, kind in fields.items() for key in _nest(name, struct_keys(kind, (*outer, annotation)))}


def printed_keys(command: Any) -> set[str]:
    """Return the keys that a command prints, itself or through functions that are in its module or mention JSON."""
    functions, keys = [inspect.unwrap(command)], set()
    for function in functions:
        body = _read_body(function)
        for node in ast.walk(body.tree):
            if isinstance(node, ast.Call) and node.args and _PRINTERS.fullmatch(ast.unparse(node.func)):
                keys |= body.keys_of(node.args[0])
            used = body.resolve(node)
            used = _own_function(getattr(used, "callback", used))
            if used is None or used in functions:
                continue
            words = " ".join((used.__name__, *used.__code__.co_varnames))
            if used.__module__ == functions[0].__module__ or _JSON_WORDS.search(words):
                functions.append(used)
    return keys


def returned_keys(function: Any) -> set[str]:
    body = _read_body(function)
    results = (node.value for node in ast.walk(body.tree) if isinstance(node, ast.Return | ast.Yield) and node.value)
    return {key for result in results for key in body.keys_of(result)}


def _nest(name: str, keys: set[str]) -> set[str]:
    return {name, *(f"{name}.{key}" for key in keys)} - {"*"}


def _key_name(node: ast.expr) -> str:
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else "*"


def _own_function(value: Any) -> Any:
    return inspect.unwrap(value) if inspect.isfunction(value) and value.__module__.startswith("quorate") else None


def _classes_in(annotation: Any) -> list[type]:
    if arguments := typing.get_args(annotation):
        return [kind for argument in arguments for kind in _classes_in(argument)]
    return [annotation] if isinstance(annotation, type) and annotation.__module__.startswith("quorate") else []


@functools.cache
def _annotations_of(owner: Any) -> dict[str, Any]:
    try:
        return typing.get_type_hints(owner)
    except NameError:  # A name is imported only for the type checker.
        return {}


def _rename_loop_variables(comprehension: Any, suffix: str) -> None:
    """Make the variables of a comprehension unique, because it is a scope of its own."""
    names = {getattr(node, "id", "") for loop in comprehension.generators for node in ast.walk(loop.target)}
    for node in ast.walk(comprehension):
        if isinstance(node, ast.Name) and node.id in names:
            node.id += suffix


class _Body:
    """The source of one function, with everything that is assigned or added to each of its variables."""

    def __init__(self, function: Any) -> None:
        text = inspect.getsource(function)
        self.tree = ast.parse(f"if True:\n{text}" if text[0] == " " else text)
        self._function, self._globals = function, function.__globals__ | dict.fromkeys(function.__code__.co_varnames)
        self._values: dict[str, list[ast.expr]] = defaultdict(list)
        self._removed_keys: set[str] = set()
        self._active: set[ast.AST] = set()  # These are being evaluated, which ends recursion.
        for number, node in enumerate(ast.walk(self.tree)):
            if isinstance(node, ast.FunctionDef):
                node.decorator_list.clear()  # They would lead from a subcommand to its group.
            elif hasattr(node, "generators"):
                _rename_loop_variables(node, f"_{number}")
            self._record_statement(node)

    def _record_statement(self, node: ast.AST) -> None:
        match node:
            case ast.Assign(targets=[target], value=value) | ast.AugAssign(target=target, value=value):
                self._record_value(target, value)
            case ast.AnnAssign(target=target, value=ast.expr() as value) | ast.NamedExpr(target=target, value=value):
                self._record_value(target, value)
            case ast.For(iter=ast.Tuple() as names) if find_calls(node, "pop"):
                self._removed_keys.update(string_literals(names))
            case ast.For(target=target, iter=value) | ast.comprehension(target=target, iter=value):
                self._record_value(target, value)
            case ast.Call(func=ast.Attribute(value=target, attr="append" | "extend" | "update")):
                self._record_value(target, ast.Call(ast.Name("dict"), node.args, node.keywords))
            case ast.ImportFrom():
                name = "." * node.level + (node.module or "")
                package = importlib.import_module(name, self._globals["__package__"]).__name__
                module = __import__(package, fromlist=[alias.name for alias in node.names])
                self._globals |= {alias.asname or alias.name: getattr(module, alias.name) for alias in node.names}

    def _record_value(self, target: ast.expr, value: ast.expr) -> None:
        match target:
            case ast.Name():
                self._values[target.id].append(value)
            case ast.Subscript():
                self._record_value(target.value, ast.Dict([target.slice], [value]))
            case ast.Tuple():
                for index, part in enumerate(target.elts):
                    self._record_value(part, ast.Subscript(value, ast.Constant(index)))

    def resolve(self, node: ast.AST) -> Any:
        """Return the global object that an expression names, or None."""
        if isinstance(node, ast.Attribute) and isinstance(module := self.resolve(node.value), types.ModuleType):
            return getattr(module, node.attr, None)
        is_global = isinstance(node, ast.Name) and node.id not in self._values
        return self._globals.get(node.id) if is_global else None

    def keys_of(self, node: ast.AST) -> set[str]:
        keys = self._evaluate(self._find_keys, node)
        return {key for key in keys if key.partition(".")[0] not in self._removed_keys}

    def _types_of(self, node: ast.AST) -> list[Any]:
        return self._evaluate(self._find_types, node)

    def _evaluate(self, search: Any, node: ast.AST) -> list[Any]:
        if node in self._active:
            return []
        self._active.add(node)
        results = list(search(node))
        self._active.remove(node)
        return results

    def _callees(self, call: ast.Call) -> list[Any]:
        candidates = [self.resolve(call.args[0] if called_name(call) == "map" else call.func)]
        if candidates == [None] and isinstance(call.func, ast.Attribute):
            candidates = [getattr(kind, call.func.attr, None) for kind in self._classes_of(call.func.value)]
        return list(filter(None, map(_own_function, candidates)))

    def _classes_of(self, node: ast.AST) -> list[type]:
        return [kind for annotation in self._types_of(node) for kind in _classes_in(annotation)]

    def _operands(self, node: ast.AST) -> list[ast.expr]:
        """Return the expressions whose values, or whose elements, an expression passes on."""
        match node:
            case ast.Name():
                return self._values.get(node.id, [])
            case ast.IfExp():
                return [node.body, node.orelse]
            case ast.ListComp() | ast.GeneratorExp():
                return [node.elt]
            case ast.List() | ast.Tuple() | ast.BinOp() | ast.BoolOp() | ast.Starred():
                return list(ast.iter_child_nodes(node))
            case ast.Call() if called_name(node) in ("dict", "list", "tuple", "sorted", "reversed"):
                return node.args
            case ast.Subscript(value=ast.Tuple(elts=parts), slice=ast.Constant(value=int(index))):
                return parts[index : index + 1]
        return []

    def _find_types(self, node: ast.AST) -> Iterator[Any]:
        match node:
            case ast.Name():
                yield _annotations_of(self._function).get(node.id)
            case ast.Attribute():
                for kind in self._classes_of(node.value):
                    getter = getattr(getattr(kind, node.attr, None), "fget", None)
                    yield _annotations_of(getter).get("return") if getter else _annotations_of(kind).get(node.attr)
            case ast.Call():
                yield self.resolve(node.func)
                yield from (_annotations_of(callee).get("return") for callee in self._callees(node))
            case ast.Subscript(value=ast.Call(), slice=ast.Constant(value=int(index))):
                for annotation in self._types_of(node.value):
                    yield from typing.get_args(annotation)[index : index + 1]
        for operand in self._operands(node):
            yield from self._types_of(operand)

    def _find_keys(self, node: ast.AST) -> Iterator[str]:
        match node:
            case ast.Dict():
                for key, value in zip(node.keys, node.values, strict=True):
                    yield from self.keys_of(value) if key is None else _nest(_key_name(key), self.keys_of(value))
            case ast.DictComp():
                yield from _nest("*", self.keys_of(node.value))
            case ast.Subscript(slice=ast.Constant(value=str(name))):
                yield from (key[len(name) + 1 :] for key in self.keys_of(node.value) if key.startswith(f"{name}."))
            case ast.Call(args=[value, *_]) if called_name(node) in _CONVERTERS:
                yield from self.keys_of(value)
                yield from (key for annotation in self._types_of(value) for key in struct_keys(annotation))
            case ast.Call() if called_name(node) == "dict":
                for keyword in node.keywords:
                    yield from _nest(keyword.arg or "*", self.keys_of(keyword.value))
            case ast.Call():
                for callee in self._callees(node):
                    if _DOCUMENT_TYPES.search(str(callee.__annotations__.get("return"))):
                        yield from returned_keys(callee)
        for operand in self._operands(node):
            yield from self.keys_of(operand)


_read_body = functools.cache(_Body)
