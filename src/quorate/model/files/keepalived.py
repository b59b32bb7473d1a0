"""Parse the VRRP instances of a keepalived.conf, which say which node may hold which address.

The file is parsed as keepalived does it, so that a script's text or a comment has the same effect here as there.
Anything unrelated to VRRP is skipped. The supported syntax is:

- comments (`#` and `!`, anywhere outside double quotes, unless preceded by a backslash) and blocks;
- definitions (`$NAME=value`, also over several lines) and their uses;
- repeated lines (`~SEQ`, `~LST`);
- lines that begin with `@ID` or `@^ID` (only for, or for all but, that configuration ID);
- `include`, for which the caller reads the files.

Source: keepalived.conf(5); decomment(), read_line() and alloc_strvec_r() of keepalived 2's lib/parser.c; RFC 5798
(virtual router IDs are 1 to 255 and belong to one network).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from ipaddress import ip_interface

import msgspec

from quorate.model.harmless import unseen
from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Sentence, say

FILE_BYTES_MAX = 1 << 20
INSTANCES_MAX = 512
_DEPTH_MAX = 16
_WORDS_MAX = 256
_LINE_MAX = 1 << 16
_DEFINITION = lazy_pattern(r"\$([A-Za-z_][A-Za-z0-9_]*)=(.*)")
_USE = lazy_pattern(r"\$\{([A-Za-z_][A-Za-z0-9_]*)\}|\$([A-Za-z_][A-Za-z0-9_]*)")
_ONLY_FOR = lazy_pattern(r"@(\^?)(\S*)\s*(.*)")
_WORD = lazy_pattern(r'"([^"]*)"|([{}"])|([^\s{}"]+)', re.ASCII)
_REPEATED = lazy_pattern(r"~(SEQx?|LST)\(([^)]*)\)\s*(.*)", re.DOTALL)
_LISTED = lazy_pattern(r"\{([^{}]*)\}|([^,\s{}]+)")
_USES_MAX = 16  # The nesting limit for definitions within definitions.
_MARK = "\ufeff"
_ADDRESS_BLOCKS = ("virtual_ipaddress", "virtual_ipaddress_excluded")
_INCLUDES = ("include", "includer", "includem", "includew", "includeb", "includea")

# Given a pattern and the including file, returns the name and text of each matching file.
Include = Callable[[str, str], Sequence[tuple[str, str]]]


class Instance(msgspec.Struct, frozen=True, kw_only=True):
    """One `vrrp_instance`."""

    name: str
    line: int
    interface: str = ""
    router_id: int | None = None  # None if it is not given.
    state: str = "BACKUP"
    priority: int = 100
    preempts: bool = True  # It takes the addresses back at once from a node of lower priority.
    advertisement_s: float = 1.0
    version: int = 2
    authentication: tuple[str, str] = ("", "")
    addresses: tuple[str, ...] = ()  # The addresses, without prefix lengths.
    peers: tuple[str, ...] = ()
    source: str = ""


class ParseProblem(msgspec.Struct, frozen=True, kw_only=True):
    """A part of a keepalived.conf that cannot be parsed."""

    file: str = ""  # "" for the text that was passed without a name.
    line: int  # 0 if the problem concerns the whole file.
    what: Sentence


class KeepalivedConf(msgspec.Struct, frozen=True, kw_only=True):
    instances: tuple[Instance, ...] = ()
    problems: tuple[ParseProblem, ...] = ()


class _Line(msgspec.Struct, frozen=True):
    file: str
    number: int
    text: str = ""


class _Statement(msgspec.Struct):
    line: _Line
    words: list[str]
    block: list[_Statement] | None = None


class _Reading(msgspec.Struct):
    configuration_id: str
    include: Include | None
    defined: dict[str, str] = msgspec.field(default_factory=dict)
    problems: list[ParseProblem] = msgspec.field(default_factory=list)
    size: int = 0  # The total size of everything that was read.

    def problem(self, line: _Line, what: Sentence) -> None:
        if len(self.problems) < 64:
            self.problems.append(ParseProblem(file=line.file, line=line.number, what=what))


def parse(text: str, configuration_id: str = "", *, file: str = "", include: Include | None = None) -> KeepalivedConf:
    """Parse a keepalived.conf. Syntax errors are returned as problems; only `include` can raise.

    `configuration_id` selects the lines with `@ID`; keepalived's default is the host name. `file` is the name of the
    text.
    """
    reading = _Reading(configuration_id, include, {"_INSTANCE": configuration_id})
    statements = _statements(_lines(text, file, 0, reading), reading)
    version = 2  # The default for all instances, wherever in the file it is set.
    for statement in statements:
        if statement.words[0] == "global_defs":
            version = _vrrp_version(statement, version)
    instances: list[Instance] = []
    for statement in statements:
        if statement.words[0] == "vrrp_instance":
            if len(instances) == INSTANCES_MAX:
                reading.problem(statement.line, say("vrrp.many-instances", most=INSTANCES_MAX))
                break
            instance = _instance(statement, version, reading)
            if any(each.name == instance.name for each in instances):
                reading.problem(statement.line, say("vrrp.instance-twice", instance=instance.name))
            instances.append(instance)
    return KeepalivedConf(instances=tuple(instances), problems=tuple(reading.problems))


def _lines(text: str, file: str, depth: int, reading: _Reading) -> Iterator[_Line]:
    """Yield the lines for this configuration ID, without comments, and with definitions and includes expanded."""
    reading.size += len(text)
    for line in _own_lines(text, file, reading):
        for repeated, defined in _copies(line, line.text, reading.defined, reading):
            whole = _put_in(repeated, defined)
            reading.size += max(0, len(whole) - len(line.text))
            if reading.size > FILE_BYTES_MAX:
                reading.problem(line, say("vrrp.too-long", most=FILE_BYTES_MAX))
                return
            for part in whole.split("\n"):
                words = part.split(None, 1)
                if len(words) == 2 and words[0] in _INCLUDES:
                    yield from _included(words[1].strip('"'), _Line(file, line.number), depth + 1, reading)
                elif words:
                    yield _Line(file, line.number, part)


def _copies(
    line: _Line, text: str, defined: dict[str, str], reading: _Reading, depth: int = 0
) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield the text after `~SEQ(...)` or `~LST(...)` once per value of its variable, with the definitions. Yield any
    other line once.
    """
    repeated = _REPEATED.match(text)
    if repeated is None:
        yield text, defined
        return
    kind, given, rest = repeated.groups()
    try:
        if depth == _DEPTH_MAX:
            raise ValueError(text)
        found = _listed(given) if kind == "LST" else _counted(_put_in(given, defined), is_hexadecimal=kind == "SEQx")
    except ValueError:
        reading.problem(line, say("vrrp.no-sequence", text=text[:60]))
        return
    for values in found:
        reading.size += len(rest) + 1
        yield from _copies(line, rest, {**defined, **values}, reading, depth + 1)
        if reading.size > FILE_BYTES_MAX:
            return


