"""The doctor's verdict on the next failover. The messages have no final full stop."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # The line in the status.
    "unchecked": "unknown; run `quorate doctor`",
    "outdated": "unknown, because the cluster has changed since the check {age}; run `quorate doctor`",
    "line": "{answer}{twice}; checked {age}",
    "line-with-gaps": "{answer}{twice}; checked {age}; see `quorate doctor`",
    "line-ready": "ready",
    "line-ready-in": "ready, in about {seconds} s or less",
    "line-not-ready": "NOT READY for {names:several}",
    "line-unknown": "unknown for {names:several}",
    "line-no-services": "no service is to run",
    "line-twice": "; {names:several} COULD RUN TWICE",
    "seconds-ago": "{count} s ago",
    "minutes-ago": "{count} minutes ago",
    "hours-ago": "{count} hours ago",
    "days-ago": "{count} days ago",
}
