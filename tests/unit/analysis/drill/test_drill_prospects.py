"""`quorate drill` moves a service only to a node that can run it, and checks again before it starts."""

from __future__ import annotations

from typing import Any

import pytest
from lxml import etree

from quorate.analysis.drill.services import find_services, move_objections, possible_targets
from quorate.analysis.drill.trial import DrillPlan
from quorate.cli import drill
from quorate.model.cib import Cib
from quorate.model.cib.status import set_attribute
from quorate.model.settings import Settings
from tests.unit.diagnosis.doctor.clusters import NOW, SETTINGS
from tests.unit.diagnosis.doctor.departure_helpers import running, status

BOTH = ("web", "n1"), ("db", "n1")


def found(cib: Cib, *, is_hard: bool = False) -> str:
    (service,) = find_services(cib, NOW, ("web",))
    return " ".join(
        move_objections(service, "n1", status(2), cib, NOW, Settings.parse(SETTINGS, "f") if is_hard else None)
    )


@pytest.mark.parametrize("is_hard", [False, True])
def test_an_eligible_node_is_a_target(is_hard: bool) -> None:
    cib = running(*BOTH, count=2)
    assert found(cib, is_hard=is_hard) == "" and possible_targets(
        *find_services(cib, NOW, ("web",)), "n1", cib, NOW
    ) == ("n2",)


@pytest.mark.parametrize(
    ("name", "value"), [("standby", "on"), ("maintenance", "true"), ("fail-count-web#start_0", "INFINITY")]
)
def test_an_ineligible_node_is_not_a_target(name: str, value: str) -> None:
    cib = running(*BOTH, count=2)
    set_attribute(cib, "n2", name, value)
    assert "no other node can run web" in found(cib)


def test_an_unmanaged_service_is_refused() -> None:
    cib = running(*BOTH, count=2)
    meta = '<meta_attributes id="m"><nvpair id="m-1" name="is-managed" value="false"/></meta_attributes>'
    web = cib.find_id("web")
    assert web is not None
    web.append(etree.fromstring(meta))
    assert "crm resource manage web" in found(cib)


def test_a_power_cut_must_cost_nothing_else() -> None:
    ban = '<rsc_location id="l" rsc="db" node="n2" score="-INFINITY"/>'
    cib = running(*BOTH, count=2, constraints=ban)
    assert found(cib) == "" and found(cib, is_hard=True).endswith("db stops")


def test_changes_since_the_confirmation_are_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    cib = running(*BOTH, count=2)
    (service,) = find_services(cib, NOW, ("web",))
    monkeypatch.setattr(drill.time, "time", lambda: NOW)

    def changed(home: str = "n1", target: str = "n2") -> list[str]:
        backend: Any = None
        settings = Settings.parse(SETTINGS, "f")
        cluster = drill.ClusterSnapshot(backend=backend, environ={}, settings=settings, status=status(2), cib=cib)
        return drill._stale_plan_reasons(
            cluster, DrillPlan(service=service, home=home, target=target, is_hard=False, time_limit_s=60)
        )

    assert changed() == []
    assert "has left n2" in " ".join(changed("n2", "n1"))
    set_attribute(cib, "n2", "standby", "on")
    assert "no other node can run web" in " ".join(changed())
