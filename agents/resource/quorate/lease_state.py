"""The state file of ocf:quorate:lock. The keeper writes it, and the actions learn from it whether the lock is held.

A keeper outlives an upgrade, so the file's name and fields are an interface between releases.
"""

import json
import os
import time

from ocf_contract import GENERIC, NOT_RUNNING, SUCCESS

MS = 1_000_000


def now():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


class State:
    """The keeper's state file, which does not survive a reboot.

    `is_held` in it says whether the lock is held. `asked_at` is when the last granted request was sent, in nanoseconds
    of CLOCK_BOOTTIME.
    """

    def __init__(self, path):
        self.path = path

    def read(self):
        """Return the state, or None if the file is missing or invalid."""
        try:
            with open(self.path) as file:
                record = json.load(file)
            return record if isinstance(record, dict) and isinstance(record.get("pid"), int) else None
        except FileNotFoundError:
            return None
        except ValueError:
            return None

    def write(self, **fields):
        temporary = f"{self.path}.new"
        with open(temporary, "w") as file:
            json.dump(fields, file)
        os.rename(temporary, self.path)

    def remove(self):
        try:
            os.unlink(self.path)
        except FileNotFoundError:
            pass


def started_at(pid):
    """Return the start time of a process in clock ticks since boot, or None if it does not exist or has exited."""
    try:
        with open(f"/proc/{pid}/stat") as file:
            fields = file.read().rpartition(")")[2].split()
    except OSError:
        return None
    return None if fields[0] in "ZX" else int(fields[19])


def is_keeper_alive(record):
    return record is not None and started_at(record["pid"]) == record.get("started")


def problem_of(record, configuration):
    """Return the OCF code and the exit reason for the content of the state file.

    SUCCESS means that the lock is held.
    """
    if record is None:
        return NOT_RUNNING, ""
    if not is_keeper_alive(record):
        return NOT_RUNNING, "the process that renews the lock has ended"
    if not record.get("is_held"):
        return GENERIC, record.get("reason") or "the lock could not be renewed"
    if now() >= record["asked_at"] + configuration.give_up_ms * MS:
        return GENERIC, "the process that renews the lock does not run in time"
    return SUCCESS, ""
