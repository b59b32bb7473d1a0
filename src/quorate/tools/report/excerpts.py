"""Prints an excerpt of this node's configuration history or log as JSON, with secrets masked, for the web console.

Usage: `python -m quorate.tools.report.excerpts history DIRECTORY`, or `... log FILE SINCE UNTIL`. An empty FILE means
the journal. `... configuration DIRECTORY NUMBER` prints a past CIB for a restore, and therefore with its secrets.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from pathlib import Path

import msgspec
from lxml import etree

from quorate.model.cib import Cib
from quorate.model.masking.agent_output import mask_agent_output
from quorate.model.masking.masks import SecretMasker
from quorate.model.messages.console_logins import HistoryChange, LogExcerpt
from quorate.model.settings import SettingsError

from ..failure import CommandFailed
from ..history.difference import format_difference
from ..history.reader import AUTOMATIC_CHANGE_LABEL, ConfigurationHistory, decompress_cib
from .logged_secrets import load_logged_secrets

CHANGES_MAX = 50
DIFFERENCE_LINES_MAX = 200
LOG_LINES_MAX = 1_000
LINE_CHARACTERS_MAX = 1_000


def latest_changes(directory: Path) -> Iterator[HistoryChange]:
    """Yield the latest changes of the configuration, newest first, without the cluster's internal bookkeeping."""
    masker = SecretMasker()
    entries = ConfigurationHistory(directory).latest_changes(CHANGES_MAX)
    current = next((entry.cib for entry in reversed(entries) if entry.compressed_cib), None)
    is_latest = True  # Since this entry, the cluster has only adjusted its own properties, and would do so again.
    for entry in reversed(entries):
        is_comparable = bool(entry.compressed_cib and entry.compressed_previous_cib)
        lines = format_difference(decompress_cib(entry.compressed_previous_cib), entry.cib) if is_comparable else []
        if entry.command == AUTOMATIC_CHANGE_LABEL and is_comparable and not lines:
            continue
        yield HistoryChange(
            number=entry.number,
            at=entry.at,
            user=entry.user,
            node=entry.node,
            command=masker.mask_text(entry.command or entry.note),
            problem=masker.mask_text(entry.problem),
            objects=tuple(dict.fromkeys(_changed_ids(lines))),
            difference=tuple(line[:LINE_CHARACTERS_MAX] for line in lines[:DIFFERENCE_LINES_MAX]),
            omitted_lines=max(0, len(lines) - DIFFERENCE_LINES_MAX),
            is_current=is_latest
            or (current is not None and bool(entry.compressed_cib) and _is_restored(current, entry.cib)),
        )
        is_latest = is_latest and entry.command == AUTOMATIC_CHANGE_LABEL


def _is_restored(current: Cib, past: Cib) -> bool:
    """Return whether the two differ only in what a restore keeps, such as the list of nodes."""
    if any(
        _serialize_section(current, name) != _serialize_section(past, name) for name in ("resources", "constraints")
    ):
        return False  # A trial restore of each entry would take longer than a resource's page waits for the history.
    from ..history.restore import with_past_configuration  # It loads the scheduler, which the log does not need.

    try:
        return not format_difference(current, with_past_configuration(current, past))
    except CommandFailed:  # The restore itself tells the user why it is refused.
        return False


def _serialize_section(cib: Cib, name: str) -> bytes:
    section = cib.section(name)
    return b"" if section is None else etree.tostring(section, with_tail=False)


def _changed_ids(lines: list[str]) -> Iterator[str]:
    """Yield the ids of the objects in a difference. Only the first line of an object is not indented."""
    for line in lines:
        words = line[2:].split(" ", 2)
        if len(words) > 1 and words[0]:
            yield words[1].removesuffix(":")


def log_excerpt(path: str, since: int, until: int, state_dir: Path | None = None) -> LogExcerpt:
    """Return the first `LOG_LINES_MAX` lines that this node has logged in a period."""
    from .collection import read_log

    secrets = () if state_dir is None else load_logged_secrets(state_dir, since, until)
    lines = mask_agent_output(read_log(path, since, until), secrets).splitlines()
    return LogExcerpt(
        since=since,
        until=until,
        lines=tuple(line[:LINE_CHARACTERS_MAX] for line in lines[:LOG_LINES_MAX]),
        omitted_lines=max(0, len(lines) - LOG_LINES_MAX),
    )


def _excerpt(subject: str, path: str, arguments: list[str]) -> bytes:
    if subject == "configuration":
        entry = ConfigurationHistory(Path(path)).find_by_number(*arguments)
        return b"" if entry is None else entry.cib.serialize()
    if subject == "history":
        return msgspec.json.encode(list(latest_changes(Path(path))))
    since, until, *state_dir = arguments
    return msgspec.json.encode(log_excerpt(path, int(since), int(until), *map(Path, state_dir)))


def main() -> None:
    subject, path, *arguments = sys.argv[1:]
    os.nice(10)
    try:
        excerpt = _excerpt(subject, path, arguments)
    except CommandFailed as failure:
        sys.exit(failure.message)
    except SettingsError as error:
        sys.exit(str(error.problems[0]))
    sys.stdout.buffer.write(excerpt)


if __name__ == "__main__":
    main()
