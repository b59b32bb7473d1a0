"""Reads the current time together with its time zone. A plain number would read date rules in UTC."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping

from quorate.model.dates.zones import LocalTime, Zone, find_zone


def local_now(environ: Mapping[str, str] = os.environ) -> LocalTime:
    """Return the wall-clock time in the zone of a process with this environment."""
    return LocalTime(time.time(), read_zone(environ))


def read_zone(environ: Mapping[str, str]) -> Zone:
    """Return the zone that TZ selects, or else that of /etc/localtime."""
    return find_zone(environ.get("TZ"), _read_bytes)


def _read_bytes(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()
