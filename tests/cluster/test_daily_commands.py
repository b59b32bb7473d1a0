"""The daily commands against healthy and broken targets: none claims what did not happen, and none warns without cause.

Each cell begins with the service `shop` on n1. Where it really runs is read from the nodes, not from the cluster.
"""

from __future__ import annotations

import re
import shlex
import shutil
from pathlib import Path
from typing import NamedTuple

import pytest

from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import Configuration, cluster_properties, fence_device_primitive
from tests.machines.parity.workloads import BOOT_SYSTEMD, JOURNALD_CONF
from tests.terminal import run_in_terminal
from tests.waiting import until

from .live import LiveLab, plan_cluster, start_cluster

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(not Path("/lib/systemd/systemd-journald").exists(), reason="systemd is not installed"),
]

NODES = ("n1", "n2")
AGENTS = "/usr/lib/ocf/resource.d"
AGENT = """#!/bin/sh
refuse() { echo "ocf-exit-reason:$1" >&2; exit 1; }
case $1 in
meta-data) cat <<END
<resource-agent name="Shop" version="1"><version>1.1</version>
<parameters><parameter name="colour"><content type="string"/></parameter></parameters><actions>
<action name="start" timeout="20s"/><action name="stop" timeout="20s"/><action name="validate-all" timeout="20s"/>
<action name="monitor" timeout="20s" interval="10s"/></actions></resource-agent>
END
;;
monitor) test -e /run/serving || exit 7;;
stop) rm -f /run/serving;;
start|validate-all)
    [ "$OCF_RESKEY_colour" != typo ] || refuse "typo is no colour"
    [ $1 = start ] || exit 0
    [ ! -e /run/broken ] || refuse "the stock is gone"
    echo 1 >/run/serving;;
*) exit 3;;
esac
"""
UNIT = """[Unit]
DefaultDependencies=no
[Service]
ExecStart=/bin/sh -c 'if [ -e /run/broken ]; then sleep 0.5; exit 3; fi; echo $$$$ >/run/serving; exec sleep 9999'
ExecStopPost=/bin/rm -f /run/serving
"""
UNIT_FILES = "/etc/systemd/system/shop.service /run/systemd/system/shop.service"
REPAIR = f"""rm -f /run/broken
kill -0 $(cat /run/serving) || rm -f /run/serving
[ -e /run/systemd/system/shop.service ] || {{ tee {UNIT_FILES} </etc/shop.unit; systemctl daemon-reload; }}"""
PRIMITIVES = {
    "agent": "primitive shop ocf:test:Shop params colour=red op monitor interval=10s",
    "unit": "primitive shop systemd:shop op monitor interval=10s",
}


class Target(NamedTuple):
    kind: str = "agent"
    damage: tuple[tuple[str, str], ...] = ()  # (node, shell command)
    foreseen: tuple[str, ...] = ()  # the requests that must be objected to beforehand
    reason: str = ""  # what such an objection, or the report of an outage, must name


BREAK_BOTH = (("n1", "touch /run/broken"), ("n2", "touch /run/broken"))
TARGETS = {
    "healthy": Target(),
    "other_in_standby": Target("agent", (("n1", "crm_standby -N n2 -v on"),), ("ban", "standby"), "standby"),
    "forgotten_ban": Target(
        "agent", (("n1", "crm configure location old shop -inf: n2"),), ("ban", "standby"), "constraint.* old"
    ),
    "start_fails": Target("agent", BREAK_BOTH, (), "the stock is gone"),
    "healthy_unit": Target("unit"),
    "missing_unit": Target(
        "unit", (("n2", f"rm {UNIT_FILES}; systemctl daemon-reload"),), ("move", "ban", "standby"), "unit|installed"
    ),
    "dying_unit": Target("unit", BREAK_BOTH, (), "status 3"),
}


class Request(NamedTuple):
    words: str  # for the crm shell
    healthy_nodes: str  # where the service runs afterwards in a healthy cluster
    before: str = ""  # what it undoes


