"""Claims for Python programs on a node: at most one node has a name.

    from quorate import claims

    with claims.claim("backup", wait_seconds=60) as held:
        if held:
            ...  # on this node alone, and by this program alone

The name is given back at the end of the block. It needs the store of two nodes (docs/store.md), and the rights of
root or of the group haclient.
"""

from __future__ import annotations

import os
from collections.abc import Generator
from contextlib import contextmanager, suppress

from quorate.tools.failure import CommandFailed
from quorate.tools.store import holding
from quorate.tools.store.client import StoreConnection


class ClaimError(Exception):
    """A claim cannot be decided now, or no store runs on this node; the text says why and what to do. After the block: for two minutes the
    name could not be given back."""


@contextmanager
def claim(name: str, *, wait_seconds: float = 0.0) -> Generator[bool]:
    """Whether this program has the claim. Raises ClaimError.

    If the name cannot be given back at once, the end of the block tries it for two minutes, also after an exception. A second Ctrl-C ends
    this; then `quorate claim NAME --release` gives it back.

    If the node leaves the cluster within the block, another node can have the claim after 15 s. A program that runs longer than this asks
    `quorate claim NAME -- COMMAND` to run it, which ends it in time."""
    holder = holding.new_holder()
    with StoreConnection(os.environ) as connection:
        try:
            is_held = holding.take(connection, name, holder=holder, wait_seconds=wait_seconds).is_mine
        except CommandFailed as error:
            raise ClaimError(error.message) from None
        try:
            yield is_held
        except BaseException:  # it says more than a claim that cannot be given back now
            with suppress(CommandFailed):
                _give_back(connection, name, holder, is_held=is_held)
            raise
        try:
            _give_back(connection, name, holder, is_held=is_held)
        except CommandFailed as error:
            raise ClaimError(error.message) from None


def _give_back(connection: StoreConnection, name: str, holder: str, *, is_held: bool) -> None:
    if is_held:
        holding.give_back(connection, name, holder=holder)
