"""The last release reads this one's log entries whole, and replicates the same messages."""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.ids import ViewId
from tests.releases import LAST_RELEASE

from .late_imports_helpers import modules_of, output_of

ECHO = """
import sys
sys.path.insert(0, sys.argv[1])
from quorate.model import entries
assert entries.__file__.startswith(sys.argv[1])
for text in sys.argv[2:]:
    envelope = entries.decode(bytes.fromhex(text))
    print(entries.encode(envelope.view, envelope.message).hex())
"""
REFUSE = """
import sys
sys.path.insert(0, sys.argv[1])
from quorate.core.replication import state
assert state.__file__.startswith(sys.argv[1])
replica = state.ReplicatedState(cib=None)
replica.record_request_outcome("request", 78, sys.argv[2])
print(replica.request_outcomes["request"][1], end="")
"""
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


def test_the_last_release_keeps_the_event_the_signal_and_the_user(tmp_path: Path) -> None:
    sent = (
        msgspec.structs.replace(
            RESULT, event=entries.ServiceEvent(kind="process", name="web", age_ms=9, is_confirmed=True)
        ),
        msgspec.structs.replace(REQUEST, signal=entries.StopSignal(name="SIGTERM", pid=1, process="systemd")),
        msgspec.structs.replace(REQUEST, user="root"),
    )
    encoded = [entries.encode(ViewId(1, 1), entry).hex() for entry in sent]
    echoed = output_of(ECHO, modules_of(LAST_RELEASE, tmp_path), *encoded)
    assert [entries.decode(bytes.fromhex(line)).message for line in echoed.decode().split()] == list(sent)


def test_the_last_release_keeps_the_same_part_of_a_long_refusal(tmp_path: Path) -> None:
    message = "<nvpair/> " * 300 + "is invalid " + "<op/> " * 500
    replica = ReplicatedState(cib=Cib.empty())
    replica.record_request_outcome("request", 78, message)
    assert (
        replica.request_outcomes["request"][1]
        == output_of(REFUSE, modules_of(LAST_RELEASE, tmp_path), message).decode()
    )
