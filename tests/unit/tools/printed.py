"""Find the commands that quorate's messages suggest, and check them with quorate's own parsers.

A command is recognized in backticks, at the start of a string, or after a colon or an opening parenthesis. The fields
of an f-string are replaced by sample words. Words in capitals are placeholders for the reader, and count as sample
words too.
"""

from __future__ import annotations

import ast
import functools
import re
import shlex
from collections.abc import Iterator, Mapping
from pathlib import Path

import click
import msgspec

from quorate.cli.main import SUBCOMMANDS, quorate
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import COMPAT_COMMANDS
from quorate.tools.shell import levels
from quorate.tools.shell.agents import AgentRegistry
from quorate.tools.shell.language.parse import keyword_of, parse
from quorate.tools.shell.language.sets import ParseContext
from quorate.tools.shell.main import parse_command_line
from quorate.tools.shell.navigator import BUILTIN_COMMANDS
from tests import REPO_ROOT

SOURCE = REPO_ROOT / "src" / "quorate"
OTHERS = {
    "quorate-arbiter": "quorate.cli.quorate_arbiter:main",
    "quorate-witness": "quorate.cli.quorate_witness:main",
}
PROGRAMS = sorted([*COMPAT_COMMANDS, *OTHERS, "quorate"], key=len, reverse=True)
_PROGRAM = rf"(?:{'|'.join(PROGRAMS)})(?![\w-])"
_IN_TICKS = re.compile(rf"`({_PROGRAM}[^`]*)`")
_LIKELY = re.compile(rf"(?<!import )(?<!from ){_PROGRAM} (?!=)")
_BARE = re.compile(rf"(?:^\s*|: |\()({_PROGRAM} [^;)\n`]*)")
SAMPLES = {
    "OPTION": "two-nodes-without-defence",
    "ACCEPTED": "accepted",
    "CONFIRM": "stonith_admin --confirm",
    "address": "10.0.0.1",
    "following.engine": "corosync",
    "engine": "corosync",
    "parameters": "url=https://w",
    "command": "",
}
HERE = {
    "import_.py": {"name": "hold"},
    "import_progress.py": {"step": "switch"},
    "lab.py": {"name": "hold", "words": "list"},
    "advice.py": {"first": "net0 n1=10.0.0.9"},
    "simulate.py": {"seed": "1"},
}
PAGES = ("arbiters/reference.py",)  # these generate documentation
SAMPLE = "n1"
NUMBER = "1"
_FIELD = re.compile(r"\{(\w*)\}")  # a `str.format` field
_SIGNS = re.compile(r"[|&;<>()$*?!{}`\[\]]")  # shell metacharacters
_USAGE = re.compile(r"usage:|version:|\[-", re.IGNORECASE)
# Commands that are mentioned without their arguments, with the reason. Run that way, they explain what to add.
NAMED = {
    "quorate takeover": "a text that replicas keep, equal in all releases",
    "stonith_admin --reboot ": "a prefix by which the doctor recognizes its own advice; it is never printed",
    "quorate init": "answers with an example",
    "quorate init --engine corosync": "answers with an example",
}
CONTEXT = ParseContext(find_element=lambda name: None, resolve_agent=AgentRegistry({}).resolve_agent_name)


class Printed(msgspec.Struct, frozen=True):
    place: str
    text: str


def _string(node: ast.AST, samples: Mapping[str, str]) -> str | None:
    if isinstance(node, ast.Constant) and isinstance(node.value, str):
        return _FIELD.sub(lambda field: samples.get(field[1], SAMPLE), node.value)
    if isinstance(node, ast.JoinedStr):
        return "".join(_part(value, samples) for value in node.values)
    return None


def _part(value: ast.expr, samples: Mapping[str, str]) -> str:
    if isinstance(value, ast.Constant):
        return str(value.value)
    assert isinstance(value, ast.FormattedValue)
    if isinstance(value.value, ast.IfExp) and (one := _string(value.value.body, samples)) is not None:
        return one
    if isinstance(value.value, ast.BinOp | ast.UnaryOp):
        return NUMBER
    return samples.get(ast.unparse(value.value), SAMPLE)


def _docstrings(tree: ast.Module) -> Iterator[int]:
    for node in ast.walk(tree):
        if isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
            first = node.body[0] if node.body else None
            if isinstance(first, ast.Expr):
                yield id(first.value)


