"""The protocols through which other parts of the manager hold the controller (see `core/parts`)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from quorate.core.fencing.interface import FencerView
from quorate.core.lost_nodes.outlook import Hold
from quorate.core.replication.state import ReplicatedState
from quorate.model.sentences import Sentence


class ControllerView(Protocol):
    """What other parts may read of `Controller`."""

    @property
    def is_idle(self) -> bool: ...
    @property
    def state_name(self) -> str: ...
    @property
    def fencer(self) -> FencerView: ...
    def delay_messages(self) -> Sequence[Sentence]: ...
    def holds_on(self, node: str, now: int, state: ReplicatedState) -> Sequence[Hold]: ...
