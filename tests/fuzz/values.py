"""Hostile values, generated from the message types, so that a new field needs no change here.

A case is a tree of plain values and of the small recipes below. `packed`, `as_text` and `as_bytes` build the input from
it. Most fields get a plausible value, because otherwise no message would pass its decoder and the permission checks.
"""

from __future__ import annotations

import base64
import functools
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from xml.sax.saxutils import quoteattr

import msgspec
from hypothesis import strategies as st
from msgspec import inspect

from quorate.model.files.toml import quote_toml_string

Live = Mapping[str, str]  # the run-time values of placeholders such as "@boot"
NO_PLACEHOLDERS: Live = {}


@dataclass(frozen=True)
class Repeated:
    """A long or deeply nested text."""

    opening: str
    times: int
    closing: str = ""
    middle: str = ""


@dataclass(frozen=True)
class Joined:
    parts: tuple[Any, ...]


@dataclass(frozen=True)
class Json:
    """A text that holds a tree as JSON."""

    tree: Any


@dataclass(frozen=True)
class Toml:
    """A text that holds a tree as TOML. TOML has no null, so a key with the value None is left out."""

    tree: Any


@dataclass(frozen=True)
class Packed:
    """Bytes that hold a tree as msgpack."""

    tree: Any


@dataclass(frozen=True)
class Binary:
    """A text in a field for bytes."""

    text: Any


@dataclass(frozen=True)
class Quoted:
    """A text as the value of an XML attribute."""

    text: Any


@dataclass(frozen=True)
class Deep:
    """Deeply nested lists. If `around` is given, that tree is nested in itself at the position of `HOLE`."""

    depth: int
    around: Any = None


@dataclass(frozen=True)
class Many:
    item: Any
    times: int


HOLE = "@hole@"
ODD_TEXTS = (
    "", " ", "\0", "a\0b", "\n", "a\nb", "\r", "\t", "\x01", "\x1b[2J", "\x7f", "\x85", "\u2028", "\u202e", "\ufeff", "\ufffe", "\uffff",
    "\ufdd0", "\U0010ffff", "\U0001f4a5", "中", "İ", "ß", "'", '"', "'\"", "\\", "<", "&", "]]>", "&#0;", "%s%n", "{", "{0}", "{a.b}",
    "$(", "..", "/", "//*", "*", "(", "[", "(a*)*b", "(.*)*(.*)*x", "a{99999}", ":", "a:b:c:d", "a:", ":0", "=", "a=", ",", ";", "#",
    "-1", "+", "0x", "1e999", "nan", "inf", "-INFINITY", "INFINITY", "²", "٣", "1_0", "1.5", "++", "value++", "value+=x", "9" * 19,
    "-" + "9" * 30, "9" * 400, "null", "[]", "{}", "[[]]", "[null]", '{"a":1}', '"\\ud800"', '["\\uffff"]', '["\\u0000"]', "<a/>", "<a",
    "<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>", "<?xml version='1.0' encoding='x'?><a/>", "<a xmlns='b'/>", "<!-- a -->", "<?a b?>",
    "0000-00-00", "9999-12-31 23:59:59", "P99999999999Y", "9" * 5_000, "${x}", "-", "_", "9" * 20,
)  # fmt: skip
NO_UTF8 = ("\udcff", "a\udcc3", "\udced\udca0\udc80", "\udcc0\udc80", "\ud800", "\udfff\ud800")
UNITS = (
    ("a", ""), ("9", ""), (" ", ""), ("\n", ""), ("中", ""), ("&", ""), ("\x01", ""), ("a-", ""), ("a:", ""), ("a ", ""), ("a=1 ", ""),
    ("1,", ""), ("/a", ""), ("//*", ""), ("\\", ""), ("[", "]"), ("[", ""), ('{"a":', "}"), ("<a>", "</a>"), ("<a/>", ""), ("(", ")"),
    ("a {\n", "}\n"), ("*[", "]"),
)  # fmt: skip
SIZES = (70, 300, 1_100, 3_000, 5_000, 20_000, 66_000)
NUMBERS = (
    -1,
    -2,
    255,
    256,
    65_536,
    2**31 - 1,
    2**31,
    -(2**31) - 1,
    2**32,
    2**37 - 1,
    10**12,
    2**53,
    2**63 - 1,
    -(2**63),
    2**63,
    2**64 - 1,
)
SMALL_NUMBERS = (0, 1, 2, 3, 7, 8, 100, 1_000, 10_000)
NESTED = tuple(map(Deep, (200, 900, 3_000, 20_000)))
WRONG_TYPES = (None, True, -1, 1.5, float("inf"), "a", [], {}, [None], {"type": 1}, *NESTED)
_DEPTH_MAX = 6


