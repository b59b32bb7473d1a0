"""`check_driver.py IDENTITY` runs in the virtual machine, and checks quorate's handling of the loaded driver."""

from __future__ import annotations

import sys
import time
from pathlib import Path

from quorate.base import watchdog_sysfs
from quorate.host.watchdog.device import WatchdogError, open_watchdog
from quorate.model.self_fencing.watchdog_driver import IPMI, DriverLimits, expiries_to_reset

DEVICE = Path("/dev/watchdog")
IPMI_PARAMETERS = Path("/sys/module/ipmi_watchdog/parameters")
TIMEOUT_MS = 3_000


def read_limits() -> DriverLimits:
    return watchdog_sysfs.read_limits(watchdog_sysfs.find_directory(DEVICE.stat().st_rdev))


def check_ipmi_parameters() -> None:
    (IPMI_PARAMETERS / "nowayout").write_text("1")
    assert read_limits().is_nowayout
    (IPMI_PARAMETERS / "nowayout").write_text("0")
    (IPMI_PARAMETERS / "action").write_text("none")
    try:
        open_watchdog(DEVICE, TIMEOUT_MS)
    except WatchdogError as error:
        print(error)
    else:
        sys.exit("a watchdog with action=none was accepted")
    (IPMI_PARAMETERS / "action").write_text("reset")


def main(identity: str) -> None:
    if "emulated_watchdog=" not in Path("/proc/cmdline").read_text():
        sys.exit("This arms the machine's watchdog, so it runs only in the guest of `make soak ONLY=watchdog-drivers`.")
    limits = read_limits()
    print(limits)
    assert (limits.identity, limits.is_nowayout, limits.is_alarm_only) == (identity, False, False)
    if identity == IPMI:
        check_ipmi_parameters()
        assert int((IPMI_PARAMETERS / "pretimeout").read_text())
    watchdog = open_watchdog(DEVICE, TIMEOUT_MS)
    assert (watchdog.name, watchdog.timeout_ms) == (identity, TIMEOUT_MS)
    assert identity != IPMI or not int((IPMI_PARAMETERS / "pretimeout").read_text())
    watchdog.feed()
    time.sleep(TIMEOUT_MS / 1000 - 1)  # The machine must survive a stall that is shorter than the timeout.
    watchdog.disarm()
    time.sleep(expiries_to_reset(identity) * TIMEOUT_MS / 1000 + 1)  # A disarmed watchdog must not strike.


if __name__ == "__main__":
    main(sys.argv[1])
