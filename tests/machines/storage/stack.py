"""Set up a cluster of two storage controllers as docs/recipes/storage.md describes, and query the status of its sets."""

from __future__ import annotations

import json
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING, Any

from tests import waiting

from .install import archive, archive_of, install
from .machines import CONTROLLERS, Machines, Trouble, shell_wait

if TYPE_CHECKING:
    from .exports import Export

TIMEOUT_SECONDS = 900.0  # these machines start a program a hundred times more slowly than real controllers
SERVICE = "/etc/systemd/system/quorate.service.d/laboratory.conf"
SETUP_MARKER = "/etc/laboratory-made"
OWN_DISKS, MORE_DISKS = 8, 4  # the shelf boots with OWN_DISKS; three sets and their replacement disks need more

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
# md is throttled, so that a rebuild lasts for several takeovers. `Disks.finish_sync` lifts the limit for one array.
_CONTROLLER = f"""set -e
mkdir -p $(dirname {SERVICE})
cat > {SERVICE} <<'U'
[Unit]
# laboratory.service logs in to the shelf.
After=laboratory.service
[Service]
ExecStartPre=+/bin/sh -c 'modprobe md_mod; echo 20 | tee /proc/sys/dev/raid/speed_limit_m?? > /dev/null'
U
# Otherwise it logs in under each of the controller's initiator names, and each disk appears twice after a boot.
sed -i 's/-m discovery -t/-m discovery -I default -t/' /usr/local/sbin/laboratory-start
iscsiadm -m session --rescan > /dev/null
systemctl daemon-reload
systemctl enable -q quorate
"""
_SETTINGS = """set -e
quorate init --force --token-ms 1000 --cluster storage --node c1=10.77.1.1,10.77.2.1 --node c2=10.77.1.2,10.77.2.2
sed -i '1i manager_grace_ms = 40000' /etc/quorate/quorate.toml # a busy host may stall a machine for a long time
printf '\\n[watchdog]\\ndevice = "/dev/watchdog1"\\ntimeout_ms = 60000\\n' >> /etc/quorate/quorate.toml
quorate keygen --force
"""
# A fenced controller stays off until the client is served again. Its boot would take CPU time from the takeover.
_POWER = """crm configure <<'C'
primitive power-1 stonith:fence_laboratory params port=c1 pcmk_host_list=c1
primitive power-2 stonith:fence_laboratory params port=c2 pcmk_host_list=c2
property stonith-enabled=true stonith-action=off
commit
C
"""
# The client detects a dead path within 1 + 1 + 1 seconds, and client_silence lies between 1 and 1 + 1 seconds.
# Its SCSI timeout is 120 s instead of Linux's 30 s, and hold_limit is half of that, because a takeover of these
# machines can take that long on a busy host.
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
# Query the status server, and start it first if needed. It stops with quorate, so it always runs the installed release.
_STATUS = f"""exec 2> /dev/null; [ -e /run/quorate ] || exit
if ! exec 3< /dev/tcp/127.0.0.1/7001; then
    cat > /run/status_server.py
    systemd-run -q --collect --unit status-server -p PartOf=quorate.service /opt/quorate/bin/python3 -I /run/status_server.py 7001
    {shell_wait(": < /dev/tcp/127.0.0.1/7001", 30)} && exec 3< /dev/tcp/127.0.0.1/7001 || exit
fi
read -rd '' -u 3 said; printf %s "$said"
"""
SetStatus = dict[str, Any]


def until(what: str, condition: Callable[[], bool], seconds: float = TIMEOUT_SECONDS, pause: float = 1) -> None:
    """Wait like `tests.waiting.until`, but raise `Trouble`, which the programs that drive machines report."""
    try:
        waiting.until(condition, f"waiting until {what}", pause=pause, seconds=seconds)
    except waiting.WaitTimeout as timeout:
        raise Trouble(str(timeout)) from None


def on_both(action: Callable[[str], object]) -> None:
    """Call `action` for both controllers in parallel."""
    with ThreadPoolExecutor() as pool:
        list(pool.map(action, CONTROLLERS))