def as_text(tree: Any, live: Live = NO_PLACEHOLDERS) -> str:
    """Return the text of a recipe. Bytes that are not valid UTF-8 become surrogates, as in a file name."""
    match tree:
        case str():
            return live.get(tree, tree)
        case Repeated():
            return tree.opening * tree.times + tree.middle + tree.closing * tree.times
        case Joined():
            return "".join(as_text(part, live) for part in tree.parts)
        case Json():
            return _json(tree.tree, live)
        case Toml():
            return "".join(f"{pair}\n" for pair in _toml_pairs(tree.tree, live))
        case Quoted():
            return quoteattr(as_text(tree.text, live))
        case _:
            return as_bytes(tree, live).decode(errors="surrogateescape")


def as_bytes(tree: Any, live: Live = NO_PLACEHOLDERS) -> bytes:
    match tree:
        case bytes():
            return tree
        case Packed():
            return packed(tree.tree, live)
        case Binary():
            return as_bytes(tree.text, live)
    text = as_text(tree, live)
    try:
        return text.encode(errors="surrogateescape")
    except UnicodeEncodeError:
        return text.encode(errors="surrogatepass")


def packed(tree: Any, live: Live = NO_PLACEHOLDERS) -> bytes:
    """Encode a tree as msgpack, even one that a real encoder would refuse."""
    match tree:
        case dict():
            return (
                b"\xdf"
                + len(tree).to_bytes(4)
                + b"".join(packed(key, live) + packed(value, live) for key, value in tree.items())
            )
        case list():
            return b"\xdd" + len(tree).to_bytes(4) + b"".join(packed(item, live) for item in tree)
        case Many():
            return b"\xdd" + tree.times.to_bytes(4) + packed(tree.item, live) * tree.times
        case Deep():
            before, _, after = packed(tree.around or [HOLE], live).partition(
                packed([HOLE]) if tree.around else packed(HOLE)
            )
            opening = before + (b"\x91" if tree.around else b"")
            return opening * tree.depth + before + b"\x90" + after * (tree.depth + 1)
        case str() | Repeated() | Joined() | Json():
            data = as_bytes(tree, live)
            return (bytes([0xA0 + len(data)]) if len(data) < 32 else b"\xdb" + len(data).to_bytes(4)) + data
        case Binary() | Packed():
            return msgspec.msgpack.encode(as_bytes(tree, live))
        case _:
            return msgspec.msgpack.encode(tree)


def _json(tree: Any, live: Live) -> str:
    match tree:
        case dict():
            return "{" + ",".join(f"{json.dumps(str(key))}:{_json(value, live)}" for key, value in tree.items()) + "}"
        case list():
            return "[" + ",".join(_json(item, live) for item in tree) + "]"
        case Many():
            return "[" + ",".join([_json(tree.item, live)] * tree.times) + "]"
        case Deep():
            before, _, after = _json(tree.around or [HOLE], live).partition(f'["{HOLE}"]')
            return (before + "[") * tree.depth + before + "[]" + after + ("]" + after) * tree.depth
        case str() | Repeated() | Joined() | Json():
            return json.dumps(as_text(tree, live))
        case bytes() | Binary() | Packed():
            return json.dumps(base64.b64encode(as_bytes(tree, live)).decode())
        case _:
            return json.dumps(tree)


def _toml_pairs(table: dict[Any, Any], live: Live) -> list[str]:
    return [
        f"{quote_toml_string(str(key))} = {_toml(value, live)}" for key, value in table.items() if value is not None
    ]


def _toml(tree: Any, live: Live) -> str:
    match tree:
        case dict():
            return "{" + ", ".join(_toml_pairs(tree, live)) + "}"
        case list():
            return "[" + ", ".join(_toml(item, live) for item in tree if item is not None) + "]"
        case Many():
            return "[" + ", ".join([_toml(tree.item, live)] * tree.times) + "]"
        case float():
            return repr(tree)
        case None | int() | Deep():
            return _json(tree, live)
        case _:
            return quote_toml_string(as_text(tree, live))


@functools.cache
def type_info(kind: Any) -> inspect.Type:
    return inspect.type_info(kind)


@functools.cache
def _below(count: int) -> st.SearchStrategy[int]:
    return st.sampled_from(range(count))


Plausible = Mapping[str, Sequence[Any] | Callable[["Source"], Any]]


