"""The case `bare`: machines with Debian's default configuration, plus only what docs/recipes/storage.md prescribes.

The other cases are tuned for speed: udev ignores RAID arrays and volumes there, and the client detects a dead path
sooner than it does by default.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from .cases import basic_takeovers, select_events, start_writing
from .exports import SET, SHELF, Volume
from .files import Files
from .machines import CONTROLLERS, TOP, Trouble
from .rounds import Event, Rounds
from .stack import Stack, on_both, until

_DEBIAN_DEFAULTS = """set -e
cd /etc/udev/rules.d; rm -f 56-front.rules 63-md-raid-arrays.rules 64-md-raid-assembly.rules 69-lvm.rules 99-quiet.rules
printf 'HOMEHOST <system>\\nMAILADDR root\\n' > /etc/mdadm/mdadm.conf
echo 'local { }' > /etc/lvm/lvmlocal.conf
sed -i 's/event_activation = 0/# event_activation = 1/' /etc/lvm/lvm.conf
systemctl unmask -q lvm2-monitor blk-availability
systemctl enable -q lvm2-monitor blk-availability rtslib-fb-targetctl
"""
# The steps of "Prepare both controllers" in docs/recipes/storage.md.
_DOCUMENTED_SETUP = """set -e
modprobe -a dm_multipath iscsi_target_mod
echo 'AUTO -all' >> /etc/mdadm/mdadm.conf
update-initramfs -u
echo 'global { system_id_source = "uname" }' >> /etc/lvm/lvmlocal.conf
echo 'devices { global_filter = [ "a|^/dev/md|", "r|.*|" ] }' >> /etc/lvm/lvmlocal.conf
systemctl disable -q --now rtslib-fb-targetctl
sync
"""
# Restore the defaults of open-iscsi and the kernel, and install the multipath.conf of "Connect a client".
# The script reads docs/recipes/storage.md from its standard input.
_CLIENT = """set -e
sed -i -E 's/(noop_out_interval|noop_out_timeout) = .*/\\1 = 5/; s/(replacement_timeout) = .*/\\1 = 120/' /etc/iscsi/iscsid.conf
sed -n '/^# .etc.multipath.conf/,/^```/p' | grep -v '^```' > /etc/multipath.conf
rm -f /etc/udev/rules.d/60-timeout.rules
udevadm control --reload
systemctl restart multipathd
"""


def bare(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """Run each kind of takeover once with an iSCSI set and an NFS set, then start again after both controllers were
    off.
    """
    stack = rounds.stack
    if not stack.sets():
        _prepare(stack)
    disk = Volume(stack, SET, SHELF[:3], "lun")
    disk.has_default_times = True
    takeovers = start_writing(rounds, disk, Files(stack))
    doctor = ("the doctor", partial(_check_doctor, stack))
    events: list[tuple[str, Event]] = [
        doctor,
        *basic_takeovers(takeovers),
        ("standby", takeovers.standby),
        ("give back", takeovers.bring_home),
    ]
    for name, event in select_events([*events, ("both off", partial(takeovers.power_off_both, "c1")), doctor], words):
        rounds.run_event(name, event)


def _prepare(stack: Stack) -> None:
    """Undo the lab's tuning, apply the documented settings, and power-cycle both controllers."""
    machines = stack.machines
    on_both(lambda controller: machines.run(controller, _DEBIAN_DEFAULTS + _DOCUMENTED_SETUP))
    for action in ("off", "on"):
        on_both(partial(machines.order, action))
    machines.run("client", _CLIENT, data=(TOP / "docs/recipes/storage.md").read_bytes())
    until(
        "both controllers are online", lambda: stack.prints("c1", "crm_mon -1", f"Online: [ {' '.join(CONTROLLERS)} ]")
    )


def _check_doctor(stack: Stack) -> None:
    """Require that `quorate doctor` reports no storage problem on the controllers."""
    output = stack.machines.ask("c1", "quorate doctor")[1]
    if "storage-" in output:
        raise Trouble(f"`quorate doctor` reports a storage problem: {output}")
