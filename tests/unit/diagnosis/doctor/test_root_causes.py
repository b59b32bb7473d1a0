"""The doctor begins with the root cause, and gives no advice for what follows from it."""

from __future__ import annotations

import json
from typing import Any

import pytest

from quorate.diagnosis.doctor import (
    Finding,
    MachineFacts,
    MachineProblem,
    RunningClusterFacts,
    Severity,
    examine_cluster,
    summarize_health,
)
from quorate.diagnosis.doctor.findings import Condition, on_nodes
from quorate.diagnosis.doctor.root_causes import order_by_root_cause
from quorate.model.messages.protocol import WaitReason
from quorate.model.sentences import say, with_remedy
from quorate.model.words import in_words
from quorate.tools.doctor.gathering import GatheredFacts
from quorate.tools.doctor.text import format_json, format_report

from .clusters import facts
from .states import APP, NOW, POWER, State, cluster, fence, resource, up

DISABLED = APP + resource("power", "stonith:fence_sim", target_role="Stopped")


def report(state: State, *problems: MachineProblem, **more: Any) -> tuple[str, dict[str, str | None]]:
    """Return the doctor's text, and the root cause of each finding in its JSON."""
    running = RunningClusterFacts(status=state.reply(**more))
    given = facts(configuration=state.cib, running_cluster=running, machine=MachineFacts(problems=problems), now=NOW)
    diagnosis, gathered = examine_cluster(given), GatheredFacts(facts=given, sources="")
    findings = json.loads(format_json(diagnosis, gathered))["findings"]
    return format_report(diagnosis, gathered), {finding["code"]: finding["caused_by"] for finding in findings}


def test_a_disabled_device_explains_why_a_lost_node_is_not_fenced() -> None:
    state = cluster("", up("app"), size=2, resources=DISABLED, away={2: "lost"})
    text, causes = report(state)
    assert causes == {"no-fencing": None, "waiting": "no-fencing", "node-absent": "no-fencing"}
    assert [line.strip() for line in text.splitlines() if line.startswith("    ")] == ["crm resource start power"]


def test_a_retry_without_a_device_is_not_shown_as_a_fencing() -> None:
    state = cluster("", up("app"), size=2, resources=DISABLED, away={2: "lost"})
    reply = state.reply(fences=(fence("n2"),), wait_reasons=state.reply().wait_reasons)
    assert "the fence device power is disabled" in in_words(summarize_health(state.cib, NOW, reply)[0].message)


def test_all_is_not_well_while_the_only_device_is_disabled() -> None:
    state = cluster(up("app"), size=2, resources=DISABLED)
    assert summarize_health(state.cib, NOW, state.reply())[0].commands == ("crm resource start power",)


@pytest.mark.parametrize(
    ("purpose", "is_alive", "is_root"),
    [("for-link", True, True), ("for-link", False, False), ("for-console", True, False)],
)
def test_a_closed_heartbeat_port_explains_a_living_absent_node(purpose: str, is_alive: bool, is_root: bool) -> None:
    closed = say(
        "confinement.port-closed", protocol="UDP", port="5405", purpose=say(f"confinement.{purpose}", name="net0")
    )
    problem = MachineProblem(
        code="port-closed",
        place="",
        is_fatal=False,
        localized_message=with_remedy(closed, say("confinement.open-port")),
    )
    message = say("manager.alive-awaited", node="n2", sign="it answers", remedy="Check it")
    wait = WaitReason(code="nodes", text="", localized_text=message, blocks_all_starts=True)
    state = cluster(up("power"), size=2, resources=APP + POWER, away={2: "lost"})
    text, causes = report(state, problem, **({"wait_reasons": (wait,)} if is_alive else {}))
    assert next(iter(causes)) == causes["node-absent"] == ("port-closed" if is_root else "waiting")
    assert "Power on" not in text


def finding(code: str, explained_nodes: str, affected_nodes: str) -> Finding:
    return Finding(
        code=code,
        severity=Severity.WARNING,
        problem="",
        location="",
        remedy="",
        explains=on_nodes(Condition.ABSENT, explained_nodes.split()),
        results_from=on_nodes(Condition.ABSENT, affected_nodes.split()),
    )


def test_a_finding_that_is_only_partly_explained_keeps_its_remedy() -> None:
    findings = (finding("a", "", "n1 n2"), finding("b", "n1", ""))
    assert order_by_root_cause(findings) == findings


def test_findings_that_explain_each_other_are_both_shown() -> None:
    findings = (finding("a", "n1", "n2"), finding("b", "n2", "n1"))
    assert order_by_root_cause(findings) == findings
