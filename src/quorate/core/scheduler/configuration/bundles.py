# Derived from Pacemaker (bundle.c): build_clone, build_address, build_container, build_connection.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Reads a `<bundle>`, and writes the XML of its implicit resources.

Their parameters must equal Pacemaker's to the letter, or an imported container would restart for a changed digest.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from copy import deepcopy

from lxml import etree

from quorate.model.cib import bundles
from quorate.model.cib.document import attributes_of
from quorate.model.sentences import say
from quorate.model.values import is_true, parse_score

from ..cluster import BundleInfo, ClusterSettings
from .implicit import add_nvpair_set, build_connection, build_monitored_primitive
from .reader import Reader
from .resource_options import limit_instance_count

REMOTE_PORT = "3121"
PACEMAKER_REMOTE_DAEMON = "/usr/sbin/pacemaker-remoted"
_PACEMAKER_KEY_MOUNT = {"source-dir": "/etc/pacemaker/authkey", "target-dir": "/etc/pacemaker/authkey"}
_PACEMAKER_LOG_MOUNT = {"source-dir-root": "/var/log/pacemaker/bundles", "target-dir": "/var/log"}
_OWN_LOG_MOUNT = {"source-dir-root": bundles.HOST_LOG_DIRECTORY, "target-dir": "/var/log", "options": "Z"}


def read_bundle(
    reader: Reader, cluster: ClusterSettings, element: etree._Element, node_count: int
) -> BundleInfo | None:
    """Return the settings of a bundle, without replicas. Report an unusable one, and return None."""
    name, runtime = element.get("id", ""), bundles.runtime_of(element)
    if runtime is None or not runtime.get("image"):
        reader.warn("bundle-container", say("warnings.bundle-container", bundle=name), name, "error")
        return None
    network = next(map(_read_attributes, element.iterchildren("network")), {})
    ports = list(map(_read_attributes, element.iterfind("network/port-mapping")))
    mounts = list(map(_read_attributes, element.iterfind("storage/storage-mapping")))
    has_quorate_daemon = False
    if element.find("primitive") is not None:
        if not network.get("ip-range-start") and not network.get("control-port"):
            reader.warn("bundle-network", say("warnings.bundle-network", bundle=name), name, "error")
            return None
        is_supported = runtime.tag != "rkt" and bundles.OLD_MEMBERS_ATTRIBUTE not in cluster.cib.attrib
        has_quorate_daemon = is_supported and cluster.policy.bundle_daemon
        ports.append({"port": network.get("control-port") or REMOTE_PORT})
        if not has_quorate_daemon:
            mounts.append(_PACEMAKER_KEY_MOUNT)
        if all(mount.get("target-dir", "").rstrip("/") != "/var/log" for mount in mounts):
            mounts.append(_OWN_LOG_MOUNT if has_quorate_daemon else _PACEMAKER_LOG_MOUNT)
    promoted_max = max(0, parse_score(runtime.get("promoted-max") or runtime.get("masters"), 0) or 0)
    replica_count = parse_score(runtime.get("replicas"), 0) or promoted_max or 1
    return BundleInfo(
        agent=str(runtime.tag),
        image=runtime.get("image", ""),
        replicas_max=limit_instance_count(reader, name, replica_count, node_count),
        replicas_per_host=max(1, parse_score(runtime.get("replicas-per-host"), 1) or 1),
        promoted_max=promoted_max,
        settings=_read_attributes(runtime) | {f"network:{option}": value for option, value in network.items()},
        control_port=network.get("control-port"),
        has_quorate_daemon=has_quorate_daemon,
        ports=ports,
        mounts=mounts,
    )


def _read_attributes(element: etree._Element) -> dict[str, str]:
    return dict(attributes_of(element))


