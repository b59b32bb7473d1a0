"""What the settings of a node are made of: nodes, links, and the tables of quorate.toml."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Mapping, Sequence
from typing import Any, ClassVar

import msgspec

from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, say

NODES_MAX = 32
LINKS_MAX = 8


def host_and_port(text: str) -> tuple[str, int] | None:
    """The address and port of `192.168.1.11:5480` or `[::1]:5480`; None for what is neither."""
    address, _, port = text.rpartition(":")
    try:
        found = str(ipaddress.ip_address(address.removeprefix("[").removesuffix("]"))), int(port)
    except ValueError:
        return None
    return found if 1 <= found[1] <= 65_535 else None


class ConfiguredNode(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    id: int
    votes: int = 1


class UdpLink(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind", tag="udp"):
    """A link by UDP unicast. `addresses` has one for every node of the cluster. `number`, of every kind of link: its own for life; packets
    carry it."""

    name: str
    port: int
    addresses: Mapping[str, str]
    kind: ClassVar[str] = "udp"
    number: int = 0


class MulticastLink(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind", tag="multicast"):
    """One datagram to `group` reaches all; each node sends from its own address in `addresses`."""

    name: str
    port: int
    addresses: Mapping[str, str]
    group: str
    ttl: int = 1
    kind: ClassVar[str] = "multicast"
    number: int = 0


class BroadcastLink(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind", tag="broadcast"):
    """One datagram to `broadcast` reaches all on the network of `addresses`."""

    name: str
    port: int
    addresses: Mapping[str, str]
    broadcast: str = "255.255.255.255"
    kind: ClassVar[str] = "broadcast"
    number: int = 0


class SerialLink(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind", tag="serial"):
    """A link by a serial cable. `devices` has exactly two nodes."""

    name: str
    baud: int
    devices: Mapping[str, str]
    kind: ClassVar[str] = "serial"
    number: int = 0


NetworkLink = UdpLink | MulticastLink | BroadcastLink
Link = NetworkLink | SerialLink


class Quorum(msgspec.Struct, frozen=True, kw_only=True):
    """The values of [quorum]. `auto_tie_breaker_node`: "lowest", "highest", or names of nodes separated by spaces."""

    two_node: bool = False
    wait_for_all: bool = False
    last_man_standing: bool = False
    last_man_standing_window_ms: int = 10_000
    auto_tie_breaker: bool = False
    auto_tie_breaker_node: str = "lowest"

    def tie_breakers(self, nodes: Sequence[ConfiguredNode]) -> tuple[str, ...]:
        """Names of nodes in the order in which they break a tie; empty: nobody does. `nodes` in any order."""
        if not self.auto_tie_breaker:
            return ()
        if self.auto_tie_breaker_node in ("lowest", "highest"):
            ordered = sorted(nodes, key=lambda node: node.id, reverse=self.auto_tie_breaker_node == "highest")
            return tuple(node.name for node in ordered)
        return tuple(self.auto_tie_breaker_node.split())


class WatchdogSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The values of [watchdog]. `device` "": there is none."""

    device: str = ""
    timeout_ms: int = 15_000


# [alerts] says as whom agents run, and where answers to alerts are received. What is told to whom stands in the CIB; here stands what a
# writer of the CIB may not choose. [console] says where this node shows the cluster to browsers and programs. Nodes may differ in both.
# [store] names the two nodes that keep the cluster's small store of values, and where clients of etcd find it (docs/store.md).


Tell = Callable[[tuple[str | int, ...], Said, Said], None]  # takes a mistake: its key, what is wrong, the remedy


_URL = lazy_pattern(r"https?://[^\s?#]+")


class AlertsTable(msgspec.Struct, frozen=True, kw_only=True):
    """The values of [alerts]. `listen`: (address, port) of the receiver of answers, None for none. `url`: under which people reach it."""

    user: str = ""
    listen: tuple[str, int] | None = None
    url: str = ""
    certificate: str = ""
    certificate_key: str = ""

    @property
    def base(self) -> str:
        """The beginning of links; empty where answers are received by command only."""
        if self.url or self.listen is None:
            return self.url
        address, port = self.listen
        scheme = "https" if self.certificate else "http"
        return f"{scheme}://{f'[{address}]' if ':' in address else address}:{port}"


def alerts_table(table: Mapping[str, Any], mistake: Tell) -> AlertsTable:
    """Build [alerts] from the table's values; each mistake is told with its key, what is wrong and the remedy."""
    listen = None
    if table["answer_listen"]:
        listen = host_and_port(str(table["answer_listen"]))
        if listen is None:
            mistake(
                ("alerts", "answer_listen"),
                say("mistakes.no-socket", value=table["answer_listen"]),
                say("mistakes.write-socket", port=5480),
            )
        elif ipaddress.ip_address(listen[0]).is_unspecified and not table["answer_url"]:
            mistake(
                ("alerts", "answer_url"),
                say("mistakes.no-answer-url"),
                say("mistakes.write-answer-url"),
            )
    if table["answer_url"] and not _URL.fullmatch(table["answer_url"]):
        mistake(
            ("alerts", "answer_url"),
            say("mistakes.no-plain-address", value=table["answer_url"]),
            say("mistakes.begin-with-scheme"),
        )
    for name in ("answer_certificate", "answer_certificate_key"):
        if table[name] and not str(table[name]).startswith("/"):
            mistake(
                ("alerts", name), say("mistakes.no-path", value=repr(table[name])), say("mistakes.begin-with-slash")
            )
    if bool(table["answer_certificate"]) != bool(table["answer_certificate_key"]):
        mistake(
            ("alerts", "answer_certificate_key"),
            say("mistakes.certificate-alone"),
            say("mistakes.write-both-of-answers"),
        )
    return AlertsTable(
        user=table["user"],
        listen=listen,
        url=table["answer_url"],
        certificate=table["answer_certificate"],
        certificate_key=table["answer_certificate_key"],
    )


