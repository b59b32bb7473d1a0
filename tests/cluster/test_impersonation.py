"""Test that nobody can impersonate a user through the console's port, its process or the name of a deleted user."""

from __future__ import annotations

import contextlib
import signal
import subprocess
from collections.abc import Iterator

import pytest

from quorate.lab.stacks.quorate import BIN
from quorate.model.messages import console_logins, protocol
from tests.messages import has_message
from tests.waiting import PATIENCE_SECONDS, until

from .live import retrying
from .people import PeopleCluster

pytestmark = pytest.mark.namespaces

CONSOLE, COOKIES, QUORATE = "http://127.0.0.1:7480", "/tmp/cookies", f"{BIN}/quorate"
NEIGHBOUR = """
import errno, os, socket
print("begins", flush=True)
while not os.path.exists("/tmp/stop"):
    door = socket.socket()
    door.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        door.bind(("127.0.0.1", 7480))
        door.listen()
        print("has the port", flush=True)
        break
    except OSError as error:
        assert error.errno == errno.EADDRINUSE
        door.close()
"""
TAKEN_OVER = """
import os, socket, struct, sys
own = os.stat("/run/quorate/console").st_gid
os.setgroups([]); os.setresgid(own, own, own); os.setresuid(own, own, own)
for path in ("/run/quorate/console/book", "/run/quorate/manager.sock", "/run/quorate/courier.sock", "/run/quorate/door.sock"):
    try:
        opened = socket.socket(socket.AF_UNIX).connect(path) if path.endswith("sock") else open(path).close()
        print("opened", path)
    except PermissionError:
        pass
for question in map(bytes.fromhex, sys.argv[1:]):
    courier = socket.socket(socket.AF_UNIX)
    courier.connect("/run/quorate/console/m.sock")
    courier.sendall(struct.pack(">I", len(question)) + question)
    print(courier.recv(65536)[4:].hex())
"""
MANY_LINKS = """
import os, socket, struct, time
def asked(question):
    door = socket.socket(socket.AF_UNIX); door.connect("/run/quorate/door.sock"); door.sendall(question); return door
for _ in range(256): asked(struct.pack(">I", 2) + b"{}").recv(65536)
print("asked", flush=True)
held = []
while not os.path.exists("/tmp/stop"):
    held = held[-40:] + [asked(bytes(2))]; time.sleep(0.05)
"""


class Live(PeopleCluster):
    def status(self, *words: str) -> str:
        """Return the HTTP status."""
        return self.ok(
            "curl",
            "-sS",
            "-m",
            "60",
            "--retry",
            "9",
            "--retry-connrefused",
            "-o",
            "/dev/null",
            "-w",
            "%{http_code}",
            *words,
        )

    @contextlib.contextmanager
    def beside(self, user: str, program: str) -> Iterator[list[str]]:
        """Run a program as `user` and wait for its first line. The yielded list gets its remaining output
        afterwards.
        """
        argv = ["setpriv", "--reuid", user, "--regid", user, "--init-groups", "python3", "-c", program]
        process = self.lab.popen("n1", argv, stdout=subprocess.PIPE, text=True)
        lines: list[str] = []
        try:
            assert process.stdout is not None and process.stdout.readline().strip() in ("begins", "asked")
            yield lines
        finally:
            self.ok("touch", "/tmp/stop")
            lines += process.communicate(timeout=PATIENCE_SECONDS)[0].splitlines()
            self.ok("rm", "/tmp/stop")


@pytest.fixture(scope="module")
def live() -> Live:
    live = Live(("n1",))
    live.restrict(on=True)
    live.ok("sh", "-c", "printf '[console]\\nlisten = \"127.0.0.1:7480\"\\n' >>/etc/quorate/quorate.toml")
    live.link()
    return live


def test_the_port_is_never_free_and_the_session_survives(live: Live) -> None:
    assert live.status("-c", COOKIES, "-d", f"code={live.link().partition('code=')[2]}", f"{CONSOLE}/enter") == "303"
    with live.beside("paul", NEIGHBOUR) as lines:
        live.lab.signal("n1", signal.SIGKILL, "quorate-console")
        assert live.status("-b", COOKIES, f"{CONSOLE}/api/v1/status") == "200", (
            "who asks meanwhile waits for the next console"
        )
        live.ok(QUORATE, "reload", "--force")
        assert live.status("-b", COOKIES, f"{CONSOLE}/api/v1/status") == "200"
    assert lines == []


def test_a_compromised_console_cannot_choose_the_user(live: Live) -> None:
    xml = b'<resources><primitive id="new" class="ocf" provider="heartbeat" type="anything"/></resources>'
    change = protocol.CibChange(
        serial=1,
        request="x",
        kind="modify",
        section="resources",
        xml=xml,
        allow_create=True,
        user="root",
        client="console",
    )
    forged = console_logins.ForwardedRequest(proof="session x.y", request=change)
    questions = [
        protocol.encode(change),
        console_logins.encode(forged),
        protocol.encode(protocol.CibQuery(serial=1, user="root")),
    ]
    answers = live.ok("python3", "-c", TAKEN_OVER, *(encoded.hex() for encoded in questions)).splitlines()
    assert [getattr(protocol.decode_answer(bytes.fromhex(encoded)), "rc", 0) for encoded in answers] == [4, 4, 4]
    assert 'id="new"' not in live.ok("cibadmin", "--query")


def test_a_reader_cannot_keep_root_from_getting_a_link(live: Live) -> None:
    fresh = live.link()
    with live.beside("rita", MANY_LINKS):
        assert live.status(fresh) == "200"
        assert live.ok("timeout", "15", QUORATE, "console", "open").startswith(CONSOLE)


def test_a_token_is_invalid_once_its_user_is_deleted(live: Live) -> None:
    token = "Authorization: Bearer " + live.ok(QUORATE, "token", "create", "left", "--user", "rita")
    address = f"{CONSOLE}/api/v1/status"
    until(retrying(lambda: live.status("-H", token, address) == "200"), "the token is known")
    live.ok("sed", "-i", "/^rita:/d", "/etc/passwd")
    until(retrying(lambda: live.status("-H", token, address) == "401"), "it counts no more")
    assert has_message(live.ok("curl", "-sS", "-H", token, address), "entry.no-user", user="rita")
