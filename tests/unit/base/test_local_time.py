"""Tests that code outside the scheduler reads date rules in local time, as the scheduler does."""

from __future__ import annotations

import ast
import re
import time
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

import quorate
from quorate.core.manager.cluster import initial_situation
from quorate.host.manager.address_driver import ManagerPlans
from quorate.model.dates.zones import LocalTime, fixed_zone
from quorate.model.readiness import CouldStart
from quorate.peer_requests import readiness
from tests import build
from tests.unit.core.address_states import make_state

NOW = 20_000 * 86_400 + 2 * 3600  # It is 02:00 UTC.
HOURS_AND_ADDRESSES = [(0, "192.0.2.1"), (8, "192.0.2.2")]
ADDRESS_BY_DAY = (
    '<instance_attributes id="by-day" score="1"><rule id="r" score="INFINITY">'
    '<date_expression id="e" operation="date_spec"><date_spec id="s" hours="9-16"/></date_expression></rule>'
    '<nvpair id="day-ip" name="ip" value="192.0.2.2"/></instance_attributes>'
)
RULE_READERS = frozenset(
    """LiveState Resolver address_states changed_plan check_addresses check_configuration check_default_stop_timeouts
    fencing_findings find_services format_dangerous_settings format_missing_device impact_of_leaving load_cluster
    objection_to_reload options_at read_devices resolved resources_refused_without_protection rule_problems schedule
    stage_change unpack verify_cib""".split()
)
WITHOUT_ZONE = re.compile(r"int\(.*(now|time|wall_clock)(\(\))?\)|time\.time\(\)|.*\.wall(_clock)?\(\)")


@pytest.mark.parametrize(("hours", "address"), HOURS_AND_ADDRESSES)
def test_the_readiness_check(monkeypatch: pytest.MonkeyPatch, hours: int, address: str) -> None:
    connection = MagicMock()
    connection().__enter__().ask().cib = make_state("heartbeat", "IPaddr2", more_sets=ADDRESS_BY_DAY).cib.serialize()
    monkeypatch.setattr(readiness, "Connection", connection)
    monkeypatch.setattr(readiness, "_run_check", lambda look, run_dir: look.virtual_ips)
    monkeypatch.setattr(time, "time", lambda: NOW)
    monkeypatch.setenv("TZ", f"<+0{hours}>-{hours}")
    request = CouldStart(services=(), salt=b"", also={"vip": ()})
    assert readiness.could_start(request, build.settings(), MagicMock()) == (address,)


@pytest.mark.parametrize(("hours", "address"), HOURS_AND_ADDRESSES)
def test_the_plan_of_the_addresses(monkeypatch: pytest.MonkeyPatch, hours: int, address: str) -> None:
    manager = SimpleNamespace(
        state=make_state("heartbeat", "IPaddr2", more_sets=ADDRESS_BY_DAY),
        situation=initial_situation("n1", incarnation=1),
        local_time=LocalTime(NOW, fixed_zone(hours * 3600)),
    )
    monkeypatch.setattr(time, "time", lambda: NOW)
    assert address in repr(ManagerPlans(manager, build.settings()).changed_plan())


def test_no_reader_of_rules_is_given_a_time_that_has_lost_its_zone() -> None:
    """Only an argument that is written into the call is seen."""
    top, calls = Path(quorate.__file__).parent, []
    for path in sorted(top.rglob("*.py")):
        text = path.read_text()
        if not re.search(r"int\([\w.]*(now|time|wall)|time\.time\(|\.wall(_clock)?\(", text):
            continue
        for node in ast.walk(ast.parse(text)):
            if isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] in RULE_READERS:
                arguments = (*node.args, *(keyword.value for keyword in node.keywords))
                if any(WITHOUT_ZONE.fullmatch(ast.unparse(argument)) for argument in arguments):
                    calls.append(f"{path.relative_to(top)}:{node.lineno}")
    assert calls == []
