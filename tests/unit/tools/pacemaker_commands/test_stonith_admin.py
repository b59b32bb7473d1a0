"""Tests of stonith_admin: device queries, the history and its cleanup, and options that belong in the CIB."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.tools import pacemaker_commands
from quorate.tools.commands import agents
from quorate.tools.invocation import capturing_invocation
from tests.unit.tools.fake_manager import CIB, FakeManager

AGENT = """#!/bin/sh
given=$(cat)
case "$given" in *pcmk_*|*provides=*) echo "an option that is not mine" >&2 ;; esac
case "$given" in
  *action=metadata*) echo '<resource-agent name="fence_try"/>' ;;
  *action=validate-all*) case "$given" in *ip=*) exit 0 ;; *) echo "ip is missing" >&2; exit 1 ;; esac ;;
  *action=monitor*) case "$given" in *ip=dead*) echo "no route" >&2; exit 1 ;; *ip=slow*) sleep 30 ;; *) exit 0 ;; esac ;;
  *) exit 1 ;;
esac
"""
DEVICE = (
    '<primitive id="fd" class="stonith" type="fence_try"><instance_attributes id="fd-p"><nvpair id="fd-ip" name="ip" value="{}"/>'
    '<nvpair id="fd-l" name="pcmk_host_list" value="node1"/></instance_attributes></primitive>'
)


@pytest.fixture
def manager(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeManager]:
    agent = tmp_path / "fence_try"
    agent.write_text(AGENT)
    os.chmod(agent, 0o755)
    monkeypatch.setattr(agents, "FENCE_DIRECTORIES", (str(tmp_path),))
    with FakeManager(str(tmp_path)) as fake:
        yield fake


def run(manager: FakeManager, *words: str, **environ: str) -> tuple[int, str, str]:
    call, out, err = capturing_invocation(
        "stonith_admin", *words, environ={"QUORATE_RUN": manager.directory, **environ}
    )
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


def with_device(manager: FakeManager, ip: str) -> None:
    manager.cib = Cib.parse(CIB.replace(b"</resources>", DEVICE.format(ip).encode() + b"</resources>"))


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        (["-o", "ip=1.2.3.4"], 0, "Validation of fence_try succeeded\n"),
        (
            ["-o", "ip=1.2.3.4", "-o", "pcmk_host_list=n1", "-o", "provides=unfencing"],
            0,
            "Validation of fence_try succeeded\n",
        ),
        ([], 1, "Validation of fence_try failed\nip is missing\n\n"),
        (["-q"], 1, ""),
        (["-e", "ip"], 0, "Validation of fence_try succeeded\n"),
    ],
)
def test_validate_lets_the_agent_judge(manager: FakeManager, words: list[str], code: int, text: str) -> None:
    environ = {"OCF_RESKEY_ip": "1.2.3.4"} if "-e" in words else {}
    exit_code, out, _ = run(manager, "-K", "-a", "fence_try", *words, **environ)
    assert (exit_code, out) == (code, text)
    assert manager.asked == []


def test_validate_as_xml_and_of_an_agent_that_is_not_there(manager: FakeManager) -> None:
    code, out, _ = run(manager, "-K", "-a", "fence_try", "--output-as=xml")
    assert code == 1
    assert '<validate agent="fence_try" valid="false">' in out and '<output source="stderr">ip is missing' in out
    code, _, err = run(manager, "-K", "-a", "fence_none")
    assert code == 105 and "Agent fence_none not found" in err
    assert run(manager, "-K")[0] == 64
    assert run(manager, "-K", "-a", "fence_try", "-o", "novalue")[0] == 64


@pytest.mark.parametrize(
    ("ip", "code", "words"), [("10.0.0.1", 0, ""), ("dead", 1, "no route"), ("slow", 124, "in time")]
)
def test_query_asks_the_device_itself(manager: FakeManager, ip: str, code: int, words: str) -> None:
    with_device(manager, ip)
    exit_code, _, err = run(manager, "-Q", "fd", "-t", "500ms" if ip == "slow" else "10")
    assert exit_code == code
    assert words in err


def test_a_device_whose_secrets_are_kept_elsewhere_is_not_asked_with_wrong_ones(manager: FakeManager) -> None:
    with_device(manager, "lrm://")
    assert run(manager, "-Q", "fd")[0] == 0


def test_levels_and_devices_are_configuration(manager: FakeManager) -> None:
    for option, words in (("-R", "crm configure primitive x"), ("-r", "crm configure fencing_topology x")):
        code, _, err = run(manager, option, "x")
        assert code == 3 and words in err


def record(number: int, state: str, **changes: object) -> protocol.FenceRecord:
    facts: dict[str, object] = {
        "id": str(number),
        "target": "node2",
        "action": "reboot",
        "origin": "node1",
        "client": "quorate-controller",
        "executor": "node1",
        "device": "fd" if state == "success" else "",
        "state": state,
        "reason": "timed out" if state == "failed" else "",
        "cause": "the node is gone without a word",
        "began_at": 1_700_000_000 + number,
        "ended_at": 1_700_000_010 + number,
    }
    return protocol.FenceRecord(**(facts | changes))  # type: ignore[arg-type]


def test_the_verbose_history_shows_causes(manager: FakeManager) -> None:
    manager.fences = (record(1, "failed"), record(2, "success"))
    code, out, _ = run(manager, "-H", "*")
    assert code == 0
    assert out.endswith("1 event found\n") and "cause" not in out
    _, out, _ = run(manager, "-H", "node2", "--verbose", "--broadcast")
    assert (
        out.startswith("gather fencing-history from all nodes\n")
        and out.count("cause='the node is gone without a word'") == 2
    )
    assert "exit-reason='timed out'" in out and "2 events found" in out
    assert out.count("succeeded") == 1 and "(a later attempt from node1 succeeded)" in out
    assert run(manager, "-H", "node2", "-q")[1] == "1700000012\n"


def test_a_failed_fencing_says_what_has_settled_it(manager: FakeManager) -> None:
    by_person = record(3, "success", action="off", device="manual")
    for since, expected in (((by_person,), "(confirmed as off by a person since)"), ((), "")):
        manager.fences = (record(1, "success"), record(2, "failed"), record(4, "success", target="node1"), *since)
        failed = next(line for line in run(manager, "-H", "node2", "--verbose")[1].splitlines() if " failed" in line)
        assert failed.endswith(f"'{expected and ' ' + expected}")


def test_its_cleanup_goes_through_the_log(manager: FakeManager) -> None:
    code, out, _ = run(manager, "-H", "node2", "-c")
    assert (code, out) == (0, "cleaning up fencing-history for node node2\n")
    (request,) = [sent for sent in manager.asked if isinstance(sent, protocol.FenceHistoryRequest)]
    assert request.clear and request.target == "node2" and request.request


def test_the_last_fencing_by_name_or_node_id(manager: FakeManager) -> None:
    manager.fences = (record(2, "success"),)
    assert "Node node2 last fenced at:" in run(manager, "-h", "node2")[1]
    assert "Node node2 last fenced at:" in run(manager, "-h", "2", "-n")[1]
    assert run(manager, "-h", "9", "-n")[0] == 105


def test_tolerance_delay_and_tag_are_passed_on(manager: FakeManager) -> None:
    assert run(manager, "-F", "node2", "--tolerance", "30", "-y", "5", "-T", "backup")[0] == 0
    request = next(sent for sent in manager.asked if isinstance(sent, protocol.FenceNodeRequest))
    assert (request.action, request.tolerance_ms, request.delay_ms) == ("off", 30_000, 5_000)
    assert request.client == "stonith_admin.backup"
    assert run(manager, "-F", "node2", "-y", "-1")[0] == 0
    assert [sent.delay_ms for sent in manager.asked if isinstance(sent, protocol.FenceNodeRequest)][-1] == -1


@pytest.mark.parametrize(
    "words",
    [
        ("--reboot", "node1", "status"),
        ("--fence", "node1", "--confirm", "node2"),
        ("--fence", "node1", "--unfence", "node1"),
        ("--confirm", "node1", "node2"),
    ],
)
def test_an_ambiguous_command_fences_nobody(manager: FakeManager, words: tuple[str, ...]) -> None:
    code, _, err = run(manager, *words)
    assert code == 64 and "nothing was done" in err and not manager.asked


def test_a_failover_is_shown_step_by_step() -> None:
    from quorate.tools.shell.levels.history_timeline import format_failover

    starts = [
        (1_700_000_011, "address", "node1", True),
        (1_700_000_012, "web", "node1", False),
        (1_699_999_000, "old", "node1", False),
        (1_700_000_012, "there", "node2", False),
    ]
    steps = [line.split("  ", 1)[1].split(None, 1)[1] for line in format_failover(record(0, "success"), starts)]
    assert steps == [
        "lost or marked for fencing: the node is gone without a word",
        "+  0 s  reboot asked of node1",
        "+ 10 s  fenced (device fd); no access from here on",
        "+ 11 s  address started",
        "+ 11 s  virtual IP address announced (ARP)",
        "+ 12 s  web started",
    ]


def test_the_time_line_says_why_a_node_was_fenced(manager: FakeManager) -> None:
    cause = "db could not be stopped there (exit code 1)"
    manager.fences = (msgspec.structs.replace(record(0, "success"), cause=cause),)
    call, out, err = capturing_invocation("crm", "history", "timeline", environ={"QUORATE_RUN": manager.directory})
    assert pacemaker_commands.execute(call) == 0, err.getvalue()
    assert f": success; cause: {cause}\n" in out.getvalue()
