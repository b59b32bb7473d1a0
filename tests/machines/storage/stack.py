"""From bare machines to a cluster of two controllers, by the way that docs/storage.md describes, and what it says of its sets."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .install import archive, archive_of, install
from .machines import CONTROLLERS, Machines, Trouble, waiting

if TYPE_CHECKING:
    from .exports import Export

PATIENCE_SECONDS = 900.0  # a machine here takes a hundred times as long to start a program as a controller does
SERVICE = "/etc/systemd/system/quorate.service.d/laboratory.conf"
MADE = "/etc/laboratory-made"
OWN_DISKS, MORE_DISKS = 8, 4  # the shelf has the first ones; three sets and their new disks need more

_SHELF = f"""set -e
modprobe loop
for number in $(seq {OWN_DISKS} {OWN_DISKS + MORE_DISKS - 1}); do
    core=/sys/kernel/config/target/core/iblock_0/d$number loop=/dev/loop$((number - {OWN_DISKS}))
    lun=/sys/kernel/config/target/iscsi/iqn.2000-01.lab:shelf/tpgt_1/lun/lun_$number
    [ ! -e $core ] || continue
    truncate -s 1G /var/disk$number; losetup $loop /var/disk$number
    mkdir $core $lun; echo udev_path=$loop > $core/control; echo $loop > $core/udev_path; echo 1 > $core/enable
    printf 5e1f000%x $number > $core/wwn/vpd_unit_serial; echo 1 > $core/attrib/emulate_model_alias
    cat ${{core%/*}}/d0/attrib/optimal_sectors > $core/attrib/optimal_sectors; ln -s $core $lun/d$number
done
"""
# md copies slowly, so that a rebuild lasts through some takeovers. `Disks.hurry` ends that for one array.
_CONTROLLER = f"""set -e
mkdir -p $(dirname {SERVICE})
cat > {SERVICE} <<'U'
[Unit]
# which logs in at the shelf
After=laboratory.service
[Service]
ExecStartPre=+/bin/sh -c 'modprobe md_mod; echo 20 | tee /proc/sys/dev/raid/speed_limit_m?? > /dev/null'
U
# Else it logs in under each name that the controller has as an initiator, and each disk appears twice after a boot.
sed -i 's/-m discovery -t/-m discovery -I default -t/' /usr/local/sbin/laboratory-start
iscsiadm -m session --rescan > /dev/null
systemctl daemon-reload
systemctl enable -q quorate
"""
_SETTINGS = """set -e
quorate init --force --cluster storage --node c1=10.77.1.1,10.77.2.1 --node c2=10.77.1.2,10.77.2.2
sed -i '1i manager_grace_ms = 40000' /etc/quorate/quorate.toml # a busy host may let a machine wait for long
printf '\\n[watchdog]\\ndevice = "/dev/watchdog1"\\ntimeout_ms = 60000\\n' >> /etc/quorate/quorate.toml
quorate keygen --force
"""
# A fenced controller stays off until the client is served again: here its start would take the processor away from the takeover.
_POWER = """crm configure <<'C'
primitive power-1 stonith:fence_laboratory params port=c1 pcmk_host_list=c1
primitive power-2 stonith:fence_laboratory params port=c2 pcmk_host_list=c2
property stonith-enabled=true stonith-action=off
commit
C
"""
# The client notices a dead path after 1 + 1 + 1 seconds at most, and client_silence lies between 1 and 1 + 1. It waits for an answer for
# 120 s instead of Linux's 30, and hold_limit is half of that: on a busy host a takeover of these machines takes as long.
_CLIENT = """set -e
sed -i 's/noop_out_interval = .*/noop_out_interval = 1/; s/noop_out_timeout = .*/noop_out_timeout = 1/' /etc/iscsi/iscsid.conf
sed 's/fast_io_fail_tmo .*/fast_io_fail_tmo 1/' /laboratory/multipath.conf > /etc/multipath.conf
rule='ACTION=="add", SUBSYSTEM=="scsi", ATTR{type}=="0", ATTR{timeout}="120"'
echo "$rule" > /etc/udev/rules.d/60-timeout.rules
udevadm control --reload
printf '%s\\n' dm-multipath dm-round-robin sd_mod sg nfs nfsv4 > /etc/modules-load.d/client.conf
systemctl restart systemd-modules-load
systemctl enable -q --now multipathd iscsid
"""
_PATHS = """shopt -s nullglob
paths() { for state in /sys/class/iscsi_session/*/state; do read -r word < $state; [ "$word" = LOGGED_IN ] || return; done; }
"""
# The server ends with quorate, so it is always of the installed release.
_STATUS = f"""exec 2> /dev/null; [ -e /run/quorate ] || exit
if ! exec 3< /dev/tcp/127.0.0.1/7001; then
    cat > /run/status_server.py
    systemd-run -q --collect --unit status-server -p PartOf=quorate.service /opt/quorate/bin/python3 -I /run/status_server.py 7001
    {waiting(": < /dev/tcp/127.0.0.1/7001", 30)} && exec 3< /dev/tcp/127.0.0.1/7001 || exit
fi
read -rd '' -u 3 said; printf %s "$said"
"""
Told = dict[str, Any]


def until(what: str, is_so: Callable[[], bool], seconds: float = PATIENCE_SECONDS) -> float:
    """How long it took. Raises Trouble."""
    began = time.clock_gettime(time.CLOCK_BOOTTIME)
    while not is_so():
        if time.clock_gettime(time.CLOCK_BOOTTIME) - began > seconds:
            raise Trouble(f"not in {seconds:.0f} s: {what}")
        time.sleep(1)
    return time.clock_gettime(time.CLOCK_BOOTTIME) - began


def on_both(do: Callable[[str], object]) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(do, CONTROLLERS))


class Stack:
    """`exports`: the sets to which the client writes."""

    def __init__(self, machines: Machines) -> None:
        self.machines = machines
        self.exports: list[Export] = []
        self._boots: dict[str, str] = {}

    def says(self, machine: str, command: str, text: str) -> bool:
        code, said = self.machines.ask(machine, command)
        return code == 0 and text in said

    def wait(self, machine: str, what: str, condition: str) -> None:
        """A shell waits there: a command of quorate would take the processor away from a takeover, and the client waits."""
        until(what, lambda: self.machines.ask(machine, waiting(condition, 60))[0] == 0)

    def sets(self, *asked: str) -> dict[str, Told]:
        """What `quorate storage status` says, by set, on the first of these controllers that says anything."""
        for each in asked or CONTROLLERS:
            code, said = self.machines.ask(
                each, _STATUS, data=Path(__file__).with_name("status_server.py").read_bytes()
            )
            if code == 0 and said:
                return {told["set"]: told for told in json.loads(said)["sets"]}
        return {}

    def serves(self, controller: str = "", *, alone: bool = False) -> bool:
        """Whether clients reach all sets by this one first, or by any, and, unless `alone`, by the other one too."""
        found = self.sets(*[controller] if controller else [])
        for export in self.exports:
            told = found.get(export.name)
            if told is None or not export.is_served(told, alone=alone) or controller not in ("", told["node"]):
                return False
            export.node = told["node"]
        return True

    def is_back(self, controller: str = "") -> bool:
        """Clients have both ways, after all that is off was switched on: somebody may have been fenced a moment ago."""
        for each in CONTROLLERS:
            self.machines.order("on", each)
        return self.serves(controller)

    def await_paths(self) -> None:
        """After a controller was off, until the client has logged in there again, for two minutes at most."""
        for each in CONTROLLERS:
            self.machines.order("on", each)
        self.machines.ask("client", _PATHS + waiting("paths", 120))

    def was_off(self, controller: str) -> bool:
        """Since this was asked last."""
        code, said = self.machines.ask(controller, "cat /proc/sys/kernel/random/boot_id")
        before = self._boots.get(controller)
        self._boots[controller] = said if code == 0 else ""
        return code != 0 or before not in (None, said)

    def make(self, say: Callable[[str], None], release: str = "") -> None:
        """`release`: a commit that is installed in place of this checkout. A laboratory that was kept is taken as it is."""
        self.machines.up()
        say("shelf, controllers and client are up")
        if self.machines.ask("client", f"[ -e {MADE} ]")[0] == 0:
            return
        data = archive_of(release) if release else archive()
        self.machines.run("shelf", _SHELF)
        on_both(lambda each: install(self.machines, each, data))
        on_both(lambda each: self.machines.run(each, _CONTROLLER))
        self._make_cluster()
        self.machines.run("client", f"{_CLIENT}touch {MADE}; sync")
        say("both controllers are in the cluster")

    def _make_cluster(self) -> None:
        self.machines.run("c1", _SETTINGS)
        if token_ms := os.environ.get("TOKEN_MS"):  # for a host that is so busy that machines stand still for a second
            self.machines.run("c1", f"sed -i '/^token_ms/d; 1i token_ms = {int(token_ms)}' /etc/quorate/quorate.toml")
        keys = self.machines.run("c1", "tar -C /etc -c quorate | base64")
        change = """sed -i 's/^node = .*/node = "c2"/' /etc/quorate/quorate.toml"""
        self.machines.run("c2", f"base64 -d | tar -C /etc -x && {change}", data=keys.encode())
        on_both(lambda each: self.machines.run(each, "quorate check && sync && systemctl start quorate"))
        until("both controllers are online", lambda: self.says("c1", "crm_mon -1", "Online: [ c1 c2 ]"))
        self.machines.run("c1", _POWER)
