"""Detects the version of the XML output schema that Pacemaker's package installed on this node.

Programs such as pcs validate the status XML against that schema. Each version rejects attributes that it does not know,
and a later version may require more. The constants below are the versions (the N of 2.N) that introduced each
attribute.
"""

from __future__ import annotations

import functools
import os
import re

SCHEMA_DIRECTORY = "/usr/share/pacemaker/api"
LOCK_VERSION = 24  # `locked_to` on a resource with a shutdown lock; optional
ORIGIN_VERSION = 27  # `origin` of the last update, and the stack's `pacemakerd-state` (since 26); optional
MAINTENANCE_VERSION = 28  # a resource's `maintenance`; optional
DESCRIPTION_VERSION = 29  # a resource's `description`; optional
TICKET_STATE_VERSION = 35  # all stored attributes of a ticket; optional
REMOVED_VERSION = 41  # `removed` on a resource and its history, next to the old name `orphaned`; required
FENCING_VERSION = 42  # `fencing-enabled` and `fencing-timeout-ms`, next to the old names; required


def installed_schema_supports(required_version: int, *, by_default: bool = False) -> bool:
    """Return whether the newest installed schema has at least this version, or `by_default` if none is installed."""
    try:
        newest_version = _newest_version(SCHEMA_DIRECTORY, os.stat(SCHEMA_DIRECTORY).st_mtime_ns)
    except OSError:
        return by_default
    return newest_version >= required_version if newest_version else by_default


@functools.lru_cache(maxsize=4)
def _newest_version(directory: str, mtime_ns: int) -> int:
    """Return the N of the newest status schema 2.N, or 0 if there is none. `mtime_ns` serves only to invalidate the
    cache.
    """
    versions = (re.fullmatch(r"(?:resources|crm_mon)-2\.(\d+)\.rng", name) for name in os.listdir(directory))
    return max((int(match[1]) for match in versions if match), default=0)
