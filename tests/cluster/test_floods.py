"""Test on live nodes that floods and expensive requests from unprivileged users do not hinder privileged users."""

from __future__ import annotations

import contextlib
import os
import re
import signal
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from quorate.lab.stacks.quorate import BIN
from quorate.model.alerts import answers
from tests.waiting import punctual, until

from .live import SHORT_TOKEN_MS, retrying
from .people import PeopleCluster

pytestmark = pytest.mark.namespaces

CONSOLE, COOKIES, QUORATE = "http://127.0.0.1:7480", "/tmp/cookies", f"{BIN}/quorate"
PAUL = ("setpriv", "--reuid", "paul", "--regid", "paul", "--clear-groups")
MANY_QUESTIONS = """
import http.client
while True:
    console = http.client.HTTPConnection("127.0.0.1", 7480)
    try:
        for _ in range(50):
            console.request("GET", "/enter?code=x"); console.getresponse().read()
    except (OSError, http.client.HTTPException):
        pass
"""
MANY_CONNECTIONS = """
import socket, time
held = []
while True:
    held = held[-600:] + [socket.create_connection(("127.0.0.1", 7480))]; time.sleep(0.002)
"""

MANY_PARTS = """
import itertools, os, socket
way = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for name in itertools.count():
    name = os.urandom(2) + name.to_bytes(6, "big")
    for part in range(15):
        for place in (("10.77.0.2", 5405), ("10.78.0.2", 5406)):
            way.sendto(b"P" + bytes((part, 16)) + name + bytes(65_000 if part % 2 else 1389), place)
"""
LARGE = """
attributes = " ".join(f'a{n}="1"' for n in range(300_000))
resource = f'<primitive id="web" class="ocf" provider="heartbeat" type="Dummy" {attributes}/>'
sections = f"<crm_config/><nodes/><resources>{resource}</resources><constraints/>"
open("/tmp/large.xml", "w").write(f"<cib><configuration>{sections}</configuration></cib>")
"""


class Live(PeopleCluster):
    def status(self, *words: str) -> str:
        """Return the HTTP status, or 000 if there is no answer."""
        return self.lab.run(
            "n1", ["curl", "-sS", "-m", "30", "-o", "/dev/null", "-w", "%{http_code}", *words], check=False
        ).stdout

    def changes(self, text: str) -> bool:
        """Set the description of `db`, and return whether that succeeded."""
        change = f'<primitive id="db" description="{text}"/>'
        return self.lab.run("n1", ["cibadmin", "--modify", "--xml-text", change], check=False).returncode == 0

    def knows(self, node: str, text: str) -> bool:
        """Return whether the node's local copy of `db` contains the text."""
        return (
            text
            in self.lab.run(
                node, ["cibadmin", "--local", "--query", "--xpath", "//primitive[@id='db']"], check=False
            ).stdout
        )

    def enter(self, link: str) -> str:
        return self.status("-c", COOKIES, "-d", f"code={link.partition('code=')[2]}", f"{CONSOLE}/enter")

    @contextlib.contextmanager
    def stranger(self, *programs: str) -> Iterator[None]:
        """Run the programs in the background as a user who is not in haclient."""
        running = [self.lab.popen("n1", [*PAUL, "python3", "-c", program, "stranger"]) for program in programs]
        try:
            yield
            assert [process.poll() for process in running] == [None] * len(programs), "the strangers are still at work"
        finally:
            self.lab.signal("n1", signal.SIGKILL, "stranger")
            for process in running:
                process.wait()


@pytest.fixture(scope="module")
def live() -> Live:
    live = Live(("n1", "n2"), token_ms=SHORT_TOKEN_MS)
    live.restrict(on=True)
    live.ok("sh", "-c", "printf '[console]\\nlisten = \"127.0.0.1:7480\"\\n' >>/etc/quorate/quorate.toml")
    live.link()
    return live


