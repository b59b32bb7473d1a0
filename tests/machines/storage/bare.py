"""The case `bare`: machines with Debian's default configuration, plus only what docs/recipes/storage.md prescribes.

The other cases are tuned for speed: udev ignores RAID arrays and volumes there, and the client detects a dead path
sooner than it does by default.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from tests.machines.installation.guide import DOCS, code_blocks

from .cases import basic_takeovers, select_events, start_writing
from .exports import SET, SHELF, Volume
from .files import Files
from .machines import CONTROLLERS, Trouble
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
# Restore the defaults of open-iscsi and the kernel.
CLIENT_DEFAULTS = """set -e
sed -i -E 's/(noop_out_interval|noop_out_timeout) = .*/\\1 = 5/; s/(replacement_timeout) = .*/\\1 = 120/' /etc/iscsi/iscsid.conf
rm -f /etc/udev/rules.d/60-timeout.rules
udevadm control --reload
"""
_DISABLE_TARGETCLI = "systemctl disable -q --now rtslib-fb-targetctl\nsync\n"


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
    page = (DOCS / "recipes/storage.md").read_text()
    (controller_setup,) = code_blocks(page, "Prepare both controllers", "sh")
    multipath_setup, _ = code_blocks(page, "Connect an iSCSI client", "sh")
    on_both(lambda controller: machines.run(controller, _DEBIAN_DEFAULTS + controller_setup + _DISABLE_TARGETCLI))
    for action in ("off", "on"):
        on_both(partial(machines.order, action))
    machines.run("client", CLIENT_DEFAULTS + multipath_setup)
    until(
        "both controllers are online", lambda: stack.prints("c1", "crm_mon -1", f"Online: [ {' '.join(CONTROLLERS)} ]")
    )


def _check_doctor(stack: Stack) -> None:
    """Require that `quorate doctor` reports no storage problem on the controllers."""
    output = stack.machines.ask("c1", "quorate doctor")[1]
    if "storage-" in output:
        raise Trouble(f"`quorate doctor` reports a storage problem: {output}")