def _counted(given: str, *, is_hexadecimal: bool) -> Iterator[dict[str, str]]:
    """Return the variable's values for `VARIABLE, [START, [STEP,]] END`. Raises ValueError."""
    name, *numbers = (each.strip() for each in given.split(","))
    values = [int(each, 0) for each in numbers]
    if not name or not 1 <= len(values) <= 3:
        raise ValueError(given)
    end = values[-1]
    start = values[0] if len(values) > 1 else (1 if end > 0 else -1)
    step = values[1] if len(values) == 3 else (1 if end >= start else -1)
    return (
        {name: f"{value:x}" if is_hexadecimal else str(value)}
        for value in range(start, end + (1 if step > 0 else -1), step)
    )


def _listed(given: str) -> Iterator[dict[str, str]]:
    """Return the values for `VARIABLE, VALUE, ...`, or for several variables and their values, each in braces. Raises
    ValueError.
    """
    names, *rows = ([each.strip() for each in (several or one).split(",")] for several, one in _LISTED.findall(given))
    if any(len(row) != len(names) for row in rows):
        raise ValueError(given)
    return (dict(zip(names, row, strict=True)) for row in rows)


def _own_lines(text: str, file: str, reading: _Reading) -> Iterator[_Line]:
    """Yield the lines of one file that apply to this configuration ID. Definitions are recorded, not yielded."""
    if "\0" in text:
        reading.problem(_Line(file, 1), say("vrrp.no-utf8"))
        return
    defined = reading.defined
    goes_on = ""  # The name of a definition whose value continues on the next line.
    for number, raw in enumerate(text.removeprefix(_MARK).split("\n"), start=1):
        bare = _without_comment(raw)
        if number == 1 and bare and text.startswith(_MARK):
            what = say("vrrp.marked")
            reading.problem(_Line(file, 1), what)
            bare = _MARK + bare
        elif characters := unseen(bare):
            reading.problem(_Line(file, number), say("vrrp.unseen", characters=characters))
        if goes_on:
            defined[goes_on] = f"{defined[goes_on]}\n{_value(bare)}"[:_LINE_MAX]
            goes_on = goes_on if bare.endswith("\\") else ""
            continue
        if only := _ONLY_FOR.match(bare):
            bare = only[3] if (only[2] == reading.configuration_id) != bool(only[1]) else ""
        if definition := _DEFINITION.match(bare):
            if len(defined) < _WORDS_MAX:
                defined[definition[1]] = _value(definition[2])
                goes_on = definition[1] if bare.endswith("\\") else ""
        elif bare:
            yield _Line(file, number, bare)


