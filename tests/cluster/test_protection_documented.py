"""Run the commands of the three arbiters' pages, and of the recipe without a fence device, on lab nodes.

The lab has no systemd, SSH, kernel modules, BMCs or shared block devices. `STAND_INS` replaces the first three, and
`Site.localize` names what replaces the others. Everything else runs as the page has it.
"""

from __future__ import annotations

import dataclasses
import os
import re
import shutil
import tempfile
from collections.abc import Sequence
from pathlib import Path

import pytest

from quorate.lab import LaboratoryError
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.quorate import BIN, HOME
from tests import REPO_ROOT
from tests.machines import postgresql
from tests.machines.transcript import BOTH, Block, find_missing_line, read_transcript
from tests.waiting import until

from .live import LiveLab, add_cleanup, plan_cluster, retrying

pytestmark = pytest.mark.namespaces

PAIR = ("n1", "n2")
PATIENCE_S = 150
QUORUM_DISK = "/var/lib/quorum-disk"
STAND_INS = f"""
cd {HOME}
PATH=$PATH:{BIN}
modprobe() {{ test "$*" = softdog -a -e /dev/watchdog; }}
scp() {{ echo "scp $*"; }}
systemctl() {{
    case $* in
    "enable --now quorate-arbiter" | "enable --now quorate-witness")
        $3 check
        mkdir -p /run/$3
        RUNTIME_DIRECTORY=/run/$3 setsid $3 run </dev/null >>/var/log/boot-0.log 2>&1 &
        until ss -Hltn | grep -q ':548[02] '; do kill -0 $!; sleep 0.1; done ;;
    *) command systemctl "$@" ;;
    esac
}}
"""
TUTORIAL = f"""
primitive fence-n1 stonith:fence_laboratory params pcmk_host_list=n1 op monitor interval=60s
primitive fence-n2 stonith:fence_laboratory params pcmk_host_list=n2 op monitor interval=60s
primitive vip ocf:heartbeat:IPaddr2 params ip={VIRTUAL_IP} cidr_netmask=24 op monitor interval=10s
location fence-n1-placement fence-n1 -inf: n1
location fence-n2-placement fence-n2 -inf: n2
rsc_defaults resource-stickiness=100
"""
LOCK_STEP, DISK_STEP, FAILOVER_STEP = "Add the lock service", "Variant: a quorum disk", "Test a failover"


class Site:
    """The running cluster `db`, without resources, and a third machine if the page needs one."""

    def __init__(self, lab: LiveLab, nodes: Sequence[str], shared: Path) -> None:
        self.lab, self.nodes, self.shared, self.stack = lab, nodes, shared, QuorateStack()

    def shell(self, machine: str, script: str) -> str:
        return self.lab.run(machine, ["sh", "-e", "-c", STAND_INS + script], timeout=PATIENCE_S).stdout

    def localize(self, script: str) -> str:
        for documented, local in (
            ("10.0.0.100", VIRTUAL_IP),
            ("/dev/disk/by-id/scsi-QUORUM-part1", QUORUM_DISK),
            ("/dev/disk/by-id/scsi-SHARED fstype=ext4", f"{self.shared} fstype=none options=bind"),
            (f"/usr/lib/postgresql/{postgresql.DOCUMENTED_VERSION}/bin", postgresql.bin_directory()),
            ("fence_ipmilan", "fence_laboratory"),
            ('ip = "10.0.9.$i"', 'port = "n$i"'),
        ):
            script = script.replace(documented, local)
        return script

    def follow(self, block: Block) -> None:
        """Run a block on its machines. A block with documented output only reads, and is repeated until it matches."""
        script = self.localize(block.script)
        for machine in self.nodes if block.machine == BOTH else (block.machine,):
            if block.output:
                self._await_output(machine, script, block.output)
                continue
            for arguments in re.findall(r"^scp -p (.*)$", self.shell(machine, script), re.MULTILINE):
                self._copy(machine, *arguments.split())
            if "systemctl restart" in script:
                self.stack.wait_until_online(self.lab, self.nodes)

    def _await_output(self, machine: str, script: str, documented: str) -> None:
        def check_output() -> bool:
            printed = self.shell(machine, script)
            if missing := find_missing_line(documented, printed):
                raise LaboratoryError(f"{missing!r} is not in:\n{printed}")
            return True

        until(retrying(check_output), "the documented output appears", seconds=PATIENCE_S)

    def _copy(self, machine: str, *paths: str) -> None:
        node, target = paths[-1].split(":")
        for source in paths[:-1]:
            mode, _, content = self.shell(machine, f"stat -c %a {source}; cat {source}").partition("\n")
            path = target + os.path.basename(source) if target.endswith("/") else target
            self.lab.run(node, ["install", "-m", mode, "/dev/stdin", path], input=content)

    def create_database(self) -> None:
        """Create the data on the shared disk, as the tutorial does."""
        shutil.chown(self.shared, "postgres")
        self.shell(
            "n1", f"cd /; runuser -u postgres -- {postgresql.bin_directory()}/initdb --no-sync {self.shared}/15/main"
        )
        for node in self.nodes:
            self.shell(node, "install -d -o postgres /var/lib/postgresql /run/postgresql /var/log/postgresql")


