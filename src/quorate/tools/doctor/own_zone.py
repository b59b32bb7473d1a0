"""This machine's time zone, as the doctor compares it."""

from __future__ import annotations

import os
import time
from typing import TypedDict

from quorate.model.zones import DIRECTORY, LOCAL_FILE, find_zone


class ZoneFacts(TypedDict):
    zone: str
    offsets: tuple[int, ...]


def own_zone(variable: str | None) -> ZoneFacts:
    """The facts about this machine's time zone. `variable`: TZ of the daemons, None where it is not set."""
    found, now = find_zone(variable, _read), int(time.time())
    name = os.path.realpath(LOCAL_FILE).partition(f"{DIRECTORY}/")[2] if variable is None else found.name
    return ZoneFacts(zone=name or _offset_text(found.offset(now)), offsets=found.offsets(now))


def _read(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def _offset_text(offset: int) -> str:
    minutes = abs(offset) // 60
    return f"UTC{'-' if offset < 0 else '+'}{minutes // 60:02}:{minutes % 60:02}"
