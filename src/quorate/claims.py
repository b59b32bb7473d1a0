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
from contextlib import ExitStack, closing, contextmanager, suppress

from quorate.tools.failure import CommandFailed
from quorate.tools.store.client import StoreConnection
from quorate.tools.store.guarding import GuardedClaim


class ClaimError(Exception):
    """A claim cannot be decided now, or no store runs on this node; the text says why and what to do. After the block: for two minutes the
    name could not be given back."""


@contextmanager
def claim(name: str, *, wait_seconds: float = 0.0) -> Generator[bool]:
    """Yield whether this program has the claim. Raises ClaimError.

    The name stays taken until the block is left or the program is killed, and until the processes that the program started meanwhile have
    exited. A guardian process, which is started with `sys.executable`, sees to that.

    If the name cannot be given back at once, the end of the block tries it for two minutes, also after an exception. A second Ctrl-C ends
    this wait. The guardian then keeps trying in the background.

    If the node leaves the cluster within the block, another node can have the claim after 15 s. A program that runs longer than this asks
    `quorate claim NAME -- COMMAND` to run it, which ends it in time.

    If the node's store is disabled after an error, the program and the processes of the block get SIGTERM, and SIGKILL 5 s later unless the
    program has left the block. Another node gets the name only after that."""
    with ExitStack() as stack:
        try:
            connection = stack.enter_context(StoreConnection(os.environ))
            guarded = stack.enter_context(closing(GuardedClaim(connection, name)))
            is_held = guarded.take(wait_seconds=wait_seconds).is_mine
        except CommandFailed as error:
            raise ClaimError(error.message) from None
        if not is_held:
            stack.close()
            yield False
            return
        guarded.begin()
        try:
            yield True
        except BaseException:  # it says more than a claim that cannot be given back now
            with suppress(CommandFailed):
                guarded.leave_block()
            raise
        try:
            guarded.leave_block()
        except CommandFailed as error:
            raise ClaimError(error.message) from None
