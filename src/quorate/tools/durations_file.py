"""How long the agents of this node have needed, as its manager has written it down."""

from __future__ import annotations

from pathlib import Path

from quorate.model.state.durations import NAME, Took, parse


def read(state: Path) -> dict[str, Took]:
    """Read how long operations have taken. Nothing where there is no such file, or it may not be read."""
    try:
        return parse((state / NAME).read_bytes())
    except OSError:
        return {}
