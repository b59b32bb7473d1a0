"""Machines as Debian installs them, with only what docs/storage.md says.

The other cases save time: udev ignores RAIDs and volumes there, and the client notices a dead path sooner than it does by default.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from .cases import begin, chosen, three
from .exports import SET, SHELF, Volume
from .files import Files
from .machines import CONTROLLERS, TOP, Trouble
from .rounds import Event, Rounds
from .stack import Stack, on_both, until

_DEBIAN = """set -e
cd /etc/udev/rules.d; rm -f 56-front.rules 63-md-raid-arrays.rules 64-md-raid-assembly.rules 69-lvm.rules 99-quiet.rules
printf 'HOMEHOST <system>\\nMAILADDR root\\n' > /etc/mdadm/mdadm.conf
echo 'local { }' > /etc/lvm/lvmlocal.conf
sed -i 's/event_activation = 0/# event_activation = 1/' /etc/lvm/lvm.conf
systemctl unmask -q lvm2-monitor blk-availability
systemctl enable -q lvm2-monitor blk-availability rtslib-fb-targetctl
"""
# "Prepare both controllers"
_PAGE = """set -e
modprobe -a dm_multipath iscsi_target_mod
echo 'AUTO -all' >> /etc/mdadm/mdadm.conf
update-initramfs -u
echo 'global { system_id_source = "uname" }' >> /etc/lvm/lvmlocal.conf
echo 'devices { global_filter = [ "a|^/dev/md|", "r|.*|" ] }' >> /etc/lvm/lvmlocal.conf
systemctl disable -q --now rtslib-fb-targetctl
sync
"""
# The defaults of open-iscsi and of the kernel, and the file of "Connect a client". It reads the page.
_CLIENT = """set -e
sed -i -E 's/(noop_out_interval|noop_out_timeout) = .*/\\1 = 5/; s/(replacement_timeout) = .*/\\1 = 120/' /etc/iscsi/iscsid.conf
sed -n '/^# .etc.multipath.conf/,/^```/p' | grep -v '^```' > /etc/multipath.conf
rm -f /etc/udev/rules.d/60-timeout.rules
udevadm control --reload
systemctl restart multipathd
"""


def bare(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """A set by iSCSI and one by NFS. Each takeover once, and a start after both controllers were off."""
    stack = rounds.stack
    if not stack.sets():
        _prepare(stack)
    disk = Volume(stack, SET, SHELF[:3], "lun")
    disk.has_default_times = True
    takeovers = begin(rounds, disk, Files(stack))
    doctor = ("the doctor", partial(_doctor, stack))
    events: list[tuple[str, Event]] = [
        doctor,
        *three(takeovers),
        ("standby", takeovers.standby),
        ("give back", takeovers.home),
    ]
    for name, event in chosen([*events, ("both off", partial(takeovers.both, "c1")), doctor], words):
        rounds.watch(name, event)


def _prepare(stack: Stack) -> None:
    machines = stack.machines
    on_both(lambda each: machines.run(each, _DEBIAN + _PAGE))
    for order in ("off", "on"):
        on_both(partial(machines.order, order))
    machines.run("client", _CLIENT, data=(TOP / "docs/storage.md").read_bytes())
    until("both controllers are online", lambda: stack.says("c1", "crm_mon -1", f"Online: [ {' '.join(CONTROLLERS)} ]"))


def _doctor(stack: Stack) -> None:
    """It finds nothing wrong with the files of the controllers."""
    said = stack.machines.ask("c1", "quorate doctor")[1]
    if "storage-" in said:
        raise Trouble(f"the doctor complains: {said}")
