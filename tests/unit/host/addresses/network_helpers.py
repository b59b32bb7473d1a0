"""Machines for the tests of virtual IPs. Each is a thread with a network namespace and an event loop of its own."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, TypeVar

import pytest

from quorate.lab import kernel
from tests.waiting import until

T = TypeVar("T")
NEEDS_ROOT = [pytest.mark.namespaces, pytest.mark.skipif(os.geteuid() != 0, reason="needs root")]


class Machine:
    """A network namespace. `call` runs a function inside it."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        self.errors: list[dict[str, Any]] = []
        self.loop.set_exception_handler(lambda _, context: self.errors.append(context))
        self._thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self._thread.start()
        self.call(kernel.unshare, kernel.CLONE_NEWNET)
        self.ip("link set lo up")

    def call(self, function: Callable[..., T], *arguments: Any) -> T:
        async def run() -> T:
            return function(*arguments)

        return asyncio.run_coroutine_threadsafe(run(), self.loop).result(30)

    def ip(self, *commands: str) -> str:
        def run() -> str:
            argv = ["ip", "-json", "-batch", "-"]
            done = subprocess.run(argv, input="\n".join(commands) + "\n", capture_output=True, text=True, check=False)
            assert done.returncode == 0, done.stderr
            return done.stdout

        return self.call(run)

    def entries(self, ip: str) -> list[dict[str, Any]]:
        """Return what `ip address` shows for an address."""
        links = json.loads(self.ip("address show"))
        return [
            {**entry, "nic": link["ifname"]} for link in links for entry in link["addr_info"] if entry["local"] == ip
        ]

    def hold(self, ip: str) -> None:
        """Add an address to eth0, and wait until the kernel answers for it."""
        self.ip(f"address add {ip} dev eth0 {'nodad' if ':' in ip else ''}")
        self._wait_until_local(ip.partition("/")[0])

    def _wait_until_local(self, ip: str) -> None:
        """Even without DAD, a kernel thread joins the multicast group of an IPv6 address and adds its route later."""
        until(lambda: f'"type":"local","dst":"{ip}"' in self.ip("route show table all"))

    @contextmanager
    def repeating(self, *commands: str) -> Iterator[None]:
        """Run these commands of `ip` again and again in the background."""
        script, argv = ("\n".join(commands) + "\n").encode(), ["ip", "-force", "-batch", "-"]
        process = self.call(lambda: subprocess.Popen(argv, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0))

        def feed() -> None:
            with suppress(BrokenPipeError):
                while True:
                    process.stdin.write(script)

        feeder = threading.Thread(target=feed)
        feeder.start()
        try:
            yield
        finally:
            process.kill()
            feeder.join()
            process.communicate()

    def plug(self, switch: Machine, number: int) -> None:
        """Connect eth0 to the port `pNUMBER` of the switch. Its MAC and its addresses end in the number.

        It is a macvlan, which filters multicast as a real NIC does. A veth would pass everything.
        """
        switch.ip(
            f"link add p{number} type veth peer name cable{number}",
            f"link set p{number} master br0 up",
            f"link set cable{number} addrgenmode none up",
            f"link add link cable{number} name eth0 address {mac_of(number)} netns {self._thread.native_id} type macvlan",
        )
        self.ip(
            "link set eth0 up",
            f"address add 192.0.2.{number}/24 broadcast + dev eth0",
            f"address add 2001:db8::{number}/64 dev eth0 nodad",
        )
        until(lambda: '"operstate":"UP"' in self.ip("link show eth0"))
        until(lambda: '"state":"forwarding"' in switch.call(_bridge_port, number))
        self._wait_until_local(f"2001:db8::{number}")

    def close(self) -> None:
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join()
        self.loop.close()
        assert self.errors == []


def churn_commands(ip: str, nic: str) -> list[str]:
    """Return commands that add and delete more addresses of this IP version than a datagram of netlink holds."""
    pattern = "2001:db8:97::{}:{}/128" if ":" in ip else "198.18.{}.{}/32"
    ips = [pattern.format(*divmod(number, 250)) for number in range(600)]
    return [f"address {verb} {other_ip} dev {nic}" for verb in ("add", "delete") for other_ip in ips]


def mac_of(number: int) -> str:
    return f"02:00:00:00:00:{number:02x}"


def _bridge_port(number: int) -> str:
    argv = ["ip", "-json", "-details", "link", "show", f"p{number}"]
    return subprocess.run(argv, capture_output=True, text=True, check=True).stdout
