"""Runs the scheduler of the last release from git history, for comparisons of plans and of speed."""

from __future__ import annotations

import atexit
import pickle
import subprocess
import sys
import tempfile
from functools import cache
from pathlib import Path

from quorate.model.graph import Graph
from tests import REPO_ROOT
from tests.releases import LAST_RELEASE

_DIRECTORY = REPO_ROOT / "build/previous"
_WORKER = """
import gc, pickle
from lxml import etree
from quorate.core.scheduler import schedule
from quorate.core.scheduler.output.scores import list_score_lines
gc.set_threshold(50_000)
while sys.stdin.buffer.peek(1):
    cib, now = pickle.load(sys.stdin.buffer)
    result = schedule(etree.fromstring(cib), now)
    scores = [line.text for line in list_score_lines(result.cluster, result.placement)]
    pickle.dump((result.graph, scores), sys.stdout.buffer)
    sys.stdout.flush()
"""


def unpack_previous() -> Path:
    """Return the directory of the previous sources. They are unpacked and compiled on first use."""
    sources = _DIRECTORY / LAST_RELEASE
    if not sources.exists():
        _DIRECTORY.mkdir(parents=True, exist_ok=True)
        archive = subprocess.check_output(["git", "archive", LAST_RELEASE, "src"], cwd=REPO_ROOT)
        with tempfile.TemporaryDirectory(dir=_DIRECTORY) as scratch:
            subprocess.run(["tar", "-x", "-C", scratch], input=archive, check=True)
            subprocess.run([sys.executable, "-Pm", "compileall", "-q", scratch], check=True)
            Path(scratch, "src").rename(sources)
    return sources


def build_previous_command(script: str) -> list[str]:
    """Return a command line that runs a Python script with the previous sources."""
    return [sys.executable, "-Pc", f"import sys; sys.path.insert(0, {str(unpack_previous())!r})\n{script}"]


@cache
def _start_worker() -> subprocess.Popen[bytes]:
    worker = subprocess.Popen(build_previous_command(_WORKER), stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    atexit.register(worker.communicate)
    return worker


def plan_with_previous(cib: bytes, now: int) -> tuple[Graph, list[str]]:
    """Return the last release's graph and score lines. Raises EOFError if it crashes."""
    worker = _start_worker()
    assert worker.stdin is not None and worker.stdout is not None
    pickle.dump((cib, now), worker.stdin)
    worker.stdin.flush()
    try:
        graph, score_lines = pickle.load(worker.stdout)
    except EOFError:
        _start_worker.cache_clear()
        raise
    return graph, score_lines