def strings(path: Path) -> Iterator[tuple[int, str]]:
    """Yield the line number and text of each string in a file, except docstrings."""
    source = path.read_text()
    if _LIKELY.search(source) is None:
        return
    samples = SAMPLES | HERE.get(path.name, {})
    tree = ast.parse(source)
    skipped = set(_docstrings(tree))
    for node in ast.walk(tree):
        text = None if id(node) in skipped else _string(node, samples)
        if text in SAMPLES.values():
            continue
        if text is not None:
            skipped |= {id(part) for part in ast.walk(node)}
            yield node.lineno, text  # type: ignore[attr-defined]


def commands_in(text: str) -> Iterator[str]:
    if _USAGE.search(text):
        return
    yield from _IN_TICKS.findall(text)
    for candidate in _BARE.findall(_IN_TICKS.sub("", text)):
        words = candidate.split()
        if len(words) < 2:
            continue  # only a program's name, not a command
        if words[0] not in ("quorate", "crm") or words[1] in SUBCOMMANDS or words[1] in levels.MODULE_BY_LEVEL:
            yield re.split(r"  |, | or | then | on | # |\. ", candidate)[0].rstrip(".,")


@functools.cache
def printed() -> list[Printed]:
    return [
        Printed(f"{path.relative_to(SOURCE)}:{line}", command)
        for path in sorted(SOURCE.rglob("*.py"))
        if "simulation" not in path.parts and not str(path).endswith(PAGES)
        for line, text in strings(path)
        for command in commands_in(text)
    ]


def parse_command(text: str) -> None:
    """Raise if a shell would not pass these words on unchanged, or if the program would reject them."""
    text = re.sub(r" [<>] \S+$", "", text)  # drop a redirection
    bare = re.sub(r"'[^']*'", "", text)
    signs = _SIGNS.search(re.sub(r'"[^"$`]*"', "", bare))
    if signs is not None:
        raise ValueError(f"{signs[0]} means something to the shell")
    program, *words = shlex.split(text)
    if program == "crm":
        _parse_crm(words)
    elif program in COMPAT_COMMANDS:
        module = pacemaker_commands.command_module(program)
        if hasattr(module, "TABLE"):
            module.TABLE.parse(words)
    elif program == "quorate":
        _parse_click(quorate, words)


def _parse_click(command: click.Command, words: list[str]) -> None:
    if isinstance(command, click.Group) and not words:
        return None  # a group without arguments prints its help
    if isinstance(command, click.Group) and not words[0].startswith("-"):
        inner = command.get_command(click.Context(command), words[0])
        if inner is None:
            raise ValueError(f"there is no {words[0]}")
        return _parse_click(inner, words[1:])
    is_version = words == ["--version"] and any("--version" in parameter.opts for parameter in command.params)
    if words not in (["--help"], ["-h"]) and not is_version:  # These options print and exit while they are parsed.
        command.make_context(command.name or "", list(words))
    return None


def _parse_crm(arguments: list[str]) -> None:
    words = parse_command_line(arguments).command_args
    level = levels.load_level(levels.ROOT)
    while words:
        word = words.pop(0)
        if word == "...":
            return
        command = level.find(word)
        if command is not None:
            if word in command.deprecated_names:
                raise ValueError(f"{word} is an old word")
            if level.name == "configure" and word in ("commit", "refresh", "diff"):
                raise ValueError(f"nothing is staged when `crm configure {word}` begins")
            if level.name == "configure" and keyword_of(word) is not None:
                parse([word, *words], CONTEXT, nodes=["n1"])
            return
        if word in BUILTIN_COMMANDS:
            return
        if word not in (levels.top_levels() if level.name == levels.ROOT else level.sublevels):
            raise ValueError(f"there is no {word}")
        level = levels.load_level(word)


def documented(page: Path) -> Iterator[Printed]:
    """Yield the commands on a page: in backticks, or at the start of a code line. Skip synopses, which contain `[`."""
    for number, block, text in _pieces(page.read_text()):
        commands = (
            [_AFTER.split(match[1])[0] for match in [_TYPED.match(text)] if match] if block else _IN_TICKS.findall(text)
        )
        yield from (Printed(f"{page.name}:{number}", command) for command in commands if "[" not in command)


_TYPED = re.compile(rf"\s*(?:[#$] )?({_PROGRAM} (?!=).*)")
_AFTER = re.compile(r"\s{2,}|\s+#|\s[|<>]\s|\s<<'?[A-Z]+'?$| && ")


def _pieces(text: str) -> Iterator[tuple[int, bool, str]]:
    """Yield (line number, is in a code block, text) for each line. Continuation lines are joined."""
    block = False
    for number, line in enumerate(text.replace("\\\n", "").replace("\\|", "|").splitlines(), 1):
        if line.startswith("```"):
            block = not block
        else:
            yield number, block, line
