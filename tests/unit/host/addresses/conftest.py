"""Two machines on one switch, all in private network namespaces."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from .network_helpers import Machine


@pytest.fixture
def switch() -> Iterator[Machine]:
    with closing(Machine()) as machine:
        machine.ip("link add br0 type bridge mcast_snooping 0", "link set br0 up")
        yield machine


@pytest.fixture
def first(switch: Machine) -> Iterator[Machine]:
    with closing(Machine()) as machine:
        machine.plug(switch, 1)
        yield machine


@pytest.fixture
def second(switch: Machine) -> Iterator[Machine]:
    with closing(Machine()) as machine:
        machine.plug(switch, 2)
        yield machine


@pytest.fixture(params=["192.0.2.100", "2001:db8::100"], ids=["ipv4", "ipv6"])
def vip(request: pytest.FixtureRequest) -> str:
    return str(request.param)
