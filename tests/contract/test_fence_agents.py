"""Test that the shipped fence agents behave like those of fence-agents, and cut power only on an unambiguous
request.
"""

from __future__ import annotations

import json
import os
import socket
import subprocess
import threading
import tty
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from lxml import etree

from quorate.model.agents import parse_metadata

AGENTS = Path(__file__).parents[2] / "agents" / "fence"
SCHEMA = Path("/usr/share/cluster/relaxng/metadata.rng")  # installed by fence-agents


class Device:
    """A fake device that obeys every request, and records it in `heard` in the device's own protocol."""

    name = ""
    options: dict[str, str]

    def __init__(self, place: Path) -> None:
        self.heard: list[str] = []
        self.environment = dict(os.environ)

    def cuts(self) -> list[str]:
        return [order for order in self.heard if order.split()[0] in ("off", "reboot", "evict")]

    def forget(self) -> None:
        self.heard.clear()

    def call(self, *words: str, text: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [str(AGENTS / self.name), *words],
            input=text,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
            env=self.environment,
        )

    def ready(self) -> list[str]:
        """Return the command-line options that are needed to reach the device."""
        return [f"--{name}={value}" for name, value in self.options.items()]

    def lines(self) -> str:
        return "".join(f"{name}={value}\n" for name, value in self.options.items())

    def close(self) -> None: ...


class LaboratorySwitch(Device):
    name = "fence_laboratory"

    def __init__(self, place: Path) -> None:
        super().__init__(place)
        self.options = {"switch": str(place / "switch")}
        self._server = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self._server.bind(self.options["switch"])
        self._server.listen()
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            try:
                connection, _ = self._server.accept()
            except OSError:
                return
            with connection:
                self.heard.append(connection.recv(100).decode().strip())
                connection.sendall(b"on" if self.heard[-1].startswith("status") else b"ok")

    def close(self) -> None:
        self._server.shutdown(socket.SHUT_RDWR)
        self._server.close()


class SerialSwitch(Device):
    name = "fence_serial"

    def __init__(self, place: Path) -> None:
        super().__init__(place)
        self._master, self._slave = os.openpty()
        tty.setraw(self._slave)
        self.options = {"device": os.ttyname(self._slave), "power_wait": "0"}
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def _serve(self) -> None:
        state, line = "on", b""
        while (byte := os.read(self._master, 1)) != b"\0":
            line += byte
            if byte == b"\r":
                order, line = line.decode().strip(), b""
                self.heard.append(order)
                state = order.split()[0] if order.startswith(("on", "off")) else state
                os.write(
                    self._master, (f"outlet is {state}" if order.startswith("status") else "done").encode() + b"\r\n"
                )

    def close(self) -> None:
        os.write(self._slave, b"\0")
        self._thread.join()
        os.close(self._master)
        os.close(self._slave)


class QuorumDisk(Device):
    name = "fence_quorate_disk"

    def __init__(self, place: Path) -> None:
        super().__init__(place)
        self.options = {"arbiter": "disk"}
        self._orders = place / "orders"
        program = place / "quorate"
        program.write_text(f'#!/bin/sh\nshift; echo "$@" >> {self._orders}; echo \'{{"slots": []}}\'\n')
        program.chmod(0o755)
        self.environment["PATH"] = f"{place}:{os.environ['PATH']}"

    def cuts(self) -> list[str]:
        self.heard = self._orders.read_text().splitlines() if self._orders.exists() else []
        return super().cuts()

    def forget(self) -> None:
        self._orders.unlink(missing_ok=True)


class Witness(Device):
    name = "fence_quorate_witness"

    def __init__(self, place: Path) -> None:
        super().__init__(place)
        heard = self.heard

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                heard.append(f"{request['action']} {request['target']}")
                body = json.dumps({"is_done": True, "state": "on", "nodes": ["n2"]}).encode()
                self.send_response(200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format: str, *arguments: object) -> None: ...

        self._server = HTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        token = place / "token"
        token.write_text("secret")
        token.chmod(0o600)
        self.options = {
            "url": f"http://127.0.0.1:{self._server.server_port}",
            "insecure": "true",
            "cluster": "pair",
            "token_file": str(token),
        }

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()


DEVICES: tuple[Callable[[Path], Device], ...] = (LaboratorySwitch, SerialSwitch, QuorumDisk, Witness)


