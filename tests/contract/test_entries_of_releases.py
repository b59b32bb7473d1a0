"""Test that earlier releases can read log entries that carry a cause, and replicate the same messages as this
release.
"""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.ids import ViewId

from .late_imports_helpers import modules_of, output_of

ECHO = """
import importlib, sys
sys.path.insert(0, sys.argv[1])
entries = importlib.import_module(sys.argv[2])
assert entries.__file__.startswith(sys.argv[1])
for text in sys.argv[3:]:
    envelope = entries.decode(bytes.fromhex(text))
    print(entries.encode(envelope.view, envelope.message).hex())
"""
REFUSE = """
import sys
sys.path.insert(0, sys.argv[1])
from quorate.core.replication import state
assert state.__file__.startswith(sys.argv[1])
replica = state.ReplicatedState(cib=None)
replica.remember_fate("request", 78, sys.argv[2])
print(replica.fates["request"][1], end="")
"""
MODULES = {
    "b1b848a": "quorate.model.entries",
    "8512d10f": "quorate.model.messages.entries",
    "f90bde2e": "quorate.model.entries",
}
RESULT = entries.ActionResult(
    key="1:1:0:u",
    node="n1",
    executor="n1",
    resource="web",
    agent_class="lsb",
    provider=None,
    agent="web",
    operation="monitor",
    interval_ms=10_000,
    rc=7,
    status=0,
    call_id=3,
    reason="",
)
REQUEST = entries.ShutdownAsked(node="n1", at=5)


@pytest.mark.parametrize("release", MODULES)
def test_a_release_ignores_the_event_the_signal_and_the_user(release: str, tmp_path: Path) -> None:
    sent = (
        msgspec.structs.replace(
            RESULT, event=entries.ServiceEvent(kind="process", name="web", age_ms=9, is_confirmed=True)
        ),
        msgspec.structs.replace(REQUEST, signal=entries.StopSignal(name="SIGTERM", pid=1, process="systemd")),
        msgspec.structs.replace(REQUEST, user="root"),
    )
    encoded = [entries.encode(ViewId(1, 1), entry).hex() for entry in sent]
    echoed = output_of(ECHO, modules_of(release, tmp_path), MODULES[release], *encoded)
    assert [entries.decode(bytes.fromhex(line)).message for line in echoed.decode().split()] == [
        RESULT,
        REQUEST,
        REQUEST,
    ]


def test_the_last_release_keeps_the_same_part_of_a_long_refusal(tmp_path: Path) -> None:
    message = "<nvpair/> " * 300 + "is invalid " + "<op/> " * 500
    replica = ReplicatedState(cib=Cib.empty())
    replica.record_request_outcome("request", 78, message)
    assert (
        replica.request_outcomes["request"][1] == output_of(REFUSE, modules_of("f90bde2e", tmp_path), message).decode()
    )
