"""The state of a running cluster, from which every prediction starts."""

from __future__ import annotations

import msgspec

from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.settings import Settings


class LiveState(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that a prediction may depend on."""

    cib: Cib  # with its status section, which says where services run now and what has failed
    now: int  # wall time in seconds
    # Membership, votes and the store's leader keys. None if only the CIB is known, for example from a file.
    status: StatusReply | None = None
    settings: Settings | None = None  # None if the user may not read them
    silent_arbiters: tuple[str, ...] = ()  # arbiters that the caller has found to be unavailable
    # The (primitive, node) pairs for which the caller has found that a start would fail.
    failing_starts: frozenset[tuple[str, str]] = frozenset()