class BundleParts:
    """Builds the elements of the resources that a bundle implies. `offset` is the number of a replica."""

    def __init__(self, reader: Reader, element: etree._Element, info: BundleInfo) -> None:
        self._name, self._info, self._primitive = element.get("id", ""), info, element.find("primitive")
        self.addresses: Sequence[str | None] = [None] * info.replicas_max
        if first := info.settings.get("network:ip-range-start"):
            import ipaddress  # It is imported late, because most clusters have no bundle.

            try:
                self.addresses = [str(ipaddress.ip_address(first) + offset) for offset in range(info.replicas_max)]
            except ValueError:
                text = say("warnings.bundle-address", bundle=self._name, address=first)
                reader.warn("bundle-address", text, self._name, "error")

    def build_clone(self) -> etree._Element | None:
        if self._primitive is None:
            return None
        info = self._info
        clone = etree.Element("clone", id=f"{self._name}-{'master' if info.promoted_max else 'clone'}")
        meta = {
            "ordered": "true",
            "clone-max": str(info.replicas_max),
            "clone-node-max": str(info.replicas_per_host),
            "globally-unique": str(info.replicas_per_host > 1).lower(),
        }
        if info.promoted_max:
            meta |= {"promotable": "true", "promoted-max": str(info.promoted_max)}
        add_nvpair_set(clone, "meta_attributes", "meta", meta)
        clone.append(deepcopy(self._primitive))
        return clone

    def build_address(self, offset: int) -> etree._Element | None:
        if (address := self.addresses[offset]) is None:
            return None
        parameters = {
            "ip": address,
            "nic": self._info.settings.get("network:host-interface") or None,
            "cidr_netmask": self._info.settings.get("network:host-netmask") or "32",
        }
        return build_monitored_primitive(f"{self._name}-ip-{address}".replace(":", "-"), "IPaddr2", parameters)

    def build_container(self, offset: int, node_name: str) -> etree._Element:
        info = self._info
        roots = [mount["source-dir-root"] for mount in info.mounts if "source-dir-root" in mount]
        parameters = {
            "image": info.image,
            "allow_pull": "true",
            "force_kill": "false",
            "reuse": "false",
            "run_opts": " " + " ".join(self._list_run_options(offset, node_name)),
            "mount_points": ",".join(f"{root}/{self._name}-{offset}" for root in roots),
            "monitor_cmd": "/bin/true",
            "run_cmd": self._choose_command(),
        }
        container = build_monitored_primitive(f"{self._name}-{info.agent}-{offset}", info.agent, parameters)
        add_nvpair_set(container, "meta_attributes", "meta", self._mark_node(node_name))
        return container

    def build_connection(self, offset: int, node_name: str, container: str) -> etree._Element:
        address, port = self.addresses[offset] or "#uname", self._info.control_port or REMOTE_PORT
        options = {"remote-addr": address, "remote-port": port}
        return build_connection(node_name, container, options, self._mark_node(node_name))

    def _mark_node(self, node_name: str) -> dict[str, str]:
        return {bundles.NODE: node_name} if self._info.has_quorate_daemon else {}

    def _choose_command(self) -> str | None:
        """Return the container's command. quorate's daemon replaces Pacemaker's, under its present or former name."""
        command = self._info.settings.get("run-command") or (
            None if self._primitive is None else PACEMAKER_REMOTE_DAEMON
        )
        is_pacemaker_daemon = (command or "").strip().rpartition("/")[2] in ("pacemaker-remoted", "pacemaker_remoted")
        return bundles.CONTAINER_COMMAND if is_pacemaker_daemon and self._info.has_quorate_daemon else command

    def _list_run_options(self, offset: int, node_name: str) -> Iterator[str]:
        info, address, replica = self._info, self.addresses[offset], f"{self._name}-{offset}"
        if info.agent == "docker":
            yield "--restart=no"
        if address:
            yield f"-h {replica}"
        yield "-e PCMK_stderr=1"
        if network := info.settings.get("network"):
            yield f"--net={network}"
        yield f"-e PCMK_remote_port={info.control_port or REMOTE_PORT}"
        for mount in info.mounts:
            root, flags = mount.get("source-dir-root"), mount.get("options")
            source = mount.get("source-dir", "") if root is None else f"{root}/{replica}"
            yield f"-v {source}:{mount.get('target-dir', '')}" + (f":{flags}" if flags else "")
        if info.has_quorate_daemon:  # With SELinux, `Z` lets only this container read the key.
            yield f"-v {bundles.HOST_KEY_DIRECTORY}/{node_name}.key:{bundles.CONTAINER_KEY_PATH}:ro,Z"
            yield f"-e {bundles.KEY_ENVIRONMENT_VARIABLE}={bundles.CONTAINER_KEY_PATH}"
        for port in info.ports if address or network != "host" else ():
            outer = port.get("port") or port.get("range", "")
            yield f"-p {address + ':' if address else ''}{outer}:{port.get('internal-port') or outer}"
        if options := info.settings.get("options"):
            yield options
        hosts = self.addresses if address and is_true(info.settings.get("network:add-host"), True) else ()
        yield "".join(f" --add-host={self._name}-{number}:{host}" for number, host in enumerate(hosts))
