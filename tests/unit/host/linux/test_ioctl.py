"""The ioctl request numbers match the kernel headers for each architecture."""

from __future__ import annotations

import os
import re
import socket
import subprocess
import sys
from types import SimpleNamespace
from typing import Any, Literal

import pytest

from quorate.host.engine.adapters import corosync
from quorate.host.linux import ioctl
from quorate.host.probes import neighbour
from tests import REPO_ROOT

Order = Literal["little", "big"]

REQUESTS = {  # name: (arguments, number on x86, arm64 and s390x, number on POWER)
    "WDIOC_GETSUPPORT": ({"kind": "W", "number": 0, "size": 40, "reads": True}, 0x80285700, 0x40285700),
    "WDIOC_KEEPALIVE": ({"kind": "W", "number": 5, "size": 4, "reads": True}, 0x80045705, 0x40045705),
    "WDIOC_SETTIMEOUT": ({"kind": "W", "number": 6, "size": 4, "reads": True, "writes": True}, 0xC0045706, 0xC0045706),
    "BLKSSZGET": ({"kind": 0x12, "number": 104}, 0x1268, 0x20001268),
    "BLKPBSZGET": ({"kind": 0x12, "number": 123}, 0x127B, 0x2000127B),
    "BLKROSET": ({"kind": 0x12, "number": 93}, 0x125D, 0x2000125D),
    "FIFREEZE": ({"kind": "X", "number": 119, "size": 4, "reads": True, "writes": True}, 0xC0045877, 0xC0045877),
    "TUNSETIFF": ({"kind": "T", "number": 202, "size": 4, "writes": True}, 0x400454CA, 0x800454CA),
}


@pytest.mark.parametrize("machine", ["x86_64", "aarch64", "s390x", "ppc64le"])
def test_requests_have_the_numbers_of_the_architecture(machine: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "uname", lambda: SimpleNamespace(machine=machine))
    numbers = {name: ioctl.request(**arguments) for name, (arguments, _, _) in REQUESTS.items()}  # type: ignore[arg-type]
    assert numbers == {name: power if machine == "ppc64le" else others for name, (_, others, power) in REQUESTS.items()}


SOURCE = REPO_ROOT / "src/quorate"
ASKED = """
import os, sys
os.uname = lambda real=os.uname(): os.uname_result((*real[:4], sys.argv[1]))
from quorate.host.disk import access
from quorate.host.watchdog import device
print(device._GETSUPPORT, device._KEEPALIVE, device._SETTIMEOUT, access._BLKSSZGET, access._BLKPBSZGET)
"""


@pytest.mark.parametrize(("machine", "column"), [("s390x", 1), ("ppc64le", 2)])
def test_the_watchdog_and_the_quorum_disk_use_them(machine: str, column: int) -> None:
    """They compute the numbers at import time, so the test uses a separate process."""
    output = subprocess.run(
        [sys.executable, "-P", "-c", ASKED, machine], capture_output=True, text=True, check=True
    ).stdout
    assert [int(number) for number in output.split()] == [row[column] for row in list(REQUESTS.values())[:5]]


def test_no_kernel_value_is_read_in_a_fixed_byte_order() -> None:
    """`host` reads data in native byte order, except for network formats, which are big-endian everywhere."""
    fixed = re.compile(r"""(?:from|to)_bytes\(.*"little"(?! if)""")
    files = (file for package in ("host", "detector", "storage") for file in (SOURCE / package).rglob("*.py"))
    assert [str(file) for file in sorted(files) if fixed.search(file.read_text())] == []


def test_no_architecture_specific_request_number_is_hard_coded() -> None:
    """Terminal requests (0x54..) differ on POWER and come from `termios`.

    Socket requests (0x89..) are the same everywhere.
    """
    figure = re.compile(r"^_?\w*(?:IOC|BLK)\w* *= *0x(?!89)", re.MULTILINE)
    assert [str(file) for file in sorted(SOURCE.rglob("*.py")) if figure.search(file.read_text())] == []


@pytest.mark.parametrize("order", ["little", "big"])
def test_corosync_values_are_read_in_native_byte_order(order: Order, monkeypatch: pytest.MonkeyPatch) -> None:
    def cmap_get(handle: object, key: bytes, buffer: Any, length: Any, kind: Any) -> int:
        buffer.raw, length._obj.value, kind._obj.value = (1000).to_bytes(4, order), 4, 6
        return corosync.OK

    monkeypatch.setattr(corosync, "sys", SimpleNamespace(byteorder=order))
    reader = SimpleNamespace(_library=SimpleNamespace(cmap_get=cmap_get), _handle=0)
    assert corosync.MapHandle._read_value(reader, b"totem.token", 4) == 1000  # type: ignore[arg-type]


@pytest.mark.parametrize("order", ["little", "big"])
def test_the_hop_limit_is_read_in_native_byte_order(order: Order, monkeypatch: pytest.MonkeyPatch) -> None:
    ancillary = [(socket.IPPROTO_IPV6, socket.IPV6_HOPLIMIT, (255).to_bytes(4, order))]
    limits = []
    monkeypatch.setattr(neighbour, "sys", SimpleNamespace(byteorder=order))
    monkeypatch.setattr(neighbour.network, "parse_advertisement", lambda message, hops: limits.append(hops))
    neighbour._NeighbourDiscoveryProbe._receive(
        SimpleNamespace(sock=SimpleNamespace(recvmsg=lambda *_: (b"", ancillary, 0, None)))
    )  # type: ignore[arg-type]
    assert limits == [255]
