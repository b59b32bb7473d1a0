"""The mistakes that are found in a change before it is committed. The messages have no final full stop."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "address-of-node": (
        "{resource}: {address} is the address of {node} on the heartbeat link {link}. "
        "Stopping or moving it as a virtual IP would cut {node} off"
    ),
    "address-of-device": "{resource}: {address} is also the address of the fence device {owner}, so fencing may fail",
    "address-of-arbiter": "{resource}: {address} is also the address of the arbiter {owner}, which must be outside the cluster",
    "change-without-stop": "Give it an unused address, without stopping it",
    "address-with-prefix": "{resource}: {name}={value} is not an IP address; put the prefix length into cidr_netmask",
    "no-address": "{resource}: {name}={value} is not an IP address",
    "invalid": "{resource}: {why}",
    "unsafe": "{resource}: {problem}. {remedy}",
    "remove-on-fail": "Remove that `on-fail`, or override it for this action if op_defaults sets it",
    "nfs-init-script": (
        "{resource}: the agent would use {path}, so every stop would fail and the node would be fenced. "
        "On each node, run `dpkg-statoverride --update --add root root 644 {path}`"
    ),
    "dlm-on-links": (
        "{resource}: the DLM would use TCP on the first link only, and all locks would block if that link failed. "
        "Write protocol=sctp into /etc/dlm/dlm.conf on each node"
    ),
    "rejected": (
        "{resource}: validate-all failed with the new parameters on {node}, in a sandbox without the network "
        "or the node's sockets: {why}"
    ),
    "rejected-now": (
        "{resource}: validate-all failed with the new parameters on {node} as that node is now, in a sandbox "
        "without the network or the node's sockets: {why}"
    ),
    "not-validated": "{resource}: the new parameters were not validated on {node}: {why}",
    "needs-root": "this user may not run agents",
    "older-release": "a node runs an earlier release",
    "not-running": "it does not run there",
    "fails-alike": "validate-all fails with the present parameters too ({why})",
    "too-slow": "validate-all did not finish within {seconds} s",
    "exit-code": "validate-all exits with {code}",
    "hidden": "This change would harm a node or resource that you may not see",
    "refused-in-console": "{problem}. To make this change anyway, use `crm --force configure`",
}
