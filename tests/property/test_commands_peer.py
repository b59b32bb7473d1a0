"""The same generated command lines for Pacemaker 2.1's tools and for these: exit code, XML output, configuration afterwards.

Clusters are random; each runs through a simulated settling, so that there is a status to speak of. Skipped where the tools are
not installed. Runs in which the peer's tool crashes are left out. What differs on purpose (wording of failures, spellings of
Pacemaker 3) is in docs/commands.md and docs/compatibility.md; the lines here keep away from it.
"""

from __future__ import annotations

import os
import random
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from lxml import etree

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import captured
from quorate.tools.monitor import output_schema
from tests.property.cluster_shapes import shaped
from tests.property.test_scheduler import settled
from tests.waiting import PATIENCE_SECONDS

PLACE = Path("/usr/sbin")
SCHEMAS = output_schema.PLACE
LINES = 25  # for each command; QUORATE_PEER_LINES=1000 is a campaign
STAMPS = (
    "cib-last-written",
    "update-origin",
    "update-client",
    "update-user",
    "epoch",
    "num_updates",
    "crm_feature_set",
)
SECTIONS = "bans counts dc failcounts failures nodes operations options resources stack summary tickets times attributes".split()

pytestmark = pytest.mark.skipif(
    not os.access(PLACE / "crm_mon", os.X_OK), reason="Pacemaker's commands are not installed: 0 lines compared"
)


class Cluster:
    """A random cluster, and names to ask it for (a few that it does not have)."""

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


def cibadmin(of: Cluster) -> list[str]:
    id = of.rnd.choice(of.tops)
    resource = '<primitive id="{}" class="ocf" provider="pacemaker" type="Dummy"/>'
    action = of.rnd.choice(
        (
            ["-Q", "-o", of.rnd.choice(("resources", "nodes", "constraints", "status"))],
            ["-Q", "--xpath", f"//*[@id='{id}']"],
            ["-C", "-o", "resources", "-X", resource.format("new")],
            ["-C", "-o", "resources", "-X", resource.format(id)],
            ["-D", "--xpath", "//rsc_location"],
            ["-D", "-o", "constraints", "-X", '<rsc_order id="nosuch"/>'],
            ["-M", "--xpath", "//nosuch", "-X", resource.format("new")],
            ["-M", "-c", "-o", "resources", "-X", resource.format("new")],
        )
    )
    return ["cibadmin", *action]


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


def meaning(element: etree._Element) -> tuple[object, ...]:
    attributes = sorted((k, v) for k, v in element.attrib.items() if element.tag != "cib" or k not in STAMPS)
    children = tuple(meaning(child) for child in element if isinstance(child.tag, str))
    return (element.tag, tuple(attributes), (element.text or "").strip(), children)


def answer(text: str, code: int) -> object:
    """Without the times, the request and, where it failed, the wording."""
    if not text.lstrip().startswith("<"):
        return text.strip()
    root = etree.fromstring(text.encode())
    for name in ("request", "api-version"):
        root.attrib.pop(name, None)
    for update in root.iter("last_update"):
        update.attrib.clear()
    for errors in list(root.iter("errors")) if code else ():
        errors.clear()
    return meaning(root)


def peers(line: list[str], file: Path) -> tuple[int, str]:
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "CIB_file": str(file), "TZ": "UTC", "LC_ALL": "C.UTF-8"}
    done = subprocess.run(
        [PLACE / line[0], *line[1:]],
        env=environment,
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    return done.returncode, done.stdout


def ours(line: list[str], file: Path) -> tuple[int, str]:
    call, out, _ = captured(*line, environ={"CIB_file": str(file), "TZ": "UTC"}, cwd=str(file.parent))
    return pacemaker_commands.execute(call), out.getvalue()


@pytest.mark.parametrize("command", [crm_mon, crm_resource, crm_attribute, cibadmin, crm_ticket])
def test_the_same_answer_as_pacemaker(
    command: Callable[[Cluster], list[str]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TZ", "UTC")
    monkeypatch.setattr(
        output_schema, "PLACE", SCHEMAS
    )  # the other tests' setting has attributes that this Pacemaker does not know
    differ = []
    for seed in range(int(os.environ.get("QUORATE_PEER_LINES", LINES))):
        cluster = Cluster(seed)
        line = command(cluster)
        results = []
        for run in (peers, ours):
            file = tmp_path / "cib.xml"
            file.write_text(cluster.text)
            code, output = run(line, file)
            if code < 0:
                break
            results.append((code, answer(output, code), meaning(etree.parse(str(file)).getroot())))
        if len(results) == 2 and results[0] != results[1]:
            which = [
                word
                for word, left, right in zip(("code", "output", "configuration"), *results, strict=True)
                if left != right
            ]
            differ.append(f"{seed}: {' '.join(line)}: {', '.join(which)} {results[0][0]} {results[1][0]}")
    assert not differ, "\n".join(differ)
