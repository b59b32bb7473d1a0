"""Set up two virtual machines with a file system on DRBD, as DRBD's guide does for Pacemaker."""

from __future__ import annotations

import textwrap

from tests.machines.installation.guide import DOCS, code_blocks
from tests.machines.vms.site import MOUNT_POINT, Site

REPLICATION_CABLE = "san1"
BAN = "drbd-fence-by-handler-data-drbd-clone"
_RESOURCE_FILE = """set -e
cat > /etc/drbd.d/data.res <<'R'
resource data {{
  device /dev/drbd0;
  disk /dev/ubdb;
  meta-disk internal;
  net {{ protocol C; ping-int 3; ping-timeout 30; connect-int 4; timeout 35; }}
{fencing}  on c1 {{ address 10.77.4.1:7788; }}
  on c2 {{ address 10.77.4.2:7788; }}
}}
R
yes yes | drbdadm create-md data
drbdadm up data
mkdir -p {mount_point}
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


def fencing_sections(policy: str) -> str:
    """Return the sections of docs/recipes/postgresql-drbd.md with this fencing policy, and with a resync rate that suits the machines."""
    (sections,) = code_blocks((DOCS / "recipes/postgresql-drbd.md").read_text(), "Set-up", "text")
    before, after = sections.split("fencing resource-and-stonith;")
    return textwrap.indent(f"{before}fencing {policy}; c-plan-ahead 0; resync-rate 50M;{after}", "  ")


def create_drbd(site: Site, policy: str, fill: str = "") -> None:
    """Create the DRBD resource with this fencing policy, and a file system on it. The script `fill` adds its files."""
    site.run_on_all(_RESOURCE_FILE.format(fencing=fencing_sections(policy), mount_point=MOUNT_POINT))
    site.run("c1", _FORMAT.format(mount_point=MOUNT_POINT, fill=fill))


def has_ban(site: Site, node: str) -> bool:
    return BAN in site.run(node, "cibadmin -Q -o constraints")
