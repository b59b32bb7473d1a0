"""Tests that user-visible text comes from message codes: no English sentence is written where a code belongs."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

import quorate

SOURCE = Path(quorate.__path__[0])
ROOMS = (
    "core",
    "model",
    "host",
    "peer_requests",
    "tools/setup",
    "tools/doctor",
    "diagnosis",
    "detector",
    "migration/core",
    "storage/core",
    "storage/volume_export",
    "store/core",
    "arbiter_servers/core",
)
SAID = re.compile(r"\b(LocalizedText|Sentence)\b")  # in the type of a field or a parameter
WORDS = re.compile(r"[A-Za-z']{2,}[ ,:;]+[a-z']{2,}")


def test_no_sentence_is_written_where_a_code_belongs() -> None:
    places = said_places(SOURCE.rglob("*.py"))
    assert {"problem", "remedy", "location"} <= places["Finding"].keys() and "localized_detail" in places["Problem"]
    written = [
        f"{path.relative_to(SOURCE)}:{call.lineno}: {text!r}"
        for room in ROOMS
        for path in sorted((SOURCE / room).rglob("*.py"))
        for own in (said_places([path]),)
        for call in ast.walk(ast.parse(path.read_text()))
        if isinstance(call, ast.Call) and (name := name_of(call.func))
        for given in given_at(call, (own if name.startswith("_") else places).get(name, {}))
        for text in texts_in(given)
        if WORDS.search(text)
    ]
    assert not written, "say() them, with the words in model/words"


def said_places(paths: Iterable[Path]) -> dict[str, dict[str, int]]:
    """Map each callable to its fields and parameters that take messages, each with its position (-1 if
    keyword-only).
    """
    places: dict[str, dict[str, int]] = {}
    for path in paths:
        if not SAID.search(path.read_text()):
            continue  # parsing all files would take seconds
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.ClassDef):
                fields = [
                    (each.target.id, each.annotation)
                    for each in node.body
                    if isinstance(each, ast.AnnAssign) and isinstance(each.target, ast.Name)
                ]
                places.setdefault(node.name, {}).update({name: -1 for name, kind in fields if is_for_sentences(kind)})
                makers = [each for each in node.body if isinstance(each, ast.FunctionDef) and each.name == "__init__"]
            elif isinstance(node, ast.FunctionDef) and node.name != "__init__":
                makers = [node]
            else:
                continue
            for maker in makers:
                parameters = [each for each in (*maker.args.posonlyargs, *maker.args.args) if each.arg != "self"]
                name = node.name
                known = places.setdefault(name, {})
                known |= {each.arg: at for at, each in enumerate(parameters) if is_for_sentences(each.annotation)}
                known |= {each.arg: -1 for each in maker.args.kwonlyargs if is_for_sentences(each.annotation)}
    return places


def is_for_sentences(kind: ast.expr | None) -> bool:
    return kind is not None and SAID.search(ast.unparse(kind)) is not None


def given_at(call: ast.Call, places: dict[str, int]) -> Iterator[ast.expr]:
    yield from (argument.value for argument in call.keywords if argument.arg in places)
    yield from (argument for at, argument in enumerate(call.args) if at in places.values())


def texts_in(given: ast.expr) -> Iterator[str]:
    """Yield the string literals in the expression itself, but not those in nested calls."""
    match given:
        case ast.Constant(value=str() as text):
            yield text
        case ast.JoinedStr(values=values):
            yield "".join(str(operand.value) if isinstance(operand, ast.Constant) else "x" for operand in values)
        case ast.IfExp(body=body, orelse=other):
            yield from (*texts_in(body), *texts_in(other))
        case ast.BoolOp(values=values) | ast.Tuple(elts=values):
            yield from (text for operand in values for text in texts_in(operand))
        case ast.BinOp(left=left, right=right):
            yield from (*texts_in(left), *texts_in(right))


def name_of(called: ast.expr) -> str:
    return called.id if isinstance(called, ast.Name) else called.attr if isinstance(called, ast.Attribute) else ""
