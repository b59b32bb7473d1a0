"""The cluster of the lifecycle simulation (`python -m tests.campaigns --life`), with an administrator who adds and removes
machines, edits files and changes the settings.

A new machine gets the same quorate.toml as the others, and an empty disk.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec

from quorate.core.manager import ManagerConfiguration
from quorate.model.arbiters import Arbiter
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.messages.settings import SettingsChange, SettingsQuery, SettingsReply
from quorate.model.settings import ConfiguredNode, Quorum, Settings, UdpLink
from quorate.model.settings.agreed import AgreedSettings, agreed_settings
from quorate.simulation import idle
from quorate.simulation.cluster import SimulatedCluster, manager_configurations
from quorate.simulation.node import SimulatedNode
from quorate.simulation.world import World
from tests.campaigns.daily.configuration import (
    REMOTE_NODE_NAME,
    ConfigurationPiece,
    format_fence_device,
    format_nvset,
    format_primitive,
)
from tests.campaigns.shipped import SHORT_TOKEN_MS

POLL_NS = 100 * MILLISECOND
FILE_POLL_NS = 5 * SECOND  # the interval at which a manager polls its quorate.toml


def initial_cib(remote_piece: ConfigurationPiece | None = None) -> bytes:
    """Build the initial CIB. `remote_piece` is the configuration of a remote node and its service."""
    extra_resources, constraints, hosts = (
        ("", "", []) if remote_piece is None else (remote_piece.xml, remote_piece.constraints, [REMOTE_NODE_NAME])
    )
    defaults = format_nvset("stay", "meta_attributes", {"resource-stickiness": "100"})
    return f"""<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config><cluster_property_set id="cib-bootstrap-options">
