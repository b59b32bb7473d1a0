"""Parse detect.toml, which lists the nodes, virtual IPs and checks that the split-brain detector (`quorate detect`)
watches.

Every error names its line and key, and gives a remedy.
"""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import ip_address
from typing import Annotated, Literal

import msgspec

from quorate.model.files import problems
from quorate.model.files import toml as toml_file
from quorate.model.node_names import NAME_PATTERN
from quorate.model.sentences import say

DETECTOR_FILE_DEFAULT = "/etc/quorate/detect.toml"
NODES_MAX = 64
ADDRESSES_MAX = 256

Port = Annotated[int, msgspec.Meta(ge=1, le=65_535)]
Milliseconds = Annotated[int, msgspec.Meta(ge=50, le=60_000)]


class WatchedService(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A service that must answer on a node."""

    name: str
    kind: Literal["tcp", "http", "https", "icmp"] = "tcp"
    port: Port | None = None
    address: str = ""  # The address to check, if it is not the node's.
    path: str = "/"
    host: str = ""  # The host name for the HTTP request.
    status: Annotated[int, msgspec.Meta(ge=0, le=599)] = 0  # The expected HTTP status; 0 accepts any below 400.
    text: str = ""  # Text that the HTTP response must contain.
    verify: bool = True  # Verify the TLS certificate.


class NodeQueryCommand(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A command that queries the node itself, such as `["ssh", "n1", "ip", "-o", "address"]`.

    `what` says which output is expected:

    - `addresses`: the node's addresses (`ip -o address`).
    - `dc`: the DC's name as the last word of a line (`crmadmin -D`).
    - `lock`: no output. Exit code 0 means that the node holds the lock, and 1 that it does not.
    - `keepalived`: the node's keepalived.conf.
    """

    what: Literal["addresses", "dc", "lock", "keepalived"]
    argv: tuple[str, ...]
    name: str = ""  # The name of the lock, if `what` is "lock".


class WatchedNode(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A node that the detector watches."""

    name: str
    address: str  # The address at which the node is checked for liveness.
    role: Literal["primary", "standby", "any"] = "any"
    # The MAC addresses of its NICs. If empty, they are discovered by resolving `address`.
    macs: tuple[str, ...] = ()
    keepalived: str = ""  # The path of a local copy of its keepalived.conf.
    services: tuple[WatchedService, ...] = ()
    commands: tuple[NodeQueryCommand, ...] = ()


class WatchedAddress(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A virtual (floating) IP address."""

    address: str
    primary: str = ""  # The node that should hold it, if the roles do not decide that.
    interface: str = ""


class DetectorFile(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The contents of detect.toml."""

    nodes: tuple[WatchedNode, ...]
    addresses: tuple[WatchedAddress, ...] = ()
    timeout_ms: Milliseconds = 1_000
    command_timeout_ms: Milliseconds = 10_000
    interval_ms: Annotated[int, msgspec.Meta(ge=200, le=3_600_000)] = 5_000
    # A finding is reported after this many polls have seen it, and cleared after this many consecutive polls have not.
    confirm: Annotated[int, msgspec.Meta(ge=1, le=20)] = 2
    confirm_pause_ms: Milliseconds = 1_000
    alarm: tuple[str, ...] = ()  # A program that is run when the state changes.


def parse(data: bytes, source: str) -> DetectorFile:
    """Parse detect.toml. Raises SettingsError."""
    return toml_file.read(data, source, DetectorFile, _validate, remedy=say("detector.print-example"))


def _validate(file: DetectorFile) -> Iterator[toml_file.Finding]:
    # Each finding is (key path, problem, remedy). `say` builds a localized message from its code.
    if not 1 <= len(file.nodes) <= NODES_MAX:
        yield ("nodes",), say("detector.many-nodes", count=len(file.nodes)), say("detector.list-nodes", most=NODES_MAX)
    if len(file.addresses) > ADDRESSES_MAX:
        yield (
            ("addresses",),
            say("detector.many-addresses", count=len(file.addresses)),
            say("detector.list-at-most", most=ADDRESSES_MAX),
        )
    if file.alarm and not file.alarm[0].startswith("/"):
        yield ("alarm",), say("detector.no-path", value=file.alarm[0]), say("detector.begin-without-shell")
    names: set[str] = set()
    for number, node in enumerate(file.nodes):
        key_path: problems.KeyPath = ("nodes", number)
        if not NAME_PATTERN.fullmatch(node.name):
            yield (*key_path, "name"), say("detector.no-name", value=node.name), say("detector.use-letters")
        if node.name in names:
            yield (*key_path, "name"), say("detector.twice", name=node.name), say("detector.list-node-once")
        names.add(node.name)
        yield from _validate_node(node, key_path)
    seen_addresses: set[str] = set()
    for number, virtual_ip in enumerate(file.addresses):
        key_path = ("addresses", number)
        if not _is_address(virtual_ip.address):
            yield (
                (*key_path, "address"),
                say("detector.no-address", value=virtual_ip.address),
                say("detector.without-prefix"),
            )
        if virtual_ip.primary and virtual_ip.primary not in names:
            yield (*key_path, "primary"), say("detector.no-node", node=virtual_ip.primary), say("detector.name-node")
        if virtual_ip.address in seen_addresses:
            yield (*key_path, "address"), say("detector.twice", name=virtual_ip.address), say("detector.list-once")
        seen_addresses.add(virtual_ip.address)
    has_checks = any(node.keepalived or node.services or node.commands for node in file.nodes)
    if file.nodes and not file.addresses and not has_checks:
        yield (), say("detector.nothing"), say("detector.add-something")


def _validate_node(node: WatchedNode, key_path: problems.KeyPath) -> Iterator[toml_file.Finding]:
    if not _is_address(node.address):
        yield (*key_path, "address"), say("detector.no-address", value=node.address), say("detector.write-address")
    for mac in node.macs:
        if not _is_mac(mac):
            yield (*key_path, "macs"), say("detector.no-mac", value=mac), say("detector.write-mac")
    service_names: set[str] = set()
    for number, service in enumerate(node.services):
        item_path: problems.KeyPath = (*key_path, "services", number)
        if service.name in service_names:
            yield (*item_path, "name"), say("detector.twice", name=service.name), say("detector.own-service-name")
        service_names.add(service.name)
        if service.kind == "tcp" and service.port is None:
            yield item_path, say("detector.no-port", service=service.name), say("detector.add-port")
        if service.address and not _is_address(service.address):
            yield (
                (*item_path, "address"),
                say("detector.no-address", value=service.address),
                say("detector.write-address"),
            )
        if not service.path.startswith("/") or not _is_one_word(service.path):
            yield (*item_path, "path"), say("detector.no-url-path", value=service.path), say("detector.encode-blanks")
        if not _is_one_word(service.host):
            yield (*item_path, "host"), say("detector.no-host", value=service.host), say("detector.write-host")
    for number, command in enumerate(node.commands):
        item_path = (*key_path, "commands", number)
        if not command.argv or not command.argv[0]:
            yield (*item_path, "argv"), say("detector.no-program"), say("detector.list-program")
        if command.what == "lock" and not command.name:
            yield item_path, say("detector.no-lock-name"), say("detector.add-lock-name")


def _is_one_word(text: str) -> bool:
    return text.isprintable() and " " not in text


def _is_address(text: str) -> bool:
    try:
        return not ip_address(text).is_unspecified
    except ValueError:
        return False


def _is_mac(text: str) -> bool:
    parts = text.split(":")
    return len(parts) == 6 and all(len(part) == 2 and set(part) <= set("0123456789abcdef") for part in parts)


EXAMPLE = """\
# What `quorate detect` looks at; it may run on any machine that sees the network of the nodes.
# Exit codes: 0 all well, 1 warning, 2 split brain, 3 something could not be seen.
timeout_ms = 1000
confirm = 2                       # report a finding after two polls see it; clear it after two in a row do not
# alarm = ["/usr/local/sbin/page-me"]   # run when the state changes, with QUORATE_DETECT_STATE and _TEXT

[[addresses]]
address = "192.0.2.100"

[[nodes]]
name = "n1"
address = "192.0.2.1"
role = "primary"
# keepalived = "/etc/quorate/n1-keepalived.conf"

[[nodes.services]]
name = "web"
kind = "http"
port = 80

# [[nodes.commands]]              # queries the node itself for its addresses, its DC or a lock
# what = "addresses"
# argv = ["ssh", "-o", "BatchMode=yes", "n1", "ip", "-o", "address"]

[[nodes]]
name = "n2"
address = "192.0.2.2"
role = "standby"
"""
