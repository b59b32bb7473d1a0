"""Tests for the table [console]: what is valid, and one clear sentence for each mistake."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from quorate.host.web.names import console_names
from quorate.model.settings import Settings, SettingsError
from quorate.tools.setup import check
from tests import build
from tests.messages import has_message


def parsed(table: str) -> Settings:
    return build.settings(f"[console]\n{table}\n")


def test_addresses_and_names_are_read_from_the_table() -> None:
    chosen = parsed('listen = "0.0.0.0:7480"\nnames = ["db1.example.org"]\nmetrics_listen = "[::1]:9664"')
    assert (chosen.console.listen, chosen.console.metrics_listen) == (("0.0.0.0", 7480), ("::1", 9664))
    assert chosen.console.is_enabled and not chosen.console.is_plain_http
    assert console_names(chosen)[:3] == ("db1.example.org", "10.0.0.1", "n1")
    assert parsed('listen = "127.0.0.1:7480"').console.is_plain_http
    assert not parsed("").console.is_enabled


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ('listen = "7480"', "'7480' is not an address and a port"),
        ('listen = "n1:7480"', "is not an address and a port"),
        ('listen = "0.0.0.0:443"', "only root may listen on port 443"),
        ('metrics_listen = "0.0.0.0:99999"', "is not an address and a port"),
        ('certificate = "/x.pem"', "write both certificate and certificate_key"),
        ('certificate = "x.pem"\ncertificate_key = "/k"', "is not an absolute path"),
        ('names = ["https://db1/"]', "is not a host name or address"),
        ("port = 7480", "port"),
    ],
)
def test_a_mistake_in_the_table_is_named_once(line: str, said: str) -> None:
    with pytest.raises(SettingsError) as raised:
        parsed(line)
    assert said in str(raised.value) and len(raised.value.problems) == 1


def test_check_verifies_that_the_machine_fits(tmp_path: Path) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen(1)
        port = taken.getsockname()[1]
        lines = f'listen = "127.0.0.1:{port}"\nmetrics_listen = "192.0.2.77:9664"\ncertificate = "/no/c"\ncertificate_key = "/no/k"\n'
        chosen = build.settings(f'run_dir = "{tmp_path}"\n[console]\n{lines}')
        problems = [str(problem) for problem in check.examine_console(chosen)]
    assert [problem.startswith("warning: quorate.toml: console.") for problem in problems] == [True] * 4
    assert f"port {port} is in use" in problems[0] and has_message(
        problems[1], "machine.strange-address", address="192.0.2.77"
    )
    assert has_message(problems[2], "machine.certificate-unread", path="/no/c")