<nvpair id="stack" name="cluster-infrastructure" value="corosync"/></cluster_property_set></crm_config><nodes/><resources>
{format_fence_device([*(f"{letter}{i}" for letter in "nm" for i in range(1, 40)), *hosts])}
{format_primitive("vip", "Service")}{format_primitive("db", "Service")}{extra_resources}</resources><constraints>{constraints}</constraints>
<rsc_defaults>{defaults}</rsc_defaults></configuration><status/></cib>""".encode()


def node_id_of(name: str) -> int:
    """Return the node id for a name. n2 has the id 2, and keeps it when it is renamed to m2."""
    return int(name[1:])


def node_address(name: str) -> str:
    return f"10.0.0.{node_id_of(name)}"


def initial_settings(
    names: Sequence[str], arbiters: tuple[Arbiter, ...] = (), token_ms: int = SHORT_TOKEN_MS
) -> Settings:
    """Return the settings of the first of these nodes, as `quorate init` writes them."""
    is_pair = len(names) == 2 and not arbiters
    return Settings(
        cluster="life",
        node=names[0],
        key_file="",
        engine="heartbeat",
        token_ms=token_ms,
        state_dir="/",
        run_dir="/",
        manager_stall_ms=10_000,
        manager_grace_ms=10_000,
        log_file="",
        self_fence_command=(),
        quorum=Quorum(two_node=is_pair, wait_for_all=is_pair),
        arbiters=arbiters,
        nodes=tuple(ConfiguredNode(name=name, id=node_id_of(name)) for name in names),
        links=(UdpLink(name="net0", port=5405, addresses={name: node_address(name) for name in names}),),
    )


class AdministeredCluster(SimulatedCluster):
    """The cluster of one lifecycle run.

    `nodes` holds all machines that exist. The result of `agreed_settings` says which of them belong to the cluster.
    """

    def __init__(
        self,
        world: World,
        names: Sequence[str],
        arbiters: tuple[Arbiter, ...] = (),
        remote_piece: ConfigurationPiece | None = None,
        token_ms: int = SHORT_TOKEN_MS,
    ) -> None:
        self._settings = initial_settings(names, arbiters, token_ms)
        super().__init__(
            world,
            manager_configurations(self._settings),
            initial_cib(remote_piece),
            [link.name for link in self._settings.links],
        )
        for name in names:
            self.nodes[name].boot()
        if remote_piece is not None:
            self.add_remote(REMOTE_NODE_NAME).boot()

    def add_machine(self, name: str, file_settings: AgreedSettings) -> SimulatedNode:
        """Add and boot a machine with an empty disk. It is either a new node or the replacement of a lost one."""
        node = self.add_node(self._node_configuration(name, file_settings))
        node.boot()
        return node

    def unused_node_name(self) -> str:
        used_ids = {node_id_of(name) for name in self.nodes}
        return next(f"n{i}" for i in range(1, 99) if i not in used_ids)

    def name_after_rename(self, name: str) -> str:
        """Return the name that a rename gives to this node: n2 becomes m2, and m2 becomes n2."""
        return f"{'m' if name[0] == 'n' else 'n'}{name[1:]}"

    def edit_settings_file(self, name: str, file_settings: AgreedSettings) -> None:
        """Edit the quorate.toml of a node. The node reads it at its next start, or within a few seconds if it is
        running.
        """
        node = self.nodes[name]
        node.manager_configuration = self._node_configuration(name, file_settings)
        self.world.after(self.random_between(0, FILE_POLL_NS), node.poll_settings_file)

    def _node_configuration(self, name: str, file_settings: AgreedSettings) -> ManagerConfiguration:
        return ManagerConfiguration.from_settings(
            msgspec.structs.replace(file_settings.apply_to(self._settings), node=name), "simulated"
        )

    def wait(self, condition: Callable[[], bool], timeout_ns: int) -> bool:
        """Run until `condition` holds or the timeout expires. Return whether it holds."""
        return self.world.wait_for(condition, timeout_ns, POLL_NS)

    def wait_until_idle(self, timeout_ns: int = 60 * SECOND) -> bool:
        """Run until the cluster is idle and all services run. Return False on a timeout."""
        return self.wait(lambda: not idle.busy_reason(self) and not idle.describe_wrong_service(self), timeout_ns)

    def agreed_settings(self, name: str) -> AgreedSettings | None:
        """Return the cluster-wide settings in this node's CIB, or None if it has none or its manager is down."""
        manager = self.nodes[name].manager
        return agreed_settings(manager.state.cib) if manager is not None else None

    def request_settings(
        self,
        name: str,
        new_settings: AgreedSettings | None = None,
        *,
        force: bool = False,
        timeout_ns: int = 25 * SECOND,
    ) -> SettingsReply | None:
        """Query the settings, or request `new_settings`. Return the reply that a command would get, or None on a
        timeout.
        """
        replies = self.send_settings_request(name, new_settings, force=force)
        self.wait(lambda: bool(replies), timeout_ns)
        return replies[0] if replies else None

    def send_settings_request(
        self, name: str, new_settings: AgreedSettings | None = None, *, force: bool = False
    ) -> list[SettingsReply]:
        """Send the request without waiting. Return a list to which the reply will be appended."""
        serial, request = self.new_request("settings")
        replies: list[SettingsReply] = []

        def on_reply(reply: object) -> None:
            if isinstance(reply, SettingsReply):
                replies.append(reply)

        query = SettingsQuery(serial=serial)
        if new_settings is None:
            self.ask(name, query, on_reply)
        else:
            self.ask(
                name, SettingsChange(serial=serial, request=request, new_settings=new_settings, force=force), on_reply
            )
        return replies

    def set_option(self, node: str, name: str, value: str, timeout_ns: int = 25 * SECOND) -> bool:
        """Set a cluster option through a node, and return whether it succeeded."""
        serial, request = self.new_request("option")
        pair = f'<nvpair id="option-{name}" name="{name}" value="{value}"/>'
        xml = f'<crm_config><cluster_property_set id="cib-bootstrap-options">{pair}</cluster_property_set></crm_config>'
        replies: list[object] = []
        change = protocol.CibChange(
            serial=serial,
            request=request,
            client="simulated",
            kind="modify",
            section="crm_config",
            xml=xml.encode(),
            allow_create=True,
        )
        self.ask(node, change, replies.append)
        return self.wait(lambda: bool(replies), timeout_ns) and not getattr(replies[0], "rc", 1)

    def query_settings(self, name: str) -> AgreedSettings | None:
        """Query a node for the current cluster-wide settings. Return None if it does not reply."""
        reply = self.request_settings(name)
        return reply.agreed if reply is not None else None
