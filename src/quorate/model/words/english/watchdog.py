"""Limits of a watchdog driver, and their remedies. Each problem follows the name of the device."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "time-short": "waits {least_s} s at least, not {wanted_s} s",
    "time-long": "waits {most_s} s at most, not {wanted_s} s",
    # the remedy for "time-short" and "time-long"
    "write-timeout": "write timeout_ms = {timeout_ms} under [watchdog] on all nodes, since the others rely on it",
    "not-disarmed": (  # the watchdog cannot be turned off; the remedy is "let-disarm"
        "cannot be disarmed (nowayout), so this node is reset {end_s} s after quorate is stopped there, even for "
        "an upgrade"
    ),
    "alarm-only": "only raises an alarm, and never resets the node",
    "use-another": "name another device under [watchdog], or give ipmi_watchdog the option action=reset",
    "never-resets": "is softdog with soft_noboot, which never resets the node",
    # the remedy for "never-resets"
    "let-reset": "remove soft_noboot from /etc/modprobe.d and the kernel's command line, and load softdog again",
    "let-disarm": "load the driver with nowayout=0, or move the services away and reboot the node instead",
}