@pytest.fixture(params=DEVICES, ids=lambda kind: kind.name)
def device(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Device]:
    device = request.param(tmp_path)
    yield device
    device.close()


UNCLEAR = (
    "-o status", "--action status", "-o metadata", "status", "--bogus", "--aktion=status", "-ometadata", "-o monitor", "-o stauts",
    "-o", "--action", "--action=", "--action=off --action=status", "-Z", "action=status", "-o off now", "-- -o status", "-h -o off",
    "--help", "-V", "-o off --delay soon", "-o off -n n1",
)  # fmt: skip
CLEAR = (
    "-o off -n n2",
    "--action=off --plug=n2",
    "--action off --plug n2",
    "-ooff -nn2",
    "--act=OFF --port=n2 -q",
    "-vo off -n n2",
    "-n n2 -o off --retry-on=1 --stonith-status-sleep 1",
)


def test_an_ambiguous_command_line_cuts_no_power(device: Device) -> None:
    for number, words in enumerate(UNCLEAR if device.name == "fence_laboratory" else UNCLEAR[:5]):
        ready = [*device.ready(), "--port=n2"]
        device.call(*([*ready, *words.split()] if number % 2 else [*words.split(), *ready]))
        assert device.cuts() == [], words


def test_the_command_line_is_that_of_fence_agents(device: Device) -> None:
    for words in CLEAR if device.name == "fence_laboratory" else CLEAR[:2]:
        result = device.call(*device.ready(), *words.split())
        assert result.returncode == 0, result.stderr
        assert [("n2" in order, "off" in order) for order in device.cuts()] == [(True, True)], words
        device.forget()


def test_the_address_may_be_called_ip(device: Device) -> None:
    (_, address), *others = device.options.items()
    options = [f"--{name.replace('_', '-')}={value}" for name, value in others]
    assert device.call("-a", address, *options, "-o", "off", "-n", "n2").returncode == 0
    assert device.call("--ip", address, *options, "-o", "off", "-n", "n2").returncode == 0
    assert len(device.cuts()) == 2


LINES = (
    ("# by hand\n\n action=off\nport=n2\n", 1),
    ("action=off\nport=n2\ncolour=red\n", 1),  # an unknown parameter is ignored
    ("acton=status\nport=n2\n", 0),
    ("action=\nport=n2\n", 0),
    ('action="off"\nplug="n2"\n', 1),
    ("action=status\naction=off\nport=n2\nnodename=n2\nnodeid=2\n", 1),  # the cluster appends its own action last
    ("port=n2\n", 1),  # the default action is reboot, as in fence-agents
    ("#action=off\naction=metadata\nport=n2\n", 0),
    ("status\nport=n2\n", 0),
    ("action=fly\nport=n2\n", 0),
    ("action=off\n", 0),
    ("", 0),
)


def test_options_on_standard_input_decide_whether_the_power_is_cut(device: Device) -> None:
    for text, cuts in LINES if device.name == "fence_laboratory" else LINES[:4]:
        result = device.call(text=device.lines() + text)
        assert len(device.cuts()) == cuts, (text, result.stderr)
        assert result.returncode == (0 if cuts or "metadata" in text else 1), (text, result.stderr)
        device.forget()


def test_a_refusal_is_one_line_and_quiet_suppresses_it(device: Device) -> None:
    result = device.call("--bogus", "-o", "off", "-n", "n2")
    assert result.returncode == 1
    assert "no option --bogus" in result.stderr and len(result.stderr.splitlines()) == 1
    assert device.call("-q", "--bogus").stderr == ""


@pytest.mark.skipif(not SCHEMA.exists(), reason="fence-agents is not installed")
def test_metadata_is_valid_by_the_schema_of_fence_agents(device: Device) -> None:
    schema = etree.RelaxNG(etree.parse(SCHEMA))
    assert schema.validate(etree.fromstring(device.call("-o", "metadata").stdout.encode())), schema.error_log


def test_metadata_is_the_same_for_both_kinds_of_call_and_has_the_usual_parameters(device: Device) -> None:
    xml = device.call("-o", "metadata").stdout
    assert xml == device.call(text="action=metadata\n").stdout
    metadata = parse_metadata(xml.encode(), device.name)
    assert {"action", "port", "delay"} <= {parameter.name for parameter in metadata.parameters}
