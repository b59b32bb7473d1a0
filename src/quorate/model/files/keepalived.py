"""Parse the VRRP instances of a keepalived.conf, which say which node may hold which address.

The file is parsed as keepalived does it, so that a script's text or a comment has the same effect here as there.
`parse` skips anything unrelated to VRRP, and `statement_tree` keeps everything for the import. The supported syntax is:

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
from collections.abc import Callable, Iterable, Iterator, Sequence
from ipaddress import ip_interface
from itertools import islice

import msgspec

from quorate.model.sentences import Sentence, say
from quorate.model.text.escaping import invisible_character_names
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import INTEGER_MAX, parse_digits

FILE_BYTES_MAX = 1 << 20
INSTANCES_MAX = 512
DEPTH_MAX = 16
LINE_CHARACTERS_MAX = 1023  # keepalived cuts a longer line in two.
_DEFINITIONS_MAX = 256
_LINE_MAX = 1 << 16
_STEP_COST = 8  # Each line, brace and use of a variable counts as this many bytes, however short it is.
_BLANKS = " \t\r\f\v"  # For keepalived, the other spaces of Unicode are parts of words.
# A quoted string or an escaped backslash or quote (1), an escaped comment sign (2), or a comment.
_COMMENT_SYNTAX = lazy_pattern(r'("(?:[^"\\]|\\.)*+"?|\\[\\"])|\\([#!])|[#!].*')
_DEFINITION = lazy_pattern(r"\$([A-Za-z_][A-Za-z0-9_]*)=(.*)")
_VARIABLE_USE = lazy_pattern(r"\$\{([A-Za-z_][A-Za-z0-9_]*)\}|\$([A-Za-z_][A-Za-z0-9_]*)")
_CONDITIONAL_LINE = lazy_pattern(r"@(\^?)(\S*)\s*(.*)")
_WORD = lazy_pattern(r'"([^"]*)"|([{}"])|([^\s{}"]+)', re.ASCII)
_REPEAT_DIRECTIVE = lazy_pattern(r"~(SEQx?|LST)\(([^)]*)\)\s*(.*)", re.DOTALL)
_LIST_ITEM = lazy_pattern(r"\{([^{}]*)\}|([^,\s{}]+)")
# What template engines fill in. `{{.` is left out, because it begins a format of `docker inspect` in a check script.
_PLACEHOLDER = lazy_pattern(r"\{\{(?! ?\.)|\{%|<%|<[A-Za-z_][\w.-]{0,64}>")
_SHELL_COMMAND = lazy_pattern(r"sh +-c ")
_SUBSTITUTION_DEPTH_MAX = 16  # The nesting limit for definitions within definitions.
_BOM = "\ufeff"
_ADDRESS_BLOCKS = ("virtual_ipaddress", "virtual_ipaddress_excluded")
_INCLUDES = ("include", "includer", "includem", "includew", "includeb", "includea")

# Given a pattern and the including file, returns the name and text of each matching file.
IncludeReader = Callable[[str, str], Sequence[tuple[str, str]]]


class VrrpInstance(msgspec.Struct, frozen=True, kw_only=True):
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
    authentication: tuple[str, str] = ("", "")  # (auth_type, auth_pass)
    addresses: tuple[str, ...] = ()  # The addresses, without prefix lengths.
    peers: tuple[str, ...] = ()  # The addresses in `unicast_peer`.
    source: str = ""


class ParseProblem(msgspec.Struct, frozen=True, kw_only=True):
    """A part of a keepalived.conf that cannot be parsed."""

    file: str = ""  # "" for the text that was passed without a name.
    line: int  # 0 if the problem concerns the whole file.
    message: Sentence  # a localized message, which `say` builds from its code


class KeepalivedConf(msgspec.Struct, frozen=True, kw_only=True):
    instances: tuple[VrrpInstance, ...] = ()
    problems: tuple[ParseProblem, ...] = ()


class SourceLine(msgspec.Struct, frozen=True):
    """A line without its comment, and with its variables replaced."""

    file: str
    number: int
    text: str = ""


class Statement(msgspec.Struct):
    """A keyword with its arguments, and the block in braces that follows it."""

    line: SourceLine
    words: list[str]
    block: list[Statement] | None = None
    text: str = ""  # The words as they are written, with their quotes.


class StatementTree(msgspec.Struct, frozen=True, kw_only=True):
    """All statements of a keepalived.conf and of the files that it includes."""

    pieces: tuple[Statement, ...]  # They are not nested yet, and each brace is a piece of its own.
    problems: tuple[ParseProblem, ...]
    placeholder: SourceLine | None  # The first line with a template's placeholder or an undefined variable.
    conditions: tuple[tuple[str, SourceLine], ...]  # Each ID that follows an `@`, with its first line.


class _ParserState(msgspec.Struct):
    configuration_id: str
    read_include: IncludeReader | None
    definitions: dict[str, str] = msgspec.field(default_factory=dict)
    problems: list[ParseProblem] = msgspec.field(default_factory=list)
    conditions: dict[str, SourceLine] = msgspec.field(default_factory=dict)
    problem_counts: dict[str, int] = msgspec.field(default_factory=dict)  # By code, so that no kind is dropped.
    step_count: int = 0
    total_size: int = 0  # The total size of everything that was read.

    @property
    def is_exhausted(self) -> bool:
        return max(self.total_size, self.step_count * _STEP_COST) > FILE_BYTES_MAX

    def add_problem(self, line: SourceLine, message: Sentence) -> None:
        self.problem_counts[message.code] = self.problem_counts.get(message.code, 0) + 1
        if len(self.problems) < 64 or self.problem_counts[message.code] == 1:
            self.problems.append(ParseProblem(file=line.file, line=line.number, message=message))


def parse(
    text: str, configuration_id: str = "", *, file: str = "", include: IncludeReader | None = None
) -> KeepalivedConf:
    """Parse a keepalived.conf. Syntax errors are returned as problems; only `include` can raise.

    `configuration_id` selects the lines with `@ID`; keepalived's default is the host name. `file` is the name of the
    text.
    """
    parser = _ParserState(configuration_id, include, {"_INSTANCE": configuration_id})
    return _build_conf(_parse_statements(_expanded_lines(text, file, 0, parser), parser), parser)


def statement_tree(text: str, configuration_id: str, *, file: str, include: IncludeReader | None) -> StatementTree:
    """Return all statements of a keepalived.conf."""
    parser = _ParserState(configuration_id, include, {"_INSTANCE": configuration_id})
    lines = list(_expanded_lines(text, file, 0, parser))
    pieces = tuple(_split_at_braces(lines, parser))
    return StatementTree(
        pieces=pieces,
        problems=tuple(parser.problems),
        placeholder=next(filter(_has_placeholder, lines), None),
        conditions=tuple(parser.conditions.items()),
    )


def _has_placeholder(line: SourceLine) -> bool:
    has_variable = _VARIABLE_USE.search(line.text) is not None and not line.text.startswith("auth_pass")
    return _PLACEHOLDER.search(line.text) is not None or (has_variable and not _SHELL_COMMAND.search(line.text))


def _build_conf(statements: list[Statement], parser: _ParserState) -> KeepalivedConf:
    version = 2  # The default for all instances, wherever in the file it is set.
    for statement in statements:
        if statement.words[0] == "global_defs":
            version = _vrrp_version(statement, version)
    instances: list[VrrpInstance] = []
    for statement in statements:
        if statement.words[0] == "vrrp_instance":
            if len(instances) == INSTANCES_MAX:
                parser.add_problem(statement.line, say("vrrp.many-instances", most=INSTANCES_MAX))
                break
            instance = _parse_instance(statement, version, parser)
            if any(earlier_instance.name == instance.name for earlier_instance in instances):
                parser.add_problem(statement.line, say("vrrp.instance-twice", instance=instance.name))
            instances.append(instance)
    return KeepalivedConf(instances=tuple(instances), problems=tuple(parser.problems))


def _expanded_lines(text: str, file: str, depth: int, parser: _ParserState) -> Iterator[SourceLine]:
    """Yield the lines for this configuration ID, without comments, and with definitions and includes expanded."""
    parser.total_size += len(text)
    for line in _applicable_lines(text, file, parser):
        for repeated_text, definitions in _expand_repeats(line, line.text, parser.definitions, parser):
            expanded = _substitute(repeated_text, definitions, parser)
            parser.step_count += 1 + expanded.count("\n") + expanded.count("{") + expanded.count("}")
            parser.total_size += max(0, len(expanded) - len(line.text))
            if parser.is_exhausted:
                parser.add_problem(line, say("vrrp.too-long", most=FILE_BYTES_MAX))
                return
            for part in expanded.split("\n"):
                words = part.split(None, 1)
                if len(words) == 2 and words[0] in _INCLUDES:
                    yield from _included_lines(words[1].strip('"'), SourceLine(file, line.number), depth + 1, parser)
                elif words:
                    yield SourceLine(file, line.number, part)
    if parser.is_exhausted and "vrrp.too-long" not in parser.problem_counts:
        parser.add_problem(SourceLine(file, 1), say("vrrp.too-long", most=FILE_BYTES_MAX))


def _expand_repeats(
    line: SourceLine, text: str, definitions: dict[str, str], parser: _ParserState, depth: int = 0
) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield the text after `~SEQ(...)` or `~LST(...)` once per value of its variable, with the definitions. Yield any
    other line once.
    """
    directive = _REPEAT_DIRECTIVE.match(text)
    if directive is None or parser.is_exhausted:  # The caller reports that the limit is reached.
        yield text, definitions
        return
    kind, arguments, rest = directive.groups()
    try:
        if depth == DEPTH_MAX:
            raise ValueError(text)
        bindings = (
            _list_values(arguments)
            if kind == "LST"
            else _sequence_values(_substitute(arguments, definitions, parser), is_hexadecimal=kind == "SEQx")
        )
    except ValueError:
        parser.add_problem(line, say("vrrp.no-sequence", text=text[:60]))
        return
    for values in bindings:
        parser.total_size += len(rest) + 1
        parser.step_count += 1
        yield from _expand_repeats(line, rest, {**definitions, **values}, parser, depth + 1)
        if parser.is_exhausted:
            return