def test_only_what_the_cluster_has_signed_is_shown(live: Live) -> None:
    forged = answers.sign(
        answers.SignedAnswer("", "ring this number", "", "Your session is broken", "", 2**31), b"no key"
    )
    page = live.lab.run("n1", ["curl", "-sS", "-w", "%{http_code}", f"{CONSOLE}/answer?t={forged}"]).stdout
    assert page.endswith("403") and "ring" not in page and "session" not in page


def test_a_request_with_two_hosts_is_refused(live: Live) -> None:
    sent = "GET /static/page.css HTTP/1.1\\r\\nHost: 127.0.0.1\\r\\nHost: elsewhere.example\\r\\nConnection: close\\r\\n\\r\\n"
    program = f"import socket; c = socket.create_connection(('127.0.0.1', 7480)); c.sendall(b'{sent}'); print(c.recv(99).decode())"
    assert " 400 " in live.ok("python3", "-c", program)


def test_a_large_upload_by_a_reader_blocks_nobody_else(live: Live) -> None:
    def token(user: str, scope: str) -> str:
        return "Authorization: Bearer " + live.ok(QUORATE, "token", "create", user, "--user", user, "--scope", scope)

    reader, root = token("rita", "configure"), token("root", "operate")
    until(retrying(lambda: live.status("-H", root, f"{CONSOLE}/api/v1/status") == "200"), "the tokens are known")
    live.ok("python3", "-c", LARGE)
    stage = [
        "curl",
        "-s",
        "-m",
        "120",
        "-o",
        "/dev/null",
        "-H",
        reader,
        "--data-binary",
        "@/tmp/large.xml",
        f"{CONSOLE}/api/v1/changes",
    ]
    staging = [live.lab.popen("n1", stage) for _ in range(3)]
    try:
        for _ in range(5):
            assert live.status("-H", root, "-d", '{"on":true}', f"{CONSOLE}/api/v1/maintenance?dry_run=true") == "200"
            assert live.status("-H", root, f"{CONSOLE}/api/v1/status") == "200"
    finally:
        for pid in live.lab.pids("n1", "large.xml"):
            with contextlib.suppress(ProcessLookupError):  # Its request was refused meanwhile.
                os.kill(pid, signal.SIGKILL)
        for process in staging:
            process.wait()
    until(lambda: len(live.lab.pids("n1", "quorate-console")) == 2, "its work is given up")


def test_unauthenticated_fragments_neither_fill_memory_nor_block_large_messages(live: Live) -> None:
    def locked() -> int:
        status = Path(f"/proc/{live.lab.pids('n2', 'engine.heartbeat')[0]}/status").read_text()
        return int(re.findall(r"VmLck:\s+(\d+)", status)[0]) // 1000

    before = locked()
    with live.stranger(MANY_PARTS):
        for number in range(5):
            text = f"{number}" + "x" * 100_000  # as much as a command line may hold
            assert live.changes(text)
            until(retrying(partial(live.knows, "n2", text)), "n2 has it")
        assert locked() < before + 12
    assert live.stack.online_nodes(live.lab, "n1") == {"n1", "n2"}


def test_unprivileged_users_do_not_lock_root_out_of_the_console(live: Live) -> None:
    first, second = live.link(), live.link()
    assert live.enter(first) == "303"
    stream = ["curl", "-sN", "-m", "15", "-b", COOKIES, "-o", "/dev/null", f"{CONSOLE}/api/v1/events"]
    # A curl that waits for the CPU between connecting and sending is as silent as a stranger, and is evicted like one.
    with live.stranger(MANY_QUESTIONS, MANY_CONNECTIONS), punctual():
        followed = live.lab.popen("n1", stream)
        # curl sends a series, because on a busy machine the flood alone may stay below the rate limit.
        until(retrying(lambda: "429" in live.status(f"{CONSOLE}/enter?code=x[1-100]")), "strangers are sent away")
        assert live.status(second) == "200", "a fresh link"
        assert live.status("-b", COOKIES, f"{CONSOLE}/") == "200", "a session"
        assert live.enter(second) == "303"
        assert followed.wait(60) == 28, "the stream of events went on until curl ended it"
