"""The agreed settings as the plain values of quorate.toml, and judged by the same rules as the file.

`raw_of` gives what would be read from a file; changes are made to that. `examined` lets `parser` look at the result, and
tells what is wrong with words of the settings instead of lines of a file.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import msgspec

from quorate.model.arbiters import Arbiter, Nature
from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, say
from quorate.model.settings import corosync as corosync_conf
from quorate.model.words import SaidError, said_by

from . import Link, Mistake, Settings, SettingsError
from .agreed import Agreed
from .options import SHARED
from .parser import SettingsReader

Raw = dict[str, Any]
_WATCHDOG = "/dev/watchdog"  # stands for whichever a node has: only the time is agreed
_PLACE = lazy_pattern(r"(nodes|links|arbiters)\[(\d+)\](?:\.(.*))?")


class ChangeError(SaidError):
    """The settings cannot be changed so: one sentence on a line for each reason."""


def raw_of(agreed: Agreed) -> Raw:
    """The settings as plain values: each key with its value, whether it is the default or not. Yours to change."""
    return {
        **{name: getattr(agreed, name) for name in SHARED},
        "quorum": msgspec.structs.asdict(agreed.quorum),
        "nodes": [msgspec.structs.asdict(node) for node in agreed.nodes],
        "links": [_link(link) for link in agreed.links],
        "arbiters": [_arbiter(arbiter) for arbiter in agreed.arbiters],
    }


def _link(link: Link) -> Raw:
    found = {"name": link.name, "kind": link.kind, "number": link.number, **msgspec.structs.asdict(link)}
    return {key: dict(value) if key in ("addresses", "devices") else value for key, value in found.items()}


def _arbiter(arbiter: Arbiter) -> Raw:
    row = {**msgspec.structs.asdict(arbiter), "options": dict(arbiter.options)}
    return row if arbiter.nature is Nature.VOTE else {key: row[key] for key in row if key not in ("votes", "hold")}


class _Given(SettingsReader):
    """Reads values that are no text."""

    def __init__(self, raw: Raw) -> None:
        super().__init__("", "")
        self._raw = raw

    def _load(self) -> Raw:
        return self._raw


def examined(agreed: Agreed, raw: Raw) -> Agreed:
    """`agreed` with the values of `raw`; addresses are spelled as the kernel does. Raises ChangeError with all that is wrong."""
    given = {**raw, "node": raw["nodes"][0]["name"]}
    if agreed.watchdog_ms:
        given["watchdog"] = {"device": _WATCHDOG, "timeout_ms": agreed.watchdog_ms}
    try:
        chosen = _Given(given).settings(Settings)
        if chosen.engine == "corosync":
            corosync_conf.write(chosen)
    except SettingsError as error:
        raise ChangeError(
            say("changes.lines", sentences=tuple(_sentence(mistake, raw) for mistake in error.mistakes))
        ) from None
    except ValueError as error:
        raise ChangeError(said_by(error)) from None
    return _kept(agreed, chosen)


def _kept(agreed: Agreed, chosen: Settings) -> Agreed:
    """The chosen settings, with what is no business of a file kept from `agreed`."""
    return msgspec.structs.replace(
        Agreed.of(chosen), epoch=agreed.epoch, identity=agreed.identity, former=agreed.former
    )


def _sentence(mistake: Mistake, raw: Raw) -> Said:
    where = " ".join(_where(mistake.key, raw))
    return say("changes.mistake", where=where, problem=mistake.advice) if where else mistake.advice


def _where(key: str, raw: Raw) -> Iterator[str]:
    """`link net0:`, `token_ms:`; nothing where the sentence says it itself."""
    if found := _PLACE.fullmatch(key):
        table, number, below = found[1], int(found[2]) - 1, found[3] or ""
        if table != "nodes":
            yield f"{table.removesuffix('s')} {raw[table][number].get('name', '')}:"
        if below and below not in ("name", "addresses", "devices"):
            yield f"{below.removeprefix('options.')}:"
    elif key and key not in ("nodes", "links", "arbiters", "node"):
        yield f"{key.removeprefix('quorum.')}:"