REQUESTS = {
    "start": Request("resource start shop", "n1", "crm resource stop shop"),
    "stop": Request("resource stop shop", ""),
    "restart": Request("resource restart shop", "n1"),
    "move": Request("resource move shop n2", "n2"),
    "ban": Request("resource ban shop n1", "n2"),
    "clear": Request("resource clear shop", "n1", "crm resource ban shop n1"),
    "standby": Request("node standby n1", "n2"),
    "online": Request("node online n1", "n1", "crm_standby -N n1 -v on"),
    "parameter": Request("resource param shop set colour blue", "n1"),
    "typo": Request("resource param shop set colour typo", ""),
}
OTHER_SPELLINGS = (
    ("restart", "crm_resource --restart -r shop"),
    ("move", "crm_resource --move -r shop -N n2"),
    ("ban", "crm_resource --ban -r shop -N n1"),
    ("standby", "crm_standby -N n1 -v on"),
    ("standby", "crm_attribute -N n1 -n standby -v on"),
    ("typo", "crm_resource -r shop -p colour -v typo"),
)
# pcs reads the output of the commands that it runs, so these cannot ask.
PCS_SPELLINGS = (("restart", "pcs resource restart shop"), ("ban", "pcs resource ban shop n1"))
# Pacemaker and pcs print this with every ban.
BAN_NOTICE = re.compile(r"(WARNING: Creating rsc_|Warning: Creating )location constraint.*")
CLAIM = re.compile(r"shop (?:runs? on (n\d)|(?:is|are) stopped)")
QUESTION = re.compile(r"\(y/[nN]\)")


class Cell(NamedTuple):
    target: str
    request: str
    command: str
    is_typed: bool

    def __str__(self) -> str:
        return f"{self.target}:{self.command.replace(' ', '_')}:{'typed' if self.is_typed else 'script'}"


def list_cells() -> list[Cell]:
    spellings = [(name, f"crm {wait}{request.words}") for name, request in REQUESTS.items() for wait in ("", "--wait ")]
    ways = [(*spelling, is_typed) for spelling in (*spellings, *OTHER_SPELLINGS) for is_typed in (False, True)]
    ways += [(*spelling, False) for spelling in PCS_SPELLINGS]
    return [
        Cell(name, *way)
        for name, target in TARGETS.items()
        for way in ways
        if target.kind == "agent" or way[0] not in ("parameter", "typo")  # A unit has no parameters.
    ]


SAMPLE = [
    Cell("healthy", "move", "crm --wait resource move shop n2", True),
    Cell("healthy", "standby", "crm node standby n1", False),
    Cell("healthy", "parameter", "crm --wait resource param shop set colour blue", False),
    Cell("healthy", "typo", "crm resource param shop set colour typo", True),
    Cell("other_in_standby", "ban", "crm resource ban shop n1", True),
    Cell("forgotten_ban", "standby", "crm_attribute -N n1 -n standby -v on", False),
    Cell("start_fails", "start", "crm --wait resource start shop", False),
    Cell("healthy_unit", "restart", "crm resource restart shop", False),
    Cell("missing_unit", "standby", "crm node standby n1", True),
    Cell("missing_unit", "move", "crm --wait resource move shop n2", False),
    Cell("dying_unit", "restart", "crm_resource --restart -r shop", False),
]


class Shop:
    """The cluster of the grid."""

    def __init__(self, lab: LiveLab) -> None:
        self.lab, self.kind = lab, ""

    def shell(self, script: str, node: str = "n1") -> str:
        return self.lab.run(node, ["sh", "-ec", script]).stdout

    def serving_nodes(self) -> str:
        """Return the nodes whose marker names a live process. A unit whose file is gone leaves its marker behind."""
        return " ".join(node for node in NODES if self.shell("! kill -0 $(cat /run/serving) || echo yes", node))

    def reset(self, kind: str) -> None:
        for node in NODES:
            self.shell(REPAIR, node)
        if kind != self.kind:
            if self.kind:
                self.shell("crm --wait resource stop shop; crm -F configure delete shop; crm_resource --refresh")
            self.shell(f"crm -F configure {PRIMITIVES[kind]}; crm configure location home shop 500: n1")
            self.shell("for s in resources constraints; do cibadmin -Q -o $s >/run/$s.xml; done")
            self.kind = kind
        self.shell(
            "for s in resources constraints; do cibadmin -R -o $s -x /run/$s.xml; done\n"
            "crm_standby -N n1 -D; crm_standby -N n2 -D"
        )
        until(self.recover, "shop serves on n1")

    def recover(self) -> bool:
        """Clear the failures. A start from before the repair can still fail afterwards, so this may be needed twice."""
        self.shell("crm_resource --cleanup")
        return self.settle() == "n1"

    def settle(self) -> str:
        """Return where the service runs once the cluster has done what it can."""
        self.shell("crm_resource --wait --timeout 60s")
        return self.serving_nodes()

    def run(self, cell: Cell) -> tuple[int, str]:
        """Run the command, answer a question with the Enter key, and return the exit code and all output."""
        if not cell.is_typed:
            result = self.lab.run("n1", ["sh", "-c", f"{cell.command} 2>&1"], check=False)
            return result.returncode, result.stdout
        job = shlex.join(["bash", "-mc", f"{cell.command}; exit $?"])  # Job control is what makes a command typed.
        argv = [*self.lab.enter_command("n1"), "script", "-qec", job, "/dev/null"]
        with run_in_terminal(argv, self.lab.environment()) as terminal:
            until(lambda: not terminal.read(0.1) or QUESTION.search(terminal.output), "it ends or asks", pause=0)
            if QUESTION.search(terminal.output):
                terminal.type("\n")
            return terminal.wait_for_exit(), "\n".join(terminal.screen())


