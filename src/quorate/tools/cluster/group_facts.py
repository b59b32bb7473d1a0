"""The data behind quorate's versions of corosync-quorumtool, corosync-cfgtool and corosync-cmapctl.

A node's membership layer, its *engine*, is either quorate's embedded one (`engine = "heartbeat"`) or Corosync. With the
embedded engine, the data comes from quorate.toml and from the manager. With Corosync, or without a quorate.toml,
Corosync's real command is run instead. This module also presents the data as cmap keys. The output formats follow
corosync 3.1.7 and are in `pacemaker_commands/corosync_*`.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Mapping

import msgspec

from quorate.base.inherited_token import inherited_token_ms
from quorate.base.locations import config_file
from quorate.model.messages import protocol
from quorate.model.settings import (
    FILE_BYTES_MAX,
    Link,
    SerialLink,
    Settings,
    SettingsError,
)

from ..client import Connection, run_dir
from ..failure import CommandFailed
from ..invocation import DIVERTED_DIR, Invocation

# where the real programs of Corosync and Pacemaker are searched
REAL_COMMAND_DIRECTORIES = (DIVERTED_DIR, "/usr/sbin", "/sbin", "/usr/bin", "/bin")
REAL_COMMAND_TIMEOUT_SECONDS = 60  # the timeout for Corosync's real command
PROVIDER = "quorate"
MTU = {"serial": 256}  # link type -> MTU in bytes, where it differs from the default
MTU_DEFAULT = 1400  # the size up to which the engine fills a datagram
NO_ANSWER = "quorate does not answer on this node. Check `systemctl status quorate`."
# Operators type Corosync's overrides of quorum in an outage, so a refusal must name the way out.
ABSENT_NODES_HINT = (
    "To go on without a node, verify that it is off, and run `stonith_admin --confirm NODE`. "
    "If votes are still missing, see docs/operate/backup.md#recover-when-most-nodes-are-lost"
)
_ELF_MAGIC = b"\x7fELF"


class GroupFacts(msgspec.Struct, frozen=True):
    """The settings and the manager's status, from which membership, quorum and link data are derived."""

    settings: Settings
    status: protocol.StatusReply

    @property
    def member_nodes(self) -> list[protocol.NodeInfo]:
        """Return the nodes of the current membership (the view), sorted by id."""
        return sorted((node for node in self.status.nodes if node.in_view), key=lambda node: node.id)

    @property
    def quorum(self) -> int:
        """Return the number of votes that are needed for quorum."""
        return 1 if self.settings.quorum.two_node else self.status.expected_votes // 2 + 1

    @property
    def is_waiting_for_all(self) -> bool:
        """Return Corosync's `wait_for_all_status`, which stays set for as long as quorum is missing."""
        return self.settings.quorum.wait_for_all and not self.status.quorate

    def addresses(self, name: str) -> list[str]:
        """Return a node's address on each of its links."""
        return [
            link_address for link in self.settings.links if (link_address := node_link_address(link, name)) is not None
        ]

    def is_connected(self, peer: str, link: str) -> bool:
        return any(
            link_status.up for link_status in self.status.links if (link_status.peer, link_status.link) == (peer, link)
        )


def node_link_address(link: Link, name: str) -> str | None:
    """Return a node's address on a link (without the port), or its device on a serial link.

    Return None if the link does not reach the node.
    """
    return (link.devices if isinstance(link, SerialLink) else link.addresses).get(name)


def embedded_engine_settings(environ: Mapping[str, str]) -> Settings | None:
    """Return this node's settings if it uses the embedded engine, else None. Raises CommandFailed(1) if they cannot be
    read.
    """
    path = config_file(environ)
    try:
        with open(path, "rb") as file:
            settings = Settings.parse_bytes(file.read(FILE_BYTES_MAX + 1), path, inherited_token_ms)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise CommandFailed(1, f"cannot read {path}: {error.strerror}") from None
    except SettingsError:
        raise CommandFailed(1, f"{path} has errors; `quorate check` lists them") from None
    return settings if settings.engine == "heartbeat" else None


def query_facts(environ: Mapping[str, str], settings: Settings) -> GroupFacts | None:
    """Ask the manager for the membership data. Return None if no manager answers."""
    try:
        with Connection(run_dir(environ), client="corosync-tool") as connection:
            query = protocol.StatusQuery(serial=connection.next_serial(), cib=False)
            return GroupFacts(settings, connection.ask(query, protocol.StatusReply))
    except CommandFailed:
        return None