def _sequence_values(arguments: str, *, is_hexadecimal: bool) -> Iterator[dict[str, str]]:
    """Return the variable's values for `VARIABLE, [START, [STEP,]] END`. Raises ValueError."""
    name, *numbers = (part.strip() for part in arguments.split(","))
    values = [int(number, 0) for number in numbers]
    if not name or not 1 <= len(values) <= 3 or max(map(abs, values)) > INTEGER_MAX:
        raise ValueError(arguments)
    end = values[-1]
    start = values[0] if len(values) > 1 else (1 if end > 0 else -1)
    step = values[1] if len(values) == 3 else (1 if end >= start else -1)
    return (
        {name: f"{value:x}" if is_hexadecimal else str(value)}
        for value in range(start, end + (1 if step > 0 else -1), step)
    )


def _list_values(arguments: str) -> Iterator[dict[str, str]]:
    """Return the values for `VARIABLE, VALUE, ...`, or for several variables and their values, each in braces. Raises
    ValueError.
    """
    names, *rows = (
        [item.strip() for item in (group or single).split(",")] for group, single in _LIST_ITEM.findall(arguments)
    )
    if any(len(row) != len(names) for row in rows):
        raise ValueError(arguments)
    return (dict(zip(names, row, strict=True)) for row in rows)


