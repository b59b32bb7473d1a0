"""Reads the incident record from a state directory, for when the manager does not answer."""

from __future__ import annotations

from pathlib import Path

from quorate.model.incidents import Incident
from quorate.model.state.incidents import BYTES_MAX, FILE_NAME, decode_record


def load_incidents(state_directory: Path) -> tuple[Incident, ...] | None:
    """Return the incidents, oldest first, or None if the file is missing or damaged. Raises OSError otherwise."""
    try:
        with (state_directory / FILE_NAME).open("rb") as file:
            record = decode_record(file.read(BYTES_MAX))
    except FileNotFoundError:
        return None
    return None if record is None else record.incidents
