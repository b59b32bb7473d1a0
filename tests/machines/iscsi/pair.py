"""Sets up two nodes whose only fence device is the persistent reservation of a disk on the lab's iSCSI target."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

from tests.machines.storage.machines import CONTROLLERS, Trouble, other_than, shell_wait
from tests.machines.vms.guest.block_writer import BLOCK_BYTES
from tests.machines.vms.lab import run_directory
from tests.machines.vms.site import Site, address_of

from .disk import BLOCKS, PROBE, SERVICE, WRITERS

IMAGES = {"quorate": "fencing", "pacemaker": "fencing-pacemaker"}
DEVICES = {"scsi": "/dev/shelf/d0", "mpath": "/dev/mapper/mpatha"}
_KEYS = {"c1": "a1", "c2": "a2"}  # fence_scsi derives its keys by itself.
_TARGETS = {"scsi": 'pcmk_host_list="c1 c2"', "mpath": 'pcmk_host_map="c1:{c1};c2:{c2}"'.format(**_KEYS)}
_SECOND_PORTAL = address_of("shelf")
_PREPARE_SHELF = f"""set -e; cd /sys/kernel/config/target/iscsi/*/tpgt_1
rm lun/lun_[1-7]/d[1-7]; rmdir lun/lun_[1-7]; mkdir np/{_SECOND_PORTAL}:3260"""
_MULTIPATH_CONF = "defaults {{\n user_friendly_names yes\n find_multipaths no\n reservation_key 0x{key}\n}}\n"
# The machines' kernel has no handler for ALUA.
_MULTIPATH_DEVICES = 'devices {\n device {\n vendor LIO-ORG\n product .*\n hardware_handler "0"\n }\n}\n'
_ADD_SECOND_PATH = f"""modprobe -a dm-multipath dm-service-time
iscsiadm -m node -p {_SECOND_PORTAL} --login
systemctl start multipathd
{shell_wait("set -- /sys/block/dm-0/slaves/*; [ $# = 2 ]", 60)} || exit"""
# The script is a Python program, and these machines are too slow to run it every second. The reset is put off, so that
# only the reservation can stop the writes of a fenced node.
_WATCHDOG_CONF = "interval = 50\nretry-timeout = 900\n"
_RESERVATION_CONFLICT = "Invalid exchange"  # The kernel reports it as EBADE.


class Pair:
    """One stack with one of the agents. The stack does not start at boot. Every method raises `Trouble` if it fails."""

    def __init__(self, stack: str, agent: str, cpu_offset: int) -> None:
        self._stack, self._agent, self._device = stack, agent, DEVICES[agent]
        self.site = Site(f"{stack}-{agent}", IMAGES[stack], CONTROLLERS, cpu_offset)
        self.disk_file = run_directory(self.site.name) / "shelf.disk1"

    def set_up(self) -> None:
        site = self.site
        site.boot(["shelf"])
        site.run("shelf", _PREPARE_SHELF)
        with ThreadPoolExecutor() as pool:
            list(pool.map(self._set_up_node, CONTROLLERS))
        site.say("the nodes see the disk")
        if self._stack == "quorate":
            site.start_quorate()
            site.run_on_all("systemctl disable -q --no-reload quorate && sync")
        else:
            site.start_pacemaker()
            site.run_on_all("systemctl disable -q --no-reload corosync pacemaker && sync")
        delay = "priority=1\nproperty priority-fencing-delay=15s" if self._stack == "pacemaker" else ""
        site.configure(
            f"primitive disk stonith:fence_{self._agent} params devices={self._device} {_TARGETS[self._agent]} "
            "meta provides=unfencing\n"
            f"primitive {SERVICE} systemd:{SERVICE} op start timeout=100s op stop timeout=100s "
            f"meta resource-stickiness=100 {delay}"
        )
        site.wait_until_online()
        site.say("the cluster is configured")

    def favor(self, node: str) -> None:
        """Let the node win the next fence race, by giving it a resource with a higher priority than the service."""
        self.site.configure(
            "primitive ballast ocf:heartbeat:Dummy meta priority=10\n"
            f"location ballast-home ballast -inf: {other_than(node)}"
        )
        self.site.wait(node, "the ballast runs", "[ -e /run/resource-agents/Dummy-ballast.state ]")
        self.site.wait_until_online(node)

    def reboot(self, node: str) -> None:
        self.site.machines.order("off", node)
        self.site.boot([node])
        self._attach_disk(node)

    def start_stack(self, node: str) -> None:
        self.site.run(node, f"systemctl start {self._stack}")

    def expect_conflict(self, node: str) -> None:
        """Check that the node can read the disk, and that the reservation is what refuses its write."""
        dd = f"timeout 60 dd bs={BLOCK_BYTES} count=1"
        self.site.wait(node, "it can read the disk", f"{dd} if={self._device} iflag=direct of=/dev/null", 60)
        code, output = self.site.machines.ask(node, f"LC_ALL=C {dd} if=/dev/zero of={self._device} oflag=direct")
        if not code or _RESERVATION_CONFLICT not in output:
            raise Trouble(f"{node} is fenced, but its write met no reservation conflict: {output.strip()}")

    def format_logs(self) -> str:
        script = f"timeout 20 crm_mon -1; sg_persist -nk /dev/shelf/d0; journalctl -n 60 -u {self._stack} -u multipathd"
        nodes = filter(self.site.is_on, CONTROLLERS)
        return "\n".join(f"--- {node}\n{self.site.machines.ask(node, script)[1]}" for node in nodes)

    def _set_up_node(self, node: str) -> None:
        self.site.boot([node])
        files = {
            f"/etc/systemd/system/{writer}.service": "[Service]\nStandardError=append:/run/%N.errors\n"
            f"ExecStart=/usr/bin/python3 -IS /laboratory/block_writer.py {self._device} {BLOCKS[node, writer]}\n"
            for writer in WRITERS
        }
        files["/etc/watchdog.conf"] = _WATCHDOG_CONF
        if self._agent == "mpath":
            files["/etc/multipath.conf"] = _MULTIPATH_CONF.format(key=_KEYS[node]) + _MULTIPATH_DEVICES
        script = "".join(f"cat >{path} <<'END'\n{text}END\n" for path, text in files.items())
        link = f"mkdir -p /etc/watchdog.d; ln -s /usr/share/cluster/fence_{self._agent}_check /etc/watchdog.d"
        self.site.run(node, f"set -e\n{script}{link}")
        self._attach_disk(node)

    def _attach_disk(self, node: str) -> None:
        paths = _ADD_SECOND_PATH if self._agent == "mpath" else ""
        # Without `|| exit`, `set -e` would end such a wait at its first pause.
        wait = shell_wait(f"[ -b {self._device} ]", 60)
        self.site.run(node, f"set -e\n{paths}\n{wait} || exit\nsystemctl start {PROBE} watchdog")
