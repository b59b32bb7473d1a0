# Derived from Pacemaker (bundle.c): build_clone.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Reads a `<bundle>`, and writes the ordinary resources that it stands for.

Their IDs and parameters are Pacemaker's to the byte, because any other digest would restart an imported container.

Source: Pacemaker Explained, "Bundles"; docs/dev/scheduler/configuration.md, "Implied resources".
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from copy import deepcopy
from typing import NamedTuple

import msgspec

from quorate.model.cib import bundles
from quorate.model.cib.document import Element, attributes_of
from quorate.model.sentences import say
from quorate.model.values import is_true, parse_score

from ..cluster import BundleInfo, ClusterSettings
from . import implicit
from .clones import limit_instance_count
from .reader import Reader

_FIXED_PARAMETERS = {"allow_pull": "true", "force_kill": "false", "monitor_cmd": "/bin/true", "reuse": "false"}
_PACEMAKER_KEY_PATH = "/etc/pacemaker/authkey"


class Replica(NamedTuple):
    number: int
    hostname: str
    node: str  # The name of its guest node.
    container_id: str
    address: str | None


class _Volume(NamedTuple):
    source: str
    target: str
    flags: str = ""
    is_per_replica: bool = False  # The agent creates such a source directory.


class Bundle(msgspec.Struct, frozen=True):
    """A valid bundle."""

    id: str
    xml: Element
    info: BundleInfo
    primitive: Element | None
    runtime: dict[str, str]  # The attributes of `<docker>`, `<podman>` or `<rkt>`.
    network: dict[str, str]  # Those of `<network>`, which always include `control-port`.
    addresses: dict[str, str | None]  # By the hostname of each replica.

    def list_replicas(self, used_ids: Container[str]) -> Iterator[Replica]:
        for number, (hostname, address) in enumerate(self.addresses.items()):
            node = f"{self.id}-remote-{number}" if hostname in used_ids else hostname
            yield Replica(number, hostname, node, f"{self.id}-{self.info.agent}-{number}", address)

    def build_clone(self, has_notifying_primitive: bool) -> Element | None:
        if self.primitive is None:
            return None
        per_host, promoted_max = self.info.replicas_per_host, self.info.promoted_max
        meta = {
            "ordered": "true",
            "notify": "true" if has_notifying_primitive else None,
            "clone-max": str(len(self.addresses)),
            "clone-node-max": str(per_host),
            "globally-unique": "true" if per_host > 1 else "false",
            **({"promotable": "true", "promoted-max": str(promoted_max)} if promoted_max else {}),
        }
        clone = implicit.build_resource("clone", f"{self.id}-{'master' if promoted_max else 'clone'}", meta, {})
        clone.append(deepcopy(self.primitive))
        return clone

    def build_address(self, replica: Replica) -> Element | None:
        if replica.address is None:
            return None
        name, network = f"{self.id}-ip-{replica.address}".replace(":", "-"), self.network
        parameters = {
            "cidr_netmask": network.get("host-netmask", "32"),
            "ip": replica.address,
            "nic": network.get("host-interface"),
        }
        return implicit.build_primitive(name, "ocf:heartbeat:IPaddr2", {}, parameters)

    def build_connection(self, replica: Replica) -> Element:
        parameters = {"addr": replica.address or "#uname", "port": self.network["control-port"]}
        return implicit.build_connection(replica.node, replica.container_id, self._meta(replica), parameters)

    def build_container(self, replica: Replica) -> Element:
        agent, volumes = f"ocf:heartbeat:{self.info.agent}", self._volumes(replica)
        parameters = _FIXED_PARAMETERS | {
            "image": self.info.image,
            "mount_points": ",".join(volume.source for volume in volumes if volume.is_per_replica),
            "run_cmd": self._command(),
            "run_opts": self._format_run_options(replica, volumes),
        }
        return implicit.build_primitive(replica.container_id, agent, self._meta(replica), parameters)

    def _meta(self, replica: Replica) -> dict[str, str]:
        return {bundles.NODE: replica.node} if self.info.has_quorate_daemon else {}

    def _command(self) -> str | None:
        command = self.runtime.get("run-command", None if self.primitive is None else "/usr/sbin/pacemaker-remoted")
        is_daemon = command and command.strip().rpartition("/")[2] in ("pacemaker-remoted", "pacemaker_remoted")
        return bundles.CONTAINER_COMMAND if is_daemon and self.info.has_quorate_daemon else command

    def _format_run_options(self, replica: Replica, volumes: list[_Volume]) -> str:
        options = [
            self.info.agent == "docker" and "--restart=no",
            replica.address and f"-h {replica.hostname}",
            "-e PCMK_stderr=1",
            "network" in self.runtime and f"--net={self.runtime['network']}",
            f"-e PCMK_remote_port={self.network['control-port']}",
            *(f"-v {source}:{target}{flags and ':'}{flags}" for source, target, flags, _ in volumes),
            self.info.has_quorate_daemon and f"-e {bundles.KEY_ENVIRONMENT_VARIABLE}={bundles.CONTAINER_KEY_PATH}",
            *(f"-p {ports}" for ports in self._published_ports(replica)),
            self.runtime.get("options"),
        ]
        hosts = self.addresses if replica.address and is_true(self.network.get("add-host"), True) else {}
        host_options = "".join(f" --add-host={hostname}:{address}" for hostname, address in hosts.items())
        return "".join(f" {option}" for option in options if option) + f" {host_options}"

    def _published_ports(self, replica: Replica) -> list[str]:
        if self.runtime.get("network") == "host" and not replica.address:
            return []
        mappings = [_read_attributes(mapping) for mapping in self.xml.iterfind("network/port-mapping")]
        if self.primitive is not None:
            mappings.append({"port": self.network["control-port"]})
        prefix = f"{replica.address}:" if replica.address else ""
        return [
            f"{prefix}{port}:{mapping.get('internal-port', port)}"
            for mapping in mappings
            if (port := mapping.get("port") or mapping.get("range"))
        ]

    def _volumes(self, replica: Replica) -> list[_Volume]:
        """Return the configured volumes, and then those of the daemon. The user may provide its `/var/log`."""
        volumes = [_read_volume(mapping, replica) for mapping in self.xml.iterfind("storage/storage-mapping")]
        if self.primitive is None:
            return volumes
        has_log = any(volume.target.rstrip("/") == "/var/log" for volume in volumes)
        if self.info.has_quorate_daemon:  # Under SELinux, the flag Z admits only this container.
            log = _Volume(f"{bundles.HOST_LOG_DIRECTORY}/{replica.hostname}", "/var/log", "Z", True)
            key = _Volume(f"{bundles.HOST_KEY_DIRECTORY}/{replica.node}.key", bundles.CONTAINER_KEY_PATH, "ro,Z")
            return [*volumes, key] if has_log else [*volumes, log, key]
        log = _Volume(f"/var/log/pacemaker/bundles/{replica.hostname}", "/var/log", "", True)
        key = _Volume(_PACEMAKER_KEY_PATH, _PACEMAKER_KEY_PATH)
        return [*volumes, key] if has_log else [*volumes, key, log]


