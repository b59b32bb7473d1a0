"""The request that `quorate update` sends to the manager to control a rolling update. It is part of
`model/messages/protocol`.

A *run* is one rolling update of the cluster, and a *turn* is one node's part in it.
"""

from __future__ import annotations

from typing import Literal

import msgspec

from quorate.model.update import NodeUpdateTurn, UpdateOptions

from . import RequestFields


class UpdateChange(RequestFields, frozen=True, kw_only=True, tag="update-change"):
    """A request to plan, begin, resume or abandon a rolling update.

    With `plan`, the nodes in `node_turns` find out what they would install. With `begin`, the plan is executed in the order
    of `node_turns`, and the services in each turn's `trials` are tried on that node first. A reply with rc 103 means that
    the run has just changed, and the request may be repeated.
    """

    request: str
    verb: Literal["plan", "begin", "resume", "abandon"]
    # The ID of a new run, or of the run that is meant; "" for the current one.
    run_id: str = msgspec.field(default="", name="run")
    requested_by: str = msgspec.field(default="", name="by")  # The real person behind the user, as with sudo.
    node_turns: tuple[NodeUpdateTurn, ...] = msgspec.field(default=(), name="turns")
    options: UpdateOptions = msgspec.field(default_factory=UpdateOptions)