@pytest.fixture(scope="module")
def shop() -> Shop:
    stack = QuorateStack()
    files = {
        "/etc/systemd/journald.conf": (JOURNALD_CONF, 0o644),
        "/etc/systemd/system/shop.service": (UNIT, 0o644),
        "/etc/shop.unit": (UNIT, 0o644),
        "/etc/agents/Shop": (AGENT, 0o755),
    }
    lab = start_cluster(plan_cluster(stack, NODES, files=files))
    install = f"cp -a {AGENTS} /run/agents && cp -a /etc/agents /run/agents/test && mount --bind /run/agents {AGENTS}"
    for node in NODES:  # journald recognizes a unit only in the node's own cgroup namespace.
        lab.run(node, ["sh", "-c", install])
        enter = 'echo 0 >/sys/fs/cgroup/cgroup.procs; exec unshare --cgroup sh -c "$0"'
        lab.run(node, ["sh", "-c", enter, BOOT_SYSTEMD])
    stack.configure(
        lab, "n1", Configuration(properties=cluster_properties(NODES), resources=(fence_device_primitive(NODES),))
    )
    return Shop(lab)


def check_cell(shop: Shop, cell: Cell) -> None:
    target, request = TARGETS[cell.target], REQUESTS[cell.request]
    if cell.command.startswith("pcs") and not shutil.which("pcs"):
        pytest.skip("pcs is not installed (apt-get install pcs)")
    shop.reset(target.kind)
    if request.before:
        shop.shell(request.before)
        shop.settle()
    for node, script in target.damage:
        shop.shell(script, node)
    old_nodes = shop.settle()
    code, output = shop.run(cell)
    nodes_at_exit, nodes = shop.serving_nodes(), shop.settle()
    print(f"{cell.command}: exit code {code}; shop serves on {nodes or 'no node'}\n{output}")
    text = BAN_NOTICE.sub("", output)
    is_foreseen = cell.request in target.foreseen or cell.request == "typo"
    reason = "typo is no colour" if cell.request == "typo" else target.reason

    assert bool(QUESTION.search(text)) == (is_foreseen and cell.is_typed)
    if is_foreseen:
        assert re.search(reason, text) and "outage of about" not in text
    if is_foreseen and cell.is_typed:
        assert code != 0 and nodes == old_nodes and not CLAIM.search(text)
        return
    if is_foreseen:
        assert "warning" in text.lower()
    elif not target.damage:
        assert nodes == request.healthy_nodes and not re.search("warning|error|not checked", text, re.IGNORECASE)

    if cell.request == "restart" and not nodes:  # crmsh does not notice a crash after the start.
        assert (code == 0) == (cell.command.startswith("crm ") and cell.target == "dying_unit")
    else:
        assert code == 0
    claims = CLAIM.findall(text)
    if "--wait" not in cell.command and cell.request != "restart":
        assert not claims
    elif not nodes and cell.request != "stop":
        assert not claims and "warning" in text.lower() and re.search(reason, text)
    else:
        is_silent = cell.command.startswith("pcs") or (cell.request == "online" and nodes == old_nodes)
        assert nodes_at_exit == nodes and claims == ([] if is_silent else [nodes])
        assert ("does not run on n2" in text) == (cell.request == "move" and nodes != "n2")


@pytest.mark.parametrize("cell", SAMPLE, ids=str)
def test_a_sample_of_the_grid(shop: Shop, cell: Cell) -> None:
    check_cell(shop, cell)


@pytest.mark.parametrize("cell", [cell for cell in list_cells() if cell not in SAMPLE], ids=str)
def test_the_whole_grid(shop: Shop, cell: Cell) -> None:
    check_cell(shop, cell)
