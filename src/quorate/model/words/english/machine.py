"""Problems that `quorate check` finds on a machine, each followed by its remedy.

A problem is printed after the file, setting or program that it concerns, and "it" refers to that. In keys, "groups" are
control groups.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-file": "there is no such file",
    "write-settings": "write one with `quorate init`, fetch it with `quorate join`, or name it by QUORATE_CONFIG",
    "unread": "cannot be read ({error})",
    "correct-place": "correct its permissions or its path",  # remedy for "unread"
    "be-root": "run as root",
    # These three are inserted as {who} into the three messages after them.
    "of-user": "belongs to {user}",
    "open-to-all": "is world-writable",
    "open-to-group": "is writable by the group {group}",
    "names-commands": "{who}, and the file names commands that run as root",
    "state-open": "{path} {who}, who can change what this node relies on",
    "program-open": "{program} {who}, and runs as root",
    "correct-rights": "correct its permissions",
    "no-accounts": "these users or groups are missing: {names:row}",
    "no-groups": (
        "cgroup v2 is not mounted here, so quorate knows only the main process of each service, and others may "
        "survive a stop"
    ),
    "groups-read-only": (
        "control groups are mounted read-only here, so quorate knows only the main process of each service, and "
        "others may survive a stop"
    ),
    "mount-groups": "mount cgroup2 writable (in Docker: --cgroupns=private and a writable /sys/fs/cgroup), and restart quorate",
    "kernel-lacks": "Linux {release} refuses the system call {call} ({error}), which quorate needs",
    "use-newer-kernel": "use Linux 5.3 or later, and allow this call if a container or a unit filters it",
    "python-lacks": "{path} was built without {names}, which quorate needs",
    "use-other-python": "install quorate with a complete Python that was built for Linux 5.3 or later, such as the distribution's",
    "make-accounts": "create them: `quorate setup`",
    "other-name": (
        "this machine's host name is {here}, but the file says {node}; agents that use the host name may be confused"
    ),
    "make-equal": "make them equal",
    "key-changes": "the key is being changed from epoch {older} to {newer}",  # a key's epoch is its number
    "finish-key": "`quorate key status` shows which nodes have it, `quorate keygen --finish` completes the change",
    # This and the following entries are about programs that interfere with the cluster after an operating system
    # update.
    "needrestart-restarts": "it restarts the unit quorate after an update of a library, which moves all services of this node",
    "let-it-reload": "let it call `quorate reload`",
    "dnf-reboots": "it reboots this node without asking the cluster, perhaps together with the others",
    "reboot-never": "write `reboot = never` into /etc/dnf/automatic.conf, and reboot with `quorate update`",
    # This and the next: an automatic updater would reboot all nodes together. quorate can delay each reboot until it is
    # that node's turn.
    "reboots-at-once": "it reboots all nodes at the same time, and systemd-logind lets a reboot wait for its turn for only {seconds} s",
    "no-updater": "it reboots all nodes at the same time, and the unit that lets a reboot wait for its turn does not run",
    "let-reboots-wait": "let the reboots wait",
    "drops-addresses": "it removes virtual IPs when it is restarted, for example after an update ({name})",
    "keep-all-addresses": "let it keep them, with these commands",
    "keep-addresses": (
        "let it keep them, with these commands (an IPv6 address with preferred_lft=0 needs `yes` instead of "
        "`static`, which is safe only without DHCP)"
    ),
    # This and the following entries are about addresses and ports.
    "strange-address": "{address} is not an address of this machine",
    "configure-address": "configure it on an interface or correct addresses",
    "port-in-use": "port {port} of {address} is in use by another program (`ss -ulpn 'sport = :{port}'` shows it)",
    "free-port": "stop it or choose another port on all nodes",
    "port-refused": "port {port} of {address} may not be used by this user",
    "choose-high-port": "run as root or choose a port above 1023",
    "port-unusable": "{address} port {port} cannot be used ({error})",
    "no-broadcast": "{address} is not a broadcast address here (`ip address` shows them as brd)",
    "correct-broadcast": "correct broadcast",
    "group-unreachable": "{group} cannot be reached by the interface of {address} ({error})",
    "switch-multicast-on": 'enable multicast there (`ip link set DEVICE multicast on`) or use kind = "udp"',
    "write-any-address": "write 0.0.0.0 to listen on all addresses",
    "console-port-in-use": "port {port} is in use by another program (`ss -tlnp 'sport = :{port}'` shows it)",
    "choose-another": "choose another",
    "certificate-unread": "{path} cannot be read",
    "correct-certificate": "correct the path, or leave certificate and certificate_key out",
    # This and the next three are about serial links.
    "load-serial-driver": "correct devices or load the driver",
    "not-serial": "{device} is not a serial device",
    "correct-devices": "correct devices",
    "device-refused": "{device} is not readable and writable by this user",
    "no-directory": "{path} is not a directory",  # This and the following entries are about directories.
    "name-another": "choose another path",
    "make-or-name-another": "create it or choose another path",
    "directory-refused": "{path} is not writable by this user",
    "path-long": "the path is too long for sockets (more than {most} bytes with their names)",
    "shorten-path": "shorten it",
    "same-directory": "is the same directory as state_dir",
    # remedy for "same-directory": separate them
    "part-directories": "one must survive a reboot and the other must not",
    "no-program": "{program} cannot be executed",
    "install-program": "install it or correct the path",
    "no-watchdog": "{device}: {error}, so nothing resets this node if it hangs, although the other nodes rely on that",
    "load-watchdog": (
        "load the driver (`modprobe softdog` if there is no hardware watchdog) and make sure that it is loaded at boot"
    ),
    "not-watchdog": "{device}: is not a device",
    "correct-watchdog": "correct it under [watchdog]",
    "arbiter-untried": "could not be tested ({error})",
    "try-arbiters": "see `quorate arbiters --try`",
    "no-corosync": "corosync is not installed",
    "write-conf": "`quorate init --engine corosync` writes one",
    "no-corosync-key": "there is no key file",
    "make-corosync-key": "corosync-keygen makes one, the same for all nodes",
    "write-into": "write into {file}",
    "make-it": "create it",
    # Problems of a storage controller, which is one of two nodes that share RAIDs (storage sets). A front is the device
    # through which a volume is exported.
    # LVM does not mark the owner of a volume group
    "no-owner": "a volume group does not show which controller owns it, so an administrator may activate it on both",
    "filter-narrow": "global_filter keeps LVM from scanning the RAIDs of the storage sets",
    "filter-wide": "LVM scans every disk, and treats the volume groups on the clients' volumes as its own",
    "write-filter": "write into {file}, with the disks of this machine's own groups",
    "udev-reads": (
        "no rule keeps udev from reading the fronts of volumes: one that waits during a takeover blocks udev, and "
        "everything that waits for it"
    ),
    "assembles-all": (
        "this controller assembles every RAID that it sees at boot, even one that runs on the other controller"
    ),
    "name-own-raids": "name the machine's own RAIDs in ARRAY lines, add this line, and run `update-initramfs -u`",
    "no-reservations": "{path} is missing: LIO answers clients' reservations with an error, though it applies them",
    "reservations-offered": (
        "this volume accepts SCSI reservations, which hold on one controller only: a client that relied on them would "
        "not be protected"
    ),
    "refuse-reservations": (
        "unless a client needs them, refuse them. FRONT is the volume's VolumeFront resource. If that is set already, "
        "move all sets away and put the node into standby for a moment"
    ),
    "reservations-used": (
        "a client has reserved this volume or registered a key. The other controller does not know that, and a restart "
        "forgets it, so a fenced client can write"
    ),
    "fence-clients-otherwise": (
        "if several clients share the volume, fence them by other means. Then refuse reservations, which lifts the "
        "present ones. FRONT is the volume's VolumeFront resource"
    ),
    "mirror-split": (
        "the mirror is split: one half is {first}, and the other is {second}. Each has run without the other, and may "
        "have writes that the other lacks"
    ),
    "choose-half": (
        "decide which half's changes to give up, and back it up. Zero all disks of that half, which are VICTIMS below. "
        "Never use `--re-add` or `--force`, which can mix the two halves"
    ),
    "mirror-unknown": "it is unknown whether an md mirror is split: {error}",
    "examine-mirror": "check the disks, and run this as root",
    "old-commands": (
        "{names:several} still {names:belongs|belong} to the old stack, "
        "so DRBD's fence handler and monitoring checks do not reach quorate"
    ),
    "no-commands": "cibadmin is missing, so DRBD's fence handler and monitoring checks do not reach quorate",
    "old-units": "{names:several} {names:is|are} not masked, and could start a second cluster stack beside quorate",
    "old-unit-names": "stopping or disabling {names:several} can report success, but has no effect on quorate",
    "take-unit-names": (
        "let the old unit names control quorate on that node. This stops nothing, but first remove any automation that "
        "keeps those units stopped or disabled, because it would then stop or disable quorate"
    ),
    "complete-switch": "complete the switch on that node, which stops nothing",
    "remove-corosync": "remove the package corosync, then link quorate's commands",
    "remove-old-packages": "remove Pacemaker's packages, then link quorate's commands",
    "link-commands": "link quorate's commands",
}
