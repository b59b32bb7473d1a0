"""`libvirt_domains.py SOCKET DOMAIN=NODE...` keeps domains of libvirt's test driver in step with the lab's nodes.

The driver keeps its domains for as long as this connection is open.
"""

import sys
import time

import libvirt  # type: ignore[import-not-found]

from tests.machines.serial_switch import ask

POLL_S = 0.1
DOMAIN = "<domain type='test'><name>{}</name><memory>1024</memory><os><type>hvm</type></os></domain>"


class Guest:
    """A domain and its node. When one of them is started or stopped, the other follows."""

    def __init__(self, connection: libvirt.virConnect, power_socket: str, name: str, node: str) -> None:
        self._domain = connection.defineXML(DOMAIN.format(name))
        self._power_socket, self._node = power_socket, node
        self._was_active = self._was_on = False

    def poll(self) -> None:
        is_active, is_on = bool(self._domain.isActive()), self._is_on()
        if is_active != self._was_active:
            if (reply := ask(self._power_socket, f"{'on' if is_active else 'off'} {self._node}")) != "ok":
                sys.exit(reply)
            is_on = self._is_on()
        elif is_on not in (self._was_on, is_active):
            (self._domain.create if is_on else self._domain.destroy)()
            is_active = is_on
        self._was_active, self._was_on = is_active, is_on

    def _is_on(self) -> bool:
        return ask(self._power_socket, f"status {self._node}") == "on"


def main(power_socket: str, *pairs: str) -> None:
    connection = libvirt.open()
    guests = [Guest(connection, power_socket, *pair.split("=")) for pair in pairs]
    while True:
        for guest in guests:
            guest.poll()
        time.sleep(POLL_S)


if __name__ == "__main__":
    main(*sys.argv[1:])
