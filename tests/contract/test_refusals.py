"""Test that an ICMP refusal of heartbeats by a peer's kernel is reported, but not one for another port, nor silence."""

from __future__ import annotations

import asyncio
import socket
from types import SimpleNamespace
from typing import Any

import pytest

from quorate.host.manager.icmp_refusals import IcmpRefusalListener, parse_ipv4_refusal, parse_ipv6_refusal
from quorate.model.engine import group
from quorate.model.settings import UdpLink

from .networks import Network, address, address6

PORT = 5405


def three_nodes(version: int) -> Any:
    address_of = address if version == 4 else address6
    nodes = tuple(SimpleNamespace(name=name, id=number) for number, name in enumerate(("one", "two", "three"), 1))
    link = UdpLink(name="net", port=PORT, addresses={node.name: address_of(node.id) for node in nodes})
    return SimpleNamespace(node="one", nodes=nodes, links=(link,))


@pytest.mark.namespaces
@pytest.mark.parametrize("version", [4, 6])
def test_a_kernel_without_an_engine_is_heard_and_a_busy_port_is_not(version: int) -> None:
    address_of, family = (address, socket.AF_INET) if version == 4 else (address6, socket.AF_INET6)
    diagnoses: list[group.Diagnosis] = []

    async def listen() -> None:
        refusals = IcmpRefusalListener(three_nodes(version), diagnoses.append)
        assert refusals.start() == ""
        with socket.socket(family, socket.SOCK_DGRAM) as sender:
            sender.sendto(b"to a port that is not the engine's", (address_of(2), PORT + 1))
            sender.sendto(b"to one that is", (address_of(3), PORT))
            for _ in range(600):
                if diagnoses:
                    break
                sender.sendto(b"beat", (address_of(2), PORT))
                await asyncio.sleep(0.1)
        refusals.close()

    with Network("one", "two", "three") as network:
        with network.inside("three"):
            engine = socket.socket(family, socket.SOCK_DGRAM)
            engine.bind((address_of(3), PORT))
        with engine, network.inside("one"):
            asyncio.run(listen())
    assert [(diagnosis.code, diagnosis.peer, diagnosis.link) for diagnosis in diagnoses] == [("refused", 2, "net")]


@pytest.mark.parametrize("length", range(0, 60, 3))
def test_a_truncated_packet_is_ignored(length: int) -> None:
    assert parse_ipv4_refusal(b"\x45" + bytes(length)) is None
    assert parse_ipv6_refusal(b"\x01\x04" + bytes(min(length, 40))) is None