class Stack:
    """The cluster on the two controllers. `exports` holds the sets that the client writes to."""

    def __init__(self, machines: Machines) -> None:
        self.machines = machines
        self.exports: list[Export] = []
        self._boots: dict[str, str] = {}

    def prints(self, machine: str, command: str, text: str) -> bool:
        """Return whether the command succeeds and prints `text`."""
        code, output = self.machines.ask(machine, command)
        return code == 0 and text in output

    def wait(self, machine: str, what: str, condition: str) -> None:
        """Wait for a shell condition on a machine.

        Polling with a quorate command would take CPU time from a takeover, and so lengthen the client's pause.
        """
        until(what, lambda: self.machines.ask(machine, shell_wait(condition, 60))[0] == 0)

    def sets(self, *controllers: str) -> dict[str, SetStatus]:
        """Return `quorate storage status` by set, from the first of these controllers that answers (default: both)."""
        for controller in controllers or CONTROLLERS:
            code, output = self.machines.ask(
                controller, _STATUS, data=Path(__file__).with_name("status_server.py").read_bytes()
            )
            if code == 0 and output:
                return {status["set"]: status for status in json.loads(output)["sets"]}
        return {}

    def serves(self, controller: str = "", *, alone: bool = False) -> bool:
        """Return whether `controller`, or by default any controller, serves all sets, and update each set's `node`.

        Unless `alone` is set, the sets must also be reachable through the partner.
        """
        statuses = self.sets(*[controller] if controller else [])
        for export in self.exports:
            status = statuses.get(export.name)
            if status is None or not export.is_served(status, alone=alone) or controller not in ("", status["node"]):
                return False
            export.node = status["node"]
        return True

    def is_back(self, controller: str = "") -> bool:
        """Return whether the client has both paths.

        First power both controllers on, as one may just have been fenced.
        """
        for node in CONTROLLERS:
            self.machines.order("on", node)
        return self.serves(controller)

    def await_paths(self) -> None:
        """Power both controllers on, and wait up to two minutes until the client has logged in to both again."""
        for controller in CONTROLLERS:
            self.machines.order("on", controller)
        self.machines.ask("client", _PATHS + shell_wait("paths", 120))

    def was_off(self, controller: str) -> bool:
        """Return whether the controller is off or has rebooted since the last call."""
        code, boot_id = self.machines.ask(controller, "cat /proc/sys/kernel/random/boot_id")
        before = self._boots.get(controller)
        self._boots[controller] = boot_id if code == 0 else ""
        return code != 0 or before not in (None, boot_id)

    def make(self, say: Callable[[str], None], release: str = "") -> None:
        """Start the machines and set up the cluster. A lab that an earlier run kept is used as it is.

        `release` is a commit to install instead of this checkout.
        """
        self.machines.up()
        say("shelf, controllers and client are up")
        if self.machines.ask("client", f"[ -e {SETUP_MARKER} ]")[0] == 0:
            return
        data = archive_of(release) if release else archive()
        self.machines.run("shelf", _SHELF)
        on_both(lambda controller: install(self.machines, controller, data))
        on_both(lambda controller: self.machines.run(controller, _CONTROLLER))
        self._make_cluster()
        self.machines.run("client", f"{_CLIENT}touch {SETUP_MARKER}; sync")
        say("both controllers are in the cluster")

    def _make_cluster(self) -> None:
        self.machines.run("c1", _SETTINGS)
        if token_ms := os.environ.get("TOKEN_MS"):  # for a host so busy that machines stall for a second
            self.machines.run("c1", f"sed -i '/^token_ms/d; 1i token_ms = {int(token_ms)}' /etc/quorate/quorate.toml")
        keys = self.machines.run("c1", "tar -C /etc -c quorate | base64")
        change = """sed -i 's/^node = .*/node = "c2"/' /etc/quorate/quorate.toml"""
        self.machines.run("c2", f"base64 -d | tar -C /etc -x && {change}", data=keys.encode())
        on_both(lambda controller: self.machines.run(controller, "quorate check && sync && systemctl start quorate"))
        until("both controllers are online", lambda: self.prints("c1", "crm_mon -1", "Online: [ c1 c2 ]"))
        self.machines.run("c1", _POWER)
