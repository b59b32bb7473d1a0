"""The listening sockets of this node's processes.

The supervisor (the parent of those processes) owns the sockets, so their ports stay bound while a process restarts.
They also survive a reload, because the next supervisor inherits them.

If a port is in use by another program, binding it is retried. Each time the web console's socket is bound, a new
identifier for it is written to the run directory. Sessions without TLS expire when it changes, because another program
may have received their cookies while the port was free (see `host/sockets/listening`).
"""

from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path

import msgspec

from quorate.host.log import Log
from quorate.host.sockets.listening import CONSOLE_LISTENER, bound, open_guard_socket, remove_socket_id, write_socket_id

Address = tuple[str, int]


class InheritedSocket(msgspec.Struct, frozen=True, kw_only=True):
    """A socket that is passed to the next supervisor."""

    name: str
    address: Address
    fd: int = msgspec.field(name="number")  # Its file descriptor.


class Listeners:
    """The listening sockets that the supervisor keeps bound for its children. `inherited` are those from the previous
    supervisor.
    """

    def __init__(self, run_dir: Path, log: Log, inherited: Iterable[InheritedSocket] = ()) -> None:
        self._run_dir, self._log = run_dir, log
        self._bound: dict[str, tuple[Address, socket.socket]] = {}
        self._logged_errors: dict[str, str] = {}
        self._port_reservations: dict[Address, socket.socket] = {}
        for record in inherited:
            os.set_inheritable(record.fd, False)
            self._bound[record.name] = (record.address, socket.socket(fileno=record.fd))
        if CONSOLE_LISTENER not in self._bound:
            remove_socket_id(run_dir)

    def bind_missing(self, addresses: Mapping[str, Address]) -> frozenset[str]:
        """Bind the addresses that are not bound yet, and return the names of the new sockets."""
        new_names = set()
        for name, address in addresses.items():
            if name in self._bound and self._bound[name][0] != address:
                self._close(name)
            if name not in self._bound and self._bind(name, address):
                new_names.add(name)
        return frozenset(new_names)

    def reserve_heartbeat_ports(self, addresses: Collection[Address]) -> None:
        """Reserve the heartbeat ports, so that no other program takes them while the heartbeat process restarts.

        A reservation fails if the address is missing, or if another program has bound the port.
        It is then retried at the next call.
        """
        for address in self._port_reservations.keys() - set(addresses):
            self._port_reservations.pop(address).close()
        for address in set(addresses) - self._port_reservations.keys():
            with contextlib.suppress(OSError):
                self._port_reservations[address] = open_guard_socket(*address)

    def close_all_except(self, names: Collection[str]) -> None:
        """Close all sockets except the named ones, because the settings no longer need them."""
        for name in self._bound.keys() - set(names):
            self._close(name)

    def sockets_for(self, addresses: Mapping[str, Address]) -> dict[str, socket.socket]:
        """Return the bound sockets for these addresses, by name."""
        return {name: self._bound[name][1] for name in addresses if name in self._bound}

    def close_unused_in_fork(self, addresses: Mapping[str, Address]) -> None:
        """In a forked child, close the sockets that it does not use. It would otherwise keep their ports bound."""
        for name, (_, listener) in self._bound.items():
            if name not in addresses:
                listener.close()
        self.reserve_heartbeat_ports(())

    def sockets_to_hand_over(self) -> tuple[InheritedSocket, ...]:
        """Return the bound sockets in the form in which they are passed to the next supervisor."""
        return tuple(
            InheritedSocket(name=name, address=address, fd=listener.fileno())
            for name, (address, listener) in self._bound.items()
        )

    def _bind(self, name: str, address: Address) -> bool:
        listener = None
        try:
            listener = bound(*address)
            if name == CONSOLE_LISTENER:
                write_socket_id(self._run_dir)
        except OSError as error:
            if listener is not None:
                listener.close()
            self._log_bind_error(name, f"{address[0]} port {address[1]}: {error.strerror}")
            return False
        self._bound[name] = (address, listener)
        self._logged_errors.pop(name, None)
        return True

    def _close(self, name: str) -> None:
        _, listener = self._bound.pop(name)
        listener.close()
        if name == CONSOLE_LISTENER:
            remove_socket_id(self._run_dir)

    def _log_bind_error(self, name: str, text: str) -> None:
        """Log why a socket cannot be bound, once."""
        if self._logged_errors.get(name) != text:
            self._logged_errors[name] = text
            self._log.write("error", "cannot-start", {"error": f"the listener for {name}: {text}"})
