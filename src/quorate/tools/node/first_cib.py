"""Stores the configuration with which a node that has never run starts."""

from __future__ import annotations

from pathlib import Path

from quorate.base import atomic_file, directories
from quorate.model.cib import Cib
from quorate.model.entries import INITIAL_POSITION as INITIAL_POSITION
from quorate.model.settings import Settings
from quorate.model.state.files import encode_generation


def write_first_cib(settings: Settings, cib: Cib) -> None:
    """Write the first generation of the CIB into the state directory. Raises OSError."""
    state_dir = Path(settings.state_dir)
    directories.own(state_dir, 0o750)
    directories.own(state_dir / "cib", 0o700)
    generation = encode_generation(1, 0, INITIAL_POSITION, cib.serialize())
    atomic_file.write(state_dir / "cib" / "cib-1.xml", generation, mode=0o600)
