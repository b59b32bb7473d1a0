"""A burst of crashes counts once, also if the first crash moves the service to a remote node."""

from __future__ import annotations

import pytest

from quorate.core import events as ev
from quorate.core.executor.bursts import FailureBursts
from quorate.model.ids import SECOND
from tests.campaigns.daily.configuration import (
    REMOTE_NODE_NAME,
    ConfigurationPiece,
    format_cib,
    format_primitive,
)
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.shell import run_crm


def find_owners_after_crashes(*pauses_s: int) -> list[str]:
    """Crash a service after each pause, and return where it is recovered. Each failure that counts moves it."""
    xml = f'<primitive id="{REMOTE_NODE_NAME}" class="ocf" provider="pacemaker" type="remote"/>'
    xml += format_primitive("web", "Service", meta={"migration-threshold": "1"}, monitor_interval_s=60)
    constraints = "".join(
        f'<rsc_location id="web-on-{node}" rsc="web" node="{node}" score="{score}"/>'
        for node, score in (("n1", 500), (REMOTE_NODE_NAME, 100))
    )
    piece = ConfigurationPiece(id="web", xml=xml, constraints=constraints)
    day = SimulatedDay(1, run_crm, fixed_cib=format_cib(("n1", "n2"), [piece], {}, 0, (REMOTE_NODE_NAME,)))
    cluster, owners = day.cluster, []
    cluster.add_remote(REMOTE_NODE_NAME)
    day._start_cluster()
    for pause_s in pauses_s:
        day.world.run_until(day.world.now + pause_s * SECOND)
        (owner,) = cluster.owners("web")
        cluster.crash_service(owner, "web")
        cluster.all_nodes[owner].deliver(ev.ServiceStopHint(subject_kind="service", name="web", has_crashed=True))
        day.world.run_until(day.world.now + 10 * SECOND)
        owners += cluster.owners("web")
    return owners


def test_crashes_on_the_remote_node_count_only_after_one_interval() -> None:
    assert find_owners_after_crashes(5, 0, 0, 45) == [*[REMOTE_NODE_NAME] * 3, "n2"]


def test_a_remote_node_that_does_not_learn_of_the_burst_counts_it_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(FailureBursts, "on_monitor_requested", lambda *_: None)
    assert find_owners_after_crashes(5, 0) == [REMOTE_NODE_NAME, "n2"]
