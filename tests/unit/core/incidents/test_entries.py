"""Tests of the incident facts that are derived from log entries."""

from __future__ import annotations

import pytest

from quorate.core.incidents.entries import facts_of_entry
from quorate.model import entries
from quorate.model.incidents import Fact, FactKind
from tests.entries import make_result


def change(xml: bytes, command: str) -> list[Fact]:
    message = entries.Change(
        request_id="r", origin="n1", client="c", user="root", kind="modify", section="nodes", xml=xml, command=command
    )
    return list(facts_of_entry(0, message, {"1": "n1"}))


def attribute(name: str) -> bytes:
    pair = f'<nvpair id="nodes-1-{name}" name="{name}" value="LATEST"/>'
    return f'<nodes><node id="1"><instance_attributes id="nodes-1">{pair}</instance_attributes></node></nodes>'.encode()


def test_an_attribute_written_by_an_agent_is_not_a_user_command() -> None:
    """The PostgreSQL and RabbitMQ agents write such attributes."""
    (fact,) = change(attribute("data-status"), "crm_attribute -l forever -N n1 -n data-status -v LATEST")
    assert (fact.kind, fact.node, fact.reason_text, fact.actor) == (
        FactKind.ATTRIBUTE,
        "n1",
        "data-status is LATEST",
        "",
    )


@pytest.mark.parametrize(
    "xml",
    [
        attribute("standby"),
        b'<nvpair id="nodes-1-standby"/>',
        b'<cluster_property_set id="s"><nvpair id="a" name="maintenance-mode" value="true"/></cluster_property_set>',
        b'<nodes><node id="1" uname="n1"/></nodes>',
        b'<primitive id="a" class="ocf" provider="heartbeat" type="Dummy"/>',
        b"no xml",
    ],
)
def test_a_command_is_reported_with_its_user(xml: bytes) -> None:
    (fact,) = change(xml, "crm node standby n1")
    assert (fact.kind, fact.actor, fact.reason_text) == (FactKind.COMMAND, "root@n1", "crm node standby n1")


def result(rc: int, target: int, interval_ms: int = 0, operation: str = "monitor") -> list[Fact]:
    message = make_result(
        key=f"1:1:{target}:u",
        resource="svc",
        provider="x",
        agent="y",
        operation=operation,
        interval_ms=interval_ms,
        rc=rc,
        execution_ms=100,
    )
    return list(facts_of_entry(60_000_000_000, message))


@pytest.mark.parametrize(
    ("rc", "target", "interval_ms", "kind"),
    [
        (0, 7, 0, FactKind.MONITOR_RESULT),  # a probe finds the resource running
        (7, 7, 0, FactKind.MONITOR_RESULT),
        (7, 0, 0, FactKind.ACTION_FAILED),  # it was expected to run
        (1, 7, 0, FactKind.ACTION_FAILED),
        (0, 0, 10_000, FactKind.MONITOR_RESULT),
        (190, 0, 10_000, FactKind.MONITOR_RESULT),  # degraded, but running
        (7, 0, 10_000, FactKind.ACTION_FAILED),
        (0, 8, 10_000, FactKind.ACTION_FAILED),  # it was expected to be promoted
    ],
)
def test_a_monitor_that_finds_something_has_not_failed(rc: int, target: int, interval_ms: int, kind: FactKind) -> None:
    (fact,) = result(rc, target, interval_ms)
    assert fact.kind is kind


def test_a_failed_monitor_records_the_last_healthy_time() -> None:
    (fact,) = result(7, 0, 10_000)
    assert fact.last_healthy_at == 49_900_000_000


@pytest.mark.parametrize(
    ("by_hand", "confirmed", "kind"),
    [(True, True, FactKind.CONFIRMED_OFF), (False, True, FactKind.FENCED), (False, False, FactKind.FENCING_FAILED)],
)
def test_a_manual_confirmation_is_not_a_fencing(by_hand: bool, confirmed: bool, kind: FactKind) -> None:
    message = entries.FenceResult(
        id="f",
        target="n2",
        boot_id="b",
        action="reboot",
        executor="n1",
        device="power",
        confirmed=confirmed,
        by_hand=by_hand,
    )
    (fact,) = facts_of_entry(0, message)
    assert fact.kind is kind
