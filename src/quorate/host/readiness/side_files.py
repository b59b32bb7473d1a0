"""Collects the facts about what programs derive from a file and keep beside it: compiled tables and journals."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator

from quorate.model.readiness import ReadinessFact

from .digests import FileDigester, significant_lines
from .paths import is_below, read_text_file
from .regular_files import open_regular_file

MAP_SUFFIXES = (".db", ".cdb", ".lmdb")  # Postfix's compiled tables, whose bytes differ with each `postmap`.
_JOURNAL_SUFFIXES = (".jnl", ".signed.jnl", ".ixfr", ".journal", "-journal", "-wal")
_MAP_BYTES_MAX = 64 * 1024**2
_HEADER_BYTES = 512  # They include a random ID.
_WORD = re.compile(r"[\w@.+-]+")
_ENTRY = re.compile(r"[ -~]{3,}")
_BUILD_TIME = re.compile(r"\d{10}")  # `postalias` stores it, and the machine's name, for NIS.
_CLOCK_MARGIN_S = 2


def journal_facts(path: str) -> Iterator[ReadinessFact]:
    """Yield the journals that a program would apply to a file when it loads it."""
    for journal in (f"{path}{suffix}" for suffix in _JOURNAL_SUFFIXES):
        if os.path.isfile(journal) and os.path.getsize(journal):
            yield ReadinessFact("journal", journal, "present", path)


def map_facts(path: str, digester: FileDigester) -> Iterator[ReadinessFact]:
    """Yield whether a compiled table lacks an entry of its source or is older, and a digest of its entries. Raises OSError."""
    source, suffix = os.path.splitext(path)
    if suffix not in MAP_SUFFIXES or not is_below(path, ("/etc",)) or (text := read_text_file(source)) is None:
        return
    with open_regular_file(path) as (file, size):
        content = file.read(min(size, _MAP_BYTES_MAX)).decode("ascii", "replace").lower()
    words = set(_WORD.findall(content))
    table = "\n".join(words)
    wanted_words = _WORD.findall(" ".join(significant_lines(source, text).values()).lower())
    if any(word.isascii() and word not in words and word not in table for word in wanted_words):
        yield ReadinessFact("stale-map", path, "stale", source)
    elif os.path.getmtime(path) + _CLOCK_MARGIN_S < os.path.getmtime(source):
        yield ReadinessFact("older-map", path, "older", source)
    entries = {entry for entry in _ENTRY.findall(content, _HEADER_BYTES) if not _BUILD_TIME.fullmatch(entry)}
    shared_entries = sorted(entry for entry in entries if not digester.is_node_specific(entry))
    yield ReadinessFact("map-entries", path, digester.digest("\n".join(shared_entries)))
