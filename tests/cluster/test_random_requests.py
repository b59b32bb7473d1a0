"""`make soak-access`: people with few rights, and one with none, ask a live cluster at random. Nothing ends, and nothing changes but what
they may; root's console answers throughout.

Judged from outside: by the history of the configuration with its authors, by process ids, by resident memory over time, by root's browser.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.lab.stacks.quorate import BIN

from .people import ASKING, PeopleCluster

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]

MINUTES = float(os.environ.get("QUORATE_SOAK_MINUTES", "60"))
SEED = os.environ.get("QUORATE_SEED", "1")
NODES = ("n1", "n2", "n3")
ASKS = {"rita": "n1", "olga": "n2"}
VISITS = ("paul", "rita")  # the console of n1; paul without a token
CONSOLE, COOKIES = "http://127.0.0.1:7480", "/tmp/cookies"
ROOTS_PAGES = ("/", "/api/v1/status", "/static/page.css")
ANSWER_SECONDS_MAX = 2.0  # of root's console
LOOK_SECONDS = 10
MEMORY_MAX_MB = 700  # of one process: 64 MiB of half requests, as much again for answers, and what a manager has anyway
GROWTH_MAX_MB = 60  # of the lowest value, from the middle third of the time to the last
MAY_CHANGE = re.compile(r"batch-limit|target-role")


@pytest.fixture
def cluster() -> Iterator[PeopleCluster]:
    made = PeopleCluster(NODES)
    with made.lab:
        made.restrict(on=True)
        made.lab.run(
            "n1", ["sh", "-c", f"printf '[console]\\nlisten = \"{CONSOLE[7:]}\"\\n' >>/etc/quorate/quorate.toml"]
        )
        yield made


def opened(cluster: PeopleCluster) -> None:
    """Root's browser has a session."""
    code = cluster.link().partition("code=")[2]
    cluster.lab.run("n1", ["curl", "-sSf", "-o", "/dev/null", "-c", COOKIES, "-d", f"code={code}", f"{CONSOLE}/enter"])


def answered_in(cluster: PeopleCluster, page: str) -> float:
    told = [
        "curl",
        "-sS",
        "-m",
        "30",
        "-b",
        COOKIES,
        "-o",
        "/dev/null",
        "-w",
        "%{http_code} %{time_total}",
        f"{CONSOLE}{page}",
    ]
    said = cluster.lab.run("n1", told, check=False).stdout.split()
    assert said[:1] == ["200"], (
        f"root's console answers {page} with {said}\n{cluster.stack.logs(cluster.lab, 'n1')[-3000:]}"
    )
    return float(said[1])


def processes(cluster: PeopleCluster) -> dict[tuple[str, int], str]:
    """The cluster's own on every node, agents and commands left out."""
    found = {}
    for node in NODES:
        for pid in cluster.lab.pids(node, "quorate"):
            words = Path(f"/proc/{pid}/cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
            if "random_" not in words:
                found[node, pid] = words.strip()
    return found


def resident_mb(pid: int) -> int:
    line = next(line for line in Path(f"/proc/{pid}/status").read_text().splitlines() if line.startswith("VmRSS"))
    return int(line.split()[1]) // 1024


def test_nobody_gets_further_by_asking_at_random(cluster: PeopleCluster) -> None:
    lab = cluster.lab
    opened(cluster)
    entries = len(json.loads(lab.run("n1", ["quorate", "history", "--all", "--json"]).stdout)["entries"])
    said = {node: len(cluster.stack.logs(lab, node).splitlines()) for node in NODES}
    servers = {
        key: words
        for key, words in processes(cluster).items()
        if re.search(r"quorated|engine|tools|run --config", words)
    }
    assert {node for node, _ in servers} == set(NODES)
    memory: dict[tuple[str, int], list[int]] = {key: [] for key in servers}
    program = Path(ASKING).with_name("random_requests.py")
    pipes = dict.fromkeys(("stdout", "stderr"), subprocess.PIPE)
    people = {
        name: lab.popen(node, [f"{BIN}/python", str(program), name, SEED, str(MINUTES * 60)], **pipes)
        for name, node in ASKS.items()
    }
    token = lab.run(
        "n1", ["quorate", "token", "create", "visits", "--user", "rita", "--scope", "configure"]
    ).stdout.strip()
    for name in VISITS:
        words = [f"{BIN}/python", str(program.with_name("random_visits.py")), name, SEED, str(MINUTES * 60)]
        people[f"{name} at the console"] = lab.popen("n1", [*words, *([token] if name == "rita" else [])], **pipes)
    waited: list[float] = []
    while any(each.poll() is None for each in people.values()):
        time.sleep(LOOK_SECONDS)
        for node, pid in servers:
            assert Path(f"/proc/{pid}").exists(), (
                f"{servers[node, pid]} of {node} has ended\n{cluster.stack.logs(lab, node)[-3000:]}"
            )
            memory[node, pid].append(resident_mb(pid))
        waited += [answered_in(cluster, page) for page in ROOTS_PAGES]
        assert max(waited) <= ANSWER_SECONDS_MAX, f"root's console needed {max(waited)} s"
    for name, process in people.items():
        told, errors = process.communicate()
        assert process.returncode == 0, errors.decode()
        report(name, *json.loads(told))
    print(f"root's console answered {len(waited)} times, within {max(waited)} s")
    for key, values in memory.items():
        third = len(values) // 3
        print(f"{key[0]} {servers[key][-60:]}: {values[0]} MB, at most {max(values)}, {values[-1]} at the end")
        assert max(values) <= MEMORY_MAX_MB
        assert not third or min(values[-third:]) - min(values[third:-third]) <= GROWTH_MAX_MB
    for node in NODES:
        lines = cluster.stack.logs(lab, node).splitlines()[said[node] :]
        lost = [number for number, line in enumerate(lines) if " view-changed:" in line]
        assert not lost, "\n".join(lines[max(0, lost[0] - 25) : lost[-1] + 5])
    cluster.stack.wait_until_online(lab)
    for entry in json.loads(lab.run("n1", ["quorate", "history", "--all", "--json"]).stdout)["entries"][entries:]:
        assert entry["user"] == "olga", entry
        assert all(MAY_CHANGE.search(line) for line in entry["difference"] if line.lstrip()[:1] in "+-"), entry


def report(name: str, told: dict[str, int], examples: dict[str, str]) -> None:
    print(f"{name}: {sum(told.values())} requests")
    for what, count in sorted(told.items()):
        print(f"  {count:5} {what}  {examples.get(what, '')}")
    assert not [what for what in told if "traceback" in what or "no end" in what]
