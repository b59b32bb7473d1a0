"""Finds the services and nodes whose memory is not measured, so that nobody takes them for services that need none."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

from quorate.core.scheduler import unpack
from quorate.model.cib import Cib
from quorate.model.state.usage import NodeUsage

# These agents only configure the kernel or record a value. They leave no process whose memory would matter.
_AGENTS_WITHOUT_PROCESSES = frozenset(
    """
    address IPaddr IPaddr2 IPsrcaddr IPv6addr SharedAddress SendArp Route iface-bridge iface-macvlan iface-vlan portblock
    NetworkPort Filesystem LVM LVM-activate Raid1 mdraid makeRAID drbd exportfs NfsClients symlink iSCSITarget
    iSCSILogicalUnit ping pingd ethmonitor ifspeed attribute check notify MailTo SysInfo HealthCPU HealthIOWait HealthSMART
    notifier Delay Dummy Stateful remote routes ipvs
    """.split()
)


class Unmeasured(msgspec.Struct, frozen=True, kw_only=True):
    """What is missing from the usage reports of the online cluster nodes."""

    nodes: tuple[str, ...] = ()  # These nodes have sent no report.
    services: tuple[tuple[str, str], ...] = ()  # Each is (resource, node): it runs there, and is in no report.

    def __bool__(self) -> bool:
        return bool(self.nodes or self.services)

    @property
    def service_names(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(name for name, _ in self.services))

    def to_dict(self) -> dict[str, object]:
        """Return the form that commands print as JSON."""
        return {
            "nodes": list(self.nodes),
            "services": [{"name": name, "node": node} for name, node in self.services],
            "text": list(format_unmeasured(self)),
        }


def find_unmeasured(cib: Cib, now: int, reports: Sequence[NodeUsage]) -> Unmeasured:
    """Return the online nodes without a report, and the running services that their node's report leaves out."""
    measured_by_node = {report.node: {service.name for service in report.services} for report in reports}
    nodes = [node for node in unpack(cib.root, now).ordered_nodes if node.online and not node.is_remote_or_guest]
    services = {
        (name, node.name)
        for node in nodes
        for rsc in node.running_resources
        if not rsc.is_fencing_device
        and not (rsc.agent_class == "ocf" and rsc.agent_type in _AGENTS_WITHOUT_PROCESSES)
        and (name := rsc.id.partition(":")[0]) not in measured_by_node.get(node.name, ())
    }
    return Unmeasured(
        nodes=tuple(node.name for node in nodes if node.name not in measured_by_node), services=tuple(sorted(services))
    )


def format_unmeasured(unmeasured: Unmeasured) -> Iterator[str]:
    """Yield a line about the nodes and a line about the services that are not measured, each with its remedy."""
    if unmeasured.nodes:
        yield (
            f"the memory of {', '.join(unmeasured.nodes)}. Ask again in a minute. A node that runs an older release "
            "reports nothing until it is upgraded"
        )
    if services := [(name, node) for name, node in unmeasured.services if node not in unmeasured.nodes]:
        yield (
            f"the memory of {', '.join(f'{name} on {node}' for name, node in services)}. Ask again in a minute. A service "
            "that quorate found running is measured after its next restart. Virtual machines and containers are never measured"
        )
