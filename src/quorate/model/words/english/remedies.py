"""The doctor's advice for particular states: a disabled fence device, a running cluster, or a cloned machine."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "devices-disabled": "{devices:several} {devices:is|are} disabled",
    "all-devices-disabled": "No lost node can be fenced: the fence {devices:device|devices} {devices:several} {devices:is|are} disabled",
    "enable-devices": "Enable {devices:several}. The cluster then tries again to fence any node that is lost",
    "enable-devices-and-fencing": "Enable the fence {devices:device|devices} {devices:several}, then enable fencing",
    "let-join": "{nodes:several} {nodes:is|are} alive. Check that quorate runs there, and that heartbeats get through",
    "add-node": "Add another node",
    "add-link": "Add a second link over another NIC and switch, or a serial cable",
    "set-two-node": "Configure fencing, then let one node continue alone",
    "two-node-then-policy": "Set two_node, then change the policy",
    "set-wait-for-all": "Let a node that boots wait for the others",
    "break-ties": "Add a node or an arbiter that votes, or let one half win a tie",
    "other-node": "the file says that this is {node}, but this machine has the address of {other} ({address})",
    "correct-node": "if this is not {other}, correct the addresses. If it is, move {directory} away if it was cloned, and write",
}
