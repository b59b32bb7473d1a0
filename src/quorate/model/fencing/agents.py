"""What is known of fence agents by their names: which there are, and what their word is worth. Some say "off", and nothing has ended the
node.

Decided here: which agents need a partner that is not there or only look whether fencing makes sense, and whether a way to fence is one
in spite of it. `Lack` is the reason, as a code of `model/words`. An agent of no row switches the power or ends the machine itself.

- A *helper* confirms what it has not done. Beside a device that ends the node, on the same fencing level, it is useful.
- `fence_kdump` tells the truth, but only of a kernel that has crashed: a node that hangs needs another device.
- What takes a node's disks away leaves its addresses where they are, unless the node resets itself then (`UNGUARDED`).

Source: the agents' metadata and code (fence-agents: sbd, heuristics_ping, crosslink, compute, evacuate, dummy, kdump, scsi, mpath).
fence_xvm has its partner on the host and fails without one, so its word counts.
"""

from __future__ import annotations

import difflib
import enum
from collections.abc import Collection, Iterable

from quorate.model.cib import Cib, status
from quorate.model.sentences import Sentence, say

from .devices import Device

UNGUARDED = (
    "#disk-unguarded"  # transient attribute: agents that may take this node's disks away, and nothing here notices it
)
GUARDS = {
    "fence_scsi": "fence_scsi_check",
    "fence_mpath": "fence_mpath_check",
}  # agent -> what the watchdog's script begins with
WATCHDOG_SCRIPTS = "/etc/watchdog.d"


class Lack(enum.Enum):
    """Why a success does not end the node: the code of the sentence that says it."""

    LETTER = "devices.letter-unread"
    CHECK = "devices.only-checks"
    NOTICE = "devices.only-tells"
    TEST = "devices.only-test"
    NOT_RUN = "devices.not-run"
    CRASH = "devices.only-crash"
    DISK = "devices.only-disk"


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
    """Why the device alone does not end the node; None: it does. What a node does not say of its disks' guard is not held against it:
    releases before this rule say nothing, and neither does a configuration without a status."""
    found = lack_of_agent(device.agent)
    if found is Lack.DISK and device.agent not in (status.get_attribute(cib, node, UNGUARDED) or "").split():
        return None
    return found


def lack_of_agent(agent: str) -> Lack | None:
    """Why an agent does not end a node, judged by its name alone; None if it does."""
    if not agent.startswith("fence_"):
        return Lack.NOT_RUN if agent else None  # virtual devices have no agent
    return Lack.CHECK if agent.startswith(_HEURISTICS) else _LACKS.get(agent)


def is_proof(devices: Iterable[Device], cib: Cib, node: str) -> bool:
    """Whether the node is surely off when all these devices say so."""
    return any(lack_of(device, cib, node) in (None, Lack.CRASH) for device in devices)


def may_end(devices: Iterable[Device], cib: Cib, node: str) -> bool:
    """Whether these devices together can end a node that runs."""
    return any(lack_of(device, cib, node) is None for device in devices)


def told(device: Device, lack: Lack) -> Sentence:
    """What is wrong with the device, and the way out."""
    return say("devices.of-device", device=device.id, what=said_of(device.agent, lack))


def said_of(agent: str, lack: Lack) -> Sentence:
    return say(lack.value, agent=agent)


# Names of fence agents, to tell a misspelt one from one whose package is not here. Source: the fence-agents project, and quorate's own.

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
_LIKE = 0.85


def meant_by(agent: str, installed: Collection[str] = ()) -> str:
    """The agent that a misspelt name stands for; "" for one that is spelt right, or is like none. `installed`: there may be others."""
    if agent in AGENTS:
        return ""
    return next(iter(difflib.get_close_matches(agent, (*AGENTS, *installed), n=1, cutoff=_LIKE)), "")
