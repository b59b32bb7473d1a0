"""What a keeper of the fronts of an earlier release loads when it first needs the heartbeat addresses. Nothing else uses this module.

That keeper is not replaced by `quorate reload`. When it dies, its guardian forks the next one, which then reads quorate.toml with this
module from the installed files. All modules around it are those of the earlier release, and `parser` does not fit them.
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
    """All of the settings that the keeper looks at: the links that have addresses, in the order of the file. Their ports are not read."""

    links: tuple[UdpLink, ...]


class Reader:
    """Reads the addresses of the heartbeat links from the text of quorate.toml."""

    def __init__(self, text: str, source: str) -> None:
        self._text, self._source = text, source

    def settings(self, whole: type) -> NetworkLinks:
        """Raises SettingsError."""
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
