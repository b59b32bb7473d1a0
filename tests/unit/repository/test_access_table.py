"""The authorization table has every listening socket and request type in the source, and the servers consult it."""

from __future__ import annotations

import ast
import functools
import re
import socket
from collections import Counter
from typing import Any, get_args, get_type_hints

import pytest

from quorate.arbiter_servers.core.plain_locks import PlainOperation
from quorate.console.api.endpoint import API_ROOT
from quorate.console.api.routes import ENDPOINTS
from quorate.host.sockets import admission, credentials
from quorate.model.access import table
from quorate.model.access.rules import Listener, Role, Share
from quorate.model.engine import applications, control, group
from quorate.model.messages import console_logins, peer_requests, protocol, remote
from quorate.model.store import requests
from tests import REPO_ROOT

SOURCE = REPO_ROOT / "src/quorate"
LEFT_OUT = ("core", "model", "simulation", "lab")  # the first three use no sockets, and the last creates test machines
OPENING = re.compile(
    r"\b(listen|listen_for_group|start_server|start_unix_server|create_server|create_unix_server|limit_listener|PerUserListener|bind|\w*(HTTP|TCP)Server)\("
)
NOT_SERVED = {
    "host/sockets/__init__.py": (2, "the functions that open Unix sockets"),
    "host/sockets/listening.py": (1, "the function that opens TCP ports"),
    "host/web/entrance.py": (1, "the function that opens the ports of HTTP servers"),
    "tools/server/__init__.py": (1, "calls its own method `listen`"),
    "host/manager/address_driver.py": (1, "overhears ARP and NDP about its virtual IPs, and takes no requests"),
    "cli/import_other_machines.py": (1, "overhears VRRP for one election, and takes no requests"),
    "tools/setup/check.py": (1, "tries whether a port is free"),
    "cli/quorate_arbiter.py": (1, "tries whether an address exists"),
    "cli/quorate_witness.py": (1, "tries whether an address exists"),
}


@functools.cache
def sources() -> dict[str, str]:
    paths = (path for path in SOURCE.rglob("*.py") if path.relative_to(SOURCE).parts[0] not in LEFT_OUT)
    return {str(path.relative_to(SOURCE)): path.read_text() for path in paths}


def count_opened(text: str) -> int:
    """Count the calls that open a listening socket.

    A call that only serves an open socket (`sock=`) does not count, nor does a socket's own `bind`, which takes one
    argument.
    """
    calls = [node for node in ast.walk(ast.parse(text)) if isinstance(node, ast.Call)] if OPENING.search(text) else []
    names = [(getattr(call.func, "attr", None) or getattr(call.func, "id", ""), call) for call in calls]
    return sum(
        all(word.arg != "sock" for word in call.keywords) and (name != "bind" or len(call.args) > 1)
        for name, call in names
        if OPENING.fullmatch(f"{name}(")
    )


def names_of(*unions: Any) -> set[str]:
    return {kind.__name__ for union in unions for kind in get_args(union)}


def paths_in(*prefixes: str) -> set[str]:
    texts = [text for name, text in sources().items() if name.startswith(prefixes)]
    return {path for text in texts for path in re.findall(r'\bRoute\(\s*"([^"]+)"', text)}


def test_every_listening_socket_is_in_the_table() -> None:
    opened = Counter({name: count_opened(text) for name, text in sources().items()})
    listed = Counter(name for listener in table.LISTENERS for name in listener.files)
    assert +opened == listed + Counter({name: count for name, (count, _) in NOT_SERVED.items()}), (
        "see model/access/table.py"
    )
    assert (
        count_opened("await asyncio.start_unix_server(serve, path)")
        == count_opened("made.bind(place); made.listen(4)")
        == 1
    )


def test_every_request_type_is_in_the_table() -> None:
    store = names_of(get_type_hints(requests.NumberedRequest)["request"])
    api = {API_ROOT + row.path for row in ENDPOINTS} | {f"{API_ROOT}/events", f"{API_ROOT}/openapi.json"}
    expected = (
        (table.MANAGER, names_of(protocol.Request)),
        (table.STORE, store),
        (table.GATEWAY, set(re.findall(r'"(/v3/[a-z/]+|/version)"', sources()["store/etcd/application.py"]))),
        (table.ENGINE, names_of(group.EngineRequest, applications.GroupRequest, control.ControlRequest)),
        (table.PEER_REQUESTS, names_of(peer_requests.PeerTask)),
        (table.REMOTE_NODE, names_of(remote.ToRemote)),
        (table.CONSOLE, paths_in("console/") | api | {"/duty", "/answer"}),
        (table.METRICS, paths_in("console/metrics/")),
        (table.LOCK_SERVICE, paths_in("arbiter_servers/lock_service/")),
        (table.PLAIN_LOCK_SERVICE, {f"/{wish.value}" for wish in PlainOperation}),
        (table.WITNESS, paths_in("arbiter_servers/witness/") | {"/metrics", "/healthz"}),
    )
    for listener, names in expected:
        assert set(listener.requests) == names, listener.title
    # These three pass on a part of another socket's requests, and deny the rest.
    assert set(table.STORE_FOR_GATEWAY.requests) < store and set(table.ANSWERS_BACKEND.requests) < names_of(
        protocol.Request
    )
    assert (
        names_of(console_logins.Request) - names_of(protocol.Request)
        < set(table.CONSOLE_BACKEND.requests)
        < names_of(console_logins.Request)
    )


def test_every_socket_is_documented_and_its_server_consults_the_table() -> None:
    listeners = {name: value for name, value in vars(table).items() if isinstance(value, Listener)}
    assert list(listeners.values()) == list(table.LISTENERS)
    servers = "".join(text for text in sources().values() if "quorate.model.access" in text)
    consulted = {
        "".join(match)
        for match in re.findall(r"(\w+)\.allows\(|(?:is_allowed|allowed_routes)\(\s*(?:access\.)?(\w+)", servers)
    }
    assert set(listeners) - consulted == {"INVITATION", "HEARTBEATS"}  # nothing can be decoded there without the key


@pytest.mark.parametrize("listener", table.LISTENERS, ids=lambda listener: listener.title)
def test_unlisted_requests_are_denied(listener: Listener) -> None:
    assert not any(listener.allows(role, "Unlisted") or listener.allows(role, object()) for role in Role)
    assert listener.share("Unlisted") is Share.NOTHING
    for name, rule in listener.requests.items():
        assert Role.OTHER in rule.roles or (Role.RESTRICTED in rule.roles) == (rule.share is not Share.NOTHING), name


def test_a_socket_of_root_refuses_others_whatever_its_mode(monkeypatch: pytest.MonkeyPatch) -> None:
    ours, theirs = socket.socketpair()
    with ours, theirs:
        assert admission.is_allowed(table.SCHEDULER, ours, "SchedulerJob")
        monkeypatch.setattr(credentials, "peer_of", lambda connection: (1, 60_001, 60_001))
        assert not admission.is_allowed(table.SCHEDULER, ours, "SchedulerJob")