def _without_comment(raw: str) -> str:
    if "#" not in raw and "!" not in raw:
        return raw.strip()
    kept: list[str] = []
    is_quoted, place = False, 0
    while place < len(raw):
        letter, following = raw[place], raw[place + 1 : place + 2]
        if letter == "\\" and following:
            kept.append(following if following in "#!" and not is_quoted else letter + following)
            place += 2
            continue
        if letter in "#!" and not is_quoted:
            break
        is_quoted ^= letter == '"'
        kept.append(letter)
        place += 1
    return "".join(kept).strip()


def _value(text: str) -> str:
    """Return the value on one line of a definition, without the trailing backslash that continues it."""
    return text.removesuffix("\\").strip()


def _included(pattern: str, line: _Line, depth: int, reading: _Reading) -> Iterator[_Line]:
    if depth > _DEPTH_MAX:
        reading.problem(line, say("vrrp.includes-itself", file=pattern))
        return
    if reading.size > FILE_BYTES_MAX:
        return
    files = reading.include(pattern, line.file) if reading.include is not None else ()
    if not files and (reading.include is None or not set(pattern) & set("*?[")):
        reading.problem(line, say("vrrp.not-here", file=pattern))
    for file, text in files:
        yield from _lines(text, file, depth, reading)


def _put_in(text: str, defined: dict[str, str]) -> str:
    room = _LINE_MAX

    def value(use: re.Match[str]) -> str:
        nonlocal room
        found = defined.get(use[1] or use[2], use[0])
        room -= len(found)
        return found if room > 0 else ""

    for _ in range(_USES_MAX):
        former, text = text, _USE.sub(value, text)
        if text == former:
            break
    return text


def _statements(lines: Iterator[_Line], reading: _Reading) -> list[_Statement]:
    top: list[_Statement] = []
    open_blocks: list[tuple[_Line, list[_Statement]]] = [(_Line("", 0), top)]
    for line in lines:
        words: list[str] = []
        for match in list(_WORD.finditer(line.text))[:_WORDS_MAX]:
            quoted, sign, word = match.groups()
            if sign == '"':
                reading.problem(line, say("vrrp.lone-quote"))
                break
            if sign == "{":
                opened: list[_Statement] = []
                into = open_blocks[-1][1]
                if words:
                    into.append(_Statement(line, words, opened))
                elif into and into[-1].block is None:
                    into[-1].block = opened  # The brace is on a line of its own.
                else:
                    reading.problem(line, say("vrrp.nameless-block"))
                if len(open_blocks) > _DEPTH_MAX:
                    reading.problem(line, say("vrrp.too-deep"))
                    return top
                open_blocks.append((line, opened))
                words = []
            elif sign == "}":
                _end(words, line, open_blocks[-1][1])
                words = []
                if len(open_blocks) == 1:
                    reading.problem(line, say("vrrp.lone-end"))
                else:
                    open_blocks.pop()
            else:
                words.append(word or quoted or "")
        _end(words, line, open_blocks[-1][1])
    for line, _ in open_blocks[1:]:
        reading.problem(line, say("vrrp.lone-begin"))
    return top