def run_real_command(call: Invocation, runs_until_interrupted: bool = False) -> int:
    """Run Corosync's real command, pass on its output, and return its exit code.

    A command that `runs_until_interrupted` cannot have its output captured. If `call.interactive` is set, it is
    therefore exec'd in place of this process.
    """
    real_path = real_command_path(os.path.basename(call.name))
    if real_path is None:
        call.print_error(
            f"{call.name}: this node does not use the embedded engine, and the real command is not installed: "
            "apt-get install corosync"
        )
        return 1
    environ = {**os.environ, **call.environ}
    if runs_until_interrupted and call.interactive:
        os.execve(real_path, [real_path, *call.args], environ)
    try:
        result = subprocess.run(
            [real_path, *call.args],
            capture_output=True,
            text=True,
            errors="replace",
            env=environ,
            timeout=REAL_COMMAND_TIMEOUT_SECONDS,
        )
    except subprocess.TimeoutExpired:
        call.print_error(f"{call.name}: {real_path} did not finish within {REAL_COMMAND_TIMEOUT_SECONDS} s")
        return 1
    call.out.write(result.stdout)
    call.err.write(result.stderr)
    return result.returncode


def real_command_path(name: str, directories: tuple[str, ...] = REAL_COMMAND_DIRECTORIES) -> str | None:
    """Return the path of Corosync's program of this name, or None. It is an ELF binary, whereas quorate's version is a
    script.
    """
    for directory in directories:
        path = os.path.join(directory, name)
        try:
            with open(path, "rb") as file:
                if file.read(len(_ELF_MAGIC)) == _ELF_MAGIC:
                    return path
        except OSError:
            continue
    return None


def cmap_keys(facts: GroupFacts) -> dict[str, tuple[str, str]]:
    """Return the cmap keys that have an equivalent in the embedded engine, as name -> (type, value)."""
    settings, status = facts.settings, facts.status
    cmap: dict[str, tuple[str, str]] = {}
    for position, node in enumerate(settings.nodes):
        prefix = f"nodelist.node.{position}."
        cmap[prefix + "name"] = ("str", node.name)
        cmap[prefix + "nodeid"] = ("u32", str(node.id))
        cmap[prefix + "quorum_votes"] = ("u32", str(node.votes))
        for number, ring_address in enumerate(facts.addresses(node.name)):
            cmap[f"{prefix}ring{number}_addr"] = ("str", ring_address)
        if node.name == settings.node:
            cmap["nodelist.local_node_pos"] = ("u32", str(position))
    cmap["quorum.provider"] = ("str", PROVIDER)
    cmap["quorum.two_node"] = ("u8", str(int(settings.quorum.two_node)))
    cmap["quorum.wait_for_all"] = ("u8", str(int(settings.quorum.wait_for_all)))
    cmap["runtime.config.totem.token"] = ("u32", str(settings.token_ms))
    for node_status in status.nodes:
        rings = "".join(
            f"r({number}) ip({ring_address}) " for number, ring_address in enumerate(facts.addresses(node_status.name))
        )
        cmap[f"runtime.members.{node_status.id}.ip"] = ("str", rings)
        cmap[f"runtime.members.{node_status.id}.status"] = ("str", "joined" if node_status.in_view else "left")
    ids = [node.id for node in facts.member_nodes] or [status.node_id]
    cmap["runtime.votequorum.highest_node_id"] = ("u32", str(max(ids)))
    cmap["runtime.votequorum.lowest_node_id"] = ("u32", str(min(ids)))
    cmap["runtime.votequorum.this_node_id"] = ("u32", str(status.node_id))
    cmap["runtime.votequorum.two_node"] = ("u8", str(int(settings.quorum.two_node)))
    if settings.quorum.wait_for_all:
        cmap["runtime.votequorum.wait_for_all_status"] = ("u8", str(int(facts.is_waiting_for_all)))
    cmap["totem.cluster_name"] = ("str", status.cluster)
    for number, link in enumerate(settings.my_links):
        cmap[f"totem.interface.{number}.bindnetaddr"] = ("str", node_link_address(link, settings.node) or "")
    cmap["totem.token"] = ("u32", str(settings.token_ms))
    cmap["totem.transport"] = ("str", settings.engine)
    cmap["totem.version"] = ("u32", "2")
    return cmap


def stats_map_keys(facts: GroupFacts) -> dict[str, tuple[str, str]]:
    """Return the keys of the `stats` map, which say which links to which nodes are up."""
    stats = {}
    for node in facts.settings.nodes:
        for number, link in enumerate(facts.settings.my_links):
            if node_link_address(link, node.name) is None or node.name == facts.settings.node:
                continue
            prefix = f"stats.knet.node{node.id}.link{number}."
            stats[prefix + "connected"] = ("u8", str(int(facts.is_connected(node.name, link.name))))
            stats[prefix + "enabled"] = ("u8", "1")
    return stats
