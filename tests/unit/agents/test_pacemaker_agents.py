"""Tests of quorate's versions of the agents ocf:pacemaker:*, against Pacemaker's own.

Both get the same actions, with stand-ins for the commands that they call. Their exit codes, state files and attribute
changes must be equal after each action, so either one can take over a resource that the other has started.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from lxml import etree

from tests import REPO_ROOT

OURS = REPO_ROOT / "agents/pacemaker"
THEIRS = Path("/usr/lib/ocf/resource.d/pacemaker")
NAMES = sorted(path.name for path in OURS.glob("[!.]*"))
pytestmark = pytest.mark.skipif(not (THEIRS / "ping").exists(), reason="pacemaker-resource-agents is not installed")

PROGRAMS = {
    "attrd_updater": """
        while [ $# -gt 0 ]; do
            case $1 in
            -n) name=$2; shift ;; -d) delay=$2; shift ;; -S) shift ;;
            -U | -v | -B) value=$2; shift ;; -D) value=deleted ;; -Q) is_query=1 ;;
            esac; shift
        done
        file=$HOME/attributes/$name
        [ -z "$is_query" ] || { [ -f "$file" ] && echo "name=\\"$name\\" host=\\"n1\\" value=\\"$(head -1 "$file")\\""; exit; }
        printf '%s\\n%s\\n' "$value" "$delay" >"$file"
    """,
    "crm_attribute": 'echo "$*" >"$HOME/attributes/promotion"',
    "ping": 'echo "$*" >>"$HOME/attributes/pings"; case $* in *lost*) exit 1 ;; esac',
    "top": """
        echo '%Cpu(s):  0.0 us,  0.0 sy,  0.0 ni,100.0 id,  0.0 wa,  0.0 hi,  0.0 si,  0.0 st'
        printf '%%Cpu(s):  1.0 us,  1.0 sy,  0.0 ni,%5s id,%5s wa,  0.0 hi,  0.0 si,  0.0 st\\n' $OCF_RESKEY_top
    """,
    "smartctl": """
        for drive; do :; done
        case $drive in *off) exit 1 ;; *bad) result=FAILED ;; *) result=PASSED ;; esac
        case $* in
        *-i*) echo "SMART support is: Enabled" ;;
        *-H*) echo "SMART overall-health self-assessment test result: $result" ;;
        *) echo "194 Temperature_Celsius 0x0022 036 045 000 Old_age Always - ${drive#/dev/t} (Min/Max 20/45)" ;;
        esac
    """,
    "df": 'echo "Filesystem Size Used Avail"; case $* in *log) echo "b 9G 8G 700M" ;; *) echo "a 9G 6G 2.4G" ;; esac',
    "logger": ":",
}
FPING = 'echo "$*" >"$HOME/attributes/pings"; echo "a is alive"; echo "lost is unreachable"; exit 1'
CHANGING_ATTRIBUTES = ("cpu_load", "ram_free", "free_swap")
LIFE = "monitor start monitor stop monitor"


class Node:
    """A directory with the state files and node attributes of one set of agents."""

    def __init__(self, home: Path, agents: Path) -> None:
        self.home, self.agents, self.wrapper = home, agents, []
        for name in ("bin", "run", "attributes"):
            (home / name).mkdir(parents=True)
        for name, text in PROGRAMS.items():
            self.add_program(name, text)

    def add_program(self, name: str, text: str) -> None:
        (self.home / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.home / "bin" / name).chmod(0o755)

    def run(self, agent: str, action: str, **parameters: str) -> subprocess.CompletedProcess[str]:
        """Run an action. "monitor@30" is a monitor with check level 30."""
        action, _, level = action.partition("@")
        environment = {
            **{"HOME": self.home, "PATH": f"{self.home}/bin:/usr/sbin:/usr/bin:/sbin:/bin", "OCF_ROOT": "/usr/lib/ocf"},
            **{"HA_VARRUN": self.home / "run", "HA_RSCTMP": self.home / "run", "HA_SBIN_DIR": self.home / "bin"},
            **{"OCF_RESOURCE_INSTANCE": "web:1", "OCF_CHECK_LEVEL": level, "OCF_RA_VERSION_MAJOR": "1"},
            **{f"OCF_RESKEY_{name}": value for name, value in {"smartctl": "smartctl", **parameters}.items()},
        }
        argv = [*self.wrapper, self.agents / agent, action]
        return subprocess.run(argv, env=environment, capture_output=True, text=True, check=False, timeout=60)

    def files(self) -> dict[str, str]:
        paths = (*self.home.glob("run/*"), *self.home.glob("attributes/*"))
        return {path.name: "" if path.name in CHANGING_ATTRIBUTES else path.read_text() for path in paths}


@pytest.fixture
def nodes(tmp_path: Path) -> tuple[Node, Node]:
    return Node(tmp_path / "ours", OURS), Node(tmp_path / "theirs", THEIRS)


def compare(nodes: tuple[Node, Node], agent: str, actions: str, **parameters: str) -> list[int]:
    """Run the actions on both nodes, check that they agree after each one, and return the exit codes."""
    codes = []
    for action in actions.split():
        ours, theirs = (node.run(agent, action, **parameters) for node in nodes)
        assert (ours.returncode, nodes[0].files()) == (theirs.returncode, nodes[1].files()), (action, ours.stderr)
        codes.append(ours.returncode)
    return codes


@pytest.mark.parametrize("agent", NAMES)
def test_the_metadata_has_pacemakers_parameters_and_actions(nodes: tuple[Node, Node], agent: str) -> None:
    def facts(node: Node) -> set[tuple[str | None, ...]]:
        root = etree.fromstring(node.run(agent, "meta-data").stdout.encode())
        found = {tuple(map(action.get, ("name", "timeout", "interval", "role"))) for action in root.iter("action")}
        for parameter in root.iter("parameter"):
            name, default = parameter.get("name"), parameter.find("content").get("default", "")
            group = parameter.get("unique-group")
            found.add((name, group, parameter.get("required", "0"), "" if group == name else default))
            if parameter.get("reloadable"):
                found.add((name, "reloadable"))
        return found

    assert facts(nodes[1]) - facts(nodes[0]) == set()
    assert compare(nodes, agent, "help unknown", iface="lo") == [0, 3]


@pytest.mark.parametrize(
    ("agent", "actions", "parameters", "codes"),
    [
        ("Dummy", f"{LIFE} stop migrate_from reload reload-agent migrate_to", "", "7 0 0 0 7 0 0 0 0 0"),
        ("Dummy", "start monitor@30 monitor@40", "CRM_meta_globally_unique=true", "0 1 0"),
        ("Dummy", "start monitor", f"fail_start_on={os.uname().nodename}", "1 0"),
        ("Dummy", "validate-all validate-all@10", "state=/missing/state", "0 2"),
        ("Dummy", "validate-all", "op_sleep=long", "6"),
        ("Stateful", "promote demote start monitor promote monitor start stop demote stop", "", "7 7 0 0 0 8 8 8 0 0"),
        ("attribute", f"{LIFE} migrate_from reload migrate_to", "", "7 0 0 0 7 0 0 0"),
        ("attribute", LIFE, "name=site active_value=a+b inactive_value=", "7 0 0 0 7"),
        ("attribute", "validate-all", "active_value=0", "6"),
        ("ping", f"{LIFE} validate-all", "host_list=a+lost+b multiplier=100 use_fping=0", "7 0 0 0 7 0"),
        ("ping", "start monitor", "host_list=a+lost failure_score=2 timeout=1500ms attempts=1 use_fping=0", "1 1"),
        ("ping", "start", "host_list=a CRM_meta_globally_unique=true timeout=1h options=-I+lo use_fping=0", "0"),
        ("ping", "validate-all monitor stop", "", "6 7 0"),
        ("HealthCPU", LIFE, "top=50.0+0.0", "7 0 0 0 7"),
        ("HealthCPU", "start monitor", "top=49.9+0.0", "0 0"),
        ("HealthCPU", "start monitor", "top=19.0+0.0 red_limit=20", "0 0"),
        ("ping", "start monitor", "host_list=a failure_score=0.5 multiplier=010+ use_fping=0", "0 0"),
        ("HealthCPU", "start monitor", "top=19.0+0.0 red_limit=20% yellow_limit=101", "0 0"),
        ("HealthIOWait", "start monitor", "top=0.0+30.0 red_limit=20.5", "0 0"),
        ("HealthCPU", "validate-all", "red_limit=101", "6"),
        ("HealthIOWait", LIFE, "top=0.0+10.9", "7 0 0 0 7"),
        ("HealthIOWait", "start monitor", "top=0.0+11.0", "0 0"),
        ("HealthIOWait", "start monitor", "top=0.0+100.0", "0 0"),
        ("HealthSMART", LIFE, "drives=/dev/t55+/dev/t5 devices=sat+sat", "7 0 0 0 7"),
        ("HealthSMART", "start monitor", "drives=/dev/t30+/dev/t56 CRM_meta_globally_unique=false", "0 0"),
        ("HealthSMART", "start monitor", "drives=/dev/t9 temp_lower_limit=10", "0 0"),
        ("HealthSMART", "start monitor", "drives=/dev/t30+/dev/bad", "0 0"),
        ("HealthSMART", "monitor start", "drives=/dev/off", "5 5"),
        ("HealthSMART", "validate-all", "drives=/dev/a+/dev/b devices=sat", "2"),
        ("SysInfo", LIFE, "disks=/var/log min_disk_free=1", "7 0 0 0 7"),
        ("SysInfo", "start validate-all", "disks=/var/log min_disk_free=600M disk_unit=k delay=5s", "0 0"),
        ("ClusterMon", "monitor stop validate-all", "update=0 pidfile=/missing/pid", "7 0 2"),
        ("ifspeed", LIFE, "iface=missing", "7 0 0 0 7"),
        ("ifspeed", "start", "ip=127.0.0.1", "0"),
        ("ifspeed", "validate-all", "ip=nonsense", "6"),
    ],
)
def test_the_agent_behaves_as_pacemakers(
    nodes: tuple[Node, Node], agent: str, actions: str, parameters: str, codes: str
) -> None:
    """In `parameters`, a plus sign stands for a space."""
    values = dict(word.replace("+", " ").split("=") for word in parameters.split())
    assert compare(nodes, agent, actions, **values) == [int(code) for code in codes.split()]


def test_ping_prefers_fping(nodes: tuple[Node, Node]) -> None:
    for node in nodes:
        node.add_program("fping", FPING)
    assert compare(nodes, "ping", "start", host_list="a lost") == [0] and nodes[0].files()["pingd"] == "1\n5s\n"
    assert compare(nodes, "ping", "validate-all", host_list="127.0.0.1 ::1") == [6]


def test_a_changed_attribute_is_a_failure(nodes: tuple[Node, Node]) -> None:
    for node in nodes:
        (node.home / "attributes/site").write_text("other\n")
    assert compare(nodes, "attribute", "monitor start monitor", name="site") == [1, 0, 0]


def test_only_a_probe_restores_a_lost_attribute(nodes: tuple[Node, Node]) -> None:
    ours = nodes[0]
    assert ours.run("attribute", "start", name="site").returncode == 0
    (ours.home / "attributes/site").unlink()
    assert ours.run("attribute", "monitor", name="site", CRM_meta_interval="10000").returncode == 1
    assert ours.run("attribute", "monitor", name="site", CRM_meta_interval="0").returncode == 0
    assert ours.files()["site"].split() == ["1"]


def test_a_warm_disk_does_not_hide_a_failed_one(nodes: tuple[Node, Node]) -> None:
    for action in ("start", "monitor"):
        assert nodes[0].run("HealthSMART", action, drives="/dev/t58 /dev/bad /dev/t58").returncode == 0
    assert nodes[0].files()["#health-smart"] == "red\n5s\n"


@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("unshare"), reason="only root can mount over sysfs")
@pytest.mark.parametrize(
    ("interface", "speed"), [("a", 1000), ("down", 0), ("sum", 8800), ("one", 10000), ("br", 8800)]
)
def test_ifspeed_adds_up_bonds_and_bridges(
    nodes: tuple[Node, Node], tmp_path: Path, interface: str, speed: int
) -> None:
    facts = {
        **{f"{name}/carrier": "1" for name in ("a", "b", "sum", "one", "br")},
        **{f"{name}/operstate": "up" for name in ("a", "b", "sum", "one")},
        **{"a/speed": "1000", "b/speed": "10000", "down/carrier": "0", "down/operstate": "down"},
        **{"sum/bonding/mode": "802.3ad 4", "sum/bonding/slaves": "a b down"},
        **{"one/bonding/mode": "active-backup 1", "one/bonding/slaves": "a b", "one/bonding/active_slave": "b"},
        **{"br/bridge/root_id": "root", "br/bridge/stp_state": "1"},
        **{"br/brif/sum/designated_bridge": "root", "br/brif/sum/state": "3"},
        **{"br/brif/a/designated_bridge": "root", "br/brif/a/state": "4"},
        **{"br/brif/b/designated_bridge": "other", "br/brif/b/state": "3"},
    }
    for name, text in facts.items():
        (tmp_path / "net" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "net" / name).write_text(f"{text}\n")
    for node in nodes:
        node.wrapper = ["unshare", "--mount", "sh", "-c", f'mount --bind {tmp_path}/net /sys/class/net && "$@"', "sh"]
    assert compare(nodes, "ifspeed", "start", iface=interface) == [0]
    assert nodes[0].files()["ifspeed"] == f"{speed}\n5\n"


def test_cluster_mon_runs_crm_mon_and_pacemakers_agent_finds_it(nodes: tuple[Node, Node], tmp_path: Path) -> None:
    ours, theirs = nodes
    variables = f"QUORATE_RUN={tmp_path} PYTHONPATH={REPO_ROOT}/src"  # no node runs there, so crm_mon keeps trying
    launcher = f"{sys.executable} {REPO_ROOT}/scripts/crm_mon"
    ours.add_program("crm_mon", f'{variables} exec {launcher} "$@"')
    parameters = {"pidfile": f"{tmp_path}/pid", "htmlfile": f"{tmp_path}/it's here.html"}
    try:
        started = ours.run("ClusterMon", "start", **parameters)
        assert started.returncode == 0, started.stderr
        pid = (tmp_path / "pid").read_text().strip()
        assert compare(nodes, "ClusterMon", "monitor", **parameters) == [0]
    finally:
        assert ours.run("ClusterMon", "stop", **parameters).returncode == 0
    (tmp_path / "pid").write_text(pid)
    assert theirs.run("ClusterMon", "monitor", **parameters).returncode == 7


def test_cluster_mon_does_not_kill_a_process_that_has_reused_the_id(nodes: tuple[Node, Node], tmp_path: Path) -> None:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        (tmp_path / "pid").write_text(f"{process.pid}\n")
        assert nodes[0].run("ClusterMon", "stop", pidfile=f"{tmp_path}/pid").returncode == 0
    assert process.returncode == 0
