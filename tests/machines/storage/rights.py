"""Who may write to the shelf's disks, looked at ten times a second while something happens: there are never two who may.

A controller that was fenced stays registered until the other one has taken its place. So two count only if both are there.
"""

from __future__ import annotations

import re

from .machines import Machines, Trouble, waiting

UNIT, SAID = "rights", "/run/rights"
_PROGRAM = """
import glob, os, re, signal, socket, time

def is_there(name):
    number = {"c1": 1, "c2": 2}[name.rpartition(":")[2]]
    try:
        socket.create_connection((f"10.77.3.{number}", 22), 1).close()
    except OSError:
        return False
    return True

def tell(*_):
    global looks, twice
    with open("/run/rights.new", "w") as file:
        print(f"{looks} looks, {twice} with two who may write", file=file)
    os.rename("/run/rights.new", "/run/rights")
    looks = twice = 0

signal.signal(signal.SIGUSR1, tell)
places = glob.glob("/sys/kernel/config/target/core/iblock_0/d*/pr/res_pr_registered_i_pts")
looks = twice = 0
tell()
while places:
    for place in places:
        try:
            file = os.open(place, os.O_RDONLY)
        except FileNotFoundError:  # the shelf offers this disk anew
            continue
        found = set(re.findall(r"Node: ([^,\\s]+)", os.read(file, 4096).decode()))
        os.close(file)
        if len(found) > 1 and all(map(is_there, found)):
            twice += 1
            print(time.strftime("%H:%M:%S"), place.split("/")[-3], *sorted(found), flush=True)
    looks += 1
    time.sleep(0.1)
"""


class Rights:
    def __init__(self, machines: Machines) -> None:
        self._machines = machines

    def begin(self) -> None:
        """Unless somebody looks already."""
        start = f"systemd-run -q --collect --unit {UNIT} python3 -IS /run/rights.py && {waiting(f'[ -e {SAID} ]', 100)}"
        self._machines.run("shelf", f"cat > /run/rights.py; [ -e {SAID} ] || {{ {start}; }}", data=_PROGRAM.encode())

    def count(self) -> int:
        """How often two might have written to a disk since this was asked last. Raises Trouble."""
        ask = f"rm {SAID}; systemctl kill --signal=USR1 {UNIT} && {waiting(f'[ -e {SAID} ]', 100)}; cat {SAID}"
        said = self._machines.run("shelf", ask)
        found = re.search(r"^(\d+) looks, (\d+) with", said, re.MULTILINE)
        if found is None or found[1] == "0":
            raise Trouble(f"nobody has looked at the rights to the disks: {said.strip()[-1000:] or 'it said nothing'}")
        return int(found[2])
