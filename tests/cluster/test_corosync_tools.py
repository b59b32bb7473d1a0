"""Compare Corosync's commands on the embedded engine with the real ones, on the same nodes and addresses.

The output must be the same, except for intended differences (provider, transport, the link's MTU) and values that vary
(date, ring ID). tests/reworded.py lists the error messages that differ.
"""

from __future__ import annotations

import dataclasses
import re
import subprocess

import pytest

from quorate.lab.stacks import QuorateStack
from tests.machines.peer_stack import PeerStack
from tests.reworded import COROSYNC, reword
from tests.waiting import PATIENCE_SECONDS, until

from .live import SHORT_TOKEN_MS, LiveLab, plan_cluster

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
WHOLE = (
    ("corosync-quorumtool",), ("corosync-quorumtool", "-s"), ("corosync-quorumtool", "-l"), ("corosync-quorumtool", "-i"),
    ("corosync-quorumtool", "-p"), ("corosync-quorumtool", "-lia"), ("corosync-quorumtool", "-H"),
    ("corosync-cfgtool", "-s"), ("corosync-cfgtool", "-sb"), ("corosync-cfgtool", "-n"), ("corosync-cfgtool", "-a", "2"),
    ("corosync-cfgtool", "-a", "9"), ("corosync-cmapctl", "nodelist.node.0.n"), ("corosync-cmapctl", "-g", "totem.token"),
    ("corosync-cmapctl", "-g", "nope"), ("corosync-cmapctl", "nope."), ("corosync-cmapctl", "-m", "stats", "stats.knet.node2.link0.conn"),
)  # fmt: skip
ALONE = (
    ("corosync-quorumtool", "-s"),
    ("corosync-quorumtool", "-l"),
    ("corosync-cfgtool", "-s"),
    ("corosync-cfgtool", "-n"),
)
SUMMARIES = (("corosync-quorumtool", "-s"), ("corosync-cfgtool", "-sb"))
NOT_RUNNING = (("corosync-quorumtool",), ("corosync-cfgtool", "-s"), ("corosync-cmapctl",))
Answers = dict[tuple[str, ...], tuple[int, str, str]]


def ask(lab: LiveLab, calls: tuple[tuple[str, ...], ...]) -> Answers:
    answers = {}
    for argv in calls:
        process = lab.popen("n1", list(argv), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        out, err = process.communicate(timeout=PATIENCE_SECONDS)
        answers[argv] = (process.returncode, normal(out), err)
    return answers


def normal(text: str) -> str:
    text = re.sub(r"^(Date: +).*$", r"\1DATE", text, flags=re.M)
    text = re.sub(r"^(Ring ID: +1\.)[0-9a-f]+$", r"\1RING", text, flags=re.M)
    text = re.sub(r"mtu: \d+", "mtu: N", text)
    return text.replace("corosync_votequorum", "quorate").replace("transport knet", "transport heartbeat")


def shown(stack: QuorateStack | PeerStack) -> list[Answers]:
    """Return the commands' output before anything runs, with three nodes, and with one node of three."""
    plan = plan_cluster(stack, NODES, token_ms=SHORT_TOKEN_MS)
    boot = " ".join(plan.boot[0]) if isinstance(stack, QuorateStack) else "corosync -f"
    waiting = dataclasses.replace(
        plan, boot=(("sh", "-c", f"until [ -e /run/begin ]; do sleep 0.1; done; exec {boot}"),)
    )
    lab = LiveLab(waiting)
    lab.power_on()
    answers = [ask(lab, NOT_RUNNING)]
    for node in NODES:
        lab.run(node, ["touch", "/run/begin"])
    until(
        lambda: _has_members(shown := ask(lab, SUMMARIES), 3) and _brief(shown) == "n33 n33",
        lambda: ask(lab, WHOLE),
        pause=0.5,
    )
    answers.append(ask(lab, WHOLE))
    for node in NODES[1:]:
        lab.power_off(node)
    until(
        lambda: _has_members(shown := ask(lab, SUMMARIES), 1) and _brief(shown) == "n11 n11",
        lambda: ask(lab, WHOLE),
        pause=0.5,
    )
    answers.append(ask(lab, ALONE))
    return answers


def _has_members(answers: Answers, count: int) -> bool:
    """Return whether the membership has this size, and the votes and the quorum have followed it."""
    values = re.findall(r"^(?:Nodes|Quorate|Total votes): +(\w+)", answers["corosync-quorumtool", "-s"][1], re.M)
    return values == [str(count), "Yes" if count > 1 else "No", str(count)]


def _brief(answers: Answers) -> str:
    """Return the status characters of all links: n for this node, 3 for a connected node, 1 for any other."""
    return " ".join(re.findall(r"status\t= (\S+)", answers["corosync-cfgtool", "-sb"][1]))


def test_the_output_matches_the_real_commands() -> None:
    ours, theirs = QuorateStack(), PeerStack()
    if problem := ours.missing_prerequisite() or theirs.missing_prerequisite():
        pytest.skip(problem)
    unused = set(COROSYNC)
    for mine, real in zip(shown(ours), shown(theirs), strict=True):
        for argv, (code, out, err) in real.items():
            expected_error, applied = reword(err, COROSYNC)
            assert mine[argv] == (code, out, expected_error), argv
            unused -= applied
    assert not unused, "stale entries in tests/reworded.py"
