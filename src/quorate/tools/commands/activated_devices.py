"""Recognizes the block devices that exist only where the cluster has activated them, such as logical volumes."""

from __future__ import annotations

import re
from collections.abc import Mapping

from quorate.diagnosis.doctor.dependencies import all_successors
from quorate.model.agents.kinds import STORAGE_AGENTS
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolved
from quorate.model.cib.start_order import start_successors

_ATTACHING_AGENTS = frozenset({"iscsi", "gcp-pd-move", "openstack-cinder-volume"})
_ACTIVATING_AGENTS = (STORAGE_AGENTS - {"Filesystem"}) | _ATTACHING_AGENTS | {"crypt", "rbd", "vdo-vol", "VolumeFront"}
# Only the attaching agents make a disk with such a name appear.
_PLAIN_DISK = re.compile(
    r"/dev/(?:(?:sd|vd|xvd)[a-z]+\d*$|nvme\d|mapper/mpath|disk/by-path/"
    r"|disk/by-id/(?:ata|nvme|scsi|virtio|wwn|dm-uuid-mpath)-)"
)


def is_activated_by_cluster(cib: Cib, resource_id: str, device: str) -> bool:
    """Return whether a resource that starts before `resource_id` may create its device, or its volume group's disks."""
    agents = _ATTACHING_AGENTS if _PLAIN_DISK.match(device) else _ACTIVATING_AGENTS
    successors = start_successors(cib)
    return any(
        resource.agent_type in agents
        and _may_create(resource.agent_type, resource.parameters(), device)
        and resource_id in all_successors(successors, resource.id)
        for resource in resolved(cib).primitives()
    )


def _may_create(agent: str, parameters: Mapping[str, str], device: str) -> bool:
    """Return False if the name of a device shows that it is not a volume of this resource."""
    if device.startswith(("/dev/disk/", "/dev/dm-")):
        return True
    if agent == "drbd":
        return device.startswith("/dev/drbd") or not device.startswith("/")
    if agent in ("LVM", "LVM-activate") and (group := parameters.get("vgname") or parameters.get("volgrpname")):
        # The device mapper doubles each hyphen in the name of a volume group.
        return (
            re.match(rf"/dev/(?:{re.escape(group)}/|mapper/{re.escape(group.replace('-', '--'))}-(?!-))", device)
            is not None
        )
    return True
