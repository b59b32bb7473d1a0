"""Test fence_serial against a PDU on a pseudo-terminal. The agent must trust only the state that the PDU reports."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import threading
import tty
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.model.agents import parse_metadata
from tests.waiting import PATIENCE_SECONDS

ROOT = Path(__file__).parents[2]
AGENT = ROOT / "agents" / "fence" / "fence_serial"


class Power:
    """The outlets behind the PDU: which are on, and which requests they have received."""

    def __init__(self, path: str) -> None:
        self.on = {"n1": True, "n2": True}
        self.orders: list[str] = []
        self.stuck = False
        self._server = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self._server.bind(path)
        self._server.listen()
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            try:
                connection, _ = self._server.accept()
            except OSError:
                return
            with connection:
                connection.sendall(self._answer(connection.recv(100).decode().strip()).encode())

    def _answer(self, order: str) -> str:
        action, node = order.split()
        if action == "status":
            return "on" if self.on[node] else "off"
        self.orders.append(order)
        if not self.stuck:
            self.on[node] = action == "on"
        return "ok"

    def close(self) -> None:
        self._server.shutdown(socket.SHUT_RDWR)
        self._server.close()


class Rig:
    def __init__(self, place: Path) -> None:
        self.power = Power(str(place / "power"))
        self._ends = os.openpty(), os.openpty()
        for _, slave in self._ends:
            tty.setraw(slave)
        self.device = os.ttyname(self._ends[0][1])
        self._stop_reading, self._stop = os.pipe()
        self._pump = threading.Thread(target=self._carry, daemon=True)
        self._pump.start()
        argv = [
            sys.executable,
            str(ROOT / "tests/machines/serial_switch.py"),
            str(place / "power"),
            os.ttyname(self._ends[1][1]),
        ]
        self._switch = subprocess.Popen([*argv, "--", "1=n1", "2=n2"])

    def _carry(self) -> None:
        import select

        one, other = self._ends[0][0], self._ends[1][0]
        while True:
            ready, _, _ = select.select([one, other, self._stop_reading], [], [])
            if self._stop_reading in ready:
                return
            for source in ready:
                os.write(other if source == one else one, os.read(source, 1024))

    def agent(self, **given: str) -> subprocess.CompletedProcess[str]:
        lines = "".join(
            f"{name}={value}\n" for name, value in ({"device": self.device, "answer_timeout": "60"} | given).items()
        )
        return subprocess.run(
            [str(AGENT)], input=lines, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False
        )

    def silence(self) -> None:
        self._switch.kill()
        self._switch.wait()

    def close(self) -> None:
        self.silence()
        os.write(self._stop, b"x")
        self._pump.join()
        for fd in (*self._ends[0], *self._ends[1], self._stop, self._stop_reading):
            os.close(fd)
        self.power.close()


@pytest.fixture
def rig(tmp_path: Path) -> Iterator[Rig]:
    rig = Rig(tmp_path)
    yield rig
    rig.close()


def test_off_on_reboot_and_status(rig: Rig) -> None:
    assert rig.agent(action="status", port="2").returncode == 0
    result = rig.agent(action="off", port="2")
    assert (result.returncode, result.stderr) == (0, "")
    assert rig.power.on == {"n1": True, "n2": False}
    assert rig.agent(action="status", port="2").returncode == 2
    assert rig.agent(action="on", port="2").returncode == 0
    assert rig.agent(action="reboot", port="2", power_wait="0").returncode == 0
    assert rig.power.orders == ["off n2", "on n2", "off n2", "on n2"]
    assert rig.agent(action="monitor", monitor_command="version").returncode == 0


def test_an_outlet_that_stays_on_is_a_failure(rig: Rig) -> None:
    rig.power.stuck = True
    result = rig.agent(action="off", port="2", power_timeout="0.5")
    assert result.returncode == 1
    assert "outlet 2 is still on" in result.stderr


def test_a_silent_pdu_and_an_unknown_outlet_are_reported(rig: Rig) -> None:
    result = rig.agent(action="off", port="9")
    assert result.returncode == 1
    assert "refuses" in result.stderr and "no outlet 9" in result.stderr
    rig.silence()
    result = rig.agent(action="off", port="2", answer_timeout="0.3")
    assert result.returncode == 1
    assert "gives no answer" in result.stderr


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({"device": ""}, "device= is missing"),
        ({"device": "/dev/null"}, "is no serial line"),
        ({"device": "/nonexistent"}, "cannot open device"),
        ({"port": ""}, "port= is missing"),
        ({"baud": "12345"}, "is no speed"),
        ({"status_off": "("}, "is no regular expression"),
        ({"answer_timeout": "soon"}, "is no number"),
        ({"action": "fly"}, "unsupported action fly"),
    ],
)
def test_bad_parameters_get_one_clear_message(rig: Rig, given: dict[str, str], words: str) -> None:
    result = rig.agent(**({"action": "off", "port": "1"} | given))
    assert result.returncode == 1
    assert words in result.stderr and len(result.stderr.splitlines()) == 1
    assert rig.power.orders == []


def test_its_metadata_says_what_fencing_needs() -> None:
    result = subprocess.run(
        [str(AGENT)], input="action=metadata\n", capture_output=True, text=True, check=True, timeout=PATIENCE_SECONDS
    )
    metadata = parse_metadata(result.stdout.encode(), "stonith:fence_serial")
    assert {action.name for action in metadata.actions} >= {"off", "on", "reboot", "status", "monitor"}
    assert {
        parameter.name for parameter in metadata.parameters if parameter.required and parameter.default is None
    } == {"device", "port"}
