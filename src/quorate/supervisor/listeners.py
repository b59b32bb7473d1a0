"""The listening sockets of this node's processes.

The supervisor owns them, so their ports stay bound while a process restarts. They also survive a reload, because the
next supervisor inherits them.

If a port is in use by another program, binding it is retried. The console's socket is given an identifier, by which its
sessions can tell whether it is still the same socket (`host/listening`).
"""

from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path

import msgspec

from quorate.host.listening import PAGES, bound, forget_place, guard, name_place
from quorate.host.log import Log

Address = tuple[str, int]


class Handed(msgspec.Struct, frozen=True, kw_only=True):
    """A socket that is passed to the next supervisor."""

    name: str
    address: Address
    number: int  # Its file descriptor.


class Listeners:
    """The listening sockets that the supervisor keeps bound for its children. `inherited` are those from the previous
    supervisor.
    """

    def __init__(self, run: Path, log: Log, former: Iterable[Handed] = ()) -> None:
        self._run, self._log = run, log
        self._bound: dict[str, tuple[Address, socket.socket]] = {}
        self._told: dict[str, str] = {}
        self._guards: dict[Address, socket.socket] = {}
        for each in former:
            os.set_inheritable(each.number, False)
            self._bound[each.name] = (each.address, socket.socket(fileno=each.number))
        if PAGES not in self._bound:
            forget_place(run)

    def keep(self, wanted: Mapping[str, Address]) -> frozenset[str]:
        """Bind the addresses that are not bound yet, and return the names of the new sockets."""
        new = set()
        for name, address in wanted.items():
            if name in self._bound and self._bound[name][0] != address:
                self._close(name)
            if name not in self._bound and self._bind(name, address):
                new.add(name)
        return frozenset(new)

    def guard(self, wanted: Collection[Address]) -> None:
        """Reserve the ports on which the engine receives heartbeats, also while no engine runs.

        A port cannot be reserved while its address is missing or an engine of an older release has it. It is tried
        again at the next call.
        """
        for address in self._guards.keys() - set(wanted):
            self._guards.pop(address).close()
        for address in set(wanted) - self._guards.keys():
            with contextlib.suppress(OSError):
                self._guards[address] = guard(*address)

    def keep_only(self, names: Collection[str]) -> None:
        """Close all sockets except the named ones, because the settings no longer need them."""
        for name in self._bound.keys() - set(names):
            self._close(name)

    def of(self, wanted: Mapping[str, Address]) -> dict[str, socket.socket]:
        """Return the bound sockets for these addresses, by name."""
        return {name: self._bound[name][1] for name in wanted if name in self._bound}

    def close_others(self, wanted: Mapping[str, Address]) -> None:
        """In a forked child, close the sockets that it does not use. It would otherwise keep their ports bound."""
        for name, (_, each) in self._bound.items():
            if name not in wanted:
                each.close()
        self.guard(())

    def handed(self) -> tuple[Handed, ...]:
        """Return the bound sockets in the form in which they are passed to the next supervisor."""
        return tuple(
            Handed(name=name, address=address, number=each.fileno()) for name, (address, each) in self._bound.items()
        )

    def _bind(self, name: str, address: Address) -> bool:
        listening = None
        try:
            listening = bound(*address)
            if name == PAGES:
                name_place(self._run)
        except OSError as error:
            if listening is not None:
                listening.close()
            self._tell(name, f"{address[0]} port {address[1]}: {error.strerror}")
            return False
        self._bound[name] = (address, listening)
        self._told.pop(name, None)
        return True

    def _close(self, name: str) -> None:
        _, listening = self._bound.pop(name)
        listening.close()
        if name == PAGES:
            forget_place(self._run)

    def _tell(self, name: str, text: str) -> None:
        """Log why a socket cannot be bound, once."""
        if self._told.get(name) != text:
            self._told[name] = text
            self._log.write("error", "cannot-start", {"error": f"what serves {name}: {text}"})
