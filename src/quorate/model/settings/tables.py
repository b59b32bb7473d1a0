"""The tables of quorate.toml for a node's services: [alerts], [console] and [store].

[alerts] says as whom agents run, and where answers to alerts are received. What is told to whom stands in the CIB; here stands what a
writer of the CIB may not choose. [console] says where this node shows the cluster to browsers and programs. Nodes may differ in both.

[store] names the two nodes that keep the cluster's small store of values, and where clients of etcd find it (docs/store.md).
"""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, say

from .parts import host_and_port

Tell = Callable[[tuple[str | int, ...], Said, Said], None]  # takes a mistake: its key, what is wrong, the remedy

# ---- [alerts] --------------------------------------------------------------------------------------------------------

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
            mistake(("alerts", name), say("mistakes.no-path", value=repr(table[name])), say("mistakes.begin-with-slash"))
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


# ---- [console] -------------------------------------------------------------------------------------------------------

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
            mistake(("console", name), say("mistakes.no-path", value=repr(table[name])), say("mistakes.begin-with-slash"))
    if bool(table["certificate"]) != bool(table["certificate_key"]):
        remedy = say("mistakes.write-both")
        mistake(("console", "certificate_key"), say("mistakes.certificate-alone"), remedy)
    names = tuple(table["names"] or ())
    for name in names:
        if not _is_host(name):
            mistake(("console", "names"), say("mistakes.no-host", name=name), say("mistakes.write-host"))
    if len(names) > NAMES_MAX:
        mistake(("console", "names"), say("mistakes.many-names", count=len(names)), say("mistakes.write-at-most", most=NAMES_MAX))
    return ConsoleTable(
        listen=_console_address(table, "listen", mistake), metrics=_console_address(table, "metrics_listen", mistake), names=names,
        certificate=table["certificate"], certificate_key=table["certificate_key"],
    )  # fmt: skip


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


# ---- [store] ---------------------------------------------------------------------------------------------------------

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
        if not isinstance(prefix, str) or not prefix.startswith("/") or not prefix.endswith("/") or not prefix.isprintable():
            mistake(("store", "allow"), say("store.no-prefix", user=user, value=repr(prefix)[:60]), say("store.write-prefix"))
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
