"""The metrics show the doctor's failover verdict."""

from __future__ import annotations

import pytest
from lxml import etree
from msgspec.structs import replace

from quorate.model.messages import protocol
from quorate.model.state.failover_verdict import FailoverAnswer

from . import clusters
from .clusters import HEALTHY, NOW
from .metric_rows import Rows, rows
from .verdicts import with_verdict

READY = with_verdict(HEALTHY)
OUTDATED = replace(READY, arbiters=(clusters.arbiter("silent"),))


def without(xpath: str) -> protocol.StatusReply:
    root = etree.fromstring(HEALTHY.cib)
    for element in root.xpath(xpath):
        element.getparent().remove(element)
    return replace(HEALTHY, cib=etree.tostring(root))


ONE_NODE = replace(without("//*[@uname='db2']"), nodes=clusters.nodes("db1"))
NO_SERVICES = without("//resources/* | //constraints/* | //lrm")
NOTHING_SHOULD_RUN = replace(READY, failover_verdict=replace(READY.failover_verdict, services=()))


def failover_rows(reply: protocol.StatusReply) -> dict[str, Rows]:
    return {name: values for name, values in rows(reply).items() if "failover" in name or "twice" in name}


def true_labels(values: Rows) -> set[tuple[str, ...]]:
    return {labels[1:] for labels, value in values.items() if value}


@pytest.mark.parametrize("answer", FailoverAnswer)
def test_a_current_verdict_is_exported_for_each_service(answer: FailoverAnswer) -> None:
    metrics = failover_rows(with_verdict(HEALTHY, answer, may_run_twice=True))
    assert metrics["quorate_failover_ready"] == {("shop",): answer is FailoverAnswer.READY}
    assert metrics["quorate_failover_current"] == {("shop",): 1}
    assert metrics["quorate_failover_check_time_seconds"] == {("shop",): NOW}
    assert true_labels(metrics["quorate_failover_answer"]) == {(answer.value,)}
    assert true_labels(metrics["quorate_resource_failover_answer"]) == {("web", answer.value), ("pg", "ready")}
    assert metrics["quorate_resource_may_run_twice"] == {("shop", "web"): 1, ("shop", "pg"): 0}
    estimates = None if answer is FailoverAnswer.NOT_READY else {("shop", "web"): 7.5}
    assert metrics.get("quorate_resource_failover_estimate_seconds") == estimates


@pytest.mark.parametrize("reply", [HEALTHY, OUTDATED])
def test_a_missing_or_outdated_verdict_is_unknown(reply: protocol.StatusReply) -> None:
    metrics = failover_rows(reply)
    assert metrics.pop("quorate_failover_ready") == metrics.pop("quorate_failover_current") == {("shop",): 0}
    assert true_labels(metrics.pop("quorate_failover_answer")) == {("unknown",)}
    assert list(metrics) == (["quorate_failover_check_time_seconds"] if reply.failover_verdict else [])


@pytest.mark.parametrize(
    ("stored_answer", "age_seconds", "answer", "pg_answer"),
    [
        (FailoverAnswer.READY, 7200, "ready", "ready"),
        (FailoverAnswer.READY, 7201, "unknown", "unknown"),
        (FailoverAnswer.READY, -7201, "unknown", "unknown"),
        (FailoverAnswer.NOT_READY, 7201, "not-ready", "unknown"),
    ],
)
def test_only_the_answer_ready_expires(
    stored_answer: FailoverAnswer, age_seconds: int, answer: str, pg_answer: str
) -> None:
    metrics = failover_rows(with_verdict(HEALTHY, stored_answer, checked_at=NOW - age_seconds))
    assert metrics["quorate_failover_ready"] == {("shop",): answer == "ready"}
    assert true_labels(metrics["quorate_failover_answer"]) == {(answer,)}
    assert true_labels(metrics["quorate_resource_failover_answer"]) == {("web", answer), ("pg", pg_answer)}
