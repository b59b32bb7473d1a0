"""Keeps the options that the cluster sets through `erase` and `load`, because the operator's files lack them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from quorate.model.cib import apply
from quorate.model.cib.nvpairs import cluster_options_location, set_pair
from quorate.model.cib.options import STACK, STACK_OPTION, literal_option_values

from .session import Session


@contextmanager
def keep_own_options(session: Session) -> Iterator[None]:
    """Set these options again if the block removes them from the staged configuration."""
    # In a file, the stack's name is erased, as crmsh does.
    options = {"have-watchdog": "true"} | ({STACK_OPTION: STACK} if session.is_live else {})
    names = [name for name, value in options.items() if literal_option_values(session.staged.cib, name) == [value]]
    yield
    for name in names:
        cib = session.staged.cib
        cib.invalidate_caches()
        if not literal_option_values(cib, name):
            apply(cib, set_pair(cib, cluster_options_location(), name, options[name]))
