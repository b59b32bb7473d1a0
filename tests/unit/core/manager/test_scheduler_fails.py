"""Tests that every node reports a scheduler that failed twice in a row, with its input and what has changed since it
last worked.
"""

from __future__ import annotations

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.diagnosis.doctor import live
from quorate.diagnosis.doctor.facts import RunningClusterFacts
from quorate.model.graph import Graph
from quorate.model.messages import protocol
from quorate.model.messages.protocol import WaitReason
from quorate.model.words import in_words
from quorate.tools.explain.command import format_explanation
from tests.unit.diagnosis.doctor.clusters import facts

from .requests_helpers import OPTION, change
from .rig import ManagerRig

ERROR = "the run took more than 120 s and was ended"
INPUT = "/var/lib/quorate/pengine/pe-error-0a1b2c3d.bz2"


def run(node: ManagerRig, graph: Graph | None) -> None:
    """Answer the latest scheduler run, and make the next one due."""
    keys = [effect.key for effect in node.effects if isinstance(effect, fx.RunScheduler)]
    error, name = (ERROR, INPUT) if graph is None else ("", "")
    node.give(ev.SchedulerFinished(key=keys[-1], graph=graph, error=error, input_name=name))
    node.now += 60_000_000_000
    node.give(ev.TimerFired(name="controller-retry"))


def told(node: ManagerRig) -> list[WaitReason]:
    reply: protocol.StatusReply = node.ask(protocol.StatusQuery(serial=9))
    reasons = [reason for reason in reply.wait_reasons if reason.code == "scheduler"]
    assert all(reason.text in reply.banners for reason in reasons)
    return reasons


@pytest.fixture
def node() -> ManagerRig:
    rig = ManagerRig()
    rig.form()
    return rig


def test_the_second_failure_is_reported_with_what_is_known(node: ManagerRig) -> None:
    run(node, Graph(synapses=()))
    epoch = node.manager.state.cib.version.epoch
    asked = msgspec.structs.replace(change(1, OPTION), client="cibadmin")
    assert node.ask(asked, user="alice").rc == 0
    run(node, None)
    assert not told(node)  # a single failure may be transient
    run(node, None)
    (waiting,) = told(node)
    assert waiting.blocks_all_starts and waiting.command in waiting.text
    for part in (
        "THE SCHEDULER IS FAILING on n1",
        ERROR,
        INPUT,
        "by alice with cibadmin on n1",
        f"`quorate history diff {epoch}`",
    ):
        assert part in waiting.text
    run(node, Graph(synapses=()))
    assert not told(node)


def test_nothing_is_known_of_a_run_that_succeeded(node: ManagerRig) -> None:
    run(node, None)
    run(node, None)
    assert "quorate history restore NUMBER" in told(node)[0].text


def test_explain_and_doctor_name_it(node: ManagerRig) -> None:
    run(node, None)
    run(node, None)
    waiting = tuple(told(node))
    cib = node.manager.state.cib.root
    for as_json in (False, True):
        assert INPUT in format_explanation(
            cib, 0, "web", None, as_json, waiting
        )  # without running the scheduler itself
    (finding,) = live.waiting_findings(
        facts(running_cluster=RunningClusterFacts(status=node.ask(protocol.StatusQuery(serial=9))))
    )
    assert in_words(finding.problem).startswith("THE SCHEDULER IS FAILING on n1") and INPUT in in_words(finding.remedy)
