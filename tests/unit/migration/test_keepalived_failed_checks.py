"""The running cluster finds the failed checks of an imported address in the rules that the import has written."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest

from quorate.core.incidents.configuration import LiveConfiguration
from quorate.model.addresses.checks import TEXT_CHARACTERS_MAX, TrackedChecks
from quorate.model.addresses.reports import (
    TROUBLE_ATTRIBUTE_PREFIX,
    AddressTrouble,
    address_trouble,
    address_verdict,
    attribute_value,
)
from quorate.model.cib import Cib, status
from quorate.model.cib.resolved import resolved

from .keepalived_pairs import IP, instance, plan_of

SCRIPT = 'vrrp_script x {\nscript "/bin/alive -p secret"\n%s\n}\n'
TRACK = "track_script { x }"


def imported(directory: Path, definition: str, *lines: str) -> Cib:
    return plan_of(directory, *(definition + instance(rank, *lines) for rank in (100, 90))).initial_cib


def failures(cib: Cib, attributes: dict[str, str]) -> list[tuple[str, bool]]:
    status.ensure_node_state(cib, "n1")
    for name, value in attributes.items():
        status.set_attribute(cib, "n1", name, value)
    checks = TrackedChecks(resolved(cib), f"ip-{IP}", "n1").list_failures(resolved(cib))
    return [(check.result, check.is_fatal) for check in checks]


@pytest.mark.parametrize(
    ("definition", "line", "bad_value", "result", "is_fatal"),
    [
        (SCRIPT % "", TRACK, "0", "/bin/alive has not passed", True),
        (SCRIPT % "weight 2", TRACK, "0", "/bin/alive has not passed", False),
        (SCRIPT % "weight -20", f"nopreempt\n{TRACK}", "0", "/bin/alive has not passed", False),
        (SCRIPT % "weight 0 reverse", TRACK, "1", "/bin/alive succeeds, and the check is reversed", True),
        ("track_file x {\nfile /run/x\n}\n", "track_file { x weight 0 }", "0", "the number in /run/x is not 0", True),
        ("", "track_interface { x }", "0", "the interface x is down or missing", True),
    ],
)
def test_only_the_bad_result_is_a_failure(
    tmp_path: Path, definition: str, line: str, bad_value: str, result: str, is_fatal: bool
) -> None:
    cib, name = imported(tmp_path, definition, line), "check-x" if definition else "link-x"
    assert failures(cib, {}) == failures(cib, {name: str(1 - int(bad_value))}) == []
    assert failures(cib, {name: bad_value}) == [(result, is_fatal)]


def test_the_reason_is_one_short_line_without_secrets(tmp_path: Path) -> None:
    reason = f"mysql --password=hunter2\n{'x' * 999} is missing"
    ((result, _),) = failures(imported(tmp_path, SCRIPT % "", TRACK), {"check-x": "0", "#failure-check-x": reason})
    assert "hunter2" not in result and "\n" not in result
    assert len(result) <= TEXT_CHARACTERS_MAX and result.endswith("is missing")


def test_an_incident_traces_the_timer_of_a_preempt_delay_to_the_failed_check(tmp_path: Path) -> None:
    cib = imported(tmp_path, SCRIPT % "weight -20", TRACK, "preempt_delay 9")
    assert len(failures(cib, {"check-x": "0", "preempt-web": "0"})) == 1
    configuration = LiveConfiguration(SimpleNamespace(cib=cib))
    for update, nodes in ((("check-x", "n1"), ["n1"]), (("preempt-web", "n2"), ["n1"]), (("check-x", "n2"), [])):
        assert [node for _, node, _ in configuration.list_failing_nodes(*update)] == nodes


def test_the_decoder_of_older_releases_ignores_a_verdict_that_only_ranks() -> None:
    verdict = AddressTrouble(ip=IP, is_flapping=True)
    attributes = {f"{TROUBLE_ATTRIBUTE_PREFIX}vip": attribute_value(verdict) or ""}
    assert (address_trouble(attributes, "vip"), address_verdict(attributes, "vip")) == (None, verdict)
