"""The last check before a start uses the newest terms, renewals, state of the feeder, and time."""

from __future__ import annotations

import os
from types import SimpleNamespace

import msgspec
import pytest

from quorate.core import effects
from quorate.host.manager import feeder_client
from quorate.host.places import Places
from quorate.host.shared_memory.shared_record import RecordReader, RecordWriter
from quorate.model.ids import SECOND, ViewId
from quorate.model.self_fencing.promises import (
    NOTHING,
    FeederReport,
    FeederState,
    FeederTerms,
    Promise,
    Renewals,
    VoteRule,
)
from quorate.model.sentences import say

PROMISE, VIEW = Promise(off_ms=10_000, has_watchdog=True), ViewId(1, 1)
TERMS = FeederTerms(
    node_id=1,
    binding_promise=PROMISE,
    requested=PROMISE,
    needs_watchdog=True,
    fresh_ms=2000,
    is_serving=True,
    rules=(VoteRule(votes=((1, 1), (2, 1), (3, 1)), needed=2),),
    view=VIEW,
)


class Node:
    """A client, with the engine's and the feeder's ends of the shared memory."""

    def __init__(self, directory):
        self.places, self.posted, self.now = Places(run=directory, state_dir=directory), [], 100 * SECOND
        self._engine = RecordWriter(self.places.lease_renewals_file)
        self._feeder = RecordWriter(self.places.feeder_state_file)
        self.client = feeder_client.FeederClient(self.places, self.posted.append)
        self.client.set_terms(TERMS)
        self.renew()
        self.enforce(PROMISE)

    def renew(self):
        self._engine.write(Renewals(view=VIEW, peers=((2, self.now),), manager_at=self.now))

    def enforce(self, promise):
        report = FeederReport(enforced=promise, reset_ms=5000)
        self._feeder.write(FeederState(report=report, checked_at=self.now, renewed_at=self.now))

    def try_action(self, operation="start"):
        """Return why the action is refused, or None."""
        effect = effects.RunAgent(
            key="k",
            resource="db",
            agent_class="ocf",
            provider="heartbeat",
            agent="Dummy",
            operation=operation,
            interval_ms=0,
            timeout_ms=1000,
            parameters={},
            meta={},
        )
        self.posted.clear()
        assert self.client.refuse_forbidden_start(effect) == bool(self.posted)
        return self.posted[0].localized_reason if self.posted else None


@pytest.fixture
def node(tmp_path, monkeypatch):
    instance = Node(tmp_path)
    monkeypatch.setattr(feeder_client, "clock", SimpleNamespace(now=lambda: instance.now))
    assert instance.try_action() is None
    return instance


def test_new_terms_reach_the_check_and_the_feeder(node):
    node.client.set_terms(terms := msgspec.structs.replace(TERMS, view=ViewId(2, 1)))
    assert node.try_action() == say("promise.view-over")
    published = RecordReader(node.places.feeder_terms_file, FeederTerms).read()
    assert published == msgspec.structs.replace(terms, manager_pid=os.getpid())


@pytest.mark.parametrize("operation", ["start", "promote"])
def test_a_node_that_wakes_needs_its_feeder_and_a_renewal(node, operation):
    node.now += 60 * SECOND
    assert node.try_action(operation) == say("promise.no-feeder")
    assert node.try_action("stop") is None
    node.enforce(PROMISE)
    assert node.try_action(operation) == say("promise.not-renewed")
    node.renew()
    assert node.try_action(operation) is None


def test_a_lost_watchdog_is_reported_once_and_forbids_starts(node):
    for promise in (PROMISE, PROMISE, NOTHING):
        node.enforce(promise)
        node.client.poll()
    assert [event.report.enforced for event in node.posted] == [PROMISE, NOTHING]
    assert node.try_action() == say("promise.not-armed")
