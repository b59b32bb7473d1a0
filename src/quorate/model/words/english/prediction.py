"""The messages of predictions: what an action or a fault would do, and what was assumed."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-node": "nothing can be predicted, because there is no node {node}",
    "no-resource": "nothing can be predicted, because there is no resource {resource}",
    "request-fails": "no fence device can fence {node}, so the request would fail",
    "cannot-fence": "no fence device can fence {node}, so its services wait until an operator confirms that it is off",
    "successor-assumed": "it is assumed that the standby on {node} is able to become the primary",
    "not-stopped": "this action does not stop {resource}, so its stop cannot fail",
    "votes-assumed": "the votes are not known, so each node is assumed to have one, and arbiters are not counted",
    "unsettled": "the cluster would still be acting after {count} transitions, so the final places are not known",
}