def _applicable_lines(text: str, file: str, parser: _ParserState) -> Iterator[SourceLine]:
    """Yield the lines of one file that apply to this configuration ID. Definitions are recorded, not yielded."""
    if "\0" in text:
        parser.add_problem(SourceLine(file, 1), say("vrrp.no-utf8"))
        return
    definitions = parser.definitions
    continued_name = ""  # The name of a definition whose value continues on the next line.
    for number, raw_line in enumerate(text.removeprefix(_BOM).split("\n"), start=1):
        content = _COMMENT_SYNTAX.sub(r"\1\2", raw_line).strip(_BLANKS)
        if number == 1 and content and text.startswith(_BOM):
            message = say("vrrp.marked")  # the file begins with a byte order mark
            parser.add_problem(SourceLine(file, 1), message)
            content = _BOM + content
        elif characters := invisible_character_names(content):
            # the line has invisible characters
            parser.add_problem(SourceLine(file, number), say("vrrp.unseen", characters=characters))
        if continued_name:
            definitions[continued_name] = f"{definitions[continued_name]}\n{_definition_value(content)}"[:_LINE_MAX]
            continued_name = continued_name if content.endswith("\\") else ""
            continue
        if condition := _CONDITIONAL_LINE.match(content):
            parser.conditions.setdefault(condition[2], SourceLine(file, number))
            content = condition[3] if (condition[2] == parser.configuration_id) != bool(condition[1]) else ""
        if definition := _DEFINITION.match(content):
            if len(definitions) < _DEFINITIONS_MAX:
                definitions[definition[1]] = _definition_value(definition[2])
                continued_name = definition[1] if content.endswith("\\") else ""
        elif content:
            yield SourceLine(file, number, content)


