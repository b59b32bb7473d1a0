"""The events that the address table accepts, and the effects that it asks its driver to execute.

Before it passes an `ActionRequested` or a `Tick`, the driver passes the packets that have arrived. Both events carry
fresh observations of the kernel's state, so the table never acts on an old picture.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.addresses.parameters import AddressParameters
from quorate.model.addresses.reports import FailedCheck, ProbeReport
from quorate.model.state.addresses import AddressMemory


class ConfiguredAddress(msgspec.Struct, frozen=True, kw_only=True):
    """One address resource, as the configuration and the status describe it for this node."""

    resource: str
    parameters: AddressParameters
    is_stock: bool = False  # IPaddr2 adds and removes it; the table only watches the carrier and announces
    is_harmless: bool = False
    is_managed: bool = True
    is_imported: bool = False  # it comes from keepalived, whose election took as long as the token timeout
    failed_checks: tuple[FailedCheck, ...] = ()
    moves: tuple[str, ...] = ()  # the IDs of the constraints with which `crm resource move` asks for this node
    may_start_late: bool = False  # the cluster has no service with data, which might wait for this start
    holders: tuple[str, ...] = ()  # the online nodes on which the status has it as running
    # (node, call ID) for each other online node whose last result says that it does not have the address
    releases: frozenset[tuple[str, int]] = frozenset()
    peer_reports: Mapping[str, ProbeReport] = {}  # by the name of each other online node that has one


class ClusterNodes(msgspec.Struct, frozen=True, kw_only=True):
    """What this node knows about the cluster's nodes."""

    own_name: str
    ids: Mapping[str, int]
    online: tuple[str, ...] = ()
    unproven: tuple[str, ...] = ()  # the absent nodes that are not known to be off or to have left cleanly
    token_ms: int = 1000


class AddressPlan(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that the table needs to know about the cluster."""

    nodes: ClusterNodes
    addresses: tuple[ConfiguredAddress, ...] = ()
    published: Mapping[str, str] = {}  # this node's address attributes, as the cluster has them


class Observation(msgspec.Struct, frozen=True, kw_only=True):
    """The kernel's state for one address."""

    nic: str = ""  # the interface that has the address or would get it; "" if there is none
    has_carrier: bool = False  # the interface exists, is up and has a carrier
    are_links_down: bool = False  # neither this interface nor that of any heartbeat link has a carrier
    can_probe: bool = False  # the interface has ARP or NDP
    macs: tuple[str, ...] = ()  # the MACs with which this machine may answer, first that of `nic`
    is_present: bool = False  # the machine has the address
    is_expiring: bool = False  # the address has a kernel lifetime
    can_add: bool = False  # the interface exists and awaits no own address, and the prefix length is known
    own_ip: str = ""  # an address of the interface, of the same IP version, that does not move
    path_change_count: int = 0  # grows when the interface moves to another switch port, as in the failover of a bond

    @property
    def is_nic_missing(self) -> bool:
        """Whether the configured interface does not exist, so that nothing but its name is known."""
        return bool(self.nic) and not (self.has_carrier or self.can_probe or self.can_add or self.macs)


class Network(msgspec.Struct, frozen=True, kw_only=True):
    """What this machine reaches through one interface with one version of IP."""

    nic: str
    ip_version: int

    @classmethod
    def of(cls, nic: str, ip: str) -> Network:
        return cls(nic=nic, ip_version=6 if ":" in ip else 4)


class NeighbourFilter(msgspec.Struct, frozen=True, kw_only=True):
    """The packets for which the driver must pass `NeighbourHeard`, as pairs of NIC and IP address."""

    answers_from: frozenset[tuple[str, str]] = frozenset()
    requests_for: frozenset[tuple[str, str]] = frozenset()


class ActionRequested(msgspec.Struct, frozen=True, kw_only=True):
    """The manager wants a start, stop or monitor. The answer is one `AgentExited`."""

    action: fx.RunAgent
    parameters: AddressParameters
    observation: Observation


class ActionKilled(msgspec.Struct, frozen=True, kw_only=True):
    key: str


class Tick(msgspec.Struct, frozen=True, kw_only=True):
    """The table's deadline has passed, the plan is new, or an interface has changed."""

    observations: Mapping[str, Observation]  # by resource, for all of `AddressTable.watched_addresses`


# A "reply" answers a probe. An "announcement" is a gratuitous ARP or an unsolicited neighbour advertisement. A "claim"
# is any other packet whose sender says that it has the address. A "probe" asks for the address.
PacketKind = Literal["reply", "announcement", "claim", "probe"]


class PacketHeard(msgspec.Struct, frozen=True, kw_only=True):
    """An ARP or NDP packet about an address has arrived from the network."""

    nic: str
    ip: str
    mac: str  # of the machine that claims the address, or that probes
    kind: PacketKind


class NeighbourHeard(msgspec.Struct, frozen=True, kw_only=True):
    """The machine with this IP address has answered a request, or is asking for a virtual IP."""

    network: Network
    ip: str
    is_answer: bool


class NeighboursListed(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to `ListNeighbours`. It has no virtual IPs, and the neighbour that was confirmed last is first."""

    network: Network
    ips: tuple[str, ...]


class ChangeFinished(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to `AddAddress` or `RemoveAddress`."""

    change: AddAddress | RemoveAddress
    error: str = ""


AddressEvent = (
    AddressPlan
    | ActionRequested
    | ActionKilled
    | Tick
    | PacketHeard
    | NeighbourHeard
    | NeighboursListed
    | ChangeFinished
)


class AddAddress(msgspec.Struct, frozen=True, kw_only=True):
    """Add the address, or make it permanent. The driver answers with `ChangeFinished` before it passes any other event."""

    resource: str
    parameters: AddressParameters


class RemoveAddress(msgspec.Struct, frozen=True, kw_only=True):
    """Remove the address if it is present. The driver answers as for `AddAddress`."""

    resource: str
    parameters: AddressParameters


class SendPacket(msgspec.Struct, frozen=True, kw_only=True):
    """Send one probe or announcement. There is no answer, because any packet may get lost."""

    nic: str
    ip: str
    kind: Literal["probe", "announcement"]


class AskNeighbour(msgspec.Struct, frozen=True, kw_only=True):
    """Send one ARP request or neighbour solicitation. Its source must not be a virtual IP."""

    nic: str
    ip: str


class ListNeighbours(msgspec.Struct, frozen=True, kw_only=True):
    """Read the kernel's neighbour cache. The driver answers with `NeighboursListed` if it can."""

    network: Network


class Publish(msgspec.Struct, frozen=True, kw_only=True):
    """Set a transient attribute of this node. None deletes it."""

    name: str
    value: str | None


class Remember(msgspec.Struct, frozen=True, kw_only=True):
    """Store these memories, by IP address, for the next start."""

    memories: Mapping[str, AddressMemory]


# The driver passes the events (`ev`) to the manager, and logs each `Report`.
AddressEffect = (
    AddAddress
    | RemoveAddress
    | SendPacket
    | AskNeighbour
    | ListNeighbours
    | Publish
    | Remember
    | ev.AgentExited
    | ev.ServiceStopHint
    | ev.ClientCarrierChanged
    | fx.Report
)
