"""dlm_stonith against a fake manager, and what the agents of the DLM read from crm_mon."""

from __future__ import annotations

import syslog
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.model.messages import protocol
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from quorate.tools.monitor import output_schema

from .fake_manager import FakeManager


@pytest.fixture
def manager(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeManager]:
    monkeypatch.setattr(syslog, "syslog", lambda priority, text: None)
    with FakeManager(str(tmp_path)) as fake:
        yield fake


def run(manager: FakeManager, *argv: str, stdin: bytes = b"") -> tuple[int, str]:
    call, out, err = capturing_invocation(*argv, environ={"QUORATE_RUN": manager.directory}, stdin=stdin)
    return pacemaker_commands.execute(call), out.getvalue() + err.getvalue()


def test_it_asks_until_the_node_is_off(manager: FakeManager, monkeypatch: pytest.MonkeyPatch) -> None:
    codes = [0, 102, 124]
    manager.refuse["dlm-fence"] = protocol.Reply(serial=0, rc=124, message="not yet")
    monkeypatch.setattr(
        time,
        "sleep",
        lambda _: manager.refuse.update({"dlm-fence": protocol.Reply(serial=0, rc=codes.pop(), message="not yet")}),
    )
    result = run(manager, "dlm_stonith", stdin=b"fail_time=%d\nnode=2\n" % (time.time() - 100))
    assert result == (0, "dlm_stonith: not yet\n") and len(manager.asked) == 4
    for request in manager.asked:
        assert isinstance(request, protocol.DlmFenceRequest)
        assert request.node_id == 2 and 100_000 <= request.failed_ago_ms < 160_000


def test_an_unknown_node_is_an_error(manager: FakeManager) -> None:
    manager.refuse["dlm-fence"] = protocol.Reply(serial=0, rc=105, message="no such node")
    assert run(manager, "dlm_stonith", "-n", "9") == (105, "dlm_stonith: no such node\n")


@pytest.mark.parametrize("stdin", [b"", b"node=n2", b"node=0", b"node=99999999999", b"node=2\nfail_time=x", b"\xff"])
def test_bad_input_fences_nobody(manager: FakeManager, stdin: bytes) -> None:
    assert run(manager, "dlm_stonith", stdin=stdin)[0] == 64 and not manager.asked


def test_it_runs_in_the_process_that_the_dlm_can_kill() -> None:
    assert pacemaker_commands.needs_caller_process("dlm_stonith", [], False)


def test_the_agents_see_that_fencing_is_enabled(manager: FakeManager, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(output_schema, "SCHEMA_DIRECTORY", f"{manager.directory}/none")
    code, text = run(manager, "crm_mon", "--output-as=xml", "--exclude=all", "--include=options")
    assert code == 0 and ' stonith-enabled="' in text and ' fencing-enabled="' in text