def _end(words: list[str], line: _Line, into: list[_Statement]) -> None:
    if words:
        into.append(_Statement(line, words))


def _vrrp_version(statement: _Statement, version: int) -> int:
    for inner in statement.block or ():
        if inner.words[0] == "vrrp_version" and inner.words[1:2] in (["2"], ["3"]):
            version = int(inner.words[1])
    return version


def _instance(statement: _Statement, version: int, reading: _Reading) -> Instance:
    name = statement.words[1] if len(statement.words) > 1 else ""
    if not name or statement.block is None:
        reading.problem(statement.line, say("vrrp.nameless-instance"))
    interface, state, router_id, priority, advertisement = "", "BACKUP", None, 100, 1.0
    kind = secret = ""
    preempts = True
    addresses: list[str] = []
    peers: list[str] = []
    for inner in statement.block or ():
        keyword, value = inner.words[0], (inner.words[1] if len(inner.words) > 1 else "")
        if keyword == "virtual_router_id":
            router_id = _number(value, 1, 255, inner, reading)
        elif keyword == "priority":
            priority = _number(value, 1, 255, inner, reading) or priority
        elif keyword == "advert_int":
            advertisement = _seconds(value, inner, reading) or advertisement
        elif keyword == "preempt":
            preempts = True
        elif keyword == "nopreempt" or (keyword == "preempt_delay" and value.strip("0.")):
            preempts = False
        elif keyword == "interface":
            interface = value
        elif keyword == "state":
            state = _state(value, state, inner, reading)
        elif keyword == "version" and value in ("2", "3"):
            version = int(value)
        elif keyword == "authentication":
            said = {each.words[0]: each.words[1] for each in inner.block or () if len(each.words) > 1}
            # Only the first eight characters count.
            kind, secret = said.get("auth_type", ""), said.get("auth_pass", "")[:8]
        elif keyword in _ADDRESS_BLOCKS:
            addresses += _addresses(inner, reading)
        elif keyword == "unicast_peer":
            peers += _addresses(inner, reading)
    if router_id is None:
        reading.problem(statement.line, say("vrrp.no-router-id", instance=name))
    return Instance(
        name=name,
        line=statement.line.number,
        interface=interface,
        router_id=router_id,
        state=state,
        priority=priority,
        preempts=preempts or state == "MASTER",  # As in keepalived.
        advertisement_s=advertisement,
        version=version,
        authentication=(kind, secret),
        addresses=tuple(dict.fromkeys(addresses)),
        peers=tuple(dict.fromkeys(peers)),
    )


def _state(value: str, former: str, statement: _Statement, reading: _Reading) -> str:
    if value == "BACKUP" and former == "MASTER":
        reading.problem(statement.line, say("vrrp.two-states"))
        return former
    if value not in ("MASTER", "BACKUP"):
        reading.problem(statement.line, say("vrrp.no-state", value=value))
        return "BACKUP"
    return value


def _number(value: str, lowest: int, highest: int, statement: _Statement, reading: _Reading) -> int | None:
    if value.isascii() and value.isdecimal() and lowest <= int(value[:6]) <= highest:
        return int(value)
    reading.problem(
        statement.line, say("vrrp.out-of-range", name=statement.words[0], value=value, least=lowest, most=highest)
    )
    return None


def _seconds(value: str, statement: _Statement, reading: _Reading) -> float | None:
    if re.fullmatch(r"[0-9]{1,4}(\.[0-9]{1,6})?", value):
        return float(value)
    reading.problem(statement.line, say("vrrp.no-seconds", name=statement.words[0], value=value))
    return None


def _addresses(statement: _Statement, reading: _Reading) -> list[str]:
    found = []
    for each in statement.block or ():
        try:
            found.append(str(ip_interface(each.words[0]).ip))
        except ValueError:
            reading.problem(each.line, say("vrrp.no-address", value=each.words[0]))
    return found
