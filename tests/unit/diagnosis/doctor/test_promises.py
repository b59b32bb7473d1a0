"""Tests for the doctor's findings about promises to self-fence, and that their remedies work."""

from __future__ import annotations

import pytest

from quorate.arbiter_servers.lock_service.config import PORT_DEFAULT
from quorate.core.manager.configuration import ManagerConfiguration
from quorate.diagnosis.doctor import (
    DoctorFacts,
    Finding,
    MachineFacts,
    PeerFacts,
    RunningClusterFacts,
    Severity,
    promises,
)
from quorate.diagnosis.doctor.facts import planned_promises, timing_of
from quorate.diagnosis.doctor.settings_remedies import LOCK_ARBITER_EXAMPLE_LINES
from quorate.model.messages.protocol import NodePromise
from quorate.model.self_fencing.promises import Promise, wait_ms
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.model.words import LANGUAGES, in_words
from quorate.tools.doctor.gathering import GatheredFacts
from quorate.tools.doctor.text import format_report
from tests.build import device, primitive
from tests.messages import has_message

from .clusters import (
    ARBITRATED,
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

GUARDED = SHORT_TOKEN + ARBITRATED + WATCHDOG
PAIR = SETTINGS.replace("two_node = true", "")
BMCS = tuple(device(f"bmc{n}", "fence_redfish", pcmk_host_list=f"n{n}") for n in (1, 2))
VIRTUAL = MachineFacts(is_virtual=True)
AUTOMATIC = Promise(off_ms=7_000, has_watchdog=True, reason="auto")


def fenced(
    *resources: str, settings: str = GUARDED, machine: MachineFacts | None = None, **options: str
) -> DoctorFacts:
    return facts(
        settings, pair_cib(WEB, *resources, **options), running_cluster=None, machine=machine or MachineFacts()
    )


def stated(of_n2: Promise = AUTOMATIC, peer: PeerFacts | None = None, **changes: object) -> DoctorFacts:
    """Return the facts of a running cluster whose nodes have stated their promises."""
    entries = tuple(
        NodePromise(node=node, promise=promise, failover_ms=1_500 + wait_ms(promise.off_ms), is_assumed=False)
        for node, promise in (("n1", AUTOMATIC), ("n2", of_n2))
    )
    running = RunningClusterFacts(status=status(promises=entries, **changes), peers={"n2": peer} if peer else {})
    return facts(GUARDED, pair_cib(WEB, failover_time="auto"), running_cluster=running)


def finding(code: str, given: DoctorFacts) -> Finding:
    (match,) = (candidate for candidate in diagnosed(given).findings if candidate.code == code)
    return match


U, W, A = Severity.UNSAFE, Severity.WARNING, Severity.ADVICE
CASES = [
    ("self-fencing", A, fenced(failover_time="auto")),
    ("pause-not-covered", A, fenced(POWER, machine=VIRTUAL)),
    ("pause-not-covered", A, fenced(POWER, machine=MachineFacts(watchdog_identity="Software Watchdog"))),
    ("pause-not-covered", A, stated(peer=PeerFacts(version="1", watchdog_identity="i6300ESB timer"))),
    ("failover-slow", A, fenced()),
    ("failover-slow", A, fenced(*BMCS, failover_time="auto")),
    ("failover-time-short", W, fenced(failover_time="3s")),
    ("failover-time-database", A, fenced(primitive("db", "", "ocf:heartbeat:pgsql"), failover_time="auto")),
    ("failover-time-unused", A, stated(banner_messages=(say("promise.not-met", nodes=("n2",)),))),
    ("renewal-late", W, stated(renewal_gap_ms=4_000)),
    ("renewal-late", W, stated(peer=PeerFacts(version="1", renewal_gap_ms=3_500))),
    ("watchdog-not-fencing", A, fenced(stonith_enabled="false")),
    ("watchdog-slow", A, stated(Promise(off_ms=12_000, has_watchdog=True, reason="slow-watchdog"))),
    ("watchdog-unarmed", W, stated(Promise(off_ms=7_000, reason="auto"))),
    ("watchdog-unarmed", U, stated(Promise(reason="unarmed"))),
    ("watchdog-wait-short", W, fenced(have_watchdog="true", stonith_watchdog_timeout="3s")),
    ("watchdog-wait-unused", U, fenced(settings=ARBITRATED, have_watchdog="true", stonith_watchdog_timeout="30s")),
    ("watchdog-wait-unused", W, fenced(POWER, settings=ARBITRATED, have_watchdog="true")),
    (
        "watchdog-wait-unused",
        W,
        fenced(POWER, settings=SETTINGS + WATCHDOG, have_watchdog="true", stonith_watchdog_timeout="40s"),
    ),
]


@pytest.mark.parametrize(("code", "severity", "given"), CASES, ids=[f"{case[0]}-{n}" for n, case in enumerate(CASES)])
def test_each_case_is_found_in_every_language(code: str, severity: Severity, given: DoctorFacts) -> None:
    result = finding(code, given)
    assert result.severity is severity
    assert all(
        in_words(message, language)
        for message in (result.problem, result.remedy, result.location)
        for language in LANGUAGES
    )


def test_every_code_has_a_case() -> None:
    assert {code for code, _, _ in CASES} == set(promises.CODES)


@pytest.mark.parametrize(
    "given",
    [
        fenced(failover_time="auto"),
        fenced(failover_time="clean-stop"),
        fenced(failover_time="compatible"),
        fenced(
            primitive(
                "db", '<operations><op id="m" name="monitor" interval="9s"/></operations>', "ocf:heartbeat:galera"
            ),
            failover_time="10s",
        ),
        fenced(device("vm", "fence_vmware_rest", pcmk_reboot_action="off", pcmk_host_list="n1 n2"), machine=VIRTUAL),
        fenced(have_watchdog="true", stonith_watchdog_timeout="10s"),
        stated(renewal_gap_ms=3_000),
    ],
)
def test_a_sound_cluster_only_learns_its_promise(given: DoctorFacts) -> None:
    assert codes(given) == ["self-fencing"]
    assert finding("self-fencing", given).is_intended


def test_the_promise_is_shown_with_its_time_and_price() -> None:
    what = in_words(finding("self-fencing", fenced(failover_time="auto")).problem)
    assert (
        has_message(what, "doctor.self-fencing", seconds="10")
        and "each node is reset by its watchdog if it is cut off for 7 s" in what
        and has_message(what, "promise.with-pause")
    )
    held = GUARDED.replace('kind = "lock"', 'kind = "lock"\nhold = true')
    assert has_message(
        in_words(finding("self-fencing", fenced(settings=held, failover_time="auto")).problem),
        "doctor.self-fencing",
        seconds="30",
    )


def test_an_upgraded_cluster_gets_one_command_for_ten_seconds() -> None:
    result = finding("failover-slow", fenced())
    assert result.remedy_lines == ("crm configure property failover-time=10s",) and result.is_intended
    assert has_message(in_words(result.problem), "doctor.failover-slow", seconds="40") and has_message(
        in_words(result.remedy), "doctor.quicken-failover", off_s="7"
    )
    assert has_message(
        in_words(finding("self-fencing", fenced(failover_time="10s")).problem), "doctor.self-fencing", seconds="10"
    )


@pytest.mark.parametrize("name", ["failover_time", "stonith_watchdog_timeout"])
def test_the_advised_time_is_the_shortest_that_can_be_kept(name: str) -> None:
    def with_time(value: str) -> DoctorFacts:
        return fenced(**({"have_watchdog": "true", "stonith_watchdog_timeout": "30s"} | {name: value}))

    (line,) = diagnosed(with_time("2s")).findings[0].remedy_lines
    seconds = int(line.rpartition("=")[2].removesuffix("s"))
    assert codes(with_time(f"{seconds}s")) == ["self-fencing"] != codes(with_time(f"{seconds - 1}s"))


def test_the_lines_against_shared_power_remove_the_finding() -> None:
    lines = finding("shared-power", fenced(*BMCS, settings=SETTINGS)).remedy_lines
    repaired = fenced(*BMCS, settings=PAIR + "\n".join(lines).replace("HOST", "192.0.2.9"))
    assert "shared-power" not in codes(repaired)
    assert all(
        entry.promise.has_watchdog for entry in planned_promises(repaired.settings, pair_cib(WEB), repaired.options)
    )
    assert any(f":{PORT_DEFAULT}" in line for line in LOCK_ARBITER_EXAMPLE_LINES)


def test_three_nodes_need_no_arbiter_against_shared_power() -> None:
    assert finding("shared-power", fenced(*BMCS, settings=three())).remedy_lines == tuple(WATCHDOG.splitlines())


def test_a_node_without_a_device_is_not_unsafe_if_it_self_fences() -> None:
    assert finding("node-without-device", fenced(BMCS[0])).severity is W
    assert finding("node-without-device", fenced(BMCS[0], settings=ARBITRATED)).severity is U


@pytest.mark.parametrize("toml", [SETTINGS, GUARDED, three() + WATCHDOG])
def test_the_doctor_computes_with_the_times_of_the_manager(toml: str) -> None:
    settings = Settings.parse(toml, "quorate.toml")
    configuration = ManagerConfiguration.from_settings(settings, "1")
    assert timing_of(settings) == configuration.timing(shares_quorum=configuration.electorate.allows_dual_quorum)


def test_an_informational_finding_is_not_a_next_step() -> None:
    given = fenced()
    shown = format_report(diagnosed(given), GatheredFacts(facts=given, sources="it"))
    assert "Next:" not in shown and shown.endswith("SOUND: nothing is missing, 2 things to know, 1 accepted")
