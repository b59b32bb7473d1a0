"""Random command lines for comparing quorate's commands with Pacemaker's. Shared with test_commands_peer.py."""

from __future__ import annotations

import random
from pathlib import Path

from lxml import etree

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.property.cluster_shapes import shaped
from tests.property.scheduler_helpers import settled

LINES = 25  # command lines per command; set QUORATE_PEER_LINES=1000 for a long run

SECTIONS = "bans counts dc failcounts failures nodes operations options resources stack summary tickets times attributes".split()


class Cluster:
    """A random cluster and the names to use in commands. A few of the names that it picks do not exist."""

    def __init__(self, seed: int) -> None:
        self.rnd = random.Random(f"commands {seed}")
        root = settled(shaped(seed, 1 + seed % 4))
        self.text = etree.tostring(root).decode().replace("fencing-enabled", "stonith-enabled")
        self.nodes = [str(node.get("uname")) for node in root.iterfind("configuration/nodes/node")]
        self.resources = [str(each.get("id")) for each in root.iter("primitive", "group", "clone", "bundle")]
        self.tops = [str(each.get("id")) for each in root.iterfind("configuration/resources/*")]

    def one(self, names: list[str]) -> str:
        return "nosuch" if self.rnd.random() < 0.08 else self.rnd.choice(names)

    def some(self, *options: list[str]) -> list[str]:
        return [word for option in options if self.rnd.random() < 0.3 for word in option]


def crm_mon(of: Cluster) -> list[str]:
    sections = ",".join(of.rnd.sample(SECTIONS, 2))
    return ["crm_mon", "--output-as=xml"] + of.some(
        ["-n"],
        ["-r"],
        ["-D"],
        ["-Q"],
        ["-f"],
        ["-o"],
        ["-c"],
        ["-L"],
        [f"--node={of.one(of.nodes)}"],
        [f"--resource={of.one(of.resources)}"],
        [f"--include={sections}"],
        [f"--exclude={of.rnd.choice(SECTIONS)}"],
    )


def crm_resource(of: Cluster) -> list[str]:
    resource, node = of.one(of.resources), of.one(of.nodes)
    places = of.some(["--node", node], ["--force"])
    action = of.rnd.choice(
        (
            ["--list"],
            ["--list-raw"],
            ["--list-operations", "--node", node],
            ["--list-all-operations"],
            ["-r", resource, "--locate"],
            ["-r", resource, "--query-xml"],
            ["-r", resource, "--get-property", "type"],
            ["-r", resource, "--constraints"],
            ["-r", of.one(of.tops), "--set-parameter", "priority", "--meta", "--parameter-value", "3"],
            ["-r", resource, "--delete-parameter", "priority", "--meta"],
            ["-r", resource, "--ban", "--node", node],
            ["-r", resource, "--clear", *places],
            ["--clear", "--expired", "--node", node],
            ["-r", resource, "--move", *places],
        )
    )
    return ["crm_resource", *action, "--output-as=xml"]


def crm_attribute(of: Cluster) -> list[str]:
    where = of.rnd.choice(
        (["-t", "crm_config"], ["-t", "nodes"], ["-t", "status"], ["-l", "forever"], ["-l", "reboot"], ["-z"])
    )
    name = of.rnd.choice(("rack", "cpu", "batch-limit", "new", "stonith-enabled"))
    action = of.rnd.choice((["-G"], ["-G", "-d", "dflt"], ["-v", "5"], ["-v", "5", "-s", "own-set"], ["-D"]))
    return ["crm_attribute", *where, "-N", of.one(of.nodes), "-n", name, *action, "--output-as=xml"]


def crm_ticket(of: Cluster) -> list[str]:
    ticket = ["-t", of.rnd.choice(("T1", "T2"))]
    action = of.rnd.choice(
        (
            ["--info"],
            ["--details"],
            ["--raw"],
            ["--info", *ticket],
            ["--query-xml"],
            ["--query-xml", *ticket],
            ["--constraints"],
            ["--standby", *ticket],
            ["--activate", *ticket],
            ["--cleanup", "--force", *ticket],
            ["-G", "granted", *ticket],
            ["-S", "expires", "-v", "5", *ticket],
            ["-D", "last-granted", *ticket],
            ["-r", "--force", "-S", "owner", "-v0", "-S", "expires", "-v", "7", "-S", "term", "-v4", *ticket],
            ["-s", "-D", "owner", *ticket],
        )
    )
    return ["crm_ticket", *action]


def ours(line: list[str], file: Path) -> tuple[int, str]:
    call, out, _ = capturing_invocation(*line, environ={"CIB_file": str(file), "TZ": "UTC"}, cwd=str(file.parent))
    return pacemaker_commands.execute(call), out.getvalue()
