"""The DC records the starts of harmless services while a node is absent, at a cost that does not grow with the CIB."""

from __future__ import annotations

import pytest

from quorate.core import events as ev
from quorate.core.controller.overlaps import failover_record
from quorate.model import entries
from quorate.model.cib import overlap
from tests.entries import make_result

from .rig import RIGHTS, WALL, cib_with

RESOURCES = (
    '<primitive id="web" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="web-meta">'
    '<nvpair id="web-overlap" name="overlap" value="harmless"/></meta_attributes></primitive>'
    '<primitive id="db" class="ocf" provider="heartbeat" type="Dummy"/>'
)


def start_result(resource: str) -> entries.ActionResult:
    return make_result(key="k", resource=resource, operation="start")


def test_the_starts_of_a_failover_read_the_configuration_once(monkeypatch: pytest.MonkeyPatch) -> None:
    situation = ev.ClusterSituation(
        view=None,
        synced=True,
        node="n1",
        dc="n1",
        online=("n1", "n3"),
        nodes_in_grace_period=(),
        absent=("n2",),
        rights=RIGHTS,
        boot_ids=(),
        incarnation=1,
    )
    cib, walks, resolver_class = cib_with(resources=RESOURCES), [], overlap.Resolver
    monkeypatch.setattr(overlap, "Resolver", lambda element: walks.append(element) or resolver_class(element))
    web, db = (failover_record(start_result(name), situation, cib, WALL) for name in ("web", "db"))
    assert web is not None and (web.name, web.value, db) == ("#failed-over-web", str(WALL), None)
    assert len(walks) == 1
