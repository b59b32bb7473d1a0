"""Check ten times per second that no two controllers are registered to write to the same disk of the shelf.

A fenced controller stays registered until its partner has taken over. Two registrations therefore count only if both
controllers are reachable.
"""

from __future__ import annotations

import re

from .machines import Machines, Trouble, shell_wait

UNIT, REPORT = "rights", "/run/rights"
_PROGRAM = """
import glob, os, re, signal, socket, time

def is_reachable(name):
    number = {"c1": 1, "c2": 2}[name.rpartition(":")[2]]
    try:
        socket.create_connection((f"10.77.3.{number}", 22), 1).close()
    except OSError:
        return False
    return True

def report(*_):
    global looks, twice
    with open("/run/rights.new", "w") as file:
        print(f"{looks} looks, {twice} with two who may write", file=file)
    os.rename("/run/rights.new", "/run/rights")
    looks = twice = 0

signal.signal(signal.SIGUSR1, report)
places = glob.glob("/sys/kernel/config/target/core/iblock_0/d*/pr/res_pr_registered_i_pts")
looks = twice = 0
report()
while places:
    for place in places:
        try:
            file = os.open(place, os.O_RDONLY)
        except FileNotFoundError:  # the shelf is exporting this disk again
            continue
        found = set(re.findall(r"Node: ([^,\\s]+)", os.read(file, 4096).decode()))
        os.close(file)
        if len(found) > 1 and all(map(is_reachable, found)):
            twice += 1
            print(time.strftime("%H:%M:%S"), place.split("/")[-3], *sorted(found), flush=True)
    looks += 1
    time.sleep(0.1)
"""


class Rights:
    """Controls the program that samples the SCSI registrations on the shelf."""

    def __init__(self, machines: Machines) -> None:
        self._machines = machines

    def begin(self) -> None:
        """Start the sampling unless it is already running."""
        start = f"systemd-run -q --collect --unit {UNIT} python3 -IS /run/rights.py && {shell_wait(f'[ -e {REPORT} ]', 100)}"
        self._machines.run("shelf", f"cat > /run/rights.py; [ -e {REPORT} ] || {{ {start}; }}", data=_PROGRAM.encode())

    def count(self) -> int:
        """Return how often two controllers could write to one disk since the last call. Raise `Trouble` without
        samples.
        """
        script = (
            f"rm {REPORT}; systemctl kill --signal=USR1 {UNIT} && {shell_wait(f'[ -e {REPORT} ]', 100)}; cat {REPORT}"
        )
        output = self._machines.run("shelf", script)
        match = re.search(r"^(\d+) looks, (\d+) with", output, re.MULTILINE)
        if match is None or match[1] == "0":
            raise Trouble(f"the disk registrations were not sampled: {output.strip()[-1000:] or 'no output'}")
        return int(match[2])
