"""Unpacks bundles: creates the resources that a <bundle> element implies (IP addresses, containers, remote connections
and the inner clone).
"""

from __future__ import annotations

from copy import deepcopy

from lxml import etree

from quorate.model.cib import bundles
from quorate.model.sentences import say
from quorate.model.values import is_true, parse_score

from ..working_set import BundleInfo, BundleReplica, Discovery, NodeKind, Resource, Role, WorkingSet
from .activity import set_next_role
from .nodes import add_node, is_quorate_cib, runs_quorate_daemon
from .resources import limited_instance_count, remote_connection_xml, unpack_resource

REMOTE_PORT = "3121"
PACEMAKER_REMOTE_DAEMON = "/usr/sbin/pacemaker-remoted"
BUNDLE_NODE_SCORE = 500
HOST_NAME_PLACEHOLDER = "#uname"  # A placeholder for the name of the node that hosts the container.


def unpack_bundle(ws: WorkingSet, bundle: Resource, element: etree._Element) -> bool:
    """Create the implicit resources of a bundle. Warn and return False if its definition is unusable."""
    container = bundles.runtime_of(element)
    if container is None or not container.get("image"):
        ws.warn("bundle-container", say("warnings.bundle-container", bundle=bundle.id), bundle.id, "error")
        return False
    info = BundleInfo(agent=str(container.tag), image=str(container.get("image")))
    bundle.bundle = info
    promoted_text = container.get("promoted-max") or container.get("masters")
    info.promoted_max = max(0, parse_score(promoted_text, 0) or 0)
    default_replicas = info.promoted_max if info.promoted_max > 0 else 1
    info.replicas_max = limited_instance_count(
        ws, bundle, parse_score(container.get("replicas"), default_replicas) or default_replicas
    )
    info.replicas_per_host = max(1, parse_score(container.get("replicas-per-host"), 1) or 1)
    bundle.unique = info.replicas_per_host > 1
    for name, value in container.attrib.items():
        info.settings[str(name)] = str(value)
    network = element.find("network")
    address: str | None = None
    if network is not None:
        address = network.get("ip-range-start")
        info.control_port = network.get("control-port")
        info.add_host = is_true(network.get("add-host"), True)
        for name, value in network.attrib.items():
            info.settings["network:" + str(name)] = str(value)
        for mapping in network:
            if mapping.tag == "port-mapping":
                info.ports.append({str(k): str(v) for k, v in mapping.attrib.items()})
    storage = element.find("storage")
    if storage is not None:
        for mapping in storage:
            if mapping.tag == "storage-mapping":
                info.mounts.append({str(k): str(v) for k, v in mapping.attrib.items()})
    primitive = element.find("primitive")
    if primitive is not None:
        if not address and not info.control_port:
            ws.warn("bundle-network", say("warnings.bundle-network", bundle=bundle.id), bundle.id, "error")
            return False
        _add_clone(ws, bundle, info, primitive)
        info.has_quorate_daemon = runs_quorate_daemon(ws, info)
        if not info.has_quorate_daemon:
            info.mounts.append({"source-dir": "/etc/pacemaker/authkey", "target-dir": "/etc/pacemaker/authkey"})
            info.mounts.append({"source-dir-root": "/var/log/pacemaker/bundles", "target-dir": "/var/log"})
        elif all(mount.get("target-dir", "").rstrip("/") != "/var/log" for mount in info.mounts):
            info.mounts.append(
                {"source-dir-root": bundles.HOST_LOG_DIRECTORY, "target-dir": "/var/log", "options": "Z"}
            )
        port = info.control_port or REMOTE_PORT
        info.ports.append({"port": port})
    _add_replicas(ws, bundle, info, address)
    return True


def _add_nvpair_set(parent: etree._Element, tag: str, identifier: str, pairs: dict[str, str]) -> None:
    nvpair_set = etree.SubElement(parent, tag, {"id": identifier})
    for name, value in pairs.items():
        etree.SubElement(nvpair_set, "nvpair", {"id": f"{identifier}-{name}", "name": name, "value": value})


def _add_clone(ws: WorkingSet, bundle: Resource, info: BundleInfo, primitive: etree._Element) -> None:
    suffix = "master" if info.promoted_max else "clone"
    clone = etree.Element("clone", {"id": f"{bundle.id}-{suffix}"})
    meta = {
        "ordered": "true",
        "clone-max": str(info.replicas_max),
        "clone-node-max": str(info.replicas_per_host),
        "globally-unique": "true" if info.replicas_per_host > 1 else "false",
    }
    if info.promoted_max:
        meta["promotable"] = "true"
        meta["promoted-max"] = str(info.promoted_max)
    _add_nvpair_set(clone, "meta_attributes", f"{bundle.id}-{suffix}-meta", meta)
    clone.append(deepcopy(primitive))
    info.child = unpack_resource(ws, clone, bundle)


