"""What a watchdog's driver cannot do. Scripts read these texts, so they stay as they are."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "time-short": "waits {least_s} s at least, not {wanted_s} s",
    "time-long": "waits {most_s} s at most, not {wanted_s} s",
    "write-timeout": "write timeout_ms = {timeout_ms} under [watchdog] on all nodes, since the others count on it",
    "not-disarmed": (
        "cannot be disarmed (nowayout), so this node goes down {end_s} s after quorate is stopped there, for an upgrade too"
    ),
    "never-resets": "is softdog with soft_noboot, which never resets the node",
    "let-reset": "remove soft_noboot from /etc/modprobe.d and the kernel's command line, and load softdog again",
    "let-disarm": "load the driver with nowayout=0, or move the services away and reboot the node instead",
}
