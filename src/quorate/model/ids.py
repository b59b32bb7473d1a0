"""The identifiers and time units that all packages share.

Time is in integer nanoseconds. `Nanoseconds` counts on the core's one monotonic clock (BOOTTIME, which includes
suspended time). Wall-clock time is `WallSeconds`, and is used only for display and for rules with dates.
"""

from __future__ import annotations

from typing import NewType

import msgspec

NodeId = NewType("NodeId", int)  # From 1 to 2**31-1, and unique in the cluster.
Nanoseconds = NewType("Nanoseconds", int)
WallSeconds = NewType("WallSeconds", int)

MILLISECOND = 1_000_000
SECOND = 1_000_000_000

# The device name that is recorded when the cluster waited for the node to self-fence. The node is then known to have
# stopped its services, but not to be off.
SELF_FENCING_DEVICE = "(lapse)"


class ViewId(msgspec.Struct, frozen=True, array_like=True, order=True):
    """The ID of a view (one agreed membership). It grows at every node, and one ID never stands for two member lists."""

    counter: int  # Grows with each change of the nodes.
    coordinator: int  # The node that installed the view.
    # Counts the joins and leaves of managers (the resource management daemons) while the nodes stay the same; 0 when
    # the view is installed.
    minor: int = 0

    def __str__(self) -> str:
        return f"{self.counter}.{self.coordinator}.{self.minor}"


NO_VIEW = ViewId(0, 0, 0)