def _add_replicas(ws: WorkingSet, bundle: Resource, info: BundleInfo, address: str | None) -> None:
    addresses: list[str | None] = [None] * info.replicas_max
    host_options = ""
    if address:
        import ipaddress  # imported late, because most clusters have no bundle

        try:
            start = ipaddress.ip_address(address)
            addresses = [str(start + offset) for offset in range(info.replicas_max)]
        except ValueError:
            ws.warn(
                "bundle-address", say("warnings.bundle-address", bundle=bundle.id, address=address), bundle.id, "error"
            )
        if info.add_host:
            host_options = "".join(
                f" --add-host={bundle.id}-{offset}:{ip}" for offset, ip in enumerate(addresses) if ip is not None
            )
    children = sorted(info.child.children, key=lambda child: child.instance_number) if info.child is not None else []
    for offset in range(info.replicas_max):
        replica_address = addresses[offset]
        ip = _create_ip_resource(ws, bundle, info, replica_address) if replica_address is not None else None
        container = _create_container_resource(ws, bundle, info, offset, replica_address, host_options)
        if container is None:
            continue
        replica = BundleReplica(offset=offset, ip=ip, container=container, ip_address=replica_address)
        info.replicas.append(replica)
        if info.child is not None and offset < len(children):
            replica.child = children[offset]
            # The inner resource uses the container's capacity, so on the host the utilization counts for the container.
            container.utilization, replica.child.utilization = replica.child.utilization, {}
            if replica_address is not None:
                replica.child.meta["external-ip"] = replica_address
            _create_connection(ws, bundle, info, replica)
    for replica in info.replicas:
        if replica.remote is not None:
            replica.remote.container = replica.container
            if replica.remote not in replica.container.contained_resources:
                replica.container.contained_resources.append(replica.remote)


def _add_monitor_op(parent: etree._Element, name: str) -> None:
    operations = etree.SubElement(parent, "operations")
    etree.SubElement(operations, "op", {"id": f"{name}-monitor-60s", "name": "monitor", "interval": "60s"})


def _create_ip_resource(ws: WorkingSet, bundle: Resource, info: BundleInfo, address: str) -> Resource | None:
    name = f"{bundle.id}-ip-{address}".replace(":", "-")
    primitive = etree.Element("primitive", {"id": name, "class": "ocf", "provider": "heartbeat", "type": "IPaddr2"})
    pairs = {"ip": address}
    interface = info.settings.get("network:host-interface")
    if interface:
        pairs["nic"] = interface
    pairs["cidr_netmask"] = info.settings.get("network:host-netmask") or "32"
    _add_nvpair_set(primitive, "instance_attributes", f"{name}-attributes", pairs)
    _add_monitor_op(primitive, name)
    return unpack_resource(ws, primitive, bundle)


def _create_container_resource(
    ws: WorkingSet,
    bundle: Resource,
    info: BundleInfo,
    offset: int,
    address: str | None,
    host_options: str,
) -> Resource | None:
    name = f"{bundle.id}-{info.agent}-{offset}"
    primitive = etree.Element("primitive", {"id": name, "class": "ocf", "provider": "heartbeat", "type": info.agent})
    mounts: list[str] = []
    options = " --restart=no" if info.agent == "docker" else ""
    if address is not None:
        options += f" -h {bundle.id}-{offset}"
    options += " -e PCMK_stderr=1"
    network = info.settings.get("network")
    if network:
        options += f" --net={network}"
    options += f" -e PCMK_remote_port={info.control_port or REMOTE_PORT}"
    for mount in info.mounts:
        root = mount.get("source-dir-root")
        source = f"{root}/{bundle.id}-{offset}" if root is not None else mount.get("source-dir", "")
        if root is not None:
            mounts.append(source)
        options += f" -v {source}:{mount.get('target-dir', '')}"
        if mount.get("options"):
            options += f":{mount['options']}"
    node_name = _guest_node_name(ws, bundle, offset)
    if info.has_quorate_daemon:  # With SELinux, `Z` lets only this container read the key.
        options += (
            f" -v {bundles.HOST_KEY_DIRECTORY}/{node_name}.key:{bundles.CONTAINER_KEY_PATH}:ro,Z -e "
            f"{bundles.KEY_ENVIRONMENT_VARIABLE}={bundles.CONTAINER_KEY_PATH}"
        )
    for port in info.ports:
        host_port, container_port = (
            port.get("port") or port.get("range", ""),
            port.get("internal-port") or port.get("port") or (port.get("range", "")),
        )
        if address is not None:
            options += f" -p {address}:{host_port}:{container_port}"
        elif network != "host":
            options += f" -p {host_port}:{container_port}"
    if info.settings.get("options"):
        options += f" {info.settings['options']}"
    options += f" {host_options}" if host_options else " "
    pairs = {
        "image": info.image,
        "allow_pull": "true",
        "force_kill": "false",
        "reuse": "false",
        "run_opts": options,
        "mount_points": ",".join(mounts),
        "monitor_cmd": "/bin/true",
    }
    command = info.settings.get("run-command")
    if info.child is not None:
        pairs["run_cmd"] = _daemon_command(command) if info.has_quorate_daemon else command or PACEMAKER_REMOTE_DAEMON
    elif command:
        pairs["run_cmd"] = command
    _add_nvpair_set(primitive, "instance_attributes", f"{name}-attributes", pairs)
    _add_monitor_op(primitive, name)
    container = unpack_resource(ws, primitive, bundle)
    if container is not None:
        container.use_container_ip = True
        if info.replicas_per_host > 1:
            container.unique = True
        if info.has_quorate_daemon:
            container.meta[bundles.NODE] = node_name
    return container