def read_bundle(reader: Reader, cluster: ClusterSettings, xml: Element, node_count: int) -> Bundle | None:
    """Return the bundle, or None if it lacks an image or a way to reach its primitive."""
    name, primitive, runtime_xml = xml.get("id", ""), xml.find("primitive"), bundles.runtime_of(xml)
    runtime, network = _read_attributes(runtime_xml), _read_attributes(xml.find("network"))
    if runtime_xml is None or "image" not in runtime:
        reader.warn("bundle-container", say("warnings.bundle-container", bundle=name), name, "error")
        return None
    if primitive is not None and network.keys().isdisjoint(("ip-range-start", "control-port")):
        reader.warn("bundle-network", say("warnings.bundle-network", bundle=name), name, "error")
        return None
    info = BundleInfo(
        agent=str(runtime_xml.tag),
        image=runtime["image"],
        replicas_per_host=max(1, parse_score(runtime.get("replicas-per-host")) or 1),
        promoted_max=max(0, parse_score(runtime.get("promoted-max") or runtime.get("masters")) or 0),
        has_quorate_daemon=cluster.policy.bundle_daemon and primitive is not None and runtime_xml.tag != "rkt",
    )
    count = parse_score(runtime.get("replicas")) or info.promoted_max or 1
    hostnames = [f"{name}-{number}" for number in range(limit_instance_count(reader, name, count, node_count))]
    addresses = _assign_addresses(reader, name, hostnames, network.get("ip-range-start"))
    return Bundle(name, xml, info, primitive, runtime, {"control-port": "3121"} | network, addresses)


def _assign_addresses(reader: Reader, name: str, hostnames: list[str], first: str | None) -> dict[str, str | None]:
    if first is not None:
        from ipaddress import ip_address  # It is imported late, to shorten the start-up.

        try:
            return {hostname: str(ip_address(first) + number) for number, hostname in enumerate(hostnames)}
        except ValueError:
            reader.warn("bundle-address", say("warnings.bundle-address", bundle=name, address=first), name, "error")
    return dict.fromkeys(hostnames)


def _read_volume(mapping: Element, replica: Replica) -> _Volume:
    root = mapping.get("source-dir-root")
    source = mapping.get("source-dir", "") if root is None else f"{root}/{replica.hostname}"
    return _Volume(source, mapping.get("target-dir", ""), mapping.get("options", ""), root is not None)


def _read_attributes(element: Element | None) -> dict[str, str]:
    """Return the attributes that are not empty."""
    return {} if element is None else {name: value for name, value in attributes_of(element) if value}