PRIVILEGED_PORTS = 1024
NAMES_MAX = 16
_NAME = lazy_pattern(r"[A-Za-z0-9](?:[A-Za-z0-9.-]{0,251}[A-Za-z0-9])?")


class ConsoleTable(msgspec.Struct, frozen=True, kw_only=True):
    """The values of [console]. `listen`: (address, port), None for no console. `metrics`: the same for Prometheus. `names`: under which
    people reach the node."""

    listen: tuple[str, int] | None = None
    names: tuple[str, ...] = ()
    certificate: str = ""
    certificate_key: str = ""
    metrics: tuple[str, int] | None = None

    @property
    def is_on(self) -> bool:
        return self.listen is not None or self.metrics is not None

    @property
    def is_plain(self) -> bool:
        """Whether the console speaks without TLS: who listens to a loopback address is the machine itself."""
        return self.listen is None or (not self.certificate and ipaddress.ip_address(self.listen[0]).is_loopback)


def console_table(table: Mapping[str, Any], mistake: Tell) -> ConsoleTable:
    """Build [console] from the table's values; each mistake is told with its key, what is wrong and the remedy."""
    for name in ("certificate", "certificate_key"):
        if table[name] and not str(table[name]).startswith("/"):
            mistake(
                ("console", name), say("mistakes.no-path", value=repr(table[name])), say("mistakes.begin-with-slash")
            )
    if bool(table["certificate"]) != bool(table["certificate_key"]):
        remedy = say("mistakes.write-both")
        mistake(("console", "certificate_key"), say("mistakes.certificate-alone"), remedy)
    names = tuple(table["names"] or ())
    for name in names:
        if not _is_host(name):
            mistake(("console", "names"), say("mistakes.no-host", name=name), say("mistakes.write-host"))
    if len(names) > NAMES_MAX:
        mistake(
            ("console", "names"),
            say("mistakes.many-names", count=len(names)),
            say("mistakes.write-at-most", most=NAMES_MAX),
        )
    return ConsoleTable(
        listen=_console_address(table, "listen", mistake),
        metrics=_console_address(table, "metrics_listen", mistake),
        names=names,
        certificate=table["certificate"],
        certificate_key=table["certificate_key"],
    )


def _console_address(table: Mapping[str, Any], name: str, mistake: Tell) -> tuple[str, int] | None:
    text = str(table[name])
    if not text:
        return None
    found = host_and_port(text)
    if found is None:
        port = 7480 if name == "listen" else 9664
        mistake(("console", name), say("mistakes.no-socket", value=text), say("mistakes.write-socket", port=port))
    elif found[1] < PRIVILEGED_PORTS:
        remedy = say("mistakes.other-console-port", least=PRIVILEGED_PORTS)
        mistake(("console", name), say("mistakes.port-of-root", port=found[1]), remedy)
        return None
    return found


def _is_host(name: str) -> bool:
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return _NAME.fullmatch(name) is not None
    return True


ETCD_PORT = 2379
PATRONI = {"postgres": "/service/"}  # its user and its keys, as Patroni and its packages have them


class StoreTable(msgspec.Struct, frozen=True, kw_only=True):
    """The values of [store]. `nodes`: two, or none for no store. `listen`: (address, port) for clients of etcd, such as Patroni; None for
    none. `allow`: for each user of the machine, how the keys begin that are his."""

    nodes: tuple[str, ...] = ()
    listen: tuple[str, int] | None = None
    allow: Mapping[str, str] = msgspec.field(default_factory=lambda: dict(PATRONI))


def store_table(table: Mapping[str, Any], mistake: Tell) -> StoreTable:
    """Build [store] from the table's values. A name that no node has is advice, not a mistake: a node that was renamed must start all the
    same."""
    nodes = tuple(table["nodes"] or ())
    if nodes and (len(nodes) != 2 or len({*nodes}) != 2):
        mistake(("store", "nodes"), say("store.two-nodes"), say("store.write-two-nodes"))
        return StoreTable()
    allow = PATRONI if table["allow"] is None else dict(table["allow"])
    for user, prefix in allow.items():
        if (
            not isinstance(prefix, str)
            or not prefix.startswith("/")
            or not prefix.endswith("/")
            or not prefix.isprintable()
        ):
            mistake(
                ("store", "allow"),
                say("store.no-prefix", user=user, value=repr(prefix)[:60]),
                say("store.write-prefix"),
            )
            return StoreTable(nodes=nodes)
    return StoreTable(nodes=nodes, listen=_store_address(str(table["listen"]), mistake), allow=allow)


def _store_address(text: str, mistake: Tell) -> tuple[str, int] | None:
    """The address and port at which the store listens. It must be on loopback: there the kernel knows who asks."""
    if not text:
        return None
    found = host_and_port(text)
    if found is None:
        mistake(("store", "listen"), say("mistakes.no-socket", value=text), say("store.write-listen", port=ETCD_PORT))
    elif not ipaddress.ip_address(found[0]).is_loopback:
        mistake(("store", "listen"), say("store.not-loopback", value=text), say("store.write-listen", port=ETCD_PORT))
        return None
    return found
