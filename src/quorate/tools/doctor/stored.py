"""Reads a node's stored state for `quorate doctor`: the configuration, and how long resource agents took.

This changes nothing, and works while the manager is down. The manager stores the CIB as numbered full snapshots, called
*generations*, and as *journals* of the changes made after each snapshot.
"""

from __future__ import annotations

from pathlib import Path

from quorate.core.replication.stored import replay_journal
from quorate.model.cib import Cib, CibError
from quorate.model.entries import Position
from quorate.model.state.durations import FILE_NAME, ActionStats, parse_durations
from quorate.model.state.files import GENERATION_NAME, JOURNAL_NAME, decode_generation, parse_journal


def read_stored_cib(directory: Path) -> Cib | None:
    """Return the newest valid generation with the journals replayed on it, or None if nothing is stored yet. Raises
    OSError.
    """
    try:
        names = [path.name for path in directory.iterdir()]
    except FileNotFoundError:
        return None
    generation_numbers = sorted(
        (int(match[1]) for name in names if (match := GENERATION_NAME.fullmatch(name))), reverse=True
    )
    journal_numbers = sorted(int(match[1]) for name in names if (match := JOURNAL_NAME.fullmatch(name)))
    for number in generation_numbers:
        generation = decode_generation(number, (directory / f"cib-{number}.xml").read_bytes())
        if generation is None:
            continue  # damaged; the manager skips it too
        try:
            return replay_journal(
                generation.xml, _journal_records(directory, number, generation.position, journal_numbers)
            ).cib
        except CibError:
            continue
    return None


def _journal_records(
    directory: Path, first_number: int, position: Position, journal_numbers: list[int]
) -> list[tuple[Position, bytes]]:
    """Return the records of the journals from `first_number` on, as long as each journal continues the previous one."""
    records: list[tuple[Position, bytes]] = []
    for number in (number for number in journal_numbers if number >= first_number):
        journal = parse_journal(number, (directory / f"journal-{number}").read_bytes())
        if number != first_number and journal.base_position != position:
            break
        records.extend(journal.records)
        position = journal.records[-1][0] if journal.records else position
        if journal.is_damaged:
            break
    return records


def read_durations(state_dir: Path) -> dict[str, ActionStats]:
    """Read the durations of this node's agent actions, as its manager recorded them.

    The result is empty if the file is missing or unreadable.
    """
    try:
        return parse_durations((state_dir / FILE_NAME).read_bytes())
    except OSError:
        return {}
