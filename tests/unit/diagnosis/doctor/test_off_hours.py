"""A service that a date rule keeps off is not down for the status, the metrics or the incident record."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from quorate.console.metrics.own import RESOURCE_UP, add_resource_samples
from quorate.core.incidents.configuration import LiveConfiguration
from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import will_run
from quorate.diagnosis.doctor import summarize_health
from quorate.model.cib import Cib, parse_fragment
from quorate.tools.monitor.status import build_status
from tests.build import clone, primitive

from .states import APP, AT, DB, NOW, POWER, WEB, State, cluster, history, ran, up

LATER = NOW + 100 * 86400
NIGHT = '<date_expression id="date" operation="lt" end="2024-01-01"/>'  # This is met at `NOW`, but not `LATER`.
DAY = '<date_expression id="date" operation="gt" start="2024-01-01"/>'
SPEC = '<date_expression id="date" operation="date_spec"><date_spec id="spec" months="11"/></date_expression>'
RANGE = '<date_expression id="date" operation="in_range" start="2023-11-01"><duration id="for" months="1"/></date_expression>'
NO_PING = '<expression id="ping" attribute="pingd" operation="not_defined"/>'
NOT_N1 = '<expression id="node" attribute="#uname" operation="ne" value="n1"/>'
ORDER = '<rsc_order id="o" first="web" then="app"/>'
SET = '<resource_set id="set"><resource_ref id="web"/><resource_ref id="app"/></resource_set>'


def ban(condition: str = NIGHT, target: str = 'rsc="app"', rule: str = 'score="-INFINITY"', id: str = "l") -> str:
    return f'<rsc_location id="{id}" {target}><rule id="{id}-rule" {rule}>{condition}</rule></rsc_location>'


def at_night(tag: str, name: str, value: str) -> str:
    return f'<{tag} id="n"><rule id="r" score="0">{NIGHT}</rule><nvpair id="v" name="{name}" value="{value}"/></{tag}>'


def idle(constraints: str = "", resources: str = APP, running: str = "", **more) -> State:
    return cluster(up("power") + running, resources=resources + POWER, constraints=constraints, **more)


def with_set(state: State, path: str, xml: str) -> State:
    state.cib.configuration.find(path).append(parse_fragment(xml.encode()))
    return State(cib=Cib.parse(state.cib.serialize()), presences=state.presences)


WEB_BAN = ban(target='rsc="web"')
OFF = {
    "until a date": idle(ban()),
    "a date_spec": idle(ban(SPEC)),
    "a range": idle(ban(RANGE)),
    "a nested rule": idle(ban(f'<rule id="inner" score="0">{NIGHT}</rule>')),
    "a finite score": idle(ban(rule='score="-5"')),
    "a pattern": idle(ban(target='rsc-pattern="^ap"')),
    "an opt-in cluster": idle(ban(DAY, rule='score="5"'), symmetric_cluster="false"),
    "its only node": idle(ban() + ban(NOT_N1, id="pin")),
    "a member": idle(ban(), f'<group id="g">{primitive("ip")}{APP}</group>', up("ip")),
    "an order": idle(WEB_BAN + ORDER, WEB + APP),
    "a clone": idle(WEB_BAN + ORDER, clone("web", primitive("ip")) + APP),
    "an ordered set": idle(f'{WEB_BAN}<rsc_order id="o">{SET}</rsc_order>', WEB + APP),
    "a colocated set": idle(f'{WEB_BAN}<rsc_colocation id="c" score="INFINITY">{SET}</rsc_colocation>', WEB + APP),
    "a target role": idle(ORDER, primitive("web", at_night("meta_attributes", "target-role", "Stopped")) + APP),
    "a promotion": idle(
        ban(target='rsc="db-clone"', rule='score="-INFINITY" role="Promoted"')
        + '<rsc_colocation id="c" rsc="app" with-rsc="db-clone" with-rsc-role="Promoted" score="INFINITY"/>',
        DB + APP,
        up("db"),
        attributes={1: {"master-db": "5"}},
    ),
    "all resources": with_set(idle(), "crm_config", at_night("cluster_property_set", "stop-all-resources", "true")),
    "a standby": with_set(idle(ban(NOT_N1)), "nodes/node", at_night("instance_attributes", "standby", "on")),
    "an attribute": with_set(
        idle(ban(NOT_N1) + ban('<expression id="e" attribute="night" operation="defined"/>', id="a")),
        "nodes/node",
        at_night("instance_attributes", "night", "1"),
    ),
}
DOWN = {
    "the rule is not met": idle(ban(DAY), fails={"app": (1, 2, 3)}),
    "the other condition is met": idle(ban(DAY + NO_PING, rule='score="-INFINITY" boolean-op="or"')),
    "connectivity counts at this time": idle(ban(NIGHT + NO_PING)),
    "it failed on the node that is left": idle(ban(NIGHT + NOT_N1), fails={"app": (1,)}),
    "that node is in standby": idle(ban(NIGHT + NOT_N1), standby=(1,)),
    "a referenced rule is not met": idle(
        ban(NIGHT + '<rule id-ref="day-rule"/>') + ban(DAY.replace('"date"', '"other"'), id="day"),
        fails={"app": (1, 2, 3)},
    ),
    "a ban with a lifetime": idle(ban(id="cli-ban-app")),
    "an optional order": idle(WEB_BAN + ORDER.replace("/>", ' kind="Optional"/>'), WEB + APP),
    "a provider": idle(WEB_BAN + '<rsc_order id="o" first="app" then="web"/>', WEB + APP),
}


def is_reported(state: State, now: int) -> tuple[bool, bool, bool]:
    """Return whether the summary, the metrics and the incident record count a service as down."""
    points = summarize_health(state.cib, now, state.reply())
    values: list[bool] = []
    samples = SimpleNamespace(put=lambda family, value, **_: values.append(family is RESOURCE_UP and not value))
    add_resource_samples(samples, "c", build_status(state.cib.copy().root, now))
    configuration = LiveConfiguration(SimpleNamespace(cib=state.cib))
    configuration.set_time(now)
    return any(point.is_service_down for point in points), any(values), configuration.is_wanted("app", False)


@pytest.mark.parametrize("name", OFF)
def test_a_service_is_down_only_while_the_scheduler_would_run_it(name: str) -> None:
    for now, should_run in ((NOW, False), (LATER, True)):
        result = schedule(OFF[name].cib.copy().root, now)
        assert will_run(result, result.cluster.resource_by_id["app"]) == should_run
        assert is_reported(OFF[name], now) == (should_run,) * 3


@pytest.mark.parametrize("name", DOWN)
def test_a_date_rule_hides_no_outage(name: str) -> None:
    assert all(is_reported(DOWN[name], NOW))


def test_a_failed_stop_is_reported() -> None:
    stuck = history("app", ran("app", "start"), ran("app", "stop", 1, at=AT + 1))
    assert is_reported(idle(ban(), running=stuck, stonith_enabled="false"), NOW)[0]
