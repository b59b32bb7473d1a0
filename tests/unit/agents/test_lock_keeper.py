"""Tests of when the keeper of ocf:quorate:lock reboots its node, in virtual time and with the default lease."""

from __future__ import annotations

from unittest.mock import MagicMock

import pytest

from tests.contract.lock_agent import GENERIC, load_agent

LEASE_MS, END_MS = 8_000, 30_000


def reboot_times_ms(tmp_path, monkeypatch, *, outage_ms: int, is_taken: bool = False) -> list[int]:
    """Run a keeper that nothing stops. The outage follows the first grant, and with `is_taken` refusals follow it."""
    for name, value in {"url": "https://127.0.0.1:1", "on_loss": "reboot", "CRM_meta_on_node": "n1"}.items():
        monkeypatch.setenv(f"OCF_RESKEY_{name}", value)
    agent = load_agent()
    elapsed_ms, reboots = 0, list[int]()

    def sleep(seconds):
        nonlocal elapsed_ms
        elapsed_ms += int(seconds * 1000)
        keeper.is_stopping = elapsed_ms > END_MS

    def ask(operation, token):
        if operation == "renew" and elapsed_ms < outage_ms:
            raise agent.Silent("no answer")
        return (False, 0, "taken") if operation == "renew" and is_taken else (True, 1, "")

    def run_request_at_once(target, daemon, args=()):
        return MagicMock(start=lambda: args and target(*args))

    monkeypatch.setattr(agent, "now", lambda: (END_MS + elapsed_ms) * agent.MS)
    monkeypatch.setattr(agent, "self_fence", lambda off: reboots.append(elapsed_ms))
    monkeypatch.setattr(agent, "subprocess", MagicMock())
    monkeypatch.setattr(agent, "threading", MagicMock(Thread=run_request_at_once))
    configuration, state = agent.Configuration(), agent.State(str(tmp_path / "state"))
    keeper = agent.Keeper(configuration, MagicMock(ask=ask), state, MagicMock())
    keeper.changed.wait = sleep
    keeper.run(2 * END_MS * agent.MS)
    assert agent.problem_of(state.read(), configuration)[0] == GENERIC
    return reboots


def test_a_slow_stop_reboots_nobody_if_the_service_is_back_within_the_lease(tmp_path, monkeypatch):
    assert reboot_times_ms(tmp_path, monkeypatch, outage_ms=6_000) == []


@pytest.mark.parametrize("outage_ms, is_taken", [(END_MS, False), (6_000, True), (0, True)])
def test_a_slow_stop_is_cut_short_before_the_lease_expires(tmp_path, monkeypatch, outage_ms, is_taken):
    (reboot_ms,) = reboot_times_ms(tmp_path, monkeypatch, outage_ms=outage_ms, is_taken=is_taken)
    assert LEASE_MS - 500 < reboot_ms < LEASE_MS
