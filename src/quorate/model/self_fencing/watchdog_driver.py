"""Interprets what the kernel reports about a watchdog driver. The device is not opened, because that would arm it.

This module checks whether the driver supports the configured timeout, whether it can be disarmed (`nowayout`), and
whether it would really reset the machine.

Source: the kernel's Documentation/ABI/testing/sysfs-class-watchdog.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec

from quorate.model.sentences import LocalizedText, say, with_remedy
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import parse_digits

SYSFS_FILES = ("identity", "min_timeout", "max_timeout", "nowayout", "options", "action")
PRETIMEOUT_OPTION, ALARM_ONLY_OPTION = 0x200, 0x400  # linux/watchdog.h: WDIOF_*
IPMI = "IPMI"  # the identity of the module ipmi_watchdog
_HEXADECIMAL = lazy_pattern(r"0x[0-9a-f]{1,8}")
FILE_BYTES_MAX = 256
SOFTDOG = "Software Watchdog"  # the identity of the module softdog
_LOGGED_NOBOOT = lazy_pattern(r"(?:softdog|Software Watchdog)[^\n]*initialized[^\n]*soft_noboot=(-?\d+)")
_NOBOOT = lazy_pattern(r"(?:^|[\s.])soft[_-]noboot=(\S+)")


class DriverLimits(msgspec.Struct, frozen=True, kw_only=True):
    """The capabilities of a watchdog driver. All fields are 0 or empty if the kernel reports nothing."""

    identity: str = ""
    min_timeout_s: int = 0
    max_timeout_s: int = 0  # 0 means no limit.
    is_nowayout: bool = False  # Once armed, it cannot be disarmed.
    is_alarm_only: bool = False  # It reports an expiry, and never resets the machine.

    @property
    def identity_suffix(self) -> str:
        return f" ({self.identity})" if self.identity else ""


def parse_limits(files: Mapping[str, str]) -> DriverLimits:
    """Return the driver's capabilities from the contents of its sysfs files. Missing or invalid files are ignored."""

    def read_number(name: str) -> int:
        text = files.get(name, "").strip()
        return parse_digits(text) if text.isascii() and text.isdecimal() else 0

    options = files.get("options", "").strip()
    option_bits = int(options, 16) if _HEXADECIMAL.fullmatch(options) else 0
    # Only ipmi_watchdog has an `action`. Its files are the parameters of its module, where "Y" means true.
    return DriverLimits(
        identity=files.get("identity", IPMI if "action" in files else "").strip(),
        min_timeout_s=read_number("min_timeout"),
        max_timeout_s=read_number("max_timeout"),
        is_nowayout=files.get("nowayout", "").strip() in ("1", "Y"),
        is_alarm_only=bool(option_bits & ALARM_ONLY_OPTION) or files.get("action", "").strip() == "none",
    )


def whole_seconds(timeout_ms: int) -> int:
    """Return a timeout in whole seconds, rounded up, because drivers count in whole seconds."""
    return -(-timeout_ms // 1000)


def timeout_problem(limits: DriverLimits, timeout_ms: int) -> LocalizedText:
    """Return why the watchdog cannot be armed with this timeout, with the remedy, or "" if it can."""
    if limits.is_alarm_only:
        return alarm_only_problem()
    timeout_s = whole_seconds(timeout_ms)
    if timeout_s < limits.min_timeout_s:
        return _with_timeout_remedy(
            say("watchdog.time-short", least_s=limits.min_timeout_s, wanted_s=timeout_s), limits.min_timeout_s
        )
    if limits.max_timeout_s and timeout_s > limits.max_timeout_s:
        return _with_timeout_remedy(
            say("watchdog.time-long", most_s=limits.max_timeout_s, wanted_s=timeout_s), limits.max_timeout_s
        )
    return ""


def _with_timeout_remedy(problem: LocalizedText, supported_timeout_s: int) -> LocalizedText:
    return with_remedy(problem, say("watchdog.write-timeout", timeout_ms=supported_timeout_s * 1000))


def nowayout_problem(limits: DriverLimits, timeout_ms: int) -> LocalizedText:
    """Return a warning with a remedy if the watchdog cannot be disarmed, or "" if it can."""
    if not limits.is_nowayout:
        return ""
    return with_remedy(say("watchdog.not-disarmed", end_s=whole_seconds(timeout_ms)), say("watchdog.let-disarm"))


def expiries_to_reset(identity: str) -> int:
    """Return how often the watchdog may have to expire before it resets the machine. Intel's TCO timer can ignore its
    first expiry.
    """
    return 2 if identity == "iTCO_wdt" else 1


def noboot_in_log(records: Iterable[str]) -> bool | None:
    """Return whether softdog had `soft_noboot` when it was last loaded, or None if the kernel's log does not say."""
    values = [value for record in records if "soft_noboot" in record for value in _LOGGED_NOBOOT.findall(record)]
    return int(values[-1]) != 0 if values else None


def is_noboot_configured(command_line: str, modprobe_files: Iterable[str]) -> bool:
    """Return whether the kernel's command line or the files of modprobe set `soft_noboot`. The last value counts."""
    lines = (line.split() for text in modprobe_files for line in text.replace("\\\n", " ").splitlines())
    options = [argument for fields in lines if fields[:2] == ["options", "softdog"] for argument in fields[2:]]
    options += [argument for argument in command_line.split() if argument.startswith("softdog.")]
    values = [value for option in options for value in _NOBOOT.findall(option)]
    return bool(values) and values[-1] != "0"


def noboot_problem() -> LocalizedText:
    return with_remedy(say("watchdog.never-resets"), say("watchdog.let-reset"))


def alarm_only_problem() -> LocalizedText:
    return with_remedy(say("watchdog.alarm-only"), say("watchdog.use-another"))
