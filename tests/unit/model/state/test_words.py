"""Tests for how options and operations control the counting of failures, in every spelling and under date rules."""

from __future__ import annotations

import pytest

from quorate.model.cib import Cib, status
from tests.entries import make_result

CONFIGURATION = b"""<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config>
<cluster_property_set id="o"><nvpair id="o-s" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="a"/></nodes><resources><primitive id="ip" class="ocf" provider="heartbeat" type="Dummy"><operations>
<op id="ip-n" name="monitor" interval="20s" on-fail="ignore"/></operations></primitive></resources><constraints/></configuration>
<status/></cib>"""
RULE = b'<rule id="r" score="0"><date_expression id="e" operation="lt" end="1970-01-01 00:16:42Z"/></rule>'  # 1002 s


def fails(text: bytes, interval_ms: int = 0, at: int = 1001) -> str | None:
    """Return the fail count of `ip` after its start or its monitor has failed at wall-clock second `at`."""
    cib = Cib.parse(text)
    operation = "monitor" if interval_ms else "start"
    failed = make_result(
        key="3:7:0:fa2abf77-44e2-40bb-895d-e60b4c6a7e42",
        node="a",
        resource="ip",
        operation=operation,
        interval_ms=interval_ms,
        rc=1,
        call_id=5,
        started_at=1000,
        changed_at=at,
        execution_ms=21,
        digest="f2317cad3d54cec5d7d7aa7d0bf35cf8",
    )
    status.increment_fail_count(cib, failed)
    return status.get_attribute(cib, "a", f"fail-count-ip#{operation}_{interval_ms}")


@pytest.mark.parametrize(("value", "count"), [("No", "1"), ("false", "1"), ("fasle", "INFINITY"), ("yes", "INFINITY")])
def test_whether_a_failed_start_is_fatal(value: str, count: str) -> None:
    text = CONFIGURATION.replace(
        b'name="stonith-enabled" value="false"', f'name="start-failure-is-fatal" value="{value}"'.encode()
    )
    assert fails(text) == count


def test_the_time_of_the_failure_decides_on_every_replica() -> None:
    text = CONFIGURATION.replace(b'name="stonith-enabled"', b'name="start-failure-is-fatal"')
    text = text.replace(b'<cluster_property_set id="o">', b'<cluster_property_set id="o">' + RULE)
    assert fails(text, at=1001) == "1"
    assert fails(text, at=1002) == "INFINITY"


@pytest.mark.parametrize(
    ("value", "count"), [("Ignore", None), ("nothing", None), ("ignroe", "INFINITY"), ("restart", "INFINITY")]
)
def test_an_ignored_failure_does_not_count(value: str, count: str | None) -> None:
    start = f'<operations><op id="first" name="start" interval="0" on-fail="{value}"/>'
    assert fails(CONFIGURATION.replace(b"<operations>", start.encode())) == count
