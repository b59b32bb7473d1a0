"""What the controller takes from the cluster's options."""

from __future__ import annotations

from quorate.core.executor.machine import PARALLEL_MAX
from quorate.model.options import ClusterOptions


def actions_at_once(options: ClusterOptions) -> int:
    """How many actions may run at once on one node: node-action-limit, within what an executor runs at once."""
    return min(max(0, options.node_action_limit), PARALLEL_MAX) or PARALLEL_MAX
