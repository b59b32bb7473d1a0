"""Tests for how an agent's metadata affects the digests of a result."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from tests.rig import all_of, only

from .rig import METADATA, ExecutorRig, request, result


def test_digests_follow_the_metadata() -> None:
    outcome = result(ExecutorRig().done(request(parameters={"foo": "1", "bar": "2", "secret": "x", "CRM_meta_x": "y"})))
    assert outcome.restart_parameters == "  bar  " and outcome.secure_parameters == "  secret  "
    assert outcome.restart_digest == "592070f16088ad2988879eb02fda8b2b"  # of bar="2" alone
    assert len({outcome.digest, outcome.restart_digest, outcome.secure_digest}) == 3
    monitor = result(ExecutorRig().done(request("monitor", 10_000, parameters={})))
    assert (
        monitor.restart_digest is None and monitor.digest == "4811cef7f7f94e3a35a70be7916cb2fd" == monitor.secure_digest
    )
    stop = result(ExecutorRig().done(request("stop")))
    assert stop.restart_digest is None and stop.secure_digest is None


def test_a_result_waits_a_little_for_the_metadata() -> None:
    rig = ExecutorRig(metadata=None)
    effects = rig.commit(request())
    assert only(effects, fx.LoadMetadata).agent == "ocf:p:d"
    held = rig.exit(only(effects, fx.RunAgent))
    timer = only(held, fx.SetTimer)
    assert not all_of(held, fx.SubmitEntry) and len(rig.executor.in_flight_transition_keys()) == 1
    assert not all_of(rig.commit(request("monitor", resource="o")), fx.LoadMetadata)  # it is already being loaded
    outcome = result(rig.give(ev.TimerFired(name=timer.name)))
    assert outcome.restart_digest is None
    rig.give(ev.MetadataLoaded(agent="ocf:p:d", xml=METADATA))
    assert result(rig.done(request("promote"))).restart_parameters == "  bar  "


def test_unavailable_metadata_blocks_nothing() -> None:
    rig = ExecutorRig(metadata=None)
    run = only(rig.commit(request()), fx.RunAgent)
    assert not all_of(rig.exit(run), fx.SubmitEntry)
    effects = rig.give(ev.MetadataLoaded(agent="ocf:p:d", xml=None, error="it is broken"))
    assert result(effects).rc == 0 and only(effects, fx.Report).fields["error"] == "it is broken"
    again = rig.commit(request("promote"))
    assert not all_of(again, fx.LoadMetadata) and result(rig.exit(only(again, fx.RunAgent)))
