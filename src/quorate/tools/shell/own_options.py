"""Keeps the options that the cluster sets through `erase` and `load`, because the operator's files lack them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from quorate.model.cib import apply
from quorate.model.cib.nvpairs import cluster_options_location, set_pair
from quorate.model.cib.options import STACK, STACK_OPTION, literal_option_values

from .session import Session

_OPTIONS = {"have-watchdog": "true", STACK_OPTION: STACK}


@contextmanager
def keep_own_options(session: Session) -> Iterator[None]:
    """Set these options again if the block removes them from the staged configuration."""
    names = [name for name, value in _OPTIONS.items() if literal_option_values(session.staged.cib, name) == [value]]
    yield
    for name in names:
        cib = session.staged.cib
        cib.invalidate_caches()
        if not literal_option_values(cib, name):
            apply(cib, set_pair(cib, cluster_options_location(), name, _OPTIONS[name]))
