"""Set up two virtual machines with quorate's package and a file system on DRBD, as DRBD's guide does for Pacemaker."""

from __future__ import annotations

from pathlib import Path

from tests.machines.storage.machines import Machines, Trouble, shell_wait
from tests.machines.storage.stack import on_both

REPLICATION_CABLE = "san1"
WAIT_SECONDS = 240
_NODE = """set -e
cat > /run/quorate.deb; dpkg -i /run/quorate.deb; rm /run/quorate.deb
cat > /etc/drbd.d/data.res <<'R'
resource data {
  device /dev/drbd0;
  disk /dev/ubdb;
  meta-disk internal;
  net { protocol C; ping-int 3; ping-timeout 30; connect-int 3; }
  disk { fencing resource-only; }
  handlers {
    fence-peer "/usr/lib/drbd/crm-fence-peer.sh";
    after-resync-target "/usr/lib/drbd/crm-unfence-peer.sh";
  }
  on c1 { address 10.77.4.1:7788; }
  on c2 { address 10.77.4.2:7788; }
}
R
yes yes | drbdadm create-md data
drbdadm up data
mkdir -p /srv/data /etc/systemd/system/quorate.service.d
printf '[Unit]\\nAfter=laboratory.service\\n' > /etc/systemd/system/quorate.service.d/laboratory.conf
systemctl daemon-reload
"""
_FIRST_NODE = """set -e
drbdadm wait-connect data; drbdadm -- --clear-bitmap new-current-uuid data
drbdadm primary data; mkfs.ext4 -q -E nodiscard /dev/drbd0 64M; drbdadm secondary data
quorate init --force --cluster drbd --node c1=10.77.1.1,10.77.2.1 --node c2=10.77.1.2,10.77.2.2
# A busy host may stall a machine for seconds.
sed -i '/^token_ms/d; 1i token_ms = 5000\\nmanager_grace_ms = 40000' /etc/quorate/quorate.toml
quorate keygen --force
"""
_COPY_SETTINGS = """base64 -d | tar -C /etc -x && sed -i 's/^node = .*/node = "c2"/' /etc/quorate/quorate.toml"""
_CONFIGURATION = """crm configure <<'C'
primitive power-1 stonith:fence_laboratory params port=c1 pcmk_host_list=c1
primitive power-2 stonith:fence_laboratory params port=c2 pcmk_host_list=c2
property stonith-enabled=true stonith-action=off
rsc_defaults resource-stickiness=100
primitive drbd ocf:linbit:drbd params drbd_resource=data \\
  op monitor interval=9s role=Promoted timeout=60s op monitor interval=11s role=Unpromoted timeout=60s \\
  op start timeout=240s op promote timeout=120s op demote timeout=90s op notify timeout=90s op stop timeout=100s
clone drbd-clone drbd meta promotable=true promoted-max=1 clone-max=2 notify=true
primitive files ocf:heartbeat:Filesystem params device=/dev/drbd0 directory=/srv/data fstype=ext4 \\
  op monitor interval=60s timeout=60s op start timeout=90s op stop timeout=90s
colocation files-with-drbd inf: files drbd-clone:Promoted
order drbd-then-files Mandatory: drbd-clone:promote files:start
commit
C
"""
IS_MOUNTED = "[[ $(< /proc/mounts) = *' /srv/data '* ]]"


def drbd_shows(pattern: str) -> str:
    """Return the shell condition that /proc/drbd contains a glob pattern."""
    return f"[[ -e /proc/drbd && $(< /proc/drbd) = *{pattern}* ]]"


def wait(machines: Machines, node: str, what: str, condition: str) -> None:
    """Wait until a shell condition is true on a node. Raise `Trouble` on timeout."""
    if machines.ask(node, shell_wait(condition, WAIT_SECONDS))[0]:
        raise Trouble(f"timed out after {WAIT_SECONDS} s waiting on {node} until {what}")


def set_up(machines: Machines, package: Path) -> None:
    """Install the package on both machines, which must be running, and configure the cluster."""
    on_both(lambda node: machines.run(node, _NODE, data=package.read_bytes()))
    machines.run("c1", _FIRST_NODE)
    machines.run("c2", _COPY_SETTINGS, data=machines.run("c1", "tar -C /etc -c quorate | base64").encode())
    on_both(lambda node: machines.run(node, "systemctl enable -q quorate && sync && systemctl start quorate"))
    wait(machines, "c1", "both nodes are online", "[[ $(crm_mon -1) = *'Online: [ c1 c2 ]'* ]]")
    machines.run("c1", _CONFIGURATION)
