"""Groups resources into waves, so that a recovery can be told from the work that was already queued (see `slots`)."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.cib import Cib
from quorate.model.cib.document import element_xpath
from quorate.model.graph import Graph

STOPPING_OPERATIONS = ("stop", "demote")
SLOW_ACTION_MS = 3_000  # Addresses, mounts and small daemons need less; databases and guests usually need more.
_slow_histories = element_xpath(f"node_state/lrm/lrm_resources/lrm_resource[lrm_rsc_op/@exec-time >= {SLOW_ACTION_MS}]")


class Wave(msgspec.Struct, frozen=True, kw_only=True):
    """What the resources of one wave have in common. A resource stays in its wave until its actions are done."""

    transition_number: int  # The first transition that had work for them.
    is_planned: bool  # That transition followed a change of the configuration.
    is_interrupted: bool  # It stops or demotes them, if only by fencing.
    is_slow: bool  # Their history has a slow action.

    @property
    def spare_slots(self) -> int:
        """By how many slots the wave may exceed a node's limit. The last one is kept for quick recoveries."""
        if self.is_planned:
            return 1 if self.is_interrupted else 0
        return 1 if self.is_slow else 2


def assign_waves(
    graph: Graph, number: int, unfinished: Mapping[str, Wave], cib: Cib, *, is_planned: bool
) -> dict[str, Wave]:
    """Return the wave of each resource for which the graph has more than monitors.

    `unfinished` has the waves that the previous transition left.
    """
    actions = [action for synapse in graph.synapses for action in synapse.actions if action.operation != "monitor"]
    resources = dict.fromkeys(action.resource for action in actions if action.resource)
    interrupted = {action.resource for action in actions if action.operation in STOPPING_OPERATIONS}
    slow = {history.get("id") for history in (_slow_histories(cib.status) if resources else ())}
    slow.update(action.resource for action in actions if action.in_flight_key)  # These have outlasted a plan.
    return {
        resource: unfinished.get(resource)
        or Wave(
            transition_number=number,
            is_planned=is_planned,
            is_interrupted=resource in interrupted,
            is_slow=resource in slow,
        )
        for resource in resources
    }
