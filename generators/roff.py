"""Formats the parts of a man page in roff."""

from __future__ import annotations

from collections.abc import Iterable

from quorate.model.text.patterns import lazy_pattern

_MARKDOWN_LINK = lazy_pattern(r"\[([^\[\]]+)\]\([^()]+\)")


def escape(text: str) -> str:
    escaped = text.replace("\\", "\\e").replace("-", "\\-")
    return f"\\&{escaped}" if escaped.startswith((".", "'")) else escaped


def format_paragraph(text: str) -> str:
    """Return a paragraph of Markdown on one line. Code becomes bold, and a link becomes its text."""
    parts = escape(_MARKDOWN_LINK.sub(r"\1", " ".join(text.split()))).split("`")
    return "".join(f"\\fB{part}\\fR" if index % 2 else part for index, part in enumerate(parts))


def format_header(name: str, section: int, summary: str) -> list[str]:
    return [
        f'.TH {escape(name).upper()} {section} "" quorate "Cluster administration"',
        ".SH NAME",
        f"{escape(name)} \\- {escape(summary)}",
    ]


def format_definitions(definitions: Iterable[tuple[str, str]]) -> list[str]:
    """Return an indented paragraph for each pair of a term and its description."""
    return [line for term, text in definitions for line in (".TP", f".B {escape(term)}", format_paragraph(text))]


def format_verbatim(text: str) -> list[str]:
    return [".nf", *(escape(line) for line in text.splitlines()), ".fi"]
