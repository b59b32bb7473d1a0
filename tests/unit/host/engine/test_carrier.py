"""Tests of carrier detection: a heartbeat interface that cannot send is reported periodically, by name."""

from __future__ import annotations

import subprocess
import sys

import pytest

from quorate.host.engine import carrier
from quorate.host.engine.carrier import POLL_NS, Carriers
from quorate.host.probes import ProbeError
from quorate.host.probes.interface import InterfaceState


class Net0:
    name = "net0"

    def own_address(self) -> str:
        return "10.0.0.1"


@pytest.mark.parametrize(
    ("card", "plugged", "told"),
    [
        ("eth7", True, ""),
        ("eth7", False, "eth7 has no carrier"),
        ("eth7", None, "eth7 is switched off"),
        ("", True, "no interface has the address 10.0.0.1"),
    ],
)
def test_an_interface_that_cannot_send_is_a_fault(
    monkeypatch: pytest.MonkeyPatch, card: str, plugged: bool | None, told: str
) -> None:
    monkeypatch.setattr(carrier, "card_of", lambda own: card)
    monkeypatch.setattr(
        carrier,
        "state_of",
        lambda name: InterfaceState(name=name, mac=b"", is_up=plugged is not None, has_carrier=plugged),
    )
    carriers = Carriers([Net0()])
    faults = carriers.faults(0)
    assert len(faults) == bool(told)
    assert all(link == "net0" and told in cause for link, cause in faults)
    assert carriers.faults(POLL_NS - 1) == ()
    assert len(carriers.faults(POLL_NS)) == bool(told)


def test_a_failed_probe_is_not_a_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    def refused(own: str) -> str:
        raise ProbeError("the kernel's routes cannot be read")

    monkeypatch.setattr(carrier, "card_of", refused)
    assert Carriers([Net0()]).faults(0) == ()


@pytest.mark.namespaces
def test_the_kernel_reports_carrier_loss_on_a_direct_cable() -> None:
    """The test uses a veth pair in its own network namespace, and takes the other end down."""
    program = (
        "import select, subprocess, time\n"
        "from quorate.host.clock import now\n"
        "from quorate.host.engine.carrier import Carriers, open_netlink_monitor\n"
        "class Cable:\n"
        "    name = 'cable'\n"
        "    def own_address(self): return '10.9.0.1'\n"
        "ip = lambda *words: subprocess.run(['ip', *words], check=True)\n"
        "ip('link', 'add', 'here', 'type', 'veth', 'peer', 'name', 'there')\n"
        "ip('address', 'add', '10.9.0.1/24', 'dev', 'here')\n"
        "ip('link', 'set', 'here', 'up'); ip('link', 'set', 'there', 'up')\n"
        "time.sleep(1.2)\n"
        "news, carriers = open_netlink_monitor(), Carriers([Cable()])\n"
        "found = carriers.faults(now()); print(found)\n"
        "deadline = time.monotonic() + 20\n"
        "ip('link', 'set', 'there', 'down')\n"
        "while not found and time.monotonic() < deadline:\n"
        "    assert select.select([news], [], [], 20)[0], 'the kernel says nothing'\n"
        "    time.sleep(0.02)\n"
        "    found = carriers.faults(now())\n"
        "print(found)\n"
    )
    done = subprocess.run(
        ["unshare", "--net", sys.executable, "-c", program], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines() == [
        "()",
        "(('cable', 'here has no carrier; is its cable plugged in?'),)",
    ]
