"""Scripts that were written for the lab of an earlier release still work."""

from __future__ import annotations

import dataclasses
import pkgutil

import pytest

from quorate import lab
from quorate._former_names import FORMER_ATTRIBUTES
from quorate.lab import stacks, timeline


@pytest.mark.parametrize("row", FORMER_ATTRIBUTES)
def test_each_former_name_gives_the_present_object(row: str) -> None:
    owner = pkgutil.resolve_name(row)
    owner = stacks.QuorateCorosyncStack if owner is stacks.ClusterStack else owner
    for former, present in FORMER_ATTRIBUTES[row].items():
        assert getattr(owner, former) == getattr(owner, present)


def test_a_star_import_has_the_former_names() -> None:
    assert "Plan" in lab.__all__ and "FLOATING" in stacks.__all__


def test_former_fields_can_be_given_read_and_replaced() -> None:
    request = lab.Request(began=1, ended=2, answer="n1")
    assert request == lab.ClientRequest(started_at=1, ended_at=2, answer="n1")
    assert (request.began, dataclasses.replace(request, ended=5).ended) == (1, 5)


def test_former_keywords_reach_the_function() -> None:
    stack = stacks.QuorateStack()
    assert stack.until(what="an answer", ask=lambda: 7, step=0.01, grows=False) == 7
    assert timeline.overlaps(held={}) == []
    former, present, plain = (
        (plan.boot, plan.environment, sorted(plan.files))
        for plan in (stack.plan(["n1"], as_real=True), stack.plan(["n1"], like_production=True), stack.plan(["n1"]))
    )
    assert former == present != plain


def test_a_stack_can_be_written_with_the_former_names() -> None:
    class OwnStack(stacks.Stack):
        engine = ("own-engine",)
        plan = logs = None

        def missing(self):
            return "Install it."

        def until(self, what, ask, timeout=60, step=0.1, grows=True):
            return step, super().until(what, ask, timeout, step=step, grows=grows)

    stack = OwnStack()
    assert (stack.engine_patterns, stack.missing_prerequisite()) == (("own-engine",), "Install it.")
    assert stack.wait_until("an answer", lambda: 7, interval_s=0.5) == (0.5, 7)


def test_a_former_name_follows_an_override_of_the_present_one() -> None:
    class OwnStack(stacks.QuorateStack):
        def online_nodes(self, lab, node):
            return {"n9"}

    assert OwnStack().online(None, "n1") == {"n9"}
