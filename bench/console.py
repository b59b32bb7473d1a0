"""Measure the web console's CPU and memory use, its page latency, and how soon it shows a change."""

from __future__ import annotations

import json
import statistics
import subprocess
import sys
import time

from bench.figures import Figure, NotHere
from bench.nodes import THREE, cluster, usage
from quorate.lab import Laboratory
from quorate.lab.stacks import ClusterStack
from quorate.lab.stacks.configuration import dummy_configuration
from quorate.lab.stacks.quorate import BIN, QuorateStack
from tests.machines import ROOT

ADDRESS = "10.77.0.1:7480"
STREAMS = 100  # split over two nodes; the limits are 16 streams per token and 64 connections per address
TOKENS = 10
SECONDS = 20
_SETTINGS = "/etc/quorate/quorate.toml"


def console(stack: ClusterStack, repeat: int) -> list[Figure]:
    if not isinstance(stack, QuorateStack):
        raise NotHere("the peer has no console of its own")
    with cluster(stack, THREE, dummy_configuration(THREE, 3)) as lab:
        stack.wait_until_running(lab, "n1", ["d1", "d2", "d3"])
        tokens = _open_console(stack, lab)
        pages = [statistics.median(_run_browser(lab, tokens, "pages", 20)) / 1e6 for _ in range(repeat)]
        changes = [statistics.median(_run_browser(lab, tokens, "change", 10)) / 1e6 for _ in range(repeat)]
        own_mb = sum(map(_private_mb, lab.pids("n1", "quorate-console")))
        loads = _measure_stream_load(lab, tokens, repeat)
    return [
        Figure(
            name="the console's first page",
            unit="ms",
            samples=tuple(pages),
            bar=200,
            digits=0,
            method="three nodes; median of 20 requests on one TLS connection within a node",
        ),
        Figure(
            name="a change is seen",
            unit="ms",
            samples=tuple(changes),
            bar=300,
            digits=0,
            method="from the begin of a `cibadmin --modify` to the event in an open stream; median of 10",
        ),
        Figure(
            name=f"the manager with {STREAMS} open streams",
            unit="% of a core",
            samples=tuple(loads),
            bar=2,
            digits=2,
            method=f"{SECONDS} s without a change, streams from two nodes; what it uses without them is included",
        ),
        Figure(
            name="memory of the console",
            unit="MB",
            samples=(own_mb,),
            bar=15,
            digits=0,
            method="what its processes do not share with the others of their node, after these requests",
        ),
    ]


def _private_mb(process: int) -> float:
    with open(f"/proc/{process}/smaps_rollup") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("Private_Dirty:")) / 1024


def _open_console(stack: QuorateStack, lab: Laboratory) -> list[str]:
    """Make the console listen on n1, and return access tokens for it."""
    lab.run("n1", ["sh", "-c", f"printf '\\n[console]\\nlisten = \"0.0.0.0:7480\"\\n' >> {_SETTINGS}"])
    open_command = [f"{BIN}/quorate", "console", "open"]
    stack.wait_until("the console is open", lambda: lab.run("n1", open_command, check=False).returncode == 0)
    create = [f"{BIN}/quorate", "token", "create", "--user", "root"]
    return [lab.run("n1", [*create, f"bench{number}"]).stdout.strip() for number in range(TOKENS)]


def _argv(mode: str, count: int) -> list[str]:
    return [sys.executable, f"{ROOT}/bench/browsers.py", ADDRESS, mode, str(count)]


def _run_browser(lab: Laboratory, tokens: list[str], mode: str, count: int) -> list[int]:
    durations: list[int] = json.loads(lab.run("n1", _argv(mode, count), input=f"{tokens[0]}\n", timeout=300).stdout)
    return durations


def _measure_stream_load(lab: Laboratory, tokens: list[str], repeat: int) -> list[float]:
    """Return the manager's CPU use with all streams open, in percent of a core, for each repetition."""
    (manager,) = lab.pids("n1", "quorated")
    clients = []
    for node, node_tokens in (("n2", tokens[: TOKENS // 2]), ("n3", tokens[TOKENS // 2 :])):
        client = lab.popen(
            node, _argv("streams", STREAMS // 2), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        assert client.stdin is not None and client.stdout is not None
        client.stdin.write(f"{' '.join(node_tokens)}\n")
        client.stdin.flush()
        clients.append(client)
    for client in clients:
        assert client.stdout is not None and json.loads(client.stdout.readline()) == STREAMS // 2
    loads = []
    for _ in range(repeat):
        before = usage(lab, "n1")[manager][0]
        time.sleep(SECONDS)
        loads.append((usage(lab, "n1")[manager][0] - before) / SECONDS * 100)
    for client in clients:
        assert client.stdin is not None
        client.stdin.close()
        client.wait()
    return loads
