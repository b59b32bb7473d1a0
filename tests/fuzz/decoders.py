"""Fuzzes every decoder and parser. They are found in the source, so a new one is fuzzed without a change here.

A decoder may raise what its docstring names after "Raises", or what `REFUSALS` lists for it. Its input is made from its result type, from
the string constants of its module, and from `SAMPLES` and `MAKERS`. One that takes more than bytes or a text needs an entry in `CALLS` or
`EXEMPT`.
"""

from __future__ import annotations

import ast
import functools
import importlib
import inspect
import re
import typing
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import msgspec
from hypothesis import strategies as st

import quorate

from .decoder_table import ARGUMENTS, CALLS, EXEMPT, OF_ATTRIBUTES, REFUSALS, SAMPLES, is_refusal
from .makers import MAKERS
from .target import Target, timed
from .values import NUMBERS, Joined, Json, Packed, Repeated, Source, as_bytes, as_text, cases, type_info

SOURCE = Path(quorate.__file__).parent
_TEST_TOOLS = ("simulation", "lab")
_PATHS = ("path", "name", "file", "state_dir", "config")  # a function with such a parameter opens a file
_ODD_DIGITS = ("0", "²", "٣", Repeated("9", 400), Repeated("9", 5_000))
_GARBAGE = b"\xc1\x01"
_BYTES = st.binary(max_size=200)
_WIRE_DECODERS = (msgspec.msgpack.Decoder, msgspec.json.Decoder)


def _is_decoder(function: ast.FunctionDef) -> bool:
    if re.match(r"_?(decode|parse)(_|$)", function.name):
        return True
    first = next((argument for argument in function.args.args if argument.arg not in ("self", "cls")), None)
    if first is None or first.annotation is None or first.arg in _PATHS:
        return False
    return bool(
        re.match(r"(bytes|str)\b", ast.unparse(first.annotation))
        and re.match(r"_?(read|feed|unpack)(_|$)", function.name)
    )


@functools.cache
def in_source() -> tuple[str, ...]:
    """Return all decoders of the source as "module:function"."""
    names = []
    for path in sorted(SOURCE.rglob("*.py")):
        module = ".".join(path.relative_to(SOURCE).with_suffix("").parts).removesuffix(".__init__")
        text = path.read_text()
        if module.partition(".")[0] in _TEST_TOOLS or not re.search(r"def _?(decode|parse|read|feed|unpack)", text):
            continue
        for node in ast.parse(text).body:
            prefix, members = (f"{node.name}.", node.body) if isinstance(node, ast.ClassDef) else ("", [node])
            names += [
                f"{module}:{prefix}{member.name}"
                for member in members
                if isinstance(member, ast.FunctionDef) and _is_decoder(member)
            ]
    return tuple(names)


@dataclass(frozen=True)
class Decoder:
    """A decoder under test.

    `call` takes the input as a recipe (see values.py). `kinds` are the types that it decodes, and `words` are the
    string constants of its module.
    """

    name: str
    call: Callable[[Any], object]
    refusals: frozenset[str]
    kinds: tuple[Any, ...]
    words: tuple[str, ...]

    def run(self, case: Any) -> int:
        """Return 1 if the decoder accepts the case. A result that it also gives for garbage does not count."""
        result = self._result(case)
        return int(not is_refusal(result) and result != self._result(_GARBAGE))

    def _result(self, case: Any) -> object:
        with timed(self.name):
            try:
                result = self.call(case)
                return list(result) if isinstance(result, Iterator) else result
            except Exception as error:
                if not self.refusals & {kind.__name__ for kind in type(error).__mro__}:
                    raise
                str(error)
                return None


def _call_of(function: Any) -> Callable[[Any], object]:
    """Return a callable that passes a case as the function's bytes or text parameter. Raises LookupError if it
    cannot.
    """
    required = [
        parameter
        for parameter in inspect.signature(function).parameters.values()
        if parameter.default is parameter.empty
    ]
    unknown = [parameter for parameter in required if parameter.name not in ARGUMENTS]
    if len(unknown) != 1 or not re.match(r"(bytes|str)\b", str(unknown[0].annotation)):
        raise LookupError(f"it takes {', '.join(parameter.name for parameter in required)}")
    convert = as_bytes if str(unknown[0].annotation).startswith("bytes") else as_text
    return lambda case: function(
        *(ARGUMENTS[parameter.name] if parameter.name in ARGUMENTS else convert(case) for parameter in required)
    )


