"""Finds the token timeout of a node whose quorate.toml names none (docs/decisions/0162).

Such a node keeps what its cluster has. Only a new cluster gets the default.
"""

from __future__ import annotations

from pathlib import Path

from quorate.model.settings.agreed import NewerFormatError, unpack_settings
from quorate.model.settings.options import TOKEN_MS_DEFAULT, TOKEN_MS_FORMER_DEFAULT

from .optional_files import is_present

AGREED_SETTINGS_FILE = "settings"
# This empty file marks a state directory that was first used by a release with `TOKEN_MS_DEFAULT`.
PATIENT_MARK_FILE = "patient"


def is_unused(state_dir: Path) -> bool:
    """Return whether no release has run with this state directory. Raises OSError."""
    return not any(is_present(state_dir / name) for name in ("format", "cib"))


def inherited_token_ms(state_dir: str) -> int:
    """Return the agreed token timeout, or else the default of the release that first used the state directory."""
    directory = Path(state_dir)
    try:
        if token_ms := _agreed_token_ms(directory):
            return token_ms
        is_new = is_unused(directory) or is_present(directory / PATIENT_MARK_FILE)
    except (OSError, ValueError):
        # This is for commands without root, because no node starts on a directory that it cannot read. A cluster with
        # any other token timeout writes it into quorate.toml.
        return TOKEN_MS_FORMER_DEFAULT
    return TOKEN_MS_DEFAULT if is_new else TOKEN_MS_FORMER_DEFAULT


def _agreed_token_ms(state_dir: Path) -> int | None:
    """Return None if the node has no agreed settings that this release can read. Raises OSError."""
    try:
        agreed = unpack_settings((state_dir / AGREED_SETTINGS_FILE).read_bytes())
    except (FileNotFoundError, NewerFormatError):
        return None
    return None if agreed is None else agreed.token_ms