def _daemon_command(command: str | None) -> str:
    """Return the container's command: the configured one, or quorate's remote daemon by default.

    A configuration from Pacemaker may name Pacemaker's daemon, by its present or its former name. That is replaced too.
    """
    is_pacemaker_daemon = (command or "").strip().rpartition("/")[2] in ("pacemaker-remoted", "pacemaker_remoted")
    return command if command and not is_pacemaker_daemon else bundles.CONTAINER_COMMAND


def _guest_node_name(ws: WorkingSet, bundle: Resource, offset: int) -> str:
    name = f"{bundle.id}-{offset}"
    return f"{bundle.id}-remote-{offset}" if name in ws.resource_by_id else name


def _create_connection(ws: WorkingSet, bundle: Resource, info: BundleInfo, replica: BundleReplica) -> None:
    """Create the guest node of a replica and the remote connection to it."""
    name = _guest_node_name(ws, bundle, replica.offset)
    xml = remote_connection_xml(
        name,
        replica.container.id,
        None,
        None,
        None,
        replica.ip_address or HOST_NAME_PLACEHOLDER,
        info.control_port or REMOTE_PORT,
    )
    node = ws.node_by_name.get(name)
    if node is None:
        node = add_node(ws, name, name, NodeKind.REMOTE)
    node.exclusive = True
    for rsc in ws.all_resources:  # Ban every resource outside this bundle from the new guest node.
        if node.index in rsc.allowed_node_scores and rsc.top_with_bundle is not bundle:
            rsc.allowed_node_scores[node.index] = -1_000_000
            rsc.discovery[node.index] = Discovery.NEVER
    replica.node = node
    child = replica.child
    assert child is not None
    child.allowed_node_scores = {node.index: BUNDLE_NODE_SCORE}
    child.discovery = {node.index: Discovery.EXCLUSIVE}
    if child.parent is not None:
        child.parent.allowed_node_scores[node.index] = -1_000_000
    connection = unpack_resource(ws, xml, bundle)
    if connection is None:
        return
    if ws.symmetric:
        connection.allowed_node_scores.pop(node.index, None)
    for index in list(connection.allowed_node_scores):
        if ws.nodes[index].is_remote_or_guest:
            connection.allowed_node_scores[index] = -1_000_000
    node.remote_resource = connection
    node.attributes["#kind"] = "container"
    if info.has_quorate_daemon:
        connection.meta[bundles.NODE] = name
    replica.remote = connection
    ws.have_remote_nodes = True


# quorate cannot run the service inside a bundle while a cluster member runs an older quorate version, or if the
# container runtime is rkt. Such a service is loaded and shown, but nothing is done with it. The connection into its
# container is never probed, started or stopped, its guest node is offline, and the container is an ordinary resource.

UNSUPPORTED_REASON = "services inside this bundle cannot run"


def is_unsupported_connection(rsc: Resource) -> bool:
    """Return whether the resource is the connection into a container that does not run quorate's remote daemon."""
    info = rsc.parent.bundle if rsc.is_remote_connection and rsc.parent is not None else None
    return info is not None and not info.has_quorate_daemon


def disable_unsupported_bundles(ws: WorkingSet) -> None:
    """In a cluster that runs quorate, disable the connections into containers without quorate's daemon, and mark their
    guest nodes offline.
    """
    if not ws.have_remote_nodes or not is_quorate_cib(ws):
        return
    connection_indexes = {rsc.index for rsc in ws.all_resources if is_unsupported_connection(rsc)}
    if not connection_indexes:
        return
    node_indexes = {
        node.index
        for node in ws.nodes
        if node.remote_resource is not None and node.remote_resource.index in connection_indexes
    }
    for node in ws.nodes:
        if node.index in node_indexes:
            node.online = node.unclean = node.lacks_status_entry = node.remote_requires_reset = False
    for rsc in ws.all_resources:
        if rsc.index in connection_indexes:
            rsc.managed = rsc.failed = rsc.blocked = False
            rsc.discovery = {node.index: Discovery.NEVER for node in ws.nodes}
            rsc.allowed_node_scores = {node.index: -1_000_000 for node in ws.nodes}
            set_next_role(rsc, Role.STOPPED, UNSUPPORTED_REASON)
    ws.early_actions = [
        early_action
        for early_action in ws.early_actions
        if not (
            early_action[1] is not None
            and early_action[1].index in connection_indexes
            or early_action[2].index in node_indexes
        )
    ]