def running_site(nodes: Sequence[str], third: str = "", init_options: str = "") -> Site:
    stack = QuorateStack()
    machines = (*nodes, third) if third else tuple(nodes)
    plan = plan_cluster(stack, machines, like_production=True, observe=[VIRTUAL_IP])
    hosts = "".join(f"{plan.address(name)} {name} {name}.example.net\n" for name in machines)
    files = {
        **plan.files,
        "/etc/hosts": (f"127.0.0.1 localhost\n{hosts}", 0o644),
        "/etc/modules-load.d/other.conf": ("", 0o644),
        "/etc/postgresql/15/main/postgresql.conf": ("data_directory = '/var/lib/postgresql/15/main'\n", 0o644),
    }
    del files["/etc/quorate/quorate.toml"]
    agents = {name: f"{REPO_ROOT}/agents/fence/{name}" for name in ("fence_quorate_disk", "fence_quorate_witness")}
    shared = tempfile.mkdtemp()
    add_cleanup(lambda: shutil.rmtree(shared))
    plan = dataclasses.replace(
        plan,
        boot=plan.boot[1:],
        files=files,
        sbin=plan.sbin | agents,
        keep_paths=(*plan.keep_paths, shared),
        watchdog="/dev/watchdog",
    )
    lab = LiveLab(plan)
    site = Site(lab, nodes, Path(shared))
    lab.power_on()
    disk = Path(lab.directory, "quorum-disk")
    disk.write_bytes(bytes(1024 * 1024))
    members = " ".join(f"--node {node}={plan.address(node)}" for node in nodes)
    for node in nodes:
        os.link(disk, Path(lab.directory, node, "lib", os.path.basename(QUORUM_DISK)))
        site.shell(node, f"quorate init --cluster db {members} {init_options}; systemctl enable --now quorate")
    stack.wait_until_online(lab, nodes)
    return site


def read_page(name: str) -> list[Block]:
    return read_transcript((REPO_ROOT / "docs" / name).read_text())


@pytest.mark.parametrize(
    ("page", "third", "kind"),
    [("lock-service", "lock", "lock"), ("quorum-disk", "", "disk"), ("witness", "witness", "witness")],
)
def test_an_arbiter_is_added_to_the_running_cluster(page: str, third: str, kind: str) -> None:
    blocks = read_page(f"setup/{page}.md")
    assert any(block.script.endswith("quorate arbiters --try\n") for block in blocks)
    site = running_site(PAIR, third, "--token-ms 1000")
    site.lab.run("n1", ["crm", "-w", "configure", "load", "update", "-"], input=TUTORIAL)
    site.stack.wait_until_running(site.lab, "n1", ["vip"])
    for block in blocks:
        site.follow(block)

    def has_arbiter(node: str) -> bool:
        settings = site.lab.read(node, "/etc/quorate/quorate.toml")
        return f'kind = "{kind}"' in settings and not re.search(r"^two_node = true", settings, re.MULTILINE)

    until(lambda: all(map(has_arbiter, PAIR)), "both nodes have written their file")
    assert "Failed" not in site.shell("n1", "crm_resource --wait; crm status")
    holdings = site.lab.address_holdings(VIRTUAL_IP).values()
    assert [holding.end for node_holdings in holdings for holding in node_holdings] == [None]


@pytest.mark.soak
@pytest.mark.parametrize("variant", ["lock", "three", "disk"])
def test_the_database_fails_over_without_a_fence_device(variant: str) -> None:
    if not postgresql.is_installed():
        pytest.skip("PostgreSQL is not installed")
    page = read_page("recipes/no-fence-device.md")
    arbiter_step = {"lock": LOCK_STEP, "three": "", "disk": DISK_STEP}[variant]
    common = [block for block in page if block.heading not in (LOCK_STEP, DISK_STEP)]
    position = next(index for index, block in enumerate(page) if block.heading == LOCK_STEP)
    *before, after = [*common[:position], *(b for b in page if b.heading == arbiter_step), *common[position:]]
    assert (after.heading, after.machine) == (FAILOVER_STEP, "n2")
    nodes = (*PAIR, "n3") if variant == "three" else PAIR
    site = running_site(nodes, "lock" if variant == "lock" else "")
    site.create_database()
    for block in before:
        site.follow(block)
    if variant == "disk":  # A node without a network would keep the disk's vote.
        site.lab.unplug_power("n1")
    else:
        site.lab.expect_fencing("n1")
        site.lab.cut("n1")
    site.follow(after)
    assert not site.lab.pids("n1", "postgres")
