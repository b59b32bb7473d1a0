"""Tests of `quorate store status --patroni`: the configuration that it prints, and the problems that it reports."""

from __future__ import annotations

import json
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from quorate.model.settings import Settings, SettingsError
from quorate.tools.failure import CommandFailed
from quorate.tools.store import patroni
from tests.messages import has_message, pattern_of
from tests.unit.store.alone import Alone, served

TOML = """
cluster = "c"
node = "n1"
[[nodes]]
name = "n1"
id = 1
[[nodes]]
name = "n2"
id = 2
[[links]]
name = "net0"
kind = "udp"
addresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" }
[store]
nodes = ["n1", "n2"]
"""


def with_store(more: str) -> Settings:
    return Settings.parse(TOML + more, "quorate.toml")


def test_the_lines_name_the_address_of_the_store() -> None:
    assert "etcd3:\n  host: 127.0.0.1:2379\n" in patroni.format_config(with_store('listen = "127.0.0.1:2379"'))
    assert "host: [::1]:2379" in patroni.format_config(with_store('listen = "[::1]:2379"'))
    with pytest.raises(CommandFailed, match=pattern_of("store.no-listen")):
        patroni.format_config(with_store(""))


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ('listen = "10.0.0.1:2379"', "whose users cannot be identified"),
        ('listen = "2379"', "is not an address and a port"),
        ('allow = { postgres = "service" }', "the keys of postgres cannot begin with 'service'"),
        ("allow = { postgres = 7 }", "the keys of postgres cannot begin with 7"),
        ('allow = "postgres"', "is not a table"),
    ],
)
def test_a_wrong_address_or_user_is_refused(line: str, words: str) -> None:
    with pytest.raises(SettingsError, match=words):
        with_store(line)


def test_another_program_on_the_port_is_reported(tmp_path: Path) -> None:
    class Etcd(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"etcdserver": "3.5.9", "etcdcluster": "3.5.0"}).encode())

        def log_message(self, format: str, *args: object) -> None:
            pass

    with HTTPServer(("127.0.0.1", 0), Etcd) as other:
        thread = threading.Thread(target=other.handle_request)
        thread.start()
        assert has_message(
            patroni.probe_endpoint(("127.0.0.1", other.server_port)), "store.other-etcd", version="3.5.9"
        )
        thread.join()
        port = other.server_port
    assert has_message(patroni.probe_endpoint(("127.0.0.1", port)), "store.no-answer")
    closed, store = Alone(), Alone()
    store.open()
    for server, words in ((closed, "no store data yet"), (store, "")):
        directory = tmp_path / (words.split()[0] if words else "open")
        directory.mkdir()
        with served(server, directory) as client:
            problem = patroni.probe_endpoint(("127.0.0.1", client.port))
            assert words in problem and bool(words) == bool(problem)