def _definition_value(text: str) -> str:
    """Return the value on one line of a definition, without the trailing backslash that continues it."""
    return text.removesuffix("\\").strip()


def _included_lines(pattern: str, line: SourceLine, depth: int, parser: _ParserState) -> Iterator[SourceLine]:
    if depth > DEPTH_MAX:
        parser.add_problem(line, say("vrrp.includes-itself", file=pattern))
        return
    if parser.is_exhausted:
        return
    files = parser.read_include(pattern, line.file) if parser.read_include is not None else ()
    if not files and (parser.read_include is None or not set(pattern) & set("*?[")):
        parser.add_problem(line, say("vrrp.not-here", file=pattern))  # the included file was not found
    for file, text in files:
        yield from _expanded_lines(text, file, depth, parser)


def _substitute(text: str, definitions: dict[str, str], parser: _ParserState) -> str:
    budget = _LINE_MAX

    def expand_variable(use: re.Match[str]) -> str:
        nonlocal budget
        replacement = definitions.get(use[1] or use[2], use[0])
        budget -= len(replacement)
        parser.step_count += 1
        return replacement if budget > 0 else ""

    for _ in range(_SUBSTITUTION_DEPTH_MAX):
        previous, text = text, _VARIABLE_USE.sub(expand_variable, text)
        if text == previous or parser.is_exhausted:
            break
    return text


def _split_at_braces(lines: Iterable[SourceLine], parser: _ParserState) -> Iterator[Statement]:
    """Yield each brace, and each run of words between the braces of a line."""
    for line in lines:
        words: list[str] = []
        start = 0
        for match in islice(_WORD.finditer(line.text), LINE_CHARACTERS_MAX):
            quoted, punctuation, word = match.groups()
            if punctuation == '"':
                parser.add_problem(line, say("vrrp.lone-quote"))
                break
            if punctuation is None:
                words.append(word or quoted)
                continue
            if words:
                yield Statement(line, words, text=line.text[start : match.start()])
            yield Statement(line, [punctuation])
            words, start = [], match.end()
        if words:
            yield Statement(line, words, text=line.text[start:])


def _parse_statements(lines: Iterator[SourceLine], parser: _ParserState) -> list[Statement]:
    top: list[Statement] = []
    open_blocks: list[tuple[SourceLine, list[Statement]]] = [(SourceLine("", 0), top)]
    for piece in _split_at_braces(lines, parser):
        current_block = open_blocks[-1][1]
        if piece.words == ["{"]:
            new_block: list[Statement] = []
            if current_block and current_block[-1].block is None:
                current_block[-1].block = new_block
            else:
                parser.add_problem(piece.line, say("vrrp.nameless-block"))
            if len(open_blocks) > DEPTH_MAX:
                parser.add_problem(piece.line, say("vrrp.too-deep"))
                return top
            open_blocks.append((piece.line, new_block))
        elif piece.words != ["}"]:
            current_block.append(piece)
        elif len(open_blocks) == 1:
            parser.add_problem(piece.line, say("vrrp.lone-end"))  # a "}" without a "{"
        else:
            open_blocks.pop()
    for line, _ in open_blocks[1:]:
        parser.add_problem(line, say("vrrp.lone-begin"))  # a "{" that is never closed
    return top


