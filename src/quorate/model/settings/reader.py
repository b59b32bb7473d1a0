"""Reads the heartbeat addresses from quorate.toml for a process that still runs an earlier release. Nothing else uses
this module.

That process is the volume export supervisor, which oversees the export of a storage volume. `quorate reload` does not
replace it. When it dies, its long-lived parent forks a new supervisor, which still runs the earlier release's code. The
new supervisor imports this module from the installed files when it first needs the addresses. It cannot use `parser`,
because that is not compatible with the older modules that it has already loaded.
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
        """Return the network links. `whole` is unused. Raises SettingsError."""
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
