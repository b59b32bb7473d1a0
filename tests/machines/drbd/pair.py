"""Set up two virtual machines with a file system on DRBD, as DRBD's guide does for Pacemaker."""

from __future__ import annotations

import re

from tests.machines.vms.recipe import read_recipe
from tests.machines.vms.site import MOUNT_POINT, Site

REPLICATION_CABLE = "san1"
BAN = "drbd-fence-by-handler-data-drbd-clone"
# DRBD's default timeouts are too short for these machines, and its default resync rate is too low.
TUNE_DRBD = """cat >/etc/drbd.d/global_common.conf <<END
global { usage-count no; udev-always-use-vnr; }
common {
  net { ping-int 3; ping-timeout 30; connect-int 4; timeout 35; }
  disk { c-plan-ahead 0; resync-rate 50M; }
}
END
"""
_FORMAT = """set -e
drbdadm wait-connect data; drbdadm -- --clear-bitmap new-current-uuid data
drbdadm primary data; mkfs.ext4 -q -E nodiscard /dev/drbd0 256M
mount /dev/drbd0 {mount_point}
{fill}
cd /; umount {mount_point}; drbdadm secondary data
"""
# The monitors are rare, because each takes seconds in these machines. The group `service` must begin with the resource `files`.
DRBD_CONFIGURATION = f"""rsc_defaults resource-stickiness=100
primitive drbd ocf:linbit:drbd params drbd_resource=data \\
  op monitor interval=121s role=Promoted timeout=60s op monitor interval=31s role=Unpromoted timeout=60s \\
  op start timeout=240s op promote timeout=120s op demote timeout=90s op notify timeout=90s op stop timeout=100s
clone drbd-clone drbd meta promotable=true promoted-max=1 clone-max=2 notify=true
primitive files ocf:heartbeat:Filesystem params device=/dev/drbd0 directory={MOUNT_POINT} fstype=ext4 \\
  op monitor interval=300s timeout=60s op start timeout=90s op stop timeout=90s
{{group}}
colocation service-with-drbd inf: service drbd-clone:Promoted
order drbd-then-service Mandatory: drbd-clone:promote service:start
"""
IS_MOUNTED = f"[[ $(< /proc/mounts) = *' {MOUNT_POINT} '* ]]"


def drbd_shows(pattern: str) -> str:
    """Return the shell condition that /proc/drbd contains a glob pattern."""
    return f"[[ -e /proc/drbd && $(< /proc/drbd) = *{pattern}* ]]"


IN_SYNC = drbd_shows("cs:Connected*ds:UpToDate/UpToDate")


def _resource_script(policy: str) -> str:
    """Return the recipe's commands that create the DRBD resource, with this fencing policy."""
    block = read_recipe("postgresql-drbd", {"/dev/sdb": "/dev/ubdb"})[0]
    script = re.sub(r"apt-get .*\n", "", block.script)  # not every image has PostgreSQL
    before, after = script.split("fencing resource-and-stonith;")
    return f"{before}fencing {policy};{after}"


def create_drbd(site: Site, policy: str, fill: str = "") -> None:
    """Create the DRBD resource with this fencing policy, and a file system on it. The script `fill` adds its files."""
    site.run_on_all(f"set -e\n{TUNE_DRBD}{_resource_script(policy)}mkdir -p {MOUNT_POINT}")
    site.run("c1", _FORMAT.format(mount_point=MOUNT_POINT, fill=fill))


def has_ban(site: Site, node: str) -> bool:
    return BAN in site.run(node, "cibadmin -Q -o constraints")
