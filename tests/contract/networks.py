"""A small network of namespaces for probe tests: machines on one switch, each with one interface `eth0`.

In `with Network("a", "b") as network:`, machine i (counted from 1) has the addresses 10.91.0.i/24 and fd91::i/64.
`inside` temporarily moves the main thread into a machine's namespace. Sockets opened there stay in it.
"""

from __future__ import annotations

import ctypes
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from types import TracebackType

from tests.waiting import PATIENCE_SECONDS

_CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


def address(number: int) -> str:
    return f"10.91.0.{number}"


def address6(number: int) -> str:
    return f"fd91::{number}"


class Network:
    def __init__(self, *machines: str) -> None:
        self.machines = machines
        self._prefix = f"qd{os.getpid()}"
        self._made: list[str] = []

    def __enter__(self) -> Network:
        try:
            self._make()
        except BaseException:
            self._remove()
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._remove()

    def namespace(self, machine: str) -> str:
        return f"{self._prefix}-{machine}"

    def run(self, machine: str, *argv: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        command = ["ip", "netns", "exec", self.namespace(machine), *argv]
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
        assert done.returncode == 0 or not check, f"{argv}: {done.stderr}"
        return done

    def popen(self, machine: str, *argv: str) -> subprocess.Popen[str]:
        return subprocess.Popen(
            ["ip", "netns", "exec", self.namespace(machine), *argv],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    @contextmanager
    def inside(self, machine: str) -> Iterator[None]:
        original = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        target = os.open(f"/run/netns/{self.namespace(machine)}", os.O_RDONLY | os.O_CLOEXEC)
        try:
            _enter(target)
            try:
                yield
            finally:
                _enter(original)
        finally:
            os.close(target)
            os.close(original)

    def add(self, machine: str, new: str) -> None:
        self.run(
            machine,
            "ip",
            "address",
            "add",
            new,
            "dev",
            "eth0",
            "nodad" if ":" in new else "scope",
            *([] if ":" in new else ["global"]),
        )

    def firewall(self, machine: str, rule: str) -> None:
        """Add an nftables rule to the chain `in` or `out`, for example "in udp dport 5405 drop"."""
        chain, _, what = rule.partition(" ")
        hook = {"in": "input", "out": "output"}[chain]
        text = f"table inet qd {{ chain {chain} {{ type filter hook {hook} priority 0; {what}; }}; }}"
        self.run(machine, "nft", text)

    def open_firewall(self, machine: str) -> None:
        self.run(machine, "nft", "flush ruleset")

    def _make(self) -> None:
        for name in ("switch", *self.machines):
            _ip("netns", "add", self.namespace(name))
            self._made.append(self.namespace(name))
            self.run(name, "ip", "link", "set", "lo", "up")
        self.run("switch", "ip", "link", "add", "br0", "type", "bridge")
        self.run("switch", "ip", "link", "set", "br0", "up")
        for number, name in enumerate(self.machines, start=1):
            self.run(
                "switch",
                "ip",
                "link",
                "add",
                name,
                "type",
                "veth",
                "peer",
                "name",
                "eth0",
                "netns",
                self.namespace(name),
            )
            self.run("switch", "ip", "link", "set", name, "master", "br0", "up")
            self.run(name, "ip", "link", "set", "eth0", "up")
            self.add(name, f"{address(number)}/24")
            self.add(name, f"{address6(number)}/64")

    def _remove(self) -> None:
        for name in self._made:
            _ip("netns", "delete", name)
        self._made.clear()


def _ip(*argv: str) -> None:
    done = subprocess.run(["ip", *argv], capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    assert done.returncode == 0, done.stderr


def _enter(descriptor: int) -> None:
    if _libc.setns(descriptor, _CLONE_NEWNET) != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
