"""Reduces the plans of quorate and of Pacemaker 3 to what a node would notice: the real actions, and their order."""

from __future__ import annotations

import subprocess
import tempfile
from copy import deepcopy
from datetime import UTC, datetime
from functools import lru_cache
from pathlib import Path
from typing import Literal, NamedTuple

import pytest
from lxml import etree

from quorate.core.scheduler.cluster import Cluster, Node, Resource
from quorate.core.scheduler.pipeline import Schedule
from tests.property.scheduler_helpers import NOW
from tests.waiting import PATIENCE_SECONDS

PEER = Path(__file__).resolve().parents[3] / "build/pacemaker3/crm_simulate"  # tests/machines/pacemaker3.sh writes it.

needs_peer = pytest.mark.skipif(not PEER.exists(), reason="Pacemaker 3 is missing: run tests/machines/pacemaker3.sh")


class PacemakerCrashError(AssertionError):
    """Pacemaker's scheduler has failed an assertion of its own."""


class Step(NamedTuple):
    """A call of an agent, a fencing, or another action that is not a mere point in the ordering."""

    resource: str  # As in the history, so the equal instances of an anonymous clone have no number.
    task: str  # A monitor without an interval is a "probe".
    node: str
    detail: str = ""  # An interval, the kind of a notification or fencing, or the target of a migration.
    repetition: int = 0

    def __str__(self) -> str:
        return (
            f"{self.resource}.{self.task}{f'({self.detail})' if self.detail else ''}@{self.node}{'+' * self.repetition}"
        )


ABSENT = Step("", "absent", "")  # An input that is no action of the graph. What waits for it never begins.
Plan = dict[Step, frozenset[Step]]  # Each step, with all steps that must be complete before it begins.


class Case(NamedTuple):
    """Two plans for one input, and the schedule of quorate's."""

    result: Schedule
    ours: Plan
    theirs: Plan

    @property
    def cluster(self) -> Cluster:
        return self.result.cluster

    def assigned_node(self, rsc: Resource) -> Node | None:
        """Return the node that quorate has chosen for a primitive, or the first of a collective resource."""
        return next(iter(self.result.placement.nodes_of(rsc)), None)


class Deviation(NamedTuple):
    """A step that only quorate plans, or only Pacemaker, or that only Pacemaker orders after `first`."""

    kind: Literal["extra", "missing", "unordered"]
    step: Step
    first: Step | None = None

    def __str__(self) -> str:
        return f"{self.step} does not wait for {self.first}" if self.first else f"{self.kind} {self.step}"


def _read_step(action: etree._Element) -> Step:
    primitive, attributes = action.find("primitive"), action.find("attributes")
    task = action.get("operation")
    names = {
        "notify": ("notify_key_type", "notify_key_operation"),
        "stonith": ("stonith_action",),
        "migrate_to": ("migrate_target",),
    }.get(task, ("interval",))
    detail = " ".join(attributes.get(f"CRM_meta_{name}", "0") for name in names)
    return Step(
        "" if primitive is None else primitive.get("id"),
        "probe" if (task, detail) == ("monitor", "0") else task,
        action.get("on_node"),
        "" if detail == "0" else detail,
    )


def read_plan(graph: etree._Element) -> Plan:
    """Return the steps of a `transition_graph`. One in or behind a cycle waits for itself."""
    actions = {action.get("id"): action for action in graph.iterfind("synapse/action_set/*")}
    inputs = {
        number: [trigger.get("id") for trigger in action.getparent().getparent().iterfind("inputs/trigger/*")]
        for number, action in actions.items()
    }
    plan: Plan = {}
    completed_with = {need: frozenset({ABSENT}) for needs in inputs.values() for need in needs if need not in actions}
    while ready := [number for number, needs in inputs.items() if all(need in completed_with for need in needs)]:
        for number in ready:
            completed_with[number] = frozenset().union(*(completed_with[need] for need in inputs.pop(number)))
            if actions[number].tag != "pseudo_event":
                step = _read_step(actions[number])
                while step in plan:
                    step = step._replace(repetition=step.repetition + 1)
                plan[step] = completed_with[number]
                completed_with[number] |= {step}
    deadlocked = [_read_step(actions[number]) for number in inputs if actions[number].tag != "pseudo_event"]
    plan |= {step: frozenset({step}) for step in deadlocked}
    return plan


def without_live_marks(cib: etree._Element) -> etree._Element:
    """Return a copy of a live cluster's CIB that counts as written by Pacemaker."""
    copy = deepcopy(cib)
    copy.set("validate-with", "pacemaker-4.0")  # An upgrade of the schema would take most of Pacemaker's time.
    for option in copy.iterfind("configuration/crm_config/*/nvpair[@name='dc-version']"):
        option.set("value", "3.0.0")
    etree.strip_attributes(copy, "crm-debug-origin", "arriving-from", "followed-since-boot", "sought")
    return copy


def graph_of_pacemaker(cib: etree._Element) -> etree._Element:
    graph, _ = run_pacemaker(etree.tostring(without_live_marks(cib)), NOW)
    return etree.fromstring(graph)


def plan_with_pacemaker(cib: etree._Element) -> Plan:
    return read_plan(graph_of_pacemaker(cib))


@lru_cache(maxsize=16)  # Both modes ask for the same plan.
def run_pacemaker(cib: bytes, now: int) -> tuple[bytes, str]:
    """Return the graph and the scores."""
    with tempfile.TemporaryDirectory() as directory:
        source, graph = Path(directory, "cib.xml"), Path(directory, "graph.xml")
        source.write_bytes(cib)
        moment = f"{datetime.fromtimestamp(now, UTC):%Y-%m-%dT%H:%M:%SZ}"
        result = subprocess.run(
            [PEER, "-x", source, "-t", moment, "-R", "-Q", "-s", "-G", graph],
            env={"TZ": "UTC"},
            check=False,
            capture_output=True,
            text=True,
            timeout=PATIENCE_SECONDS,
        )
        if "fatal assertion" in result.stderr:
            raise PacemakerCrashError(result.stderr)
        assert result.returncode == 0, result.stderr
        return graph.read_bytes(), result.stdout
