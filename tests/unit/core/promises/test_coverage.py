"""Tests of which running resources oblige a node to self-fence."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from quorate.core.promises.coverage import covered_services
from quorate.model.cib.start_requirements import START_REQUIRES_META
from tests.build import cib, meta, primitive


def is_covered(resources, started_with=None, agent_class="ocf"):
    start_meta = {START_REQUIRES_META: started_with} if started_with else {}
    request = SimpleNamespace(resource="web", agent_class=agent_class, meta=start_meta)
    return list(covered_services(cib(resources), [request])) == ["web"]


@pytest.mark.parametrize("started_with", [None, "quorum", "nothing"])
@pytest.mark.parametrize("requires", ["fencing", "quorum", "nothing"])
def test_a_service_is_covered_if_it_needed_quorum_at_its_start_or_needs_it_now(started_with, requires):
    is_exempt = started_with == requires == "nothing"
    assert is_covered(primitive("web", meta("web", requires=requires)), started_with) != is_exempt


def test_a_deleted_service_is_covered():
    assert is_covered("", "nothing")


def test_fence_devices_and_harmless_services_are_not_covered():
    assert not is_covered("", agent_class="stonith")
    assert not is_covered(primitive("web", meta("web", overlap="harmless"), "ocf:heartbeat:nginx"))
