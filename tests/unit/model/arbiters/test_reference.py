"""Tests for the options of the reference-address arbiter. tests/contract/test_reference.py covers it on a real
network.
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from quorate.host.arbiters import open_driver
from quorate.host.arbiters.reference import read_options
from quorate.host.probes import ProbeError, echo
from quorate.model.arbiters import ArbiterAnswer, Verdict
from tests.unit.host.arbiters.surroundings import arbiter, look, surroundings


@pytest.mark.parametrize(
    ("options", "sentence"),
    [
        ({}, "0 addresses; name 1 to 16"),
        ({"addresses": " ".join(f"10.0.0.{n}" for n in range(1, 18))}, "17 addresses"),
        ({"addresses": "router"}, "not an IP address; write addresses, not names"),
        ({"addresses": "127.0.0.1"}, "does not test the network"),
        ({"addresses": "224.0.0.1"}, "does not test the network"),
        ({"addresses": "10.0.0.1", "need": "2"}, "use 1 to 1"),
        ({"addresses": "10.0.0.1", "need": "x"}, "use 1 to 1"),
        ({"addresses": "10.0.0.1", "method": "tcp"}, "use one of icmp, arp, either"),
        ({"addresses": "10.0.0.1", "adresses": "x"}, "unknown option adresses"),
    ],
)
def test_unusable_options_give_one_sentence(tmp_path: Path, options: dict[str, str], sentence: str) -> None:
    with pytest.raises(ValueError, match=sentence) as raised:
        open_driver(arbiter("reference", **options), surroundings(tmp_path))
    assert "\n" not in str(raised.value)


def test_addresses_of_both_families_and_how_many_must_answer() -> None:
    read = read_options(
        "gate", {"addresses": "10.0.0.1, fe80::1%eth0,2001:db8::1 10.0.0.1", "need": "2", "reboot": "true"}
    )
    assert read.addresses == ("10.0.0.1", "fe80::1%eth0", "2001:db8::1") and read.required_responses == 2


def faked(monkeypatch: pytest.MonkeyPatch, outcome: dict[str, int | None] | ProbeError, own: str = "") -> None:
    async def ask(addresses: list[str], timeout_s: float, *, enough: int, interface: str) -> dict[str, echo.PingResult]:
        if isinstance(outcome, ProbeError):
            raise outcome
        return {a: echo.PingResult(address=a, answered_us=outcome[a]) for a in addresses}

    monkeypatch.setattr(echo, "ask", ask)
    monkeypatch.setattr(echo, "is_own", lambda address: address == own)


def answer(directory: Path, **options: str) -> ArbiterAnswer:
    return asyncio.run(open_driver(arbiter("reference", **options), surroundings(directory)).ask(look(5)))


def test_enough_answers_are_clear_and_fewer_object(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    faked(monkeypatch, {"10.0.0.1": 300, "10.0.0.2": None})
    assert answer(tmp_path, addresses="10.0.0.1,10.0.0.2").verdict is Verdict.CLEAR
    strict = answer(tmp_path, addresses="10.0.0.1,10.0.0.2", need="2")
    assert strict.verdict is Verdict.OBJECTS and strict.key == 5
    assert strict.detail == "10.0.0.1 answered; no answer from 10.0.0.2 (2 needed)"


def test_an_address_of_this_node_itself_never_counts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    faked(monkeypatch, {"10.0.0.1": 1, "10.0.0.2": None}, own="10.0.0.1")
    reply = answer(tmp_path, addresses="10.0.0.1,10.0.0.2")
    assert reply.verdict is Verdict.OBJECTS and "10.0.0.1 is this node's own and proves nothing" in reply.detail


def test_a_check_that_could_not_run_is_silence(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    faked(monkeypatch, ProbeError("no socket for ICMP"))
    reply = answer(tmp_path, addresses="10.0.0.1")
    assert (reply.verdict, reply.detail) == (Verdict.SILENT, "no socket for ICMP")
