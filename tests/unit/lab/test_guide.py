"""docs/start/tutorial.md can be followed by a program: each step names its machine and its commands."""

from __future__ import annotations

import pytest

from tests.machines.installation.client import Gap, longest
from tests.machines.installation.guide import put, steps
from tests.machines.installation.pair import SETUP_HEADINGS, for_here, read_setup_blocks
from tests.machines.transcript import BOTH

ANSWER = "[{at}] 64 bytes from 10.77.0.100: icmp_seq={number} ttl=64 time=0.05 ms"


def test_the_steps_for_two_machines() -> None:
    blocks = read_setup_blocks()
    assert tuple(dict.fromkeys(block.heading for block in blocks)) == SETUP_HEADINGS
    assert {block.machine for block in blocks} == {"n1", "n2", BOTH}
    assert (blocks[0].machine, blocks[0].script) == (BOTH, "apt-get install ./quorate_*.deb\n")
    adapted = "".join(for_here(block.script) for block in blocks)
    assert adapted.count("stonith:fence_laboratory") == 2
    assert "ipmi" not in adapted and "10.0." not in adapted


def test_only_names_and_addresses_are_substituted() -> None:
    command = "quorate init --cluster web --node n1=10.0.0.1 --node n2=10.0.0.2 --note n10 10.0.0.100"
    put_in = put(command, {"n1": "a", "n2": "n1", "10.0.0.1": "192.0.2.1", "10.0.0.2": "192.0.2.2"})
    assert put_in == "quorate init --cluster web --node a=192.0.2.1 --node n1=192.0.2.2 --note n10 10.0.0.100"


def test_the_fence_device_is_replaced_by_that_of_the_lab() -> None:
    command = "crm configure primitive off-n2 stonith:fence_ipmilan params ip=10.0.9.2 username=admin lanplus=1 pcmk_host_list=n2"
    assert (
        for_here(command) == "crm configure primitive off-c2 stonith:fence_laboratory params port=c2 pcmk_host_list=c2"
    )


def test_a_page_without_steps() -> None:
    with pytest.raises(ValueError, match="no steps"):
        steps("## Other\n1. On `n1`: `true it`\n", "Two machines")


def test_the_longest_gap_of_a_client() -> None:
    lines = [
        ANSWER.format(at=at, number=number)
        for at, number in (("10.00", 65535), ("10.01", 0), ("12.51", 251), ("12.52", 252))
    ]
    error = "[11.00] From 10.77.0.254 icmp_seq=100 Destination Host Unreachable"
    output = "\n".join([*lines[:2], error, *lines[2:], f"{lines[3]} (DUP!)"])
    assert longest(output) == Gap(seconds=pytest.approx(2.5), unanswered=250, doubled=1)


def test_a_pause_of_the_client_itself_is_no_gap() -> None:
    output = "\n".join(ANSWER.format(at=at, number=number) for at, number in (("10.00", 1), ("11.00", 2), ("11.01", 3)))
    assert longest(output) == Gap(seconds=0.0, unanswered=0, doubled=0)


def test_an_address_that_never_answered() -> None:
    with pytest.raises(ValueError, match="not answered"):
        longest("PING 10.77.0.100 (10.77.0.100) 56(84) bytes of data.")
