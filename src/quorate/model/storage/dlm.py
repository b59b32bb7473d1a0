"""What the cluster knows about the DLM, the kernel's distributed lock manager, which GFS2 and lvmlockd use.

The DLM's daemon, dlm_controld, needs Corosync. A *lockspace* is the set of locks of one file system or volume group. If
dlm_controld or Corosync exits while a node has lockspaces, they stay in its kernel until it reboots, and the other
nodes grant no locks until it has been fenced.

Source: dlm_controld(8), dlm.conf(5).
"""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.cib.document import element_xpath
from quorate.model.cib.private import get_any_attribute
from quorate.model.cib.resolved import resolved

FENCE_PROGRAM = "dlm_stonith"  # The program that dlm_controld looks for on its PATH and runs to have a node fenced.
DAEMON_AGENT = "controld"  # The OCF agent that runs dlm_controld, with the provider `quorate` or `pacemaker`.
LOCKSPACES_DIRECTORY = "/sys/kernel/dlm"  # It has one entry for each lockspace.
LOCKSPACES_ATTRIBUTE = "#dlm-lockspaces"  # A private attribute of each node that has lockspaces.
FENCING_FINDING = "dlm-fencing"  # The doctor's code for whatever keeps the DLM from the cluster's fencing.
LINKS_FINDING = "dlm-links"
TCP_PORT = 21064
_possible_daemons = element_xpath(f"resources/descendant::primitive[@type='{DAEMON_AGENT}' or @template]")


def has_lockspaces(cib: Cib, node: str) -> bool:
    """Return whether the node has reported lockspaces. A lost node keeps its last report until it counts as stopped."""
    return get_any_attribute(cib, node, LOCKSPACES_ATTRIBUTE) is not None


def daemon_resources(cib: Cib) -> tuple[str, ...]:
    """Return the ids of the primitives that run dlm_controld."""
    return tuple(
        primitive.id
        for primitive in map(resolved(cib).resource, _possible_daemons(cib.configuration))
        if (primitive.agent_class, primitive.agent_type) == ("ocf", DAEMON_AGENT)
    )
