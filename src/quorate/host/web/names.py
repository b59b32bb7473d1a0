"""The host names and addresses under which this node's web console may be reached."""

from __future__ import annotations

import ipaddress
import os

from quorate.model.settings import SerialLink, Settings


def names_of(chosen: Settings) -> tuple[str, ...]:
    """Return the console's names and addresses in lower case. Links use the first one."""
    own = [
        link.addresses[chosen.node]
        for link in chosen.links
        if not isinstance(link, SerialLink) and chosen.node in link.addresses
    ]
    found = [
        *chosen.console.names,
        *_listening(chosen),
        *own,
        chosen.node,
        os.uname().nodename,
        "localhost",
        "127.0.0.1",
        "::1",
    ]
    return tuple(dict.fromkeys(name.lower() for name in found if name.isascii() and "_" not in name))


def _listening(chosen: Settings) -> list[str]:
    if chosen.console.listen is None or ipaddress.ip_address(chosen.console.listen[0]).is_unspecified:
        return []
    return [chosen.console.listen[0]]


def address_of(chosen: Settings, name: str) -> str:
    """Return the base URL of the console under one of its names."""
    assert chosen.console.listen is not None
    scheme = "http" if chosen.console.is_plain else "https"
    return f"{scheme}://{f'[{name}]' if ':' in name else name}:{chosen.console.listen[1]}"