class Source:
    """Draws values with Hypothesis.

    `plausible` holds valid values, keyed by "Class.field" or "field". Those under "" are used for all other text.
    """

    def __init__(self, draw: st.DrawFn, plausible: Plausible) -> None:
        self.draw, self._plausible = draw, plausible

    def pick(self, choices: Sequence[Any]) -> Any:
        return choices[self.draw(_below(len(choices)))]

    def one_in(self, count: int) -> bool:
        return self.draw(_below(count)) == count - 1

    def word(self) -> Any:
        return self.pick(self._plausible[""])

    def hostile_text(self) -> Any:
        match self.draw(_below(12)):
            case 0 | 1 | 2 | 3:
                return self.pick(ODD_TEXTS)
            case 4 | 5 | 6:
                opening, closing = self.pick(UNITS)
                return Repeated(opening, self.pick(SIZES), closing, self.pick(("", "1", "!")))
            case 7:
                return Joined((self.word(), self.pick(NO_UTF8)))
            case 8:
                return self.draw(st.text(max_size=12))
            case 9:
                return Json({"later": self.pick(NESTED)})
            case _:
                return Joined((self.word(), self.pick(("", "", "-", "=", ":", " ")), self.hostile_text()))

    def text(self) -> Any:
        return self.hostile_text() if self.one_in(3) else self.word()

    def message(self, kind: Any) -> Any:
        """Draw a value of a type that msgspec knows. In some messages few fields are hostile, in others many."""
        return self.value(type_info(kind), self.pick((4, 8, 20)))

    def value(self, info: inspect.Type, rarity: int, names: tuple[str, ...] = (), depth: int = 0) -> Any:
        """Draw a value of a type. One field in `rarity` is hostile."""
        is_hostile = depth > 0 and self.one_in(rarity)
        if is_hostile and self.one_in(15):
            return self.pick(WRONG_TYPES)
        if not is_hostile and (
            good := next((self._plausible[name] for name in names if name in self._plausible), None)
        ):
            return good(self) if callable(good) else self.pick(good)

        def inner(kind: inspect.Type) -> Any:
            return self.value(kind, rarity, (), depth + 1)

        match info:
            case inspect.Metadata():
                return self.value(info.type, rarity, names, depth)
            case inspect.UnionType():
                chosen = self.pick(info.types)
                return (
                    self._scalar(chosen, is_hostile)
                    if isinstance(chosen, _SCALARS)
                    else self.value(chosen, rarity, (), depth)
                )
            case inspect.StructType():
                return self._struct(info, rarity, depth) if depth < 2 * _DEPTH_MAX else None
            case inspect.TupleType():
                return [inner(item) for item in info.item_types]
            case inspect.NamedTupleType():
                return [inner(field.type) for field in info.fields]
            case inspect.DataclassType() | inspect.TypedDictType():
                return {field.encode_name: inner(field.type) for field in info.fields}
            case inspect.CollectionType() | inspect.DictType() if depth >= _DEPTH_MAX:
                return {} if isinstance(info, inspect.DictType) else []
            case inspect.CollectionType() if is_hostile:
                item = inner(info.item_type)
                return Many(item, max(2, min(self.pick(SIZES), 500_000 // len(packed(item)))))
            case inspect.CollectionType():
                return [inner(info.item_type) for _ in range(self.pick((0, 1, 1, 2, 3)))]
            case inspect.DictType():
                keys = [self._scalar(info.key_type, is_hostile) for _ in range(self.pick((0, 1, 2)))]
                return {key if isinstance(key, str | int) else "a": inner(info.value_type) for key in keys}
            case _:
                return self._scalar(info, is_hostile)

    def _struct(self, info: inspect.StructType, rarity: int, depth: int) -> Any:
        def drawn(field: inspect.Field) -> Any:
            return self.value(field.type, rarity, (f"{info.cls.__name__}.{field.name}", field.name), depth + 1)

        if info.array_like:
            return [*([info.tag] if info.tag is not None else []), *map(drawn, info.fields)]
        tree = {info.tag_field: info.tag} if info.tag is not None else {}
        for field in info.fields:
            if field.required or f"{info.cls.__name__}.{field.name}" in self._plausible or self.one_in(3):
                tree[field.encode_name] = drawn(field)
        if self.one_in(2 * rarity):
            tree["later"] = self.pick(NESTED)  # a field of a later release
        return tree

    def _scalar(self, info: inspect.Type, is_hostile: bool) -> Any:
        match info:
            case inspect.NoneType():
                return None
            case inspect.BoolType():
                return self.one_in(2)
            case inspect.IntType():
                return self.pick(NUMBERS if is_hostile else SMALL_NUMBERS)
            case inspect.FloatType():
                return self.pick((float("nan"), float("inf"), -1.0, 1e308) if is_hostile else (0.0, 1.5))
            case inspect.LiteralType():
                return self.pick(info.values)
            case inspect.EnumType():
                return self.pick([member.value for member in info.cls])
            case inspect.BytesType() | inspect.ByteArrayType():
                return Binary(self.hostile_text() if is_hostile else self.word())
            case inspect.AnyType() | inspect.RawType() if self.one_in(2):
                return self.pick(WRONG_TYPES)
            case _:
                return self.hostile_text() if is_hostile else self.word()


_SCALARS = (inspect.StrType, inspect.IntType, inspect.BytesType, inspect.NoneType)


def cases(make: Callable[[Source], Any], plausible: Plausible) -> st.SearchStrategy[Any]:
    """Return the strategy whose values `make` draws."""

    @st.composite
    def strategy(draw: st.DrawFn) -> Any:
        return make(Source(draw, plausible))

    return strategy()
