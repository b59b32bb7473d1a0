"""Test that transitions stay bounded even if a simulated service dies as soon as it starts."""

from __future__ import annotations

from quorate.analysis.shell import run_crm
from quorate.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from quorate.campaigns.daily.run import SimulatedDay
from quorate.model.ids import SECOND


def failing_clone(meta: str, stickiness: int) -> SimulatedDay:
    """Start a cluster with a failing clone. Its checkers raise a violation at 40 transitions in half a minute."""
    one = ConfigurationPiece(id="one", xml=format_primitive("one", "Service"))
    day = SimulatedDay(4, run_crm, fixed_cib=format_cib(["n1", "n2", "n3"], [one], {}, stickiness))
    day._start_cluster()
    assert day.crm("-F configure primitive flaky ocf:simulated:Flaky op monitor interval=1s") == 0
    assert day.crm(f"-F configure clone c-flaky flaky {meta}") == 0
    return day


def test_instances_that_change_places_as_they_fail() -> None:
    day = failing_clone("meta globally-unique=true", 0)
    day.world.run_until(day.world.now + 60 * SECOND)


def test_a_service_that_fails_while_somebody_works_on_others() -> None:
    day = failing_clone("", 100)
    for _ in range(6):
        for command in ("unmanage", "manage"):
            assert day.crm(f"resource {command} one") == 0
            day.world.run_until(day.world.now + 5 * SECOND)
