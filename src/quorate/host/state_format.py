"""The format of a node's state directory has a number, so that a release which does not know it says so and changes nothing."""

from __future__ import annotations

from pathlib import Path

from quorate import atomic_file
from quorate.host.places import PlaceError

FORMAT = 2  # docs/upgrade.md lists them
_NAME = "format"
_BYTES_MAX = 32


def check(state: Path) -> None:
    """Check the format of the state directory. Raises PlaceError where a newer release has written it."""
    if _written(state) > FORMAT:
        raise PlaceError(
            f"{state}: was written by a newer release of quorate; install that one again. Or start this node without it: the node gets all "
            f"from the other nodes: mv {state} {state}.newer"
        )


def mark(state: Path) -> None:
    """Note that the state directory is written in this format from now on. Raises PlaceError."""
    if _written(state) == FORMAT:
        return
    try:
        atomic_file.write(state / _NAME, f"{FORMAT}\n".encode(), 0o644)
    except OSError as error:
        raise PlaceError(f"{state / _NAME}: cannot be written: {error.strerror}") from None


def _written(state: Path) -> int:
    """The format of the state directory. 0: from before it had a number."""
    try:
        with open(state / _NAME, "rb") as file:
            return int(file.read(_BYTES_MAX))
    except (OSError, ValueError):
        return 0