def _kinds_of(module: Any, function: Any) -> Iterator[Any]:
    kinds = [each.type for each in vars(module).values() if isinstance(each, _WIRE_DECODERS)]
    try:
        kinds += [typing.get_type_hints(function)["return"]] * max(1, len(kinds))
    except (NameError, KeyError):  # its annotations use names imported only for type checking
        pass
    kinds += [
        each
        for each in vars(module).values()
        if isinstance(each, type(msgspec.Struct)) and each.__module__ == module.__name__
    ][:2]
    for kind in kinds:
        try:
            type_info(kind)
        except (TypeError, NameError):  # msgspec does not decode this type
            continue
        yield kind


@functools.cache
def _words_of(module: Any) -> tuple[str, ...]:
    constants = (
        node.value for node in ast.walk(ast.parse(inspect.getsource(module))) if isinstance(node, ast.Constant)
    )
    texts = (as_text(each) for each in constants if isinstance(each, str | bytes) and len(each) < 30)
    return ("1", "0", "n1", "10", "a", *sorted(set(texts)))


@functools.cache
def load_decoder(name: str) -> Decoder:
    """Return the decoder of a name. Raises LookupError if it cannot be called."""
    module_name, _, path = name.partition(":")
    module = importlib.import_module(f"quorate.{module_name}")
    function = functools.reduce(getattr, path.split("."), module)
    call = functools.partial(CALLS[name], module) if name in CALLS else _call_of(function)
    documented = re.findall(r"\b[A-Z]\w+", (function.__doc__ or "").partition("Raises")[2])
    refusals = {*documented, *REFUSALS.get(name, "").split()}
    return Decoder(name, call, frozenset(refusals), tuple(_kinds_of(module, function)), _words_of(module))


def of_attributes() -> tuple[Decoder, ...]:
    """Return the decoders that read the values of node attributes."""
    return tuple(map(load_decoder, OF_ATTRIBUTES))


def _mutated(source: Source, sample: str | bytes) -> Joined:
    """Replace a few words of a sample. Its punctuation mostly stays, or the input would fail at the syntax."""
    parts: list[Any] = re.findall(r"\w+|\W", as_text(sample))
    words = [index for index, part in enumerate(parts) if part[0].isalnum()] or [0]
    for _ in range(source.pick((0, 1, 1, 1, 1, 2, 4))):
        index = source.pick(range(len(parts)) if source.one_in(5) else words)
        if as_text(parts[index]).isdigit() and source.one_in(2):
            parts[index] = source.pick((*map(str, NUMBERS), *_ODD_DIGITS))
        else:
            parts[index] = source.word() if source.one_in(3) else source.hostile_text()
    return Joined(tuple(parts))


def draw_input(source: Source, decoder: Decoder) -> Any:
    """Draw an input for a decoder."""
    samples = SAMPLES.get(decoder.name, ())
    ways = (
        ("made",) * 14 * (decoder.name in MAKERS)
        + ("sample",) * 6 * bool(samples)
        + ("typed",) * 4 * bool(decoder.kinds)
    )
    match source.pick((*ways, "words", "hostile", "bytes")):
        case "made":
            return MAKERS[decoder.name](source)
        case "sample":
            return _mutated(source, source.pick(samples))
        case "typed":
            return source.pick((Packed, Json))(source.message(source.pick(decoder.kinds)))
        case "words":
            words = [
                source.hostile_text() if source.one_in(5) else source.pick(decoder.words)
                for _ in range(source.pick(range(1, 9)))
            ]
            return Joined(
                tuple(
                    part for word in words for part in (word, source.pick(("", "", " ", " ", "\n", "=", ":", ",", "-")))
                )
            )
        case "hostile":
            return source.hostile_text()
    return source.draw(_BYTES)


def _target(name: str) -> Target:
    """Return the target of a decoder. One that cannot be called is a finding, and the other targets still run."""
    try:
        decoder = load_decoder(name)
    except LookupError:
        return Target(name, st.none(), lambda case: load_decoder(name).run(case), examples=1)
    return Target(
        name, cases(functools.partial(draw_input, decoder=decoder), {"": decoder.words}), decoder.run, examples=60
    )


def targets() -> list[Target]:
    return [_target(name) for name in dict.fromkeys((*in_source(), *CALLS)) if name not in EXEMPT]
