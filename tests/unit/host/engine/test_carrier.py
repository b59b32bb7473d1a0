"""Tests of carrier detection: a heartbeat interface that cannot send is reported periodically, by name."""

from __future__ import annotations

import socket
import subprocess
import sys
from contextlib import closing

import pytest

from quorate.host.engine import carrier
from quorate.host.engine.carrier import POLL_NS, QUERY_GAP_MAX_NS, Carriers
from quorate.host.probes import ProbeError
from quorate.host.probes.interface import InterfaceState


class Net0:
    name = "net0"

    def own_address(self) -> str:
        return "10.0.0.1"


@pytest.fixture(autouse=True)
def announce(monkeypatch):
    """Return a function that sends a notice in the kernel's stead."""
    sender, receiver = socket.socketpair(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    monkeypatch.setattr(carrier, "open_netlink_monitor", lambda: receiver)
    with sender, receiver:
        yield lambda: sender.send(b"notice")


@pytest.fixture
def answers(monkeypatch):
    """Return the list from which each query takes its answer. A query that finds it empty fails the test."""
    answers = []
    monkeypatch.setattr(carrier, "_query_fault", lambda address: answers.pop(0))
    return answers


def poll(carriers, first, last):
    return [cause for number in range(first, last + 1) for _, cause in carriers.faults(number * POLL_NS)]


def test_a_working_nic_is_queried_only_after_a_notice_or_a_long_time(answers, announce):
    carriers = Carriers([Net0()])
    answers += ["", ""]
    assert (poll(carriers, 0, 9), answers) == ([], [])
    announce()
    answers += ["", "late", "late", ""]  # The route changes only after the notice.
    assert (poll(carriers, 10, 19), answers) == (["late", "late"], [])
    answers += ["unannounced"]
    assert poll(carriers, 20, 13 + QUERY_GAP_MAX_NS // POLL_NS) == ["unannounced"]


def test_an_unknown_state_is_queried_again(answers):
    answers += ["", None, None, "down"]
    assert poll(Carriers([Net0()]), 0, 3) == ["down"]


@pytest.mark.parametrize("is_refused", [True, False])
def test_without_a_subscription_each_poll_queries(answers, monkeypatch, is_refused):
    def subscribe():
        if not is_refused:
            raise OSError(24, "Too many open files")

    monkeypatch.setattr(carrier, "open_netlink_monitor", subscribe)
    answers += ["", "", "", "down"]
    with closing(Carriers([Net0()])) as carriers:
        assert poll(carriers, 0, 3) == ["down"]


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
        "from quorate.host.engine.carrier import POLL_NS, Carriers, open_netlink_monitor\n"
        "class Cable:\n"
        "    name = 'cable'\n"
        "    def own_address(self): return '10.9.0.1'\n"
        "ip = lambda *words: subprocess.run(['ip', *words], check=True)\n"
        "ip('link', 'add', 'here', 'type', 'veth', 'peer', 'name', 'there')\n"
        "ip('address', 'add', '10.9.0.1/24', 'dev', 'here')\n"
        "ip('link', 'set', 'here', 'up'); ip('link', 'set', 'there', 'up')\n"
        "time.sleep(1.2)\n"
        "news, carriers = open_netlink_monitor(), Carriers([Cable()])\n"
        "print(carriers.faults(0) + carriers.faults(POLL_NS) + carriers.faults(2 * POLL_NS))\n"
        "ip('link', 'set', 'there', 'down')\n"
        "found, polls = (), 3\n"
        "while not found:\n"
        "    assert select.select([news], [], [], 20)[0], 'the kernel says nothing'\n"
        "    news.recv(1); time.sleep(0.1)\n"
        "    found, polls = carriers.faults(polls * POLL_NS), polls + 1\n"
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
