"""Send random requests to a live cluster as users with few rights or none (`make soak ONLY=access`).

No process may exit, only permitted changes may happen, and root's console must answer throughout. The test observes
from outside: the configuration history with its authors, PIDs, resident memory over time, and root's browser.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
import time
from pathlib import Path

import pytest

from quorate.base.process_stat import read_stat
from quorate.lab.stacks.quorate import BIN

from .live import SHORT_TOKEN_MS
from .people import ASKING, PeopleCluster

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]

MINUTES = float(os.environ.get("QUORATE_SOAK_MINUTES", "60"))
SEED = os.environ.get("QUORATE_SEED", "1")
NODES = ("n1", "n2", "n3")
ASKS = {"rita": "n1", "olga": "n2"}
VISITS = ("paul", "rita")  # these users call the console of n1; paul has no token
CONSOLE, COOKIES = "http://127.0.0.1:7480", "/tmp/cookies"
ROOTS_PAGES = ("/", "/api/v1/status", "/static/page.css")
ANSWER_SECONDS_MAX = 2.0  # the longest response time of root's console
LOOK_SECONDS = 10
MEMORY_MAX_MB = 700  # per process: 64 MiB of partial requests, as much again for answers, and a manager's baseline
GROWTH_MAX_MB = 60  # growth of the minimum from the middle third of the run to the last third
MAY_CHANGE = re.compile(r"batch-limit|target-role")


@pytest.fixture
def cluster() -> PeopleCluster:
    cluster = PeopleCluster(NODES, token_ms=SHORT_TOKEN_MS)
    cluster.restrict(on=True)
    cluster.lab.run(
        "n1", ["sh", "-c", f"printf '[console]\\nlisten = \"{CONSOLE[7:]}\"\\n' >>/etc/quorate/quorate.toml"]
    )
    return cluster


def opened(cluster: PeopleCluster) -> None:
    """Log root's browser in to the console."""
    code = cluster.link().partition("code=")[2]
    cluster.lab.run("n1", ["curl", "-sSf", "-o", "/dev/null", "-c", COOKIES, "-d", f"code={code}", f"{CONSOLE}/enter"])


def answered_in(cluster: PeopleCluster, page: str) -> float:
    command = [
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
    fields = cluster.lab.run("n1", command, check=False).stdout.split()
    assert fields[:1] == ["200"], (
        f"root's console answers {page} with {fields}\n{cluster.stack.logs(cluster.lab, 'n1')[-3000:]}"
    )
    return float(fields[1])


def processes(cluster: PeopleCluster) -> dict[tuple[str, int], str]:
    """Return the command lines of each node's supervisor and its children.

    Their own forks are left out, because a worker exits after its command or when it is idle. The crash of the tool
    server's or the scheduler's main worker ends its parent too.
    """
    commands = {}
    for node in NODES:
        parents = {pid: stat.parent_pid for pid in cluster.lab.pids(node, "quorate") if (stat := read_stat(pid))}
        (engine,) = cluster.lab.pids(node, "quorate.host.engine")
        supervisor = parents[engine]
        for pid, parent in parents.items():
            if supervisor in (pid, parent):
                words = Path(f"/proc/{pid}/cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
                commands[node, pid] = words.strip()
    return commands


def read_resident_pages(pid: int) -> int:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1])


def resident_mb(pid: int) -> int:
    """Return the resident memory of a process together with its largest child, which may be its worker."""
    child_pages = 0
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # A worker has just exited.
            child_pages = max(child_pages, read_resident_pages(int(child)))
    return (read_resident_pages(pid) + child_pages) * os.sysconf("SC_PAGE_SIZE") >> 20


def test_random_requests_gain_no_privileges(cluster: PeopleCluster) -> None:
    lab = cluster.lab
    opened(cluster)
    entries = len(json.loads(lab.run("n1", ["quorate", "history", "--all", "--json"]).stdout)["entries"])
    log_lengths = {node: len(cluster.stack.logs(lab, node).splitlines()) for node in NODES}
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
    latencies: list[float] = []
    while any(client.poll() is None for client in people.values()):
        time.sleep(LOOK_SECONDS)
        for node, pid in servers:
            assert Path(f"/proc/{pid}").exists(), (
                f"{servers[node, pid]} of {node} has ended\n{cluster.stack.logs(lab, node)[-3000:]}"
            )
            memory[node, pid].append(resident_mb(pid))
        latencies += [answered_in(cluster, page) for page in ROOTS_PAGES]
        assert max(latencies) <= ANSWER_SECONDS_MAX, f"root's console needed {max(latencies)} s"
    for name, process in people.items():
        summary, errors = process.communicate()
        assert process.returncode == 0, errors.decode()
        report(name, *json.loads(summary))
    print(f"root's console answered {len(latencies)} times, within {max(latencies)} s")
    for key, values in memory.items():
        third = len(values) // 3
        print(f"{key[0]} {servers[key][-60:]}: {values[0]} MB, at most {max(values)}, {values[-1]} at the end")
        assert max(values) <= MEMORY_MAX_MB
        assert not third or min(values[-third:]) - min(values[third:-third]) <= GROWTH_MAX_MB
    for node in NODES:
        lines = cluster.stack.logs(lab, node).splitlines()[log_lengths[node] :]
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
