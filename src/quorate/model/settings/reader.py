"""A compatibility module that reads only the heartbeat addresses from quorate.toml. Current code does not use it.

The process that supervises exported storage volumes keeps running across a package upgrade, with the old release's
modules loaded. When it first needs the addresses, it imports this module by name from the newly installed files. The
full `parser` would not work with the old modules in that process, so this small reader stands in for it.
"""

from __future__ import annotations

import ipaddress

import msgspec

from quorate.model.files.toml import CORRECT_IT, values_of

from . import Mistake, SettingsError, UdpLink


class _LinkTable(msgspec.Struct, frozen=True):
    name: str
    addresses: dict[str, str] = {}


class NetworkLinks(msgspec.Struct, frozen=True):
    """The only settings that the supervisor uses: the links that have addresses, in file order. Their ports are not
    read.
    """

    links: tuple[UdpLink, ...]


class Reader:
    """Reads the addresses of the heartbeat links from the text of quorate.toml."""

    def __init__(self, text: str, source: str) -> None:
        self._text, self._source = text, source

    def settings(self, whole: type) -> NetworkLinks:
        """Return the network links. Old callers pass `whole`, which is ignored. Raises SettingsError."""
        try:
            tables = msgspec.convert(values_of(self._text).get("links", []), list[_LinkTable])
            return NetworkLinks(tuple(_link(table) for table in tables if table.addresses))
        except (ValueError, msgspec.ValidationError) as error:
            raise SettingsError(
                [Mistake(source=self._source, line=0, key="", what=str(error), remedy=CORRECT_IT)]
            ) from None


def _link(table: _LinkTable) -> UdpLink:
    return UdpLink(
        name=table.name,
        port=0,
        addresses={node: str(ipaddress.ip_address(text)) for node, text in table.addresses.items()},
    )
