"""The description of a lab (a test cluster in Linux namespaces): its nodes, networks and cables. These are plain
values, sent to the lab's supervisor (`keeper`) as JSON.
"""

from __future__ import annotations

import dataclasses
import json
from dataclasses import dataclass, field
from typing import Any

CLIENT_NAME = "client"  # The name of the external client, and of its port on the bridge of network 0.


@dataclass(frozen=True, slots=True, kw_only=True)
class SerialCable:
    """A null-modem cable: what is written to one end's device can be read from the other's."""

    name: str
    ends: dict[str, str]  # Node -> device path, for exactly two nodes.


@dataclass(frozen=True, slots=True, kw_only=True)
class LabPlan:
    """The nodes, networks and files of a lab.

    Networks are numbered from 0 and nodes from 1. On network k, node i has the interface eth<k> with the address
    10.<77+k>.0.<i>/24. The external client has .200 on network 0.
    """

    nodes: tuple[str, ...]
    networks: tuple[str, ...] = ("net0", "net1")
    cables: tuple[SerialCable, ...] = ()
    observe: tuple[str, ...] = ()  # The IP addresses whose holders are recorded.
    # The commands that a node's init starts at power on, each in its own process group and with output to
    # /var/log/boot-<n>.log.
    boot: tuple[tuple[str, ...], ...] = ()
    files: dict[str, tuple[str, int]] = field(default_factory=dict)  # Path -> (content, mode), for all nodes.
    # The same for single nodes.
    node_files: dict[str, dict[str, tuple[str, int]]] = field(default_factory=dict)
    # Replaces `boot` for single nodes.
    node_boot: dict[str, tuple[tuple[str, ...], ...]] = field(default_factory=dict)
    # Paths that stay visible although they are under /tmp, /run and so on, such as the checkout.
    keep_paths: tuple[str, ...] = ()
    environment: dict[str, str] = field(default_factory=dict)
    # Name -> path of programs that are added to /usr/sbin on every node.
    sbin: dict[str, str] = field(default_factory=dict)
    # Networks that are a direct cable between two nodes, and so have no carrier while the other machine is off.
    direct: tuple[str, ...] = ()
    is_guarded: bool = False  # The nodes can write only to their own disks, not to the host's files.
    switch_delay_s: float = 0.0  # The minimum time that the fence device takes from request to confirmation.
    boot_s: float = 0.0  # The minimum time that a machine stays down when the fence device reboots it.
    watchdog: str = ""  # The path under /dev of each node's watchdog, or "" for none.
    reboots: bool = False  # A node that self-fences, or is reset by its watchdog, boots again after `boot_s`.

    def address(self, node: str, network: int | str = 0) -> str:
        number = network if isinstance(network, int) else self.networks.index(network)
        return f"10.{77 + number}.0.{self.nodes.index(node) + 1}"

    def client_address(self) -> str:
        return "10.77.0.200"

    def to_json(self) -> str:
        return json.dumps(dataclasses.asdict(self))

    @classmethod
    def from_json(cls, text: str) -> LabPlan:
        raw: dict[str, Any] = json.loads(text)
        raw["cables"] = tuple(SerialCable(**cable) for cable in raw["cables"])
        for key in ("nodes", "networks", "observe", "keep_paths", "direct"):
            raw[key] = tuple(raw[key])
        raw["boot"] = tuple(tuple(argv) for argv in raw["boot"])
        raw["node_boot"] = {
            node: tuple(tuple(argv) for argv in boot) for node, boot in raw.get("node_boot", {}).items()
        }
        return cls(**raw)
