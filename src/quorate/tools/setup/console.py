"""Whether this machine fits the table [console]. A node runs without its console, so nothing here is fatal."""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Iterator

from quorate.model.messages.courier import Problem
from quorate.model.sentences import Said, say, with_remedy
from quorate.model.settings import Settings

from .files import is_running


def examine(settings: Settings) -> Iterator[Problem]:
    table = settings.console
    for key, place in (("listen", table.listen), ("metrics_listen", table.metrics)):
        if place is not None and (problem := _trouble(*place, is_own=is_running(settings))):
            yield Problem(fatal=False, place=f"{settings.source}: console.{key}", said=problem)
    for key, path in (("certificate", table.certificate), ("certificate_key", table.certificate_key)):
        if path and not os.access(path, os.R_OK):
            problem = with_remedy(say("machine.certificate-unread", path=path), say("machine.correct-certificate"))
            yield Problem(fatal=False, place=f"{settings.source}: console.{key}", said=problem)


def _trouble(address: str, port: int, *, is_own: bool) -> Said:
    """Why the console cannot listen on an address and a port; "" if it can. `is_own`: who has the port may be this node."""
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((address, port))
            probe.listen(1)  # two may bind the same port, and only one may listen
        except OSError as error:
            if error.errno == errno.EADDRNOTAVAIL:
                return with_remedy(say("machine.strange-address", address=address), say("machine.write-any-address"))
            if error.errno == errno.EADDRINUSE:
                return "" if is_own else with_remedy(say("machine.console-port-in-use", port=port), say("machine.choose-another"))
            problem = say("machine.port-unusable", address=address, port=port, error=error.strerror or "")
            return with_remedy(problem, say("machine.choose-another"))
    return ""
