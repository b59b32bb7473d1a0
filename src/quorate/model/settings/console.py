"""The table [console] of quorate.toml: where this node shows the cluster to browsers and programs. Nodes may differ in it."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, say

from .parts import host_and_port

PRIVILEGED_PORTS = 1024
NAMES_MAX = 16
_NAME = lazy_pattern(r"[A-Za-z0-9](?:[A-Za-z0-9.-]{0,251}[A-Za-z0-9])?")
Tell = Callable[[tuple[str | int, ...], Said, Said], None]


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


def built(table: Mapping[str, Any], mistake: Tell) -> ConsoleTable:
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
        listen=_place(table, "listen", mistake), metrics=_place(table, "metrics_listen", mistake), names=names,
        certificate=table["certificate"], certificate_key=table["certificate_key"],
    )  # fmt: skip


def _place(table: Mapping[str, Any], name: str, mistake: Tell) -> tuple[str, int] | None:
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
