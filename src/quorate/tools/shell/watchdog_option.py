"""Keeps `have-watchdog` through `erase` and `load`. The cluster sets that option, so the operator's files lack it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from quorate.model.cib import apply
from quorate.model.cib.nvpairs import cluster_options_location, set_pair
from quorate.model.cib.options import literal_option_values

from .session import Session

_OPTION = "have-watchdog"


@contextmanager
def keep_watchdog_option(session: Session) -> Iterator[None]:
    """Set the option again if the block removes it from the staged configuration."""
    was_set = literal_option_values(session.staged.cib, _OPTION) == ["true"]
    yield
    if was_set:
        cib = session.staged.cib
        cib.invalidate_caches()
        if not literal_option_values(cib, _OPTION):
            apply(cib, set_pair(cib, cluster_options_location(), _OPTION, "true"))
