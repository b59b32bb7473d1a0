"""Fuzz the source's regular expressions for excessive backtracking.

Random text rarely finds that, so the inputs are built from each expression: a text that leads to one of its repetitions, a long run of
what that repetition matches, and an ending that makes the match fail.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from re import _parser
from typing import Any, NamedTuple

from hypothesis import strategies

from .decoders import SOURCE
from .target import Target, timed

RUN_CHARACTERS = 66_000
ENDING = "a\n\0\nb!"
_CALL = re.compile(r"lazy_pattern|re\.(compile|match|fullmatch|search|sub|split|findall|finditer)")
# The beginning of each expression that never sees a long hostile text, with the reason.
EXEMPT = {
    "(?:softdog|Software Watchdog)": "it reads one record of the kernel's log, which has at most 8 KiB",
    "<!--.*?-->|<[^<>]*>": "it reads XML that lxml has just serialized, in which every comment is closed",
    "^[^#\\n]*\\bglobal_filter": "it reads root's lvm.conf",
    "^[^\\t(]*\\((?P<resource>": "it reads one line of at most 16 KiB",
    "drbd-split-brain-detected-": "it reads a file name, which has at most 255 bytes",
}


class Expression(NamedTuple):
    """A regular expression from the source. `methods` are the `re.Pattern` methods to try it with."""

    location: str
    text: str
    flags: int
    methods: tuple[str, ...]


def find_expressions() -> Iterator[Expression]:
    for path in sorted(SOURCE.rglob("*.py")):
        source = path.read_text()
        if path.relative_to(SOURCE).parts[0] in ("simulation", "lab") or not _CALL.search(source):
            continue
        nodes = list(ast.walk(ast.parse(source)))
        names = {node.value: ast.unparse(node.targets[0]) for node in nodes if isinstance(node, ast.Assign)}
        for node in nodes:
            if not (isinstance(node, ast.Call) and node.args and isinstance(node.args[0], ast.Constant)):
                continue
            if not (call := _CALL.fullmatch(ast.unparse(node.func))):
                continue
            literal = node.args[0].value
            text = literal.decode("latin-1") if isinstance(literal, bytes) else literal
            flags = sum({getattr(re, name) for name in re.findall(r"\bre\.([A-Z]+)\b", ast.unparse(node))})
            if call[1] in (None, "compile"):
                used = set(re.findall(re.escape(names.get(node, "?")) + r"\.(\w+)\(", source)) or {"match", "fullmatch"}
            else:
                used = {call[1]}
            methods = {method if method in ("match", "fullmatch") else "findall" for method in used}
            yield Expression(f"{path.relative_to(SOURCE)}:{node.lineno}", text, flags, tuple(sorted(methods)))


def _sample_of_set(operator: Any, argument: Any) -> str:
    """Return a character that probably belongs to a character set, from the set's first item."""
    match str(operator):
        case "LITERAL":
            return chr(argument)
        case "RANGE":
            return chr(argument[0])
    return {"CATEGORY_DIGIT": "1", "CATEGORY_SPACE": " "}.get(str(argument), "a")


def _find_runs(items: Any, prefix: str = "") -> tuple[list[tuple[str, str]], str]:
    """Return pairs of a prefix and a text to repeat after it, and a short text that the parsed expression probably matches."""
    runs: list[tuple[str, str]] = []
    for operator, argument in items:
        match str(operator):
            case "LITERAL":
                prefix += chr(argument)
            case "IN":
                prefix += _sample_of_set(*argument[0])
            case "ANY" | "NOT_LITERAL":
                prefix += "a"
            case "MIN_REPEAT" | "MAX_REPEAT" | "POSSESSIVE_REPEAT":
                minimum, maximum, body = argument
                inner_runs, sample = _find_runs(body)
                if maximum > 1000:
                    runs += [(prefix, sample), (prefix, " "), (prefix, "1"), ("", prefix + sample), ("", prefix)]
                runs += [(prefix + inner_prefix, unit) for inner_prefix, unit in inner_runs]
                prefix += sample * minimum
            case "SUBPATTERN":
                inner_runs, prefix = _find_runs(argument[3], prefix)
                runs += inner_runs
            case "BRANCH":
                branches = [_find_runs(branch, prefix) for branch in argument[1]]
                runs += [pair for branch_runs, _ in branches for pair in branch_runs]
                prefix = branches[0][1]
    return runs, prefix


def run(expression: Expression) -> int:
    pattern = re.compile(expression.text, expression.flags)
    runs, _ = _find_runs(_parser.parse(expression.text, expression.flags))
    for prefix, unit in dict.fromkeys(pair for pair in runs if pair[1]):
        for method in expression.methods:
            with timed(expression.location):
                getattr(pattern, method)(prefix + unit * (RUN_CHARACTERS // len(unit)) + ENDING)
    return 1


def targets() -> list[Target]:
    expressions = [expression for expression in find_expressions() if not expression.text.startswith(tuple(EXEMPT))]
    return [Target("patterns", strategies.sampled_from(expressions), run, examples=len(expressions))]
