"""Tests of what the manager remembers for the doctor: current network problems, and when nodes were fenced."""

from __future__ import annotations

from pathlib import Path

from quorate.host.manager.fencing_record import FencingRecordFile
from quorate.host.manager.link_faults import (
    DIAGNOSIS_LIFETIME_NS,
    PROBLEMS_MAX,
    LinkFaultsPublisher,
    NetworkProblemTracker,
)
from quorate.model.state import link_faults
from quorate.model.state.fencings import FILE_NAME, FencingAttempts, parse_record

LINK = {"peer": "n2", "link": "net"}


def seen(troubles: NetworkProblemTracker, now: int = 0) -> list[str]:
    return [trouble.code for trouble in troubles.current_problems(now)]


def test_a_cause_lasts_until_the_link_is_up_and_a_diagnosis_as_long_as_it_is_repeated() -> None:
    troubles = NetworkProblemTracker()
    troubles.on_report("cause-no-answer", {**LINK, "address": "a", "own": "b", "port": "1"}, 0, 7)
    troubles.on_report("wire-wrong-key", {"link": "net", "source": "10.0.0.9"}, 0, 7)
    troubles.on_report("view-changed", {}, 0, 7)
    assert seen(troubles) == ["cause-no-answer", "wire-wrong-key"]
    assert "quorate key reload" in troubles.current_problems(0)[1].text and troubles.current_problems(0)[1].at == 7
    troubles.on_report("cause-blocked", {**LINK, "address": "a", "own": "b", "port": "1"}, 5, 8)
    assert seen(troubles, DIAGNOSIS_LIFETIME_NS + 1) == ["cause-blocked"]
    troubles.on_report("link-up", LINK, 9, 9)
    assert seen(troubles, DIAGNOSIS_LIFETIME_NS + 1) == []


def test_an_address_used_twice_lasts_until_it_is_single() -> None:
    troubles = NetworkProblemTracker()
    troubles.on_report("cause-own-address-twice", {"link": "net", "own": "a", "macs": "m"}, 0, 0)
    troubles.on_report("link-up", LINK, 0, 0)
    assert seen(troubles, 2 * DIAGNOSIS_LIFETIME_NS) == ["cause-own-address-twice"]
    troubles.on_report("address-single", {"link": "net", "own": "a"}, 0, 0)
    assert seen(troubles) == []


def test_the_number_of_problems_is_limited() -> None:
    troubles = NetworkProblemTracker()
    for number in range(2 * PROBLEMS_MAX):
        troubles.on_report("wire-garbage", {"link": f"l{number}"}, 0, 0)
    assert len(troubles.current_problems(0)) == PROBLEMS_MAX


def test_fencings_are_kept_with_the_last_success_and_the_last_failure(tmp_path: Path) -> None:
    def heard(code: str, wall: int, **fields: str) -> None:
        defaults = {"target": "n2", "action": "reboot", "device": "power", "by_hand": "false", "took_s": "3"} | fields
        FencingRecordFile(tmp_path).on_report(code, defaults, wall)  # a new manager each time

    heard("fenced", 10)
    heard("fencing-failed", 20, reason="no route", device="")
    heard("fenced", 30, by_hand="true", device="manual")
    heard("fenced", 40, device="watchdog")
    heard("fenced", 50, action="on")
    heard("link-up", 60)
    kept = parse_record((tmp_path / FILE_NAME).read_bytes())
    assert kept == {
        "n2": FencingAttempts(succeeded_at=10, device="power", took_s=3, failed_at=20, failure_reason="no route")
    }
    (tmp_path / FILE_NAME).write_bytes(b"rubbish")
    heard("fenced", 70)
    assert parse_record((tmp_path / FILE_NAME).read_bytes()) == {
        "n2": FencingAttempts(succeeded_at=70, device="power", took_s=3)
    }


def test_a_new_manager_withdraws_the_faults_of_the_former_only_when_the_engine_has_not_repeated_them() -> None:
    posted = []
    report = LinkFaultsPublisher(NetworkProblemTracker(), posted.append, 0)
    report.check(DIAGNOSIS_LIFETIME_NS - 1)
    assert not posted
    report.check(DIAGNOSIS_LIFETIME_NS)
    assert [event.request.value for event in posted] == [None]


def test_a_fault_is_published_and_withdrawn_at_once() -> None:
    troubles, posted = NetworkProblemTracker(), []
    report = LinkFaultsPublisher(troubles, posted.append, 0)
    troubles.on_report("wire-small-mtu", {**LINK, "limit": "1200"}, 1, 7)
    report.check(1)
    troubles.on_report("mtu-restored", {**LINK, "ended": "small-mtu"}, 2, 7)
    report.check(2)
    fault = link_faults.KnownLinkFault("small-mtu", "net", "n2", 1200)
    assert [link_faults.decode_faults(event.request.value) for event in posted] == [(fault,), ()]


def test_a_peer_whose_link_is_up_runs_no_other_engine() -> None:
    tracker = NetworkProblemTracker()
    for peer in ("n2", "n3"):
        tracker.on_report("wire-other-engine", {"peer": peer, "link": "net", "source": "10.0.0.9"}, 0, 7)
    tracker.on_report("link-up", {"peer": "n2", "link": "net"}, 0, 7)
    assert [problem.peer for problem in tracker.current_problems(0)] == ["n3"]
