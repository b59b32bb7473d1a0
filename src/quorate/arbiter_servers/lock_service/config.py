"""arbiter.toml: what the lock service is told. Every mistake names its line, its key and what to do.

Decided here: the file's shape and what must fit together in it. What the machine has (files that can be read, a state
directory that can be written) is looked at by `command.check`.
"""

from __future__ import annotations

import fnmatch
import ipaddress
import re
from collections.abc import Iterator
from typing import Annotated, Any, Literal

import msgspec
from msgspec.structs import replace

from quorate.core import locks
from quorate.model.files import toml as toml_file
from quorate.model.patterns import lazy_pattern

CONFIG_FILE_DEFAULT = "/etc/quorate/arbiter.toml"
STATE_DIR_DEFAULT = "/var/lib/quorate-arbiter"
PORT_DEFAULT = 5480
PLAIN_PORT_DEFAULT = 5481
FILE_BYTES_MAX = 1 << 20
TTL_MS_CEILING = 3_600_000

NAME = lazy_pattern(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")
HASH = lazy_pattern(r"[0-9a-f]{64}")

Port = Annotated[int, msgspec.Meta(ge=0, le=65535)]  # 0: one that is free, for tests
Milliseconds = Annotated[int, msgspec.Meta(ge=100, le=TTL_MS_CEILING)]
Rate = Annotated[float, msgspec.Meta(gt=0, le=1_000_000)]


class Listen(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Where the service listens. `certificate` and `key`: PEM files. `insecure`: HTTP without TLS on other addresses than the loopback ones
    too."""

    address: str = "0.0.0.0"
    port: Port = PORT_DEFAULT
    certificate: str = ""
    key: str = ""
    insecure: bool = False


class TokenClient(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A client that has a token. `token_sha256`: of its token, in hexadecimal digits, as `quorate-arbiter token` prints it. `owners`: in
    whose name it may ask; empty: its own only. `locks`: patterns (`*`, `?`) of the locks that it may ask for. `rate_per_s`: requests, ten
    seconds' worth of them may come at once."""

    name: str
    token_sha256: str
    owners: tuple[str, ...] = ()
    locks: tuple[str, ...] = ("*",)
    rate_per_s: Rate = 50.0

    def may_speak_for(self, owner: str) -> bool:
        return owner in self.owners if self.owners else owner == self.name

    def may_ask_for(self, lock: str) -> bool:
        return any(fnmatch.fnmatchcase(lock, pattern) for pattern in self.locks)


class PlainClient(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A client of the plain interface, known by its address. `address`: one, or a network. Where several share one, each says its name:
    `/lock?client=NAME`."""

    name: str
    address: str

    @property
    def network(self) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
        return ipaddress.ip_network(self.address)


class Plain(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The interface of small scripts. `lease_ms`: after so long without an update another may take the lock."""

    address: str = "0.0.0.0"
    port: Port = PLAIN_PORT_DEFAULT
    lease_ms: Milliseconds = locks.LEASE_MS_DEFAULT
    rate_per_s: Rate = 20.0
    clients: tuple[PlainClient, ...] = ()


class Etcd(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """How the service reaches etcd. `endpoints`: http or https URLs. `authority`: PEM file of who signed their certificates. `certificate`,
    `key`: our own. `password_file`: the user's password, as one line. `compact`: have etcd forget values that are older than some
    minutes."""

    endpoints: tuple[str, ...] = ("http://127.0.0.1:2379",)
    prefix: str = "/quorate/arbiter/"
    authority: str = ""
    certificate: str = ""
    key: str = ""
    user: str = ""
    password_file: str = ""
    compact: bool = True
    timeout_ms: Annotated[int, msgspec.Meta(ge=100, le=30_000)] = 2_000


class ArbiterConfig(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    store: Literal["sqlite", "etcd"] = "sqlite"
    state_dir: str = STATE_DIR_DEFAULT
    ttl_min_ms: Milliseconds = 1_000
    ttl_max_ms: Milliseconds = 60_000
    locks_max: Annotated[int, msgspec.Meta(ge=1, le=100_000)] = locks.LOCKS_MAX_DEFAULT
    connections_max: Annotated[int, msgspec.Meta(ge=8, le=10_000)] = 500
    listen: Listen = Listen()
    plain: Plain | None = None
    etcd: Etcd = Etcd()
    clients: tuple[TokenClient, ...] = ()
    source: str = ""  # the file's name, for messages


def parse(data: bytes, source: str) -> ArbiterConfig:
    """Read the text of arbiter.toml. Raises `SettingsError` with the mistakes that were found."""
    remedy = "correct it; `quorate-arbiter init` prints an example"
    return replace(toml_file.read(data, source, ArbiterConfig, _examine, remedy=remedy), source=source)


def _examine(configuration: ArbiterConfig) -> Iterator[toml_file.Finding]:
    if configuration.source:
        yield ("source",), "there is no such key", "remove it"
    if configuration.ttl_min_ms > configuration.ttl_max_ms:
        yield ("ttl_min_ms",), f"is above ttl_max_ms = {configuration.ttl_max_ms}", "make it smaller"
    if not configuration.state_dir.startswith("/"):
        yield ("state_dir",), f"{configuration.state_dir!r} is not an absolute path", "begin it with /"
    yield from examine_listen(configuration.listen)
    if not configuration.clients and configuration.plain is None:
        yield (
            (),
            "nobody may ask: there is neither [[clients]] nor [plain]",
            "add one; `quorate-arbiter token` makes a token",
        )
    yield from _examine_clients(configuration.clients)
    if configuration.plain is not None:
        yield from _examine_plain(configuration.plain)
    if configuration.store == "etcd":
        yield from _examine_etcd(configuration.etcd)


def _examine_etcd(etcd: Etcd) -> Iterator[toml_file.Finding]:
    if not etcd.endpoints:
        yield ("etcd", "endpoints"), "names no address", "write one as http://HOST:2379"
    for number, endpoint in enumerate(etcd.endpoints):
        if not re.fullmatch(r"https?://[^/\s]+", endpoint):
            yield (
                ("etcd", "endpoints", number),
                f"{endpoint!r} is no http:// or https:// address",
                "write http://HOST:2379",
            )
    if bool(etcd.user) != bool(etcd.password_file):
        yield ("etcd",), "user and password_file belong together", "give both, or none if etcd asks for no user"


def examine_listen(listen: Listen) -> Iterator[toml_file.Finding]:
    address = _address(listen.address)
    if address is None:
        yield ("listen", "address"), f"{listen.address!r} is no address of this machine", "give an IPv4 or IPv6 address"
    if bool(listen.certificate) != bool(listen.key):
        yield ("listen",), "certificate and key belong together", "give both, or none on a loopback address"
    elif not listen.certificate and not listen.insecure and not (address and address.is_loopback):
        yield (
            ("listen", "certificate"),
            "without TLS the clients' tokens can be read on the way",
            "give certificate and key (PEM), listen on 127.0.0.1, or set insecure = true on a network of your own",
        )


def _examine_clients(clients: tuple[TokenClient, ...]) -> Iterator[toml_file.Finding]:
    seen: set[str] = set()
    hashes: set[str] = set()
    for number, client in enumerate(clients):
        place: tuple[str | int, ...] = ("clients", number)
        for name in (client.name, *client.owners):
            if not NAME.fullmatch(name):
                yield (*place, "name"), f"{name!r} is no name", "use up to 64 letters, digits, and . _ -"
        if client.name in seen:
            yield (*place, "name"), f"{client.name} is there twice", "give each client one entry"
        if not HASH.fullmatch(client.token_sha256):
            yield (
                (*place, "token_sha256"),
                "is no SHA-256 in 64 hexadecimal digits",
                "make one with `quorate-arbiter token`",
            )
        elif client.token_sha256 in hashes:
            yield (*place, "token_sha256"), "another client has the same token", "make one with `quorate-arbiter token`"
        seen.add(client.name)
        hashes.add(client.token_sha256)


def _examine_plain(interface: Plain) -> Iterator[toml_file.Finding]:
    if _address(interface.address) is None:
        yield ("plain", "address"), f"{interface.address!r} is no address", "give an IPv4 or IPv6 address"
    if not interface.clients:
        yield ("plain",), "nobody may ask: it has no [[plain.clients]]", "add one with name and address for each client"
    seen: set[str] = set()
    for number, client in enumerate(interface.clients):
        place: tuple[str | int, ...] = ("plain", "clients", number)
        if not NAME.fullmatch(client.name):
            yield (*place, "name"), f"{client.name!r} is no name", "use up to 64 letters, digits, and . _ -"
        if client.name in seen:
            yield (*place, "name"), f"{client.name} is there twice", "give each client one entry"
        seen.add(client.name)
        try:
            _ = client.network
        except ValueError as error:
            yield (
                (*place, "address"),
                f"{client.address!r} is no address or network ({error})",
                "write 192.0.2.11 or 192.0.2.0/24",
            )


def _address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None


def example(values: dict[str, Any] | None = None) -> str:
    """A first configuration file; `values`: token_sha256, client, address, state_dir, directory (of certificate and key)."""
    chosen = {"token_sha256": "0" * 64, "client": "n1", "address": "0.0.0.0", "state_dir": STATE_DIR_DEFAULT}
    chosen["directory"] = CONFIG_FILE_DEFAULT.rpartition("/")[0]
    return _EXAMPLE.format(**{**chosen, **(values or {})}, port=PORT_DEFAULT, plain_port=PLAIN_PORT_DEFAULT)


_EXAMPLE = """\
# The lock service. `quorate-arbiter check` explains what is wrong with this file.
state_dir = "{state_dir}"
store = "sqlite"                  # or "etcd", see [etcd]
ttl_min_ms = 1000                 # the shortest and the longest lease that a client may ask for
ttl_max_ms = 60000

[listen]
address = "{address}"
port = {port}
certificate = "{directory}/arbiter.crt"
key = "{directory}/arbiter.key"

# One for each client (a node, or a cluster with `owners`). `quorate-arbiter token` makes a token and this line's hash.
[[clients]]
name = "{client}"
token_sha256 = "{token_sha256}"
# owners = ["n1", "n2"]           # in whose name it may ask; default: its own
# locks = ["web-*"]               # which locks; default: all
# rate_per_s = 50

# The interface of small scripts: GET /lock, /unlock, /updatelock, known by their address. Never for a cluster.
# [plain]
# port = {plain_port}
# lease_ms = 8000
# [[plain.clients]]
# name = "n1"
# address = "192.0.2.11"

# [etcd]
# endpoints = ["http://127.0.0.1:2379"]
# user = "quorate"                # if etcd has users; the password is one line in the file
# password_file = "/etc/quorate/etcd-password"
# compact = true                  # have etcd forget old values; false: it does so itself (--auto-compaction-retention)
"""
