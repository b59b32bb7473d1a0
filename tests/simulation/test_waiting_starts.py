"""A service whose start waits for something is never said to have nothing in its way."""

from __future__ import annotations

import pytest

from quorate.diagnosis.doctor import summarize_health
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import WaitReason
from quorate.model.words import in_words
from quorate.tools.explain.overview import format_overview
from tests import build
from tests.simulation.advice_helpers import STORE, Site
from tests.unit.console.readings_helpers import AT, POWER, node, reply


def lose_unfenceable_node(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        site.cluster, "fence", lambda _, __, on_exit: site.cluster.world.after(SECOND, lambda: on_exit(1))
    )
    site.power_off("n2")
    site.wait(40)


def test_a_dependent_waits_for_the_fencing(monkeypatch: pytest.MonkeyPatch) -> None:
    site = Site(3)
    site.run(STORE, "configure location home store inf: n1", "configure order web-first Mandatory: web store")
    lose_unfenceable_node(site, monkeypatch)
    assert not site.cluster.owners("store")
    status = site.status()
    overview = format_overview(Cib.parse(status.cib).root, site.now, status, as_json=False)
    assert "Nothing prevents" not in site.read_status() + overview
    assert "can start on n1 only after the fencing of n2" in site.read_status()
    assert "does not run: node n2 is unclean and must be fenced first" in overview


def read_reason(*waits: WaitReason, constraints: str = "") -> str:
    """Return the summary of a cluster in which `app` and `db` are yet to start."""
    resources = build.primitive("app") + build.primitive("db") + build.device("power")
    status = reply(node(1, POWER), node(2), resources=resources, wait_reasons=waits)
    cib = Cib.parse(status.cib.replace(b"<constraints/>", f"<constraints>{constraints}</constraints>".encode()))
    return " ".join(in_words(point.reason) for point in summarize_health(cib, AT + 60, status))


def test_nothing_is_in_the_way_only_without_an_earlier_step_or_a_wait() -> None:
    assert "Nothing prevents" in read_reason()
    assert "only after the start of db" in read_reason(constraints='<rsc_order id="o" first="db" then="app"/>')
    assert "Nothing prevents" not in read_reason(WaitReason(code="left", text="n3 has left with its services"))
