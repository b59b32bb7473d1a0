"""What a laboratory looks like: nodes, networks, cables. Values only; they travel to the keeper as JSON."""

from __future__ import annotations

import dataclasses
import json
from dataclasses import dataclass, field
from typing import Any

CLIENT = "client"  # the name of the outside client, and of its port on the bridge of network 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Cable:
    """A null-modem cable: what is written to one end's device can be read from the other's."""

    name: str
    ends: dict[str, str]  # node -> device path, two of them


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """What a laboratory consists of: its nodes, networks and files. Networks are numbered from 0: node i (from 1) has on network k the
    interface eth<k> with 10.<77+k>.0.<i>/24.

    The outside client is at .200 of network 0. `observe`: addresses whose holders are watched. `boot`: argument lists
    started by a node's init at power on (in a process group of their own, output to /var/log/boot-<n>.log).
    `files`: for all nodes, or for one under `node_files`: path -> (content, mode).
    """

    nodes: tuple[str, ...]
    networks: tuple[str, ...] = ("net0", "net1")
    cables: tuple[Cable, ...] = ()
    observe: tuple[str, ...] = ()
    boot: tuple[tuple[str, ...], ...] = ()
    files: dict[str, tuple[str, int]] = field(default_factory=dict)
    node_files: dict[str, dict[str, tuple[str, int]]] = field(default_factory=dict)
    node_boot: dict[str, tuple[tuple[str, ...], ...]] = field(default_factory=dict)  # in place of `boot`
    keep_paths: tuple[str, ...] = ()  # stay visible although they lie under /tmp, /run, ... (the checkout)
    environment: dict[str, str] = field(default_factory=dict)
    sbin: dict[str, str] = field(default_factory=dict)  # name -> path: programs added to /usr/sbin of every node
    direct: tuple[
        str, ...
    ] = ()  # networks of two nodes that are a cable without a switch: without the other machine it has no carrier
    is_guarded: bool = False  # the nodes cannot write the files of this machine, only those on their own disks
    switch_delay_s: float = 0.0  # what the power switch takes from the order to the confirmation at least
    boot_s: float = 0.0  # and for how long a machine that it restarts is gone at least
    watchdog: str = ""  # the path under /dev at which each node finds its watchdog; empty: the nodes have none
    reboots: bool = False  # a node that self-fences, or that its watchdog resets, boots again after `boot_s`

    def address(self, node: str, network: int | str = 0) -> str:
        number = network if isinstance(network, int) else self.networks.index(network)
        return f"10.{77 + number}.0.{self.nodes.index(node) + 1}"

    def client_address(self) -> str:
        return "10.77.0.200"

    def to_json(self) -> str:
        return json.dumps(dataclasses.asdict(self))

    @classmethod
    def from_json(cls, text: str) -> Plan:
        raw: dict[str, Any] = json.loads(text)
        raw["cables"] = tuple(Cable(**cable) for cable in raw["cables"])
        for key in ("nodes", "networks", "observe", "keep_paths", "direct"):
            raw[key] = tuple(raw[key])
        raw["boot"] = tuple(tuple(argv) for argv in raw["boot"])
        raw["node_boot"] = {
            node: tuple(tuple(argv) for argv in boot) for node, boot in raw.get("node_boot", {}).items()
        }
        return cls(**raw)
