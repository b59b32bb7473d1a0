"""The import's messages about keepalived's notify scripts."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-rival-call": "notify_master_rx_lower_pri is never called. If it undoes what a second master has done, "
    "run it yourself after a network partition",
    "group-fault": "if a check fails at boot, every instance of the sync group calls its scripts with FAULT; "
    "under keepalived only those that track the check do",
}
