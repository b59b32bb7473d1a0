"""Tests for the facts of a supposed loss, and for the findings that quote the forecast."""

from __future__ import annotations

import pytest

from quorate.diagnosis.doctor import DoctorFacts, RunningClusterFacts
from quorate.diagnosis.doctor.failover_forecast import forecast_failover
from quorate.model.messages.protocol import ArbiterState, FenceRacePrediction
from quorate.model.words import in_words
from tests.build import device, primitive

from .clusters import (
    ARBITRATED,
    DELAY,
    DISK,
    POWER,
    SETTINGS,
    SHORT_TOKEN,
    WATCHDOG,
    WEB,
    codes,
    diagnosed,
    facts,
    pair_cib,
    status,
    three,
)

PAIR = SETTINGS.replace("two_node = true", "")
PILL = device("pill", "fence_quorate_disk", pcmk_host_list="n1 n2")
DELAYED_POWER = device("power", "fence_apc", pcmk_host_list="n1 n2", pcmk_delay_base="3s", pcmk_delay_max="5s")
IMPORTANT = primitive("db", '<meta_attributes id="m"><nvpair id="m-p" name="priority" value="1"/></meta_attributes>')
HELD = ARBITRATED.replace('kind = "lock"', 'kind = "lock"\nhold = true')
LONG_DELAY = DELAY.replace("5000", "300000")
UNTIMED = ("DEVICE", 10_000)


def planned(settings: str, *resources: str, **options: str) -> DoctorFacts:
    return facts(SHORT_TOKEN + settings, pair_cib(WEB, *resources, **options), running_cluster=None)


def running(settings: str, **changes: object) -> DoctorFacts:
    return facts(SHORT_TOKEN + settings, running_cluster=RunningClusterFacts(status=status(**changes)))


RACE = FenceRacePrediction(
    first="n2", first_after_ms=0, second="n1", second_after_ms=44_000, random_ms=0, has_turns=True
)
SILENT_LOCK = ArbiterState(name="office", kind="lock", granted=False, last_verdict="silent")
CASES = {
    "the active node": (planned(SETTINGS, POWER), "n2", [("FENCING_DELAY", 2_000), UNTIMED]),
    "the standby": (planned(SETTINGS, POWER), "n1", [UNTIMED]),
    "the race of the status": (running(SETTINGS, fence_race=RACE), "n2", [("FENCING_DELAY", 44_000), UNTIMED]),
    "device delays": (planned(ARBITRATED, DELAYED_POWER), "n2", [("FENCING_DELAY", 5_000), UNTIMED]),
    "a priority": (planned(ARBITRATED, POWER, IMPORTANT), "n2", [("FENCING_DELAY", 2_000), UNTIMED]),
    "a majority": (planned(three(), POWER, IMPORTANT), "n2", [UNTIMED]),
    "a poison pill": (planned(PAIR + DISK + WATCHDOG, PILL), "n2", [("POISON_PILL", 24_720)]),
    "a poison pill without a watchdog": (planned(PAIR + DISK, PILL), "n2", [("CONFIRMATION", None)]),
    "no device": (planned(SETTINGS), "n2", [("CONFIRMATION", None)]),
    "no protection": (planned(three(), stonith_enabled="false"), "n2", [("ASSUMPTION", 0)]),
    "no promise": (
        planned(three() + WATCHDOG, stonith_enabled="false", no_quorum_policy="freeze"),
        "n2",
        [("CONFIRMATION", None)],
    ),
    "no quorum": (planned(PAIR, POWER), "n2", [("QUORUM", None)]),
    "a node is offline": (running(three()), "n2", [("QUORUM", None)]),
    "a silent arbiter": (running(ARBITRATED, arbiters=(SILENT_LOCK,)), "n2", [("QUORUM", None)]),
}


@pytest.mark.parametrize(("given", "node", "steps"), CASES.values(), ids=CASES)
def test_the_steps_follow_from_the_facts(given: DoctorFacts, node: str, steps: list[tuple[str, int | None]]) -> None:
    forecast = forecast_failover(given, node)
    assert forecast is not None
    assert [(step.kind.name, step.length_ms) for step in forecast.steps] == [("DETECTION", 1_500), *steps]
    assert forecast.is_estimate == (UNTIMED in steps)


def test_the_time_is_unknown_without_a_cib_and_for_a_remote_node() -> None:
    assert forecast_failover(facts(cib=None), "n2") is None
    assert forecast_failover(facts(), "remote1") is None


@pytest.mark.parametrize(
    ("settings", "failover_time", "seconds"),
    [
        (SHORT_TOKEN + ARBITRATED, "auto", 10),
        (SHORT_TOKEN + HELD, "auto", 30),
        (HELD, "auto", 35),
        (SHORT_TOKEN + ARBITRATED + DELAY, "auto", 10),
        (SHORT_TOKEN + ARBITRATED + LONG_DELAY, "auto", 301),
        (three(), "compatible", 39),
        (three(), "clean-stop", 39),
    ],
)
def test_the_doctor_quotes_the_whole_time(settings: str, failover_time: str, seconds: int) -> None:
    given = facts(settings + WATCHDOG, pair_cib(WEB, failover_time=failover_time), running_cluster=None)
    (finding,) = (finding for finding in diagnosed(given).findings if finding.code == "self-fencing")
    assert f"takes about {seconds} s" in in_words(finding.problem)


def test_a_shorter_promise_is_not_advised_if_a_failover_delay_outlasts_both() -> None:
    assert "failover-slow" in codes(planned(ARBITRATED + DELAY + WATCHDOG))
    assert "failover-slow" not in codes(planned(ARBITRATED + LONG_DELAY + WATCHDOG))