def _vrrp_version(statement: Statement, version: int) -> int:
    for child in statement.block or ():
        if child.words[0] == "vrrp_version" and child.words[1:2] in (["2"], ["3"]):
            version = int(child.words[1])
    return version


def _parse_instance(statement: Statement, version: int, parser: _ParserState) -> VrrpInstance:
    name = statement.words[1] if len(statement.words) > 1 else ""
    if not name or statement.block is None:
        parser.add_problem(statement.line, say("vrrp.nameless-instance"))
    interface, state, router_id, priority, advertisement = "", "BACKUP", None, 0, 1.0
    auth_type = secret = ""
    preempts = True
    addresses: list[str] = []
    peers: list[str] = []
    for child in statement.block or ():
        keyword, value = child.words[0], (child.words[1] if len(child.words) > 1 else "")
        if keyword == "virtual_router_id":
            router_id = _parse_number(value, 1, 255, child, parser)
        elif keyword == "priority":
            priority = _parse_number(value, 1, 255, child, parser) or 100
        elif keyword == "advert_int":
            advertisement = _parse_seconds(value, child, parser) or advertisement
        elif keyword == "preempt":
            preempts = True
        elif keyword == "nopreempt" or (keyword == "preempt_delay" and value.strip("0.")):
            preempts = False
        elif keyword == "interface":
            interface = value
        elif keyword == "state":
            state = _parse_state(value, state, child, parser)
        elif keyword == "version" and value in ("2", "3"):
            version = int(value)
        elif keyword == "authentication":
            options = {option.words[0]: option.words[1] for option in child.block or () if len(option.words) > 1}
            # Only the first eight characters count.
            auth_type, secret = options.get("auth_type", ""), options.get("auth_pass", "")[:8]
        elif keyword in _ADDRESS_BLOCKS:
            addresses += _parse_addresses(child, parser)
        elif keyword == "unicast_peer":
            peers += _parse_addresses(child, parser)
    if router_id is None:
        parser.add_problem(statement.line, say("vrrp.no-router-id", instance=name))
    return VrrpInstance(
        name=name,
        line=statement.line.number,
        interface=interface,
        router_id=router_id,
        state=state,
        priority=priority or (255 if state == "MASTER" else 100),
        preempts=preempts or state == "MASTER",  # As in keepalived.
        advertisement_s=advertisement,
        version=version,
        authentication=(auth_type, secret),
        addresses=tuple(dict.fromkeys(addresses)),
        peers=tuple(dict.fromkeys(peers)),
    )


def _parse_state(value: str, previous: str, statement: Statement, parser: _ParserState) -> str:
    if value == "BACKUP" and previous == "MASTER":
        parser.add_problem(statement.line, say("vrrp.two-states"))
        return previous
    if value not in ("MASTER", "BACKUP"):
        parser.add_problem(statement.line, say("vrrp.no-state", value=value))
        return "BACKUP"
    return value


def _parse_number(value: str, lowest: int, highest: int, statement: Statement, parser: _ParserState) -> int | None:
    if value.isascii() and value.isdecimal() and lowest <= parse_digits(value) <= highest:
        return parse_digits(value)
    parser.add_problem(
        statement.line, say("vrrp.out-of-range", name=statement.words[0], value=value, least=lowest, most=highest)
    )
    return None


def _parse_seconds(value: str, statement: Statement, parser: _ParserState) -> float | None:
    if re.fullmatch(r"[0-9]{1,4}(\.[0-9]{1,6})?", value):
        return float(value)
    parser.add_problem(statement.line, say("vrrp.no-seconds", name=statement.words[0], value=value))
    return None


def _parse_addresses(statement: Statement, parser: _ParserState) -> list[str]:
    addresses = []
    for entry in statement.block or ():
        try:
            addresses.append(str(ip_interface(entry.words[0]).ip))
        except ValueError:
            parser.add_problem(entry.line, say("vrrp.no-address", value=entry.words[0]))
    return addresses
