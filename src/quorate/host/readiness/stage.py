"""Runs an agent's `validate-all` and the service's own test on the stage (`stage_program`): never on the machine itself."""

from __future__ import annotations

import json
import os
import re
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

from quorate.model.readiness import Candidate, Fact, Look
from quorate.model.sentences import Said, say

from . import own_tests, stage_program
from .programs import run

CHECK_SECONDS = 20
_SET_UP_SECONDS = 60  # on a very busy node
# Agents that look at the machine's own cards, or at another machine
_NEED_THE_NETWORK = (
    "IPaddr2", "IPaddr", "IPsrcaddr", "IPv6addr", "SharedAddress", "Route", "ethmonitor", "ping", "pingd", "SendArp", "iface-vlan",
    "iface-bridge", "iface-macvlan", "iface-bonding", "LVM-activate", "drbd", "iSCSILogicalUnit", "iSCSITarget", "nfsserver", "exportfs",
)  # fmt: skip
_OWN_WORDS = re.compile(r"ocf-exit-reason:\s*(.*)")
_STAMP = re.compile(r"^\S*\d{4}[-/]\d\d[-/]\d\d\S*\s+(?:[\d:.]+\s+)?|\[\w+\]\s+\d+#\d+:\s*|\(\w+\)\[\d+\]:?\s*")
_WORDS_MAX = 300


def facts(look: Look, candidate: Candidate, paths: Iterable[str]) -> Iterator[Fact | Said]:
    """Run the agent's `validate-all` and the service's own test, and give their results as facts. Sentences say what could not be
    checked."""
    away = [place for place, is_mounted in look.disks.items() if not is_mounted]
    test = own_tests.of(candidate)
    runs = [
        {
            "argv": [candidate.program, "validate-all"],
            "environ": candidate.environment,
            "user": "",
            "seconds": CHECK_SECONDS,
        }
    ]
    if test is not None:
        plain = {"PATH": candidate.environment.get("PATH", ""), "LC_ALL": "C"}
        runs.append({"argv": list(test.argv), "environ": plain, "user": test.user, "seconds": CHECK_SECONDS})
    has_own_net = candidate.agent not in _NEED_THE_NETWORK
    folders = [path if not os.path.splitext(path)[1] else os.path.dirname(path) for path in paths]
    task = {"disks": away, "folders": folders, "runs": runs, "net": has_own_net}
    argv = [
        "unshare",
        "--mount",
        *(("--net",) if has_own_net else ()),
        "--propagation",
        "private",
        "--",
        sys.executable,
        "-IBS",
        stage_program.__file__,
    ]
    done = run(argv, stdin=json.dumps(task).encode(), seconds=_SET_UP_SECONDS + CHECK_SECONDS * len(runs))
    try:
        told = json.loads(done.out)
    except ValueError:
        yield say("drill.no-stage", why=" ".join((done.errors or "it did not end in time").split())[:_WORDS_MAX])
        return
    if "refused" in told:
        yield say("drill.no-stage", why=told["refused"])
        return
    for kind, (code, text) in zip(("agent-says", "test-says"), told["runs"], strict=False):
        yield Fact(kind, candidate.agent if kind == "agent-says" else " ".join(runs[1]["argv"]), _verdict(code, text))  # type: ignore[arg-type]
    if candidate.program and "mkdir" not in (Path(candidate.program).read_text(errors="replace")):
        for path in told["made"]:
            yield Fact("made", path, "made")


def _verdict(code: int | None, text: str) -> str:
    """The result of a test: "0", or the code with the reason. Times and process numbers are left out: nodes are compared by it."""
    if code == 0:
        return "0"
    if code is None:
        return "late"
    reasons = _OWN_WORDS.findall(text)
    lines = reasons or [_STAMP.sub("", line).strip() for line in text.splitlines() if line.strip()]
    return f"{code} {'; '.join(dict.fromkeys(lines[-3:]))[:_WORDS_MAX]}".strip()
