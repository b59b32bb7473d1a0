"""What each node reports about a virtual IP, in two transient node attributes that hold JSON.

- `AddressTrouble` says why the node cannot serve the address, or is a poor choice for it. The attribute exists only
  while there is such a reason, and the scheduler acts on it. For the stock IPaddr2, only a missing carrier is reported,
  and nothing is moved.
- `ProbeReport` says whether ARP or NDP probes can find a holder on this network. The nodes also compare in it whom
  they reach. A change causes no scheduler run.

Older releases ignore the fields that they do not know. They would move the address for any trouble, so one that only
ranks the node is wrapped in a list, which they cannot read.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Literal

import msgspec

from quorate.model.encoding.untrusted import decode_attribute

ADDRESS_AGENT = "ocf:quorate:address"
STOCK_ADDRESS_AGENTS = frozenset({"ocf:heartbeat:IPaddr2", "ocf:heartbeat:IPaddr"})
FAILURE_ATTRIBUTE_PREFIX = (
    "#failure-"  # followed by the attribute of an ocf:quorate:check, which says here why it fails
)
TROUBLE_ATTRIBUTE_PREFIX = "#address-trouble-"  # followed by the resource's ID
PROBE_ATTRIBUTE_PREFIX = "#address-probe-"
MACS_MAX = 8
NEIGHBOURS_MAX = 4

# - "node": a node that is not known to be off answers for the address.
# - "foreign": a machine that is no node had the address before the cluster ever served it.
# - "no-carrier": a node may still hold the address, and this NIC cannot ask. Or the NIC is gone.
ObstacleKind = Literal["node", "foreign", "no-carrier"]

# - "works": the standby's probes are answered by the holder.
# - "blind": the holder's answers do not reach the standby. A split then gives two holders.
# - "proxied": something else answers in the holder's name, and would do so after its death. Answers are then ignored.
# - "unavailable": the NIC has no ARP or NDP, or `probe=false` is set.
ProbeVerdict = Literal["untested", "works", "unavailable", "blind", "proxied"]
_VERDICTS_BY_SEVERITY: tuple[ProbeVerdict, ...] = ("proxied", "blind", "unavailable", "works")


class Obstacle(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The reason why a node must not have the address now. The node keeps probing, and removes it when it is gone."""

    kind: ObstacleKind
    node: str = ""
    mac: str = ""


class FailedCheck(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A tracked script, process, file or interface whose result speaks against a node."""

    name: str
    result: str
    is_fatal: bool = False  # it bans the node, and does not just lower its score


class AddressTrouble(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Why one node cannot serve one address, or ranks behind other nodes."""

    ip: str
    nic: str = ""  # "" if no interface is on the address's network
    has_carrier: bool = True  # False once the NIC has been down, missing or without a carrier for a token timeout
    obstacle: Obstacle | None = None
    has_yielded: bool = False  # this node had the address, and has lost it to the obstacle
    is_unreachable: bool = False  # the NIC has a carrier, but gets no answer from a neighbour that another node reaches
    is_nic_gone: bool = False  # the address cannot be added until its interface is back
    is_nic_missing: bool = False  # the node has no interface with the name `nic`
    is_alone: bool = False  # a harmless address has no carrier, and this node cannot see who else could serve it
    failed_checks: tuple[FailedCheck, ...] = ()
    is_flapping: bool = False  # the NIC keeps losing its carrier
    is_settling: bool = False  # the node has not been fit for long enough to take the address from one that serves
    old_moves: tuple[str, ...] = ()  # the constraints of `crm resource move` to this node that predate its last fault

    @property
    def cannot_serve(self) -> bool:
        """Whether the network keeps this node from serving."""
        return self.obstacle is not None or self.is_disconnected

    @property
    def is_degraded(self) -> bool:
        return self.is_flapping or bool(self.failed_checks)

    @property
    def is_disconnected(self) -> bool:
        """Whether clients cannot reach this node."""
        return self.is_unreachable or not self.has_carrier


class Contact(msgspec.Struct, frozen=True, kw_only=True):
    """A neighbour that has answered this node during another node's silence (`core/addresses/reachability.py`)."""

    silence_id: int
    ip: str


class ProbeReport(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What one node has found out about the network of one address."""

    ip: str
    nic: str = ""
    macs: tuple[str, ...] = ()  # the MACs with which this node may answer, first that of `nic`
    verdict: ProbeVerdict = "untested"
    foreign_mac: str = ""  # a machine that is no node answers for the address as well
    own_ip: str = ""  # an address of `nic` that does not move
    neighbours: tuple[str, ...] = ()  # the IP addresses of some machines that are no nodes
    silence_id: int | None = None  # set while no neighbour answers, and different each time
    contacts: dict[str, Contact] = {}  # by silent node
    # Whether neighbours answered this holder while a node was absent. It is None if the node's release cannot tell.
    has_served: bool | None = None


def address_trouble(attributes: Mapping[str, str], resource: str) -> AddressTrouble | None:
    """Return the verdict of a node with these attributes if the network keeps it from serving, or else None."""
    return decode_attribute(attributes.get(TROUBLE_ATTRIBUTE_PREFIX + resource), AddressTrouble)


def address_verdict(attributes: Mapping[str, str], resource: str) -> AddressTrouble | None:
    """Return the verdict of a node with these attributes, or None if it is entirely fit."""
    wrapped = decode_attribute(attributes.get(TROUBLE_ATTRIBUTE_PREFIX + resource), tuple[AddressTrouble])
    return wrapped[0] if wrapped else address_trouble(attributes, resource)


def probe_report(attributes: Mapping[str, str], resource: str) -> ProbeReport | None:
    """Return the probe report of a node with these attributes, or None."""
    return decode_attribute(attributes.get(PROBE_ATTRIBUTE_PREFIX + resource), ProbeReport)


def combined_verdict(reports: Iterable[ProbeReport]) -> ProbeVerdict:
    """Return the worst verdict that any node has reached."""
    verdicts = {report.verdict for report in reports}
    return next((verdict for verdict in _VERDICTS_BY_SEVERITY if verdict in verdicts), "untested")


def attribute_value(report: AddressTrouble | ProbeReport | None) -> str | None:
    is_wrapped = isinstance(report, AddressTrouble) and not report.cannot_serve
    return None if report is None else msgspec.json.encode([report] if is_wrapped else report).decode()
