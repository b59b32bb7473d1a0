"""Tests of when `quorate reload` may start: it waits for other cluster members that reload, and for nothing else."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.cli import reload_lock
from quorate.cli.reload_lock import ReloadLock
from quorate.host.places import Places
from quorate.model.messages import protocol
from tests.campaigns.life.cluster import initial_settings


@pytest.mark.parametrize(("other", "has_come"), [("far", True), ("n2", False)])
def test_only_a_member_that_is_reloaded_is_waited_for(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, other: str, has_come: bool
) -> None:
    """A remote node can set the same attribute for itself."""

    def ask(_: object, request: protocol.Request, __: int) -> protocol.Answer:
        if isinstance(request, protocol.AttributeQuery):
            values = tuple(
                protocol.AttributeValue(node=node, name=request.name, value="1") for node in sorted(("n1", other))
            )
            return protocol.AttributeReply(serial=1, values=values)
        return protocol.Reply(serial=1)

    monkeypatch.setattr(reload_lock, "ask", ask)
    monkeypatch.setattr(ReloadLock, "_wait_reason", lambda self: "")
    monkeypatch.setattr(reload_lock.time, "sleep", lambda seconds: None)
    moment = ReloadLock(Places(run=tmp_path, state_dir=tmp_path), initial_settings(("n1", "n2")), lambda text: None)
    if has_come:
        moment.acquire(0)
    else:
        with pytest.raises(TimeoutError, match="n2 is being reloaded"):
            moment.acquire(0)


@pytest.mark.parametrize(
    ("is_forced", "presence", "is_brief"), [(True, "lost", True), (True, "online", False), (False, "lost", False)]
)
def test_a_forced_reload_does_not_wait_for_the_fencing_of_a_lost_node(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, is_forced: bool, presence: str, is_brief: bool
) -> None:
    idle_codes = [124, 124, 0]
    peer = protocol.NodeInfo(
        id=2,
        name="n2",
        in_view=False,
        has_manager=False,
        synced=False,
        boot_id="",
        feature_set="",
        votes=1,
        presence=presence,
    )

    def ask(_: object, request: protocol.Request, __: int) -> protocol.Answer:
        if isinstance(request, protocol.WaitIdle):
            return protocol.Reply(serial=1, rc=idle_codes.pop(0))
        return protocol.StatusReply(serial=1, nodes=(peer,))

    monkeypatch.setattr(reload_lock, "ask", ask)
    monkeypatch.setattr(reload_lock.time, "sleep", lambda seconds: None)
    lock = ReloadLock(Places(run=tmp_path, state_dir=tmp_path), initial_settings(("n1", "n2")), lambda text: None)
    lock.wait_for_probes(is_forced=is_forced)
    assert len(idle_codes) == (2 if is_brief else 0)
