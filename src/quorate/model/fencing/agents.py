"""What is known about fence agents from their names: which exist, and whether their success means that the node has
stopped.

Some agents report "off" although nothing has stopped the node, because a companion program is missing, or because they
only check whether fencing makes sense. `AgentLimitation` gives the reason, as a message code of `model/words`. This
module also decides whether a set of devices can fence a node despite that. An agent that is not listed is assumed to
cut the power or stop the machine itself.

- A *helper* agent confirms a fencing that it has not performed. It is useful on a fencing level together with a device
  that stops the node.
- `fence_kdump` is reliable, but only for a kernel that has crashed. A node that hangs needs another device.
- An agent that revokes a node's disk access leaves its IP addresses in place, unless a watchdog script (its *guard*)
  then resets the node (`UNGUARDED_ATTRIBUTE`).

Source: the agents' metadata and code (fence-agents: sbd, heuristics_ping, crosslink, compute, evacuate, dummy, kdump,
scsi, mpath). fence_xvm has its companion on the host and fails without one, so its result is trusted.
"""

from __future__ import annotations

import difflib
import enum
from collections.abc import Collection, Iterable

from quorate.model.cib import Cib, status
from quorate.model.sentences import Sentence, say

from .devices import Device

UNGUARDED = (
    # A transient attribute: the agents that can revoke this node's disk access without the node noticing.
    "#disk-unguarded"
)
GUARDS = {
    "fence_scsi": "fence_scsi_check",
    "fence_mpath": "fence_mpath_check",
}  # For each agent, the name prefix of its watchdog script.
WATCHDOG_SCRIPTS = "/etc/watchdog.d"


class Lack(enum.Enum):
    """Why an agent's success does not stop the node. The value is the code of the message that explains it."""

    LETTER = "devices.letter-unread"  # It writes a poison pill that nothing reads.
    CHECK = "devices.only-checks"  # It only checks whether fencing makes sense.
    NOTICE = "devices.only-tells"  # It only notifies another system.
    TEST = "devices.only-test"  # It is only for tests.
    NOT_RUN = "devices.not-run"  # quorate does not run this kind of agent.
    CRASH = "devices.only-crash"  # It only confirms a kernel crash.
    DISK = "devices.only-disk"  # It only revokes disk access.


_LACKS = {
    "fence_sbd": Lack.LETTER,
    "fence_crosslink": Lack.CHECK,
    "fence_compute": Lack.NOTICE,
    "fence_evacuate": Lack.NOTICE,
    "fence_dummy": Lack.TEST,
    "fence_kdump": Lack.CRASH,
    **dict.fromkeys(GUARDS, Lack.DISK),
}
_HEURISTICS = "fence_heuristics_"


def lack_of(device: Device, cib: Cib, node: str) -> Lack | None:
    """Return why the device alone does not stop the node, or None if it does.

    A node that reports nothing about its disk guard is assumed to have one, because earlier releases report nothing,
    and nor does a configuration without a status.
    """
    lack = lack_of_agent(device.agent)
    if lack is Lack.DISK and device.agent not in (status.get_attribute(cib, node, UNGUARDED) or "").split():
        return None
    return lack


def lack_of_agent(agent: str) -> Lack | None:
    """Return why an agent does not stop a node, judged by its name alone, or None if it does."""
    if not agent.startswith("fence_"):
        return Lack.NOT_RUN if agent else None  # Virtual devices have no agent.
    return Lack.CHECK if agent.startswith(_HEURISTICS) else _LACKS.get(agent)


def is_proof(devices: Iterable[Device], cib: Cib, node: str) -> bool:
    """Return whether the node is certainly off if all these devices report success."""
    return any(lack_of(device, cib, node) in (None, Lack.CRASH) for device in devices)


def can_stop_node(devices: Iterable[Device], cib: Cib, node: str) -> bool:
    """Return whether these devices together can stop a running node."""
    return any(lack_of(device, cib, node) is None for device in devices)


def format_device_problem(device: Device, lack: Lack) -> Sentence:
    """Return a message that says what is wrong with the device, and the remedy."""
    return say("devices.of-device", device=device.id, what=format_agent_problem(device.agent, lack))


def format_agent_problem(agent: str, lack: Lack) -> Sentence:
    return say(lack.value, agent=agent)


# The known fence agents, for telling a misspelt name from an agent that is not installed. Source: the fence-agents
# project, and quorate's own.

PREFIX = "fence_"
AGENTS = tuple(
    f"{PREFIX}{name}"
    for name in """
    alom aliyun amt amt_ws apc apc_snmp aws aws_vpc_net azure_arm bladecenter brocade cdu cisco_mds cisco_ucs compute crosslink
    cyberpower_ssh docker drac drac5 dummy eaton_snmp eaton_ssh ecloud emerson eps evacuate gce hds_cb hetzner_cloud
    heuristics_ping hpblade ibm_powervs ibm_vpc ibmblade ibmz idrac ifmib ilo ilo2 ilo3 ilo3_ssh ilo4 ilo4_ssh ilo5 ilo5_ssh
    ilo_moonshot ilo_mp ilo_ssh imm intelmodular ipdu ipmilan ipmilanplus ironic kdump kubevirt ldom lindypdu lpar mpath netio
    nutanix_ahv openstack ovh ovm powerman pve quorate_disk quorate_witness raritan raritan_px3 rcd_serial redfish rhevm rsa rsb
    sanbox2 sbd scsi serial shelly_gen2 skalar vbox virsh virt vmware vmware_rest vmware_soap vmware_vcloud wti xenapi xvm zvmip
    """.split()
)
_SIMILARITY_CUTOFF = 0.85


def suggest_agent(agent: str, installed: Collection[str] = ()) -> str:
    """Return the agent that a misspelt name probably means, or "" if it is correct or resembles none. `installed` lists
    further agents.
    """
    if agent in AGENTS:
        return ""
    return next(iter(difflib.get_close_matches(agent, (*AGENTS, *installed), n=1, cutoff=_SIMILARITY_CUTOFF)), "")
