"""Two lab nodes that run a real keepalived and nginx, and the commands of docs/recipes/keepalived-import.md on them."""

from __future__ import annotations

import dataclasses
import itertools
import re
import shlex
import subprocess
from collections.abc import Callable, Mapping

from quorate.lab import Laboratory, LabPlan
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import QuorateStack, web_server_files
from quorate.lab.stacks.quorate import BIN
from tests import REPO_ROOT
from tests.waiting import until

from .live import plan_cluster, retrying

NODES = ("lb1", "lb2")
COPY = "/var/lib/lb2-keepalived"
GAP_NS_MAX = 300_000_000
REQUEST_INTERVAL_NS = 50_000_000


def pair_plan(confs: Mapping[str, str], ips: list[str], scripts: Mapping[str, str]) -> LabPlan:
    """Return a lab in which quorate is installed, but neither configured nor running."""
    plan = plan_cluster(QuorateStack(), NODES, observe=ips, files=web_server_files(), like_production=True)
    files = {path: content for path, content in plan.files.items() if not path.startswith("/etc/quorate/")}
    files |= {path: (text, 0o755) for path, text in scripts.items()}
    node_files = {node: {"/etc/keepalived/keepalived.conf": (confs[node], 0o644)} for node in NODES}
    node_files["lb1"][f"{COPY}/keepalived.conf"] = (confs["lb2"], 0o644)
    boot = (("/usr/sbin/nginx",), ("/usr/sbin/keepalived", "--dont-fork", "--log-console"))
    return dataclasses.replace(plan, files=files, node_files=node_files, boot=boot)


def documented_commands(heading: str) -> list[tuple[str, list[str]]]:
    """Return the node and the words of each command in a section of the page, with the lab's addresses."""
    section = (
        (REPO_ROOT / "docs/recipes/keepalived-import.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    )
    section = section.replace("10.0.0.", "10.77.0.").replace(" lb2-keepalived", f" {COPY}")
    return [
        (node, [f"{BIN}/quorate", *shlex.split(rest)])
        for node, rest in re.findall(r"(?m)^(lb\d)# quorate (.*)", section)
    ]


def switch_to_quorate(lab: Laboratory, before_switch: Callable[[], None] = lambda: None) -> str:
    """Type the commands of the section "Switch to quorate", and return the output of the first."""
    first, invite, join, switch_one, switch_other, manage = documented_commands("Switch to quorate")
    summary = lab.run(*first).stdout
    inviting = lab.popen(*invite, stdout=subprocess.PIPE, text=True)
    assert inviting.stdout is not None
    code = next(line.split(join[1][-1])[1] for line in inviting.stdout if "quorate join" in line)
    lab.run(*join, input=code)
    assert inviting.wait(60) == 0
    for node in NODES:  # The page says so for machines without systemd.
        lab.popen(node, ["systemctl", "enable", "--now", "quorate"])
    for node in NODES:
        until(retrying(lambda name=node: lab.run(name, ["crm_mon", "-1"])), "quorate runs")  # type: ignore[misc]
    before_switch()
    switching = lab.popen(*switch_one, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    lab.run(*switch_other)
    output = switching.communicate(timeout=120)[0]
    assert switching.returncode == 0, output
    lab.run(*manage)
    lab.run("lb1", ["crm_resource", "--wait"])
    return summary


def longest_gap_ns(lab: Laboratory, since: int) -> int:
    """Return the longest time between two answers, without the time in which the client itself was stalled."""
    lab.await_answer(boottime_ns(), 30)
    requests = lab.client_requests()
    answer_times = [request.ended_at for request in requests if request.answer is not None]
    return max(
        min(end - begin, (1 + sum(begin < request.started_at < end for request in requests)) * REQUEST_INTERVAL_NS)
        for begin, end in itertools.pairwise(answer_times)
        if end >= since
    )
