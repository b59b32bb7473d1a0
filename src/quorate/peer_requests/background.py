"""Answers the inspections for which nobody waits in a child process.

The doctor's modules take about 20 MB. The service would keep them for good, and the hourly check would load them on
every node.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

import msgspec

from quorate.base.checks import programs
from quorate.host.places import places
from quorate.host.secrets import SecretStore
from quorate.model import python
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.messages import peer_requests
from quorate.model.readiness import CouldStart
from quorate.tools.node.node_files import read_settings

from .work import PeerRequestExecutor

INSPECTIONS = (peer_requests.ExamineNodeRequest, CouldStart)
_SECONDS_MAX = 300  # The readiness check within it has a shorter limit of its own.


def inspect_in_child(config: Path, task: peer_requests.PeerTask) -> peer_requests.NodeAnswer:
    """Return what `PeerRequestExecutor` answers in a new process."""
    argv = python.module("quorate.peer_requests.background", str(config))
    request = peer_requests.encode(peer_requests.PeerRequest(work=task))
    try:
        result = programs.run(argv, environ=os.environ, stdin=request, seconds=_SECONDS_MAX, bytes_max=None)
    except (programs.NotChecked, OSError) as error:
        return peer_requests.NodeAnswer(problem=str(error))
    try:
        return decode_msgpack(result.data, peer_requests.NodeAnswer)
    except msgspec.MsgspecError:
        reason = result.errors.strip().rpartition("\n")[2] or "it gave no answer"
        return peer_requests.NodeAnswer(problem=f"the inspection failed: {reason}")


def _answer_parent(config: Path) -> None:
    executor = PeerRequestExecutor(config, SecretStore(places(read_settings(config)).secrets_dir))
    task = peer_requests.decode_request(sys.stdin.buffer.read()).work
    if not isinstance(
        task, CouldStart
    ):  # That lowers its own priority, but only so far that it can give way to a stop.
        os.nice(10)
    sys.stdout.buffer.write(peer_requests.encode(executor.execute_request(task)))


if __name__ == "__main__":
    _answer_parent(Path(sys.argv[1]))
